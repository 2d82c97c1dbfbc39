"""Read the units of a host's components, and the files and programs that the units refer to.

The text of a file with a key, a token or a password leaves the host only if ``secrets`` are requested. Otherwise a
kubeconfig is reported by its client certificate and its server URL.
"""

import base64
import functools
import glob
import ipaddress
import os
import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from typing import Dict, Iterator, List, Set, Tuple

from scaler.host import routed
from scaler.host.common import (
    CERTIFICATE,
    COMPONENTS,
    MAX_CONFIG_BYTES,
    SYSTEM_PATH,
    Json,
    Process,
    components,
    digest,
    listeners,
    output,
    processes,
    read_bytes,
)
from scaler.host.disk import is_replaceable
from scaler.host.read import permissions
from scaler.host.static_routes import UNIT, read_gateways
from scaler.host.unit_files import parse_unit

# Programs have hundreds of megabytes; they are read while the search continues.
_HASHING = ThreadPoolExecutor(4)
ENABLED = "/etc/systemd/system/*.wants/*.service"
KUBERNETES = ("kubelet", "kube-proxy")
# The helper programs and default paths that each program uses although no file refers to them.
HELPERS = {
    "containerd": ("containerd-shim", "containerd-shim-runc-v1", "containerd-shim-runc-v2", "ctr", "runc", "crictl"),
    "dockerd": ("docker", "docker-init", "docker-proxy"),
    "crio": ("conmon", "crun", "pinns", "runc", "crictl"),
    "kubelet": ("kubeadm", "kubectl", "crictl"),
    "kube-apiserver": ("kubectl",),
    "etcd": ("etcdctl", "etcdutl"),
}
DEFAULTS = {
    "containerd": ("/etc/containerd/config.toml", "/etc/containerd/conf.d", "/etc/containerd/certs.d"),
    "dockerd": ("/etc/docker/daemon.json", "/etc/docker/certs.d"),
    "crio": ("/etc/crio", "/etc/containers"),
    "kubelet": ("/etc/crictl.yaml", "/opt/cni/bin"),
    "nginx": ("/etc/nginx/nginx.conf",),
}
# scaler writes this file for the interfaces of one host, so it is no part of a model.
ACCEPT_RA = "/etc/sysctl.d/00-scaler-accept-ra.conf"
TUNING = (
    "/etc/sysctl.d",
    "/etc/modules-load.d",
    "/etc/modprobe.d",
    "/etc/security/limits.d",
    "/etc/systemd/system.conf.d",
    "/etc/systemd/journald.conf.d",
)
PATH = re.compile(r"(?:^|[\s=\"',\[])[-+!@]?((?:/[\w.@+*-]+)+)", re.MULTILINE)
# Settings that name a directory whose files are all collected.
DIRECTORY_SETTING = re.compile(
    r"(?:config_path|bin_dir\b|cni-bin-dir|config-dir|staticPodPath|pod-manifest-path)\W+?(/[\w./:@+-]+)"
)
DIRECTORY_LIST_SETTING = re.compile(r"\b(?:bin_dirs|plugin_dirs|hooks_dir)\s*=\s*(\[[^\]]*)")
CNI_DIRECTORY = re.compile(r"(?:\bconf_dir|\bnetwork_dir|cni-conf-dir)\W+?(/[\w./@+-]+)")
HOST_SPECIFIC = re.compile(
    r"/(proc|sys|dev|run|var/run|tmp|etc/ssl/certs|etc/pki|etc/ca-certificates)(/|$)"
    r"|/etc/(resolv\.conf|hosts|hostname|machine-id|fstab|localtime|os-release|passwd|group|shadow)$"
)
RUNTIME_FILE = re.compile(r"^/var/log/|\.(log|pid|lock|sock)$")
SECRET = re.compile(
    r"PRIVATE KEY|client-key-data|://[^/\s:@]+:[^/\s@]+@"
    # etcd's initial-cluster-token only names the cluster.
    r"|(?i:pass(?:word|wd)?|(?<!initial.cluster.)token|secret|(?:access|api|secret|encryption)[-_]?key"
    r"|\bauth|authorization)"
    r"[\"']?[ \t]*[:=][ \t\[\"']*"
    r"(?!true\b|false\b)[^\s\"'{\[\]]|\bstats auth\s|\b(?:insecure-)?password[ \t]+[^\s=:]+[ \t]*$",
    re.MULTILINE,
)
# Sample values that installers and manuals write in place of a credential. A sample is one such word, or two joined by
# a colon, and may be encoded in Base64.
SAMPLE_WORD = (
    r"(?:<[a-z _-]+>|\$\{\w+\}|x{3,}|\*{3,}|(?:change|replace)[-_]?me"
    r"|(?:(?:my|your|example)[-_]?)?(?:user(?:[-_]?name)?|pass(?:word|wd)?|token|secret)(?:[-_]here)?)"
)
SAMPLE = re.compile("(?i)%s(?::%s)?" % (SAMPLE_WORD, SAMPLE_WORD))
# A whole value: in quotes, the rest of a line, or the login in a URL.
VALUE = re.compile(
    r"(?m)([:=][ \t\[]*\")([^\"\n]*)(?=\"(?:[\s,\]}]|$))|([:=][ \t\[]*')([^'\n]*)(?='(?:[\s,\]}]|$))"
    r"|(://)([^/\s@]+)(?=@[^@\s]*(?:\s|$))|(\w[ \t]*[:=][ \t]*)([^\s\"'=:]+={0,2})(?=[ \t\r]*$)"
)
ROUTE = re.compile(r"\bip (?:-4 )?route (?:add|replace) (\d+\.\d+\.\d+\.\d+)/\d+ via ")


def text_of(path: str) -> str:
    return read_bytes(path, MAX_CONFIG_BYTES).decode("latin-1")


def query(*argv: str) -> str:
    return output(*argv, seconds=30, required=True)


def uncommented(text: str) -> str:
    return re.sub(r"(?m)^[ \t]*[#;].*$", "", text)


def is_sample(value: str) -> bool:
    value = re.sub(r"(?i)^(basic|bearer) ", "", value)
    try:
        decoded = base64.b64decode(value, validate=True).decode().rstrip("\n")
    except ValueError:
        decoded = value
    return not value or bool(SAMPLE.fullmatch(value) or SAMPLE.fullmatch(decoded))


def has_secret(text: str) -> bool:
    """Return whether ``text`` has a key, a token or a password that is neither empty nor a sample."""
    for start, end in reversed([found.span(found.lastindex or 0) for found in VALUE.finditer(text)]):
        if is_sample(text[start:end]):
            text = text[:start] + "false" + text[end:]
    return bool(SECRET.search(text))


def command(process: Process) -> List[str]:
    """Return the command line of a process, with etcd's ETCD_* variables converted to flags."""
    given = process.environment().items() if process.name == "etcd" else ()
    flags = ["--%s=%s" % (key[5:].lower().replace("_", "-"), value) for key, value in given if key.startswith("ETCD_")]
    return [process.argv[0], *flags, *process.argv[1:]]


def package_of(path: str) -> str:
    real = os.path.realpath(path)
    found = re.search(r"(?m)^([\w.+-]+)[:,]", query("dpkg-query", "-S", real, re.sub("^/usr/", "/", real)))
    found = found or re.match(r"=(\S+)", query("rpm", "-qf", "--qf", "=%{NAME}\n", real))
    return found.group(1) if found else ""


@functools.lru_cache(maxsize=None)
def modified_files(package: str) -> List[str]:
    """Return the names of the package's files that somebody has overwritten."""
    return re.findall(r"(?m)^..5.*/(.*)$", query("dpkg", "--verify", package) or query("rpm", "-V", package))


def field(name: str, text: str) -> str:
    return "".join(re.findall(r"(?<![\w-])%s\"?:\s*[\"']?([^\s\"',}]+)" % name, uncommented(text))[:1])


def properties(unit: str) -> Dict[str, str]:
    names = "FragmentPath,DropInPaths,ActiveState,Requires,Requisite,BindsTo,TriggeredBy"
    shown = query("systemctl", "show", "--property=" + names, "--", unit)
    return dict(dict.fromkeys(names.split(","), ""), **dict(re.findall(r"(?m)^(\w+)=(.*)$", shown)))


def enabled_services() -> Iterator[Tuple[str, str]]:
    """Yield the name of each enabled service, with the text of its unit and of the scripts in its ExecStart."""
    for unit in sorted(glob.glob(ENABLED)):
        text = text_of(unit)
        paths = PATH.findall(" ".join(parse_unit(text).values("ExecStart")))
        contents = [text_of(path) for path in paths if not RUNTIME_FILE.search(path)]
        scripts = [content for content in contents if "\0" not in content]
        yield os.path.basename(unit), uncommented("\n".join([text, *scripts]))


class Collector:
    """The units, files and programs that were found so far."""

    def __init__(self, *, secrets: bool, of_node: bool = False, digests: bool = True) -> None:
        self.digests = digests
        self.secrets, self.of_node = secrets, of_node
        self.setup_units: List[str] = []
        self.units: List[str] = []
        self.directories: Set[str] = set()
        self.files: Json = {}
        self.programs: Json = {}
        self.packages: Json = {}
        self.kubeconfigs: Json = {}

    def add_service(self, process: Process) -> None:
        self.add_unit(process.unit())
        beside = os.path.dirname(process.program())
        # Search only the process's PATH and its own directory: a program of the same name elsewhere may belong to a
        # package that the node does not use.
        own = ":".join(filter(None, [process.environment().get("PATH"), beside]))
        places = dict.fromkeys(("runc", "crun", "conmon", *HELPERS["dockerd"]), own)
        helpers = [shutil.which(name, path=places.get(name, beside)) for name in HELPERS.get(process.name, ())]
        line = " ".join(process.argv)
        defaults = () if process.name == "nginx" and " -c " in line else DEFAULTS.get(process.name, ())
        for path in filter(None, [process.program(), *helpers, *defaults]):
            self.add_all(path)
        self.follow(line)

    def add_unit(self, name: str, *parents: str) -> None:
        """Add a unit and its files, after the active sockets that it depends on.

        On a node, the services that the unit requires are added first too, unless they belong to a package.
        """
        if name in self.units or name in parents:
            return
        unit = properties(name)
        keys = ("Requires", "Requisite", "BindsTo", "TriggeredBy")
        for other in sorted(" ".join(unit[key] for key in keys).split()):
            if re.fullmatch(r"(?!systemd-|dbus)[\w.-]+\.socket", other):
                if properties(other)["ActiveState"] == "active":
                    self.add_unit(other, name, *parents)
            elif (
                self.of_node and re.fullmatch(r"[\w.-]+\.service", other) and other.rpartition(".")[0] not in COMPONENTS
            ):
                path = properties(other)["FragmentPath"]
                if path and not (HOST_SPECIFIC.match(path) or package_of(path)):
                    self.add_unit(other, name, *parents)
        self.units.append(name)
        self.follow(unit["FragmentPath"] + " " + unit["DropInPaths"])

    def add_all(self, top: str) -> None:
        self.add(top)
        for place, _, names in os.walk(top):
            for name in sorted(names):
                path = os.path.join(place, name)
                # Installers leave their own scripts among the CNI plugins.
                wanted = not top.endswith("/bin") or (os.path.isfile(path) and text_of(path).startswith("\x7fELF"))
                if wanted and re.match(r"\w[\w.@+:=-]*$", name, re.ASCII):
                    self.add(path)

    def add(self, path: str, *, follow: bool = True) -> None:
        path = os.path.normpath(path)
        if HOST_SPECIFIC.match(path) or any(path in each for each in (self.files, self.programs, self.packages)):
            return
        if os.path.isdir(path):
            # nginx writes to logs below its prefix.
            self.directories.update(filter(os.path.isdir, (path, path + "/logs")))
        elif RUNTIME_FILE.search(path):
            self.add(os.path.dirname(path))
        elif os.path.isfile(path):
            text = text_of(path)
            is_program = text.startswith(("\x7fELF", "#!"))
            # Kubernetes and etcd binaries are always copied: the current package may be newer than the cluster.
            package = package_of(path) if is_program and not os.path.basename(path).startswith(("kube", "etcd")) else ""
            if package and os.path.basename(os.path.realpath(path)) not in modified_files(package):
                self.packages[path] = package
            elif text.startswith("\x7fELF"):
                self.programs[path] = _HASHING.submit(digest, path) if self.digests else None
            else:
                self.add_text(path, text, follow=follow and not is_program)

    def add_text(self, path: str, text: str, *, follow: bool) -> None:
        is_kubeconfig = bool(re.search(r"\bclusters\"?:", text) and field("server", text))
        secret = is_kubeconfig or "\0" in text or len(text) == MAX_CONFIG_BYTES or has_secret(text)
        secret = secret or bool(re.search("token|secret|passw|credential[^/]*$(?<!yaml)", os.path.basename(path)))
        # scaler's own program only names the fields of credentials.
        secret = secret and not (os.path.basename(path) == routed.PROGRAM and routed.ROUTES_UNIT in self.units)
        self.files[path] = {
            "mode": "%04o" % (os.stat(path).st_mode & 0o777),
            "text": None if secret and not self.secrets else text,
        }
        if is_kubeconfig:
            named = text_of(os.path.join(os.path.dirname(path), field("client-certificate", text)))
            pems = CERTIFICATE.findall(
                base64.b64decode(field("client-certificate-data", text)).decode("latin-1") or named
            )
            self.kubeconfigs[path] = {"server": field("server", text), "certificate": pems[0] if pems else ""}
            if field("tls-server-name", text):
                self.kubeconfigs[path]["server_name"] = field("tls-server-name", text)
        elif follow and "-----BEGIN" not in text:
            self.follow(uncommented(text))

    def follow(self, text: str) -> None:
        directories = [path for paths in DIRECTORY_SETTING.findall(text) for path in paths.split(":")]
        directories += PATH.findall(" ".join(DIRECTORY_LIST_SETTING.findall(text)))
        if re.search(r"(?m)^kind: *Pod\b", text):
            # Only hostPath volumes are on the host; the other paths of a static pod are inside its containers.
            directories, text = re.findall(r"hostPath:[\s{]+path: *[\"']?(/etc/(?!ssl|kubernetes\s)[\w./-]+)", text), ""
        for path in directories:
            if not re.match(r"(/usr(/local)?)?(/s?bin)?/?$", path):
                self.add_all(path)
        for pattern in PATH.findall(text):
            for path in sorted(glob.glob(pattern)) if "*" in pattern else [pattern]:
                self.add(path)

    def add_api_rules(self) -> None:
        """Add the enabled units that forward the API's address to the masters with IPVS or DNAT rules."""
        servers = " ".join(each["server"] for each in self.kubeconfigs.values())
        addresses = "|".join(map(re.escape, re.findall(r"//(?!127\.)([\d.]+)", servers)))
        for name, text in enabled_services() if addresses else ():
            programs = re.findall(r"\b(ipvsadm(?= )|iptables(?= .*DNAT))", text)
            if programs and name not in self.units + self.setup_units and re.search(r"\b(%s)\b" % addresses, text):
                self.add_unit(name)
                self.setup_units.append(self.units.pop())
                self.follow(shutil.which(programs[0], path=SYSTEM_PATH) or "")

    def add_local_balancer(self) -> None:
        servers = " ".join(each["server"] for each in self.kubeconfigs.values())
        local = re.findall(r"//(?:127[\d.]+|localhost|\[::1\]):(\d+)", servers)
        for each, owners in listeners().items() if local else ():
            address = ipaddress.ip_address(each.address)
            for owner in owners if str(each.port) in local and (address.is_loopback or address.is_unspecified) else ():
                if owner.on_host() and owner.unit() and not re.search("worker process|kube-apiserver", owner.argv[0]):
                    self.add_service(owner)

    def add_network(self, pod_network: str) -> None:
        """Add the CNI's configuration, and the enabled units that set routes to pods."""
        pods = ipaddress.ip_network(min(pod_network.split(","), key=lambda each: ":" in each))
        texts = uncommented("\n".join(each["text"] or "" for each in self.files.values()))
        for directory in CNI_DIRECTORY.findall(texts) or ["/etc/cni/net.d"]:
            self.add_all(directory)
        for name, text in enabled_services():
            has_routes = any(ipaddress.ip_address(each) in pods for each in ROUTE.findall(text))
            if name in routed.UNITS or (has_routes and name != UNIT):
                self.add_unit(name)
        if routed.ROUTES_UNIT in self.units:
            self.add(routed.NETWORKD_SETTINGS)

    def add_tuning(self) -> None:
        for path in sorted(path for directory in TUNING for path in glob.glob(directory + "/*.conf")):
            real = os.path.realpath(path)
            if path != ACCEPT_RA and uncommented(text_of(real)).strip() and (real != path or not package_of(path)):
                self.add(real, follow=False)


def read(*, names: List[str], pod_network: str, paths: List[str], secrets: bool, digests: bool = True) -> Json:
    """Read the components called ``names``, and the files that match ``paths``.

    With a ``pod_network``, also read the CNI configuration and the units that set routes to pods.
    Without ``digests``, leave out the programs.
    """
    collector = Collector(secrets=secrets, of_node="kubelet" in names, digests=digests)
    every = components(each for each in processes(names) if each.unit())
    running = {name: every[name] for name in names if name in every}
    for each in running.values():
        collector.add_service(each)
    if "kubelet" in running:
        collector.add_local_balancer()
        if pod_network:
            collector.add_network(pod_network)
        collector.add_api_rules()
        collector.add_tuning()
    for pattern in paths:
        for path in glob.glob(pattern):
            collector.add(path, follow=False)
    started_last = [running[name].unit() for name in KUBERNETES if name in running]
    places = [*collector.files, *collector.directories]
    # A node's model has only the owners of its own paths.
    if not collector.of_node:
        places = sorted(set(permissions.with_parents([*places, *collector.programs])))
    return dict(
        {key: value for key, value in vars(collector).items() if key not in ("secrets", "of_node", "digests")},
        programs={path: found.result() for path, found in collector.programs.items() if found},
        units=sorted(collector.units, key=started_last.__contains__),
        directories=sorted(collector.directories),
        owners=permissions.owners(places),
        directory_modes=permissions.directory_modes(places),
        with_acl=list(filter(permissions.has_acl, places)),
        accounts={name: permissions.account_of(each) for name, each in running.items() if not collector.of_node},
        commands={name: command(each) for name, each in running.items()},
        read_only=[path for path in collector.files if not is_replaceable(path)],
        hosts=text_of("/etc/hosts"),
        gateways=read_gateways() if pod_network else {},
    )
