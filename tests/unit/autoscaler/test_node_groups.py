from __future__ import annotations

from datetime import timedelta
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule

from scaler.autoscaler import node_groups
from scaler.autoscaler.model import NodeReference, RunResult, State
from scaler.autoscaler.node_groups import INTERRUPTED, CallRefusedError
from scaler.autoscaler.worker import result_of
from scaler.clients.local.scaler_process import CommandResult, Envelope
from scaler.nodes.power.standby import UNUSABLE
from tests.fakes.fleet import NOW, Fleet

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.autoscaler.model import Verb


def increased(fleet: Fleet, group: str, delta: int, state: State | None = None) -> State:
    return node_groups.increase(fleet.inspect(), state or State(), group, delta, fleet.now)


def begun(fleet: Fleet, state: State) -> State:
    return node_groups.next_batch(fleet.inspect(), state, fleet.now)


def finished(fleet: Fleet, state: State, **fields: Any) -> State:
    return node_groups.end_batch(fleet.inspect(), state, RunResult(**{"exit_code": 0, **fields}), fleet.now)


def executed(fleet: Fleet, state: State) -> State:
    state = begun(fleet, state)
    assert state.batch is not None
    ended = result_of(fleet.run(state.batch.verb, state.batch.hosts))
    return node_groups.end_batch(fleet.inspect(), state, ended, fleet.now)


def hosts(state: State) -> list[str]:
    return sorted(request.host for request in state.wishes)


def states(fleet: Fleet, state: State, group: str = "web") -> dict[str, str]:
    return {each.host: each.state for each in node_groups.instances(fleet.inspect(), state, group)}


def refusal(act: Callable[[], object]) -> str:
    with pytest.raises(CallRefusedError) as e:
        act()
    return e.value.status


def named(name: str) -> NodeReference:
    return NodeReference(id=f"scaler://prod/{name}", name=name)


def test_an_increase_reserves_hosts_at_once_and_counts_them() -> None:
    fleet = Fleet()
    state = increased(fleet, "web", 2)
    assert hosts(state) == ["web-2", "web-3"]
    assert node_groups.target(fleet.inspect(), state, "web") == 3
    assert states(fleet, state) == {"web-1": "running", "web-2": "creating", "web-3": "creating"}


def test_two_increases_never_take_the_same_host() -> None:
    fleet = Fleet()
    state = increased(fleet, "web", 1, increased(fleet, "web", 2))
    assert hosts(state) == ["web-2", "web-3", "web-4"]


def test_an_increase_is_complete_when_the_inventory_has_the_host() -> None:
    fleet = Fleet()
    state = executed(fleet, increased(fleet, "web", 2))
    assert state.wishes == ()
    assert states(fleet, state) == {"web-1": "running", "web-2": "running", "web-3": "running"}


def test_an_increase_beyond_max_is_refused() -> None:
    fleet = Fleet(web=6)
    assert refusal(lambda: increased(fleet, "web", 4)) == "OUT_OF_RANGE"
    assert refusal(lambda: increased(fleet, "web", 0)) == "INVALID_ARGUMENT"
    assert refusal(lambda: increased(fleet, "nobody", 1)) == "NOT_FOUND"


def test_without_a_max_it_is_all_machines_of_the_pool() -> None:
    assert node_groups.bounds(Fleet(batch=3).inspect(), "batch") == (0, 3)


def test_an_empty_standby_is_out_of_resources() -> None:
    fleet = Fleet(web=1)
    assert refusal(lambda: increased(fleet, "web", 1)) == "RESOURCE_EXHAUSTED"


def test_adds_the_standby_hosts_and_reports_the_rest_as_missing() -> None:
    fleet = Fleet(web=2)
    state = increased(fleet, "web", 3)
    found = node_groups.instances(fleet.inspect(), state, "web")
    assert [(each.host, each.short, each.code) for each in found if each.state == "creating"] == [
        ("web-2", False, ""),
        ("missing:web:1", True, "out-of-standby"),
        ("missing:web:2", True, "out-of-standby"),
    ]
    gone = node_groups.delete(
        fleet.inspect(), state, "web", [NodeReference(id=each.id, name=each.id) for each in found if each.short], NOW
    )
    assert hosts(gone) == ["web-2"]
    assert hosts(increased(Fleet(web=3), "web", 2, gone)) == ["missing:web:3", "web-2", "web-3"]


def test_pending_requests_share_a_run_and_later_ones_wait_for_the_next() -> None:
    fleet = Fleet()
    state = begun(fleet, increased(fleet, "batch", 1, increased(fleet, "web", 1)))
    assert state.batch is not None
    assert sorted(state.batch.hosts) == ["batch-1", "web-2"]
    later = increased(fleet, "web", 1, state)
    assert begun(fleet, later) == later


def test_a_failed_host_is_reported_with_its_reason_until_it_is_deleted() -> None:
    fleet = Fleet()
    fleet.broken["web-2"] = "its disk is full"
    state = executed(fleet, increased(fleet, "web", 2))
    found = {each.host: each for each in node_groups.instances(fleet.inspect(), state, "web")}
    assert (found["web-2"].state, found["web-2"].code, found["web-2"].error) == (
        "creating",
        "host-failed",
        "its disk is full",
    )
    assert found["web-3"].state == "running"
    assert node_groups.target(fleet.inspect(), state, "web") == 3
    state = node_groups.delete(
        fleet.inspect(), state, "web", [NodeReference(id=found["web-2"].id, name=found["web-2"].id)], NOW
    )
    assert (state.wishes, node_groups.target(fleet.inspect(), state, "web")) == ((), 2)


def test_a_host_that_does_not_boot_is_replaced_until_all_have_failed() -> None:
    fleet = Fleet(web=3)
    state = increased(fleet, "web", 1)
    for name, after in (("web-2", ("web-3", "")), ("web-3", ("web-3", "did not boot"))):
        data = {"failed": {name: "did not boot"}, "measures": {UNUSABLE: [name]}}
        ended = result_of(CommandResult(9, Envelope(exit_code=9, data=data)))
        state = node_groups.end_batch(fleet.inspect(), begun(fleet, state), ended, fleet.now)
        assert [(request.host, request.error) for request in state.wishes] == [after]
        assert node_groups.target(fleet.inspect(), state, "web") == 2


def failed_to_join(fleet: Fleet, state: State, *names: str) -> State:
    data = {"failed": dict.fromkeys(names, "no network"), "measures": {"failed_joins": names}}
    ended = result_of(CommandResult(9, Envelope(exit_code=9, data=data)))
    return node_groups.end_batch(fleet.inspect(), state, ended, fleet.now)


def test_a_host_that_fails_to_join_is_replaced_until_three_have_failed() -> None:
    fleet = Fleet(web=6)
    state = increased(fleet, "web", 1)
    for name, after in (("web-2", ("web-3", "")), ("web-3", ("web-4", "")), ("web-4", ("web-4", "no network"))):
        state = failed_to_join(fleet, begun(fleet, state), name)
        assert [(request.host, request.error) for request in state.wishes] == [after]


def test_three_hosts_that_fail_together_are_not_replaced() -> None:
    fleet, names = Fleet(web=6), ["web-2", "web-3", "web-4"]
    joining = begun(fleet, increased(fleet, "web", 3))
    state = failed_to_join(fleet, joining, *names)
    assert hosts(state) == names


def test_a_host_that_failed_recently_is_chosen_last() -> None:
    fleet = Fleet()
    fleet.broken["web-2"] = "its disk is full"
    state = node_groups.decrease(fleet.inspect(), executed(fleet, increased(fleet, "web", 1)), "web", -1)
    assert hosts(increased(fleet, "web", 2, state)) == ["web-3", "web-4"]
    assert hosts(increased(fleet, "web", 3, state)) == ["web-2", "web-3", "web-4"]


def test_a_master_that_was_moved_to_standby_is_not_taken() -> None:
    fleet = Fleet()
    fleet.nodes["web-2"] = {}
    fleet.labels["web-2"] = {"node-role.kubernetes.io/control-plane": ""}
    assert "web-2" not in hosts(increased(fleet, "web", 3))


def test_a_host_on_standby_with_a_node_is_taken_after_the_others() -> None:
    fleet = Fleet()
    fleet.nodes["web-2"] = {}
    assert hosts(increased(fleet, "web", 2)) == ["web-3", "web-4"]


@pytest.mark.parametrize("code", [0, 6, 7, 10, INTERRUPTED])
def test_a_run_that_failed_for_another_reason_than_its_hosts_is_retried(code: int) -> None:
    fleet = Fleet()
    state = finished(fleet, begun(fleet, increased(fleet, "web", 2)), exit_code=code, message="locked")
    assert (hosts(state), [request.error for request in state.wishes]) == (["web-2", "web-3"], ["", ""])
    assert begun(fleet, state).batch is None
    fleet.pass_time(6)
    again = begun(fleet, state).batch
    assert again is not None
    assert again.hosts == ("web-2", "web-3")


def test_an_api_that_stays_unreachable_is_reported_after_the_last_retry() -> None:
    fleet = Fleet()
    state = increased(fleet, "web", 1)
    for _ in range(20):
        fleet.pass_time(60)
        state = finished(fleet, begun(fleet, state), exit_code=7, kind="unreachable", message="the API does not answer")
    assert [(request.code, request.error) for request in state.wishes] == [("unreachable", "the API does not answer")]


def test_hosts_that_were_refused_together_are_retried_one_by_one() -> None:
    fleet = Fleet(working=("web-1", "web-2", "web-3"))
    fleet.unreachable.add("web-3")
    state = node_groups.delete(fleet.inspect(), State(), "web", [named("web-2"), named("web-3")], NOW)
    state = executed(fleet, executed(fleet, executed(fleet, state)))
    assert fleet.working == {"web-1", "web-3"}
    assert (state.wishes, states(fleet, state)["web-3"]) == ((), "running")


def test_a_failed_removal_backs_off_exponentially() -> None:
    fleet = Fleet(working=("web-1", "web-2"))
    fleet.broken["web-2"] = "a pod does not end"
    state, rests = State(), []
    for _ in range(3):
        state = executed(fleet, node_groups.delete(fleet.inspect(), state, "web", [named("web-2")], fleet.now))
        assert states(fleet, state)["web-2"] == "running"
        before = state
        assert (
            refusal(lambda: node_groups.delete(fleet.inspect(), before, "web", [named("web-2")], fleet.now))  # noqa: B023
            == "FAILED_PRECONDITION"
        )
        rests.append((state.troubles["web-2"].until - fleet.now).total_seconds())
        fleet.now = state.troubles["web-2"].until + timedelta(seconds=1)
    assert rests == [30, 60, 120]


def test_a_delete_removes_a_worker_and_cancels_a_pending_request() -> None:
    fleet = Fleet(working=("web-1", "web-2"))
    state = increased(fleet, "web", 1)
    state = node_groups.delete(fleet.inspect(), state, "web", [named("web-2"), named("web-3")], NOW)
    assert states(fleet, state) == {"web-1": "running", "web-2": "deleting"}
    assert states(fleet, executed(fleet, state)) == {"web-1": "running"}
    assert fleet.working == {"web-1"}


@pytest.mark.parametrize("key", ["cluster-autoscaler.kubernetes.io/scale-down-disabled", "karpenter.sh/do-not-disrupt"])
def test_a_node_that_an_annotation_protects_is_not_deleted(key: str) -> None:
    snapshot = Fleet(working=("web-1", "web-2")).inspect()
    node = snapshot.node("web-2")
    assert node is not None
    node.metadata.annotations[key] = "true"
    assert refusal(lambda: node_groups.delete(snapshot, State(), "web", [named("web-2")], NOW)) == "FAILED_PRECONDITION"
    assert hosts(node_groups.delete(snapshot, State(), "web", [named("web-1")], NOW)) == ["web-1"]


def test_a_delete_below_min_is_refused_as_a_whole() -> None:
    fleet = Fleet(working=("web-1", "web-2"))
    both = [named("web-1"), named("web-2")]
    assert refusal(lambda: node_groups.delete(fleet.inspect(), State(), "web", both, NOW)) == "FAILED_PRECONDITION"


def test_joining_machines_do_not_count_for_min() -> None:
    fleet = Fleet()
    state = increased(fleet, "web", 3)
    assert (
        refusal(lambda: node_groups.delete(fleet.inspect(), state, "web", [named("web-1")], NOW))
        == "FAILED_PRECONDITION"
    )


def test_machines_that_are_not_ready_do_not_count_for_min() -> None:
    fleet = Fleet(working=("web-1", "web-2"))
    fleet.silent.add("web-2")
    with pytest.raises(CallRefusedError, match=r"\b1 Ready.* min 1") as e:
        node_groups.delete(fleet.inspect(), State(), "web", [named("web-1")], NOW)
    assert e.value.status == "FAILED_PRECONDITION"
    state = node_groups.delete(fleet.inspect(), State(), "web", [named("web-2")], NOW)
    assert states(fleet, state) == {"web-1": "running", "web-2": "deleting"}
    # What leaves already is not counted a second time.
    assert refusal(lambda: node_groups.delete(fleet.inspect(), state, "web", [named("web-1")], NOW)) == (
        "FAILED_PRECONDITION"
    )


def test_a_worker_without_a_node_does_not_count_for_min() -> None:
    fleet = Fleet(working=("web-1", "web-2", "web-3"))
    fleet.nodes.pop("web-3")
    both = [named("web-1"), named("web-2")]
    assert refusal(lambda: node_groups.delete(fleet.inspect(), State(), "web", both, NOW)) == "FAILED_PRECONDITION"
    assert states(fleet, node_groups.delete(fleet.inspect(), State(), "web", both[:1], NOW))["web-1"] == "deleting"


def test_a_joining_machine_may_replace_one_that_is_not_ready() -> None:
    fleet = Fleet()
    fleet.silent.add("web-1")
    before = State()
    assert refusal(lambda: node_groups.delete(fleet.inspect(), before, "web", [named("web-1")], NOW)) == (
        "FAILED_PRECONDITION"
    )
    state = node_groups.delete(fleet.inspect(), increased(fleet, "web", 1), "web", [named("web-1")], NOW)
    assert states(fleet, state) == {"web-1": "deleting", "web-2": "creating"}


def test_a_delete_names_machines_of_this_group_only() -> None:
    fleet = Fleet(working=("web-1", "web-2", "batch-1"))
    for name in ("batch-1", "web-4", "m1"):
        assert (
            refusal(lambda: node_groups.delete(fleet.inspect(), State(), "web", [named("web-2"), named(name)], NOW))  # noqa: B023
            == "INVALID_ARGUMENT"
        )


def test_a_delete_is_idempotent() -> None:
    fleet = Fleet(working=("web-1", "web-2"))
    once = node_groups.delete(fleet.inspect(), State(), "web", [named("web-2"), named("web-2")], NOW)
    assert node_groups.delete(fleet.inspect(), once, "web", [named("web-2")], NOW) == once


def test_a_machine_that_is_deleted_while_joining_leaves_after_its_join() -> None:
    fleet = Fleet()
    state = begun(fleet, increased(fleet, "web", 1))
    state = node_groups.delete(fleet.inspect(), state, "web", [named("web-2")], NOW)
    assert states(fleet, state)["web-2"] == "deleting"
    fleet.run("add-node", ["web-2"])
    state = finished(fleet, state)
    assert states(fleet, state)["web-2"] == "deleting"
    assert states(fleet, executed(fleet, state)) == {"web-1": "running"}


def test_a_machine_that_is_deleted_while_joining_and_fails_is_forgotten() -> None:
    fleet = Fleet()
    state = begun(fleet, increased(fleet, "web", 1))
    state = node_groups.delete(fleet.inspect(), state, "web", [named("web-2")], NOW)
    assert finished(fleet, state, exit_code=9, failed={"web-2": "broken"}).wishes == ()


def test_a_decrease_cancels_only_requests_that_have_not_started() -> None:
    fleet = Fleet(working=("web-1", "web-2"))
    state = increased(fleet, "web", 1, begun(fleet, increased(fleet, "web", 1)))
    assert refusal(lambda: node_groups.decrease(fleet.inspect(), state, "web", -2)) == "FAILED_PRECONDITION"
    assert refusal(lambda: node_groups.decrease(fleet.inspect(), state, "web", 1)) == "INVALID_ARGUMENT"
    assert hosts(node_groups.decrease(fleet.inspect(), state, "web", -1)) == ["web-3"]
    assert refusal(lambda: node_groups.decrease(fleet.inspect(), State(), "web", -1)) == "FAILED_PRECONDITION"


def test_a_decrease_cancels_failed_requests_first_and_keeps_min() -> None:
    fleet = Fleet(working=(), web=3, batch=0)
    fleet.pools = {"web": {"min": 1}, "batch": {}}
    fleet.broken["web-1"] = "broken"
    state = increased(fleet, "web", 1, executed(fleet, increased(fleet, "web", 1)))
    assert hosts(node_groups.decrease(fleet.inspect(), state, "web", -1)) == ["web-2"]
    assert refusal(lambda: node_groups.decrease(fleet.inspect(), state, "web", -2)) == "FAILED_PRECONDITION"


def test_reports_a_host_that_was_removed_from_the_inventory() -> None:
    fleet = Fleet()
    state = increased(fleet, "web", 1)
    fleet.names.remove("web-2")
    state = node_groups.settle(fleet.inspect(), state)
    assert [request.code for request in state.wishes] == ["host-gone"]


def test_a_request_is_complete_if_an_operator_added_its_host() -> None:
    fleet = Fleet()
    state = increased(fleet, "web", 1)
    fleet.run("add-node", ["web-2"])
    assert node_groups.settle(fleet.inspect(), state).wishes == ()


def test_a_node_is_known_by_its_id_and_by_its_name_only_without_one() -> None:
    fleet = Fleet()
    snapshot = fleet.inspect()
    index = node_groups.InstanceIndex(snapshot, State(), node_groups.groups(snapshot))
    assert index.find(named("web-1"))[0] == "web"
    assert index.find(NodeReference(name="web-1"))[0] == "web"
    assert index.find(NodeReference(id="aws:///web-1", name="web-1"))[0] == ""
    assert index.find(NodeReference(name="web-2"))[0] == ""
    assert index.find(NodeReference(name="m1"))[0] == ""


def test_lists_the_nodes_that_need_a_provider_id() -> None:
    fleet = Fleet(working=("web-1", "batch-1"))
    fleet.nodes["web-1"] = {"providerID": ""}
    fleet.nodes["batch-1"] = {"providerID": "somebody://else"}
    snapshot = fleet.inspect()
    assert node_groups.missing_ids(snapshot) == {"web-1": "scaler://prod/web-1"}
    assert [each.id for each in node_groups.instances(snapshot, State(), "batch")] == ["somebody://else"]


class Story(RuleBasedStateMachine):
    """Calls, runs and kills in any order: what holds always, and what comes of it in the end.

    A run that goes on in the fleet may be at any point when the server is killed; all that the server has then is what
    it wrote, as JSON.
    """

    def __init__(self) -> None:
        super().__init__()
        self.fleet = Fleet(web=5, batch=3)
        self.fleet.pools = {"web": {"min": 1, "max": 4}, "batch": {}}
        self.state = State()
        self.asked = {"web": 0, "batch": 0}
        self.added: list[str] = []
        self.broken_ever: set[str] = set()

    def try_(self, act: Callable[[], State]) -> bool:
        try:
            self.state = State.model_validate_json(act().model_dump_json())
        except CallRefusedError:
            return False
        return True

    @rule(group=st.sampled_from(["web", "batch"]), delta=st.integers(0, 4))
    def increase(self, group: str, delta: int) -> None:
        before = node_groups.target(self.fleet.inspect(), self.state, group)
        if self.try_(lambda: increased(self.fleet, group, delta, self.state)):
            assert node_groups.target(self.fleet.inspect(), self.state, group) == before + delta

    @rule(group=st.sampled_from(["web", "batch"]), delta=st.integers(-3, 0))
    def decrease(self, group: str, delta: int) -> None:
        working = set(self.fleet.working)
        if self.try_(lambda: node_groups.decrease(self.fleet.inspect(), self.state, group, delta)):
            assert not any(
                request.out
                for request in self.state.wishes
                if request.host in working and not self.was_out(request.host)
            )

    def was_out(self, host: str) -> bool:
        request = self.state.request(host)
        return bool(request and request.out)

    @rule(group=st.sampled_from(["web", "batch"]), at=st.integers(0, 4))
    def delete(self, group: str, at: int) -> None:
        found = node_groups.instances(self.fleet.inspect(), self.state, group)
        if at < len(found):
            name = NodeReference(id=found[at].id, name=found[at].id)
            least = node_groups.bounds(self.fleet.inspect(), group).min
            before = node_groups.target(self.fleet.inspect(), self.state, group)
            if self.try_(lambda: node_groups.delete(self.fleet.inspect(), self.state, group, [name], self.fleet.now)):
                after = node_groups.target(self.fleet.inspect(), self.state, group)
                assert after == before or after >= least or found[at].error

    @rule(host=st.sampled_from([f"web-{n}" for n in range(1, 6)]))
    def break_(self, host: str) -> None:
        self.fleet.broken[host] = "broken"

    @rule()
    def repair(self) -> None:
        self.fleet.broken.clear()

    @rule()
    def begin(self) -> None:
        self.fleet.pass_time(10)
        self.state = begun(self.fleet, self.state)

    @rule(part=st.integers(0, 4))
    def progress(self, part: int) -> None:
        """Let the run have come so far, as it is when the server is killed or not."""
        batch = self.state.batch
        if batch:
            for host in batch.hosts[:part]:
                self.moves(batch.verb, host)

    @rule()
    def finish(self) -> None:
        batch = self.state.batch
        if batch:
            for host in batch.hosts:
                self.moves(batch.verb, host)
            failed = {host: "broken" for host in batch.hosts if host in self.fleet.broken}
            self.state = finished(self.fleet, self.state, exit_code=2 if failed else 0, failed=failed)

    @rule()
    def killed_and_started_again(self) -> None:
        self.state = State.model_validate_json(self.state.model_dump_json())
        if self.state.batch:
            self.state = finished(self.fleet, self.state, exit_code=INTERRUPTED)

    def moves(self, verb: Verb, host: str) -> None:
        if host not in self.fleet.broken:
            self.fleet.moved(verb, host)

    @invariant()
    def each_host_has_one_wish_and_is_in_its_own_group(self) -> None:
        names = [request.host for request in self.state.wishes]
        assert len(names) == len(set(names))
        assert all(request.short or request.host.split("-")[0] == request.group for request in self.state.wishes)

    @invariant()
    def a_group_is_never_beyond_its_max(self) -> None:
        snapshot = self.fleet.inspect()
        for group in ("web", "batch"):
            bounds = node_groups.bounds(snapshot, group)
            assert node_groups.target(snapshot, self.state, group) <= bounds.max
            assert sum(host.name.startswith(group) for host in snapshot.cluster.workers) <= bounds.max

    @invariant()
    def what_works_is_never_below_min(self) -> None:
        assert sum(name.startswith("web") for name in self.fleet.working) >= 1

    @invariant()
    def what_works_was_asked_for(self) -> None:
        """Every worker is a running machine, or one that leaves, and in no group twice."""
        snapshot = self.fleet.inspect()
        instances = [each for group in ("web", "batch") for each in node_groups.instances(snapshot, self.state, group)]
        assert len({each.id for each in instances}) == len(instances)
        assert {each.host for each in instances if each.state == "running"} <= self.fleet.working

    def teardown(self) -> None:
        """In the end all comes true: with whole hosts nothing is left to do, and the sizes are those promised."""
        self.fleet.broken.clear()
        promised = {g: node_groups.target(self.fleet.inspect(), self.state, g) for g in ("web", "batch")}
        failed = {g: sum(bool(w.error) for w in self.state.wishes if w.group == g) for g in promised}
        self.killed_and_started_again()
        for _ in range(30):
            self.begin()
            self.finish()
        assert [request for request in self.state.wishes if not request.error] == []
        there = {g: sum(name.startswith(g) for name in self.fleet.working) for g in promised}
        assert there == {g: promised[g] - failed[g] for g in promised}


TestStory = Story.TestCase
TestStory.settings = settings(max_examples=40, stateful_step_count=20, deadline=None)
