"""adopt recognises the installer, and adds it to an inventory that lacks it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.adopt import commands, installer
from scaler.errors import InputError
from scaler.host.read.adopt import has_marker
from scaler.inventory import reading as inventory_reading
from tests.unit.adopt import readings

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.adopt.model import ClusterReading

KUBEASZ, KUBESPRAY = "/opt/kubeasz_prepare_tasks", "/etc/kubernetes/kubelet.env"
VARIABLES = (
    "\ufeff# Written by scaler adopt\r\ncluster_name: prod\r\nkubernetes_version: 1.36.2\r\netcd_version: 3.6.1\r\n"
    "api_endpoint: 10.0.0.1:6443\r\npod_cidr: 172.20.0.0/16\r\nservice_cidr: 10.68.0.0/16\r\ncluster_dns: 10.68.0.2\r\n"
)


def seen(*markers: str, kubeadm: bool = False) -> ClusterReading:
    return readings.cluster(api=readings.api().model_copy(update={"kubeadm": kubeadm}), worker={"markers": markers})


def values(reading: ClusterReading, path: Path | None = None) -> list[Any]:
    return [each.value for each in installer.variables(reading, path)]


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    (tmp_path / "group_vars").mkdir()
    (tmp_path / "group_vars" / "all.yml").write_bytes(VARIABLES.encode())
    (tmp_path / "hosts.yml").write_text("masters: {hosts: {m1: {ansible_host: 10.0.0.1}}}\netcd: {hosts: {m1: }}\n")
    return tmp_path


@pytest.mark.parametrize(
    ("markers", "kubeadm", "expected"),
    [
        ([KUBEASZ], False, ["kubeasz"]),
        (["/etc/hosts:KUBEASZ MANAGED BLOCK"], False, ["kubeasz"]),
        ([KUBESPRAY], True, ["kubespray"]),
        ([], True, ["kubeadm"]),
        ([KUBEASZ], True, ["kubeadm"]),
        ([KUBESPRAY], False, []),
        ([], False, []),
    ],
)
def test_the_installer_follows_from_hosts_and_api(markers: list[str], expected: list[str], *, kubeadm: bool) -> None:
    assert values(seen(*markers, kubeadm=kubeadm)) == expected


def test_the_script_finds_files_directories_and_text(tmp_path: Path) -> None:
    (tmp_path / "hosts").write_text("### BEGIN BLOCK\n")
    there = [str(tmp_path), f"{tmp_path}/hosts", f"{tmp_path}/hosts:BEGIN BLOCK"]
    assert list(filter(has_marker, [*there, f"{tmp_path}/missing", f"{tmp_path}/hosts:other"])) == there


def test_masters_of_kubespray_are_left_to_its_playbooks() -> None:
    refused = {each.name: each.why for each in commands.judge(seen(KUBESPRAY, kubeadm=True), etcd=True)}
    assert "cluster.yml" in refused["add-master"]


def test_the_given_file_shows_an_installer_that_left_no_marker(tmp_path: Path) -> None:
    path = tmp_path / "hosts"
    path.write_text("[kube_master]\n10.0.0.1\n")
    assert values(seen(), path) == ["kubeasz", str(path)]
    with pytest.raises(InputError, match="neither the hosts nor its groups"):
        values(seen(kubeadm=True), path)


def test_refresh_adds_the_installer_once_and_later_its_path(directory: Path) -> None:
    path, variables, messages = directory / "kubeasz", directory / "group_vars" / "all.yml", list[str]()
    path.write_text("[etcd]\n10.0.0.1\n[kube_master]\n10.0.0.1\n10.0.0.5\n")

    def refresh(given: Path | None) -> bytes:
        installer.record(
            inventory_reading.read(directory), list(installer.variables(seen(KUBEASZ), given)), messages.append, print
        )
        return variables.read_bytes()

    assert refresh(None) == refresh(None) == f"{VARIABLES}\r\n# {KUBEASZ} on n1\r\ninstaller: kubeasz\r\n".encode()
    assert refresh(path).count(KUBEASZ.encode()) == 1
    settings = inventory_reading.read(directory).settings
    assert (settings.installer, settings.installer_inventory) == ("kubeasz", path)
    assert next(installer.warnings(inventory_reading.read(directory))).message.endswith(
        "delete from [kube_master]: 10.0.0.5"
    )


def test_refresh_keeps_the_operators_choice_and_refuses_another_clusters_file(directory: Path) -> None:
    path, variables = directory / "kubeasz", directory / "group_vars" / "all.yml"
    variables.write_bytes(content := f"{VARIABLES}installer: none\r\n".encode())
    path.write_text("[kube_master]\n10.9.0.1\n")
    cluster = inventory_reading.read(directory)
    installer.record(cluster, list(installer.variables(seen(KUBEASZ), None)), print, print)
    with pytest.raises(InputError, match="another cluster"):
        installer.record(cluster, list(installer.variables(seen(KUBEASZ), path)), print, print)
    assert variables.read_bytes() == content
