"""Read the host settings that would affect the services that scaler installs.

The script reads the drop-ins, masks and environments of their units, and connects to the API and to registries as the
services would.
"""

import glob
import http.client
import ipaddress
import json
import os
import re
import ssl
import subprocess
import urllib.error
import urllib.parse
import urllib.request
from functools import partial
from typing import Callable, Dict, Iterable, List, Optional, Tuple

from scaler.host.common import (
    MAX_CONFIG_BYTES,
    Json,
    output,
    read_text,
    tls_context,
)
from scaler.host.image_names import split_image
from scaler.host.timeouts import scaled
from scaler.host.unit_files import Excerpt, parse_environment_file, parse_unit, parse_unit_files

PLACES = ("/lib/systemd", "/usr/lib/systemd", "/usr/local/lib/systemd", "/run/systemd", "/etc/systemd")
MANIFESTS = (
    "application/vnd.docker.distribution.manifest.list.v2+json, application/vnd.docker.distribution.manifest.v2+json, "
    "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json"
)
# Below containerd's root.
IMAGES = "io.containerd.metadata.v1.bolt/meta.db"
SECONDS = 4
# The value and the source of each variable.
Variables = Dict[str, Tuple[str, str]]


def text(path: str) -> str:
    return read_text(path).replace("\r\n", "\n")


def drop_ins(*directories: str) -> List[str]:
    """Return the *.conf files of the drop-in ``directories``, sorted by name as systemd reads them.

    If several files have the same name, only the file with the highest precedence is returned.
    """
    paths = [path for each in directories for place in PLACES for path in glob.glob("%s/%s/*.conf" % (place, each))]
    return [path for _, path in sorted({os.path.basename(path): path for path in paths}.items())]


def with_sources(variables: Dict[str, Excerpt]) -> Variables:
    return {name: (value.text, value.path) for name, value in variables.items()}


def environment(files: Iterable[Tuple[str, str]], inherited: Variables) -> Variables:
    """Return the value and the source of each variable that files (path and text) give a service."""
    variables = parse_unit_files(files).environment(text)
    return {**inherited, **with_sources(variables)}


def default_environment() -> Variables:
    """Return the variables that systemd gives all services, now or after a reboot."""
    # systemd quotes values as $'...'.
    shown = output("systemctl", "show-environment").replace("=$'", "='")
    variables = parse_environment_file(shown, "systemctl set-environment")
    files = [(path, text(path)) for path in ("/etc/systemd/system.conf", *drop_ins("system.conf.d"))]
    variables.update(parse_unit_files(files).variables("DefaultEnvironment"))
    return with_sources(variables)


def drop_in(path: str) -> Json:
    """Return the keys that a drop-in sets, and the files and services that it needs but the host lacks."""
    unit = parse_unit(text(path))
    required = unit.words("Requires", "BindsTo", "Requisite")
    services = [name for name in required if re.fullmatch(r"[\w.-]+\.service", name)]
    missing = [name for name in services if not is_installed(name)]
    for value in unit.values("EnvironmentFile", "ExecStartPre", "ConditionPathExists"):
        # A path with a prefix like "-" is optional, and one with % or * is known only to systemd.
        needed = re.match(r"/[^%*\s]*(?!\S)", value)
        if needed and not os.path.exists(needed.group()):
            missing.append(needed.group())
    keys = {directive.key for directive in unit.directives}
    return {"path": path, "keys": sorted(keys), "missing": missing}


def is_installed(unit: str) -> bool:
    return any(glob.glob("%s/*/%s" % (place, unit)) for place in PLACES)


def is_exempt(host: str, port: Optional[int], no_proxy: str) -> bool:
    """Return whether a Go program with this ``no_proxy`` connects to ``host`` directly."""
    for entry in ["localhost", "127.0.0.0/8", "::1", *(each.strip().lower() for each in no_proxy.split(","))]:
        try:
            if ipaddress.ip_address(host) in ipaddress.ip_network(entry, strict=False):
                return True
        except ValueError:
            name = re.sub(":%s$" % port, "", entry).strip("[]")
            if name in ("*", host) or (name and host[-1].isalpha() and host.endswith("." + name.lstrip("*."))):
                return True
    return False


def proxy_for(url: str, variables: Variables) -> Tuple[str, str]:
    """Return the proxy that a service with these variables uses for url, and where it is set."""

    def get(name: str) -> Tuple[str, str]:
        return next((variables[key] for key in (name.upper(), name) if variables.get(key, ("",))[0]), ("", ""))

    parts = urllib.parse.urlsplit(url)
    return ("", "") if is_exempt(parts.hostname or "", parts.port, get("no_proxy")[0]) else get(parts.scheme + "_proxy")


def fetch(
    url: str, variables: Variables, headers: Dict[str, str], *, verify: bool, ca: str = "", login: str = ""
) -> bytes:
    proxy = proxy_for(url, variables)[0]
    context = tls_context() if verify else ssl._create_unverified_context()
    if ca:
        context.load_verify_locations(cadata=ca)
    proxies = urllib.request.ProxyHandler({url.partition(":")[0]: proxy} if proxy else {})
    opener = urllib.request.build_opener(proxies, urllib.request.HTTPSHandler(context=context))
    request = urllib.request.Request(url, headers=headers)  # noqa: S310
    if login:
        request.add_unredirected_header("Authorization", "Basic " + login)
    return bytes(opener.open(request, timeout=scaled(SECONDS)).read(MAX_CONFIG_BYTES))


def attempt(target: str, url: str, variables: Variables, action: Callable[[], object]) -> Json:
    """Run the request ``action``; return the proxy that it uses, and its HTTP status or connection error."""
    proxy, source = proxy_for(url, variables)
    result: Json = {"target": target, "proxy": re.sub(r"^(\w+://|).*@", r"\1", proxy), "source": source}
    try:
        action()
    except urllib.error.HTTPError as e:
        return dict(result, status=e.code)
    except (OSError, ValueError, http.client.HTTPException) as e:
        why = getattr(e, "reason", e) if isinstance(e, OSError) else type(e).__name__
        return dict(result, error=str(why))
    return dict(result, status=200)


def through_proxy(endpoint: str, variables: Variables) -> Json:
    url = "https://%s/version" % endpoint
    return attempt(endpoint, url, variables, lambda: fetch(url, variables, {}, verify=False))


def fetch_manifest(url: str, variables: Variables, *, verify: bool, ca: str = "", login: str = "") -> None:
    get = partial(fetch, variables=variables, verify=verify, ca=ca)
    try:
        get(url, headers={"Accept": MANIFESTS}, login=login)
    except urllib.error.HTTPError as e:
        challenge = dict(re.findall(r'(\w+)="([^"]*)"', e.headers.get("WWW-Authenticate", "")))
        realm = challenge.pop("realm", "")
        if not realm.startswith(("https://", "http://")):
            raise
        answer = json.loads(get(realm + "?" + urllib.parse.urlencode(challenge), headers={}, login=login))
        token = answer.get("token") or answer.get("access_token")
        get(url, headers={"Accept": MANIFESTS, "Authorization": "Bearer %s" % token})


def pull(image: str, variables: Variables, mirrors: Dict[str, List[str]], registries: Optional[Json] = None) -> Json:
    """Request the manifest of an image from its mirrors and its registry, as containerd does."""
    registry, name, tag, pinned = split_image(image)
    # The inventory's mirrors replace the host's hosts.toml.
    given, top = mirrors.get(registry, []), "/etc/containerd/certs.d/"
    own = [] if given else list(filter(os.path.isdir, (top + registry, top + "_default")))
    hosts = text(own[0] + "/hosts.toml") if own else ""
    default = ["https://" + ("registry-1.docker.io" if registry == "docker.io" else registry)]
    registries = registries or {}
    if is_exempt(registry.partition(":")[0], 0, "") and not registries.get(registry, {}).get("ca"):
        default.append("http://" + registry)
    servers = given or re.findall(r"(?m)^\s*\[host\.[\"'](https?://[^\"']+)[\"']\]", hosts)
    results = []
    for server in servers + (re.findall(r"(?m)^\s*server\s*=\s*[\"'](https?://[^\"']+)", hosts) or default):
        base = server.rstrip("/") + ("" if "/v2" in server else "/v2")
        url = "%s/%s/manifests/%s?ns=%s" % (base, name, pinned or tag or "latest", registry)
        access = registries.get(urllib.parse.urlsplit(url).netloc, {})
        # The host's own files may have a CA. A login is never sent over TLS that is not verified.
        verify = not own or bool(access.get("ca"))
        request = partial(fetch_manifest, url, variables, verify=verify, **(access if verify else {}))
        results.append(attempt(image, url, variables, request))
        if results[-1].get("status") == 200:
            break
    return min(results, key=lambda each: each.get("status", 1000))


def read(request: Json) -> Json:
    default, given = default_environment(), request["environments"]
    # urllib would apply the no_proxy of the SSH session, which the services do not have.
    for name in ("no_proxy", "NO_PROXY"):
        os.environ.pop(name, None)
    units, variables, proxied = [], {}, {}
    for name, own in request["services"].items():
        paths = drop_ins("system/service.d", "system/%s-.service.d" % name.partition("-")[0], "system/%s.d" % name)
        masks = [path for path in ("%s/system/%s" % (p, name) for p in PLACES) if os.path.realpath(path) == os.devnull]
        units.append({"name": name, "mask": "".join(masks[-1:]), "drop_ins": [drop_in(path) for path in paths]})
        variables[name] = environment([("the inventory", own), *((path, text(path)) for path in paths)], default)
        variables[name].update({key: (value, "containerd_proxy") for key, value in given.get(name, {}).items()})
        for endpoint in request["endpoints"][:1] if name in request["api_clients"] else ():
            proxy = proxy_for("https://" + endpoint, variables[name])
            if proxy[0] and proxy not in proxied:
                proxied[proxy] = through_proxy(endpoint, variables[name])
    database = os.path.join(request["containerd_root"], IMAGES)
    missing = [image for image in request["images"] if subprocess.call(["grep", "-qsF", "--", image, database])]
    pulls = [
        pull(image, variables["containerd.service"], request["mirrors"], request["registries"]) for image in missing
    ]
    return {"units": units, "proxied": list(proxied.values()), "pulls": pulls}
