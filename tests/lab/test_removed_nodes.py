"""A copy of a removed worker's certificate, against the lab's API server."""

from __future__ import annotations

import base64
import secrets
from typing import TYPE_CHECKING

import pytest

from scaler.clients.clock import SystemClock, wait_while
from scaler.clients.kube import (
    AlreadyExistsError,
    ForbiddenError,
    JsonObject,
    Kube,
    WebhookError,
    kubeconfig,
    resources,
)
from scaler.install.reference import master_installer
from scaler.install.workers import signing_request
from scaler.pki.approval import CLIENT_SIGNER
from scaler.pki.certificates import CertificateSubject, new_key, request
from scaler.session.session import read_cluster
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab


def copied_client(cluster: Cluster, name: str, path: Path) -> Kube:
    settings = read_cluster(cluster.where.name).settings
    pem = cluster.hosts[name].exec(["cat", "/var/lib/kubelet/pki/kubelet-client-current.pem"]).out.encode()
    ca = base64.b64encode(kubeconfig.read(settings.admin_kubeconfig).ca).decode()
    path.write_bytes(kubeconfig.render(f"https://{settings.api_endpoint}", ca, kubeconfig.embedded_user(pem, pem)))
    return Kube.connect(path)


def access(admin: Kube, kubelet: Kube, name: str) -> tuple[bool, bool]:
    """Return whether the kubelet may create its Node, and whether it gets its next certificate."""
    node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name}}}
    content = request(new_key(), CertificateSubject(f"system:node:{name}", "system:nodes"))
    csr = signing_request(secrets.token_hex(6), content, CLIENT_SIGNER, ["digital signature", "client auth"])

    def may_create(document: JsonObject) -> bool:
        try:
            kubelet.create([document], dry_run=True)
        except ForbiddenError, WebhookError:
            return False
        except AlreadyExistsError:
            pass
        return True

    return may_create(node), may_create(csr) and master_installer.may_renew(admin, name)


def test_a_removed_node_stays_out_until_it_is_added_again(cluster: Cluster, tmp_path: Path) -> None:
    cluster.have_workers("n1")
    admin = Kube.connect(read_cluster(cluster.where.name).settings.admin_kubeconfig)
    copy, master = (copied_client(cluster, name, tmp_path / name) for name in ("n1", "m1"))
    assert access(admin, copy, "n1") == (True, True)

    code, output = cluster.change("remove-node", "n1")
    assert (code, output["data"]["later"]) == (0, {}), output
    assert output["data"]["warnings"] == [naming("n1", "keeps the images")]
    assert not wait_while(SystemClock(), lambda: any(access(admin, copy, "n1")), timeout=10, every=0.2)
    assert access(admin, master, "m1") == (True, True)
    assert admin.find(resources.NODES, "n1") is None

    code, output = cluster.add("n1")
    assert code == 0, output["error"]
    assert access(admin, copied_client(cluster, "n1", tmp_path / "again"), "n1") == (True, True)
