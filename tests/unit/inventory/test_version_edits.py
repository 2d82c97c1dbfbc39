from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.errors import InputError
from scaler.inventory import reading
from scaler.maintenance.upgrade.steps.files import write_versions
from tests.unit.inventory.files import CLUSTER

if TYPE_CHECKING:
    from pathlib import Path

HOSTS = "all:\n  children:\n    masters:\n      hosts:\n        m1: {ansible_host: 192.0.2.1}\n"
REST = "".join(f"{name}: {value}\n" for name, value in CLUSTER.items() if not name.endswith("_version"))


def upgrade(directory: Path) -> None:
    cluster = reading.read(directory)
    wanted = cluster.settings.model_copy(update={"kubernetes_version": "1.31.12", "etcd_version": "3.5.30"})
    write_versions(cluster, wanted, write=True)
    assert reading.read(directory).settings == wanted


def write(directory: Path, variables: bytes, hosts: str = HOSTS) -> Path:
    (directory / "hosts.yml").write_text(hosts)
    (directory / "group_vars").mkdir()
    (path := directory / "group_vars" / "all.yml").write_bytes(variables)
    return path


@pytest.mark.parametrize(("encoding", "newline"), [("utf-8", "\n"), ("utf-8-sig", "\r\n")])
@pytest.mark.parametrize("form", ["{}", '"{}"  # geprüft', "'{}'"])
def test_only_the_versions_change(tmp_path: Path, form: str, encoding: str, newline: str) -> None:
    def content(kubernetes: str, etcd: str) -> bytes:
        text = f"# was 1.30.4\nkubernetes_version: {form.format(kubernetes)}\n{REST}etcd_version: {form.format(etcd)}"
        return text.replace("\n", newline).encode(encoding)

    path = write(tmp_path, content("1.30.4", "3.5.9"))
    upgrade(tmp_path)
    assert path.read_bytes() == content("1.31.12", "3.5.30")


def test_versions_may_be_in_one_line_of_the_hosts_file(tmp_path: Path) -> None:
    write(tmp_path, REST.encode(), HOSTS + "  vars: {kubernetes_version: v1.30.4, etcd_version: 3.5.9}\n")
    upgrade(tmp_path)


def test_a_version_that_is_set_twice_is_refused(tmp_path: Path) -> None:
    versions = "kubernetes_version: 1.30.4\netcd_version: 3.5.9\n"
    write(tmp_path, (REST + versions).encode(), HOSTS + "  vars: {etcd_version: 3.5.9}\n")
    with pytest.raises(InputError, match="etcd_version"):
        upgrade(tmp_path)
