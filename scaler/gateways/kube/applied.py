"""The Secret ``kube-system/scaler-applied``: what was applied last. Unlike the journals, it never expires."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pydantic import ConfigDict, Field

from scaler.gateways.kube import AlreadyExistsError, InvalidError, ObjectChangedError, journals
from scaler.gateways.kube.journals import NAMESPACE, InventoryOrigin, JournalSummary, Moment
from scaler.gateways.kube.resources import SECRETS
from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.gateways.kube import JsonObject, Kube

NAME = "scaler-applied"
# The label has the version of the format.
LABEL = "scaler.dev/applied"
_FORMAT = "v1"
_KEY = "applied.json.gz"
_MAX_BYTES = 32 << 20


class HostValues(Value):
    """The digests of the settings that the ``hosts`` of one ``group`` share, by name."""

    group: str
    hosts: tuple[str, ...]
    values: dict[str, str]


class AppliedInventory(Value):
    """An inventory that ``run`` has applied; without a run, the cluster matched it already."""

    model_config = ConfigDict(extra="ignore")

    run: str = ""
    operator: str
    at: Moment
    origin: InventoryOrigin
    hosts: tuple[HostValues, ...]
    # The digest of each setting's text in the inventory's files, to find it in git.
    definitions: dict[str, str] = Field(default={})
    # The settings whose text was not that of the origin's commit.
    uncommitted: frozenset[str] = frozenset()
    # The settings of which this inventory may have missed an earlier change.
    unordered: frozenset[str] = frozenset()


class AppliedRecord(Value):
    """The last ``inventories``, and the ``runs`` with the last change of each host; both oldest first."""

    model_config = ConfigDict(extra="ignore")

    inventories: tuple[AppliedInventory, ...] = ()
    # Later hosts that joined with new values; each has only those values.
    joins: tuple[AppliedInventory, ...] = ()
    runs: dict[str, JournalSummary] = Field(default={})
    # The order of the newest journal that was merged into ``runs``.
    merged_until: Moment | None = None
    # The last inventory replaces the settings of all runs up to this order, and those of ``last_run``.
    applied_after: Moment | None = None
    last_run: str = ""
    # Unknown inventories may have been applied.
    has_gap: bool = False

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
    if labels.get(LABEL, _FORMAT) != _FORMAT:
        raise InvalidError(f"Secret {NAMESPACE}/{NAME} was written by a newer version of scaler")
    try:
        return AppliedRecord.model_validate_json(journals.unpack([secret], _KEY, _MAX_BYTES))
    except ValueError:
        return AppliedRecord(has_gap=True)
