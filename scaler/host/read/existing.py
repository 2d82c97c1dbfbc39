"""Read the signs of a cluster that is on a host already."""

import glob
import os
import re
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor
from typing import Dict, List

from scaler.host.common import (
    COMPONENTS,
    Json,
    claims,
    ports,
    processes,
    read_text,
    server_version,
    tls_context,
)
from scaler.host.timeouts import scaled

# The names after COMPONENTS are distributions that run several components in one process.
PROGRAMS = (*COMPONENTS, "hyperkube", "k0s", "k3s", "kubelite", "rke2")
CA_FILE = "/etc/kubernetes/pki/ca.crt"
DATA = "/var/lib/etcd"
KUBECONFIGS = ("/etc/kubernetes/*.conf", "/etc/kubernetes/*.kubeconfig", "/root/.kube/config")
SERVER = re.compile(r"(?:^|[\s{,\"'])server[\"']?:\s*[\"']?https://([^\s\"'/,}]+)")
SECONDS = 3
# X509_V_ERR_CERT_HAS_EXPIRED. A certificate that has only expired still counts as issued by the CA.
EXPIRED = 10


def has_data(directory: str) -> bool:
    """Return whether there is any file below ``directory``, ignoring lost+found."""
    for _, directories, files in os.walk(directory):
        if files:
            return True
        directories[:] = [name for name in directories if name != "lost+found"]
    return False


def probe_api(server: str, ca: str) -> Dict[str, bool]:
    """Return whether an API server answers at ``server``, and whether ``ca`` issued its certificate."""
    host, _, port = server.rpartition(":") if re.search(r":\d+$", server) else (server, "", "443")
    unchecked, expired = ssl._create_unverified_context(), False
    contexts = [unchecked]
    if ca:
        checked = tls_context(ca)
        checked.check_hostname = False
        contexts.insert(0, checked)
    for context in contexts:
        try:
            with socket.create_connection((host.strip("[]"), int(port)), timeout=scaled(SECONDS)) as raw:
                with context.wrap_socket(raw) as connection:
                    response = server_version(connection)
        except ssl.SSLError as e:
            expired = getattr(e, "verify_code", 0) == EXPIRED
        except (OSError, ValueError):
            break
        else:
            # An API server that refuses anonymous requests answers with a Status object.
            answers = "gitVersion" in response or response.get("kind") == "Status"
            return {"answers": answers, "trusted": context is not unchecked or expired}
    return {"answers": False, "trusted": False}


def read(wanted_ports: List[int], endpoint: str, ca: str) -> Json:
    files = [path for pattern in KUBECONFIGS for path in sorted(glob.glob(pattern))]
    named = [(path, server) for path in files for server in SERVER.findall(read_text(path))]
    servers = sorted({endpoint, *(server for _, server in named)})
    with ThreadPoolExecutor(8) as pool:
        answers = dict(zip(servers, pool.map(lambda server: probe_api(server, ca), servers)))
    return {
        "ca": read_text(CA_FILE),
        "claims": {name: {key: each.get(key, "") for key in ("cluster", "ca")} for name, each in claims().items()},
        # A cluster may run in containers.
        "processes": [{"program": each.name, "pid": int(each.pid)} for each in processes(PROGRAMS)],
        "listeners": [{"port": port, "program": name} for port, name in ports().items() if port in wanted_ports],
        "data": DATA if has_data(DATA) else "",
        "kubeconfigs": {path: server for path, server in named if answers[server]["answers"]},
        "endpoint": answers[endpoint],
    }
