"""Runs on a host by its own Python (3.6 and later, standard library only): which cluster is there already, as JSON.

It reads, it changes nothing. Its one argument is JSON: ports and the API endpoint to check, and the cluster's CA.
"""

import contextlib
import glob
import json
import os
import re
import socket
import ssl
import sys
from concurrent.futures import ThreadPoolExecutor

PROGRAMS = (
    "etcd",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "kubelet",
    "kube-proxy",
    # Distributions that run several of these in one process.
    "hyperkube",
    "k0s",
    "k3s",
    "kubelite",
    "rke2",
)
CA_FILE = "/etc/kubernetes/pki/ca.crt"
DATA = "/var/lib/etcd"
RECORDS = "/var/lib/scaler/*.json"
KUBECONFIGS = (
    "/etc/kubernetes/*.conf",
    "/etc/kubernetes/*.kubeconfig",
    "/root/.kube/config",
)
SERVER = re.compile(r"(?:^|[\s{,\"'])server[\"']?:\s*[\"']?https://([^\s\"'/,}]+)")
SECONDS = 3
# X509_V_ERR_CERT_HAS_EXPIRED: all else about the certificate is right.
EXPIRED = 10


def text_of(path):
    try:
        with open(path, "rb") as file:
            return file.read().decode(errors="replace")
    except OSError:
        return ""


def processes():
    """Return program and process ID of each component, also of those in containers."""
    found = []
    for path in glob.glob("/proc/[0-9]*/cmdline"):
        program = os.path.basename(re.split("[\0 ]", text_of(path))[0])
        if program in PROGRAMS:
            found.append({"program": program, "pid": int(path.split("/")[2])})
    return sorted(found, key=lambda process: process["pid"])


def listeners(ports):
    """Return each of the TCP ports that is in use, with the program that listens there."""
    inodes = {}
    for line in (text_of("/proc/net/tcp") + text_of("/proc/net/tcp6")).splitlines():
        words = line.split()
        if words[3] == "0A" and int(words[1].rpartition(":")[2], 16) in ports:
            inodes["socket:[%s]" % words[9]] = int(words[1].rpartition(":")[2], 16)
    programs = dict.fromkeys(inodes.values(), "")
    for link in glob.glob("/proc/[0-9]*/fd/*") if inodes else ():
        try:
            port = inodes.get(os.readlink(link))
        except OSError:
            continue
        if port:
            programs[port] = text_of("/proc/%s/comm" % link.split("/")[2]).strip()
    return [{"port": port, "program": programs[port]} for port in sorted(programs)]


def has_data(directory):
    """Tell whether there is any file below a directory; a file system's own lost+found is none."""
    for _, directories, files in os.walk(directory):
        if files:
            return True
        directories[:] = [name for name in directories if name != "lost+found"]
    return False


def answer(server, ca):
    """Return whether an API server answers there, and whether its certificate is by the CA."""
    host, _, port = server.rpartition(":") if re.search(r":\d+$", server) else (server, "", "443")
    unchecked, expired = ssl._create_unverified_context(), False
    contexts = [unchecked]
    if ca:
        checked = ssl.create_default_context(cadata=ca)
        checked.check_hostname = False
        # Whose the certificate is counts here, not how it is written.
        checked.verify_flags &= ~getattr(ssl, "VERIFY_X509_STRICT", 0)
        # As Kubernetes does, trust a CA that is no root (VERIFY_X509_PARTIAL_CHAIN, unnamed before Python 3.10).
        checked.verify_flags |= 0x80000
        contexts.insert(0, checked)
    for context in contexts:
        try:
            with socket.create_connection((host.strip("[]"), int(port)), timeout=SECONDS) as raw:
                with context.wrap_socket(raw) as connection:
                    return {"answers": is_api(connection), "trusted": context is not unchecked or expired}
        except ssl.SSLError as e:
            expired = getattr(e, "verify_code", 0) == EXPIRED
        except (OSError, ValueError):
            break
    return {"answers": False, "trusted": False}


def is_api(connection):
    """Tell whether a Kubernetes API server answers: with its version, or with a Status where it lets nobody in."""
    connection.sendall(b"GET /version HTTP/1.0\r\nAccept: application/json\r\n\r\n")
    response = b""
    # A Python before 3.10 with OpenSSL 3 raises an error at the end of a connection that was simply closed.
    with contextlib.suppress(ssl.SSLError):
        while len(response) < 1 << 16:
            block = connection.recv(4096)
            if not block:
                break
            response += block
    try:
        result = json.loads(response.partition(b"\r\n\r\n")[2].decode())
        return "gitVersion" in result or result.get("kind") == "Status"
    except (ValueError, AttributeError):
        return False


def claims():
    """Return whose files scaler has placed here, by bundle."""
    found = {}
    for path in glob.glob(RECORDS):
        try:
            claim = json.loads(text_of(path)).get("claim") or {}
        except (ValueError, AttributeError):
            continue
        found[os.path.basename(path)[: -len(".json")]] = {key: str(claim.get(key, "")) for key in ("cluster", "ca")}
    return found


def main():
    request = json.loads(sys.argv[1])
    files = [path for pattern in KUBECONFIGS for path in sorted(glob.glob(pattern))]
    named = [(path, server) for path in files for server in SERVER.findall(text_of(path))]
    servers = sorted({request["endpoint"], *(server for _, server in named)})
    with ThreadPoolExecutor(8) as pool:
        answers = dict(zip(servers, pool.map(lambda server: answer(server, request["ca"]), servers)))
    result = {
        "ca": text_of(CA_FILE),
        "claims": claims(),
        "processes": processes(),
        "listeners": listeners(request["ports"]),
        "data": DATA if has_data(DATA) else "",
        "kubeconfigs": {path: server for path, server in named if answers[server]["answers"]},
        "endpoint": answers[request["endpoint"]],
    }
    print(json.dumps(result))


main()
