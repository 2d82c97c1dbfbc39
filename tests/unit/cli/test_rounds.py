"""A command with several runs changes only the hosts of its first plan, and stays within the guards of its job."""

from __future__ import annotations

import json
import signal
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, cast

import pytest

from scaler.clients import power
from scaler.clients.local.scaler_process import CommandResult, Envelope
from scaler.errors import StepError
from scaler.install.workers import WorkerInstaller
from scaler.jobs import guards as job_guards
from scaler.jobs import service
from scaler.jobs.model import Jobs
from scaler.maintenance.reboot.steps.hosts import FENCE_HOSTS, WAIT_FOR_BOOT
from scaler.model.plans import known_steps
from scaler.model.plans.plan import NodeEntries
from scaler.nodes.join.steps.register_nodes import REGISTER_NODES
from scaler.nodes.power.standby import POWER_ON_HOSTS
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli, run_json
from tests.unit.cli.pools import PLACES, break_nodes, change, fleet, hang, set_versions, workers
from tests.unit.engine.faults import KilledError, before
from tests.unit.jobs.results import STATUS, success
from tests.unit.workers.powered import Site, scaler, site

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.clients.local.scaler_process import Commands
    from scaler.jobs.history import JobRecord
    from tests.fakes.reboots import FakeReboots

__all__ = ["fleet", "site"]
REPAIR = {"do": "repair", "max_unhealthy": 3, "boot_timeout": "2m"}


def kill() -> None:
    raise KilledError


def test_the_first_plan_of_a_repair_names_every_host_and_what_may_happen_to_it(fleet: FakeReboots) -> None:
    hang(fleet, "w2")
    break_nodes(fleet, "w1")
    argv = ("repair", "--max-unhealthy", "2", "--plan")
    lines = invoke_cli(*argv).stdout.splitlines()
    assert (naming("w2", "power") in lines, naming("w6", "w7", "join") in lines) == (True, True), lines
    assert run_json(*argv)["data"]["plan"]["candidates"] == {
        "w1": ["reboot", "replace-unhealthy"],
        "w2": ["reboot", "cut-power", "replace-unhealthy"],
        "w6": ["join"],
        "w7": ["join"],
    }


def test_a_stop_during_the_last_step_of_a_run_starts_no_further_run(
    fleet: FakeReboots, monkeypatch: pytest.MonkeyPatch
) -> None:
    break_nodes(fleet, "w1", "w2")
    argv = ("repair", "--max-unhealthy", "2")
    last_step = run_json(*argv, "--plan")["data"]["plan"]["steps"][-1]["step"]
    before(monkeypatch, known_steps.find(last_step), lambda: signal.raise_signal(signal.SIGTERM))
    assert (change(*argv)[0], fleet.log) == (10, ["w1"])


def test_hosts_with_entries_for_nodes_are_named_and_do_not_count_for_guards(
    fleet: FakeReboots, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(WorkerInstaller, "entries_to_remove", lambda *_: NodeEntries(names_on=("m1",)))
    break_nodes(fleet, "w1")
    data = run_json("repair", "--plan")["data"]
    assert data["plan"].get("candidates", {}).get("m1") == ["edit-entries"]
    assert job_guards.planned_hosts(data) == {"w1", "w6", "w7"}


@pytest.mark.parametrize(("seconds", "code"), [(601, 2), (1, 0)])
def test_a_worker_that_fails_during_a_repair_is_left_and_reported(
    fleet: FakeReboots, monkeypatch: pytest.MonkeyPatch, seconds: int, code: int
) -> None:
    break_nodes(fleet, "w1")
    before(monkeypatch, WAIT_FOR_BOOT, lambda: break_nodes(fleet, "w3", seconds=seconds))
    ended, data = change("repair")
    assert (ended, fleet.log, naming("w3") in [data.get("message", ""), *data["warnings"]]) == (code, ["w1"], True)


def test_a_host_that_suits_only_after_the_plan_does_not_join(
    fleet: FakeReboots, monkeypatch: pytest.MonkeyPatch
) -> None:
    fleet.sick.add("w3")
    break_nodes(fleet, "w3")
    before(monkeypatch, WAIT_FOR_BOOT, lambda: monkeypatch.setitem(PLACES, "w4", ("web", "c")))
    assert (change("repair")[0], workers(fleet)) == (2, {"w1", "w2", "w3"})
    fleet.clock.sleep(900)
    assert change("repair")[1]["added"] == ["w4"]


def test_outdated_replaces_only_the_workers_of_its_first_plan(
    fleet: FakeReboots, monkeypatch: pytest.MonkeyPatch
) -> None:
    set_versions(fleet, w1="v1.19.9")
    before(monkeypatch, REGISTER_NODES, lambda: set_versions(fleet, w2="v1.19.9"))
    code, data = change("replace-node", "--outdated")
    assert (code, data["removed"], data.get("message")) == (2, ["w1"], naming("w2"))


def test_outdated_names_the_hosts_that_join_later(fleet: FakeReboots) -> None:
    set_versions(fleet, w1="v1.19.9", w2="v1.19.9")
    lines = invoke_cli("replace-node", "--outdated", "--plan").stdout.splitlines()
    assert naming("w6", "w7", "join") in lines, "\n".join(lines)


@pytest.mark.long
def test_scale_takes_only_the_substitutes_that_it_named(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    site.servers["s1"].boots = False
    site.change("s2", power_password="wrong")
    planned = scaler("scale --workers +1 --plan")[1]["plan"]
    before(monkeypatch, POWER_ON_HOSTS, lambda: site.servers["s2"].switch(on=True))
    code, data = scaler("scale --workers +1 --yes")
    assert (code, data["added"], planned.get("candidates")) == (0, ["s3"], {"s3": ["join"]})


@pytest.mark.parametrize("event", ["cordoned", "deleted"])
def test_a_repair_fails_if_the_rebooted_worker_stays_broken(
    fleet: FakeReboots, monkeypatch: pytest.MonkeyPatch, event: str
) -> None:
    fleet.sick.add("w1")
    break_nodes(fleet, "w1")
    events = {
        "cordoned": lambda: fleet.kube.cordon(["w1"]),
        "deleted": lambda: fleet.kube.objects.pop(("Node", "", "w1")),
    }
    before(monkeypatch, WAIT_FOR_BOOT, events[event])
    code, data = change("repair")
    assert (code, data.get("message")) == (2, naming("w1", event))


def test_a_node_that_recovers_just_before_fencing_keeps_its_power(
    fleet: FakeReboots, monkeypatch: pytest.MonkeyPatch
) -> None:
    hang(fleet, "w2")
    before(monkeypatch, FENCE_HOSTS, lambda: fleet.set_ready("w2", "True"))
    data = change("repair", "--boot-timeout", "2m")[1]
    assert (fleet.off, data["removed"], data["failed"]) == (set(), [], {"w2": naming("Ready again")})


@pytest.mark.parametrize("refuses", [True, False])
def test_power_on_is_repeated_while_the_bmc_refuses_or_ignores_it(
    fleet: FakeReboots, monkeypatch: pytest.MonkeyPatch, *, refuses: bool
) -> None:
    hang(fleet, "w2")
    send, busy = power._request, iter([True, True])

    def bmc(cluster: Any, host: Any, request: Any, seconds: float) -> str:
        if request == "on" and next(busy, False):
            fleet.stuck.clear()
            if refuses:
                raise StepError("node busy")
            return ""
        return send(cluster, host, request, seconds)

    monkeypatch.setattr(power, "_request", bmc)
    code, data = change("repair")
    assert (code, data["rebooted"], data["removed"], fleet.off) == (0, ["w2"], [], set())


def test_a_host_that_an_unfinished_reboot_left_off_stops_no_other_repair(fleet: FakeReboots) -> None:
    fleet.stuck.add("w2")
    run = change("reboot", "w2", "--boot-timeout", "10s")[1]["run"]
    break_nodes(fleet, "w1", "w2")
    code, data = change("repair")
    assert (code, fleet.log) == (2, ["w2", "w1"]), data
    assert data["later"]["w2"] == naming(f"scaler runs abandon {run}")


def test_the_hosts_of_an_unfinished_replacement_by_hand_are_left_alone(
    fleet: FakeReboots, monkeypatch: pytest.MonkeyPatch
) -> None:
    before(monkeypatch, REGISTER_NODES, kill)
    with pytest.raises(KilledError):
        invoke_cli("replace-node", "w3", "w6", "--yes")
    fleet.sick.add("w1")
    break_nodes(fleet, "w1", "w3")
    code, data = change("repair", "--max-unhealthy", "2")
    assert (code, fleet.log, data["added"], "w6" in data["plan"].get("candidates", ())) == (2, ["w1"], ["w7"], False)


def test_a_repair_finishes_the_replacement_that_a_killed_repair_began(
    fleet: FakeReboots, monkeypatch: pytest.MonkeyPatch
) -> None:
    fleet.sick.add("w1")
    break_nodes(fleet, "w1")
    before(monkeypatch, REGISTER_NODES, kill)
    with pytest.raises(KilledError):
        invoke_cli("repair", "--yes")
    fleet.clock.sleep(900)
    assert change("repair")[1]["removed"] == ["w1"]


@dataclass
class InProcess:
    """Runs the commands of a job on the fake cluster."""

    fleet: FakeReboots
    after_guards: Callable[[], object]

    def run(self, argv: Sequence[str], **_: object) -> CommandResult:
        if argv[0] == "status":
            nodes = self.fleet.kube.of("Node").items()
            ready = [{"name": name, "ready": n["status"]["conditions"][0]["status"] == "True"} for name, n in nodes]
            return success(**STATUS | {"nodes": ready})
        if "--yes" in argv:
            self.after_guards()
        result = invoke_cli(*argv)
        return CommandResult(result.exit_code, Envelope.model_validate(json.loads(result.stdout)))


def job(fleet: FakeReboots, action: object, after_guards: Callable[[], object] = str, **guards: int) -> JobRecord:
    jobs = Jobs.model_validate({"jobs": {"fix": {"schedule": "daily", "action": action, "guards": guards}}})
    known = service.ClusterJobs("prod", fleet.plane.session().cluster.directory, jobs)
    commands = cast("Commands", InProcess(fleet, after_guards))
    return service.run(known, "fix", fleet.clock, commands, lambda _: None, scheduled=False)


def test_max_change_counts_all_broken_workers(fleet: FakeReboots) -> None:
    break_nodes(fleet, "w1", "w3")
    assert (job(fleet, REPAIR, max_change=1).result, fleet.log) == ("refused", [])


@pytest.mark.parametrize(("most", "code", "removed"), [(1, 2, ()), (2, 0, ("w2",))])
def test_a_worker_is_fenced_and_replaced_only_within_max_change(
    fleet: FakeReboots, most: int, code: int, removed: tuple[str, ...]
) -> None:
    hang(fleet, "w2")
    record = job(fleet, REPAIR, max_change=most, min_ready=3)
    assert (record.exit_code, fleet.log, record.removed, fleet.off) == (code, ["w2"], removed, set(removed))


@pytest.mark.parametrize(("most", "added"), [(2, ()), (3, ("w6",)), (4, ("w6", "w7"))])
def test_max_change_counts_the_replacements_of_all_rounds(
    fleet: FakeReboots, most: int, added: tuple[str, ...]
) -> None:
    fleet.sick |= {"w1", "w2"}
    break_nodes(fleet, "w1", "w2")
    record = job(fleet, REPAIR, max_change=most)
    assert (fleet.log, record.added, record.result == "done") == (["w1", "w2"], added, most == 4), record.message


def test_min_ready_holds_in_later_rounds(fleet: FakeReboots, monkeypatch: pytest.MonkeyPatch) -> None:
    fleet.sick.add("w1")
    break_nodes(fleet, "w1")
    before(monkeypatch, WAIT_FOR_BOOT, lambda: fleet.set_ready("w3", "False"))
    record = job(fleet, REPAIR, min_ready=3)
    assert (record.removed, record.message) == ((), naming("min_ready"))


def test_a_change_that_grows_after_the_guards_is_refused(fleet: FakeReboots) -> None:
    fleet.facts["w1"] = {"required": True}
    action = {"do": "reboot", "pool": "web", "if_required": True}
    record = job(fleet, action, lambda: fleet.facts.update(w2={"required": True}), max_change=1)
    assert (record.result, fleet.log) == ("refused", [])
