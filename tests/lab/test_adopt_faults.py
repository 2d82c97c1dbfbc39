"""On a cluster in the layout of kubeasz each failure names its true cause, and leaves every host as it was."""

from __future__ import annotations

import json
import shutil
from typing import TYPE_CHECKING

import pytest

from scaler.lab.layouts import LabLayout
from scaler.lab.tools import wait_until
from tests.lab.adopted import failure, planted
from tests.lab.foreign import Foreign, adopted, changed

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = pytest.mark.lab

CONFIG = "/var/lib/kubelet/config.yaml"
DROP_INS = "/etc/systemd/system/kubelet.service.d"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
    with adopted(LabLayout.kubeasz, tmp_path_factory.mktemp("home"), [], []) as found:
        found.put_on_standby("n3")
        yield found


@pytest.fixture
def inventory(cluster: Foreign, tmp_path: Path) -> Iterator[Path]:
    """The directory of prod, which is restored afterwards."""
    copy = shutil.copytree(cluster.home / "prod", tmp_path / "prod")
    yield cluster.home / "prod"
    shutil.rmtree(cluster.home / "prod")
    shutil.copytree(copy, cluster.home / "prod")


def edit(path: Path, old: str, new: str) -> None:
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new))


def test_a_worker_is_no_place_to_begin(cluster: Foreign) -> None:
    code, result = cluster.adopt("other", through="n1")
    assert code == 4
    assert "no API server runs there" in result["error"]["message"]
    assert not (cluster.home / "other").exists()


def test_status_names_a_missing_kubeconfig(cluster: Foreign, inventory: Path) -> None:
    (inventory / "admin.kubeconfig").unlink()
    assert "admin.kubeconfig: No such file" in failure(cluster, 3, "status")


@pytest.mark.parametrize(("old", "new"), [("ssl/etcd.pem", "ssl/other.pem"), ("loopback: false", "loopback: true")])
def test_an_etcd_that_cannot_be_queried_has_not_lost_quorum(
    cluster: Foreign, inventory: Path, old: str, new: str
) -> None:
    edit(inventory / "group_vars/all.yml", old, new)
    assert "quorum is unknown" in failure(cluster, 4, "status")


def test_the_address_of_a_dns_cache_is_explained(cluster: Foreign, inventory: Path) -> None:
    edit(inventory / "group_vars/all.yml", "cluster_dns: 10.96.0.10", "cluster_dns: 169.254.20.10")
    assert "give the DNS Service's address" in failure(cluster, 3, "status")


def test_without_a_model_the_plan_says_that_tokens_are_not_accepted(cluster: Foreign, inventory: Path) -> None:
    edit(inventory / "group_vars/all.yml", "worker_model: layout/worker", "images: [pause/v1/linux-amd64/pause.tar]")
    assert "m1 accepts no bootstrap tokens" in failure(cluster, 4, "add-node", "n3", "--plan")


@pytest.mark.parametrize(
    ("host", "fault", "repair", "cause"),
    [
        ("m1", "echo 192.0.2.9 n3 >> /etc/hosts", "sed -i /192.0.2.9/d /etc/hosts", "n3 is 192.0.2.9 there"),
        ("n3", "mv /usr/sbin/nginx /root", "mv /root/nginx /usr/sbin", "install the package nginx"),
        ("n1", f"sed -i s/110/200/ {CONFIG}", f"sed -i s/200/110/ {CONFIG}", "has 'maxPods: 200' where the model has"),
    ],
)
def test_the_plan_finds_what_a_node_would_lack(
    cluster: Foreign, host: str, fault: str, repair: str, cause: str
) -> None:
    with planted(cluster, host, fault, repair):
        assert cause in failure(cluster, 4, "add-node", "n3", "--plan")


def test_the_operator_decides_between_workers_that_differ(cluster: Foreign) -> None:
    add = ("add-node", str(cluster.hosts["n3"].address), "--name", "n3", "--plan")
    with planted(cluster, "n2", f"sed -i s/110/200/ {CONFIG}", f"sed -i s/200/110/ {CONFIG}"):
        assert cluster.adopt("mixed")[0] == 0
        assert f"n2: {CONFIG}: has 'maxPods: 200'" in failure(cluster, 4, *add, name="mixed")
        assert cluster.json("adopt", "--refresh", "--reference", "n2", "--name", "mixed")[0] == 0
    assert "maxPods: 200" in (cluster.home / f"mixed/layout/worker/files{CONFIG}").read_text()
    assert "maxPods: 110" in (cluster.home / f"mixed/layout/worker.1/files{CONFIG}").read_text()


def test_a_real_password_is_copied_only_on_request(cluster: Foreign, inventory: Path) -> None:
    path = "/etc/containerd/certs.d/harbor.scaler.local:8443/hosts.toml"
    with planted(
        cluster, "n1", f"sed -i.old s/dXNlcm5h/YWRtaW46/ {path}; mv {path}.old /root", f"mv /root/*.old {path}"
    ):
        cluster.json("adopt", "--refresh", "--reference", "n1", "--name", "prod")
        assert not (inventory / f"layout/worker/files{path}").exists()
        assert "scaler adopt --refresh --with-secrets" in failure(cluster, 4, "add-node", "n3", "--plan")
        done = cluster.scaler("adopt", "--refresh", "--with-secrets", "--name", "prod")
        assert (done.status, "YWRtaW46" in done.out + done.err) == (0, False), done.err
        assert (inventory / f"layout/worker/files{path}").read_text() == cluster.shell("n1", f"cat {path}")
        cluster.does("add-node", "n3", "--plan")


def test_a_model_without_the_block_of_sctp_is_used_with_a_warning(cluster: Foreign, inventory: Path) -> None:
    edit(inventory / "layout/worker/index.yml", "  /etc/modprobe.d/sctp.conf: {}\n", "")
    (warning,) = [each for each in cluster.does("add-node", "n3", "--plan")["plan"]["warnings"] if "sctp.conf" in each]
    assert "scaler adopt --refresh --reference n1" in warning


def test_a_model_without_a_service_that_the_kubelet_requires_is_refused(cluster: Foreign) -> None:
    unit, text = "/etc/systemd/system/site.service", "[Service]\nExecStart=true\n[Install]\nRequiredBy=kubelet.service"
    with planted(cluster, "n1", f"echo '{text}' > {unit}; systemctl enable site", f"systemctl disable site; rm {unit}"):
        refusal = failure(cluster, 4, "add-node", "n3", "--plan")
    assert f"{unit}: is not in the model" in refusal
    assert "scaler adopt --refresh --reference n1" in refusal


def test_a_failed_join_shows_one_line_of_the_log_and_is_rolled_back_everywhere(
    cluster: Foreign, inventory: Path
) -> None:
    path = "/etc/kube-lb/conf/kube-lb.conf"
    edit(inventory / f"layout/worker/files{path}", "worker_processes", "worker_mistake")
    edit(inventory / "layout/worker/index.yml", f"{path}: {{}}", f"{path}: {{compare: false}}")
    before, routes = cluster.files(), cluster.shell("n1", "ip route")
    assert failure(cluster, 9, "add-node", "n3", "--yes").count('unknown directive "worker_mistake"') == 1
    assert {name: changed(before[name], files) for name, files in cluster.files().items()} == {n: {} for n in before}
    assert cluster.shell("n1", "ip route") == routes
    assert "n3" not in cluster.kubectl("get", "nodes")


def test_a_prefetched_node_pulls_from_the_private_registry_and_survives_a_reboot(cluster: Foreign) -> None:
    cluster.does("prefetch", "n3", "--yes")
    measures = cluster.does("add-node", "n3", "--yes")["measures"]
    assert measures["payload_bytes"] + measures["downloaded_bytes"] < 20 << 20
    image = cluster.kubectl("-n", "kube-system", "get", "deploy/coredns", "-o", "jsonpath={..image}")
    cluster.hosts["n3"].reboot()
    where = {"spec": {"nodeSelector": {"kubernetes.io/role": "node", "kubernetes.io/hostname": "n3"}}}
    cluster.kubectl("run", "pulled", f"--image={image}", f"--overrides={json.dumps(where)}")
    cluster.kubectl("wait", "--for=condition=Ready", "pod/pulled", "--timeout=90s")
    cluster.kubectl("delete", "pod/pulled", "--now")


def test_the_new_kubelet_renews_its_client_certificate(cluster: Foreign) -> None:
    current = "/var/lib/kubelet/pki/kubelet-client-current.pem"
    cluster.shell("n3", f"cat {current} > /srv/shared/n3.pem")
    # The same certificate, in the last days of its life.
    cluster.shell(
        "m1",
        "cd /srv/shared; ca=/etc/kubernetes/ssl/ca; openssl pkey -in n3.pem > old.pem;"
        "openssl req -new -key old.pem -subj /O=system:nodes/CN=system:node:n3 | "
        "LD_PRELOAD=$(ls /usr/lib/*/faketime/libfaketime.so.1) FAKETIME=-99d "
        "openssl x509 -req -CA $ca.pem -CAkey $ca-key.pem -days 100 >> old.pem",
    )
    cluster.shell("n3", f"cat /srv/shared/old.pem > {current}; systemctl restart kubelet")
    wait_until(lambda: "first" not in cluster.shell("n3", f"readlink {current}"), "it has a new one", timeout=60)


def test_a_running_node_is_only_tested_and_written_to_the_inventory(cluster: Foreign) -> None:
    hosts, entry = (
        cluster.home / "prod/hosts.yml",
        f"        n2:\n          ansible_host: {cluster.hosts['n2'].address}\n",
    )
    edit(hosts, entry, "")
    hosts.write_text(f"{hosts.read_text().partition('    standby:')[0]}    standby:\n      hosts:\n{entry}")
    steps = cluster.does("add-node", "n2", "--yes")["plan"]["steps"]
    assert [each["step"] for each in steps] == ["join_verified", "inventory_written"]


def test_a_removed_old_worker_has_no_access_and_a_failed_return_restores_its_files(cluster: Foreign) -> None:
    cluster.does("remove-node", "n2", "--yes")
    assert "kubeconfig" not in cluster.shell("n2", "ls /etc/kubernetes")
    assert "ca-key.pem" not in cluster.shell("n2", "ls -R /etc/kubernetes")
    cluster.shell("n2", f"mkdir {DROP_INS}; printf '[Service]\\nExecStartPre=/bin/false\\n' > {DROP_INS}/fail.conf")
    before = cluster.files()["n2"]
    assert cluster.does("add-node", "n2", "--yes", code=9)["plan"]["steps"][0]["step"] == "installations_moved_aside"
    assert changed(before, cluster.files()["n2"]) == {}
    cluster.shell("n2", f"rm -r {DROP_INS}; systemctl daemon-reload; test ! -e /var/lib/scaler/aside")


def test_a_removed_old_worker_returns_again_and_again(cluster: Foreign) -> None:
    assert cluster.does("add-node", "n2", "--yes")["added"] == ["n2"]
    cluster.does("remove-node", "n2", "--yes")
    # The kubelet's directory is a mount point.
    assert "failSwapOn" in cluster.shell("n2", f"cat /var/lib/kubelet/.scaler-aside/*{CONFIG}")
    assert cluster.does("add-node", "n2", "--yes")["added"] == ["n2"]
    cluster.start_pod_and_resolve("n2")
