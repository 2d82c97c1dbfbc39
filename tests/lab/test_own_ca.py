"""Clusters whose CAs are intermediates of a company's root."""

from __future__ import annotations

import json
import shlex
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

import pytest

from scaler.install.credentials import CA_NAMES, apiserver_subject
from scaler.lab import lab
from scaler.pki.certificates import SERVER, issue
from scaler.session.session import read_cluster
from tests.certificates import create_ca, saved_on_windows
from tests.lab.conftest import NAME, create_hosts

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.pki.certificates import Pair
    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab
ROOT = create_ca("company root")


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    name = f"{NAME}-ca"
    try:
        yield create_hosts(name, tmp_path / "state", "--masters", "2", "--workers", "1")
    finally:
        lab.down(name)


def put(path: Path, pair: Pair, certificates: bytes = b"") -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.with_suffix(".crt").write_bytes(certificates or pair.certificate)
    path.with_suffix(".key").write_bytes(pair.key)
    path.with_suffix(".key").chmod(0o600)


def succeeds(cluster: Cluster, *argv: str) -> Any:
    done = cluster.scaler(*argv, "--output", "json")
    assert done.status == 0, done.out + done.err
    return json.loads(done.out)["data"]


def grow(cluster: Cluster) -> None:
    for argv in (("add-node", "n1"), ("add-master", "m2", "--allow-even")):
        code, output = cluster.change(*argv)
        assert code == 0, output["error"]
    exported = cluster.state / "exported.kubeconfig"
    exported.write_text(cluster.scaler("kubeconfig", "--cluster", cluster.where.name).out)
    for master in ("m1", "m2"):
        server = f"--server=https://{cluster.hosts[master].address}:6443"
        assert (
            cluster.kubectl(f"--kubeconfig={exported}", server, "get", "--raw=/api/v1/nodes/n1/proxy/healthz") == "ok"
        )
    succeeds(cluster, "status", "--cluster", cluster.where.name)


def test_a_cluster_grows_with_intermediate_cas_alone(cluster: Cluster) -> None:
    for name in CA_NAMES:
        put(cluster.where.inventory / "pki" / name, create_ca(name, ROOT))
    code, output = cluster.change("init")
    assert code == 0, output["error"]
    grow(cluster)


def test_a_cluster_grows_with_a_hosts_chain_and_a_second_ca_before_the_signing_one(
    cluster: Cluster, tmp_path: Path
) -> None:
    pki, cas = cluster.where.inventory / "pki", {name: create_ca(name, ROOT) for name in CA_NAMES}
    for name, ca in cas.items():
        put(pki / name, ca, saved_on_windows(create_ca(f"old {name}"), ca))
    known, servers = read_cluster(cluster.where.name), create_ca("servers", cas["ca"])
    ready = issue(servers, apiserver_subject(known, known.hosts()["m2"]), [SERVER], datetime.now(UTC))
    put(pki / "hosts" / "m2" / "apiserver", ready, ready.certificate + servers.certificate)
    code, output = cluster.change("init")
    assert code == 0, output["error"]
    grow(cluster)
    for master in ("m1", "m2"):
        assert cluster.hosts[master].exec(["systemctl", "is-active", "kube-controller-manager"]).out == "active\n"

    cluster.environment["SCALER_INVENTORIES"] = str(tmp_path)
    login = f"--key={cluster.where.client_key}", f"--known-hosts={cluster.where.known_hosts}"
    admin = shlex.quote(known.settings.admin_kubeconfig.read_text())
    cluster.hosts["m1"].exec(["sh", "-c", f"mkdir -p /root/.kube && printf %s {admin} > /root/.kube/config"])
    succeeds(cluster, "adopt", str(cluster.hosts["m1"].address), "--name", "prod", *login)
    succeeds(cluster, "status", "--cluster", "prod")
