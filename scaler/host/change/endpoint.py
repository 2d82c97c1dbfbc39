"""Read the servers in the kubeconfigs of a host's components; edit files for a new endpoint, and revert the edits.

The record of an unfinished move has each edit, and the services that still need a restart.
"""

import os
import re
from typing import Dict, List

from scaler.host.change.renewal import change_files, forget, store
from scaler.host.common import RECORDS, Json
from scaler.host.read.api_clients import CLUSTERS, COMMENT, SECONDS, SERVER, Kubeconfigs
from scaler.host.read.certificates import NETWORK, cni_files, follow_files, load, read_services
from scaler.host.timeouts import scaled

RECORD = "endpoint"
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
    record = load(os.path.join(records, RECORD))
    state = {"unfinished": bool(record), "pending": record.get("pending", [])}
    return dict(state, files=files, resolved=dict(resolver.addresses))


def read() -> Json:
    services, paths, _ = read_services(None)
    return dict(read_files(dict(paths, **{"": cni_files([NETWORK])}), RECORDS), services=services)


def replace_texts(record: Json, records: str, edits: List[Json]) -> None:
    def change(path: str, text: str) -> str:
        for each in edits:
            parts = re.split(re.escape(each["old"]) + r"(?![\w.:])", text)
            if each["path"] == path and parts[1:]:
                text = each["new"].join(parts)
                record["pending"] = sorted({*record["pending"], *each["restarts"]})
        return text

    change_files(record, os.path.join(records, RECORD), sorted({each["path"] for each in edits}), change)


def edit(run: str, edits: List[Json], records: str = RECORDS) -> Json:
    """Replace the ``old`` text of each edit by its ``new`` text, and record the edits for a rollback."""
    record = load(os.path.join(records, RECORD)) or {"version": 1, "changes": [], "own": {}, "pending": []}
    record["changes"] += [dict(each, run=run) for each in edits]
    replace_texts(record, records, edits)
    return {}


def revert(runs: List[str], kind: str, records: str = RECORDS) -> Json:
    """Revert the edits of one ``kind`` that ``runs`` have made."""
    record = load(os.path.join(records, RECORD))
    edits = [each for each in record.get("changes", ()) if each["run"] in runs and each["kind"] == kind]
    if edits:
        replace_texts(record, records, [dict(each, old=each["new"], new=each["old"]) for each in reversed(edits)])
    return save(dict(record, changes=[each for each in record.get("changes", ()) if each not in edits]), records)


def clear(key: str, records: str = RECORDS) -> Json:
    """Empty the ``changes`` or the ``pending`` services of the record."""
    return save(dict(load(os.path.join(records, RECORD)), **{key: []}), records)


def save(record: Json, records: str) -> Json:
    """Store the record, or delete it if it is empty."""
    if record.get("changes") or record.get("pending"):
        store(os.path.join(records, RECORD), record)
        return {}
    return forget(None, records, RECORD)
