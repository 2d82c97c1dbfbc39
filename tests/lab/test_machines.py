"""A worker with its own kernel and scaler's defaults, from a newly installed Debian to its removal.

Without KVM the machine is emulated: run nothing beside these tests. Each continues with what the one before it left.
"""

from __future__ import annotations

import json
import re
import shutil
from typing import TYPE_CHECKING

import pytest

from scaler.clients.local.places import cache_dir
from scaler.lab import lab, network
from scaler.lab.vm import image
from scaler.session.session import read_cluster
from tests.lab.conftest import Cluster, create_hosts, keep_labs
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = [pytest.mark.lab, pytest.mark.alone]

NAME = "machines"
UNITS = ("containerd", "kubelet", "kube-proxy", "pod-routes")
# Counters, and values that are new after each boot or depend on the free memory at that time.
NO_SETTING = re.compile(
    r"fs\.(.*-(nr|state)|quota\..*|epoll\..*|.*max_user_(watches|marks))|kernel\.(random\..*|ns_last_pid|pty\.nr|threads-max)"
    r"|user\..*|vm\..*_kbytes|net\.ipv4\.(tcp|udp)_mem|.*_key|.*nf_log\..*"
)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    lab.down(NAME)
    try:
        made = create_hosts(NAME, tmp_path_factory.mktemp("state"), "--workers=1", "--loadbalancers=0", "--vm=n1")
        code, response = made.change("init")
        assert code == 0, response
        yield made
    finally:
        if not keep_labs():
            lab.down(NAME)


@pytest.fixture(scope="module", autouse=True)
def fresh_sysctls(cluster: Cluster) -> dict[str, str]:
    return sysctls(cluster)


def shell(cluster: Cluster, line: str) -> str:
    done = cluster.scaler("lab", "ssh", "n1", "--name", NAME, "--", line)
    assert done.status == 0, done.err
    return done.out.strip()


def lab_do(cluster: Cluster, verb: str) -> None:
    done = cluster.scaler("lab", "do", verb, "n1", "--name", NAME)
    assert done.status == 0, done.err


def sysctls(cluster: Cluster) -> dict[str, str]:
    pairs = (line.partition(" =")[::2] for line in shell(cluster, "sysctl --all").splitlines())
    return {name: value for name, value in pairs if not NO_SETTING.fullmatch(name)}


def restarts(cluster: Cluster) -> dict[str, str]:
    counts = shell(cluster, f"systemctl show --value --property=NRestarts {' '.join(UNITS)}")
    return dict(zip(UNITS, counts.split(), strict=True))


def assert_verified(cluster: Cluster, *options: str) -> None:
    done = cluster.scaler("verify", "n1", *options, "--cluster", NAME, "--output", "json")
    assert done.status == 0, done.out
    (node,) = json.loads(done.out)["data"]["nodes"]
    passed = {each["check"] for each in node["checks"] if each["outcome"] == "passed"}
    assert {"reaches-old-node", "reached-from-old-node", "dns-service", "service-answers", "node-port"} <= passed


def assert_leaves_no_trace(cluster: Cluster, fresh_sysctls: dict[str, str]) -> None:
    code, response = cluster.change("remove-node", "n1")
    assert code == 0, response
    assert naming("/var/lib/containerd") in response["data"]["measures"]["left_on_hosts"]["n1"]
    now = sysctls(cluster)
    assert {name: now.get(name) for name in fresh_sysctls} == fresh_sysctls
    left = shell(cluster, "iptables-save; nft list tables; ipset list -name; ls /sys/class/net /sys/fs/cgroup /opt")
    assert re.findall(r"(?i)\S*(?:kube|cni|containerd)\S*", left) == []


def test_a_fresh_machine_is_refused_only_for_what_prepare_would_do(cluster: Cluster) -> None:
    known = read_cluster(NAME)
    assert (known.variables_of(known.hosts()["n1"]), known.settings.cgroup_driver) == (
        {"cni_bin_dir": "/opt/cni/bin"},
        "systemd",
    )
    code, response = cluster.add("n1")
    refusals = [line for line in response["error"]["message"].splitlines() if ": refused: " in line]
    assert (code, refusals) == (4, [naming("iptables", "--prepare"), naming("/swapfile", "--prepare")])


def test_it_joins_by_one_command(cluster: Cluster) -> None:
    code, response = cluster.add("n1", "--prepare")
    assert (code, response["data"].get("later")) == (0, {}), response
    assert response["data"]["plan"]["steps"][0]["preparations"] == {"n1": {"packages": ["iptables"], "swap_off": True}}
    assert shell(cluster, "cat /proc/$(pidof containerd)/oom_score_adj") == "-999"
    assert restarts(cluster) == dict.fromkeys(UNITS, "0")
    assert_verified(cluster)


def test_it_reboots_without_a_unit_that_restarts(cluster: Cluster) -> None:
    code, response = cluster.change("reboot", "n1")
    assert code == 0, response
    assert restarts(cluster) == dict.fromkeys(UNITS, "0")
    assert shell(cluster, "swapon --show; systemctl --failed --no-legend") == ""


def test_it_leaves_with_its_kernel_settings_restored(cluster: Cluster, fresh_sysctls: dict[str, str]) -> None:
    assert sysctls(cluster)["kernel.panic"] != fresh_sysctls["kernel.panic"]
    assert_leaves_no_trace(cluster, fresh_sysctls)


@pytest.mark.parametrize(
    ("mode", "rules"), [("ipvs", "ip address show kube-ipvs0"), ("nftables", "nft list table ip kube-proxy")]
)
def test_it_joins_in_another_mode_of_kube_proxy(
    cluster: Cluster, fresh_sysctls: dict[str, str], mode: str, rules: str
) -> None:
    lab_do(cluster, "reset")
    lab_do(cluster, "on")
    # Only for this host: the master has this machine's kernel, which may lack IPVS.
    (cluster.where.inventory / "host_vars" / "n1.yml").write_text(f"kube_proxy_config: {{mode: {mode}}}\n")
    code, response = cluster.add("n1", "--prepare")
    assert (code, response["data"].get("later")) == (0, {}), response
    assert "10.96.0.10" in shell(cluster, rules)
    assert_verified(cluster, "--checks", "network,services,dns")
    assert restarts(cluster) == dict.fromkeys(UNITS, "0")
    assert_leaves_no_trace(cluster, fresh_sysctls)


def test_it_joins_behind_ufw_with_the_commands_that_preflight_prints(cluster: Cluster) -> None:
    (cluster.where.inventory / "host_vars" / "n1.yml").unlink(missing_ok=True)
    shell(cluster, "apt-get -qq update && apt-get -qq install ufw && ufw allow ssh && ufw --force enable")
    code, response = cluster.add("n1", "--prepare")
    assert code == 4, response
    shell(cluster, " && ".join(re.findall(r"→ (ufw .*)", response["error"]["message"])))
    code, response = cluster.add("n1", "--prepare")
    assert (code, response["data"].get("later")) == (0, {}), response


def test_it_keeps_its_disk_after_a_power_failure_and_is_removed_with_the_lab(cluster: Cluster) -> None:
    machine = cluster.hosts["n1"]
    shell(cluster, "echo kept > /root/mark && sync")
    lab_do(cluster, "kill")
    assert not machine.answers(timeout=1)
    lab_do(cluster, "on")
    assert shell(cluster, "cat /root/mark") == "kept"
    assert cluster.scaler("lab", "down", "--name", NAME).status == 0
    assert (machine.running, network.exists(machine.lab.link(machine.spec)), machine.lab.root.exists()) == (False,) * 3


def test_init_prepares_the_master_and_the_load_balancer(tmp_path: Path) -> None:
    lab.down(NAME)
    new = create_hosts(NAME, tmp_path, "--workers=0")
    # These hosts are containers. They get the package repository of the virtual machines.
    packages = image.ensure(cache_dir(), "bookworm", print) / "srv/packages"
    shutil.copytree(packages, new.where.root / "shared", dirs_exist_ok=True)
    for name, package in {"m1": "iptables", "lb1": "haproxy"}.items():
        new.hosts[name].exec(["tee", "/etc/apt/sources.list"], stdin="deb [trusted=yes] file:/srv/shared ./\n")
        new.hosts[name].exec(["apt-get", "-qq", "purge", package])
    code, response = new.change("init")
    assert (code, response["error"]["message"]) == (4, naming("lb1", "haproxy", "--prepare"))
    code, response = new.change("init", "--prepare")
    assert code == 0, response
    prepared = response["data"]["plan"]["steps"][0]["preparations"]
    assert {name: each["packages"] for name, each in prepared.items()} == {"m1": ["iptables"], "lb1": ["haproxy"]}
    assert new.hosts["lb1"].exec(["systemctl", "is-enabled", "haproxy"]).out.strip() == "enabled"
