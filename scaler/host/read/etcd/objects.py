"""Summarize the Kubernetes objects among etcd's keys, whether those come from a file or from a running member."""

import contextlib
import re
from typing import Any, Dict, List, Optional, Tuple

from scaler.host.common import CERTIFICATE, Json
from scaler.host.read.etcd.log import fields

# Keys below the API server's --etcd-prefix.
NAMESPACES, NODES = "/namespaces/", "/minions/"
LEASES = ("/leases/kube-system/", "/leases/kube-node-lease/")
CA_MAPS = ("/configmaps/kube-system/extension-apiserver-authentication", "/configmaps/kube-system/kube-root-ca.crt")
_NAMED = re.compile("(%s|%s)([^/]+)$" % (NAMESPACES, NODES))
_ESSENTIAL = re.compile(r"^(?:/[^/.]+)*/(secrets|configmaps)/[^/]+/[^/]+$")
_ENCRYPTED = re.compile(rb"k8s:enc:(\w+):v\d:([^:]{1,253}):")
# An initialization vector and one block of AES: enough to test a key.
_SAMPLE_BYTES = 32
# The resource, the provider, and the name of its key.
_Encryption = Tuple[str, str, str]


class StoredObjects:
    """Takes each write in the order of its revision, and keeps no values."""

    def __init__(self) -> None:
        self._uids: Dict[str, Dict[str, str]] = {NAMESPACES: {}, NODES: {}}
        self._cas: Dict[str, List[str]] = {}
        self._written = 0
        self._encryption_by_key: Dict[int, Json] = {}
        self._encryptions: Dict[_Encryption, Json] = {}

    def put(self, key: str, value: bytes) -> None:
        named = _NAMED.search(key)
        if named:
            uid = _field(value, 1, 5)
            self._uids[named.group(1)][named.group(2)] = uid.decode("latin-1") if isinstance(uid, bytes) else ""
        elif key.endswith(CA_MAPS):
            self._cas[key] = CERTIFICATE.findall(value.decode("latin-1"))
        elif LEASES[0] in key or LEASES[1] in key:
            renewed = _field(value, 2, 4, 1)
            self._written = renewed if isinstance(renewed, int) else self._written
        self._encryption_by_key.pop(hash(key), None)
        encryption = self._encryption(key, value)
        if encryption:
            # Hashes and shared entries keep the memory small with millions of keys.
            self._encryption_by_key[hash(key)] = encryption

    def delete(self, key: str) -> None:
        named = _NAMED.search(key)
        if named:
            self._uids[named.group(1)].pop(named.group(2), None)
        self._cas.pop(key, None)
        self._encryption_by_key.pop(hash(key), None)

    def summary(self) -> Json:
        """Return what identifies the cluster, and the names of its namespaces and Nodes."""
        namespaces = self._uids[NAMESPACES]
        uid = ""
        if "kube-system" in namespaces:
            uid = namespaces["kube-system"] or "unknown"
        return {
            "uid": uid,
            "cas": sorted(set().union(*self._cas.values())),
            "written": self._written or None,
            "namespaces": sorted(namespaces),
            "node_uids": self._uids[NODES],
        }

    def encryptions(self) -> List[Json]:
        """Return each way in which objects that still exist are stored."""
        used = {id(entry) for entry in self._encryption_by_key.values()}
        return [entry for entry in self._encryptions.values() if id(entry) in used]

    def _encryption(self, key: str, value: bytes) -> Optional[Json]:
        essential = _ESSENTIAL.match(key)
        resource = essential.group(1) if essential else ""
        prefix = _ENCRYPTED.match(value)
        if prefix:
            provider, name = (part.decode(errors="replace") for part in prefix.groups())
            sample = value[prefix.end() : prefix.end() + _SAMPLE_BYTES]
        elif resource:
            provider, name, sample = "identity", "", b""
        else:
            return None
        entry = self._encryptions.setdefault((resource, provider, name), {})
        entry.update(resource=resource, provider=provider, key=name, sample=sample.hex())
        return entry


def _field(stored: bytes, *numbers: int) -> Any:
    """Return a nested field of an object that the API server has stored as protobuf; None if it is encrypted."""
    with contextlib.suppress(KeyError, TypeError, ValueError):
        value = fields(stored[4:])[2] if stored.startswith(b"k8s\0") else b""
        for number in numbers:
            value = fields(value)[number]
        return value
    return None
