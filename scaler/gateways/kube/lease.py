"""The cluster's Lease ``kube-system/scaler``, which allows one change at a time, from any machine.

Each write names the version that was read, so the API server refuses one of two concurrent writes. A Lease without a
holder is free.
"""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any

from pydantic import ValidationError

from scaler.errors import LockedError
from scaler.gateways.kube import AlreadyExistsError, KubeError, NotFoundError, ObjectChangedError, resources
from scaler.gateways.timeouts import Exact, scaled
from scaler.model.base import Value
from scaler.model.holder import Holder
from scaler.model.status import LeaseSnapshot

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.gateways.kube import Kube

NAME, NAMESPACE = "scaler", "kube-system"
# Annotations for people without scaler: kubectl -n kube-system describe lease scaler.
_RUN, _CHANGE, _SINCE, _FROM = (f"scaler.dev/{word}" for word in ("run", "change", "since", "from"))
# The timeout of one write. It allows several attempts to renew a Lease before it expires.
_REQUEST_SECONDS = 8


class Held(Value):
    """A snapshot of a Lease with a holder; ``version`` comes from the API server and changes with each write."""

    holder: Holder
    seconds: int
    renewed: datetime
    version: str

    def ends_in(self, now: datetime) -> float:
        """Return the seconds until it expires, by this machine's clock; negative if it has expired."""
        return (self.renewed + timedelta(seconds=self.seconds) - now).total_seconds()

    def describe(self, now: datetime) -> str:
        """Return the holder, and when the Lease expires or expired, as a sentence for people."""
        left = self.ends_in(now)
        ends = f"its lease runs out in {left:.0f} s" if left > 0 else f"its lease ran out {-left:.0f} s ago"
        return f"{self.holder.sentence}; {ends}"


class LeaseState(Value):
    """A snapshot of the Lease: its version, empty if there is no Lease, and its holder, if any."""

    version: str = ""
    held: Held | None = None


class LeaseChangedError(LockedError):
    """The Lease was changed or deleted by another client since it was read."""


def inspect(kube: Kube) -> Held | None:
    """Return the Lease, or None if it has no holder; this is a single read request."""
    return read(kube).held


def read(kube: Kube) -> LeaseState:
    """Return a snapshot of the Lease, with or without a holder."""
    client = kube.within(_REQUEST_SECONDS)
    lease = kube.retry_throttled(lambda: client.find(resources.LEASES, NAME, namespace=NAMESPACE))
    return LeaseState(version=_version(lease), held=_held(lease)) if lease else LeaseState()


def write(kube: Kube, holder: Holder, seconds: int, now: datetime, version: str) -> Held:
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
    result = _put(kube, version, annotations, spec)
    return Held(holder=holder, seconds=seconds, renewed=now, version=_version(result))


def free(kube: Kube, held: Held) -> None:
    """Remove the holder from the Lease; raises LeaseChangedError if it was changed since ``held`` was read."""
    _put(kube, held.version, {}, {"leaseDurationSeconds": held.seconds, "renewTime": _time(held.renewed)})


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


def _put(kube: Kube, version: str, annotations: dict[str, str], spec: dict[str, Any]) -> dict[str, Any]:
    lease: dict[str, Any] = {
        "apiVersion": "coordination.k8s.io/v1",
        "kind": "Lease",
        "metadata": {"name": NAME, "namespace": NAMESPACE, "annotations": annotations},
        "spec": spec,
    }
    # Whatever timeout_factor is, a write that hangs must leave time for another one.
    longest = max(_REQUEST_SECONDS, spec["leaseDurationSeconds"] / 3)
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
        )
    except ValidationError as e:
        raise KubeError(f"the lease {NAMESPACE}/{NAME} cannot be read: {e}") from e


def _time(at: datetime) -> str:
    return f"{at.astimezone(UTC):%Y-%m-%dT%H:%M:%S.%f}Z"
