"""What workers are like when they have left: n1, which scaler set up on a data disk, and n2, another installer's."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest

from scaler.lab.images import BUSYBOX_TAG
from scaler.lab.tools import wait_until

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.lab.machine import LabMachine
    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

# A hardened host whose kubelet has a disk of its own, and rules of its administrator's.
PREPARE = """
echo 'umask 027' > /root/.bashrc
mkdir -p /data/kubelet/lost+found /opt/cni && chmod 710 /data/kubelet && chmod 750 /opt/cni
ln -s /data/kubelet /var/lib/kubelet
iptables -N SITE && iptables -N KUBE-SITE && iptables -A INPUT -j SITE && iptables -A SITE -j KUBE-SITE
"""
# Directories and links with their modes and owners, but for what the host's own programs write all the time.
DIRECTORIES = """
find /data /etc /opt /srv /usr /var -xdev \\( -path /var/lib/containerd -o -path /opt/containerd \
  -o -path /var/cache -o -path /var/tmp \
  -o -path /var/log/journal -o -path /var/lib/systemd \\) -prune -o -not -type f -printf '%p %M %U %G %l\\n' | sort
"""
ADD_RULES = """
i=0; while [ -e /run/adding ]; do iptables -w -A SITE -m comment --comment "rule-$i" -j RETURN || exit 1
i=$((i + 1)); echo $i > /run/added; done
"""
# Other units, paths and certificates, no receipt, an administrator's kubeconfig, and a container that is no pod's.
ANOTHER_INSTALLER = f"""
set -e
systemctl disable --now kubelet kube-proxy 2>/dev/null
mkdir -p /opt/kubernetes/cfg /opt/kubernetes/ssl /root/.kube /etc/kubernetes/ssl
cp -a /var/lib/kubelet/pki/* /opt/kubernetes/ssl/ && rm -r /var/lib/kubelet/pki
current=$(basename "$(readlink /opt/kubernetes/ssl/kubelet-client-current.pem)")
ln -sf "/opt/kubernetes/ssl/$current" /opt/kubernetes/ssl/kubelet-client-current.pem
sed 's#/var/lib/kubelet/pki#/opt/kubernetes/ssl#' \
  /var/lib/kubelet/kubeconfig > /opt/kubernetes/cfg/kubelet.kubeconfig
rm -f /var/lib/kubelet/kubeconfig /var/lib/kubelet/bootstrap.kubeconfig
sed -e 's#/var/lib/kubelet/pki#/opt/kubernetes/ssl#' -e '/bootstrap-kubeconfig/d' \
  -e 's#/var/lib/kubelet/kubeconfig#/opt/kubernetes/cfg/kubelet.kubeconfig#' \
  /etc/systemd/system/kubelet.service > /etc/systemd/system/k8s-node.service
rm /etc/systemd/system/kubelet.service
rm -r /var/lib/scaler
cat > /root/.kube/config
cp /opt/kubernetes/ssl/kubelet-client-current.pem /etc/kubernetes/ssl/spare-key.pem
systemctl daemon-reload
systemctl enable --now k8s-node kube-proxy
ctr --namespace k8s.io images export --local /tmp/image.tar {BUSYBOX_TAG}
ctr --namespace app images import --local /tmp/image.tar
rm /tmp/image.tar
ctr --namespace app run --detach {BUSYBOX_TAG} own sleep 54321
"""


class Left(NamedTuple):
    """Two workers that have left, and how they were before."""

    cluster: Cluster
    data: dict[str, Any]
    trees: dict[str, dict[str, Any]]
    directories: str

    def host(self, name: str) -> LabMachine:
        return self.cluster.hosts[name]


def shell(host: LabMachine, script: str, stdin: str = "") -> str:
    return host.exec(["sh", "-c", script], stdin=stdin).out


@pytest.fixture(scope="module")
def left(cluster: Cluster) -> Iterator[Left]:
    cluster.pristine()
    one, two = cluster.hosts["n1"], cluster.hosts["n2"]
    shell(one, PREPARE)
    trees, directories = {"n1": cluster.tree("n1")}, shell(one, DIRECTORIES)
    try:
        code, envelope = cluster.add("n1", "n2")
        assert code == 0, envelope
        cluster.kubectl("create", "-f", "-", stdin=json.dumps(daemon_set()))
        wait_until(lambda: "sleep 12345" in shell(two, "ps -ef"), "the DaemonSet's pod runs", timeout=60)
        shell(two, ANOTHER_INSTALLER, (cluster.where.inventory / "admin.kubeconfig").read_text())
        trees["n2"] = cluster.tree("n2")
        shell(one, f"touch /run/adding; ({ADD_RULES}) > /dev/null 2>&1 &")
        code, envelope = cluster.change("remove-node", "n1", "n2", "--max-unavailable", "2")
        shell(one, "rm /run/adding")
        assert code == 0, envelope
        yield Left(cluster, envelope["data"], trees, directories)
    finally:
        cluster.kubectl("delete", "--ignore-not-found", "--wait=false", "daemonset/returned")
        cluster.pristine()


def daemon_set() -> dict[str, Any]:
    container = {
        "name": "x",
        "image": BUSYBOX_TAG,
        "imagePullPolicy": "IfNotPresent",
        "command": ["sleep", "12345"],
    }
    labels = {"app": "returned"}
    spec = {"terminationGracePeriodSeconds": 0, "containers": [container]}
    template = {"metadata": {"labels": labels}, "spec": spec}
    return {
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": {"name": "returned"},
        "spec": {"selector": {"matchLabels": labels}, "template": template},
    }


def test_a_linked_directory_and_every_mode_are_as_before(left: Left) -> None:
    assert left.cluster.tree("n1") == left.trees["n1"]
    assert shell(left.host("n1"), DIRECTORIES) == left.directories


def test_no_rule_that_was_added_meanwhile_is_lost(left: Left) -> None:
    rules = shell(left.host("n1"), "iptables-save")
    added = int(shell(left.host("n1"), "cat /run/added"))
    assert added > 10
    assert [
        number for number in range(added) if f'"rule-{number}"' not in rules and f" rule-{number} " not in rules
    ] == []
    assert "-A SITE -j KUBE-SITE" in rules
    assert "KUBE-SERVICES" not in rules


def test_nothing_runs_of_a_node_that_another_installer_set_up(left: Left) -> None:
    host = left.host("n2")
    running = shell(host, "ps -ef")
    assert not any(name in running for name in ("bin/kubelet", "bin/kube-proxy", "sleep 12345"))
    assert "sleep 54321" in running
    assert host.exec(["systemctl", "is-enabled", "k8s-node", "kube-proxy"], check=False).out.split() == ["disabled"] * 2
    assert "KUBE-" not in shell(host, "iptables-save")
    assert "/var/lib/kubelet/" not in shell(host, "cat /proc/self/mountinfo")


def test_its_credentials_are_deleted_or_named_and_all_else_stays(left: Left) -> None:
    before, after = left.trees["n2"], left.cluster.tree("n2")
    deleted = {path for path in before if path not in after and "/pods/" not in path}
    assert {"/opt/kubernetes/cfg/kubelet.kubeconfig", "/etc/kubernetes/kube-proxy.kubeconfig"} <= deleted
    named = {path for path in deleted if path.startswith("/opt/kubernetes/ssl/kubelet") or path.endswith(".kubeconfig")}
    # The network of its pod goes with the pod.
    assert {path for path in deleted - named if "systemd" not in path and not path.startswith("/var/lib/cni/")} == set()
    assert left.host("n2").exec(["test", "-e", "/root/.kube/config"], check=False).status == 1
    (spare,) = left.data["measures"]["credentials_left"]["n2"]
    assert spare["path"] == "/etc/kubernetes/ssl/spare-key.pem"
    assert spare["gives"].startswith("user system:node:n2, group system:nodes, until ")
    assert "n1" not in left.data["later"]


def test_both_can_be_added_again(left: Left) -> None:
    code, envelope = left.cluster.add("n1", "n2")
    assert (code, envelope["data"]["added"]) == (0, ["n1", "n2"]), envelope
