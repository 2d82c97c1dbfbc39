"""Hosts with the real parts of Ubuntu and of RHEL, in scaler's own cluster and in an adopted one with static routes.

The tests of one cluster continue each other.
"""

from __future__ import annotations

import json
import re
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any

import pytest

from scaler.lab import lab
from scaler.lab.layouts import LabLayout
from scaler.lab.tools import wait_until
from tests.lab.conftest import NAME, Cluster, keep_labs, running_cluster
from tests.lab.foreign import Foreign, adopted
from tests.lab.judge import Judge, assert_cluster_works, is_ready

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.lab

AnyCluster = Cluster | Foreign
UBUNTU = "n3"
RHEL = "n4"
KINDS = ["--workers=4", f"--like={UBUNTU}=ubuntu", f"--like={RHEL}=rhel"]
SUDO_PASSWORD = "correct horse"
RESTARTS = {
    UBUNTU: "systemctl restart systemd-networkd systemd-resolved",
    RHEL: "systemctl restart NetworkManager firewalld",
}
RELOADS = {
    UBUNTU: "systemctl reload systemd-networkd systemd-resolved; networkctl reconfigure host0",
    RHEL: "systemctl reload NetworkManager; firewall-cmd --reload; nmcli connection up host0",
}
# A command at the end of a refusal.
REMEDY = re.compile(r"(?m)^(\w+): refused: .* → (?:run there: )?(.*)")
# The causes of the actions whose fix is a command for the host.
ADVISED = {"port-closed", "tunnel-port-closed", "forwarding-dropped", "pods-unreachable", "network-manager-interferes"}
TRACES = """
cat /etc/hosts; grep -rs scaler /etc/cloud/templates || true
ip route | cut -d' ' -f1-3; ls /sys/class/net; systemctl --failed --no-legend
find /etc/systemd /usr/local ! -type d | sort
"""


@pytest.fixture(scope="module", params=["own", "adopted"])
def cluster(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[AnyCluster]:
    home = tmp_path_factory.mktemp("home")
    if request.param == "own":
        # The hosts of a kept lab have had their remedies.
        lab.down(f"{NAME}-kinds")
        with running_cluster(f"{NAME}-kinds", home, keep=keep_labs(), up=tuple(KINDS)) as own:
            yield own
        return
    with adopted(LabLayout.kubeasz, home, ["--workers=2"], KINDS) as foreign:
        foreign.put_on_standby(UBUNTU, RHEL)
        yield foreign


@pytest.fixture(scope="module", autouse=True)
def empty_hosts(cluster: AnyCluster) -> dict[str, str]:
    """Let scaler log in with a password for sudo-rs; return the traces of both hosts before their join."""
    shell(cluster, UBUNTU, f"echo 'ops:{SUDO_PASSWORD}' | chpasswd; sed -i 's/NOPASSWD: //' /etc/sudoers.d/scaler-lab")
    host_vars = Judge(cluster).inventory / "host_vars"
    host_vars.mkdir(exist_ok=True)
    (host_vars / f"{UBUNTU}.yml").write_text(f"ansible_user: ops\nansible_become_password: {SUDO_PASSWORD}\n")
    shell(cluster, RHEL, "nm-online --wait-for-startup")
    return {name: shell(cluster, name, TRACES) for name in (UBUNTU, RHEL)}


def shell(cluster: AnyCluster, name: str, script: str) -> str:
    return cluster.hosts[name].exec(["sh", "-ec", script]).out


def scaler(cluster: AnyCluster, *argv: str, code: int = 0) -> Any:
    done = cluster.scaler(*argv, "--cluster", str(Judge(cluster).inventory), "--output", "json")
    assert done.status == code, done.out[-3000:] + done.err
    return json.loads(done.out)


def follow_remedies(cluster: AnyCluster, verb: str) -> None:
    refusal = scaler(cluster, verb, UBUNTU, RHEL, "--yes", code=4)
    for name, command in REMEDY.findall(refusal["error"]["message"]):
        shell(cluster, name, command)


def dns_pods(cluster: AnyCluster) -> dict[str, str]:
    """Return the address of the ready DNS pod on each node."""
    pods = Judge(cluster).get("pods", "--namespace=kube-system", "--selector=k8s-app=kube-dns").values()
    return {pod["spec"]["nodeName"]: pod["status"]["podIP"] for pod in pods if is_ready(pod)}


def move_dns_to_both(cluster: AnyCluster) -> None:
    judge = Judge(cluster)
    schedulable = judge.get("nodes", "--field-selector=spec.unschedulable=false").keys()
    others = schedulable - {UBUNTU, RHEL}
    judge.kubectl("cordon", *others)
    judge.kubectl("--namespace=kube-system", "delete", "pods", "--selector=k8s-app=kube-dns")
    wait_until(lambda: dns_pods(cluster).keys() == {UBUNTU, RHEL}, "DNS runs on both hosts", timeout=90)
    judge.kubectl("uncordon", *others)


def reboot_both(cluster: AnyCluster) -> None:
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda name: cluster.hosts[name].reboot(), (UBUNTU, RHEL)))
    for name in (UBUNTU, RHEL):
        assert shell(cluster, name, "systemctl -q is-system-running --wait || systemctl --failed") == ""


def test_the_hosts_run_the_real_parts(cluster: AnyCluster) -> None:
    assert "sudo-rs" in shell(cluster, UBUNTU, "sudo --version 2>&1")
    assert "configured" in shell(cluster, UBUNTU, "networkctl list host0")
    assert "nameserver 127.0.0.53" in shell(cluster, UBUNTU, "cat /etc/resolv.conf")
    assert "manage_etc_hosts" in shell(cluster, UBUNTU, "cat /etc/hosts")
    assert "host0:connected" in shell(cluster, RHEL, "nmcli --get-values DEVICE,STATE device").splitlines()
    assert shell(cluster, RHEL, "firewall-cmd --get-zone-of-interface=host0") == "public\n"


def test_they_join_after_the_printed_remedies(cluster: AnyCluster) -> None:
    follow_remedies(cluster, "add-node")
    assert scaler(cluster, "add-node", UBUNTU, RHEL, "--yes")["data"]["added"] == [UBUNTU, RHEL]
    move_dns_to_both(cluster)
    assert_cluster_works(cluster)
    if isinstance(cluster, Foreign):
        assert cluster.json("adopt", "--refresh", "--name=prod")[1]["data"]["differences"] == []


def test_they_work_after_a_reboot(cluster: AnyCluster) -> None:
    names = shell(cluster, UBUNTU, "grep . /etc/hosts")
    assert ("scaler.local" in names) == isinstance(cluster, Foreign)
    shell(cluster, UBUNTU, "echo '127.0.0.9 erased-by-cloud-init' >> /etc/hosts")
    reboot_both(cluster)
    assert shell(cluster, UBUNTU, "grep . /etc/hosts") == names
    assert_cluster_works(cluster)


@pytest.mark.parametrize("commands", [RESTARTS, RELOADS], ids=["restart", "reload"])
def test_they_work_after_their_network_services(cluster: AnyCluster, commands: dict[str, str]) -> None:
    for name, command in commands.items():
        shell(cluster, name, command)
    # Masqueraded connections end with the address, and CoreDNS needs 30 s to notice that.
    assert_cluster_works(cluster)
    assert dns_pods(cluster).keys() == {UBUNTU, RHEL}
    assert shell(cluster, RHEL, "firewall-cmd --state") == "running\n"


def test_they_leave_nothing_behind(cluster: AnyCluster, empty_hosts: dict[str, str]) -> None:
    for name in (RHEL, UBUNTU):
        scaler(cluster, "remove-node", name, "--yes")
        assert f"via {cluster.hosts[name].address} " not in shell(cluster, UBUNTU, "ip route")
        assert shell(cluster, name, TRACES) == empty_hosts[name]
    assert_cluster_works(cluster)


def test_they_work_as_masters(cluster: AnyCluster) -> None:
    follow_remedies(cluster, "add-master")
    scaler(cluster, "add-master", UBUNTU, RHEL, "--yes")
    scaler(cluster, "reboot", UBUNTU, RHEL, "--yes")
    for name, command in (*RESTARTS.items(), *RELOADS.items()):
        shell(cluster, name, command)
    assert_cluster_works(cluster)
    scaler(cluster, "remove-master", UBUNTU, RHEL, "--yes")
    assert_cluster_works(cluster)


def test_the_advice_of_warnings_lets_a_master_reach_their_pods(cluster: AnyCluster) -> None:
    for finding in scaler(cluster, "add-node", UBUNTU, RHEL, "--plan").get("findings", ()):
        if finding["cause"] in ADVISED:
            shell(cluster, finding["subject"], finding["fix"])
    findings = scaler(cluster, "add-node", UBUNTU, RHEL, "--yes").get("findings", ())
    assert ADVISED.isdisjoint(finding["cause"] for finding in findings)
    move_dns_to_both(cluster)
    for address in dns_pods(cluster).values():
        shell(cluster, "m1", f"socat -u /dev/null TCP:{address}:53,connect-timeout=5")
