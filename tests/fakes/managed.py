"""A managed cluster in memory: a cloud with several pools that takes time, and refuses what real clouds refuse."""

from __future__ import annotations

import json
from collections import Counter
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from scaler.cloud import session as cloud_session
from scaler.cloud.session import CloudSession
from scaler.errors import CloudError, ConflictError, CredentialsError, InputError, QuotaError
from scaler.model.clouds import MANAGED, CloudCluster
from scaler.model.pools import Instance, Operation, Permission, Pool, PoolError, Progress
from tests.fakes.clock import FakeClock
from tests.fakes.kube import FakeKube
from tests.servers.rig import run_here

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from pathlib import Path

    import pytest

    from scaler.clients.kube import Kube
    from scaler.model.pools import Autoscaling, Change, PoolSpec

SECONDS = 5
LABEL = "cloud.example/pool"


@dataclass
class Machine:
    name: str
    pool: str
    zone: str
    state: str = "starting"


@dataclass
class FakePools:
    """Each write takes ``SECONDS``. ``capacity`` machines can still start, and ``quota`` may exist at a time."""

    kube: FakeKube
    by_name: dict[str, Pool] = field(default_factory=dict)
    machines: list[Machine] = field(default_factory=list)
    writes: list[tuple[str, str]] = field(default_factory=list)
    granted: Sequence[Permission] = ()
    capacity: int = 10_000
    quota: int = 10_000
    peak: int = 0
    cpu: dict[str, str] = field(default_factory=lambda: {"small": "1", "medium": "4", "large": "8"})
    after_write: Callable[[], None] = lambda: None
    offers: frozenset[str] = frozenset({"autoscaler", "create", "delete", "remove-instances"})
    title: str = "A cloud"
    _due: dict[str, float] = field(default_factory=dict)
    _started: Counter[str] = field(default_factory=Counter)

    def add(self, name: str, size: int, **more: Any) -> None:
        """Add a pool whose machines run."""
        fields = {"id": name, "name": name, "actual": 0, "state": "ready", "label": LABEL, "value": name}
        self.by_name[name] = Pool(**{"target": 0, "zones": ("a",), "machine": "medium", **fields, **more})
        self._resize(name, size)
        self._finish(name)

    def of(self, pool: str) -> list[Machine]:
        return [each for each in self.machines if each.pool == pool]

    def pools(self) -> tuple[Pool, ...]:
        for name in [name for name, due in self._due.items() if due <= self.kube.clock.monotonic()]:
            self._finish(name)
        return tuple(self.by_name.values())

    def pool(self, pool_id: str) -> Pool | None:
        return next((pool for pool in self.pools() if pool.id == pool_id), None)

    def instances(self, pool: Pool) -> tuple[Instance, ...]:
        self.pools()
        found = [{"id": f"i-{m.name}", "node": m.name, "zone": m.zone, "state": m.state} for m in self.of(pool.id)]
        return tuple(map(Instance.model_validate, found))

    def permissions(self, pools: Sequence[Pool]) -> Sequence[Permission]:
        del pools
        return self.granted

    def check_copy(self, like: Pool, spec: PoolSpec) -> None:
        if (spec.machine or like.machine) not in self.cpu:
            raise InputError(f"there is no machine type {spec.machine or like.machine}")

    def create_like(self, like: Pool, spec: PoolSpec) -> Operation:
        assert spec.name not in self.by_name
        self._must_have_quota(spec.size)
        own = {"id": spec.name, "name": spec.name, "value": spec.name, "machine": spec.machine or like.machine}
        self.by_name[spec.name] = like.model_copy(update={**own, "state": "ready", "target": 0})
        self._set_limits(spec.name, spec.bounds_like(like))
        self._resize(spec.name, spec.size)
        return self._begin("create", spec.name)

    def set_size(self, pool: Pool, size: int) -> Operation:
        assert not self._idle(pool, size).autoscaled
        self._must_have_quota(size - len(self.of(pool.id)))
        self._resize(pool.id, size)
        return self._begin("set-size", pool.id)

    def set_autoscaling(self, pool: Pool, wanted: Autoscaling) -> Operation:
        assert wanted.min <= self._idle(pool).target <= wanted.max
        self._set_limits(pool.id, wanted)
        return self._begin("set-autoscaling", pool.id)

    def remove_instances(self, pool: Pool, instances: Sequence[Instance]) -> Operation:
        size = self.by_name[pool.id].target - len(instances)
        self._idle(pool, size)
        if not size:
            raise CloudError("a system pool needs one node")
        self._terminate([each for each in self.of(pool.id) if each.name in {one.node for one in instances}])
        self._update(pool.id, target=size)
        return self._begin("remove-instances", pool.id)

    def delete(self, pool: Pool) -> Operation:
        self._idle(pool)
        self._terminate(self.of(pool.id))
        return self._begin("delete", pool.id)

    def poll(self, operation: Operation) -> Progress:
        pool = self.pool(operation.pool)
        if operation.pool in self._due:
            return Progress(state="running")
        if pool and operation.change in {"create", "set-size"} and pool.troubles:
            return Progress(state="partial", cause="sold-out", troubles=pool.troubles)
        return Progress(state="done")

    def _update(self, name: str, **changes: Any) -> None:
        self.by_name[name] = self.by_name[name].model_copy(update=changes)

    def _set_limits(self, name: str, wanted: Autoscaling) -> None:
        # A cloud with an autoscaler forgets the limits when that is off.
        kept = wanted.on or "autoscaler" not in self.offers
        self._update(name, autoscaled=wanted.on, min=wanted.min if kept else None, max=wanted.max if kept else None)

    def _idle(self, pool: Pool, size: int | None = None) -> Pool:
        now = self.pool(pool.id)
        assert now
        if now.state != "ready":
            raise ConflictError(f"pool {pool.name} is busy")
        if size is not None and now.max is not None and not (now.min or 0) <= size <= now.max:
            raise CloudError(f"{size} is outside of the limits")
        return now

    def _must_have_quota(self, more: int) -> None:
        if len(self.machines) + more > self.quota:
            raise QuotaError("the account has too few CPUs")

    def _begin(self, change: Change, name: str) -> Operation:
        self._update(name, state="deleting" if change == "delete" else "changing")
        self._due[name] = self.kube.clock.monotonic() + SECONDS
        self.writes.append((change, name))
        self.after_write()
        return Operation(change=change, pool=name, started=self.kube.clock.now())

    def _resize(self, name: str, size: int) -> None:
        pool = self.by_name[name]
        assert size >= len(self.of(name)), "the cloud would choose which machines it terminates"
        if pool.per_zone:
            assert size % len(pool.zones) == 0
            assert max(Counter(each.zone for each in self.of(name)).values(), default=0) <= size // len(pool.zones)
        self._update(name, target=size)
        self._start_missing(name)

    def _start_missing(self, name: str) -> None:
        pool = self.by_name[name]
        while len(self.of(name)) < pool.target and self.capacity:
            zones = Counter(each.zone for each in self.of(name))
            self.capacity -= 1
            self._started[name] += 1
            self.machines.append(Machine(f"{name}-{self._started[name]}", name, min(pool.zones, key=zones.__getitem__)))
        self.peak = max(self.peak, len(self.machines))
        short = len(self.of(name)) < pool.target
        self._update(name, troubles=(PoolError(code="NoStock", message="insufficient capacity"),) * short)

    def refill(self, name: str) -> None:
        """Let the cloud have capacity again, and start what is missing."""
        self.capacity = 10_000
        self._start_missing(name)
        self._finish(name)

    def _terminate(self, machines: Sequence[Machine]) -> None:
        for machine in machines:
            pods = [pod for pod in self.kube.of("Pod").values() if pod["spec"].get("nodeName") == machine.name]
            for meta in (pod["metadata"] for pod in pods):
                is_daemon = any(owner["kind"] == "DaemonSet" for owner in meta.get("ownerReferences", ()))
                assert is_daemon or "deletionTimestamp" in meta, f"{machine.name} is not drained"
            machine.state = "leaving"

    def _finish(self, name: str) -> None:
        self._due.pop(name, None)
        pool = self.by_name[name]
        for machine in self.of(name):
            if machine.state == "leaving":
                self.machines.remove(machine)
                self.kube.objects.pop(("Node", "", machine.name), None)
            elif machine.state == "starting":
                machine.state = "running"
                labels = {LABEL: name, "topology.kubernetes.io/zone": machine.zone, "tier": "web"}
                self.kube.add_node(machine.name, labels=labels)["status"]["allocatable"] = {
                    "cpu": self.cpu[pool.machine]
                }
        if pool.state == "deleting":
            del self.by_name[name]
        else:
            self._update(name, state="ready", actual=len(self.of(name)))


@dataclass
class RebalancingPools(FakePools):
    """Terminates machines to keep its zones even, like EKS."""

    may_suspend: bool = True

    def rebalancing_groups(self, pool_id: str) -> tuple[str, ...]:
        return (pool_id,)

    def set_rebalancing(self, group: str, *, on: bool) -> None:
        del group, on
        if not self.may_suspend:
            raise CredentialsError("SuspendProcesses is denied")

    def resume_command(self, group: str) -> str:
        return f"resume {group}"


class Managed(CloudSession):
    """The session of the cluster ``prod``, which every command of a test gets."""

    cloud: FakePools  # type: ignore[assignment]

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        fields = {"kind": "tke", "cluster_name": "prod", "cluster_id": "cls-1", "region": "r", "poll_seconds": SECONDS}
        fields["admin_kubeconfig"] = str(directory / "admin.kubeconfig")
        (directory / "group_vars").mkdir()
        (directory / "group_vars" / "all.yml").write_text("".join(f"{key}: {each}\n" for key, each in fields.items()))
        super().__init__(CloudCluster(directory=directory, settings=MANAGED.validate_python(fields)))
        self.clock = FakeClock()  # type: ignore[assignment]
        self.api = FakeKube(self.clock)  # type: ignore[arg-type]
        self.cloud = FakePools(self.api)
        monkeypatch.setenv("SCALER_STATE_DIR", str(directory / "state"))
        monkeypatch.setattr(cloud_session, "CloudSession", lambda _: self)

    @property
    def kube(self) -> Kube:
        return self.api

    def text(self, *argv: str, exit_code: int = 0) -> str:
        """Run a command that exits with ``exit_code``, and return its standard output."""
        self.clock.sleep(1)
        code, output = run_here([*argv, "--cluster", str(self.cluster.directory)])
        assert code == exit_code, output
        return output

    def scaler(self, *argv: str, exit_code: int = 0) -> dict[str, Any]:
        """Run a command that exits with ``exit_code``, and return its envelope."""
        envelope: dict[str, Any] = json.loads(self.text(*argv, "--output", "json", exit_code=exit_code))
        return envelope

    def schedulable(self) -> set[str]:
        """Return the nodes that take pods, and whose machines run."""
        running = {each.name for each in self.cloud.machines if each.state == "running"}
        return {name for name, node in self.api.of("Node").items() if not node["spec"].get("unschedulable")} & running

    def layout(self) -> dict[str, tuple[int, str]]:
        """Return the target of each pool, and the zones of its machines."""
        return {p.name: (p.target, "".join(sorted(m.zone for m in self.cloud.of(p.id)))) for p in self.cloud.pools()}
