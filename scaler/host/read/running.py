"""Read the components that run on a host, with their certificates. No key leaves the host."""

import base64
import contextlib
import glob
import os
import re
import socket
import ssl
import urllib.request
from typing import Container, Dict, Iterator, List, Optional, Tuple

from scaler.host.common import (
    CERTIFICATE,
    COMPONENTS,
    ESTABLISHED,
    LISTEN,
    SERVER,
    Json,
    components,
    flag,
    last,
    link,
    output,
    pods,
    processes,
    small_text,
    sockets,
)
from scaler.host.timeouts import scaled

CERTIFICATE_PATH = re.compile(r"[:=]\s*[\"']?(/[-._/A-Za-z0-9]+\.(?:crt|pem))")
INLINE = re.compile(r"client-certificate-data:\s*[\"']?([A-Za-z0-9+/=]+)")
# Fields of kube-proxy's configuration, which scaler and similar installers write as YAML with one key on each line.
MODE = re.compile(r"^mode:\s*[\"']?(\w*)", re.MULTILINE)
SCHEDULER = re.compile(r"^ipvs:\s*\n(?:[ \t]+.*\n)*?[ \t]+scheduler:\s*[\"']?(\w*)", re.MULTILINE)
QUOTA = re.compile(r"quota-backend-bytes[:=\s]\s*(\d+)")
# The path of the kubeconfig in kube-proxy's configuration file. A kubelet gets its path from a flag.
KUBECONFIG = re.compile(r"^\s*kubeconfig:\s*[\"']?([^\s\"']+)", re.MULTILINE)
CONTROLLERS = ("kube-controller-manager", "kube-scheduler")


def paths_in(argv: List[str]) -> List[str]:
    values = [word.partition("=")[2] or word for word in argv[1:]]
    return [part for value in values for part in value.split(",") if part.startswith("/")]


def certificates(argv: List[str]) -> Iterator[Tuple[str, str]]:
    """Yield path and PEM of each certificate in the files of a command line, following references two levels deep."""
    todo, visited = [(path, 0) for path in paths_in(argv)], set()
    while todo:
        path, depth = todo.pop(0)
        if path in visited:
            continue
        visited.add(path)
        text = small_text(path)
        blocks = CERTIFICATE.findall(text)
        for inline in INLINE.findall(text):
            with contextlib.suppress(ValueError):
                blocks += CERTIFICATE.findall(base64.b64decode(inline).decode(errors="replace"))
        for block in blocks:
            yield path, block
        if depth < 2 and not blocks:
            todo += [(name, depth + 1) for name in CERTIFICATE_PATH.findall(text)]
            todo += [(name, depth + 1) for name in re.findall(r"kubeconfig:\s*[\"']?(/\S+?)[\"']?\s", text)]


def served_certificate(address: str, port: int, certificate: str, key: str) -> str:
    """Return the certificate that a server shows in its handshake."""
    context = ssl._create_unverified_context()
    context.load_cert_chain(certificate, key)
    with socket.create_connection((address, port), 3) as raw:
        with context.wrap_socket(raw) as connection:
            return ssl.DER_cert_to_PEM_cert(connection.getpeercert(binary_form=True) or b"")


def proxy_mode() -> str:
    """Return the mode of kube-proxy, which may answer only at the host's own address."""
    own = [each.address for each in sockets(LISTEN) if each.port == 10249 and each.address not in ("0.0.0.0", "::")]  # noqa: S104
    host = "127.0.0.1" if not own else "[%s]" % own[0] if ":" in own[0] else own[0]
    with contextlib.suppress(OSError, ValueError):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        mode: bytes = opener.open("http://%s:10249/proxyMode" % host, timeout=scaled(2)).read(64)
        return mode.decode(errors="replace").strip()
    return ""


def proxy_settings(argv: List[str]) -> Tuple[str, str]:
    """Return mode and scheduler that kube-proxy was started with: its configuration wins over its flags."""
    text = small_text(flag(argv, "config"))
    if text:
        return ((MODE.findall(text) or [""])[0], (SCHEDULER.findall(text) or [""])[0])
    return flag(argv, "proxy-mode"), flag(argv, "ipvs-scheduler")


def failing_proxy() -> List[str]:
    """Return kube-proxy's command line if its unit has failed or is waiting to restart; else an empty list."""
    text = output("systemctl", "show", "--property=ActiveState,ExecStart", "kube-proxy.service", seconds=5)
    failing = re.search(r"^ActiveState=(failed|activating)$", text, re.MULTILINE)
    return " ".join(re.findall(r"argv\[\]=(.*?) ;", text)).split() if failing else []


def stopped_controllers(running: Container[str]) -> List[str]:
    """Return the inactive or failed units of the controllers that are not ``running``.

    A unit that is activating does not count: a controller exits when it loses its Lease, and systemd restarts it.
    """
    stopped = []
    for name in CONTROLLERS:
        if name in running:
            continue
        unit = name + ".service"
        state = output("systemctl", "show", "--property=LoadState,ActiveState", unit, seconds=2).split()
        is_stopped = "ActiveState=inactive" in state or "ActiveState=failed" in state
        if is_stopped and "LoadState=loaded" in state:
            stopped.append(unit)
    return stopped


def kubeconfig(argv: List[str]) -> Optional[List[str]]:
    """Return the kubeconfig that a component was started with, and the API server that it names."""
    path = (KUBECONFIG.findall(small_text(flag(argv, "config"))) or [flag(argv, "kubeconfig")])[0]
    servers = SERVER.findall(small_text(path))
    return [path, servers[0]] if servers else None


def etcd_disk() -> Json:
    """Return the free space beside etcd's database; of several processes, the least.

    The database is found among the open files, which works with any configuration and in a container.
    """
    found = []
    for process in processes(["etcd"]):
        for descriptor in glob.glob(process.path + "/fd/*"):
            path = link(descriptor)
            if path.endswith("/member/snap/db"):
                stat = os.statvfs(descriptor)
                found.append((stat.f_bavail * stat.f_frsize, os.path.dirname(path)))
    if not found:
        raise SystemExit("no process called etcd has a database open")
    free, path = min(found)
    return {"path": path, "free": free}


def commands() -> Json:
    """Return the command lines of the components that run on the host itself, and of the components in static pods."""
    every = processes(COMPONENTS)
    return {"components": {name: each.argv for name, each in components(every).items()}, "pods": pods(every)}


def features(marks: Dict[str, List[str]]) -> Dict[str, bool]:
    """Return whether each file has its line, for the files that exist."""
    return {name: line in small_text(path).splitlines() for name, (path, line) in marks.items() if os.path.exists(path)}


def read(etcd: List[str], marks: Optional[Dict[str, List[str]]] = None) -> Json:
    """Read the components; ``etcd`` is empty, or address, certificate and key for a handshake with the member.

    ``marks`` has the file and the line that show each feature of a node.
    """
    all_processes = processes(COMPONENTS)
    every = [process for process in all_processes if process.on_host()]
    running = components(every)
    argv = {name: each.argv for name, each in running.items()}
    pems: Dict[str, List[str]] = {}
    for path, block in (pair for each in every for pair in certificates(each.argv)):
        if block not in pems.setdefault(path, []):
            pems[path].append(block)
    if "etcd" in running and etcd:
        with contextlib.suppress(OSError, ValueError):
            pems[etcd[0] + ":2379"] = [served_certificate(etcd[0], 2379, etcd[1], etcd[2])]
    etcd_argv = argv.get("etcd", [])
    quota = running["etcd"].environment().get("ETCD_QUOTA_BACKEND_BYTES", "") if etcd_argv else ""
    etcd_settings = ["quota-backend-bytes=" + quota, *etcd_argv, *map(small_text, paths_in(etcd_argv))]
    kubeconfigs = {name: kubeconfig(argv[name]) for name in ("kubelet", "kube-proxy") if name in argv}
    api_port = int(flag(argv.get("kube-apiserver", []), "secure-port") or 6443)
    proxy, mode = running.get("kube-proxy"), proxy_mode()
    failing = [] if proxy else failing_proxy()
    configured_mode, scheduler = proxy_settings(proxy.argv if proxy else failing)
    return {
        "components": argv,
        "stopped_controllers": stopped_controllers({*running, *pods(all_processes)}),
        "certificates": pems,
        "quota": int(last(QUOTA.findall("\n".join(etcd_settings))) or 0),
        "etcd_listens": any(each.port == 2379 for each in sockets(LISTEN)),
        "api_connections": sorted({(s.address, s.peer) for s in sockets(ESTABLISHED) if s.port == api_port}),
        "kubeconfigs": {name: each for name, each in kubeconfigs.items() if each},
        "features": features(marks or {}),
        "proxy_mode": mode or configured_mode,
        "proxy_fails": bool(failing and not mode),
        "proxy_scheduler": scheduler,
        "proxy_version": output(proxy.path + "/exe", "--version", seconds=5).strip()[:64] if proxy else "",
    }
