"""A new master of an adopted cluster gets what was added to the running one by hand."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.clients.local.process import run
from scaler.lab.layouts import LabLayout
from scaler.lab.tools import wait_until
from scaler.pki.names import names_in
from tests.lab.foreign import Foreign, adopted

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.lab

# An audit webhook on the host itself, with files that only its kubeconfig names.
BY_HAND = r"""
mkdir /etc/hook; cd /etc/hook
cp /etc/kubernetes/ssl/ca.pem hook-ca.pem
printf 'apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: None}]\n' > policy.yaml
cat > config <<END
apiVersion: v1
kind: Config
current-context: hook
contexts: [{name: hook, context: {cluster: hook, user: hook}}]
clusters: [{name: hook, cluster: {server: "https://127.0.0.1:9443", certificate-authority: hook-ca.pem}}]
users:
- name: hook
  user:
    client-certificate-data: $(base64 -w0 /etc/kubernetes/ssl/kubernetes.pem)
    client-key-data: $(base64 -w0 /etc/kubernetes/ssl/kubernetes-key.pem)
END
flags="--audit-webhook-config-file=/etc/hook/config --audit-policy-file=/etc/hook/policy.yaml"
sed -i "s|--v=2|& $flags|" /etc/systemd/system/kube-apiserver.service
systemctl daemon-reload; systemctl restart kube-apiserver || { journalctl -u kube-apiserver -n 9 >&2; exit 1; }
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
    with adopted(LabLayout.kubeasz, tmp_path_factory.mktemp("home"), ["--workers", "2"], ["--masters", "3"]) as found:
        found.put_on_standby("m2", "m3")
        found.shell("m1", BY_HAND)
        ready = ("kubectl", "--cluster", "prod", "--", "get", "--raw", "/readyz")
        wait_until(lambda: found.scaler(*ready).status == 0, "the API answers", timeout=120)
        with (found.home / "prod" / "group_vars" / "all.yml").open("a") as file:
            file.write("\nkube_apiserver_cert_sans: [api.example.test]\n")
        found.does("add-master", "m2", "--allow-even", "--yes")
        yield found


def test_it_has_the_webhooks_kubeconfig_and_the_files_that_this_names(cluster: Foreign) -> None:
    assert cluster.shell("m2", "sha256sum /etc/hook/*") == cluster.shell("m1", "sha256sum /etc/hook/*")


def test_its_certificate_has_the_name_of_the_variable(cluster: Foreign) -> None:
    assert "api.example.test" in names_in(cluster.shell("m2", "cat /etc/kubernetes/ssl/kubernetes.pem").encode())


def test_the_data_directory_of_its_member_is_private(cluster: Foreign) -> None:
    assert cluster.shell("m2", "stat -c %a /var/lib/etcd").strip() == "700"


def test_masters_that_differ_are_refused_until_the_printed_command_has_copied_the_file(cluster: Foreign) -> None:
    cluster.shell("m2", "sed -i s/None/Metadata/ /etc/hook/policy.yaml")
    add = ("add-master", "m3", "--plan", "--cluster", "prod")
    code, result = cluster.json(*add)
    assert code == 4, result
    assert (
        "/etc/hook/policy.yaml on m2 has other content than /etc/hook/policy.yaml on m1" in result["error"]["message"]
    )
    run(["sh", "-ec", next(line for line in result["error"]["hint"].split("\n") if line.startswith("ssh "))])
    assert "Metadata" in cluster.shell("m1", "cat /etc/hook/policy.yaml")
    code, result = cluster.json(*add)
    assert code == 0, result["error"]
