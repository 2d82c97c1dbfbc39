"""Hosts with a history: preflight names the cause before any change, and what does no harm is accepted."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest

from scaler.lab.tools import wait_until
from tests.lab.conftest import NAME
from tests.lab.new_hosts import _empty, plant, refusals

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

__all__ = ["_empty"]

pytestmark = pytest.mark.lab


def file(path: str, *lines: str) -> str:
    return "\n".join([f"mkdir -p $(dirname {path}); cat >> {path} <<'END'", *lines, "END", ""])


def drop_in(path: str, *lines: str) -> str:
    return file(f"/etc/systemd/system/{path}", "[Service]", *lines)


def in_memory(path: str, options: str) -> str:
    return f"mkdir -p {path}; mount -t tmpfs -o {options} tmpfs {path}"


PROXY = "HTTPS_PROXY=http://ops:s3cret@127.0.0.1:3128"
MANAGER = "/etc/systemd/system.conf.d/proxy.conf"
FILL = "fallocate -l $(df -B1 --output=avail,size /var/lib/containerd | awk 'NR==2 {printf \"%.0f\", $1 - $2 * 0.145}')"
# For each host: shell lines that plant a fault, and what scaler must say about it.
REPORTED = {
    "n1": {
        f"{FILL} /var/lib/containerd/big": "has 14% of its space free: the kubelet evicts pods below 15%",
        file("/etc/fstab", "/swapfile none swap sw 0 0"): "not start after a reboot: /swapfile in /etc/fstab",
        file(MANAGER, "[Manager]", f"DefaultEnvironment={PROXY}"): f"proxy http://127.0.0.1:3128 ({MANAGER})",
        "iptables -P FORWARD DROP; iptables -A FORWARD -i docker0 -j ACCEPT": "packets of pods: -P FORWARD DROP",
        drop_in(
            "kubelet.service.d/10-kubeadm.conf", "ExecStart=", "ExecStart=/usr/bin/kubelet"
        ): "10-kubeadm.conf replaces the command",
        "systemctl mask containerd": "containerd.service is masked",
    },
    "n2": {
        in_memory("/var/lib/containerd", "size=3G,nr_inodes=60"): "/var/lib/containerd has 59 free inodes",
        file("/root/.bashrc", "echo hello")
        + file("/etc/sysctl.conf", "net.ipv4.ip_forward=0"): "/etc/sysctl.conf sets net.ipv4.ip_forward to 0",
        file("/etc/modprobe.d/cis.conf", "install overlay /bin/true"): "keeps the kernel module overlay from loading",
        "iptables -A FORWARD -j REJECT --reject-with icmp-host-prohibited": "pods: -A FORWARD -j REJECT",
        "iptables -N site; iptables -A INPUT -j site; "
        "iptables -A site -p tcp --dport 1024:11000 -j DROP": "from the kubelet's port 10250: -A site",
        drop_in(
            "kubelet.service.d/env.conf", "EnvironmentFile=/etc/sysconfig/kubelet"
        ): "need /etc/sysconfig/kubelet: not found",
        "mount --bind /usr/local/bin /usr/local/bin; mount -o remount,bind,noexec /usr/local/bin": "is mounted noexec",
    },
    "n3": {"chage -d 0 root": "Your password has expired"},
    "n4": {
        file("/etc/systemd/system/var-swap.swap", "[Swap]", "What=/var/swap", "[Install]", "WantedBy=swap.target")
        + "systemctl enable var-swap.swap": "the unit var-swap.swap",
        file("/etc/default/proxy", PROXY, "NO_PROXY=10.213.*")
        + drop_in("kubelet.service.d/proxy.conf", "EnvironmentFile=/etc/default/proxy"): "3128 (/etc/default/proxy)",
        drop_in("kubelet.service.d/docker.conf", "[Unit]", "Requires=docker.service"): "need docker.service",
        "nft 'add table inet site; add chain inet site forward "
        "{ type filter hook forward priority 0; policy drop; }'": "in chain inet site forward",
        file("/etc/iptables/rules.v4", "*filter", ":FORWARD DROP [0:0]", "COMMIT")
        + file(
            "/etc/systemd/system/multi-user.target.wants/netfilter-persistent.service"
        ): "rules.v4, which is loaded at boot, drops",
    },
}
MORE = {
    "n3": {
        file("/usr/lib/systemd/zram-generator.conf", "[zram0]"): "reboot: /usr/lib/systemd/zram-generator.conf",
        file("/etc/sysctl.d/99-gce.conf", "net.ipv4.ip_forward = 0"): "99-gce.conf sets net.ipv4.ip_forward to 0",
        "iptables -A INPUT -m state --state RELATED,ESTABLISHED -j ACCEPT; "
        "iptables -A INPUT -p tcp --dport 22 -j ACCEPT; iptables -A INPUT -j REJECT": "port 10250: -A INPUT -j REJECT",
    },
    "n4": {
        drop_in("multi-user.target.wants/zramswap.service", "ExecStart=/bin/true"): "the unit zramswap.service",
        "iptables -P FORWARD DROP; iptables -N ufw-before-forward; iptables -A FORWARD -j ufw-before-forward; "
        "iptables -A ufw-before-forward -p icmp -j ACCEPT": "packets of pods: -P FORWARD DROP",
    },
    "n1": {"usermod -s /usr/sbin/nologin root": "no command runs: This account is currently not available"},
    "n2": {
        "sed -i 's/^/command=\"echo Please login as the user ubuntu\" /' "
        "/root/.ssh/authorized_keys": "no command runs: Please login as the user ubuntu"
    },
}
SWAP_OFF_AT_BOOT = file("/etc/fstab", "/swapfile none swap sw 0 0") + drop_in(
    "multi-user.target.wants/swapoff.service", "ExecStart=/sbin/swapoff -a"
)
HARMLESS = (
    "ip route add 10.0.0.0/8 dev host0",
    file("/root/.bashrc", "umask 077", "printf 'Welcome {'", "echo no tty >&2"),
    file("/etc/fstab", "/swapfile none swap noauto 0 0", "#/dev/sda2 none swap sw 0 0"),
    file(MANAGER, "[Manager]", f"DefaultEnvironment={PROXY} NO_PROXY=10.0.0.0/8") + "systemctl daemon-reexec",
    file("/etc/sysctl.d/10-cis.conf", "net.ipv4.ip_forward=0"),
    "iptables -P FORWARD DROP; for way in -s -d; do iptables -I FORWARD $way 10.244.0.0/16 -j ACCEPT; done",
    drop_in("kubelet.service.d/limits.conf", "LimitNOFILE=4096", "EnvironmentFile=-/etc/default/kubelet"),
    "mkdir -p /etc/kubernetes/manifests /var/lib/kubelet/lost+found",
)


@pytest.mark.parametrize("faults", [REPORTED, MORE])
def test_preflight_names_each_cause(cluster: Cluster, faults: dict[str, dict[str, str]]) -> None:
    for name, planted in faults.items():
        plant(cluster, name, *planted)
    found = refusals(cluster)
    assert [why for name in faults for why in faults[name].values() if why not in found.get(name, "")] == [], found
    counts = {name: text.count("\n") for name, text in found.items()}
    assert counts == {name: len(each) for name, each in faults.items()}, "\n".join(found.values())
    assert not re.search("s3cret|Python", str(found))


def test_a_host_with_harmless_habits_joins_and_leaves(cluster: Cluster) -> None:
    plant(cluster, "n1", *HARMLESS)
    code, result = cluster.add("n1")
    assert (code, result["data"] and result["data"]["plan"]["warnings"]) == (0, []), result
    assert cluster.change("remove-node", "n1")[0] == 0
    assert "10.0.0.0/8" in cluster.hosts["n1"].exec(["ip", "route"]).out


def test_a_master_is_checked_as_the_user_of_etcd(cluster: Cluster) -> None:
    plant(cluster, "n1", "mkdir -p /var/lib/etcd/lost+found", "cp -a /etc/skel/. /var/lib/etcd", SWAP_OFF_AT_BOOT)
    plant(cluster, "n2", "chmod 750 /usr/local", in_memory("/var/lib/etcd", "size=3G"))
    other_installers = ("node-role.kubernetes.io/control-plane-", "kubernetes.io/role=master")
    cluster.kubectl("label", "node", "m1", *other_installers)
    try:
        code, result = cluster.change("add-master", "n1", "n2")
    finally:
        cluster.kubectl("label", "node", "m1", "node-role.kubernetes.io/control-plane=", "kubernetes.io/role-")
    assert code == 4
    closed, volatile = result["error"]["message"].splitlines()
    assert "n2: refused: disk: the user etcd needs /usr/local/bin, and cannot enter /usr/local" in closed
    assert "n2: refused: disk: /var/lib/etcd is in memory" in volatile


def test_images_are_requested_as_containerd_would(cluster: Cluster) -> None:
    text = re.sub(r"(?m)^(images|pause_image|verify_image):.*\n(?:\s*- .*\n)*", "", cluster.variables.read_text())
    cluster.variables.write_text(f"{text}pause_image: 127.0.0.1:5000/pause:1\nverify_image: 127.0.0.1:5000/typo:1\n")
    serve = "systemd-run python3 -m http.server --bind 127.0.0.1 --directory /srv/registry 5000"
    plant(cluster, "n1", file("/srv/registry/v2/pause/manifests/1", "{}"), serve)
    wait_until(lambda: ":5000" in cluster.hosts["n1"].exec(["ss", "-ltn"]).out, "the registry listens", timeout=20)
    done = cluster.scaler("add-node", "n1", "n2", "--plan", "--cluster", NAME)
    found = re.findall(r"(n\d): refused: images: containerd cannot pull \S+/(\w+):1: .*(404|refused)", done.err)
    assert found == [("n1", "typo", "404"), ("n2", "pause", "refused"), ("n2", "typo", "refused")], done.err
