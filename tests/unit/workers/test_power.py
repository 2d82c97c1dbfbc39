"""Hosts that are off join, and hosts that leave are shut down: a fake cluster, with BMCs by Redfish on loopback."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from typer.testing import CliRunner

from scaler.change import host_plans
from scaler.cli.main import app
from scaler.engine import history
from scaler.errors import AbortedError
from scaler.nodes.power.standby import POWER_OFF_HOSTS, RUN_PREFLIGHT
from scaler.nodes.power.volumes import OUT_OF_SERVICE
from tests.fakes.earlier_installation import ForeignHost
from tests.fakes.session import facts
from tests.messages import naming
from tests.unit.workers.powered import Site, killed, scaler, site, steps

if TYPE_CHECKING:
    from pathlib import Path

__all__ = ["site"]


def test_a_plan_has_the_boot_and_powers_nothing_on(site: Site) -> None:
    code, data = scaler("scale --workers +1 --plan")
    assert (code, steps(data)[:3]) == (0, ["hosts_powered_on", "preflight_passed", "nodes_registered"])
    assert site.on == {"n1", "w1"}


def test_scale_powers_on_only_the_hosts_that_it_needs(site: Site) -> None:
    code, data = scaler("scale --workers +2 --yes")
    assert (code, data["added"], site.on) == (0, ["s1", "s2"], {"n1", "w1", "s1", "s2"})


def test_a_running_host_is_taken_first_and_a_silent_one_last(site: Site) -> None:
    site.servers["s1"].running = True
    site.servers["s3"].switch(on=True)
    assert "hosts_powered_on" not in steps(scaler("scale --workers +1 --plan")[1])
    assert [host["name"] for host in scaler("scale --workers +3 --plan")[1]["plan"]["hosts"]] == ["s3", "s2", "s1"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("fault", "cause"), [({"boots": False}, "120 s"), ({"ignores": True}, "60 s"), ({"refuses": True}, "409")]
)
def test_a_host_that_does_not_boot_is_replaced_and_named(site: Site, fault: dict[str, bool], cause: str) -> None:
    vars(site.servers["s1"]).update(fault)
    code, data = scaler("scale --workers +2 --yes")
    assert (code, data["added"], data["failed"], data["passed_over"]) == (0, ["s2", "s3"], {}, {"s1": naming(cause)})
    assert naming("s1", "s3", cause) in data["warnings"]
    assert history.unfinished(history.runs("prod")) == []


@pytest.mark.long
def test_without_a_replacement_the_result_is_partial(site: Site) -> None:
    site.servers["s1"].boots = site.servers["s3"].boots = False
    code, data = scaler("scale --workers +2 --yes")
    assert (code, data["added"], list(data["failed"]), list(data["passed_over"])) == (2, ["s2"], ["s3"], ["s1"])


def test_a_host_that_fails_preflight_after_its_boot_does_not_join_and_is_shut_down(site: Site) -> None:
    site.live.fakes.ssh.machines["s1"].facts = facts(site.live.cluster.hosts()["s1"], swaps=["/dev/sda2"])
    code, data = scaler("add-node s1 --yes")
    assert (code, data["failed"], site.shut_down) == (9, {"s1": naming("swap")}, ["s1"])
    assert "s1" not in site.live.fakes.playbooks.hosts


def test_a_resumed_run_that_fails_shuts_down_what_the_first_one_powered_on(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patched:
        patched.setattr(RUN_PREFLIGHT, "apply", killed)
        assert scaler("add-node s1 --yes")[0] == AbortedError.exit_code
    site.live.fakes.playbooks.fails["worker_install.yml", "s1"] = "no space left"
    code, data = scaler("runs resume --yes")
    assert (code, data["left"], site.shut_down, site.servers["s1"].requests) == (9, {}, ["s1"], [True])


def test_a_running_host_whose_bmc_reports_off_is_neither_switched_nor_shut_down(site: Site) -> None:
    system = site.live.fakes.ssh.machines["s1"]
    system.unreachable, system.facts = False, facts(site.live.cluster.hosts()["s1"], swaps=["/dev/sda2"])
    assert scaler("add-node s1 --yes")[0] == 9
    assert (site.servers["s1"].requests, site.shut_down) == ([], [])


def test_a_failing_bmc_refuses_only_a_host_that_does_not_answer(site: Site) -> None:
    site.change("s1", power_password="wrong")
    code, data = scaler("add-node s1 --yes")
    assert (code, data["error"]) == (4, naming("s1", 401))
    site.servers["s1"].switch(on=True)
    code, data = scaler("add-node s1 --yes")
    assert (code, data["plan"]["warnings"]) == (0, [naming("not compared"), naming("s1", 401)])


@pytest.mark.parametrize(("standby_power", "shut_down"), [("off", ["n1"]), ("on", [])])
def test_a_removed_host_is_shut_down_over_ssh(site: Site, standby_power: str, shut_down: list[str]) -> None:
    site.change("n1", standby_power=standby_power)
    code, data = scaler("remove-node n1 --yes")
    assert (code, site.shut_down, site.servers["n1"].requests) == (0, shut_down, [])
    assert "n1" not in data["later"]


def test_a_removed_host_that_is_a_load_balancer_stays_on(site: Site) -> None:
    site.live.cluster = site.live.cluster.model_copy(update={"loadbalancers": site.live.cluster.workers[:1]})
    assert "hosts_powered_off" not in steps(scaler("remove-node n1 --plan")[1])


@pytest.mark.parametrize("fault", ["refuses the password", "reports off"])
def test_a_host_stays_on_if_its_bmc_could_not_power_it_on_again(site: Site, fault: str) -> None:
    if fault == "reports off":
        site.servers["n1"].running = False
    else:
        site.change("n1", power_password="wrong")
    code, data = scaler("remove-node n1 --yes")
    assert (code, data["removed"], data["later"], site.shut_down) == (2, ["n1"], {"n1": naming("BMC")}, [])


def test_a_bmc_that_reports_on_after_the_shutdown_is_named_and_never_forced(site: Site) -> None:
    site.servers["n1"].ignores = True
    code, data = scaler("remove-node n1 --yes")
    assert (code, data["later"], site.servers["n1"].requests) == (2, {"n1": naming("BMC", "120 s")}, [])


def test_a_run_that_ended_before_the_shutdown_is_resumed(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patched:
        patched.setattr(POWER_OFF_HOSTS, "apply", killed)
        assert scaler("remove-node n1 --yes")[0] == AbortedError.exit_code
    code, data = scaler("runs resume --yes")
    assert (code, steps(data), site.on) == (0, ["hosts_powered_off"], {"w1"})
    assert history.unfinished_findings("prod") == []


@pytest.mark.parametrize("bmc_reports", ["off", "on", "nothing"])
def test_volumes_of_a_lost_host_are_released_only_if_it_is_off(site: Site, bmc_reports: str) -> None:
    site.lose("n1", running=bmc_reports == "on")
    if bmc_reports == "nothing":
        site.change("n1", power_password="wrong")
    node = site.live.fakes.kube.of("Node")["n1"]
    code, data = scaler("remove-node n1 --dead --yes")
    released = (OUT_OF_SERVICE in node["spec"].get("taints", ()), "volumesInUse" not in node["status"])
    assert (code, released) == (0, (bmc_reports == "off",) * 2)
    assert (naming("n1", "BMC") in data["plan"]["warnings"]) == (bmc_reports != "off")


def test_volumes_stay_if_the_host_was_powered_on_after_the_plan(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    site.lose("n1", running=False)
    monkeypatch.setattr(host_plans, "check", lambda *_: vars(site.servers["n1"]).update(running=True))
    code, data = scaler("remove-node n1 --dead --yes")
    node = site.live.fakes.kube.of("Node")["n1"]
    assert (code, list(data["failed"])) == (9, ["n1"])
    assert (OUT_OF_SERVICE in node["spec"].get("taints", ()), "volumesInUse" in node["status"]) == (False, True)


def test_pool_list_counts_the_states_and_queries_no_bmc_of_a_ready_node(site: Site) -> None:
    for name in ("n1", "s3"):
        site.change(name, power_password="wrong")
    assert scaler("pool list")[1]["pools"][0]["power"] == {"on": 2, "off": 2, "unknown": 1}
    text = CliRunner().invoke(app, ["pool", "list", "--cluster", "prod"]).output
    assert (text, text) == (naming("2 on", "2 off", "1 unknown"), naming("s3", 401))


@pytest.mark.long
def test_the_files_of_a_host_that_was_off_are_moved_aside_after_its_boot(site: Site, tmp_path: Path) -> None:
    host = ForeignHost(tmp_path / "s1", site.live.fakes.ssh, "s1")
    code, data = scaler("add-node s1 --yes")
    assert (code, data["failed"]) == (9, {"s1": naming("--prepare")})
    assert (scaler("add-node s1 --prepare --yes")[0], host.tree()) == (0, {})
