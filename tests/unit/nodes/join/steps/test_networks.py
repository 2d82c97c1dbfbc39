"""The steps of a network that has an API of its own, and the recipes that have them."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.control_plane.add import recipe as add_master
from scaler.control_plane.remove import recipe as remove_master
from scaler.init import recipe as init
from scaler.model.findings import Finding, later_of
from scaler.model.plans.plan import InheritedSettings, NodeEntries
from scaler.network import cni
from scaler.network.cni import CniClients, Lacking
from scaler.nodes.join.steps import network
from scaler.nodes.join.steps.entries import REMOVE_ENTRIES
from scaler.nodes.join.steps.network import LEAVE_NETWORK
from scaler.nodes.leave.reset_hosts import RESET_HOSTS
from scaler.workers.add import recipe as add_node
from scaler.workers.remove import recipe as remove_node
from tests.fakes.context import Fakes, hosts
from tests.messages import causes
from tests.unit.examples import M1, N1, cluster, node, state

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from pathlib import Path

    from scaler.model.inventory import Host


class Own(cni.Plain):
    """A network that reports a node as ready after some probes, and keeps objects of removed nodes."""

    def __init__(self) -> None:
        self.looks: list[dict[str, Lacking]] = []
        self.joined: list[str] = []
        self.refused: dict[str, str] = {}
        self.kept: dict[str, Finding] = {}

    def join(self, clients: CniClients, hosts: Sequence[Host]) -> dict[str, str]:
        del clients
        self.joined += [host.name for host in hosts]
        return self.refused

    def lacking(self, clients: CniClients, hosts: Sequence[Host]) -> Mapping[str, Lacking]:
        del clients, hosts
        return self.looks.pop(0) if len(self.looks) > 1 else self.looks[0]

    def unjoin(self, clients: CniClients, host: Host) -> None:
        del clients
        self.joined.remove(host.name)

    def leave(self, clients: CniClients, hosts: Sequence[Host]) -> dict[str, Finding]:
        del clients, hosts
        return self.kept


@pytest.fixture
def own(monkeypatch: pytest.MonkeyPatch) -> Own:
    driver = Own()
    monkeypatch.setattr(cni, "driver_for", lambda _: driver)
    return driver


def test_a_node_is_waited_for_until_nothing_is_lacking(tmp_path: Path, own: Own) -> None:
    fakes = Fakes(tmp_path, hosts("n1", "n2"))
    own.looks = [{"n1": Lacking("it is late")}, {"n1": Lacking("it is late")}, {}]
    assert network.JOIN_NETWORK.apply(fakes.context, fakes.hosts) == {}
    assert own.joined == ["n1", "n2"]


def test_a_node_that_is_never_ready_fails_alone_with_its_reason(tmp_path: Path, own: Own) -> None:
    fakes = Fakes(tmp_path, hosts("n1", "n2"))
    own.looks = [{"n1": Lacking("no pod runs there")}]
    assert network.JOIN_NETWORK.apply(fakes.context, fakes.hosts) == {
        "n1": "timed out after 60 s (timeout_factor=1): no pod runs there"
    }


def test_a_fault_of_another_node_is_reported_and_fails_no_host(tmp_path: Path, own: Own) -> None:
    fakes = Fakes(tmp_path, hosts("n1"))
    own.looks = [{"n1": Lacking("no route to w1", fatal=False)}]
    begun = fakes.clock.monotonic()
    assert network.JOIN_NETWORK.apply(fakes.context, fakes.hosts) == {}
    assert 20 <= fakes.clock.monotonic() - begun < 25
    assert causes(fakes.context.findings) == ["action: cni-peer-fault"]


def test_a_node_whose_objects_cannot_be_created_is_not_waited_for(tmp_path: Path, own: Own) -> None:
    fakes = Fakes(tmp_path, hosts("n1"))
    own.refused, own.looks = {"n1": "no such kind"}, [{}]
    assert network.JOIN_NETWORK.apply(fakes.context, fakes.hosts) == {"n1": "no such kind"}


def test_undo_deletes_the_created_objects(tmp_path: Path, own: Own) -> None:
    fakes = Fakes(tmp_path, hosts("n1"))
    own.looks = [{}]
    network.JOIN_NETWORK.apply(fakes.context, fakes.hosts)
    network.JOIN_NETWORK.undo(fakes.context, fakes.hosts[0])
    assert own.joined == []


def test_objects_that_stay_of_a_removed_node_are_reported_at_the_end(tmp_path: Path, own: Own) -> None:
    fakes = Fakes(tmp_path, hosts("n1"))
    fakes.context.postpone("n1", Finding.unmet("lost", "it is dead"))
    own.kept = {"n1": Finding.action("left", "a block stays", fix="")}
    assert network.LEAVE_NETWORK.apply(fakes.context, fakes.hosts) == {}
    assert later_of(fakes.context.findings)["n1"] == "it is dead; a block stays"


WORKING = InheritedSettings(needs_join_step=True, inherited_variables={"kube_proxy_mode": "ipvs"})


def test_the_cnis_step_precedes_the_smoke_tests_if_it_has_work() -> None:
    plan = add_node.plan(cluster(), state(node("m1", "192.0.2.11")), [N1], existing=WORKING)
    names = [spec.step for spec in plan.steps]
    assert names[names.index("network_joined") - 1 :][:3] == ["kubelet_joined", "network_joined", "join_verified"]
    assert plan.inherited_variables == {"kube_proxy_mode": "ipvs"}
    assert "network_joined" not in [s.step for s in add_node.plan(cluster(), state(), [N1]).steps]
    there = [s.step for s in init.plan(cluster(), network=True).steps]
    assert there.index("network_joined") < there.index("join_verified")


def test_a_masters_node_joins_the_network_too() -> None:
    host_states = {"n1": add_master.MasterState.NEW}
    more = {"voters": ["m1", "m2", "m3"], "allow_even": True}
    plan = add_master.plan(cluster(), state(), [N1], host_states, existing=WORKING, **more)  # type: ignore[arg-type]
    assert "network_joined" in [spec.step for spec in plan.steps]
    assert plan.inherited_variables == {"kube_proxy_mode": "ipvs"}


def test_the_network_forgets_a_node_once_nothing_of_it_runs() -> None:
    assert remove_node.reset_steps(None, network=True) == (RESET_HOSTS, LEAVE_NETWORK)
    assert remove_node.reset_steps(None, network=False) == (RESET_HOSTS,)
    assert remove_node.reset_steps(NodeEntries(), network=True) == (RESET_HOSTS, REMOVE_ENTRIES, LEAVE_NETWORK)
    for dead in (True, False):
        going = remove_master.Removal((M1,), frozenset({"m1"}), 3, dead=dead, network=True)
        names = [spec.step for spec in remove_master.steps(cluster(), going)]
        assert names[names.index("hosts_wiped") + 1] == "network_left"
