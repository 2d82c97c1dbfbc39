"""The first master is changed by hand; the second is refused until it can equal it. The tests run in their order."""

from __future__ import annotations

import json
import re
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import pytest
import yaml

from scaler.clients.local.process import run
from scaler.lab import lab
from scaler.lab.tools import wait_until
from scaler.pki.certificates import SERVER, CertificateSubject, Pair, issue
from scaler.pki.names import names_in
from tests.lab.by_hand import set_variables
from tests.lab.conftest import NAME, create_hosts
from tests.lab.masters import etcdctl

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

ADD = ("add-master", "m2", "--allow-even")
QUOTA = 8 << 30
FILES = {
    "admission.yaml": """\
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
  - {name: PodSecurity, path: pod-security.yaml}
""",
    "pod-security.yaml": """\
apiVersion: pod-security.admission.config.k8s.io/v1
kind: PodSecurityConfiguration
defaults: {enforce: privileged}
exemptions: {namespaces: [kube-system]}
""",
    "authorization.yaml": """\
apiVersion: apiserver.config.k8s.io/v1
kind: AuthorizationConfiguration
authorizers:
  - {type: Node, name: node}
  - {type: RBAC, name: rbac}
""",
}
NEW_KEY = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    name = f"{NAME}-equal"
    try:
        cluster = create_hosts(name, tmp_path_factory.mktemp("state"), "--masters", "2", "--workers", "0")
        for file, text in FILES.items():
            (cluster.where.inventory / file).write_text(text)
        flags = {
            "admission-control-config-file": "/etc/kubernetes/admission.yaml",
            "authorization-config": "/etc/kubernetes/authorization.yaml",
            "authorization-mode": None,
        }
        files = {f"/etc/kubernetes/{file}": file for file in FILES}
        set_variables(cluster, {"kube_apiserver_extra_args": flags, "kube_apiserver_files": files})
        set_variables(cluster, {"kubelet_config": {"kubeReserved": {"memory": "100Mi"}}})
        code, result = cluster.change("init")
        assert code == 0, result["error"]
        yield cluster
    finally:
        lab.down(name)


def change(cluster: Cluster, script: str, *restart: str) -> None:
    host = cluster.hosts["m1"]
    host.exec(["sh", "-ec", script])
    if restart:
        host.exec(["sh", "-ec", f"systemctl daemon-reload; systemctl restart {' '.join(restart)}"])
        ready = ("kubectl", "--cluster", cluster.where.name, "--", "get", "--raw", "/readyz")
        wait_until(lambda: cluster.scaler(*ready).status == 0, "the API answers", timeout=120)


def refusal(cluster: Cluster) -> dict[str, str]:
    code, result = cluster.change(*ADD, "--plan")
    assert code == 4, result.get("error")
    error: dict[str, str] = result["error"]
    return error


def follow(cluster: Cluster, hint: str) -> None:
    for command in re.findall(r"(?m)^\(umask .*", hint):
        run(["sh", "-c", command])
    set_variables(cluster, yaml.safe_load("\n".join(re.findall(r"(?m)^(?:\w+:$|  |- ).*", hint))) or {})


def test_an_unchanged_cluster_is_not_refused(cluster: Cluster) -> None:
    code, result = cluster.change(*ADD, "--plan")
    assert code == 0, result["error"]


def test_a_smaller_quota_than_the_members_is_refused(cluster: Cluster) -> None:
    before = cluster.variables.read_text()
    set_variables(cluster, {"etcd_config": {"quota-backend-bytes": 100000}})
    try:
        assert "m2 would get 100000" in refusal(cluster)["message"]
    finally:
        cluster.variables.write_text(before)


def test_a_changed_admission_policy_and_other_settings_are_refused(cluster: Cluster) -> None:
    script = """
        sed -i 's/enforce: privileged/enforce: restricted/' /etc/kubernetes/pod-security.yaml
        sed -i 's/level: Metadata/level: Request/' /etc/kubernetes/audit-policy.yaml
        mkdir /etc/systemd/system/kube-apiserver.service.d
        printf '[Service]\\nEnvironment=GOGC=90\\n' > /etc/systemd/system/kube-apiserver.service.d/site.conf
        cp /etc/etcd/pki/ca.crt /etc/etcd/pki/peers.crt
        cat /etc/kubernetes/pki/ca.crt >> /etc/etcd/pki/peers.crt
        sed -i '/--peer-trusted/ s|pki/ca.crt|pki/peers.crt|' /etc/systemd/system/etcd.service
        echo ETCD_MAX_REQUEST_BYTES=4194304 >> /etc/etcd/etcd.conf
    """
    change(cluster, script, "etcd", "kube-apiserver")
    error = refusal(cluster)
    follow(cluster, error["hint"])
    expected = ("pod-security.yaml on m1", "audit-policy.yaml on m1", "GOGC", "peers.crt", "--max-request-bytes")
    assert [each for each in expected if each not in error["message"]] == []


def test_a_new_encryption_key_is_refused_with_the_command_that_copies_it(cluster: Cluster) -> None:
    key = f"            - {{name: key2, secret: {NEW_KEY}}}"
    change(cluster, f"sed -i 's/^ *keys:$/&\\n{key}/' /etc/kubernetes/encryption.yaml")
    try:
        error = refusal(cluster)
        assert "/etc/kubernetes/encryption.yaml on m1 has other content than" in error["message"]
        assert NEW_KEY not in str(error)
        follow(cluster, error["hint"])
        assert NEW_KEY in (cluster.where.inventory / "pki" / "encryption.yaml").read_text()
    finally:
        text = cluster.hosts["m1"].exec(["cat", "/etc/kubernetes/encryption.yaml"]).out
        (cluster.where.inventory / "pki" / "encryption.yaml").write_text(text)


@pytest.fixture(scope="module")
def grown(cluster: Cluster) -> Cluster:
    """Give the first master one more name and a larger quota, and add the second."""
    host, pki, path = cluster.hosts["m1"], cluster.where.inventory / "pki", "/etc/kubernetes/pki/apiserver"
    names = names_in(host.exec(["cat", f"{path}.crt"]).out.encode())
    addresses = {name for name in names if name[0].isdigit()}
    subject = CertificateSubject(
        "kube-apiserver", dns=(*(names - addresses), "api.example.test"), addresses=tuple(addresses)
    )
    ca = Pair((pki / "ca.crt").read_bytes(), (pki / "ca.key").read_bytes())
    for ending, content in zip(("crt", "key"), issue(ca, subject, [SERVER], datetime.now(UTC)), strict=True):
        host.exec(["tee", f"{path}.{ending}"], stdin=content.decode())
    change(cluster, f"echo ETCD_QUOTA_BACKEND_BYTES={QUOTA} >> /etc/etcd/etcd.conf", "etcd", "kube-apiserver")
    code, result = cluster.change(*ADD)
    assert code == 0, result["error"]
    return cluster


def at_m2(cluster: Cluster, *argv: str) -> tuple[int, str]:
    server = f"--server=https://{cluster.hosts['m2'].address}:6443"
    done = cluster.scaler("kubectl", "--cluster", cluster.where.name, "--", server, *argv)
    return done.status, done.out + done.err


def test_the_new_master_answers_under_the_first_ones_name(grown: Cluster) -> None:
    assert at_m2(grown, "--tls-server-name=api.example.test", "get", "--raw", "/readyz")[0] == 0


def test_the_new_master_enforces_the_admission_policy(grown: Cluster) -> None:
    assert "violates PodSecurity" in at_m2(grown, "run", "t", "--image=none", "--dry-run=server")[1]


def test_the_new_member_has_the_first_ones_quota(grown: Cluster) -> None:
    assert etcdctl(grown, "endpoint", "status", on="m2")[0]["Status"]["dbSizeQuota"] == QUOTA


@pytest.mark.parametrize("name", ["m1", "m2"])
def test_every_master_runs_with_the_settings_of_the_inventory(grown: Cluster, name: str) -> None:
    command = grown.hosts[name].exec(["sh", "-c", "tr '\\0' ' ' < /proc/$(pidof kube-apiserver)/cmdline"]).out
    assert "--authorization-config=/etc/kubernetes/authorization.yaml" in command
    assert "--authorization-mode" not in command
    configuration = json.loads(grown.kubectl("get", "--raw", f"/api/v1/nodes/{name}/proxy/configz"))
    assert configuration["kubeletconfig"]["kubeReserved"] == {"cpu": "500m", "memory": "100Mi"}
