"""Clusters whose jobs run on a simulated clock: a self-managed one, and one on each cloud's server.

The commands are the real ones, in this process. Each cluster has the pool ``web``, and pods that need a drain.
A command that is started with ``start`` or ``start_timer`` overlaps with others in simulated time.
"""

from __future__ import annotations

import importlib
import json
import os
import sys
from contextlib import contextmanager, suppress
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING, Any
from unittest.mock import patch

import pytest

from scaler.cli.output.progress import ProgressPrinter
from scaler.clients.clock import SystemClock
from scaler.clients.local.scaler_process import JOB_VARIABLE, CommandResult, Commands, envelope
from scaler.cloud.session import CloudSession
from tests.fakes.clock import FakeClock
from tests.fakes.controllers import PowerCutError
from tests.fakes.kube import FakeKube, Status
from tests.fakes.processes import Processes, Task
from tests.fakes.scheduler import FakeScheduler
from tests.fakes.whole_cluster import WholeCluster
from tests.servers.rig import ZONES, run_here
from tests.unit.cli.commands import opened

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from pathlib import Path

    from pytest_httpserver import HTTPServer

    from scaler.engine.events import Event
    from tests.fakes.kube import Request
    from tests.servers.base import FakePool, Machine

HOUR = 3600
REPLICAS = 6
UNREACHABLE = "node.kubernetes.io/unreachable"


class Scheduled:
    """What both kinds of cluster share. ``undrained`` are the nodes that have left with pods, or without a cordon."""

    def __init__(self, directory: Path, kube: FakeKube, monkeypatch: pytest.MonkeyPatch, receiver: HTTPServer) -> None:
        self.directory, self.kube, self.clock, self._receiver = directory, kube, kube.clock, receiver
        self.file, self.undrained = directory / "jobs.yaml", list[str]()
        self._monkeypatch = monkeypatch
        self._processes: Processes | None = None
        monkeypatch.setenv("SCALER_STATE_DIR", str(directory / "state"))
        for name in ("now", "monotonic", "sleep"):
            monkeypatch.setattr(SystemClock, name, getattr(self.clock, name))
        monkeypatch.setattr(Commands, "run", lambda commands, argv, **_: self._command_of_job(commands._job, argv))
        receiver.expect_request("/hook").respond_with_data("")
        (directory / "url").write_text(receiver.url_for("/hook"))
        (directory / "url").chmod(0o600)

    def _command_of_job(self, job: str, argv: Sequence[str]) -> CommandResult:
        self.clock.sleep(1)
        with patch.dict(os.environ, {JOB_VARIABLE: job}):
            command = partial(run_here, list(argv))
            code, output = self.start(command).result() if self._processes else command()
        return CommandResult(int(str(code)), envelope(output))

    def write_jobs(self, time_zone: str = "UTC", **jobs: dict[str, Any]) -> None:
        notify = [{"webhook": "generic", "url": {"file": str(self.directory / "url")}}]
        content = {"time_zone": time_zone, "metrics": str(self.directory), "notify": notify, "jobs": jobs}
        self.file.write_text(json.dumps(content, indent=1))

    def text(self, *argv: str, exit_code: int | None = 0) -> str:
        self.clock.sleep(1)
        code, output = run_here([*argv, "--cluster", str(self.directory)])
        assert exit_code in {None, code}, output[-700:]
        return output

    def scaler(self, *argv: str, exit_code: int | None = 0) -> Any:
        return json.loads(self.text(*argv, "--output", "json", exit_code=exit_code))

    def scale(self, *options: str, exit_code: int | None = 0) -> Any:
        return self.scaler("scale", "--pool", "web", *options, "--yes", exit_code=exit_code)

    def wait_until(self, moment: datetime | str) -> None:
        """Let time pass; a text is a day of March 2026, which begins on a Sunday, and a time in UTC."""
        moment = datetime.fromisoformat(f"2026-03-{moment}Z") if isinstance(moment, str) else moment
        self.clock.sleep(max((moment - self.clock.now()).total_seconds(), 0))

    def timer(self, job: str, at: datetime | str, exit_code: int | None = 0) -> Any:
        """Run the command of a job's timer ``at`` that time, and return its record."""
        self.wait_until(at)
        return self.scaler("job", "run", job, "--scheduled", exit_code=exit_code)["data"]

    def start(self, work: Callable[[], object]) -> Task:
        """Run ``work`` as a process of its own, while the test lets time pass; ``killed`` in it ends no other one."""
        if not self._processes:
            private = [(ProgressPrinter, "on_event"), (self.kube, "down")]
            self._processes = Processes(self.clock, self._monkeypatch, private)
        return self._processes.start(work)

    def start_timer(self, job: str, at: datetime | str, exit_code: int | None = 0) -> Task:
        """Set a job's timer and return at once; the task's ``result()`` waits for the job's record."""
        return self.start(partial(self.timer, job, at, exit_code))

    def break_node(self, name: str) -> None:
        """Let a node stop reporting for good. Somebody wants to examine it, and has protected it from shrinks."""
        node = self.kube.of("Node")[name]
        node["metadata"]["annotations"]["cluster-autoscaler.kubernetes.io/scale-down-disabled"] = "true"
        node["status"]["conditions"][0] |= {
            "status": "Unknown",
            "reason": "NodeStatusUnknown",
            "message": "Kubelet stopped posting node status.",
            "lastTransitionTime": self.clock.now().isoformat(),
        }
        node["spec"]["taints"] = [{"key": UNREACHABLE, "effect": effect} for effect in ("NoSchedule", "NoExecute")]

    @contextmanager
    def killed(self, when: Callable[[Event], bool]) -> Iterator[None]:
        """Cut the controller's power at an event of a run."""

        def cut(_: object, event: Event) -> None:
            if when(event):
                self.kube.down = "the controller has stopped"
                raise PowerCutError

        with patch.object(ProgressPrinter, "on_event", cut), suppress(PowerCutError):
            yield
        self.kube.down = ""

    def notifications(self) -> list[Any]:
        return [json.loads(request.data) for request, _ in self._receiver.log]

    def metrics(self) -> str:
        return (self.directory / "scaler-prod.prom").read_text()

    def unfinished(self) -> list[Any]:
        return list(self.scaler("runs", "list", "--unfinished")["data"]["runs"])

    def workers(self) -> dict[str, Any]:
        return {name: node for name, node in self.kube.of("Node").items() if name != "m1"}

    def size(self) -> int:
        """Return the number of workers; none may be left cordoned or tainted."""
        closed = [name for name, node in self.workers().items() if is_cordoned(node)]
        assert not closed
        return len(self.workers())

    def _note_leaving(self, name: str) -> None:
        node = self.kube.of("Node").get(name)
        pods = [pod for pod in self.kube.of("Pod").values() if pod["metadata"]["namespace"] == "default"]
        has_pods = any(pod["spec"].get("nodeName") == name for pod in pods)
        if node and (has_pods or not is_cordoned(node)):
            self.undrained.append(name)


def is_cordoned(node: Any) -> bool:
    """Return whether a node has a cordon, or a taint that is not from Kubernetes itself."""
    taints = {taint["key"] for taint in node["spec"].get("taints") or ()}
    return bool(node["spec"].get("unschedulable") or taints - {UNREACHABLE})


class OwnCluster(Scheduled):
    """One master, the workers w1 to w3, and six hosts on standby."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch, receiver: HTTPServer) -> None:
        self.hosts = WholeCluster(directory, masters=1, standby=tuple(f"w{number}" for number in range(4, 10)))
        opened(self.hosts, monkeypatch, directory)
        monkeypatch.setattr("scaler.jobs.service.read_without_drivers", lambda _: self.hosts.session().cluster)
        super().__init__(directory, self.hosts.kube, monkeypatch, receiver)
        self.hosts.scheduler.scale(REPLICAS)
        self.kube.cidrs += [f"10.244.{number}.0/24" for number in range(40, 255)]
        self.kube.refuse = self._observe

    def _observe(self, request: Request) -> None:
        if (request.verb, request.kind) == ("delete", "Node"):
            self._note_leaving(request.name)

    def size(self) -> int:
        assert set(self.hosts.groups()["workers"]) == self.workers().keys()
        return super().size()

    @contextmanager
    def slow(self) -> Iterator[None]:
        """No pod starts in time."""
        with patch.object(self.kube, "pod_starts", lambda _: False):
            yield

    @contextmanager
    def without_capacity(self) -> Iterator[None]:
        """Only one host on standby can be installed."""
        standby = list(self.hosts.groups()["standby"])
        with patch.dict(
            self.hosts.fakes.playbooks.fails, {("worker_install.yml", name): "full" for name in standby[1:]}
        ):
            yield

    @contextmanager
    def rejecting_credentials(self) -> Iterator[None]:
        with patch.object(self.kube, "refuse", lambda _: Status(401, "Unauthorized", "Unauthorized")):
            yield


class CloudCluster(Scheduled):
    """A cloud's server behind the vendor's SDK. Each of its operations takes a minute."""

    def __init__(self, kind: str, directory: Path, monkeypatch: pytest.MonkeyPatch, receiver: HTTPServer) -> None:
        super().__init__(directory, FakeKube(FakeClock()), monkeypatch, receiver)
        self.server = importlib.import_module(f"tests.servers.{kind}").SERVER(self)
        self.fleet, self._drivers = self.server.fleet, dict[str, object]()
        self.fleet.seconds = 60
        leave = self.fleet.leave

        def observed_leave(machine: Machine) -> None:
            self._note_leaving(machine.node)
            leave(machine)

        self.fleet.leave = observed_leave
        for name, value in {"HOME": str(directory), **self.server.environment(directory)}.items():
            monkeypatch.setenv(name, value)
        _reload_credentials()
        self.write_variables(wait_seconds=600, poll_seconds=90, lease_seconds=HOUR)
        self._wrong_credentials = self.server.wrong_credentials()
        self._connect = vars(CloudSession)["cloud"].func
        monkeypatch.setattr(CloudSession, "kube", self.kube)
        monkeypatch.setattr(CloudSession, "cloud", property(self._driver))

    def write_variables(self, **timeouts: float) -> None:
        """Write the inventory; all but these ``timeouts`` have their defaults."""
        variables = {"cluster_name": "prod", **timeouts, **self.server.variables()}
        lines = (f"{name}: {json.dumps(value)}\n" for name, value in variables.items())
        (self.directory / "group_vars").mkdir(exist_ok=True)
        (self.directory / "group_vars" / "all.yml").write_text("".join(lines))

    def _driver(self, session: CloudSession) -> object:
        """Return one driver for each set of credentials: an SDK takes longer to create its clients than a command."""
        credentials = repr([os.environ.get(name) for name in self._wrong_credentials])
        if credentials not in self._drivers:
            self._drivers[credentials] = self._connect(session)
        return self._drivers[credentials]

    def forget_drivers(self) -> None:
        """Give the next command a new driver, as a new process has."""
        self._drivers.clear()

    def add_named_pool(self, name: str, size: int, **more: Any) -> FakePool:
        """Add a pool, but no pods."""
        zones = {"zones": ZONES[self.server.kind]} if self.server.kind in ZONES else {}
        pool: FakePool = self.server.add_pool(name, size, **{"max": 12, **zones, **more})
        return pool

    def add_pool(self, size: int, **more: Any) -> None:
        self.pool = self.add_named_pool("web", size, **more)
        self.kube.add_dns()
        FakeScheduler(self.kube).scale(REPLICAS)

    def add_autoscaled_pool(self, size: int, **more: Any) -> None:
        """Add a pool with limits; EKS does not know whether an autoscaler uses them."""
        self.add_pool(size, autoscaled=self.server.kind != "eks", **more)

    def add(self, name: str, provider_id: str, labels: dict[str, str]) -> None:
        with self.kube._guard:
            self.kube.add_node(name, labels=labels)["spec"]["providerID"] = provider_id

    def remove(self, name: str) -> None:
        with self.kube._guard:
            self.kube.objects.pop(("Node", "", name), None)

    def wait_until(self, moment: datetime | str) -> None:
        super().wait_until(moment)
        self.fleet.settle()

    def size(self) -> int:
        assert super().size() == sum(len(pool.alive) for pool in self.fleet.pools.values())
        return self.size_of(self.pool)

    def size_of(self, pool: FakePool) -> int:
        """Return the size of one pool, on which the cloud and Kubernetes must agree."""
        nodes = [self.workers()[machine.node] for machine in pool.alive]
        assert pool.target == len(nodes)
        assert not any(map(is_cordoned, nodes))
        return pool.target

    @contextmanager
    def slow_pool(self, pool: FakePool, seconds: float = 3 * HOUR) -> Iterator[None]:
        """Let the machines that one pool starts or terminates meanwhile take that long."""
        with patch.object(pool, "seconds", seconds):
            yield

    @contextmanager
    def pool_without_capacity(self, pool: FakePool, machines: int) -> Iterator[None]:
        """Let the next ``machines`` of one pool fail to start."""
        start = self.fleet._start
        failures = iter([1] * machines)

        def failing_start(of: FakePool, *more: Any, **named: Any) -> Any:
            self.server.faults.sold_out = next(failures, 0) if of is pool else 0
            return start(of, *more, **named)

        with patch.object(self.fleet, "_start", failing_start):
            yield

    @contextmanager
    def slow(self) -> Iterator[None]:
        with patch.object(self.fleet, "seconds", 3 * HOUR):
            yield

    @contextmanager
    def without_capacity(self) -> Iterator[None]:
        with patch.object(self.server.faults, "sold_out", 1):
            yield

    @contextmanager
    def rejecting_credentials(self) -> Iterator[None]:
        with patch.dict(os.environ, self._wrong_credentials):
            _reload_credentials()
            yield
        _reload_credentials()


def _reload_credentials() -> None:
    # This SDK reads the environment only when it is imported.
    if module := sys.modules.get("alibabacloud_credentials.utils.auth_util"):
        importlib.reload(module)


def scale_job(schedule: str, *, job: dict[str, Any] | None = None, **action: Any) -> dict[str, Any]:
    return {"schedule": schedule, "action": {"do": "scale", "pool": "web", **action}, **(job or {})}


def on(*kinds: str) -> pytest.MarkDecorator:
    """Run a test with the fixture ``cloud`` only on these clouds."""
    clouds = [pytest.param(kind, marks=pytest.mark.cloud) for kind in kinds]
    return pytest.mark.parametrize("cloud", clouds, indirect=True)
