"""The first master of a cluster passes preflight, too, though there is nothing yet to compare it with."""

from __future__ import annotations

import time
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, cast

import pytest

from scaler.clients.ssh import SshResult
from scaler.errors import PreflightError
from scaler.init import planning as init
from scaler.install.installer import choose
from scaler.nodes.join import preflight
from scaler.preflight import NEXT_STEP
from scaler.session.planning_state import PlanningState
from tests.messages import naming
from tests.unit.examples import M1, cluster, facts, host, settings

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.session.session import Session


def warnings(own: Sequence[str] = (), found: dict[str, Any] | None = None, **groups: Any) -> list[str]:
    """Return the warnings about new hosts on which ``found`` differs from a good host."""
    here = facts(addresses=("192.0.2.11", "192.0.2.51"), reach=(), time=time.time(), **(found or {}))
    ssh = SimpleNamespace(run=lambda *_, **__: SshResult(0, here.model_dump_json(), ""))
    known = cluster(workers=(), **groups)
    session = SimpleNamespace(
        cluster=known,
        ssh=ssh,
        installer=choose(known.settings),
        may_prepare=False,
        planning=PlanningState(),
    )
    return list(map(str, preflight.warnings_or_raise(init._run_preflight(cast("Session", session), own))))


def test_a_good_host_has_no_warning() -> None:
    assert warnings() == []


def test_a_kernel_without_the_modules_of_kube_proxys_mode_is_refused() -> None:
    ipvs = settings(kube_proxy_mode="ipvs")
    with pytest.raises(PreflightError, match=r"m1: .*no ip_vs") as refused:
        warnings(settings=ipvs, found={"modules": {"ip_vs": "absent"}})
    assert refused.value.hint == NEXT_STEP
    assert warnings(own=["m1"], settings=ipvs, found={"modules": {"ip_vs": "absent"}}) == []


def test_etcds_own_host_is_checked_for_what_etcd_needs() -> None:
    apart = {"masters": (M1,), "etcd": (host("e1", 51),)}
    assert warnings(**apart, found={"swaps": ("/swap",)}, own=["m1"]) == []
    with pytest.raises(PreflightError, match=r"e1: .*/etc/machine-id"):
        warnings(**apart, found={"machine_id": ""}, own=["m1"])


@pytest.mark.parametrize("routing", ["bgp-mesh", "bgp-reflector"])
def test_bgp_needs_bird_on_the_first_master(routing: str) -> None:
    bgp = settings(cni_routing=routing)
    with pytest.raises(PreflightError) as refused:
        warnings(settings=bgp, found={"programs": ("iptables", "conntrack")})
    assert refused.value.message == naming("--prepare", "bird2")
    assert warnings(settings=bgp, found={"programs": ("iptables", "conntrack", "bird", "birdc")}) == []


def test_a_module_of_the_networks_default_mode_is_a_warning() -> None:
    found = {"os_id": "ubuntu", "modules": facts().modules | {"vxlan": "absent"}}
    assert warnings(settings=settings(cni="flannel"), found=found) == [naming("vxlan", "--prepare")]


def test_priorities_that_prevent_a_failover_of_the_vip_are_refused() -> None:
    balancers = (host("lb1", 8), host("lb2", 9).model_copy(update={"variables": {"keepalived_priority": 90}}))
    with pytest.raises(PreflightError, match="150 on lb1 and 90 on lb2"):
        warnings(settings=settings(vip="192.0.2.10"), loadbalancers=balancers)
