"""The Secrets ``kube-system/scaler-run-RUN``, each with the gzipped journal of one run.

Their metadata says enough to choose among them, so a list never has to carry the journals.

A long run would upload its beginning again with each step. So while it runs, each full ``PART_BYTES`` of its journal go
into a Secret of their own, a part, and the run's Secret has only the rest. The last upload joins them again,
so that kubectl can read the journal.

* A part is written before the run's Secret counts it, and deleted after that Secret has stopped counting it. So the
  journal is complete after any write, and in any snapshot of etcd.
* The run's Secret owns its parts, so the garbage collector deletes them with it, whoever deletes it.
"""

from __future__ import annotations

import base64
import gzip
import re
import zlib
from contextlib import suppress
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Annotated, Literal, NamedTuple

from pydantic import AwareDatetime, ConfigDict, Field, model_validator

from scaler.clients.kube import (
    AlreadyExistsError,
    ForbiddenError,
    InvalidError,
    KubeError,
    NotFoundError,
    ObjectChangedError,
)
from scaler.clients.kube.resources import SECRETS
from scaler.errors import InputError, ScalerError
from scaler.migrations.summaries import merge_balancers
from scaler.model.base import Value
from scaler.model.names import NodeName
from scaler.model.plans.endpoint_change import EndpointChange

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.clients.kube import JsonObject, Kube

NAMESPACE, PREFIX = "kube-system", "scaler-run-"
# The first label has the version of the format.
LABEL, FORMAT, _NEEDED = "scaler.dev/journal", "v1", "scaler.dev/needed"
_SUMMARY, _KEY = "scaler.dev/summary", "journal.jsonl.gz"
_SPLIT_FORMAT = "v2"
PART_LABEL = "scaler.dev/journal-part"
# The key for a part, and for the rest: a script that reads the other key never gets an incomplete journal.
_PART_KEY = "part.gz"
PART_BYTES = 64 << 10
# It becomes the name of a file.
RUN_NAME = re.compile(r"[a-z0-9][-a-z0-9]{0,62}")
# The API server accepts 1 MiB.
MAX_PACKED_BYTES = 900 << 10
MAX_LISTED = 1000
# The errors of a ResourceQuota, an admission policy and a webhook that deny a request.
_DENIALS = (ForbiddenError, InvalidError, KubeError)

# Far enough from the ends of the calendar to calculate with it.
Moment = Annotated[AwareDatetime, Field(gt=datetime(1000, 1, 1, tzinfo=UTC), lt=datetime(9000, 1, 1, tzinfo=UTC))]


class InventoryChange(Value):
    """Hosts that a run has written into a group of its inventory, or removed from it."""

    group: Literal["workers", "masters", "etcd", "loadbalancers"]
    joins: bool
    dead: bool = False
    hosts: tuple[NodeName, ...]


class JournalSummary(Value):
    """What is known of a journal without reading it; ``order`` is its start, or later if its clock was behind."""

    model_config = ConfigDict(extra="ignore")

    order: Moment
    events: int = 0
    ended: bool = False
    inventory: tuple[InventoryChange, ...] = ()
    endpoint: EndpointChange | None = None
    applied_settings: bool = False
    parts: int = Field(default=0, ge=0)

    _migrate = model_validator(mode="before")(merge_balancers)


class StoredJournal(NamedTuple):
    """The metadata of a Secret; the run is ``needed`` if it is unfinished, or if an unfinished run depends on it."""

    run: str
    version: str
    needed: bool
    summary: JournalSummary
    uid: str = ""
    # Only the writer knows this: after a part was denied, its next uploads do not try again.
    may_split: bool = True

    def without_parts(self) -> StoredJournal:
        """Return the metadata for an upload that must write all parts again."""
        return self._replace(summary=self.summary.model_copy(update={"parts": 0}))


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
    return StoredJournal(meta["name"].removeprefix(PREFIX), meta["resourceVersion"], needed, summary, meta["uid"])


def read(kube: Kube, run: str) -> JsonObject | None:
    """Return the Secret of ``run``, None if it does not exist."""
    return kube.find(SECRETS, name_of(run), namespace=NAMESPACE)


def read_content(kube: Kube, secret: JsonObject, limit: int) -> bytes:
    """Return the journal of ``secret``; raises ValueError with the reason if it has none of at most ``limit`` bytes."""
    version = (secret["metadata"].get("labels") or {}).get(LABEL)
    if version == FORMAT:
        return unpack([secret], _KEY, limit)
    stored = _stored(secret)
    count = stored.summary.parts
    if version != _SPLIT_FORMAT or not count:
        raise ValueError("it was written by another version of scaler")
    _check_size(count * PART_BYTES, limit)
    parts = kube.get(SECRETS, _part_names(stored, count), namespace=NAMESPACE)
    if len(parts) == count:
        return unpack([*parts, secret], _PART_KEY, limit)
    # The run may have ended meanwhile, and joined its parts.
    current = read(kube, stored.run)
    if current and not _stored(current).summary.parts:
        return read_content(kube, current, limit)
    raise ValueError(f"only {len(parts)} of its {count} parts exist")


def unpack(secrets: Iterable[JsonObject], key: str, limit: int) -> bytes:
    """Return the joined contents of the gzip files that ``secrets`` have under ``key``."""
    content = bytearray()
    for secret in secrets:
        unpacker = zlib.decompressobj(wbits=zlib.MAX_WBITS | 16)
        with suppress(ValueError, zlib.error):
            packed = base64.b64decode((secret.get("data") or {}).get(key, ""))
            content += unpacker.decompress(packed, limit + 1 - len(content))
        _check_size(len(content), limit)
        if not unpacker.eof or unpacker.unused_data:
            raise ValueError(f"its key {key} is not one complete gzip file")
    return bytes(content)


def _check_size(size: int, limit: int) -> None:
    if size > limit:
        raise ValueError(f"it is larger than {limit >> 20} MB, the limit for a journal")


class Upload(NamedTuple):
    """A journal to store; it ``grows`` if further uploads will follow."""

    run: str
    content: bytes | bytearray
    summary: JournalSummary
    needed: bool = True
    grows: bool = False


def write(kube: Kube, upload: Upload, previous: StoredJournal | None) -> StoredJournal:
    """Store a journal in place of the ``previous`` upload, which is its beginning; return its new metadata.

    A write names the version that it replaces, so one that arrives late cannot replace a later one.
    """
    kube = kube.sharing()
    try:
        return _write(kube, upload, previous)
    except AlreadyExistsError, ObjectChangedError, NotFoundError:
        # The response to an earlier write was lost, etcd was restored, or somebody has changed or deleted the Secret.
        secret = read(kube, upload.run)
        current = _stored(secret).without_parts() if secret else None
        return _write(kube, upload, current)


def _write(kube: Kube, upload: Upload, previous: StoredJournal | None) -> StoredJournal:
    """Store the journal in the form that suits it, or in the other form if that one is refused."""
    count = len(upload.content) // PART_BYTES
    # Parts need an existing Secret as their owner.
    if previous is None or count == 0:
        return _write_run(kube, upload, previous, parts=0)
    if upload.grows and previous.may_split:
        try:
            return _write_in_parts(kube, upload, previous, count)
        except KubeError as e:
            if type(e) not in _DENIALS:
                raise
    try:
        stored = _write_run(kube, upload, previous, parts=0)
    except InvalidError:
        return _write_in_parts(kube, upload, previous, count)
    if previous.may_split or not upload.grows:
        # The parts may have used up a quota of Secrets. One that stays is deleted with its owner.
        with suppress(ScalerError):
            kube.delete(SECRETS, _part_names(stored, count), namespace=NAMESPACE)
    return stored._replace(may_split=False)


def _write_in_parts(kube: Kube, upload: Upload, previous: StoredJournal, count: int) -> StoredJournal:
    """Write those of the ``count`` parts that ``previous`` lacks, and then the run's Secret."""
    owner = {"apiVersion": "v1", "kind": "Secret", "name": name_of(upload.run), "uid": previous.uid}
    for number in range(previous.summary.parts, count):
        meta = {"name": _part_name(previous, number), "labels": {PART_LABEL: upload.run}, "ownerReferences": [owner]}
        start = number * PART_BYTES
        part = pack(meta, _PART_KEY, upload.content[start : start + PART_BYTES])
        try:
            kube.create([part])
        except AlreadyExistsError:
            kube.replace(part)
    return _write_run(kube, upload, previous, parts=count)


def _write_run(kube: Kube, upload: Upload, previous: StoredJournal | None, *, parts: int) -> StoredJournal:
    """Write the run's Secret, with the content that follows the first ``parts``."""
    summary = upload.summary.model_copy(update={"parts": parts})
    meta = {
        "name": name_of(upload.run),
        "labels": {LABEL: _SPLIT_FORMAT if parts else FORMAT, _NEEDED: str(upload.needed).lower()},
        "annotations": {_SUMMARY: summary.model_dump_json(exclude_defaults=True)},
    }
    secret = pack(meta, _PART_KEY if parts else _KEY, upload.content[parts * PART_BYTES :])
    if previous is None:
        return _stored(kube.create([secret])[0])
    secret["metadata"]["resourceVersion"] = previous.version
    return _stored(kube.replace(secret))


def pack(meta: JsonObject, key: str, content: bytes | bytearray) -> JsonObject:
    """Return a Secret with the gzipped ``content``; raises InvalidError if that is too large."""
    packed = gzip.compress(content, compresslevel=6, mtime=0)
    if len(packed) > MAX_PACKED_BYTES:
        raise InvalidError(f"it has {len(packed) >> 10} kB with gzip, and the limit is {MAX_PACKED_BYTES >> 10} kB")
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "type": LABEL,
        "metadata": {**meta, "namespace": NAMESPACE},
        "data": {key: base64.b64encode(packed).decode()},
    }


def _part_name(owner: StoredJournal, number: int) -> str:
    """Return the name of a part; with the UID, it is never one that the garbage collector is about to delete."""
    return f"{name_of(owner.run)}.{owner.uid}.{number}"


def _part_names(owner: StoredJournal, count: int) -> list[str]:
    return [_part_name(owner, number) for number in range(count)]


def mark_unneeded(kube: Kube, run: str) -> None:
    """Record that no later command has to read the journal of ``run``."""
    with suppress(NotFoundError):
        changes = {"metadata": {"labels": {_NEEDED: "false"}}}
        kube.sharing().patch(SECRETS, name_of(run), changes, namespace=NAMESPACE)


def delete(kube: Kube, run: str) -> None:
    """Delete the Secret of ``run``; the garbage collector deletes its parts."""
    kube.sharing().delete(SECRETS, [name_of(run)], namespace=NAMESPACE)
