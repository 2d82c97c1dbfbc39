"""The cluster's Lease ``kube-system/scaler``, which allows one change at a time, from any machine.

Each write names the version that was read, so the API server refuses one of two concurrent writes. A Lease without a
holder is free. Its notes are for those who do not hold it: runs that wait for a cloud, and ``scaler runs stop``.
"""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any

from pydantic import ConfigDict, Field, ValidationError

from scaler.clients.kube import AlreadyExistsError, KubeError, NotFoundError, ObjectChangedError, resources
from scaler.clients.timeouts import Exact, scaled
from scaler.errors import LockedError
from scaler.model.base import Value
from scaler.model.holder import Holder, Reservation
from scaler.model.status import LeaseSnapshot

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from scaler.clients.kube import Kube

NAME, NAMESPACE = "scaler", "kube-system"
# Annotations for people without scaler: kubectl -n kube-system describe lease scaler.
_RUN, _CHANGE, _SINCE, _FROM = (f"scaler.dev/{word}" for word in ("run", "change", "since", "from"))
_NOTES = "scaler.dev/notes"
# The version before the notes were edited. Each holder's write removes it.
_UNEDITED = "scaler.dev/unedited-version"
_EDIT_ATTEMPTS = 5
# The timeout of one write. It allows several attempts to renew a Lease before it expires.
_REQUEST_SECONDS = 8


class LeaseNotes(Value):
    """The ``reservations`` of the runs that wait, and the names of the runs that were requested to stop."""

    model_config = ConfigDict(extra="ignore")

    reservations: tuple[Reservation, ...] = ()
    stops: frozenset[str] = frozenset()

    def has_reservation(self, holder: Holder) -> bool:
        """Return whether ``holder`` has a reservation."""
        return any(each.holder.identity == holder.identity for each in self.reservations)

    def with_reservation(self, holder: Holder, reservation: Reservation | None) -> LeaseNotes:
        """Return the notes with a new ``reservation`` of ``holder``, or without one."""
        others = tuple(each for each in self.reservations if each.holder.identity != holder.identity)
        return self.model_copy(update={"reservations": (*others, reservation) if reservation else others})


class Held(Value):
    """A snapshot of a Lease with a holder; ``version`` comes from the API server and changes with each write."""

    holder: Holder
    seconds: int
    renewed: datetime
    version: str
    notes: LeaseNotes = Field(default_factory=LeaseNotes, exclude=True)

    def ends_in(self, now: datetime) -> float:
        """Return the seconds until it expires, by this machine's clock; negative if it has expired."""
        return (self.renewed + timedelta(seconds=self.seconds) - now).total_seconds()

    def describe(self, now: datetime) -> str:
        """Return the holder, and when the Lease expires or expired, as a sentence for people."""
        left = self.ends_in(now)
        ends = f"its lease runs out in {left:.0f} s" if left > 0 else f"its lease ran out {-left:.0f} s ago"
        return f"{self.holder.sentence}; {ends}"


class LeaseState(Value):
    """A snapshot of the Lease: its version, empty if there is no Lease, and its holder, if any.

    ``holders_version`` changes only with the writes of holders, not with edits of the notes.
    """

    version: str = ""
    holders_version: str = ""
    held: Held | None = None
    notes: LeaseNotes = Field(default_factory=LeaseNotes)

    @property
    def holders(self) -> list[Holder]:
        """Return the holders of the Lease and of the reservations."""
        return [claim.holder for claim in self._claims()]

    def running(self, now: datetime) -> set[str]:
        """Return the runs whose Lease or reservation has not expired."""
        return {claim.holder.run for claim in self._claims() if claim.ends_in(now) > 0}

    def _claims(self) -> list[Held | Reservation]:
        return [self.held, *self.notes.reservations] if self.held else [*self.notes.reservations]


class LeaseChangedError(LockedError):
    """The Lease was changed or deleted by another client since it was read."""


def inspect(kube: Kube) -> Held | None:
    """Return the Lease, or None if it has no holder; this is a single read request."""
    return read(kube).held


def read(kube: Kube) -> LeaseState:
    """Return a snapshot of the Lease, with or without a holder."""
    return _state(_find(kube))


def write(
    kube: Kube, holder: Holder, seconds: int, now: datetime, version: str, notes: LeaseNotes | None = None
) -> Held:
    """Take or renew the Lease for ``holder`` at ``now``, if it still has ``version`` ("": if there is still no Lease).

    Raises LeaseChangedError if it has not. After an UnreachableError it is unknown whether the Lease was written:
    read it again.
    """
    annotations = {
        _RUN: holder.run,
        _CHANGE: holder.doing,
        _SINCE: _time(holder.since),
        _FROM: f"{holder.user}@{holder.host}, process {holder.pid}",
    }
    spec = {
        "holderIdentity": holder.identity,
        "leaseDurationSeconds": seconds,
        "acquireTime": _time(holder.since),
        "renewTime": _time(now),
    }
    notes = notes or LeaseNotes()
    result = _put(kube, version, annotations | _as_annotations(notes), spec)
    return Held(holder=holder, seconds=seconds, renewed=now, version=_version(result), notes=notes)


def free(kube: Kube, held: Held, reservation: Reservation | None = None) -> None:
    """Remove the holder from the Lease, and store its ``reservation``, if any.

    Raises LeaseChangedError if the Lease was changed since ``held`` was read.
    """
    annotations = _as_annotations(held.notes.with_reservation(held.holder, reservation))
    _put(kube, held.version, annotations, {"leaseDurationSeconds": held.seconds, "renewTime": _time(held.renewed)})


def edit_notes(kube: Kube, edit: Callable[[LeaseState], LeaseNotes]) -> None:
    """Replace the notes by the result of ``edit``, which is called again if another client writes in between."""
    for _ in range(_EDIT_ATTEMPTS - 1):
        with suppress(LeaseChangedError):
            _edit_notes_once(kube, edit)
            return
    _edit_notes_once(kube, edit)


def _edit_notes_once(kube: Kube, edit: Callable[[LeaseState], LeaseNotes]) -> None:
    lease = _find(kube)
    state = _state(lease)
    notes = edit(state)
    if lease and notes != state.notes:
        annotations = {**lease["metadata"].get("annotations", {}), _UNEDITED: state.holders_version}
        annotations.pop(_NOTES, None)
        _put(kube, state.version, annotations | _as_annotations(notes), lease["spec"])


def summary(objects: Iterable[dict[str, Any]]) -> LeaseSnapshot | None:
    """Return the Lease among ``objects`` of its namespace, None if there is none."""
    specs = (x.get("spec", {}) for x in objects if x["kind"] == "Lease" and x["metadata"]["name"] == NAME)
    spec = next(specs, None)
    if spec is None:
        return None
    return LeaseSnapshot(
        holder=spec.get("holderIdentity") or "",
        acquired=spec.get("acquireTime"),
        renewed=spec.get("renewTime"),
        seconds=spec.get("leaseDurationSeconds") or 0,
    )


def _find(kube: Kube) -> dict[str, Any] | None:
    client = kube.within(_REQUEST_SECONDS)
    return kube.retry_throttled(lambda: client.find(resources.LEASES, NAME, namespace=NAMESPACE))


def _state(lease: dict[str, Any] | None) -> LeaseState:
    if not lease:
        return LeaseState()
    version = _version(lease)
    holders_version = lease["metadata"].get("annotations", {}).get(_UNEDITED, version)
    return LeaseState(version=version, holders_version=holders_version, held=_held(lease), notes=_notes(lease))


def _notes(lease: dict[str, Any]) -> LeaseNotes:
    """Return the notes of a Lease; none if they are damaged, which ends the runs that wait."""
    try:
        return LeaseNotes.model_validate_json(lease["metadata"].get("annotations", {}).get(_NOTES, "{}"))
    except ValidationError:
        return LeaseNotes()


def _as_annotations(notes: LeaseNotes) -> dict[str, str]:
    return {} if notes == LeaseNotes() else {_NOTES: notes.model_dump_json(exclude_defaults=True)}


def _put(kube: Kube, version: str, annotations: dict[str, str], spec: dict[str, Any]) -> dict[str, Any]:
    lease: dict[str, Any] = {
        "apiVersion": "coordination.k8s.io/v1",
        "kind": "Lease",
        "metadata": {"name": NAME, "namespace": NAMESPACE, "annotations": annotations},
        "spec": spec,
    }
    # Whatever timeout_factor is, a write that hangs must leave time for another one.
    longest = max(_REQUEST_SECONDS, spec.get("leaseDurationSeconds", 0) / 3)
    client = kube.within(Exact(min(scaled(_REQUEST_SECONDS), longest)))
    try:
        if not version:
            return kube.retry_throttled(lambda: client.create([lease])[0])
        # Without the UID, the API server would create a deleted Lease again, without an error.
        lease["metadata"]["uid"], lease["metadata"]["resourceVersion"] = version.split("/")
        return kube.retry_throttled(lambda: client.replace(lease))
    except (ObjectChangedError, AlreadyExistsError, NotFoundError) as e:
        raise LeaseChangedError(f"the lease was changed in between: {e.detail}") from e
    except KubeError as e:
        e.hint = (
            e.hint or f"every change writes the Lease {NAMESPACE}/{NAME}: RBAC, policies and quotas must allow that"
        )
        raise


def _version(lease: dict[str, Any]) -> str:
    return f"{lease['metadata']['uid']}/{lease['metadata']['resourceVersion']}"


def _held(lease: dict[str, Any]) -> Held | None:
    """Return the holder of a Lease, None if it is free; fields that another program did not write get defaults."""
    meta, spec = lease["metadata"], lease["spec"]
    identity = spec.get("holderIdentity")
    if not identity:
        return None
    annotations = meta.get("annotations", {})
    who, _, rest = identity.partition("/")
    user, at, host = who.rpartition("@")
    pid = rest.partition("/")[0]
    renewed = spec.get("renewTime") or spec.get("acquireTime") or meta["creationTimestamp"]
    try:
        holder = Holder(
            user=user or identity,
            host=host if at else "an unknown host",
            pid=int(pid) if pid.isdecimal() else 0,
            since=annotations.get(_SINCE) or spec.get("acquireTime") or renewed,
            doing=annotations.get(_CHANGE) or "an unknown change",
            run=annotations.get(_RUN, ""),
        )
        return Held(
            holder=holder,
            seconds=spec.get("leaseDurationSeconds") or 60,
            renewed=renewed,
            version=_version(lease),
            notes=_notes(lease),
        )
    except ValidationError as e:
        raise KubeError(f"the lease {NAMESPACE}/{NAME} cannot be read: {e}") from e


def _time(at: datetime) -> str:
    return f"{at.astimezone(UTC):%Y-%m-%dT%H:%M:%S.%f}Z"
