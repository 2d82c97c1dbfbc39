"""After an export, and an import into an empty cache, commands on fake hosts find all their files in the real store."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.local.releases import OFFLINE
from scaler.clients.ssh import SshResult
from scaler.model.imported_images import ImportedImage
from scaler.model.inventory import Settings
from tests.fakes import control_plane
from tests.fakes.restore import RestorableCluster
from tests.fakes.ssh import returned
from tests.fakes.upgrades import UpgradingCluster
from tests.fakes.whole_cluster import WholeCluster
from tests.servers import publishers
from tests.unit.cli.applying import change_settings
from tests.unit.cli.commands import opened, run_json
from tests.unit.maintenance.restore.commands import save
from tests.unit.releases import stand_in

if TYPE_CHECKING:
    from collections.abc import Callable

    from pytest_httpserver import HTTPServer

    from scaler.model.inventory import Host

    Transfer = Callable[..., list[str]]

BUSYBOX = ImportedImage("docker.io/library/busybox:1.36", "a" * 64)


def scaler(line: str) -> Any:
    result = run_json(*line.split())
    assert result["exit_code"] == 0, result.get("error")
    return result["data"]


@pytest.fixture
def transfer(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, httpserver: HTTPServer) -> Transfer:
    """Return a function that brings a cluster's binaries to its site, and returns the commands of their upgrades."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("SCALER_CACHE_DIR", str(tmp_path / "cache"))
    monkeypatch.setattr(control_plane, "VerifiedStore", lambda _directory, _version, real: real)

    def export_and_import(cluster: WholeCluster, options: str = "") -> list[str]:
        opened(cluster, monkeypatch, tmp_path)
        change_settings(cluster, binaries=Settings.model_fields["binaries"].default)
        cluster.settings.binaries_manifest.unlink(missing_ok=True)
        export = f"offline export prod.tar --skip-image=* {options}"
        for path in scaler(f"{export} --plan")["binaries"]:
            file = Path("releases", path)
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(f"#!/bin/sh\necho {file.name} {file.parts[2]}\n")
        publishers.publish(stand_in(httpserver, monkeypatch), Path("releases").glob("*/*/*"))
        upgrades: list[str] = scaler(export)["upgrades"]
        monkeypatch.setenv(OFFLINE, "1")
        shutil.rmtree("cache")
        scaler("offline import prod.tar")
        return upgrades

    return export_and_import


@pytest.mark.parametrize(
    ("options", "upgrades"),
    [
        ("--to 1.26.3", []),
        ("--to 1.27.4 --to 1.27.4", ["--to 1.27.4"]),
        ("--to 1.26.3 --with etcd=3.6.12", ["--to 1.26.3 --with etcd=3.6.12"]),
    ],
)
def test_an_upgrade_that_changes_nothing_is_not_listed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, options: str, upgrades: list[str]
) -> None:
    cluster = UpgradingCluster(tmp_path, masters=1, versions={"etcd": "3.6.4"})
    opened(cluster, monkeypatch, tmp_path)
    listed = scaler(f"offline export prod.tar --plan {options}")["upgrades"]
    assert [each.partition(" --cluster")[0] for each in listed] == [f"scaler upgrade {each}" for each in upgrades]


@pytest.mark.long
def test_the_archive_has_every_upgrade_on_the_way(tmp_path: Path, transfer: Transfer) -> None:
    cluster = UpgradingCluster(tmp_path, masters=1, versions={"etcd": "3.5.21"})
    for command in transfer(cluster, "--to 1.28.2 --with etcd=3.7.1"):
        scaler(f"{command.removeprefix('scaler')} --yes")
    assert cluster.running("etcd", "kube-apiserver") == {"m1": {"3.7.1", "1.28.2"}}


@pytest.mark.long
def test_a_minor_version_means_the_imported_patch(tmp_path: Path, transfer: Transfer) -> None:
    cluster = UpgradingCluster(tmp_path, masters=1)
    transfer(cluster, "--to 1.27.4")
    scaler("upgrade --to 1.27 --yes")
    assert cluster.running("kube-apiserver") == {"m1": {"1.27.4"}}


@pytest.mark.parametrize(
    ("etcd", "command"),
    [(0, "add-master m6 --allow-even"), (3, "add-etcd e6 --allow-even"), (0, "add-node w4"), (0, "prefetch w4")],
)
def test_new_hosts_get_their_files(tmp_path: Path, transfer: Transfer, etcd: int, command: str) -> None:
    # Without a second master, add-etcd could not restart the API server.
    transfer(WholeCluster(tmp_path, masters=2 if etcd else 1, etcd=etcd))
    assert scaler(f"{command} --yes")["changed"]


@pytest.mark.long
def test_a_restore_brings_etcdutl(tmp_path: Path, transfer: Transfer, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = RestorableCluster(tmp_path, monkeypatch, masters=3, balancers=1, vip=True, etcd_version="3.6.4")
    cluster.version = "3.6.4"
    cluster.programs = {"etcdctl"}

    def install(_host: Host, argv: list[str], _stdin: str) -> SshResult | None:
        if argv[-1] != "files.install_program":
            return None
        cluster.programs.add("etcdutl")
        return returned()

    cluster.fakes.ssh.programs.insert(0, install)
    transfer(cluster)
    scaler(f"restore --snapshot {save(cluster)} --yes")
    assert "etcdutl" in cluster.programs


@pytest.mark.long
def test_imported_images_fail_no_command_and_disturb_no_pod(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = WholeCluster(tmp_path)
    opened(cluster, monkeypatch, tmp_path)
    for name in ("w1", "w2", "w3"):
        cluster.kube.of("Node")[name]["metadata"]["labels"]["scaler.dev/pool"] = "web"
    scaler("apply --yes")
    pods = set(cluster.kube.of("Pod"))
    change_settings(cluster, images=(BUSYBOX.path(),))
    for command in ("status", "add-master m6 --allow-even --plan", "apply --yes", "apply --check"):
        scaler(command)
    assert {restart.split()[1] for restart in cluster.files_on_hosts.log} == {"scaler-images"}
    assert set(cluster.kube.of("Pod")) == pods


def test_running_nodes_of_an_adopted_cluster_get_the_test_image(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = WholeCluster(tmp_path, masters=1)
    opened(cluster, monkeypatch, tmp_path)
    change_settings(cluster, images=(BUSYBOX.path(),), verify_image="busybox:1.36", refused_commands={"init": "no"})
    with_image = ["w4"]

    def ctr(host: Host, argv: list[str], _stdin: str) -> SshResult | None:
        if "ctr" not in argv:
            return None
        if "import" in argv:
            with_image.append(host.name)
        return SshResult(0, BUSYBOX.name if host.name in with_image else "", "")

    cluster.fakes.ssh.programs.insert(0, ctr)
    scaler("add-node w4 --yes")
    assert with_image == ["w4", "w1"]
