"""The commands on the inventory itself, as their user sees them."""

from __future__ import annotations

import hashlib
import json
import re
from itertools import pairwise
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.kube import Kube
from scaler.clients.local import store
from scaler.clients.local.releases import OFFLINE
from scaler.session import session as sessions
from scaler.setup.show import without_secrets
from tests.fakes.clock import FakeClock
from tests.fakes.kube import FakeKube
from tests.messages import naming
from tests.unit import examples
from tests.unit.cli.inventories import invoke_cli
from tests.unit.releases import archive, serve, stand_in

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_httpserver import HTTPServer

ETCD = "/etcd-io/etcd/releases/download/v3.4.23"
KUBERNETES = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl", "kubelet", "kube-proxy")


@pytest.fixture
def manifest(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The manifest of a cluster with Kubernetes 1.20.2 and etcd 3.4.23; the file is missing."""
    path = tmp_path / "prod" / "binaries.sha256"
    known = examples.cluster(settings=examples.settings(binaries_manifest=path), directory=path.parent)
    monkeypatch.setenv(store.CACHE_VARIABLE, str(tmp_path / "cache"))
    monkeypatch.setattr(sessions, "read_cluster", lambda _: known)
    return path


@pytest.fixture
def mirror(httpserver: HTTPServer, monkeypatch: pytest.MonkeyPatch) -> HTTPServer:
    """The official sites with all that the cluster needs."""
    stand_in(httpserver, monkeypatch)
    for name in KUBERNETES:
        path = f"/v1.20.2/bin/linux/amd64/{name}"
        serve(httpserver, path, name.encode(), f"{path}.sha256", named=False)
    members = [f"etcd-v3.4.23-linux-amd64/{name}" for name in ("README.md", "etcd", "etcdctl")]
    serve(httpserver, f"{ETCD}/etcd-v3.4.23-linux-amd64.tar.gz", archive(*members), f"{ETCD}/SHA256SUMS")
    return httpserver


def sha(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def test_published_digests_are_added_and_etcd_is_in_the_store(mirror: HTTPServer, manifest: Path) -> None:
    manifest.parent.mkdir()
    manifest.write_text(f"# ours\n{sha('own')}  kubernetes/v1.20.2/linux-amd64/kubectl")
    done = invoke_cli("digests", "--cluster", "prod", "--yes", "--output", "json")
    assert done.exit_code == 0, done.output
    lines = manifest.read_text().splitlines()
    assert lines[:2] == ["# ours", f"{sha('own')}  kubernetes/v1.20.2/linux-amd64/kubectl"]
    assert f"{sha('kubelet')}  kubernetes/v1.20.2/linux-amd64/kubelet" in lines
    assert f"{sha('etcd-v3.4.23-linux-amd64/etcdctl')}  etcd/v3.4.23/linux-amd64/etcdctl" in lines
    assert len(lines) == 9
    assert (store.cache_dir() / "store" / "etcd" / "v3.4.23" / "linux-amd64" / "etcd").stat().st_mode & 0o111
    mirror.clear()
    again = invoke_cli("digests", "--cluster", "prod", "--yes")
    assert (again.exit_code, "8 digests present, 0 missing" in again.stdout) == (0, True)


def test_without_a_terminal_nothing_is_downloaded_until_yes(mirror: HTTPServer, manifest: Path) -> None:
    done = invoke_cli("digests", "--cluster", "prod")
    assert (done.exit_code, "use --yes" in done.stderr) == (3, True)
    assert f"etcd 3.4.23: etcd, etcdctl, from {mirror.url_for(ETCD)}/etcd-v3.4.23-linux-amd64.tar.gz" in done.stdout
    assert not mirror.log
    assert not manifest.exists()


def test_offline_the_error_names_the_next_step(manifest: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(OFFLINE, "1")
    done = invoke_cli("digests", "--cluster", "prod", "--yes")
    assert done.exit_code == 3
    assert done.stderr == naming(OFFLINE)
    assert done.stderr == naming("next:", "internet access")
    assert not manifest.exists()


def test_a_component_that_is_not_published_does_not_stop_the_others(mirror: HTTPServer, manifest: Path) -> None:
    mirror.clear()
    members = [f"etcd-v3.4.23-linux-amd64/{name}" for name in ("etcd", "etcdctl")]
    serve(mirror, f"{ETCD}/etcd-v3.4.23-linux-amd64.tar.gz", archive(*members), f"{ETCD}/SHA256SUMS")
    mirror.expect_request("/v1.20.2/bin/linux/amd64/kubelet.sha256").respond_with_data("<html>log in</html>")
    done = invoke_cli("digests", "--cluster", "prod", "--yes", "--output", "json")
    envelope: dict[str, Any] = json.loads(done.stdout)
    assert (done.exit_code, envelope["error"]["kind"]) == (2, "partial")
    assert set(envelope["data"]["failed"]) == {"kubernetes 1.20.2"}
    assert [line.split()[1] for line in manifest.read_text().splitlines()] == list(envelope["data"]["added"])
    assert set(envelope["data"]["added"]) == {f"etcd/v3.4.23/linux-amd64/{name}" for name in ("etcd", "etcdctl")}


def test_a_program_in_the_store_that_is_not_the_published_one_is_kept_and_refused(
    mirror: HTTPServer, manifest: Path
) -> None:
    del mirror
    own = store.cache_dir() / "store" / "etcd" / "v3.4.23" / "linux-amd64" / "etcd"
    own.parent.mkdir(parents=True)
    own.write_text("built here")
    done = invoke_cli("digests", "--cluster", "prod", "--yes")
    assert (done.exit_code, done.stderr) == (8, naming(own, "etcd 3.4.23"))
    assert own.read_text() == "built here"
    assert "etcd" not in manifest.read_text()


@pytest.fixture
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("SCALER_LAB_DIR", str(tmp_path / "labs"))
    monkeypatch.delenv("SCALER_INVENTORIES", raising=False)
    return tmp_path


NEW = (
    "new",
    "prod",
    "--masters",
    "192.0.2.11,192.0.2.12",
    "--workers",
    "w7=192.0.2.27",
    "--loadbalancers",
    "192.0.2.10",
)


@pytest.mark.usefixtures("here")
def test_without_internet_access_the_next_steps_lead_to_the_offline_archive() -> None:
    steps = json.loads(invoke_cli(*NEW, "--output", "json").stdout)["data"]["next"]
    assert steps[1] == "scaler inventory check --cluster prod"
    assert "scaler offline export" in invoke_cli("check", "--cluster", "prod").stdout


@pytest.mark.ansible
def test_a_new_inventory_passes_its_check_and_explains_every_variable(
    here: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("SCALER_OFFLINE")
    done = invoke_cli(*NEW, "--set", "ansible_user=ops", "--set", "kubernetes_version=1.30")
    assert done.exit_code == 0, done.output
    steps = ["trust", "inventory digests", "init", "add-master m2", "add-node w7"]
    *_, printed = done.stdout.partition("later:")[0].split("next:\n")
    assert [line.strip() for line in printed.splitlines()] == [f"scaler {s} --cluster prod" for s in steps]
    checked = invoke_cli("check", "--cluster", "prod", "--output", "json")
    assert (checked.exit_code, json.loads(checked.stdout)["data"]["mistakes"]) == (0, [])
    assert [
        todo["next"].rpartition(": ")[2].split(" --")[0] for todo in json.loads(checked.stdout)["data"]["todo"]
    ] == [
        "scaler trust",
        "scaler inventory digests",
        "scaler init",
    ]
    shown: dict[str, Any] = json.loads(invoke_cli("show", "--cluster", "prod", "--output", "json").stdout)["data"]
    assert shown["groups"] == {
        "masters": ["m1"],
        "etcd": ["m1"],
        "loadbalancers": ["lb1"],
        "workers": [],
        "standby": ["m2", "w7"],
    }
    assert shown["hosts"]["w7"]["user"] == "ops"
    assert shown["variables"]["api_endpoint"] == "192.0.2.10:6443"
    assert shown["variables"]["kubernetes_version"].startswith("1.30.")
    text = (here / "inventories" / "prod" / "group_vars" / "all.yml").read_text().splitlines()
    unexplained = [line for before, line in pairwise(text) if re.match(r"[a-z_]+:", line) and not before]
    assert unexplained == []


@pytest.mark.ansible
def test_one_of_two_inventories_in_a_directory_is_checked_by_its_path(here: Path) -> None:
    assert invoke_cli("new", "prod", "--masters", "192.0.2.11").exit_code == 0
    hosts = here / "inventories" / "prod" / "hosts.yml"
    hosts.with_name("staging.yml").write_text(hosts.read_text())
    done = invoke_cli("check", "--cluster", "inventories/prod/staging.yml")
    assert (done.exit_code, "no mistakes" in done.output) == (0, True), done.output


@pytest.mark.ansible
def test_nothing_is_written_if_a_value_is_wrong(here: Path) -> None:
    done = invoke_cli("new", "prod", "--masters", "m1=192.0.2.999")
    assert (done.exit_code, done.stderr) == (3, naming("error: hosts.yml: host m1: ansible_host:", "192.0.2.999"))
    assert list((here / "inventories").iterdir()) == []


@pytest.mark.parametrize(
    ("argv", "error"),
    [
        (("new", "prod"), "a cluster needs at least one master"),
        (("new", "prod", "--masters", "m1=192.0.2.11,m1=192.0.2.12"), "there are two hosts called m1"),
        (("new", "prod", "--masters", "192.0.2.11", "--set", "podcidr=1"), "unknown variable podcidr"),
        (("check", "--cluster", "prod"), "or create it: scaler inventory new prod"),
    ],
)
def test_a_mistake_is_reported_and_nothing_is_written(here: Path, argv: tuple[str, ...], error: str) -> None:
    done = invoke_cli(*argv)
    assert (done.exit_code, error in done.stderr) == (3, True), done.stderr
    assert not list(here.glob("inventories/*"))


@pytest.mark.parametrize("where", ["inventories/prod", "labs/prod/inventory"])
def test_an_existing_inventory_is_never_overwritten(here: Path, where: str) -> None:
    file = here / where / "hosts.yml"
    file.parent.mkdir(parents=True)
    file.write_text("ours")
    done = invoke_cli(*NEW)
    assert (done.exit_code, f"{file.parent} exists already" in done.stderr) == (3, True)
    assert [path for path in here.rglob("*") if path.is_file()] == [file]


@pytest.fixture
def existing(here: Path, monkeypatch: pytest.MonkeyPatch) -> FakeKube:
    """The API server of an existing cluster, whose kubeconfig is the file ``admin``."""
    config = {
        "current-context": "a",
        "contexts": [{"name": "a", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": {"server": "https://192.0.2.10:8443", "certificate-authority-data": ""}}],
        "users": [{"name": "u", "user": {"token": "t0p"}}],
    }
    networking = json.dumps({"networking": {"podSubnet": "10.50.0.0/16", "serviceSubnet": "10.60.0.0/16"}})
    (here / "admin").write_text(json.dumps(config))
    kube = FakeKube(FakeClock(), version="1.30.4+k3s1")
    for name, address in (("a", "192.0.2.11"), ("b", "192.0.2.21")):
        kube.add_node(name, address=address)["status"]["nodeInfo"]["containerRuntimeVersion"] = (
            "containerd://1.7.2-k3s1"
        )
    kube.add("Endpoints", "kubernetes", "default", subsets=[{"addresses": [{"ip": "192.0.2.11"}]}])
    kube.add("Service", "kube-dns", "kube-system", spec={"clusterIP": "10.60.0.10"})
    kube.add("ConfigMap", "kubeadm-config", "kube-system", data={"ClusterConfiguration": networking})
    kube.add("DaemonSet", "calico-node", "kube-system")
    kube.add_pod("etcd-a", "a", labels={"component": "etcd"}, containers=[{"image": "registry.k8s.io/etcd:3.5.15-0"}])
    monkeypatch.setattr(Kube, "connect", lambda *_, **__: kube)
    monkeypatch.setenv(store.CACHE_VARIABLE, str(here / "cache"))
    return kube


@pytest.mark.ansible
@pytest.mark.usefixtures("existing")
def test_an_existing_cluster_reports_its_hosts_versions_and_networks(here: Path) -> None:
    done = invoke_cli("new", "prod", "--from-kubeconfig", "admin", "--output", "json")
    assert done.exit_code == 0, done.output
    shown: dict[str, Any] = json.loads(invoke_cli("show", "--cluster", "prod", "--output", "json").stdout)["data"]
    assert (shown["groups"]["masters"], shown["groups"]["etcd"], shown["groups"]["workers"]) == (["a"], ["a"], ["b"])
    wanted = {
        "kubernetes_version": "1.30.4",
        "etcd_version": "3.5.15",
        "containerd_version": "1.7.2",
        "api_endpoint": "192.0.2.10:8443",
        "pod_cidr": "10.50.0.0/16",
        "service_cidr": "10.60.0.0/16",
        "cluster_dns": "10.60.0.10",
        "cni": "calico",
    }
    assert {name: shown["variables"][name] for name in wanted} == wanted
    assert (here / "inventories" / "prod" / "admin.kubeconfig").stat().st_mode & 0o777 == 0o600


def test_what_the_api_does_not_report_has_to_be_given(here: Path, existing: FakeKube) -> None:
    del existing.objects["ConfigMap", "kube-system", "kubeadm-config"]
    done = invoke_cli("new", "prod", "--from-kubeconfig", "admin")
    assert (done.exit_code, "add --set pod_cidr=… --set service_cidr=…" in done.stderr) == (3, True), done.stderr
    assert not (here / "inventories").exists()


def test_secrets_in_variables_are_not_shown() -> None:
    shown = without_secrets(
        {
            "kubelet_environment": ["HTTPS_PROXY=http://ops:pw1@proxy:3128", "API_TOKEN=pw2"],
            "loadbalancer_command": ["update", "--token", "pw3", "--password=pw4", "--header", "Authorization: pw5"],
            "x": {"secret": "pw6", "enable-bootstrap-token-auth": True, "port": 6443},
        }
    )
    assert "pw" not in json.dumps(shown)
    assert shown["x"] == {"secret": "***", "enable-bootstrap-token-auth": True, "port": 6443}
    assert shown["kubelet_environment"][0] == "HTTPS_PROXY=http://***@proxy:3128"
