"""How Services are forwarded is asked of nodes that live, and what a plan takes from it."""

from __future__ import annotations

import json
from threading import Event
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients import kube
from scaler.clients.ssh import SshResult
from scaler.errors import PreflightError
from scaler.model.network import Network
from scaler.nodes import networks
from scaler.workers.add import planning as add_node
from tests.fakes import session as sessions
from tests.fakes.context import hosts
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Host


def inspect(session: Any, **more: Any) -> networks.NetworkSnapshot:
    return networks.inspect(session, kube.inspect(session.kube), **more)


def test_the_mode_is_read_from_a_ready_node(tmp_path: Path) -> None:
    session = sessions.session(tmp_path, hosts("n1"))
    machine = session.fakes.ssh.machines["m1"]
    machine.proxy_mode = "ipvs"
    assert inspect(session).settings_to_inherit().inherited_variables == {
        "kube_proxy_mode": "ipvs",
        "kube_proxy_ipvs_scheduler": "rr",
    }
    machine.proxy_scheduler = "sh"
    assert inspect(session).settings_to_inherit().inherited_variables["kube_proxy_ipvs_scheduler"] == "sh"


def test_another_node_is_queried_if_a_master_does_not_answer(tmp_path: Path) -> None:
    session = sessions.session(tmp_path, hosts("n1"), workers=(sessions_host("w1", 2),))
    session.fakes.ssh.machines["m1"].unreachable = True
    session.fakes.ssh.machines["w1"].proxy_mode = "nftables"
    assert inspect(session).proxy.host == "w1"
    assert inspect(session, without=["w1"]).proxy.why == naming("m1", "SSH")


def test_a_node_that_hangs_is_not_waited_for(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    session = sessions.session(tmp_path, hosts("n1"), workers=(sessions_host("w1", 2),))
    session.fakes.ssh.machines["w1"].proxy_mode = "ipvs"
    hanging = Event()

    def hangs(machine: Host, argv: list[str], _: str) -> SshResult | None:
        if machine.name == "m1" and "running.read" in argv:
            hanging.wait()
        return None

    session.fakes.ssh.programs.append(hangs)
    monkeypatch.setattr(networks, "SECONDS", 2)
    try:
        assert inspect(session).proxy.host == "w1"
        monkeypatch.setattr(networks, "SECONDS", 0.05)
        assert inspect(session, without=["w1"]).proxy.why == naming("m1", "0.05 s")
        plan = add_node.prepare(session, hosts("n1"), keep_going=False, progress=lambda _: None).plan
    finally:
        hanging.set()
    assert not plan.empty


def test_where_no_node_answers_a_node_is_added_with_the_default_and_a_warning(tmp_path: Path) -> None:
    session = sessions.session(tmp_path, hosts("n1"))
    session.fakes.ssh.machines["m1"].unreachable = True
    plan = add_node.prepare(session, hosts("n1"), keep_going=False, progress=lambda _: None).plan
    assert plan.inherited_variables == {}
    assert naming("kube-proxy", "SSH", "iptables") in plan.warnings


def test_if_no_node_answers_the_network_shows_that_it_replaces_kube_proxy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    session = sessions.session(tmp_path, hosts("n1"))
    session.fakes.ssh.machines["m1"].unreachable = True
    monkeypatch.setattr(networks, "read_pod_network", lambda *_: Network(description="cilium", replaces_proxy=True))
    plan = add_node.prepare(session, hosts("n1"), keep_going=False, progress=lambda _: None).plan
    assert plan.inherited_variables == {"kube_proxy_mode": "none"}
    assert naming("kube-proxy", "SSH", "none") in plan.warnings


def test_nodes_without_a_kube_proxy_have_none(tmp_path: Path) -> None:
    session = sessions.session(tmp_path, hosts("n1"))
    session.fakes.ssh.machines["m1"].running.discard("kube-proxy.service")
    assert inspect(session).settings_to_inherit().inherited_variables == {"kube_proxy_mode": "none"}


@pytest.mark.parametrize(("configured", "follows"), [("nftables", {"kube_proxy_mode": "nftables"}), ("", {})])
def test_a_kube_proxy_that_keeps_exiting_is_reported_and_not_taken_for_none(
    tmp_path: Path, configured: str, follows: dict[str, str]
) -> None:
    session = sessions.session(tmp_path, hosts("n1"))
    answer = json.dumps({"components": {}, "certificates": {}, "proxy_mode": configured, "proxy_fails": True})
    session.fakes.ssh.programs.append(lambda _, argv, __: SshResult(0, answer, "") if "running.read" in argv else None)
    assert inspect(session).settings_to_inherit().inherited_variables == follows
    assert [
        text
        for text in (*inspect(session).warnings, inspect(session).proxy.why)
        if "kube-proxy.service fails" in str(text)
    ]


def test_the_plan_gives_a_new_node_what_the_old_ones_have(tmp_path: Path) -> None:
    session = sessions.session(tmp_path, hosts("n1"))
    session.fakes.ssh.machines["m1"].proxy_mode = "ipvs"
    plan = add_node.prepare(session, hosts("n1"), keep_going=False, progress=lambda _: None).plan
    assert plan.inherited_variables["kube_proxy_mode"] == "ipvs"


def test_an_inventory_with_another_mode_is_refused(tmp_path: Path) -> None:
    session = sessions.session(tmp_path, hosts("n1"), kube_proxy_mode="iptables")
    session.fakes.ssh.machines["m1"].proxy_mode = "ipvs"
    with pytest.raises(PreflightError, match=r"kube_proxy_mode .*iptables .*ipvs .*m1"):
        add_node.prepare(session, hosts("n1"), keep_going=False, progress=lambda _: None)


def sessions_host(name: str, number: int) -> Any:
    from tests.fakes.context import host  # noqa: PLC0415

    return host(name, number)
