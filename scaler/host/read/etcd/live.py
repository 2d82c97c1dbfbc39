"""Query a running member through etcd's API: while it has a leader, its files change and cannot be read."""

import base64
import contextlib
import json
from typing import Any, Callable, List

from scaler.host.common import Json, output
from scaler.host.read.etcd.objects import CA_MAPS, LEASES, NAMESPACES, NODES, StoredObjects
from scaler.host.timeouts import scaled

# A member that was restarted without quorum does not answer at all.
_STATUS_SECONDS, _READ_SECONDS = 3, 20
_DEFAULT_PREFIX = "/registry"
_KUBE_SYSTEM = NAMESPACES + "kube-system"
Query = Callable[..., Any]


def read(etcdctl: List[str]) -> Json:
    """Return whether the member has a leader, and then its data; ``etcdctl`` has the program and how it connects."""

    def query(*words: str, seconds: int = _READ_SECONDS) -> Any:
        limits = ["--%s-timeout=%ds" % (kind, scaled(seconds)) for kind in ("dial", "command")]
        return json.loads(output("env", "ETCDCTL_API=3", *etcdctl, *limits, "-w", "json", *words, seconds=2 * seconds))

    found: Json = {"has_leader": False}
    with contextlib.suppress(LookupError, TypeError, ValueError):
        status = query("endpoint", "status", seconds=_STATUS_SECONDS)[0]["Status"]
        found["has_leader"] = bool(status.get("leader"))
        if found["has_leader"]:
            found.update(data=_data(query, status), log=_log_end(status))
    return found


def _data(query: Query, status: Json) -> Json:
    prefix = _prefix(query)
    pairs = []
    for keys in (NAMESPACES, NODES, *CA_MAPS, *LEASES):
        pairs += _get(query, prefix + keys)
    objects = StoredObjects()
    for pair in sorted(pairs, key=lambda pair: pair["mod_revision"]):
        objects.put(_key(pair), base64.b64decode(pair.get("value", "")))
    return dict(
        objects.summary(),
        revision=status["header"]["revision"],
        members=query("member", "list")["members"],
        alarms=query("alarm", "list").get("alarms", []),
        size_bytes=status["dbSize"],
    )


def _log_end(status: Json) -> Json:
    return {
        "cluster_id": status["header"]["cluster_id"],
        "member_id": status["header"]["member_id"],
        "term": status["raftTerm"],
        "last_index": status["raftIndex"],
    }


def _prefix(query: Query) -> str:
    """Return the API servers' --etcd-prefix; only for an unusual one are all keys listed."""
    for start in (_DEFAULT_PREFIX + _KUBE_SYSTEM, ""):
        for key in map(_key, _get(query, start, "--keys-only")):
            if key.endswith(_KUBE_SYSTEM):
                return key[: -len(_KUBE_SYSTEM)]
    return _DEFAULT_PREFIX


def _get(query: Query, start: str, *options: str) -> List[Json]:
    return list(query("get", start, "--prefix", "--consistency=s", *options).get("kvs", []))


def _key(pair: Json) -> str:
    return base64.b64decode(pair["key"]).decode("latin-1")
