"""The Secrets ``kube-system/scaler-run-RUN``, each with the gzipped journal of one run.

Their metadata says enough to choose among them, so a list never has to carry the journals.
"""

from __future__ import annotations

import base64
import gzip
import re
import zlib
from contextlib import suppress
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Annotated, Literal, NamedTuple

from pydantic import AwareDatetime, ConfigDict, Field

from scaler.errors import InputError
from scaler.gateways.kube import AlreadyExistsError, InvalidError, NotFoundError, ObjectChangedError
from scaler.gateways.kube.resources import SECRETS
from scaler.model.base import Value
from scaler.model.names import NodeName
from scaler.plan.endpoint_change import EndpointChange

if TYPE_CHECKING:
    from scaler.gateways.kube import JsonObject, Kube

NAMESPACE, PREFIX = "kube-system", "scaler-run-"
# The first label has the version of the format.
LABEL, FORMAT, _NEEDED = "scaler.dev/journal", "v1", "scaler.dev/needed"
_SUMMARY, _KEY = "scaler.dev/summary", "journal.jsonl.gz"
# It becomes the name of a file.
RUN_NAME = re.compile(r"[a-z0-9][-a-z0-9]{0,62}")
# The API server accepts 1 MiB.
MAX_PACKED_BYTES = 900 << 10
MAX_LISTED = 1000

# Far enough from the ends of the calendar to calculate with it.
Moment = Annotated[AwareDatetime, Field(gt=datetime(1000, 1, 1, tzinfo=UTC), lt=datetime(9000, 1, 1, tzinfo=UTC))]


class InventoryChange(Value):
    """Hosts that a run has written into a group of its inventory, or removed from it."""

    group: Literal["workers", "masters", "etcd", "loadbalancers"]
    joins: bool
    dead: bool = False
    hosts: tuple[NodeName, ...]


class InventoryOrigin(Value):
    """The copy of the inventory that a run used: a digest of its path, and the commit that was checked out."""

    model_config = ConfigDict(extra="ignore")

    path_digest: str
    commit: str = Field(default="", pattern=r"^([0-9a-f]{40,64})?$")
    committed_at: Moment | None = None
    # The repository had no uncommitted changes, and the run has not written the hosts file.
    is_as_committed: bool = False


class JournalSummary(Value):
    """What is known of a journal without reading it; ``order`` is its start, or later if its clock was behind."""

    model_config = ConfigDict(extra="ignore")

    order: Moment
    events: int = 0
    ended: bool = False
    inventory: tuple[InventoryChange, ...] = ()
    # Older releases reject a summary with the group loadbalancers in ``inventory``.
    balancers: tuple[InventoryChange, ...] = ()
    endpoint: EndpointChange | None = None
    origin: InventoryOrigin | None = None
    applied_settings: bool = False


class StoredJournal(NamedTuple):
    """The metadata of a Secret; the run is ``needed`` if it is unfinished, or if an unfinished run depends on it."""

    run: str
    version: str
    needed: bool
    summary: JournalSummary


def name_of(run: str) -> str:
    """Return the name of the Secret of ``run``."""
    return PREFIX + run


def list_stored(kube: Kube) -> dict[str, StoredJournal]:
    """Return the metadata of all journals by run, oldest first."""
    items = kube.get(SECRETS, namespace=NAMESPACE, labels=LABEL, metadata_only=True, limit=MAX_LISTED + 1)
    if len(items) > MAX_LISTED:
        raise InputError(f"{NAMESPACE} has more than {MAX_LISTED} Secrets with the label {LABEL}")
    found = (_stored(item) for item in items if item["metadata"]["name"].startswith(PREFIX))
    ordered = sorted(found, key=lambda each: (each.summary.order, each.run))
    return {each.run: each for each in ordered if RUN_NAME.fullmatch(each.run)}


def _stored(secret: JsonObject) -> StoredJournal:
    meta = secret["metadata"]
    try:
        summary = JournalSummary.model_validate_json((meta.get("annotations") or {}).get(_SUMMARY, ""))
    except ValueError:
        summary = JournalSummary(order=meta["creationTimestamp"])
    needed = (meta.get("labels") or {}).get(_NEEDED) != "false"
    return StoredJournal(meta["name"].removeprefix(PREFIX), meta["resourceVersion"], needed, summary)


def read(kube: Kube, run: str) -> JsonObject | None:
    """Return the Secret of ``run``, None if it does not exist."""
    return kube.find(SECRETS, name_of(run), namespace=NAMESPACE)


def unpack(secret: JsonObject, limit: int) -> bytes:
    """Return the journal in ``secret``; raises ValueError with the reason if it has none of at most ``limit`` bytes."""
    if (secret["metadata"].get("labels") or {}).get(LABEL) != FORMAT:
        raise ValueError("it was written by another version of scaler")
    unpacker = zlib.decompressobj(wbits=zlib.MAX_WBITS | 16)
    try:
        content = unpacker.decompress(base64.b64decode((secret.get("data") or {}).get(_KEY, "")), limit + 1)
    except (ValueError, zlib.error):
        content = b""
    if len(content) > limit:
        raise ValueError(f"it is larger than {limit >> 20} MB, the limit for a journal")
    if not unpacker.eof or unpacker.unused_data:
        raise ValueError(f"its key {_KEY} is not one complete gzip file")
    return content


def write(kube: Kube, stored: StoredJournal, content: bytes) -> StoredJournal:
    """Store a journal, and return its new metadata; ``stored.version`` is empty for a new one.

    A write names the version that it replaces, so one that arrives late cannot replace a later one.
    """
    packed = gzip.compress(content, compresslevel=6, mtime=0)
    if len(packed) > MAX_PACKED_BYTES:
        raise InvalidError(f"it has {len(packed) >> 10} kB with gzip, and the limit is {MAX_PACKED_BYTES >> 10} kB")
    meta = {
        "name": name_of(stored.run),
        "namespace": NAMESPACE,
        "labels": {LABEL: FORMAT, _NEEDED: str(stored.needed).lower()},
        "annotations": {_SUMMARY: stored.summary.model_dump_json(exclude_defaults=True)},
    }
    secret = {"apiVersion": "v1", "kind": "Secret", "type": LABEL, "data": {_KEY: base64.b64encode(packed).decode()}}

    def put(version: str) -> JsonObject:
        if version:
            return kube.sharing().replace({**secret, "metadata": {**meta, "resourceVersion": version}})
        return kube.sharing().create([{**secret, "metadata": meta}])[0]

    try:
        written = put(stored.version)
    except (AlreadyExistsError, ObjectChangedError, NotFoundError):
        # The response to an earlier write was lost, or somebody has changed or deleted the Secret.
        found = read(kube, stored.run)
        written = put(found["metadata"]["resourceVersion"] if found else "")
    return stored._replace(version=written["metadata"]["resourceVersion"])


def mark_unneeded(kube: Kube, run: str) -> None:
    """Record that no later command has to read the journal of ``run``."""
    with suppress(NotFoundError):
        changes = {"metadata": {"labels": {_NEEDED: "false"}}}
        kube.sharing().patch(SECRETS, name_of(run), changes, namespace=NAMESPACE)


def delete(kube: Kube, run: str) -> None:
    """Delete the Secret of ``run``."""
    kube.sharing().delete(SECRETS, [name_of(run)], namespace=NAMESPACE)
