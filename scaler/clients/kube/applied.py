"""The Secret ``kube-system/scaler-applied``: what was applied last. Unlike the journals, it never expires."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pydantic import ConfigDict, Field

from scaler.clients.kube import AlreadyExistsError, InvalidError, ObjectChangedError, journals
from scaler.clients.kube.journals import NAMESPACE, JournalSummary, Moment
from scaler.clients.kube.resources import SECRETS
from scaler.migrations.applied_record import from_version_1
from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.clients.kube import JsonObject, Kube

NAME = "scaler-applied"
# The label has the version of the format.
LABEL = "scaler.dev/applied"
_FORMAT = "v2"
_KEY = "applied.json.gz"
_MAX_BYTES = 32 << 20


class AppliedInventory(Value):
    """An inventory that ``run`` has given to hosts; without a run, the cluster matched it already."""

    model_config = ConfigDict(extra="ignore")

    run: str = ""
    operator: str
    # Of all its files.
    digest: str
    # A digest of the machine and the path.
    directory: str
    # The commit that has these files; empty if they had uncommitted changes.
    commit: str = Field(default="", pattern=r"^([0-9a-f]{40,64})?$")
    # When that commit was authored, or else when the files were applied.
    written: Moment
    # The digest of the files that git does not track.
    untracked: str = ""
    # The digests of the values that no file has, by name.
    environment: dict[str, str] = Field(default={})


class AppliedRecord(Value):
    """The ``inventories`` that hosts have, and the ``runs`` with the last change of each host; both oldest first.

    There are several inventories only if a run has added or removed hosts with a copy that lacked an earlier one.
    """

    model_config = ConfigDict(extra="ignore")

    inventories: tuple[AppliedInventory, ...] = ()
    runs: dict[str, JournalSummary] = Field(default={})
    # The order of the newest journal that was merged into ``runs``.
    merged_until: Moment | None = None
    # The inventories come after all runs up to this order.
    applied_after: Moment | None = None
    last_run: str = ""
    # The last inventory is the one that ``last_run`` has left, not the one with which it began.
    has_last_run_ended: bool = False
    # When a person last confirmed an inventory that lacked the one before it.
    overruled_at: Moment | None = None
    # The digests of the lines that such runs have deleted on hosts, and that no later run has written again.
    overruled_lines: frozenset[str] = frozenset()
    # Unknown inventories may have been applied.
    has_gap: bool = False

    def covers(self, run: str) -> bool:
        """Return whether the inventories come after what ``run``, one of the ``runs``, has written."""
        is_earlier = self.applied_after is not None and self.runs[run].order <= self.applied_after
        return is_earlier or (run == self.last_run and self.has_last_run_ended)

    def find_unrecorded_apply(self) -> str:
        """Return the last run that has applied settings, if it could not add its inventory to the record."""
        for run, summary in reversed(self.runs.items()):
            if summary.applied_settings and run != self.last_run and not self.covers(run):
                return run
        return ""

    def with_gap(self) -> AppliedRecord:
        """Return the record of a cluster whose settings may have changed unnoticed."""
        return self.model_copy(update={"inventories": (), "has_gap": True})


def read(kube: Kube) -> AppliedRecord:
    """Return the record; an empty one if the cluster has none. Raises InvalidError for a newer format."""
    return _parse(kube.find(SECRETS, NAME, namespace=NAMESPACE))


def update(kube: Kube, edit: Callable[[AppliedRecord], AppliedRecord]) -> None:
    """Replace the record by the result of ``edit``, which is called again if the record changes meanwhile."""
    try:
        _update(kube.sharing(), edit)
    except AlreadyExistsError, ObjectChangedError:
        _update(kube.sharing(), edit)


def _update(kube: Kube, edit: Callable[[AppliedRecord], AppliedRecord]) -> None:
    stored = kube.find(SECRETS, NAME, namespace=NAMESPACE)
    record = _parse(stored)
    edited = edit(record)
    if edited == record:
        return
    content = edited.model_dump_json(exclude_defaults=True).encode()
    secret = journals.pack({"name": NAME, "labels": {LABEL: _FORMAT}}, _KEY, content)
    secret["type"] = LABEL
    if stored is None:
        kube.create([secret])
    else:
        secret["metadata"]["resourceVersion"] = stored["metadata"]["resourceVersion"]
        kube.replace(secret)


def _parse(secret: JsonObject | None) -> AppliedRecord:
    if secret is None:
        return AppliedRecord()
    labels = secret["metadata"].get("labels") or {}
    version = labels.get(LABEL, _FORMAT)
    if version not in {"v1", _FORMAT}:
        raise InvalidError(f"Secret {NAMESPACE}/{NAME} was written by a newer version of scaler")
    try:
        content = journals.unpack([secret], _KEY, _MAX_BYTES)
        return AppliedRecord.model_validate_json(from_version_1(content) if version == "v1" else content)
    except ValueError:
        return AppliedRecord(has_gap=True)
