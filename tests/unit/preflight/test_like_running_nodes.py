"""Preflight that depends on how the cluster's nodes are set up: their resolvConf, routes and IP families."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.kube import nodes
from scaler.clients.ssh import SshResult
from scaler.model.network import Network
from scaler.model.worker_model import placeholder
from scaler.nodes.join import preflight
from scaler.preflight import examine, probe
from tests.fakes.context import hosts
from tests.fakes.session import session
from tests.messages import naming
from tests.unit.examples import N1, cluster, settings, state
from tests.unit.preflight.subjects import DUAL, adopted, subject, with_kubelet_config

if TYPE_CHECKING:
    from pathlib import Path

RESOLVED = "/run/systemd/resolve/resolv.conf"


def messages(check: str, **changes: Any) -> list[str]:
    return [each.advice for each in examine(subject(**changes)) if each.check == check]


@pytest.mark.parametrize(
    "kubelet",
    [
        adopted(f"resolvConf: {RESOLVED}", "# --resolv-conf=/old"),
        adopted("resolvConf: /etc/resolv.conf", f"ExecStart=/bin/kubelet \\\n --resolv-conf={RESOLVED} \\\n --v=2"),
        with_kubelet_config(resolvConf=RESOLVED),
        {"host": N1.model_copy(update={"variables": {"kubelet_resolv_conf": RESOLVED}})},
    ],
)
def test_the_kubelets_own_resolv_conf_is_required(kubelet: dict[str, Any]) -> None:
    new = subject(**kubelet)
    assert RESOLVED in probe.request(new.cluster, new.host, "workers", b"", (), new.model, ())["files"]
    assert messages("kernel", **kubelet) == [naming(RESOLVED)]
    assert messages("kernel", **kubelet, files=(RESOLVED,), resolv_conf=False) == []


@pytest.mark.parametrize(
    "kubelet", [adopted('resolvConf: ""'), adopted("resolvConf: /run/own", "ExecStartPre=/bin/ln -sf /a \\\n /run/own")]
)
def test_a_resolv_conf_that_is_empty_or_that_a_unit_creates_is_not_required(kubelet: dict[str, Any]) -> None:
    assert messages("kernel", **kubelet, resolv_conf=False) == []


@pytest.mark.parametrize(
    ("route", "on_nodes", "warning"),
    [
        ("10.244.17.0/24", "10.244.17.0/24 dev docker0 proto kernel scope link src 10.244.17.1 linkdown", True),
        ("10.96.0.0/24", "10.96.0.0/24 via 10.0.0.254 dev eth0", True),
        ("10.244.17.0/24", "10.244.18.0/24 dev docker0", False),
        ("10.244.17.0/26", "10.244.17.0/26 via 10.0.0.2 dev eth0", False),
        ("10.244.17.0/26", "10.244.17.0/26 via 10.244.17.0 dev vxlan.calico onlink", False),
        ("10.244.101.0/24", "10.244.101.0/24 dev mynet0", False),
    ],
)
def test_an_overlap_that_running_nodes_share_is_a_warning_unless_it_leads_to_pods(
    tmp_path: Path, route: str, on_nodes: str, *, warning: bool
) -> None:
    live = session(tmp_path, hosts("n1"))
    live.fakes.ssh.machines["n1"].facts["routes"] = [route]
    live.fakes.ssh.programs.append(lambda _, argv, __: SshResult(0, on_nodes, "") if argv[0] == "ip" else None)
    findings = preflight.inspect(live, hosts("n1"), state(*nodes(live.kube)), ca=b"", endpoints=())
    assert [not each.fails for each in findings if each.check == "routes"] == [warning]


@pytest.mark.parametrize("inventory", [{"cluster": DUAL}, {}], ids=["pairs", "only IPv4"])
def test_a_dual_stack_host_has_no_finding(inventory: dict[str, Any]) -> None:
    link = {"name": "eth0", "mtu": 1500, "addresses": [f"{N1.address}/24", "fd00:1::31/64"]}
    facts: dict[str, Any] = {"addresses": (N1.address, "fd00:1::31"), "links": [link], "routes": ("fd00:1::/64",)}
    assert examine(subject(network=Network(cidrs=DUAL.settings.pod_networks), **facts, **inventory)) == []


def test_missing_ipv6_is_a_warning_if_the_nodes_files_need_no_address() -> None:
    assert [each.fails for each in examine(subject(cluster=DUAL, **adopted(""))) if each.check == "ipv6"] == [False]


@pytest.mark.parametrize(
    ("becomes", "reserves", "refused"),
    [("masters", True, True), ("workers", True, False), ("masters", False, False)],
)
def test_a_host_needs_more_memory_than_it_will_reserve(becomes: str, *, reserves: bool, refused: bool) -> None:
    host = subject(
        memory_bytes=1500 << 20, becomes=becomes, cluster=cluster(settings=settings(reserve_resources=reserves))
    )
    assert [each.message for each in examine(host) if each.check == "memory"] == [naming("1500Mi", "1636Mi")] * refused


def test_networkd_is_named_only_where_nothing_restores_the_routes() -> None:
    with_routes = adopted("", f"ExecStart=ip route add {placeholder('peer_cidr')} via {placeholder('peer_ip')}")
    assert messages("networkd", networkd_deletes_routes=True, **with_routes) == [naming("/etc/systemd/networkd.conf.d")]
    assert messages("networkd", **with_routes) == messages("networkd", networkd_deletes_routes=True) == []
