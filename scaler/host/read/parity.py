"""Read the command lines, environments and files of a host's control plane, to compare masters.

The files that a component refers to, directly or through another file, are reported as digests and certificates; only
etcd's configuration file is sent as text. scaler also imports this module, to describe a new host's planned files in
the same way.
"""

import base64
import contextlib
import glob
import hashlib
import os
import re
import socket
from typing import Callable, Dict, Iterable, List, Optional, Sequence

from scaler.host.common import (
    MAX_CONFIG_BYTES,
    Json,
    components,
    output,
    processes,
    read_bytes,
)

Reader = Callable[[str], Optional[bytes]]
Lister = Callable[[str], List[str]]

HASHED_BYTES = 1 << 26
PEER_PORT = 2380
PATH = re.compile(r"(?:^|[=,])(/[^,:=]+)")
FIELD = re.compile(r"([\w.-]+)[\"']?[ \t]*[:=][ \t]*[\"']?([\w./@+-]+)")
# Only fields with these endings can hold a relative path, which starts at the directory of their file.
RELATIVE = re.compile(r"(?i)(path|file|certificate|authority|key|config|bundle)$")
NOT_READ = re.compile(r"/(proc|sys|dev|var/log)/")
BLOCK = re.compile(r"-----BEGIN ([A-Z ]+)-----[^-]+-----END \1-----")
CREDENTIAL = re.compile(r"(client-(certificate|key)-data[\"']?: *[\"']?)([A-Za-z0-9+/=]+)")
ADDRESS_LINE = re.compile(r"(?im)^.*(server|advertise|bind|listen|address).*$")


def read_file(path: str) -> Optional[bytes]:
    """Return the content of a regular file; None if there is none."""
    return None if NOT_READ.match(path) or not os.path.isfile(path) else read_bytes(path, HASHED_BYTES)


def list_files(directory: str) -> List[str]:
    return sorted(glob.glob(glob.escape(directory) + "/*"))


def without(text: str, words: Iterable[str]) -> str:
    """Return ``text`` with a placeholder for each of ``words``."""
    for word in sorted(words, key=len, reverse=True):
        text = re.sub(r"(?<![A-Za-z0-9])%s(?![A-Za-z0-9])" % re.escape(word), "HOST", text)
    return text


def normalize(data: bytes) -> str:
    """Normalize a file for comparison: drop byte order mark, comments and trailing spaces, and sort CA bundles."""
    text = re.sub("^\xef\xbb\xbf", "", data.decode("latin-1"))
    blocks = [found.group(0).replace("\r", "") for found in BLOCK.finditer(text)]
    if blocks and re.search("(?m)^-----BEGIN", text):
        return "\n".join(blocks if "PRIVATE KEY" in text else sorted(set(blocks)))
    return "\n".join(line.rstrip() for line in text.split("\n") if line.strip() and not line.lstrip().startswith("#"))


def certificates(text: str) -> str:
    return "".join(found.group(0) + "\n" for found in BLOCK.finditer(text) if found.group(1) == "CERTIFICATE")


def describe(path: str, data: bytes, own: List[str], listed: Lister) -> Json:
    """Return a file's two digests, its certificates, and the paths that it may refer to.

    The second digest ignores the host's ``own`` name and addresses in lines that set an address.
    """
    if len(data) > MAX_CONFIG_BYTES or b"\0" in data:
        return {"digests": [hashlib.sha256(data).hexdigest()] * 2, "names": {}}
    names: Dict[str, str] = {}
    text, pem = normalize(data), ""
    for _, kind, value in CREDENTIAL.findall(text):
        if kind == "certificate" and len(value) % 4 == 0:
            pem += certificates(base64.b64decode(value).decode("latin-1"))
    text = CREDENTIAL.sub(r"\1", text)
    if text.startswith("-----BEGIN"):
        pem = certificates(data.decode("latin-1"))
    else:
        for key, value in FIELD.findall(text):
            target = os.path.normpath(os.path.join(os.path.dirname(path), value))
            if key.endswith("Dir"):
                names.update({key + " " + each: each for each in listed(target)})
            elif value.startswith("/") or RELATIVE.search(key):
                names[key + " " + value] = target
    texts = text, ADDRESS_LINE.sub(lambda found: without(found.group(0), own), text)
    return {
        "digests": [hashlib.sha256(each.encode("latin-1")).hexdigest() for each in texts],
        "names": names,
        "certificates": pem,
        "kubeconfig": bool(re.search(r"\bclusters\"?:", text)),
    }


def follow(paths: Iterable[str], own: List[str], read: Reader = read_file, listed: Lister = list_files) -> Json:
    """Describe the files at ``paths`` and, recursively, the files that they refer to."""
    files: Json = {}
    waiting = list(paths)
    while waiting:
        path = waiting.pop()
        data = None if path in files else read(path)
        if data is not None:
            files[path] = describe(path, data, own, listed)
            waiting.extend(files[path]["names"].values())
    return files


def paths_in(process: Json) -> List[str]:
    return [path for word in [*process["argv"][1:], *process["environment"].values()] for path in PATH.findall(word)]


def process_of(argv: List[str], variables: Dict[str, str], command: str, read: Reader = read_file) -> Json:
    """Return a process's command line and environment, and for etcd the text of its configuration file.

    Variables that only supply arguments to the unit's ``command`` are left out: ``argv`` has their values.
    """
    used = re.findall(r"\$\{?(\w+)", command)
    # A wrapper script may also pass variables as arguments, such as the URLs of etcd's members.
    used += [name for name, value in variables.items() if "://" in value and any(w.endswith(value) for w in argv)]
    config = re.findall(r"-config-file[= ](\S+)", " ".join(argv)) or [variables.get("ETCD_CONFIG_FILE", "")]
    return {
        "argv": argv,
        "environment": {k: v for k, v in variables.items() if k not in used and v.strip()[:1] not in ("", "-")},
        "config": (read(config[-1]) or b"").decode(errors="replace") if os.path.basename(argv[0]) == "etcd" else "",
    }


def own_names() -> List[str]:
    """Return the host's name and fixed addresses; an address that can move, like a VIP, is left out."""
    lines = [line for line in output("ip", "-o", "address", "show", "scope", "global").split("\n") if line]
    fixed = [line for line in lines if not re.search(r"secondary|inet \S+/32 |/128 ", line)]
    chosen = re.findall(r" src (\S+)", output("ip", "route") + output("ip", "-6", "route"))
    return [socket.gethostname(), *sorted({*re.findall(r"inet6? (\S+)/", "\n".join(fixed)), *chosen})]


def sources(address: str, peers: Sequence[str]) -> Dict[str, str]:
    """Return the address from which the host connects to each of ``peers``, and to the subnet of its ``address``."""
    routes = output("ip", "route", "show", "match", address)
    found = dict(re.findall(r"(?m)^([\d.]+/\d+) dev .* src (\S+)", routes))
    for peer in peers:
        family = socket.AF_INET6 if ":" in peer else socket.AF_INET
        # Connecting a UDP socket sends nothing.
        with contextlib.suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as probe:
            probe.connect((peer, PEER_PORT))
            found[peer] = probe.getsockname()[0]
    return found


def read(names: List[str], paths: List[str], own: List[str], peers: Optional[List[str]] = None) -> Json:
    """Read the components called ``names``, the files that they refer to, and the files at ``paths``.

    ``own`` begins with the host's address. With ``peers``, also read its ``sources``.
    """
    running = {}
    for name, each in components(processes(names)).items():
        command = each.unit() and output("systemctl", "show", "-p", "ExecStart", each.unit(), seconds=30)
        running[name] = process_of(each.argv, each.environment(), command)
    files = follow([*paths, *(path for each in running.values() for path in paths_in(each))], own)
    for path, file in files.items():
        # A value that is not the path of an existing file may be a secret, so it stays on the host.
        file["names"] = {name: target for name, target in file["names"].items() if target in files}
        file["modified"] = os.path.getmtime(path)
    lines = output("systemctl", "show-environment", seconds=30).split("\n")
    environment = dict(line.split("=", 1) for line in lines if "=" in line)
    return {
        "processes": running,
        "files": files,
        "own": own_names(),
        "environment": environment,
        "sources": {} if peers is None else sources(own[0], peers),
    }
