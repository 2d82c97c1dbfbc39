"""Runs the timers of a managed cluster as overlapping processes, with faults, and checks each pool after each due time.

Beside the pools of an example, the cluster has the pool ``batch``, whose jobs are due minutes before or after theirs.
All timeouts have their defaults.
"""

from __future__ import annotations

import itertools
import random
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from datetime import UTC, date, datetime, time, timedelta
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple
from zoneinfo import ZoneInfo

from tests.contract.scheduled.workloads import SHOP_REPLICAS, Workloads, manifests
from tests.fakes.scheduled import HOUR, CloudCluster, is_cordoned

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

LONGEST_DELAY = timedelta(minutes=10)
PEAK = 9
WEEKDAYS = ("Mon", "Tue", "Wed", "Thu", "Fri")
# For each morning and evening, what the pool batch does, and how many minutes after the job of web.
BATCH = {
    "Mon": (("up", -5), ("down", -5)),
    "Tue": (("keep", -5), ("up", 5)),
    "Wed": (("down", -5), ("up", -5)),
    "Thu": (("down", 5), ("keep", 0)),
    "Fri": (("up", 5), ("down", 5)),
}
_SIZES = {"up": {"at_least": 6}, "keep": {"at_least": 3}, "down": {"at_most": 3}}
_LIMITS = {"up": {"min": 6, "max": 12}, "keep": {"min": 3, "max": 12}, "down": {"min": 1, "max": 3}}
# How many machines fail to start in a shortage.
SOLD_OUT = {"web": 1, "batch": 1000}
# Each hits one growth and one shrink of the pool.
FAULTS = [
    *itertools.product(["slow", "capacity", "killed"], ["batch", "web"]),
    *itertools.product(["off", "off", "credentials", "broken file", "by hand", "killed", "killed"], ["web"]),
]


class Due(NamedTuple):
    at: datetime
    job: str
    pool: str
    least: int
    most: int

    @property
    def grows(self) -> bool:
        return self.least > 1


class Fault(NamedTuple):
    kind: str = ""
    pool: str = ""

    def hits(self, pool: str) -> bool:
        is_own = pool == self.pool and self.kind in {"slow", "capacity", "killed"}
        return is_own or self.kind in {"credentials", "broken file"}

    def excuses(self, due: Due) -> bool:
        """Return whether the job's own cloud fails, or the job cannot run. A shrink needs no capacity."""
        return self.hits(due.pool) and (due.grows or self.kind != "capacity")

    def must_fail(self, due: Due) -> bool:
        """A job may end before its kill, and a cloud or a retry may replace a single machine."""
        return self.excuses(due) and self.kind != "killed" and self != ("capacity", "web")


Shift = list[Due]
"""The jobs of one morning or evening, in their order."""


class Month:
    """March 2026, in which the clocks change. A node of the pool ``broken`` is NotReady all the time."""

    def __init__(self, cluster: CloudCluster, example: Any, *, broken: str, seed: int = 0) -> None:
        self.cluster = cluster
        self.random = random.Random(seed)  # noqa: S311 - no secret
        random.seed(seed)  # for the jitter of scaler's polls
        self.zone = ZoneInfo(example.get("time_zone", "UTC"))
        self.autoscaled = any("min" in job["action"] for job in example["jobs"].values())
        self.jobs = example["jobs"] | dict(self._batch_jobs(example["jobs"].values()))
        self.failures: list[tuple[str, str]] = []
        self.delays: dict[Due, timedelta] = {}
        self.running: set[Due] = set()
        self.overlaps = 0
        names = dict.fromkeys(job["action"]["pool"] for job in self.jobs.values())
        limits = {"min": 1, "autoscaled": cluster.server.kind != "eks"} if self.autoscaled else {}
        self.pools = {name: cluster.add_named_pool(name, 3, **limits) for name in names}
        self.broken = self.pools[broken].machines[-1].node
        cluster.break_node(self.broken)
        self.workloads = Workloads(cluster.kube, manifests(cluster.server.kind, self.pools))
        cluster.write_variables()
        cluster.write_jobs(self.zone.key, **self.jobs)
        if self.autoscaled and cluster.server.kind == "eks":
            self._run_cluster_autoscaler()
        cluster.scaler("job", "install", "--directory", str(cluster.directory / "units"))

    def _run_cluster_autoscaler(self) -> None:
        groups = "".join(f"- name: {self.cluster.fleet._moto.group(pool).name}\n" for pool in self.pools.values())
        status = {"status": f"autoscalerStatus: Running\nnodeGroups:\n{groups}"}
        self.cluster.kube.add("ConfigMap", "cluster-autoscaler-status", "kube-system", data=status)

    def _batch_jobs(self, others: Iterable[Any]) -> Iterator[tuple[str, Any]]:
        times = sorted(_parse(job["schedule"])[1] for job in others if job["action"]["pool"] == "web")
        for day, changes in BATCH.items():
            for of_web, (change, minutes) in zip(times, changes, strict=True):
                at = datetime.combine(date.min, of_web) + timedelta(minutes=minutes)
                size = (_LIMITS if self.autoscaled else _SIZES)[change]
                action = {"do": "scale", "pool": "batch", "allow_emptydir_loss": True, **size}
                yield f"batch-{day.lower()}-{change}", {"schedule": f"{day} {at:%H:%M}", "action": action}

    def shifts(self) -> list[Shift]:
        """Return what systemd starts, without scaler's code."""
        found: dict[tuple[int, bool], Shift] = {}
        for day, (name, job) in itertools.product(range(2, 32), self.jobs.items()):
            days, time_of_day = _parse(job["schedule"])
            at = datetime.combine(date(2026, 3, day), time_of_day, self.zone)
            if at.weekday() in days:
                action = job["action"]
                least = action.get("at_least", action.get("min", 0))
                most = action.get("at_most", action.get("max", 1000))
                due = Due(at.astimezone(UTC), name, action["pool"], least, most)
                found.setdefault((day, at.hour >= 12), []).append(due)
        return sorted(map(sorted, found.values()))

    def draw_faults(self) -> dict[int, Fault]:
        """Return the faults by the number of their shift. The last two days have none, nor has a shift at a boot."""
        shifts = self.shifts()
        while True:
            with suppress(IndexError):
                faults = self._draw(shifts)
                if all(_has_effect(number, faults) for number in faults):
                    return faults

    def _draw(self, shifts: list[Shift]) -> dict[int, Fault]:
        """Raises IndexError if no free shift suits a fault."""
        free = set(range(len(shifts) - 4))
        faults = {}
        for (kind, pool), grows in itertools.product(FAULTS, (True, False)):
            fault = Fault(kind, pool)
            length = 2 if kind == "off" else 1
            numbers = [number for number in sorted(free) if number + length - 1 in free]
            chosen = self.random.choice([number for number in numbers if _suits(fault, shifts[number], grows=grows)])
            faults[chosen] = fault
            free -= set(range(chosen, chosen + length))
        return faults

    def live(self, shifts: list[Shift], faults: Mapping[int, Fault]) -> None:
        coming = enumerate(shifts)
        for number, shift in coming:
            fault = faults.get(number, Fault())
            print(number, *fault)  # noqa: T201 - shown if the test fails
            self.cluster.wait_until(shift[0].at - timedelta(hours=1))
            if fault.kind == "by hand":
                self.cluster.scale("--to", str(PEAK), *(["--max", "12"] if self.autoscaled else []))
            elif self.autoscaled and number % 3 == 2:
                self._autoscale()
            self.workloads.spread()
            if fault.kind == "off":
                self._boot_after(shift, next(coming)[1])
            else:
                self._run(shift, fault)

    def _autoscale(self) -> None:
        """Grow ``web`` as its autoscaler does under load, if the limits allow that."""
        pool = self.pools["web"]
        if pool.max >= PEAK:
            if self.cluster.server.kind == "gke":
                self.cluster.fleet.want_in_each_zone(pool, PEAK // len(pool.zones))
            else:
                self.cluster.fleet.want(pool, PEAK)
            self.cluster.wait_until(self.cluster.clock.now() + timedelta(minutes=10))

    def _run(self, shift: Shift, fault: Fault) -> None:
        with self._cluster_fault(fault):
            watches = [self.cluster.start(partial(self._watch, due)) for due in shift if not fault.excuses(due)]
            timers = {due: self.cluster.start(partial(self._timer, due, fault)) for due in shift}
            results = {due: timer.result() for due, timer in timers.items()}
        for watch in watches:
            self._assert_has_size(*watch.result())
        for due, result in results.items():
            assert result == "done" or fault.excuses(due), due
            assert result != "done" or not fault.must_fail(due), due
            if result != "done":
                self.failures.append((due.job, result))

    def _boot_after(self, earlier: Shift, later: Shift) -> None:
        """Start all missed timers at once, in any order. An earlier size still counts if the later one allows it."""
        boot = later[-1].at + timedelta(minutes=self.random.randrange(1, 200))
        latest = {due.pool: due._replace(at=boot) for due in later}
        superseded = set(earlier)
        for due in earlier:
            last = latest[due.pool]
            both = last._replace(least=max(due.least, last.least), most=min(due.most, last.most))
            if both.least <= both.most and not self.autoscaled:
                latest[due.pool] = both
                superseded.remove(due)
        watches = [self.cluster.start(partial(self._watch, due)) for due in latest.values()]
        missed = self.random.sample([*earlier, *later], len(earlier) + len(later))
        timers = {due: self.cluster.start_timer(due.job, boot, exit_code=None) for due in missed}
        for due, timer in timers.items():
            record = timer.result()
            if due in superseded:
                assert (record["exit_code"], record["ran"]) == (31, []), due
            else:
                assert record["result"] == "done", (due.job, record["message"])
        for watch in watches:
            self._assert_has_size(*watch.result())

    def _timer(self, due: Due, fault: Fault) -> str:
        """Run a job when it is due, and return its result."""
        self.cluster.wait_until(due.at)
        self.overlaps += bool(self.running)
        self.running.add(due)
        record = {"result": "interrupted", "message": ""}
        with self._killed() if fault == ("killed", due.pool) else nullcontext():
            record = self.cluster.timer(due.job, due.at, exit_code=None)
        self.running.remove(due)
        print(" ", due.at, due.job, self.cluster.clock.now() - due.at, record["result"], record["message"])  # noqa: T201
        return str(record["result"])

    def _watch(self, due: Due) -> tuple[Due, range]:
        """Measure how long the pool takes to get its size; return the sizes that are right."""
        self.cluster.wait_until(due.at)
        pool = self.pools[due.pool]
        # After a failure, the cloud has fewer machines than were requested.
        sizes = [min(max(before, due.least), due.most) for before in (len(pool.alive), pool.target)]
        right = range(min(sizes), max(sizes) + 1)
        for seconds in range(0, HOUR, 5):
            self.cluster.wait_until(due.at + timedelta(seconds=seconds))
            if not self._difference(due, right):
                break
        self.delays[due] = timedelta(seconds=seconds)
        return due, right

    def _difference(self, due: Due, right: range) -> str:
        pool = self.pools[due.pool]
        nodes = [x for x in self.cluster.workers().values() if x["metadata"]["labels"][pool.label] == pool.value]
        if pool.target not in right or not pool.target == len(pool.alive) == len(nodes):
            return f"{pool.target} requested, {len(pool.alive)} machines, {len(nodes)} nodes"
        if self.autoscaled and (pool.min, pool.max) != (due.least, due.most):
            return f"limits of {pool.min} and {pool.max}"
        if pool.autoscaled != (self.autoscaled and self.cluster.server.kind != "eks"):
            return "the autoscaler was switched"
        # A killed shrink to 3 does not contradict "at least 3", so it keeps its cordons until another size is due.
        needed = due.least if due.job.endswith("keep") and not self.autoscaled else len(nodes)
        return "cordoned nodes" if sum(not is_cordoned(node) for node in nodes) < needed else ""

    def _assert_has_size(self, due: Due, right: range) -> None:
        assert not (difference := self._difference(due, right)), f"{due.job} of {due.at} left {difference}"
        assert self.delays[due] <= LONGEST_DELAY, f"{due.job} of {due.at} took {self.delays[due]}"

    def _cluster_fault(self, fault: Fault) -> AbstractContextManager[Any]:
        match fault.kind:
            case "slow":
                return self.cluster.slow_pool(self.pools[fault.pool])
            case "capacity":
                return self.cluster.pool_without_capacity(self.pools[fault.pool], SOLD_OUT[fault.pool])
            case "credentials":
                return self.cluster.rejecting_credentials()
            case "broken file":
                return self._broken_file()
        return nullcontext()

    def _killed(self) -> AbstractContextManager[None]:
        steps = itertools.count()
        last_step = self.random.randrange(self.random.choice([4, 12, 24]))
        return self.cluster.killed(lambda event: event.kind != "step-progress" and next(steps) == last_step)

    @contextmanager
    def _broken_file(self) -> Iterator[None]:
        valid = self.cluster.file.read_text()
        self.cluster.file.write_text(self.random.choice([valid.replace("action", "actoin"), f"{valid}[", ""]))
        yield
        self.cluster.file.write_text(valid)

    def _assert_repeats_nothing(self, notifications: list[dict[str, Any]]) -> None:
        """Assert that a job that is done names the broken node once, and otherwise only a failed shrink's cordons."""
        naming_the_node = []
        for each in notifications:
            causes = {finding["cause"] for finding in each["findings"] if finding["kind"] != "note"}
            assert causes in ({"old-node-broken"}, {"nodes-cordoned"}, {"old-node-broken", "nodes-cordoned"}), each
            if "nodes-cordoned" not in causes:
                naming_the_node.append(each["job"])
        assert len(naming_the_node) == len(set(naming_the_node)), naming_the_node

    def assert_is_accounted_for(self) -> None:
        """Assert that each failure was reported once, that nothing is left over, and that no workload was down."""
        cluster = self.cluster
        sent = cluster.notifications()
        notified = sorted((each["job"], each["result"]) for each in sent if each["result"] != "done")
        assert notified == sorted(self.failures), (notified, sorted(self.failures))
        self._assert_repeats_nothing([each for each in sent if each["result"] == "done"])
        for job in {due.job for due in self.delays}:
            count = sum(name == job for name, _ in self.failures)
            sample = f'scaler_job_failures_total{{cluster="prod",job="{job}",name="{job}"}} {count}.0\n'
            assert sample in cluster.metrics(), sample
        assert not cluster.unfinished(), cluster.unfinished()
        assert not cluster.undrained, cluster.undrained
        assert cluster.workers()[self.broken]["status"]["conditions"][0]["status"] == "Unknown"
        # Only the development pool goes to zero.
        lowest = self.workloads.lowest
        assert {app for app, ready in lowest.items() if not ready} <= {"preview"}, lowest
        assert lowest["shop"] == SHOP_REPLICAS - 1, lowest
        assert set(self.workloads.incomplete()) <= {"preview"}, self.workloads.incomplete()


def _parse(schedule: str) -> tuple[range, time]:
    """Return the weekdays and the time of a schedule like "Mon..Fri 06:00"."""
    days, time_of_day = schedule.split()
    numbers = [WEEKDAYS.index(day) for day in days.split("..")]
    return range(numbers[0], numbers[-1] + 1), time.fromisoformat(time_of_day)


def _has_effect(number: int, faults: Mapping[int, Fault]) -> bool:
    """Return False for a fault of the cloud if its pool may have its size already, because its last change failed."""
    kind, pool = faults[number]
    # Between two changes of batch, a job may keep its size.
    earlier = [faults.get(number - back, Fault()) for back in ((1, 2) if pool == "batch" else (1,))]
    return kind not in {"slow", "capacity"} or not any(fault.hits(pool) or fault.kind == "off" for fault in earlier)


def _suits(fault: Fault, shift: Shift, *, grows: bool) -> bool:
    """Return whether the fault's pool changes in that direction; a slow one must do so before the other pool."""
    jobs = {due.pool: due for due in shift}
    own = jobs[fault.pool]
    is_first = own.at < max(jobs["web"].at, jobs["batch"].at)
    return own.grows == grows and not own.job.endswith("keep") and (is_first or fault.kind != "slow")
