"""What holds for every cloud: the whole command line against a server on loopback."""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING

import pytest

from scaler.cloud import providers
from scaler.cloud.retry import ATTEMPTS
from tests.servers.base import AFTER_WRITE
from tests.servers.tke import NATIVE, TkeServer

if TYPE_CHECKING:
    from tests.servers.rig import Rig

pytestmark = pytest.mark.cloud


def test_every_cloud_has_its_server() -> None:
    for kind in providers.kinds():
        assert importlib.import_module(f"tests.servers.{kind}").SERVER.kind == kind


def test_pools_are_listed_with_target_bounds_and_state(rig: Rig) -> None:
    rig.provider.add_pool("batch", 2)
    pools = {pool["name"]: pool for pool in rig.run("pool", "list")["data"]["pools"]}
    assert set(pools) == {"web", "batch"}
    assert (pools["web"]["target"], pools["web"]["actual"]) == (3, 3)
    # Some clouds have bounds only where an autoscaler resizes the pool.
    assert pools["web"]["max"] in {12, None}
    assert pools["web"]["state"] == "ready"


@pytest.mark.gate
def test_a_pool_grows_to_an_absolute_size_until_its_nodes_are_ready(rig: Rig) -> None:
    envelope = rig.run("scale", "--pool", "web", "--to", "5", "--yes")
    assert envelope["data"]["changed"] is True
    assert rig.sizes() == [5]
    assert len(rig.ready(rig.pools["web"])) == 5
    assert len(envelope["data"]["added"]) == 2
    assert set(envelope["data"]["added"]) < rig.ready(rig.pools["web"])


@pytest.mark.parametrize("server", ["tke"], indirect=True)
def test_a_second_change_is_refused_with_the_holder_of_the_lock(rig: Rig) -> None:
    rig.provider.fleet.seconds = 3600
    with rig.process("scale", "--pool", "web", "--to", "5", "--yes") as first:
        rig.until(rig.sizes)
        envelope = rig.run("scale", "--pool", "web", "--to", "6", "--yes", exit_code=6)
    assert str(first.pid) in envelope["error"]["message"]
    assert rig.sizes() == [5]


def test_a_plan_sends_no_write(rig: Rig) -> None:
    envelope = rig.run("scale", "--pool", "web", "--to", "5", "--plan")
    assert [step["step"] for step in envelope["data"]["plan"]["steps"]] == ["pool_sized", "pool_nodes_ready"]
    assert rig.sizes() == []


def test_verify_adds_smoke_tests_as_the_last_step(rig: Rig) -> None:
    def planned(*argv: str) -> list[str]:
        return [step["step"] for step in rig.run(*argv, "--verify", "--plan")["data"]["plan"]["steps"]]

    grown = planned("scale", "--pool", "web", "--to", "+2")
    assert grown == ["pool_sized", "pool_nodes_ready", "pool_nodes_verified"]
    # TKE copies only native pools.
    more = {"more": {"type": "Native", "native": NATIVE}} if rig.provider.kind == "tke" else {}
    rig.provider.add_pool("model", 0, **more)
    created = planned("pool", "create", "batch", "--like", "model", "--size", "2")
    assert created == ["pool_created", "pool_nodes_ready", "pool_nodes_verified"]
    assert rig.sizes() == []


def test_the_same_size_changes_nothing(rig: Rig) -> None:
    envelope = rig.run("scale", "--pool", "web", "--to", "3", "--yes")
    assert (envelope["data"]["changed"], rig.sizes()) == (False, [])


def test_a_relative_size_is_sent_as_an_absolute_size(rig: Rig) -> None:
    rig.run("scale", "--pool", "web", "--to", "+2", "--yes")
    assert rig.sizes() == [5]


@pytest.mark.gate
def test_shrinking_drains_and_terminates_machines_by_id(rig: Rig) -> None:
    rig.run("scale", "--pool", "web", "--to", "-2", "--yes")
    assert len(rig.terminated()) == 2
    assert (rig.pools["web"].target, len(rig.ready(rig.pools["web"]))) == (1, 1)


def test_provider_picks_sends_only_a_size(rig: Rig) -> None:
    rig.run("scale", "--pool", "web", "--to", "1", "--provider-picks", "--yes")
    assert rig.sizes() == [1]
    assert rig.provider.requests(*rig.provider.removals) == []


def test_a_size_above_max_is_refused(rig: Rig) -> None:
    # Some clouds have bounds only where an autoscaler resizes the pool.
    rig.pools["web"].autoscaled = True
    envelope = rig.run("scale", "--pool", "web", "--to", "13", "--autoscaler", "keep", "--yes", exit_code=5)
    assert "max 12" in envelope["error"]["message"]
    assert rig.sizes() == []


def test_a_size_equal_to_max_is_allowed(rig: Rig) -> None:
    rig.run("scale", "--pool", "web", "--to", "12", "--yes")
    assert len(rig.ready(rig.pools["web"])) == 12


def test_an_autoscaled_pool_is_changed_only_with_the_autoscaler_option(rig: Rig) -> None:
    rig.pools["web"].autoscaled = True
    if rig.provider.kind == "eks":
        # Its API does not report whether the Cluster Autoscaler runs; the status in the cluster does.
        rig.api.nodes.autoscaled("eks-web-7ac1b2c3-0000-1111-2222-333344445555")
    rig.run("scale", "--pool", "web", "--to", "5", "--yes", exit_code=5)
    rig.run("remove-node", min(rig.ready(rig.pools["web"])), "--yes", exit_code=5)
    assert rig.sizes() == []
    assert rig.provider.requests(*rig.provider.removals) == []
    envelope = rig.run("scale", "--pool", "web", "--to", "5", "--autoscaler", "keep", "--yes")
    assert (len(rig.ready(rig.pools["web"])), rig.pools["web"].min, rig.pools["web"].max) == (5, 0, 12)
    (warning,) = envelope["data"]["plan"]["warnings"]
    assert "may change the size again" in warning


def test_an_autoscaler_is_disabled_or_pinned_whether_a_pool_grows_or_shrinks(rig: Rig) -> None:
    web = rig.pools["web"]
    web.autoscaled = True
    if rig.provider.kind == "eks":
        # It has none of its own that could be switched: that is said, and nothing else is done.
        for word in ("disable", "pin"):
            envelope = rig.run("scale", "--pool", "web", "--to", "5", "--autoscaler", word, "--yes", exit_code=20)
            assert "scaler scale --pool web --min" in envelope["error"]["hint"]
        assert rig.sizes() == []
        return
    rig.run("scale", "--pool", "web", "--to", "5", "--autoscaler", "disable", "--yes")
    assert (web.autoscaled, web.target) == (False, 5)
    web.autoscaled, web.min, web.max = True, 1, 12
    # A server may return the settings that it was sent last.
    web.more.pop("autoscaling", None)
    rig.run("scale", "--pool", "web", "--to", "4", "--autoscaler", "pin", "--yes")
    assert (web.autoscaled, web.min, web.max, web.target) == (True, 4, 4, 4)
    assert len(rig.ready(web)) == 4


def test_an_autoscaler_that_is_off_is_not_pinned(rig: Rig) -> None:
    envelope = rig.run("scale", "--pool", "web", "--to", "13", "--autoscaler", "pin", "--yes", exit_code=_refused(rig))
    assert "--autoscaler pin" in envelope["error"]["message"]
    assert rig.sizes() == []


def _refused(rig: Rig) -> int:
    """Return how a pool ends that is to be pinned and has no autoscaler; EKS has none at all."""
    return 20 if rig.provider.kind == "eks" else 3


def test_reports_a_conflict_with_the_clouds_code(rig: Rig) -> None:
    rig.provider.faults.set("conflict", 9)
    envelope = rig.run("scale", "--pool", "web", "--to", "5", "--yes", exit_code=15)
    assert envelope["error"]["kind"] == "conflict"
    assert envelope["error"]["message"].endswith(")")


def test_an_exceeded_quota_is_reported_and_not_repeated(rig: Rig) -> None:
    rig.provider.faults.set("quota", 9)
    envelope = rig.run("scale", "--pool", "web", "--to", "5", "--yes", exit_code=16)
    assert envelope["error"]["kind"] == "quota"
    assert rig.sizes() == [5]


def test_reports_a_partial_resize_with_the_reason(rig: Rig) -> None:
    rig.provider.faults.sold_out = 3
    envelope = rig.run("scale", "--pool", "web", "--to", "10", "--yes", exit_code=2)
    assert "requested 10, got 7" in envelope["error"]["message"]
    assert "sold out" in envelope["error"]["message"]


def test_pool_show_says_why_machines_never_became_nodes(rig: Rig) -> None:
    rig.provider.faults.sold_out = 3
    rig.run("scale", "--pool", "web", "--to", "10", "--yes", exit_code=2)
    assert "sold out" in str(rig.run("pool", "show", "web")["data"])


def test_a_rollback_lowers_the_size_to_the_machines_that_started(rig: Rig) -> None:
    rig.provider.faults.sold_out = 3
    rig.run("scale", "--pool", "web", "--to", "10", "--rollback", "--yes", exit_code=2)
    assert rig.sizes() == [10, 7]


def test_a_rollback_restores_the_size_if_no_machine_started(rig: Rig) -> None:
    rig.provider.faults.sold_out = 2
    envelope = rig.run("scale", "--pool", "web", "--to", "5", "--rollback", "--yes", exit_code=17)
    assert "sold out" in envelope["error"]["message"]
    assert rig.sizes() == [5, 3]


def test_a_run_that_timed_out_is_resumed(rig: Rig) -> None:
    rig.time_out_a_run()
    envelope = rig.resume()
    assert envelope["data"]["changed"] is True
    assert rig.sizes() == [5]


def test_another_machine_resumes_a_run_without_a_second_request(rig: Rig) -> None:
    rig.time_out_a_run()
    rig.environment["SCALER_STATE_DIR"] = str(rig.home / "another-controller")
    assert rig.resume()["data"]["changed"] is True
    assert rig.sizes() == [5]


def test_refuses_to_resume_if_the_pool_was_resized_since(rig: Rig) -> None:
    rig.time_out_a_run()
    rig.provider.fleet.finish_all()
    rig.provider.fleet.seconds = 0.1
    mine = rig.environment["SCALER_STATE_DIR"]
    rig.environment["SCALER_STATE_DIR"] = str(rig.home / "another-controller")
    rig.run("scale", "--pool", "web", "--to", "8", "--yes")
    # As if an older release had done that.
    rig.api.nodes.clear_journals()
    rig.environment["SCALER_STATE_DIR"] = mine
    envelope = rig.run("runs", "resume", "--yes", exit_code=15)
    assert "now it has 8" in envelope["error"]["message"]
    assert rig.sizes() == [5, 8]


def test_a_throttled_write_is_repeated(rig: Rig) -> None:
    rig.provider.faults.set("throttle", 2)
    rig.run("scale", "--pool", "web", "--to", "5", "--yes")
    assert rig.sizes() == [5, 5, 5]


def test_gives_up_on_a_write_that_stays_throttled(rig: Rig) -> None:
    rig.environment["SCALER_POLL_SECONDS"] = "0.001"
    rig.provider.faults.set("throttle", 99)
    rig.run("scale", "--pool", "web", "--to", "5", "--yes", exit_code=18)
    assert len(rig.sizes()) == 5


@pytest.mark.parametrize("fault", ["throttle", "broken"])
def test_a_wait_outlasts_the_retries_of_single_requests(rig: Rig, fault: str) -> None:
    rig.environment["SCALER_POLL_SECONDS"] = "0.001"
    rig.provider.faults.set(fault, 2 * ATTEMPTS, AFTER_WRITE)
    assert len(rig.run("scale", "--pool", "web", "--to", "5", "--rollback", "--yes")["data"]["added"]) == 2
    assert rig.sizes() == [5]
    assert not rig.provider.faults.take(fault, [AFTER_WRITE])


def test_reads_the_result_after_a_lost_response_and_does_not_repeat_the_request(rig: Rig) -> None:
    rig.provider.faults.set("cut")
    rig.run("scale", "--pool", "web", "--to", "5", "--yes")
    assert rig.sizes() == [5]
    assert len(rig.ready(rig.pools["web"])) == 5


def test_a_request_that_was_lost_is_sent_again(rig: Rig) -> None:
    rig.provider.faults.set("cut_before")
    rig.run("scale", "--pool", "web", "--to", "5", "--yes")
    assert rig.sizes() == [5, 5]


def test_a_removal_is_not_repeated_after_a_lost_response(rig: Rig) -> None:
    rig.provider.faults.set("cut")
    rig.run("remove-node", *sorted(rig.ready(rig.pools["web"]))[:1], "--yes")
    assert len(rig.provider.requests(*rig.provider.removals)) == 1
    assert rig.pools["web"].target == 2


def test_a_lost_removal_is_reported_and_not_repeated(rig: Rig) -> None:
    rig.provider.faults.set("cut_before")
    envelope = rig.run("remove-node", *sorted(rig.ready(rig.pools["web"]))[:1], "--yes", exit_code=19)
    assert envelope["error"]["kind"] == "ambiguous"
    assert len(rig.provider.requests(*rig.provider.removals)) == 1
    # Its machine may be terminating, so no pod may be scheduled there.
    assert rig.api.nodes.cordoned() == set(envelope["data"]["left"])
    assert rig.api.nodes.cordoned()


def test_a_killed_run_is_resumed_without_a_second_request(rig: Rig) -> None:
    rig.provider.fleet.seconds = 3600
    with rig.process("scale", "--pool", "web", "--to", "+2", "--yes"):
        rig.until(rig.sizes)
    runs = rig.run("runs", "list", "--unfinished")["data"]["runs"]
    assert [(run["change"], run["status"]) for run in runs] == [("scale", "interrupted")]
    rig.resume()
    assert rig.sizes() == [5]
    assert len(rig.ready(rig.pools["web"])) == 5
    assert rig.run("runs", "list", "--unfinished")["data"]["runs"] == []


def test_every_page_is_read(rig: Rig) -> None:
    rig.provider.fleet.joins = False
    rig.provider.add_pool("big", 320)
    data = rig.run("pool", "show", "big")["data"]
    assert len({each["id"] for each in data["instances"]}) == 320


def test_given_nodes_leave_and_no_others(rig: Rig) -> None:
    pool = rig.pools["web"]
    leaving = pool.machines[1]
    rig.run("remove-node", leaving.node, "--yes")
    assert rig.terminated() == [leaving.id]
    assert leaving.node not in rig.ready(pool)
    assert (pool.target, len(rig.ready(pool))) == (2, 2)


def test_removing_an_unknown_node_is_refused(rig: Rig) -> None:
    envelope = rig.run("remove-node", "web-9999", "--yes", exit_code=4)
    assert [each["cause"] for each in envelope["findings"]] == ["unknown-name"]


def test_masters_are_added_once_and_only_where_the_customer_owns_them(rig: Rig) -> None:
    new = ("ins-00000a01", "ins-00000a02")
    server = rig.provider
    if not isinstance(server, TkeServer):
        envelope = rig.run("add-master", *new, "--yes", exit_code=20)
        assert "adding masters is not offered by this provider" in envelope["error"]["message"]
        return
    server.cluster_type = "INDEPENDENT_CLUSTER"
    server.add_master("ins-00000a00")
    server.faults.set("cut")
    rig.run("add-master", *new, "--yes", exit_code=19)
    assert rig.run("runs", "resume", "--yes")["data"]["changed"] is True
    assert len(server.requests("ScaleOutClusterMaster")) == 1
    assert [machine.id for machine in server.masters] == ["ins-00000a00", *new]


def test_wrong_credentials_are_a_credentials_error(rig: Rig) -> None:
    rig.environment |= rig.provider.wrong_credentials()
    envelope = rig.run("pool", "list", exit_code=14)
    assert envelope["error"]["kind"] == "credentials"


def test_the_status_shows_pools_and_nodes(rig: Rig) -> None:
    data = rig.run("status")["data"]
    assert [(pool["name"], pool["target"], pool["ready"]) for pool in data["pools"]] == [("web", 3, 3)]
    rig.api.nodes.remove(rig.pools["web"].machines[0].node)
    data = rig.run("status", exit_code=4)["data"]
    assert "2 of 3" in data["problems"][0]["message"]


def test_setting_limits_keeps_the_size(rig: Rig) -> None:
    rig.run("pool", "autoscale", "web", "--min", "2", "--max", "20", "--yes")
    assert (rig.pools["web"].min, rig.pools["web"].max, rig.pools["web"].target) == (2, 20, 3)


def test_disabling_the_autoscaler_twice_changes_it_once(rig: Rig) -> None:
    rig.pools["web"].autoscaled = True
    off = ("pool", "autoscale", "web", "--off", "--yes")
    if rig.provider.kind == "eks":
        rig.run(*off, exit_code=20)
        return
    assert rig.run(*off)["data"]["changed"] is True
    assert (rig.pools["web"].autoscaled, rig.pools["web"].target) == (False, 3)
    # Most clouds have no bounds now that could be compared with what was requested.
    assert rig.run(*off)["data"]["changed"] is False


def test_copies_a_pool_with_a_size_outside_its_limits(rig: Rig) -> None:
    more = {"more": {"type": "Native", "native": NATIVE}} if rig.provider.kind == "tke" else {}
    rig.provider.add_pool("model", 3, min=3, max=12, autoscaled=True, **more)
    rig.run("pool", "create", "batch", "--like", "model", "--size", "2", "--yes")
    (created,) = [pool for pool in rig.provider.fleet.pools.values() if pool.name == "batch"]
    assert (created.target, len(rig.ready(created))) == (2, 2)
    assert created.min <= 2


def test_uncordons_the_nodes_if_the_cloud_refuses_to_delete_their_pool(rig: Rig) -> None:
    batch = rig.provider.add_pool("batch", 2)
    rig.provider.faults.set("conflict", 9)
    envelope = rig.run("pool", "delete", "batch", "--yes", exit_code=15)
    assert envelope["error"]["kind"] == "conflict"
    assert (len(rig.ready(batch)), rig.api.nodes.cordoned()) == (2, set())


def test_drains_and_deletes_a_pool_but_not_the_last(rig: Rig) -> None:
    rig.run("pool", "delete", "web", "--yes", exit_code=5)
    rig.provider.add_pool("batch", 2)
    rig.run("pool", "delete", "batch", "--yes")
    assert [pool.name for pool in rig.provider.fleet.pools.values()] == ["web"]
