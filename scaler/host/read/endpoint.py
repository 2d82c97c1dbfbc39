"""Read the servers in the kubeconfigs of a host's components, and the state of an unfinished move."""

import re
from typing import Dict, List

from scaler.host.common import RECORDS, Json
from scaler.host.read.api_clients import CLUSTERS, COMMENT, SECONDS, SERVER, Kubeconfigs
from scaler.host.read.certificates import NETWORK, cni_files, follow_files, read_services
from scaler.host.read.kept_files import load_record
from scaler.host.timeouts import scaled

# The name of the record of an unfinished move.
MOVE = "endpoint"
# The kubeconfigs of an API server name webhooks.
NO_CLIENTS = ("etcd", "kube-apiserver")


def servers_in(text: str) -> List[Json]:
    """Return the HTTPS servers of a kubeconfig; ``prefix`` and ``written`` are the text of each entry."""
    text = COMMENT.sub("", text)
    return [
        {
            "prefix": text[found.start() : found.start(2)],
            "written": text[found.start(2) : found.end()],
            "host": found.group(2).strip("[]").lower(),
            "port": int((found.group(3) or ":443")[1:]),
        }
        for found in (SERVER.finditer(text) if CLUSTERS.search(text) else ())
        # A URL with a login or a path belongs to a proxy.
        if found.group(1) != "http://" and "@" not in found.group(0) and not re.match(r"/\w", text[found.end() :])
    ]


def read_files(paths: Dict[str, List[str]], records: str) -> Json:
    """Return the kubeconfigs by real path, starting at the ``paths`` of each service, and the state of the record."""
    files: Json = {}
    resolver = Kubeconfigs()
    for service in sorted(set(paths).difference(NO_CLIENTS)):
        for _, real, text in follow_files(paths[service]):
            servers = servers_in(text)
            for server in servers:
                resolver.resolve(server["host"])
            if servers:
                files.setdefault(real, {"servers": servers, "used_by": []})["used_by"] += [service] if service else []
    for lookup in resolver.lookups:
        lookup.join(scaled(SECONDS))
    record = load_record(MOVE, records)
    state = {"unfinished": bool(record), "pending": record.get("units", [])}
    return dict(state, files=files, resolved=dict(resolver.addresses))


def read() -> Json:
    services, paths, _ = read_services(None)
    return dict(read_files(dict(paths, **{"": cni_files([NETWORK])}), RECORDS), services=services)
