"""A control plane that does not run as root grows, is maintained and shrinks. Each test continues after the last."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.lab.images import BUSYBOX_TAG
from scaler.lab.layout import Lab
from scaler.lab.layouts import LabLayout, build
from scaler.lab.tools import wait_until
from tests.lab.adopted import failure, members, planted
from tests.lab.foreign import NAME, Foreign, started
from tests.lab.judge import assert_cluster_works
from tests.lab.restores import allow_etcdutl
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = [pytest.mark.lab, pytest.mark.rotating("cluster")]

UNUSUAL_PORT = 5443
# Another port, a user by its number, a key that a group opens, and a directory to which the API server writes.
BY_HAND = f"""
cd /etc/systemd/system
install -d -m 0750 -o k8s -g k8s /srv/audit
flags="--secure-port={UNUSUAL_PORT} --audit-log-path=/srv/audit/api.log"
sed -i "s|--allow-privileged=true|& $flags|" kube-apiserver.service
sed -i "s|User=k8s|User=$(id -u k8s)|" kube-scheduler.service
gpasswd --add k8s etcd
chgrp etcd /etc/kubernetes/controller/pki/cert-k8s-apiserver-etcd-key.pem
chown etcd:root /var/lib/etcd
systemctl daemon-reload
"""
BALANCER = f"""\
apiVersion: v1
kind: Pod
metadata: {{name: balancer, namespace: default}}
spec:
  hostNetwork: true
  terminationGracePeriodSeconds: 0
  containers:
    - {{name: balancer, image: "{BUSYBOX_TAG}", command: [nc, -ll, -p, "6443", -e, nc, "%s", "{UNUSUAL_PORT}"]}}
"""
KUBELET_CONFIG = "/etc/kubernetes/worker/kubelet/kubelet-config.yaml"
CONTROL_PLANE = "kube-apiserver kube-controller-manager kube-scheduler"
OWNERS = """
find /etc/kubernetes/controller /etc/etcd ! -name 'ca-*-key.pem' -printf '%p %u:%g %m\\n'
find /var/lib/etcd /srv -maxdepth 1 \\( -name etcd -o -name audit \\) -printf '%p %u:%g %m\\n'
"""
ACCOUNTS = "cat /etc/passwd /etc/group; stat -c '%U:%G %a' /var/lib/etcd /srv/audit || true"


def change_by_hand(cluster: Foreign) -> None:
    """Make the cluster like one of qist: another port, and a load balancer in a static pod on each node."""
    address = cluster.hosts["m1"].address
    cluster.shell("m1", BY_HAND)
    path = Lab(NAME).root / build.KUBECONFIG
    path.write_text(path.read_text().replace(":6443", f":{UNUSUAL_PORT}"))
    for name in ("m1", "n1"):
        cluster.shell(name, "mkdir /etc/kubernetes/manifests")
        cluster.hosts[name].exec(["tee", "/etc/kubernetes/manifests/balancer.yaml"], stdin=BALANCER % address)
        cluster.shell(name, f"find /etc/kubernetes -name kubeconfig | xargs sed -i s/{address}:6443/127.0.0.1:6443/")
        cluster.shell(name, f"echo 'staticPodPath: /etc/kubernetes/manifests' >> {KUBELET_CONFIG}")
    cluster.shell("m1", f"systemctl kill --signal=KILL kube-apiserver; systemctl restart {CONTROL_PLANE}")
    wait_until(lambda: f":{UNUSUAL_PORT} " in cluster.shell("m1", "ss -ltn"), "the API server listens", timeout=60)
    for name in ("m1", "n1"):
        cluster.shell(name, "systemctl restart kubelet kube-proxy")
    pods = "kubectl --kubeconfig=/etc/kubernetes/worker/kubelet/kubeconfig get pod balancer-m1 2>&1 || true"
    wait_until(lambda: "Running" in cluster.shell("m1", pods), "the load balancer runs", timeout=120, every=1)
    # An API server corrects the addresses of its Service, but not their port.
    delete = ["kubectl", "--kubeconfig=/dev/stdin", "delete", "endpoints,endpointslices", "kubernetes"]
    cluster.hosts["m1"].exec(delete, stdin=path.read_text())


@pytest.fixture(scope="module", params=["as_the_roles", "changed_by_hand"])
def cluster(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
    with started(LabLayout.githubixx, tmp_path_factory.mktemp("home"), ["--workers", "2"], ["--masters", "3"]) as found:
        if request.param == "changed_by_hand":
            change_by_hand(found)
        # On m2, the numbers of the accounts are taken. m3 has one of the users, and directories of root.
        for user in ("k8s", "etcd"):
            found.shell("m2", f"useradd --system --uid {found.shell('m1', f'id -u {user}').strip()} not-{user}")
        found.shell("m3", "useradd --uid 2000 k8s; mkdir -p /var/lib/etcd /srv/audit")
        code, result = found.adopt("prod", f"--kubeconfig={Lab(NAME).root / build.KUBECONFIG}", "--with-keys")
        assert code == 0, result
        advice = [each["next"] for each in result["data"]["commands"]["add-master"]["obstacles"]]
        assert advice == [naming("scaler set-endpoint --vip")] * (request.param == "changed_by_hand")
        found.put_on_standby("m2", "m3")
        yield found


def owners(cluster: Foreign, name: str) -> set[str]:
    return set(cluster.shell(name, OWNERS).splitlines())


@pytest.fixture(scope="module", autouse=True)
def of_reference(cluster: Foreign) -> set[str]:
    return owners(cluster, "m1")


@pytest.fixture(scope="module", autouse=True)
def accounts_before(cluster: Foreign) -> dict[str, str]:
    return {name: cluster.shell(name, ACCOUNTS) for name in ("m2", "m3")}


def assert_owners_stay(cluster: Foreign, of_reference: set[str]) -> None:
    for name in ("m1", "m2", "m3"):
        assert of_reference <= owners(cluster, name), name
        assert cluster.shell(name, "find /var/lib/etcd/member ! -user etcd") == ""
        users = cluster.shell(name, "ps -o user= -C etcd,kube-apiserver,kube-controller,kube-scheduler").split()
        assert sorted(users) == ["etcd", "k8s", "k8s", "k8s"]


def vip(cluster: Foreign) -> str:
    return "--vip=" + str(cluster.hosts["m1"].address).rpartition(".")[0] + ".250"


def test_a_rollback_removes_the_accounts(cluster: Foreign, accounts_before: dict[str, str]) -> None:
    condition = "/run/systemd/system/kube-apiserver.service.d/fail.conf"
    fault = (
        f"mkdir -p $(dirname {condition}); printf '[Service]\\nExecStartPre=/bin/false\\nRestart=no\\n' > {condition}"
    )
    with planted(cluster, "m3", fault, f"rm {condition}; systemctl daemon-reload"):
        assert failure(cluster, 9, "add-master", "m3", "--allow-even", vip(cluster), "--yes") == naming(
            "kube-apiserver"
        )
    assert cluster.shell("m3", ACCOUNTS) == accounts_before["m3"]


def test_new_masters_get_the_users_owners_and_modes(cluster: Foreign, of_reference: set[str]) -> None:
    assert cluster.does("add-master", "m2", "m3", vip(cluster), "--yes")["added"] == ["m2", "m3"]
    assert members(cluster)[0] == ["m1", "m2", "m3"]
    assert_owners_stay(cluster, of_reference)
    for name in ("m1", "m2", "n1"):
        assert "127.0.0.1" not in cluster.shell(name, "find /etc/kubernetes -name kubeconfig | xargs grep server:")
    events = cluster.kubectl("get", "events", "--output=jsonpath={.items[*].reason}")
    assert "UnexpectedAdmissionError" not in events
    assert_cluster_works(cluster)


def test_a_renewal_keeps_the_owners(cluster: Foreign, of_reference: set[str]) -> None:
    key = "cat /etc/kubernetes/controller/pki/cert-k8s-apiserver.pem"
    before = cluster.shell("m2", key)
    cluster.does("certs", "renew", "--all", "--yes")
    assert cluster.shell("m2", key) != before
    assert_owners_stay(cluster, of_reference)


def test_a_restore_keeps_the_owners(cluster: Foreign, of_reference: set[str]) -> None:
    allow_etcdutl(cluster.home / "prod")
    snapshot = cluster.does("snapshot")["snapshot"]
    cluster.does("restore", f"--snapshot={snapshot}", "--yes")
    assert_owners_stay(cluster, of_reference)


def test_a_removed_master_has_its_former_accounts(cluster: Foreign, accounts_before: dict[str, str]) -> None:
    cluster.does("remove-master", "m2", "m3", "--yes")
    assert members(cluster)[0] == ["m1"]
    assert cluster.shell("m3", "stat -c %U /var/lib/etcd /srv/audit").split() == ["root", "root"]
    for name, before in accounts_before.items():
        assert set(before.splitlines()) <= set(cluster.shell(name, ACCOUNTS).splitlines())
        assert cluster.shell(name, "getent passwd etcd || true") == ""
    assert_cluster_works(cluster)
