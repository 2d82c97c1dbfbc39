"""Preflight judges real rules of iptables and nftables as the kernel does, and its commands cure a refusal."""

from __future__ import annotations

import shlex
import subprocess
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest

from scaler.clients.ssh import host_script
from scaler.model.facts import Firewall
from scaler.preflight import HostFinding, examine
from tests.namespaces import NEEDS_NAMESPACES, Namespace, namespace
from tests.unit.examples import N1, cluster, settings
from tests.unit.preflight.subjects import CALICO, subject

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = [pytest.mark.long, NEEDS_NAMESPACES]

MASTER, POD, CONTAINER = "192.0.2.11", "10.244.1.2", "ab" * 32
LINK = {"name": "eth0", "mtu": 1500, "addresses": [f"{N1.address}/24"]}
WITHOUT_PROXY = cluster(settings=settings(kube_proxy_mode="none"))


class Site(NamedTuple):
    host: Namespace
    master: Namespace
    pod: Namespace


@pytest.fixture
def host() -> Iterator[Namespace]:
    with namespace() as created:
        yield created


@pytest.fixture
def site(host: Namespace) -> Iterator[Site]:
    with namespace() as master, namespace() as pod:
        host.link("eth0", f"{N1.address}/24", master, f"{MASTER}/24")
        host.link("cni0", "10.244.1.1/24", pod, f"{POD}/24")
        host.run("echo 1 > /proc/sys/net/ipv4/ip_forward")
        yield Site(host, master, pod)


def refusals(host: Namespace, ssh: Any = None, **changes: Any) -> list[HostFinding]:
    found = host_script.read(ssh or host.ssh(), N1, "network.packet_filter.read", {}, Firewall, failed="no rules")
    findings = examine(subject(firewall=found, links=[LINK], programs=("iptables", "nft"), **changes))
    return [each for each in findings if each.fails and each.check in {"firewall", "nftables", "nat_rules"}]


def cure(host: Namespace, ssh: Any = None, **changes: Any) -> str:
    """Run the commands of the refusals, of which none may remain; return their messages."""
    found = refusals(host, ssh, **changes)
    for each in found:
        host.run(each.fix)
    assert refusals(host, ssh, **changes) == []
    return "\n".join(each.message for each in found)


def load(host: Namespace, hook: str, rules: str) -> None:
    table = f"""table inet site {{
        set masters {{ type ipv4_addr; flags interval; elements = {{ 192.0.2.8-192.0.2.15 comment "a" }}; }}
        set pairs {{ type ipv4_addr . inet_service; elements = {{ {MASTER} . 10250 }}; }}
        set empty {{ type ipv4_addr; }}
        chain allow {{ tcp dport 10250 accept; }}
        chain nothing {{ return; accept; }}
        chain main {{ type filter hook {hook} priority 0; policy drop;
            ct state vmap {{ established : accept, related : accept, invalid : drop }}; iif lo accept; {rules};
        }}
    }}"""
    host.run(f"nft {shlex.quote(table)}")


INPUT = {
    "tcp dport 22 accept; icmp type echo-request accept; meta l4proto { icmp, ipv6-icmp } accept": False,
    "tcp dport { 22, 10000-10300 } counter log accept": True,
    "udp dport 10250 accept; ip6 saddr ::/0 accept; meta nfproto ipv6 accept": False,
    "ip saddr 192.0.2.0/24 accept": True,
    "ip saddr != 192.0.2.0/24 accept; ip saddr @empty accept; tcp sport 443 accept": False,
    "ip saddr @masters ct state new limit rate 9/second accept": True,
    "ip saddr . tcp dport @pairs accept": True,
    "ip saddr . tcp dport { 192.0.2.11 . 22 } accept": False,
    'iifname "eth*" accept': True,
    'iifname "wg0" accept; ct status dnat accept; pkttype broadcast accept': False,
    "jump nothing; jump allow": True,
    "goto nothing; accept": False,
    "tcp dport vmap { 22 : drop, 10250 : jump allow }": True,
    "iifname vmap { eth0 : jump nothing, eth1 : accept }": False,
    "th dport > 1024 reject; accept": False,
    "tcp flags & (fin|syn|rst|ack) != syn drop; limit rate over 99/second drop; accept": True,
}
FORWARD = {
    "counter": False,
    "iifname docker0 accept; oifname docker0 accept; ip saddr 172.17.0.0/16 accept": False,
    "ip daddr 10.244.0.0/16 accept": False,
    "ip saddr 10.0.0.0/8 accept; ip daddr 10.0.0.0/8 accept": True,
    "iifname cni0 accept; oifname cni0 accept": True,
}


@pytest.mark.parametrize("rules", INPUT)
def test_an_input_chain_is_refused_if_the_kernel_drops_connections_to_the_kubelet(site: Site, rules: str) -> None:
    load(site.host, "input", rules)
    assert site.master.reaches(site.host, N1.address, 10250) == INPUT[rules]
    refusal = "nftables drops connections to port 10250/tcp in chain inet site main"
    assert cure(site.host) == ("" if INPUT[rules] else refusal)
    assert site.master.reaches(site.host, N1.address, 10250)


@pytest.mark.parametrize("rules", FORWARD)
def test_a_forward_chain_is_refused_if_the_kernel_drops_the_packets_of_pods(site: Site, rules: str) -> None:
    load(site.host, "forward", rules)
    assert site.pod.reaches(site.master, MASTER, 6443) == FORWARD[rules]
    assert bool(cure(site.host, cluster=CALICO)) != FORWARD[rules]
    assert site.pod.reaches(site.master, MASTER, 6443)


def test_the_command_also_admits_a_master_that_connects_from_a_second_address(site: Site) -> None:
    site.master.run("ip address add 192.0.2.200/32 dev eth0; ip route replace 192.0.2.0/24 dev eth0 src 192.0.2.200")
    load(site.host, "input", "tcp dport 22 accept")
    assert cure(site.host)
    assert site.master.reaches(site.host, N1.address, 10250)


def test_a_master_needs_the_ports_of_its_components_and_loopback(host: Namespace) -> None:
    host.run("nft 'table ip site { chain in { type filter hook input priority 0; policy drop; }; }'")
    messages = cure(host, becomes="masters")
    assert all(word in messages for word in ("6443/tcp", "2379/tcp", "2380/tcp", "10250/tcp", "loopback"))


def test_iptables_must_admit_the_ports_of_etcd_also_after_a_boot(host: Namespace, tmp_path: Path) -> None:
    saved, wants = tmp_path / "rules.v4", tmp_path / "multi-user.target.wants"
    wants.mkdir()
    (wants / "netfilter-persistent.service").touch()
    host.run(f"iptables -P INPUT DROP; iptables-save > {saved}")
    ssh = host.ssh({"/etc/iptables/rules.v4": str(saved), "/etc/systemd/system/*.wants/": f"{wants}/"})
    assert cure(host, ssh, becomes="etcd").count("drops connections of the cluster to port 2380") == 2
    host.run(f"iptables-restore {saved}")
    assert refusals(host, becomes="etcd") == []


def test_a_dormant_table_drops_nothing(host: Namespace) -> None:
    host.run("nft 'table ip site { flags dormant; chain in { type filter hook input priority 0; policy drop; }; }'")
    assert refusals(host) == []


def test_the_rules_that_are_loaded_at_boot_count(host: Namespace, tmp_path: Path) -> None:
    saved, wants = tmp_path / "nftables.conf", tmp_path / "sysinit.target.wants"
    saved.write_text("flush ruleset\ntable inet site { chain f { type filter hook forward priority 0; drop; }; }")
    ssh = host.ssh({"/etc/nftables.conf": str(saved), "/etc/systemd/system/*.wants/": f"{wants}/"})
    assert refusals(host, ssh) == []
    wants.mkdir()
    (wants / "nftables.service").touch()
    assert cure(host, ssh).startswith(f"{saved}, which is loaded at boot, drops the packets of pods")


NATIVE = "nft add rule ip filter INPUT ct state related,established counter accept"


@pytest.mark.parametrize("own", ["-p tcp --dport 22 -j ACCEPT", "-m comment --comment site -j ACCEPT"])
def test_a_native_rule_that_breaks_iptables_is_refused(host: Namespace, own: str) -> None:
    host.run(f"iptables -A INPUT {own}; {NATIVE}; ! iptables -S INPUT")
    assert "table ip filter has native rules of nftables that iptables cannot read, so kube-proxy" in cure(host)
    host.run("iptables -S")
    host.run("iptables -S | grep -e '--comment site' || nft list table ip filter_site | grep 'dport 22'")


@pytest.mark.parametrize(("table", "user"), [("filter", ""), ("raw", ""), ("nat", "the CNI plugins")])
def test_a_native_chain_is_refused_only_if_a_component_lists_its_table(host: Namespace, table: str, user: str) -> None:
    host.run(f"nft 'table ip {table} {{ chain site {{ ct state new accept; }}; }}'")
    assert [user in each.message for each in refusals(host)] == [True] * bool(user)
    assert "so calico would fail" in cure(host, cluster=CALICO)


def host_port(program: str, container: str = CONTAINER) -> str:
    """Return the commands for the rules of the plugin portmap."""
    nat, comment = f"{program} -t nat", f'dnat name: "it\'s $HOME" id: "{container}"'
    return f"""{nat} -N CNI-HOSTPORT-DNAT || true; {nat} -N CNI-DN-{container[:8]}
        {nat} -A CNI-HOSTPORT-DNAT -p tcp -m comment --comment {shlex.quote(comment)} -j CNI-DN-{container[:8]}
        {nat} -A CNI-DN-{container[:8]} -p tcp --dport 8088 -j DNAT --to-destination 10.42.0.9:80
        {nat} -A PREROUTING -m addrtype --dst-type LOCAL -j CNI-HOSTPORT-DNAT"""


def node_port(program: str) -> str:
    nat = f"{program} -t nat"
    return f"""{nat} -N KUBE-SERVICES; {nat} -N KUBE-SEP-A; {nat} -A PREROUTING -j KUBE-SERVICES
        {nat} -A KUBE-SERVICES -j KUBE-SEP-A; {nat} -A KUBE-SEP-A -p tcp -j DNAT --to-destination 10.42.0.9:80"""


def native(table: str, target: str) -> str:
    chain = f"chain p {{ type nat hook prerouting priority -100; tcp dport 8088 dnat to {target}:80; }}"
    return f"nft 'table ip {table} {{ {chain}; }}'"


STALE = {
    "host port": host_port("iptables-nft"),
    "host port, legacy": host_port("iptables-legacy"),
    "Services, legacy": node_port("iptables-legacy"),
    "to a pod": "iptables -t nat -A PREROUTING -p tcp --dport 8088 -j DNAT --to-destination 10.244.9.9:80",
    "native host port": native("cni_hostport", "10.42.0.9"),
    "native, to a pod": native("old", "10.244.9.9"),
    "native Services": native("kube-proxy", "10.42.0.9"),
    "Services": node_port("iptables-nft"),
}


@pytest.mark.parametrize("case", STALE)
def test_a_stale_nat_rule_that_takes_a_port_is_refused(site: Site, case: str) -> None:
    site.host.run(STALE[case])
    assert not site.master.reaches(site.host, N1.address, 8088)
    assert refusals(site.host, receipt={"node": "n1", "ca": "digest"}, cluster=WITHOUT_PROXY) == []
    assert "has NAT rules of an earlier cluster" in cure(site.host, cluster=WITHOUT_PROXY)
    assert site.master.reaches(site.host, N1.address, 8088)


def test_the_masquerading_of_a_former_pod_is_refused(host: Namespace) -> None:
    host.run("iptables -t nat -N CNI-1; iptables -t nat -A POSTROUTING -s 10.244.1.2 -j CNI-1")
    assert "POSTROUTING" in cure(host)


HARMLESS = {
    "empty": "iptables -t nat -N CNI-HOSTPORT-DNAT; iptables -t nat -A PREROUTING -j CNI-HOSTPORT-DNAT",
    "no jump to it": f"{host_port('iptables')}; iptables -t nat -F CNI-HOSTPORT-DNAT",
    "kube-proxy rewrites it": node_port("iptables"),
    "kube-proxy deletes it": native("kube-proxy", "10.42.0.9"),
    "the site's": f"{native('site', '172.17.0.2')}; iptables -t nat -A OUTPUT -p tcp -j DNAT --to 172.17.0.2:80",
}


@pytest.mark.parametrize("case", HARMLESS)
def test_harmless_nat_rules_pass(host: Namespace, case: str) -> None:
    host.run(HARMLESS[case])
    assert refusals(host, cluster=cluster(settings=settings(kubernetes_version="1.33.4"))) == []


def test_the_host_port_of_a_running_container_stays(host: Namespace) -> None:
    host.run(f"{host_port('iptables')}; {host_port('iptables', 'cd' * 32)}")
    with subprocess.Popen(["sh", "-c", "read -r _", CONTAINER], stdin=subprocess.PIPE) as shim:
        assert cure(host, host.ssh(pids=(shim.pid,)))
    host.run(f"iptables -t nat -S CNI-HOSTPORT-DNAT | grep {CONTAINER}")
