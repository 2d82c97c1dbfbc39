"""What one cloud does by itself meanwhile: AWS rebalances zones, and AKS stops machines."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from tests.servers.rig import Rig

pytestmark = pytest.mark.cloud

EKS = pytest.mark.parametrize("server", ["eks"], indirect=True)
AKS = pytest.mark.parametrize("server", ["aks"], indirect=True)
SUSPEND, RESUME, TERMINATE = "SuspendProcesses", "ResumeProcesses", "TerminateInstanceInAutoScalingGroup"
SHRINK = ("scale", "--pool", "web", "--to", "1", "--yes")


def actions(rig: Rig) -> list[str]:
    """Return the writes to Auto Scaling from the suspension on."""
    found = [request.action for request in rig.provider.requests(SUSPEND, RESUME, TERMINATE)]
    return found[found.index(SUSPEND) :] if SUSPEND in found else found


@EKS
def test_rebalancing_is_suspended_while_a_pool_shrinks(rig: Rig, server: Any) -> None:
    server.moto.group(rig.pools["web"]).suspended_processes = ["ScheduledActions"]
    rig.run(*SHRINK)
    assert actions(rig) == [SUSPEND, TERMINATE, RESUME]
    assert server.suspended(rig.pools["web"]) == {"ScheduledActions"}


@EKS
def test_rebalancing_is_suspended_while_a_pool_is_replaced(rig: Rig) -> None:
    rig.provider.add_pool("old", 2)
    rig.run("pool", "replace", "old", "new", "--yes")
    # The last machine is terminated with its pool.
    assert actions(rig) == [SUSPEND, TERMINATE, RESUME]


@EKS
def test_rebalancing_that_the_operator_suspended_stays_so(rig: Rig, server: Any) -> None:
    rig.run("scale", "--pool", "web", "--to", "2", "--yes")
    server.clear_record()
    server.moto.group(rig.pools["web"]).suspended_processes = ["AZRebalance"]
    rig.run(*SHRINK)
    assert (actions(rig), server.suspended(rig.pools["web"])) == ([TERMINATE], {"AZRebalance"})


@EKS
@pytest.mark.parametrize(("refused", "exit_code"), [(1, 2), (2, 9)])
def test_rebalancing_is_resumed_at_the_end_of_a_run_with_a_rollback(
    rig: Rig, server: Any, refused: int, exit_code: int
) -> None:
    leaving = rig.pools["web"].machines[:2]
    server.faults.refuse |= {machine.id for machine in leaving[:refused]}
    rig.run("remove-node", *(machine.node for machine in leaving), "--yes", exit_code=exit_code)
    # One request for both machines, and after its refusal one for each.
    assert actions(rig) == [SUSPEND, TERMINATE, TERMINATE, TERMINATE, RESUME]
    assert (server.suspended(rig.pools["web"]), rig.api.nodes.cordoned()) == (set(), set())


@EKS
@pytest.mark.parametrize("permission", [SUSPEND, RESUME])
def test_warns_and_suspends_nothing_without_both_permissions(rig: Rig, server: Any, permission: str) -> None:
    server.faults.denied.add(f"autoscaling:{permission}")
    data = rig.run(*SHRINK)["data"]
    assert [f"autoscaling:{permission}" in each for each in data["warnings"] if "rebalancing" in each] == [True]
    assert (len(data["removed"]), server.suspended(rig.pools["web"])) == (2, set())


@EKS
def test_the_next_run_resumes_rebalancing_if_this_one_cannot(
    rig: Rig, server: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    suspend = getattr(server, f"_{SUSPEND}")

    def suspend_and_deny(*request: object) -> Any:
        server.faults.denied.add(f"autoscaling:{RESUME}")
        return suspend(*request)

    monkeypatch.setattr(server, f"_{SUSPEND}", suspend_and_deny)
    assert "aws autoscaling resume-processes" in str(rig.run(*SHRINK)["data"]["later"])
    assert server.suspended(rig.pools["web"]) == {"AZRebalance"}
    server.clear_record()
    rig.run("scale", "--pool", "web", "--to", "2", "--yes")
    assert server.suspended(rig.pools["web"]) == set()


@EKS
def test_rebalancing_is_resumed_after_a_kill_even_if_nothing_else_is_left(rig: Rig, server: Any) -> None:
    web = rig.pools["web"]
    server.fleet.seconds = 3600
    with rig.process("remove-node", web.machines[0].node, "--yes"):
        rig.until(rig.terminated)
    assert server.suspended(web) == {"AZRebalance"}
    server.finish_all()
    rig.run("pool", "list")
    plan = rig.run("runs", "resume", "--yes")["data"]["plan"]
    assert (plan["steps"], server.suspended(web)) == ([], set())
    assert server.moto.group(web).name in plan["warnings"][-1]


@AKS
@pytest.mark.parametrize("listed", [True, False])
def test_a_pool_with_deallocated_machines_grows_and_shrinks(rig: Rig, server: Any, *, listed: bool) -> None:
    pool, server.lists_stopped = server.put("batch", 4, scaleDownMode="Deallocate"), listed
    server.fleet.want(pool, 2)
    assert len(rig.run("scale", "--pool", "batch", "--to", "3", "--yes")["data"]["added"]) == 1
    running = {machine.id for machine in pool.alive}
    rig.run("scale", "--pool", "batch", "--to", "2", "--yes")
    assert set(rig.terminated()) == running - {machine.id for machine in pool.alive}
    assert (pool.target, len(pool.alive)) == (2, 2)
