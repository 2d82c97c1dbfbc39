"""What a removed worker may still log in with, as four installers and an administrator leave it."""

from __future__ import annotations

import base64
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

import pytest
import yaml
from cryptography.x509.oid import ExtendedKeyUsageOID

from scaler.clients.probes.node_parts import Parts
from scaler.host.read import credentials as script
from scaler.nodes import credentials
from scaler.nodes.credentials import ClusterIdentity
from scaler.pki import certificates
from scaler.pki.certificates import CertificateSubject
from tests.fakes.context import host
from tests.fakes.ssh import ThisMachine

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.pki.certificates import Pair

pytestmark = pytest.mark.system

NOW = datetime(2026, 3, 1, tzinfo=UTC)
SERVER = "https://10.0.0.5:6443"


@pytest.fixture(scope="module")
def ca() -> Pair:
    return certificates.new_ca("kubernetes", NOW)


@pytest.fixture(scope="module")
def other() -> Pair:
    return certificates.new_ca("another", NOW)


def user(ca: Pair, name: str, group: str) -> Pair:
    return certificates.issue(ca, CertificateSubject(name, group), [ExtendedKeyUsageOID.CLIENT_AUTH], NOW)


def kubeconfig(*clusters: dict[str, str], **who: str) -> str:
    """Return a kubeconfig as kubectl writes it."""
    document = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": str(number), "cluster": cluster} for number, cluster in enumerate(clusters)],
        "users": [{"name": "x", "user": who}],
    }
    return yaml.safe_dump(document)


def data(pem: bytes) -> str:
    return base64.b64encode(pem).decode()


def embedded(pair: Pair) -> dict[str, str]:
    return {"client-certificate-data": data(pair.certificate), "client-key-data": data(pair.key)}


class Disk:
    """Files of a host below a directory, where the places to search are too."""

    def __init__(self, root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.root, self.ssh = root, ThisMachine()
        for name in ("NODE_DIRECTORIES", "OTHER_DIRECTORIES"):
            monkeypatch.setattr(credentials, name, tuple(f"{root}{place}" for place in getattr(credentials, name)))

    def write(self, path: str, content: str | bytes) -> str:
        place = self.root / path.lstrip("/")
        place.parent.mkdir(parents=True, exist_ok=True)
        place.write_bytes(content.encode() if isinstance(content, str) else content)
        return str(place)

    def inspect(self, authority: ClusterIdentity, **more: Any) -> tuple[set[str], dict[str, str], bool]:
        """Return the node's own credentials, the others with what they give, and whether the node is proven."""
        given = {key: more.pop(key) for key in ("spared",) if key in more}
        parts = Parts(
            **{
                "units": (),
                "programs": (),
                "runtime": "",
                "directory": f"{self.root}/var/lib/kubelet",
                "certificates": f"{self.root}/var/lib/kubelet/pki",
                "kubeconfigs": (),
                "key": "",
                "control_plane": (),
                **more,
            }
        )
        found = credentials.inspect(self.ssh, host("n1", 1), parts, authority, **given)

        def short(path: str) -> str:
            return path.removeprefix(str(self.root))

        return {*map(short, found.own)}, {short(each.path): each.gives for each in found.others}, found.is_of_cluster


@pytest.fixture
def disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Disk:
    return Disk(tmp_path, monkeypatch)


def test_the_credentials_of_its_components_and_the_clusters_kubeconfigs_belong_to_the_node(
    disk: Disk, ca: Pair
) -> None:
    cluster = {"server": "https://127.0.0.1:6443", "certificate-authority-data": data(ca.certificate)}
    node, admin = user(ca, "system:node:n1", "system:nodes"), user(ca, "admin", "system:masters")
    own = disk.write("/etc/kubernetes/kubelet.kubeconfig", kubeconfig(cluster, **embedded(node)))
    disk.write("/root/.kube/config", kubeconfig(cluster, **embedded(admin)))
    disk.write("/etc/cni/net.d/calico-kubeconfig", kubeconfig(cluster, token="a token of calico's"))
    disk.write("/etc/kubernetes/ssl/admin-key.pem", admin.key)
    disk.write("/etc/kubernetes/ssl/both.pem", admin.key + admin.certificate)
    disk.write("/etc/kubernetes/ssl/admin.pem", admin.certificate)
    disk.write("/etc/kubernetes/ssl/ca-key.pem", ca.key)
    disk.write("/etc/kubernetes/ssl/ca.pem", ca.certificate)
    disk.write("/var/lib/kubelet/pki/kubelet.key", node.key)
    disk.write("/var/lib/kubelet/pods/x/own.key", node.key)
    found = disk.inspect(ClusterIdentity(ca.certificate.decode(), SERVER), kubeconfigs=(own,))
    assert found == (
        {
            "/etc/cni/net.d/calico-kubeconfig",
            "/etc/kubernetes/kubelet.kubeconfig",
            "/root/.kube/config",
            "/var/lib/kubelet/pki/kubelet.key",
        },
        {
            "/etc/kubernetes/ssl/admin-key.pem": "user admin, group system:masters, until 2027-03-01",
            "/etc/kubernetes/ssl/both.pem": "user admin, group system:masters, until 2027-03-01",
            "/etc/kubernetes/ssl/ca-key.pem": "key of the CA kubernetes: issues any certificate, until 2036-02-27",
        },
        True,
    )
    assert "a token of calico's" not in disk.ssh.output
    assert data(admin.key) not in disk.ssh.output
    assert admin.key.decode().splitlines()[1] not in disk.ssh.output


def test_a_kubelets_self_signed_certificate_goes_with_its_key(disk: Disk, ca: Pair) -> None:
    serving = user(ca, "n1", "system:nodes")
    disk.write("/var/lib/kubelet/pki/kubelet.key", serving.key)
    disk.write("/var/lib/kubelet/pki/kubelet.crt", serving.certificate)
    own, _, _ = disk.inspect(ClusterIdentity(ca.certificate.decode(), SERVER))
    assert own == {"/var/lib/kubelet/pki/kubelet.key", "/var/lib/kubelet/pki/kubelet.crt"}


def test_kubeconfigs_that_point_at_files_are_followed(disk: Disk, ca: Pair) -> None:
    node = user(ca, "system:node:n1", "system:nodes")
    disk.write("/opt/kubernetes/ssl/ca.pem", ca.certificate)
    disk.write("/opt/kubernetes/ssl/kubelet.pem", node.certificate)
    disk.write("/opt/kubernetes/ssl/kubelet-key.pem", node.key)
    cluster = {"server": SERVER, "certificate-authority": "../ssl/ca.pem"}
    who = {
        "client-certificate": "../ssl/kubelet.pem",
        "client-key": f"{disk.root}/opt/kubernetes/ssl/kubelet-key.pem",
    }
    own = disk.write("/opt/kubernetes/cfg/kubelet.kubeconfig", kubeconfig(cluster, **who))
    found = disk.inspect(ClusterIdentity(ca.certificate.decode(), SERVER), kubeconfigs=(own,))
    assert found[0] == {"/opt/kubernetes/cfg/kubelet.kubeconfig", "/opt/kubernetes/ssl/kubelet-key.pem"}


def test_another_clusters_kubeconfig_stays_and_one_of_both_is_named(disk: Disk, ca: Pair, other: Pair) -> None:
    ours, theirs = (
        {"server": "https://10.9.9.9:6443", "certificate-authority-data": data(each.certificate)}
        for each in (ca, other)
    )
    admin = user(ca, "admin", "system:masters")
    disk.write("/etc/kubernetes/admin.conf", kubeconfig(theirs, **embedded(admin)))
    disk.write("/root/.kube/config", kubeconfig(ours, theirs, **embedded(admin)))
    found = disk.inspect(ClusterIdentity(ca.certificate.decode(), SERVER))
    assert found == (set(), {"/root/.kube/config": "user admin, group system:masters, until 2027-03-01"}, False)


def test_without_a_ca_the_server_decides(disk: Disk, ca: Pair) -> None:
    for name, server in (("ours", SERVER), ("theirs", "https://10.9.9.9:6443")):
        disk.write(f"/etc/kubernetes/{name}.conf", kubeconfig({"server": server}, token="t"))
    assert disk.inspect(ClusterIdentity(ca.certificate.decode(), SERVER))[0] == {"/etc/kubernetes/ours.conf"}


@pytest.mark.parametrize("path", ["/etc/kubeasz/clusters/x/kubectl.kubeconfig", "/home/a/.kube/config"])
def test_credentials_of_an_installer_or_another_machine_are_only_listed(disk: Disk, ca: Pair, path: str) -> None:
    cluster = {"server": SERVER, "certificate-authority-data": data(ca.certificate)}
    admin = user(ca, "admin", "system:masters")
    disk.write(path, kubeconfig(cluster, **embedded(admin)))
    own, others, _ = disk.inspect(ClusterIdentity(ca.certificate.decode(), SERVER))
    assert (own, {*others}) == (set(), {path})


@pytest.mark.parametrize("why", ["control_plane", "spared"])
def test_credentials_of_other_programs_on_the_host_are_only_listed(disk: Disk, ca: Pair, why: str) -> None:
    cluster = {"server": SERVER, "certificate-authority-data": data(ca.certificate)}
    admin = user(ca, "admin", "system:masters")
    path = disk.write("/root/.kube/config", kubeconfig(cluster, **embedded(admin)))
    more: dict[str, Any] = {"control_plane": ("etcd",)} if why == "control_plane" else {"spared": path}
    own, others, _ = disk.inspect(ClusterIdentity(ca.certificate.decode(), SERVER), **more)
    assert (own, {*others}) == (set(), {"/root/.kube/config"})


def test_a_serving_key_outside_kubernetes_directories_may_be_the_hosts(disk: Disk, ca: Pair) -> None:
    node = user(ca, "n1", "")
    inside = disk.write("/etc/kubernetes/ssl/n1-key.pem", node.key)
    outside = disk.write("/etc/ssl/private/n1.key", node.key)
    authority = ClusterIdentity(ca.certificate.decode(), SERVER)
    assert disk.inspect(authority, key=inside)[0] == {"/etc/kubernetes/ssl/n1-key.pem"}
    own, others, _ = disk.inspect(authority, key=outside)
    assert (own, others["/etc/ssl/private/n1.key"]) == (set(), "a private key")


def test_the_key_of_the_cni_plugin_is_the_nodes_own(disk: Disk, ca: Pair) -> None:
    paths = ("/etc/calico/ssl/calico-key.pem", "/etc/kubeasz/calico-key.pem", "/etc/calico/ssl/other-key.pem")
    own, installers, _ = (disk.write(path, ca.key) for path in paths)
    disk.write(copy := "/etc/cni/net.d/calico-tls/etcd-key", ca.key)
    disk.write("/etc/cni/net.d/10-calico.conflist", f'{{"etcd_key_file": "{own}", "other": "{installers}"}}')
    deleted, others, _ = disk.inspect(ClusterIdentity(ca.certificate.decode(), SERVER))
    assert (deleted, {*others}) == ({paths[0], copy}, {*paths[1:]})


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
@pytest.mark.parametrize("value", [">-\n      S3CR\n      S3CR", "|\n\n      S3CR", "S3CR\n      S3CR", "\n      S3CR"])
def test_a_key_of_several_lines_stays_on_the_host(tmp_path: Path, value: str, newline: str) -> None:
    text = f"kind: Config\nusers:\n- user:\n    client-key-data: {value}\n    username: me\n  name: x\n"
    (tmp_path / "config").write_text(text, newline=newline)
    (sent,) = script.read([str(tmp_path / "config")], [])["files"].values()
    assert "S3CR" not in sent
    assert yaml.safe_load(sent)["users"] == [{"name": "x", "user": {"client-key-data": "hidden", "username": "me"}}]
