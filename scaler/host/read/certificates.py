"""Find the certificates that a host's components read from files or serve on TLS ports."""

import base64
import contextlib
import glob
import hashlib
import os
import re
import socket
import ssl
import time
from typing import Callable, Dict, Iterator, List, Match, Optional, Tuple

from scaler.host.common import (
    COMPONENTS,
    LISTEN,
    RECORDS,
    Json,
    Process,
    components,
    last,
    link,
    output,
    processes,
    small_file,
    sockets,
)
from scaler.host.read.components import CERT_DIR, unit_files, unit_that_starts
from scaler.host.read.kept_files import load_record
from scaler.host.unit_files import expand_variables, parse_unit

SERVICES = (*COMPONENTS, "pod-routes", "flanneld")
SERVERS = ("etcd", "kube-apiserver", "kubelet")
# The name of the record of an unfinished renewal.
RENEWAL = "renewal"
BLOCK = re.compile(r"-----BEGIN CERTIFICATE-----([A-Za-z0-9+/=\s]+)-----END CERTIFICATE-----")
EMBEDDED = re.compile(
    r"((?:certificate-authority|client-certificate)-data[\"']?:\s*(?:[|>]-?\s+)?[\"']?)"
    r"([A-Za-z0-9+/=]+(?:\s+[A-Za-z0-9+/=]+(?=[\s\"']|$))*)"
)
PATH = re.compile(r"(?:^|[\s=:,\"'\[])-?(/[\w.@+/-]+|[\w.@+/][\w.@+/-]*(?:\.pem|\.crt|\.conf|config|\.yaml))(?![\w.])")
NOT_READ = re.compile(r"/(proc|sys|dev|var/log|etc/ssl/certs|etc/pki/(ca-trust|tls/certs)|usr/share/ca-certificates)/")
SIGNING_KEY = re.compile(r"--cluster-signing[\w-]*-key-file[=\s]\s*[\"']?(/[^\s\"'\\]+)")
NETWORK = "/etc/cni/net.d"
# How many references are followed from file to file: script, environment file, configuration, kubeconfig, certificate.
MAX_DEPTH = 5
CLOCK_BOOTTIME = 7
# The usual unit of each container runtime, by the name of its process.
RUNTIMES = {"containerd": "containerd.service", "crio": "crio.service", "dockerd": "docker.service"}
# systemd passes a restart on to the units in these properties.
DEPENDENTS = "RequiredBy,RequisiteOf,BoundBy,ConsistsOf,PropagatesStopTo"


def text_of(path: str) -> str:
    """Return a text file decoded as Latin-1; empty for a binary, large, excluded or unreadable file."""
    data = b"" if NOT_READ.match(path) else small_file(path)
    return "" if b"\0" in data else data.decode("latin-1")


def fingerprint(block: str) -> str:
    """Return the first 32 hex digits of a PEM certificate's SHA-256; empty if its Base64 is invalid."""
    with contextlib.suppress(ValueError):
        return hashlib.sha256(base64.b64decode(last(BLOCK.findall(block)))).hexdigest()[:32]
    return ""


def rewrite(text: str, change: Callable[[str], str]) -> str:
    """Return ``text`` with each certificate passed through ``change``, including a kubeconfig's Base64 data."""

    def plain(part: str) -> str:
        return BLOCK.sub(lambda found: change(found.group(0)), part)

    def embedded(found: Match[str]) -> str:
        try:
            old = base64.b64decode(found.group(2)).decode("latin-1")
        except ValueError:
            return found.group(0)
        new = plain(old)
        return found.group(0) if new == old else found.group(1) + base64.b64encode(new.encode("latin-1")).decode()

    return EMBEDDED.sub(embedded, plain(text))


def certificates_in(text: str) -> List[str]:
    blocks: List[str] = []

    def collect(block: str) -> str:
        blocks.append(block)
        return block

    rewrite(text, collect)
    return blocks


def referenced_paths(text: str, directory: str) -> List[str]:
    """Return the paths in ``text``, outside of comments; relative paths are resolved against ``directory``."""
    settings = re.sub(r"(?m)^[ \t]*[#;].*$", "", text)
    return [os.path.normpath(os.path.join(directory, path)) for path in PATH.findall(settings)]


def cni_files(directories: List[str]) -> List[str]:
    """Return the paths of the active CNI configuration, the first by name, and of the files that it refers to."""
    every = sorted(path for each in directories for path in glob.glob(each + "/*"))
    paths = [path for path in every if path.endswith((".conf", ".conflist", ".json"))][:1]
    for path in paths:
        text = text_of(path)
        if not re.search("-----BEGIN|^#!", text):
            named = set(referenced_paths(text, os.path.dirname(path))).difference(paths)
            paths += sorted(
                each for each in named if os.path.isfile(each) and not each.endswith((".log", ".lock", ".pid"))
            )
    return paths


def follow_files(start_paths: List[str], max_depth: int = MAX_DEPTH) -> Iterator[Tuple[str, str, str]]:
    """Yield path, real path and text of the files ``start_paths``, and of the files that they refer to."""
    waiting, visited = [(path, 0) for path in start_paths], set()
    for path, depth in waiting:
        real = os.path.realpath(path)
        text = "" if real in visited or depth > max_depth or NOT_READ.match(path) else text_of(real)
        visited.add(real)
        waiting += [(name, depth + 1) for name in referenced_paths(text, os.path.dirname(path))]
        yield path, real, text


def find_files(paths: Dict[str, List[str]], max_depth: int = MAX_DEPTH) -> Json:
    """Find each component's certificate files, following its configuration files; return them by real path.

    ``paths`` has the files to start from, by component. The key "" is for files that belong to no component.
    """
    files: Dict[str, Json] = {}
    for component, start_paths in paths.items():
        for path, real, text in follow_files(start_paths, max_depth):
            blocks = certificates_in(text)
            if blocks:
                file = {"path": path, "certificates": blocks, "modified": os.path.getmtime(real), "used_by": []}
                files.setdefault(real, file)["used_by"] += [component] if component else []
    return files


def unit_text(files: List[Dict[str, str]]) -> str:
    """Return the text of a unit and its environment files, with each ${NAME} expanded."""
    texts = [file["text"] for file in files]
    unit = parse_unit(*texts)
    environment_files = {path: text_of(path) for path in unit.environment_files()}
    # The empty line keeps a file's last line from continuing in the next file.
    text = "\n\n".join([*texts, *environment_files.values()])
    return expand_variables(text, unit.environment(environment_files.get))


def unit_state(unit: str) -> Tuple[bool, Optional[Process]]:
    """Return whether a unit is meant to run (it is active, in transition, failed or enabled), and its main process."""
    state = output("systemctl", "show", "--property=ActiveState,UnitFileState,MainPID", unit)
    wanted = re.search(r"(?m)^(ActiveState=(active|activating|deactivating|failed)|UnitFileState=enabled)$", state)
    pid = re.search(r"(?m)^MainPID=([1-9]\d*)$", state)
    return bool(wanted), Process(pid.group(1)) if pid else None


def restarted_with(unit: str) -> Iterator[str]:
    """Yield the running units that systemd restarts with ``unit``, also through other units."""
    units = [unit]
    for each in units:
        lines = output("systemctl", "show", "--property=ActiveState," + DEPENDENTS, "--", each, required=True)
        properties = dict(re.findall(r"(?m)^(\w+)=(.*)$", lines))
        if properties.pop("ActiveState", "") not in ("inactive", "failed") and each != unit:
            yield each
        units += sorted(set(" ".join(properties.values()).split()).difference(units))


def start_time(process: Process) -> float:
    ticks = process.read("stat").rpartition(")")[2].split()[19:20]
    return time.time() - time.clock_gettime(CLOCK_BOOTTIME) + int(ticks[0]) / os.sysconf("SC_CLK_TCK") if ticks else 0


def handshake(address: str, port: int, name: Optional[str], client: List[str]) -> str:
    """Return the certificate that a TLS server presents, as PEM; empty if the handshake fails."""
    context = ssl._create_unverified_context()
    with contextlib.suppress(OSError):
        if client:
            context.load_cert_chain(client[0], client[1], password=lambda: "")
    with contextlib.suppress(OSError, ValueError):
        with socket.create_connection((address, port), 3) as raw:
            with context.wrap_socket(raw, server_hostname=name) as connection:
                return ssl.DER_cert_to_PEM_cert(connection.getpeercert(binary_form=True) or b"")
    return ""


def served(service: str, process: Process, etcd_client: List[str]) -> Iterator[Json]:
    """Yield the certificate that a process serves on each port, and an API server's loopback certificate."""
    own, shown = set(process.open_files()), set()
    for each in sorted(each for each in sockets(LISTEN) if each.name in own):
        address = "127.0.0.1" if each.address in ("0.0.0.0", "::") else each.address  # noqa: S104
        for name in [None, "apiserver-loopback-client"] if service == "kube-apiserver" else [None]:
            # With TLS 1.2, etcd ends the handshake of a client that has no certificate.
            pem = handshake(address, each.port, name, etcd_client if service == "etcd" else [])
            # A port may have TLS at one address, and none at another.
            if pem and (each.port, pem) not in shown:
                shown.add((each.port, pem))
                yield {"address": address, "port": each.port, "loopback": bool(name), "certificate": pem}


def services() -> Iterator[Tuple[str, str, Optional[Process], str]]:
    """Yield name, unit, process and unit text of each service that runs or is meant to run.

    The unit and its text are empty for a static pod.
    """
    every = processes(SERVICES)
    running, network = components(every), link("/proc/self/ns/net")
    in_pods = {each.name: each for each in every if each.in_container() and each.namespace("net") == network}
    for name in SERVICES:
        process = running.get(name)
        unit = process.unit() if process else ""
        if not (process and process.read("cmdline")):
            # A process with an expired certificate may exit at any moment; its unit cannot be read from /proc then.
            process, unit = None, name + ".service"
        files = unit_files(unit) if unit else []
        if not (process or files):
            unit = unit_that_starts(name)
            files = unit_files(unit) if unit else []
        wanted = bool(process)
        if files and not process:
            # The unit's process may run under another name, such as an interpreter's.
            wanted, process = unit_state(unit)
        if wanted:
            yield name, unit, process, unit_text(files)
        elif name in in_pods and name in COMPONENTS:
            yield name, "", in_pods[name], ""


def read_files(paths: Dict[str, List[str]], others: List[str], records: str) -> Json:
    """Return the certificate files, and the state of an unfinished renewal from the directory ``records``.

    The search starts at the ``paths`` of each service, and at the files that match the glob patterns ``others``.
    """
    record = load_record(RENEWAL, records)
    files = find_files(dict(paths, **{"": [path for each in others for path in sorted(glob.glob(each))]}))
    renewed = [fingerprint(edit[side]) for edit in record.get("edits", ()) for side in ("old", "new")]
    return {"time": time.time(), "files": files, "unfinished": bool(record), "renewed": renewed}


def read_services(etcd_client: Optional[List[str]]) -> Tuple[Json, Dict[str, List[str]], List[str]]:
    """Return the services, the paths that each names, and the paths of signing keys; None skips the handshakes."""
    by_service: Json = {}
    paths, keys = {}, []
    runtimes = {*RUNTIMES.values(), *(each.unit() for each in processes(RUNTIMES) if each.on_host())}
    for name, unit, process, installed in services():
        argv = process.argv if process else []
        variables = process.environment().items() if process else ()
        text = "\n".join([installed, *argv, *(value for key, value in variables if key.startswith("ETCD_"))])
        directory = link(process.path + "/cwd") if process else parse_unit(installed).working_directory()
        # An argument may be a path with spaces.
        whole = [word.rpartition("=")[2] for word in argv]
        paths[name] = referenced_paths(text, directory or "/") + [path for path in whole if path.startswith("/")]
        if name == "kubelet":
            place = last(CERT_DIR.findall(text.replace("\n", " "))) or "/var/lib/kubelet/pki"
            paths[name] += [os.path.join(place, "kubelet-%s-current.pem" % use) for use in ("client", "server")]
        keys += SIGNING_KEY.findall(text)
        by_service[name] = {
            "unit": unit,
            "started": start_time(process) if process else 0,
            "runtimes": sorted(runtimes.intersection(restarted_with(unit))) if unit else [],
        }
        if process and name in SERVERS and etcd_client is not None:
            by_service[name]["served"] = list(served(name, process, etcd_client))
    return by_service, paths, keys


def read(others: List[str], etcd_client: List[str]) -> Json:
    """Read the services with their certificates; ``etcd_client`` is a certificate and its key for a handshake."""
    by_service, paths, keys = read_services(etcd_client)
    # Skip the files in the CNI directory: the network's DaemonSet rewrites them at each start.
    of_network = [path for path in cni_files([NETWORK]) if not path.startswith(NETWORK)]
    files = read_files(paths, [*others, *map(glob.escape, of_network)], RECORDS)
    return dict(files, services=by_service, signing_keys=keys, of_network=of_network)


def read_keys(paths: List[str]) -> Json:
    """Return the private keys among ``paths``; scaler requests them only if pki_dir lacks the key of a CA."""
    return {"keys": [text for text in map(text_of, paths) if "PRIVATE KEY-----" in text]}
