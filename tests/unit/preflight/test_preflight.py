from __future__ import annotations

from typing import Any

import pytest

from scaler.discovery import find_modules
from scaler.model.facts import Listener, Reach, Space
from scaler.model.network import Network
from scaler.network import cni
from scaler.preflight import examine
from scaler.preflight.kernel import CONTROLLERS
from tests.messages import naming
from tests.unit.examples import MACHINE, N1, N2, cluster, facts, node, settings, state
from tests.unit.install.reference.workers import model_of, worker
from tests.unit.preflight.subjects import CALICO, DUAL, subject, with_kubelet_config

OURS = {"cluster": "prod", "node": "n1", "run": "earlier", "ca": "digest"}


def served(*versions: str) -> tuple[Reach, ...]:
    """Return what a host reaches: the balancer, which tells no version, and a master for each of ``versions``."""
    masters = [Reach(endpoint=f"192.0.2.{n}:6443", version=v) for n, v in enumerate(versions, 11)]
    return Reach(endpoint="192.0.2.10:6443"), *masters


def findings_of(**changes: Any) -> list[tuple[str, str]]:
    return [(f.check, f.message) for f in examine(subject(**changes)) if f.fails]


def test_a_good_host_has_no_finding() -> None:
    assert examine(subject()) == []


def space(**changes: int) -> dict[str, Any]:
    return {"spaces": [{"path": "/var/lib/containerd", "free": 9 << 30, "writable": True, **changes}]}


@pytest.mark.parametrize(
    "harmless",
    [
        {"routes": ("10.0.0.0/8",)},
        space(inodes=0, free_inodes=0),
        space(free=70 << 30, size=500 << 30) | with_kubelet_config(evictionHard={"imagefs.available": "10Gi"}),
        {"boot": {"swaps": ["/swapfile"]}} | with_kubelet_config(failSwapOn=False),
        {"boot": {"sysctls": {"net.ipv4.ip_forward": "/etc/sysctl.d/60-cis.conf"}}},
    ],
)
def test_what_does_no_harm_is_no_finding(harmless: dict[str, Any]) -> None:
    assert examine(subject(**harmless)) == []


PLUGINS = tuple(f"/opt/cni/bin/{plugin}" for plugin in cni.PLUGINS)
# Ubuntu 24.04 has AppArmor 4.
CONFINED = (*PLUGINS, "/etc/apparmor.d/runc")
GONE = (Reach(endpoint="192.0.2.10:6443", error="refused"), Reach(endpoint="192.0.2.11:6443"))
NO_MASTER = (Reach(endpoint="192.0.2.10:6443"), Reach(endpoint="192.0.2.11:6443", error="timed out"))
STORE = {"runtime_source": "store", "containerd_version": "2.0.0", "runc_version": "1.1.4"}
IPVS = cluster(settings=settings(kube_proxy_mode="ipvs"))
NFTABLES = cluster(settings=settings(kube_proxy_mode="nftables", kubernetes_version="1.31.2"))
NEWER = cluster(settings=settings(kubernetes_version="1.31.2"))
SAYS_2 = cluster(settings=settings(kubernetes_version="1.31.2", containerd_version="2.0.1"))
OLD_RUNC = cluster(settings=settings(**{**STORE, "containerd_version": "1.6.20", "runc_version": "0.1.1"}))
STORE_TOO_NEW = cluster(settings=settings(**STORE))
RESERVING = cluster(settings=settings(reserve_resources=True))
TRUSTED = {"name": "trusted", "accepts": True, "sources": ["192.0.2.0/24"]}
LINK = {"name": "e0", "mtu": 1500, "addresses": [f"{N1.address}/24"]}
DROPPING_TABLE = {"family": "inet", "name": "site", "chains": {"forward": {"hook": "forward", "drops": True}}}
FAULTS: list[tuple[str, dict[str, Any], str]] = [
    ("memory", {"memory_bytes": 900 << 20, "cluster": RESERVING}, "has 900Mi of memory"),
    ("disk", space(free=70 << 30, size=500 << 30), "has 14% of its space free"),
    ("disk", space(inodes=10**6, free_inodes=40_000), "has 4% of its inodes free"),
    ("firewall", {"firewall": {"rules": {"iptables": ":FORWARD DROP"}}, "links": [LINK]}, "-P FORWARD DROP"),
    ("nftables", {"firewall": {"nftables": {"nftables": [DROPPING_TABLE]}}}, "in chain inet site forward"),
    ("nat_rules", {"firewall": {"nat": {"iptables": "-A CNI-HOSTPORT-DNAT -j DNAT"}}}, "in CNI-HOSTPORT-DNAT"),
    ("containerd", {"containerd_in_place": {"configs": ['root="/data"'], "has_images": True}}, "from /data to"),
    ("images", {"pulls": [{"target": "pause:1", "error": "timed out"}]}, "cannot pull pause:1: timed out"),
    ("model", {"model": model_of(worker(1)), "files": ()}, "/usr/sbin/nginx is missing"),
    ("model", {"model": model_of(worker(1, flags="")), "hostname": "web"}, "its host name is web"),
    ("reach", {"proxied": [{"target": "a:1", "proxy": "p:3128", "error": "403"}]}, "through the proxy p:3128"),
    ("reboot", {"boot": {"swaps": ["/swapfile"]}}, "would not start after a reboot"),
    ("selinux", {"selinux": {"confined": ["haproxy"]}}, "SELinux keeps haproxy from the API servers"),
    ("units", {"units": [{"name": "kubelet.service", "mask": "/run/x"}]}, "kubelet.service is masked"),
    ("clock", {"clock": 3600.0}, "3600.0 s ahead of"),
    ("clock", {"clock": -3600.0}, "3600.0 s behind"),
    ("disk", {"spaces": (Space(path="/var/lib/kubelet", free=900 << 20, writable=True),)}, "has 900 MiB free, 1024"),
    ("disk", {"spaces": (Space(path="/etc", free=9 << 30, writable=False),)}, "read-only file system"),
    (
        "disk",
        {
            "spaces": (
                Space(path="/var/lib/kubelet", free=9 << 30, writable=True, dangling="/var/lib/kubelet -> /data"),
            )
        },
        "/var/lib/kubelet -> /data: the link's target does not exist",
    ),
    ("identity", {"machine_id": ""}, "machine-id is empty"),
    ("identity", {"addresses": ("192.0.2.99",)}, "address 192.0.2.31 is not on the host"),
    ("identity", {"state": state(node("n1", "192.0.2.31", machine="f" * 32))}, "node n1 exists and is another machine"),
    ("identity", {"state": state(node("w1", "192.0.2.31"))}, "address 192.0.2.31 is already used by node w1"),
    ("identity", {"state": state(node("w1", "192.0.2.21", machine=MACHINE))}, "is also node w1's"),
    ("identity", {"state": state(node("w1", "192.0.2.21", uuid="6B1E"))}, "product_uuid is also node w1's"),
    ("identity", {"others": ((N2, facts(product_uuid="x", macs=())),)}, "machine-id 0123456789abcdef"),
    ("identity", {"others": ((N2, facts(machine_id="x", macs=())),)}, "product_uuid 6b1e is also n2's"),
    ("identity", {"others": ((N2, facts(machine_id="x", product_uuid="x")),)}, "MAC 02:00:00:00:00:01 is also n2's"),
    ("kernel", {"cgroup": 2, "controllers": ("cpu",)}, "lacks cgroup controllers: cpuset, memory, pids"),
    ("kernel", {"cgroup": 1, "cluster": cluster(settings=settings(kubernetes_version="1.35.0"))}, "refuses"),
    ("kernel", {"filesystems": ("ext4",), "modules": {}}, "overlay file system"),
    ("kernel", {"sysctls": {"net.bridge.bridge-nf-call-iptables": "absent"}, "modules": {}}, "does not exist"),
    ("kernel", {"sysctls": {"net.ipv4.ip_forward": "read-only"}}, "cannot be written"),
    ("kernel", {"resolv_conf": False}, "/etc/resolv.conf is missing"),
    ("leftovers", {"leftovers": ("/etc/cni/net.d",)}, "leftovers of an earlier installation: /etc/cni/net.d"),
    ("leftovers", {"ca_digest": "another"}, "belongs to another cluster"),
    ("network", {"network": Network(refusals=("it is broken",))}, "it is broken"),
    ("proxy", {"programs": ("conntrack",)}, "iptables is not installed"),
    ("ports", {"listeners": (Listener(port=10250, process="socat"),)}, "port 10250 (kubelet) is taken by socat"),
    ("ports", {"listeners": (Listener(port=10256, process="kube-proxy"),)}, "is taken by kube-proxy"),
    ("proxy", {"kernel": "5.10.0", "cluster": NFTABLES}, "5.13 is needed by kube-proxy's mode nftables"),
    ("proxy", {"programs": ("iptables", "conntrack"), "cluster": IPVS}, "ipset is not installed"),
    ("proxy", {"programs": ("conntrack",), "cluster": NFTABLES}, "nft is not installed"),
    ("skew", {"reach": served("1.20.5", "1.19.9")}, "kubelet 1.20.2 is newer than API server 1.19.9"),
    ("skew", {"reach": served("1.23.0")}, "3 minors older than API server 1.23.0"),
    ("skew", {"reach": served("1.20.0", "1.22.0"), "becomes": "masters"}, "API servers run 1.20 and 1.22"),
    ("reach", {"reach": GONE}, "cannot reach the API through 192.0.2.10:6443: refused"),
    ("reach", {"reach": NO_MASTER}, "cannot reach any master directly"),
    ("routes", {"routes": ("10.244.7.0/24",)}, "overlaps the pod network"),
    ("ipv6", {"cluster": DUAL}, "IPv6 is disabled"),
    ("ipv6", {"cluster": DUAL, "addresses": (N1.address, "::1", "fe80::1")}, "has no IPv6 address"),
    ("routes", {"cluster": DUAL, "routes": ("fd00:244:0:7::/64",)}, "pod network fd00:244::/56"),
    ("routes", {"cluster": DUAL, "routes": ("fd00:96::a",)}, "Service network fd00:96::/112"),
    ("routes", {"routes": ("10.244.0.0/16",)}, "overlaps the pod network"),
    ("routes", {"routes": ("10.96.0.10",)}, "overlaps the Service network"),
    ("runtime", {"containerd": ""}, "containerd is not installed"),
    ("cni_plugins", {"files": ()}, "/opt/cni/bin has no CNI plugin bridge, host-local, loopback, portmap"),
    ("runtime", {"containerd": "1.5.13", "cluster": NEWER}, "too old"),
    ("runtime", {"containerd": "1.7.12", "cluster": NEWER, "files": CONFINED}, "cannot kill containers there"),
    ("proxy", {"nft": "1.1.3", "cluster": NFTABLES}, "does not work in mode nftables with nft 1.1.3; 1.33.11 does"),
    ("runtime", {"containerd": "2.0.1"}, "too new"),
    ("runtime", {"containerd": "?"}, "prints no version"),
    ("runtime", {"cluster": STORE_TOO_NEW}, "containerd 2.0.0 is too new"),
    ("runtime", {"containerd": "1.7.30", "cluster": SAYS_2}, "config.toml would have the wrong format"),
    ("runtime", {"cluster": OLD_RUNC}, "runc 0.1.1 does not fully support"),
    ("settings", {"host": N1.model_copy(update={"variables": {"node_name": "other"}})}, "node_name is other"),
    ("ufw", {"firewall": {"rules": {"iptables": ":INPUT DROP\n:ufw-user-input -"}}, "becomes": "etcd"}, "port 2380"),
    ("swap", {"swaps": ("/dev/zram0",)}, "swap is on: /dev/zram0"),
    ("system", {"arch": "aarch64"}, "is arm64, and its kubernetes_arch is amd64"),
    ("system", {"systemd": False}, "does not run systemd"),
    ("system", {"python": "3.5.3"}, "has Python 3.5.3, 3.6 is needed"),
    ("system", {"systemd_version": "219", "becomes": "etcd"}, "has systemd 219"),
    ("balancer", {"balancers": {"haproxy": "1.5.18"}}, "has haproxy 1.5.18, 1.8 or newer is needed"),
    ("name_servers", {"setup": {"name_servers": {"/etc/resolv.conf": ["127.0.1.1"]}}}, "name server 127.0.1.1"),
    ("container", {"container": "lxc", "may_lower_oom_score": False}, "is a container (lxc)"),
    ("firewalld", {"firewalld": {"runtime": [{"name": "public"}, TRUSTED]}}, "rejects the packets of pods"),
    ("network_manager", {"network_manager": {}, "cluster": CALICO}, "NetworkManager may take over cali*"),
]


@pytest.mark.parametrize(("check", "fault", "message"), FAULTS, ids=[f"{c}-{i}" for i, (c, _, _) in enumerate(FAULTS)])
def test_a_fault_is_found_by_its_check_with_its_reason(check: str, fault: dict[str, Any], message: str) -> None:
    findings = [f for f in examine(subject(**fault)) if f.check == check]
    assert any(message in f.message for f in findings), findings
    assert all(f.subject == "n1" and f.fails for f in findings)
    assert all(f.fix for f in findings), "a finding without a remedy"


def test_every_check_has_a_fault_that_it_finds() -> None:
    names = [check.name for checks in find_modules("scaler.preflight", "CHECKS").values() for check in checks]
    only_warning = {"fapolicyd", "networkd", "running_nodes"}
    # These need a running host; tests/unit/cli/test_new_host_reaches.py has their faults.
    comparing = {"destinations", "dns_answers"}
    assert sorted(names) == sorted({check for check, _, _ in FAULTS} | only_warning | comparing)


@pytest.mark.parametrize(("offset", "warnings"), [(0.5, 0), (0.7, 1), (1.9, 1), (2.0, 1)])
def test_a_clock_a_little_off_is_only_a_warning(offset: float, warnings: int) -> None:
    findings = examine(subject(clock=offset))
    assert [f.fails for f in findings] == [False] * warnings


def test_a_clock_that_is_not_known_exactly_gets_the_benefit_of_the_doubt() -> None:
    unsure = subject()._replace(clock=(2.3, 0.4))
    assert [f.fails for f in examine(unsure)] == [False]


def test_the_files_of_an_unfinished_run_are_no_leftovers() -> None:
    left: dict[str, Any] = {
        "leftovers": ("/var/lib/kubelet/pki",),
        "ca_digest": "digest",
        "listeners": (Listener(port=10250, process="kubelet"),),
        "routes": ("10.244.1.0/24",),
    }
    assert findings_of(**left, receipt=OURS) == []
    assert findings_of(**left, receipt={**OURS, "node": "n9"})
    assert findings_of(**left, receipt={**OURS, "ca": "another"})


def test_a_foreign_process_on_a_port_is_a_fault_also_for_an_unfinished_node() -> None:
    assert findings_of(listeners=(Listener(port=10250, process="socat"),), receipt=OURS)


def test_one_master_that_does_not_answer_is_no_fault_while_another_does() -> None:
    reach = (*NO_MASTER, Reach(endpoint="192.0.2.12:6443"))
    assert findings_of(reach=reach) == []


def test_the_same_machine_may_finish_its_own_node() -> None:
    assert findings_of(state=state(node("n1", "192.0.2.31", machine=MACHINE, uuid="6b1e"))) == []


@pytest.mark.parametrize("mac", ["", "00:00:00:00", "00:00:00:00:00:00", "c0:00:02:1f", "0.0.0.0"])
def test_what_a_tunnel_has_instead_of_a_mac_may_be_on_every_host(mac: str) -> None:
    twin = facts(machine_id="x", product_uuid="x", macs=(mac,))
    assert findings_of(macs=(mac,), others=((N2, twin),)) == []


def test_two_hosts_without_a_machine_id_are_not_reported_as_clones() -> None:
    twin = facts(machine_id="", product_uuid="x", macs=())
    assert [message for _, message in findings_of(machine_id="", others=((N2, twin),))] == [
        naming("/etc/machine-id", "empty")
    ]


def test_cgroup_v1_passes_if_the_kubelet_is_configured_to_accept_it() -> None:
    controllers = ("cpu", "cpuacct", "cpuset", "memory", "devices", "freezer")
    told_so = N1.model_copy(update={"variables": {"kubelet_config": {"failCgroupV1": False}}})
    known = cluster(settings=settings(kubernetes_version="1.37.0"))
    found_there = examine(subject(cgroup=1, controllers=controllers, cluster=known, containerd="2.2.0", host=told_so))
    assert [finding for finding in found_there if finding.check == "kernel"] == []


def test_cgroup_v1_serves_a_kubelet_before_1_35() -> None:
    controllers = ("cpu", "cpuacct", "cpuset", "memory", "devices", "freezer")
    known = cluster(settings=settings(kubernetes_version="1.34.0"))
    assert findings_of(cgroup=1, controllers=controllers, cluster=known, containerd="2.2.0") == []


@pytest.mark.parametrize(("containerd", "good"), [("1.4.99", True), ("1.7.99", True), ("2.0.0", False), ("2.0", False)])
def test_a_kubelet_that_speaks_no_cri_v1_needs_a_containerd_before_2(containerd: str, *, good: bool) -> None:
    assert (findings_of(containerd=containerd) == []) is good


@pytest.mark.parametrize("containerd", ["1.6.20~ds1", "1.7.24", "1.7.28", "2.0.11", "2.1.9"])
@pytest.mark.parametrize("minor", range(26, 38))
def test_the_containerds_of_distributions_work_with_every_kubelet_from_1_26_on(containerd: str, minor: int) -> None:
    assert (
        findings_of(containerd=containerd, cluster=cluster(settings=settings(kubernetes_version=f"1.{minor}.1"))) == []
    )


@pytest.mark.parametrize("containerd", ["1.6.32", "1.7.16", "2.0.0"])
def test_a_containerd_that_knows_appamors_profile_of_runc_kills_its_containers(containerd: str) -> None:
    assert findings_of(containerd=containerd, cluster=NEWER, files=CONFINED) == []


@pytest.mark.parametrize(
    ("version", "nft"),
    [("1.33.11", "1.1.3"), ("1.34.7", "1.1.5"), ("1.35.4", "1.1.3"), ("1.36.0", "1.2.0"), ("1.35.0", "1.0.6")],
)
def test_mode_nftables_works_where_kube_proxy_reads_what_nft_prints(version: str, nft: str) -> None:
    known = cluster(settings=settings(kube_proxy_mode="nftables", kubernetes_version=version))
    assert findings_of(nft=nft, cluster=known, containerd="2.2.0") == []


def test_where_packages_put_the_plugins_is_named() -> None:
    there = tuple(f"/usr/lib/cni/{plugin}" for plugin in cni.PLUGINS)
    (finding,) = examine(subject(files=there))
    assert finding.fix == naming("cni_bin_dir: /usr/lib/cni")


def test_plugins_out_of_the_store_or_of_the_networks_own_installer_need_not_be_there() -> None:
    assert findings_of(files=(), cluster=cluster(settings=settings(cni_plugins_version="1.9.1"))) == []
    assert findings_of(files=(), cluster=cluster(settings=settings(cni="calico"))) == []


@pytest.mark.parametrize(("arch", "named"), [("x86_64", "amd64"), ("aarch64", "arm64")])
def test_an_architecture_that_the_binaries_are_for_is_no_fault(arch: str, named: str) -> None:
    assert findings_of(arch=arch, cluster=cluster(settings=settings(kubernetes_arch=named))) == []


@pytest.mark.parametrize("arch", ["armv7l", "ppc64le", "riscv64", ""])
def test_an_architecture_without_binaries_is_a_fault(arch: str) -> None:
    assert [check for check, _ in findings_of(arch=arch)] == ["system"]


@pytest.mark.parametrize("python", ["3.8.0", "3.11.2", "4.0.0"])
def test_a_python_that_ansible_can_use_is_no_fault(python: str) -> None:
    assert findings_of(python=python) == []


@pytest.mark.parametrize("port", [10248, 10249, 10250, 10256])
def test_each_port_of_kubelet_and_kube_proxy_must_be_free(port: int) -> None:
    assert [check for check, _ in findings_of(listeners=(Listener(port=port, process="other"),))] == ["ports"]


@pytest.mark.parametrize("port", [22, 111, 10251])
def test_other_ports_are_anybodys(port: int) -> None:
    assert findings_of(listeners=(Listener(port=port, process="other"),)) == []


def test_the_ca_of_another_cluster_is_a_fault_also_with_a_receipt_of_that_cluster() -> None:
    assert findings_of(ca_digest="another", receipt={**OURS, "ca": "another"})


def test_all_faults_of_a_host_are_reported_together() -> None:
    found_in = {
        check for check, _ in findings_of(swaps=("/dev/sda2",), systemd=False, resolv_conf=False, containerd="")
    }
    assert found_in == {"swap", "system", "kernel", "runtime"}


WARNINGS: list[tuple[str, dict[str, Any], str]] = [
    ("kernel", {"cgroup": 1, "controllers": tuple(CONTROLLERS[1]), "cluster": NEWER}, "refuse by default from 1.35 on"),
    ("kernel", {"kernel": "5.4.0", "cluster": cluster(settings=settings(kubernetes_version="1.32.0"))}, "before 5.8"),
    ("proxy", {"programs": ("iptables",)}, "conntrack is not installed"),
    ("runtime", {"containerd": "1.4.13"}, "is older than 1.5.0, the oldest that upstream tests"),
    ("runtime", {"containerd": "1.7.2", "cluster": NEWER}, "is older than 1.7.20"),
    ("runtime", {"containerd": "2.1.0", "cluster": NEWER}, "containerd_version is not set"),
    ("system", {"os_id": "alpine", "os_version": "3.20"}, "runs alpine 3.20, whose package names"),
    ("system", {"os_id": "rocky", "os_version": "9.4"}, "runs rocky 9.4, and its operating_system is debian"),
]


@pytest.mark.parametrize(("check", "fault", "message"), WARNINGS)
def test_a_minor_fault_is_a_warning_with_its_remedy(check: str, fault: dict[str, Any], message: str) -> None:
    findings = examine(subject(**fault))
    assert [(f.check, not f.fails, message in f.message) for f in findings if f.check == check] == [(check, True, True)]
    assert all(f.fix for f in findings)


def test_no_conntrack_is_needed_from_1_32_on() -> None:
    newest = cluster(settings=settings(kubernetes_version="1.32.0"))
    assert [f for f in examine(subject(programs=("iptables",), cluster=newest)) if f.check == "proxy"] == []


def test_a_package_is_called_as_the_hosts_system_calls_it() -> None:
    (finding,) = [f for f in examine(subject(programs=("iptables",), os_id="openEuler")) if f.check == "proxy"]
    assert finding.fix == "dnf install --assumeyes conntrack-tools"


def test_a_system_that_is_called_by_its_name_is_no_finding() -> None:
    rhel = N1.model_copy(update={"variables": {"operating_system": "rhel"}})
    assert examine(subject(os_id="rocky", os_version="9.4", host=rhel)) == []


def test_a_refused_certificate_is_not_blamed_on_firewalls() -> None:
    error = "certificate verify failed: it has expired"
    reach = [{"endpoint": f"192.0.2.{number}:6443", "error": error, "remedy": "renew it"} for number in (10, 11, 12)]
    assert [each.fix for each in examine(subject(reach=reach)) if each.check == "reach"] == ["renew it"] * 2


@pytest.mark.parametrize(
    ("process", "receipt", "refused"), [("nginx", OURS, False), ("socat", OURS, True), ("nginx", {}, True)]
)
def test_a_resumed_master_may_share_its_port_with_the_load_balancer_of_its_model(
    process: str, receipt: dict[str, str], *, refused: bool
) -> None:
    listeners = (Listener(port=6443, process=process),)
    findings = findings_of(becomes="masters", model=model_of(worker(1)), receipt=receipt, listeners=listeners)
    assert ("ports" in dict(findings)) == refused


@pytest.mark.parametrize(("port", "receipt", "refused"), [(6443, OURS, False), (10257, OURS, True), (6443, {}, True)])
def test_a_resumed_master_may_share_its_port_with_a_load_balancer_in_a_static_pod(
    port: int, receipt: dict[str, str], *, refused: bool
) -> None:
    model = model_of(worker(1))
    kubelet = model.kubelet.model_copy(update={"server": "https://127.0.0.1:6443"})
    model = model.model_copy(update={"kubelet": kubelet, "texts": {"/manifests/balancer.yaml": "kind: Pod\n"}})
    listeners = (Listener(port=port, process="envoy"),)
    findings = findings_of(becomes="masters", model=model, receipt=receipt, listeners=listeners)
    assert ("ports" in dict(findings)) == refused
