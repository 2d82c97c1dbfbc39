"""Helpers for all host scripts: read files, run programs, list processes and sockets, and set up TLS."""

import contextlib
import glob
import hashlib
import ipaddress
import json
import os
import re
import ssl
import struct
import subprocess
from typing import Any, Collection, Dict, Iterable, Iterator, List, NamedTuple, Optional, Sequence, Tuple

from scaler.host.timeouts import limit_text, scaled

Json = Dict[str, Any]

CONTROL_PLANE = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
COMPONENTS = (*CONTROL_PLANE, "kubelet", "kube-proxy")
SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
RECORDS = "/var/lib/scaler"
# Directories that are not searched: the data of pods, and the caches of kubectl and pip.
SKIPPED_DIRECTORIES = ("pods", "plugins", "cache", "http-cache", "volumes")
CERTIFICATE = re.compile("-----BEGIN CERTIFICATE-----.+?-----END CERTIFICATE-----", re.DOTALL)
SERVER = re.compile(r"\bserver:\s*[\"']?(https?://[^\s\"',}]+)")
# A file with more bytes is not read as a configuration file.
MAX_CONFIG_BYTES = 1 << 20
ESTABLISHED, LISTEN = "01", "0A"


def last(values: Sequence[str]) -> str:
    return values[-1] if values else ""


def read_bytes(path: str, limit: int = -1) -> bytes:
    """Return a regular file, or its first ``limit`` bytes; empty if it cannot be read."""
    with contextlib.suppress(OSError, ValueError):
        if os.path.isfile(path):
            with open(path, "rb") as file:
                return file.read(limit)
    return b""


def read_text(path: str) -> str:
    return read_bytes(path).decode(errors="replace")


def small_file(path: str) -> bytes:
    """Return the content of a file; empty if it is unreadable, or too large to be a configuration file."""
    with contextlib.suppress(OSError, ValueError):
        if os.path.getsize(path) <= MAX_CONFIG_BYTES:
            return read_bytes(path)
    return b""


def small_text(path: str) -> str:
    return small_file(path).decode(errors="replace")


def digest(path: str) -> str:
    """Return the SHA-256 of a file; empty if it cannot be read."""
    sha256 = hashlib.sha256()
    try:
        with open(path, "rb") as file:
            for block in iter(lambda: file.read(MAX_CONFIG_BYTES), b""):
                sha256.update(block)
    except OSError:
        return ""
    return sha256.hexdigest()


def link(path: str) -> str:
    try:
        return os.readlink(path)
    except OSError:
        return ""


def claims() -> Dict[str, Dict[str, str]]:
    """Return the claim in each of scaler's receipts, by bundle name; a claim names the cluster that owns the files."""
    by_bundle = {}
    for path in glob.glob(RECORDS + "/*.json"):
        with contextlib.suppress(ValueError, AttributeError):
            claim = json.loads(read_text(path)).get("claim") or {}
            by_bundle[os.path.basename(path)[: -len(".json")]] = {key: str(value) for key, value in claim.items()}
    return by_bundle


def output(*argv: str, seconds: float = 10, required: bool = False, with_errors: bool = False) -> str:
    """Run a program and return its standard output; empty if the program is missing or times out.

    With ``required``, a timeout raises SubprocessError. With ``with_errors``, the result includes standard error, and
    is empty if the program fails.
    """
    env = {"PATH": os.environ.get("PATH", os.defpath) + ":" + SYSTEM_PATH, "LC_ALL": "C"}
    err = subprocess.STDOUT if with_errors else subprocess.DEVNULL
    try:
        done = subprocess.run(
            argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=err, timeout=scaled(seconds), env=env
        )
        return "" if with_errors and done.returncode else done.stdout.decode(errors="replace")
    except subprocess.TimeoutExpired:
        if required:
            raise subprocess.SubprocessError("%s timed out after %s" % (argv[0], limit_text(seconds))) from None
    except OSError:
        pass
    return ""


def flag(argv: Sequence[str], name: str) -> str:
    """Return the value of ``--name=value`` or ``--name value``; if the flag is repeated, the last value."""
    return last(re.findall("\0--%s[=\0]([^\0]*)" % name, "\0".join(argv)))


class Process:
    """A process in /proc. ``name`` is the program in its command line: "nginx" for "nginx: worker process"."""

    def __init__(self, pid: str) -> None:
        self.pid, self.path = pid, "/proc/" + pid
        self.argv = [word for word in self.read("cmdline").split("\0") if word]
        self.name = os.path.basename(re.split(": | -", "".join(self.argv[:1]))[0]).partition(" ")[0].rstrip(":")

    def read(self, name: str) -> str:
        return read_text(self.path + "/" + name)

    def program(self) -> str:
        """Return the path of the process's binary, even if that file has since been deleted or replaced."""
        return re.sub(r" \(deleted\)$", "", link(self.path + "/exe"))

    def unit(self) -> str:
        return last(re.findall(r"/([^/\n]+\.service)", self.read("cgroup")))

    def environment(self) -> Dict[str, str]:
        return dict(word.split("=", 1) for word in self.read("environ").split("\0") if "=" in word)

    def namespace(self, kind: str) -> str:
        return link(self.path + "/ns/" + kind)

    def in_pod(self) -> bool:
        return "/kubepods" in self.read("cgroup")

    def in_container(self) -> bool:
        return self.namespace("pid") not in ("", link("/proc/self/ns/pid")) or self.in_pod()

    def on_host(self) -> bool:
        """Return whether the process still runs, and is in no container."""
        return bool(self.namespace("pid")) and not self.in_container()

    def open_files(self) -> List[str]:
        return [link(path) for path in glob.glob(self.path + "/fd/*")]


def processes(names: Optional[Collection[str]] = None) -> List[Process]:
    """Return the processes called ``names``, or all processes, sorted by PID; containers are included."""
    pids = sorted((pid for pid in os.listdir("/proc") if pid.isdigit() and int(pid) != os.getpid()), key=int)
    return [each for each in map(Process, pids) if each.argv and (names is None or each.name in names)]


def components(among: Iterable[Process]) -> Dict[str, Process]:
    """Return one process for each name, leaving out containers.

    If several processes have the same name, prefer the process of NAME.service, then a process of any unit.
    """
    own = [each for each in among if each.on_host()]
    preferred: Dict[str, Process] = {}
    for each in sorted(own, key=lambda each: (each.unit() != each.name + ".service", not each.unit())):
        preferred.setdefault(each.name, each)
    return {each.name: preferred[each.name] for each in own}


def pods(among: Iterable[Process]) -> Dict[str, List[str]]:
    """Return the command lines of the containers in the host's network, where a cluster's static pods run."""
    network = link("/proc/self/ns/net")
    return {each.name: each.argv for each in among if each.in_container() and each.namespace("net") == network}


class Socket(NamedTuple):
    """A TCP socket; ``name`` is its link target in /proc/PID/fd, like ``socket:[1234]``."""

    address: str
    port: int
    peer: str
    peer_port: int
    name: str


def endpoint(text: str) -> Tuple[str, int]:
    """Parse ADDRESS:PORT of /proc/net/tcp, where an address is 32-bit hex numbers in the host's byte order."""
    address, _, port = text.partition(":")
    words = [int(address[at : at + 8], 16) for at in range(0, len(address), 8)]
    ip = ipaddress.ip_address(struct.pack("=%dI" % len(words), *words))
    return str(getattr(ip, "ipv4_mapped", None) or ip), int(port, 16)


def sockets(state: str, pid: str = "self") -> Iterator[Socket]:
    """Yield the TCP sockets with ``state`` in the network namespace of a process."""
    for table in ("tcp", "tcp6"):
        for words in map(str.split, read_text("/proc/%s/net/%s" % (pid, table)).splitlines()[1:]):
            if words[3] == state:
                yield Socket(*endpoint(words[1]), *endpoint(words[2]), "socket:[%s]" % words[9])


def listeners() -> Dict[Socket, List[Process]]:
    """Return the sockets that listen, each with the processes that have it open."""
    by_name = {each.name: each for each in sockets(LISTEN)}
    owners: Dict[Socket, List[Process]] = {each: [] for each in by_name.values()}
    for process in processes():
        for name in by_name.keys() & process.open_files():
            owners[by_name[name]].append(process)
    return owners


def ports() -> Dict[int, str]:
    """Return the TCP ports that are in use, each with the program that listens there if that is known."""
    found = listeners()
    known = {each.port: owners[0].read("comm").strip() for each, owners in found.items() if owners}
    return {port: known.get(port, "") for port in sorted({each.port for each in found})}


class CommonNameError(OSError):
    """A certificate has the server's name only as its common name."""


class ClientContext(ssl.SSLContext):
    """A context that, like Go, accepts no common name as the name of a server. Python 3.6 has no setting for that."""

    def wrap_socket(self, *arguments: Any, **options: Any) -> ssl.SSLSocket:
        connection = super().wrap_socket(*arguments, **options)
        if self.check_hostname:
            name = connection.server_hostname or ""
            kind = "IP Address" if re.fullmatch(r"[\d.]+|.*:.*", name) else "DNS"
            certificate: Any = connection.getpeercert()
            # With an alternative name of that kind, the common name was ignored.
            if kind not in dict(certificate.get("subjectAltName", ())):
                connection.close()
                raise CommonNameError(
                    "certificate verify failed: %s is only its common name, not an alternative name" % name
                )
        return connection


def tls_context(
    ca: Optional[str] = None, ca_file: Optional[str] = None, purpose: ssl.Purpose = ssl.Purpose.SERVER_AUTH
) -> ssl.SSLContext:
    """Return a TLS context that trusts the given CAs, or else the system's, and is as lenient as Kubernetes."""
    is_client = purpose == ssl.Purpose.SERVER_AUTH
    context = ClientContext(ssl.PROTOCOL_TLS_CLIENT) if is_client else ssl.create_default_context(purpose)
    if ca or ca_file:
        context.load_verify_locations(cafile=ca_file, cadata=ca)
    elif is_client:
        context.load_default_certs()
    # From Python 3.13 on, a CA without key usage would be refused. openssl creates such CAs.
    context.verify_flags &= ~getattr(ssl, "VERIFY_X509_STRICT", 0)
    # A CA need not be a root. This flag has no name before Python 3.10.
    context.verify_flags |= getattr(ssl, "VERIFY_X509_PARTIAL_CHAIN", 0x80000)
    return context


def server_version(connection: ssl.SSLSocket) -> Json:
    """Return the response of an API server to /version, which needs no login; empty if there is none."""
    response = b""
    with contextlib.suppress(OSError, ValueError, TypeError):
        connection.sendall(b"GET /version HTTP/1.0\r\nAccept: application/json\r\n\r\n")
        # A Python before 3.10 with OpenSSL 3 raises an error at the end of a connection that was simply closed.
        with contextlib.suppress(ssl.SSLError):
            for block in iter(lambda: connection.recv(4096), b""):
                response += block
                if len(response) >= 1 << 16:
                    break
        return dict(json.loads(response.partition(b"\r\n\r\n")[2].decode()))
    return {}
