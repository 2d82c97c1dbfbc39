from __future__ import annotations

import json
import textwrap
from typing import TYPE_CHECKING

import pytest
import yaml

from scaler import assets
from scaler.clients.local import cloud_variables
from scaler.errors import InputError
from scaler.inventory import cloud_inventory
from scaler.model.clouds import KINDS, MANAGED

if TYPE_CHECKING:
    from pathlib import Path

TKE = "kind: tke\ncluster_name: prod\nregion: ap-guangzhou\ncluster_id: cls-1\n"


def written(place: Path, text: str) -> Path:
    (place / "group_vars").mkdir()
    (place / "group_vars" / "all.yml").write_text(text)
    return place


def test_a_managed_cluster_needs_few_variables(tmp_path: Path) -> None:
    cluster = cloud_inventory.read(written(tmp_path, TKE))
    assert cluster is not None
    assert (cluster.name, cluster.settings.kind) == ("prod", "tke")
    assert cluster.settings.admin_kubeconfig == tmp_path / "admin.kubeconfig"


@pytest.mark.parametrize(
    "files",
    [
        {"all.yml": TKE.replace("kind: tke", '"kind": "tke"')},
        {"all.yml": TKE.replace("kind: tke", "'kind' :\n  tke")},
        {"all.yml": textwrap.indent(TKE, "  ")},
        {"all.yaml": yaml.dump(yaml.safe_load(TKE), default_flow_style=True)},
        {"all.json": json.dumps(yaml.safe_load(TKE), separators=(",", ":"))},
        {"all": TKE},
        {"all/cloud.yml": "kind: tke", "all/main.yml": TKE.partition("\n")[2], "all/main.yml~": "kind: eks"},
    ],
)
def test_reads_each_form_of_the_variables(tmp_path: Path, files: dict[str, str]) -> None:
    for name, content in files.items():
        file = tmp_path / "group_vars" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(content)
    cluster = cloud_inventory.read(tmp_path)
    assert cluster is not None
    assert (cluster.settings.kind, cluster.settings.cluster_id) == ("tke", "cls-1")


@pytest.mark.parametrize("text", [TKE.capitalize(), TKE.replace(": ", "="), "vars:\n" + textwrap.indent(TKE, "  ")])
def test_a_mistyped_kind_is_refused_with_its_line(tmp_path: Path, text: str) -> None:
    with pytest.raises(InputError, match=r"all.yml:\d: "):
        cloud_inventory.read(written(tmp_path, text))


@pytest.mark.parametrize("text", ["cluster_name: prod\n", "kind: binary\n", "", "# kind: tke\n"])
def test_a_cluster_is_self_managed_by_default(tmp_path: Path, text: str) -> None:
    assert cloud_inventory.read(written(tmp_path, text)) is None
    assert not cloud_variables.is_managed(tmp_path)


def test_an_unknown_kind_is_refused_with_all_known_ones(tmp_path: Path) -> None:
    with pytest.raises(InputError, match="no kind 'doks'") as refused:
        cloud_inventory.read(written(tmp_path, "kind: doks\n"))
    assert all(kind in refused.value.hint for kind in KINDS)


def test_a_mistake_is_reported_with_its_path(tmp_path: Path) -> None:
    with pytest.raises(InputError) as refused:
        cloud_inventory.read(written(tmp_path, f"{TKE}wait_seconds: soon\nzone: a\n"))
    lines = refused.value.message.splitlines()
    assert any(line.startswith(f"{tmp_path}/group_vars/all.yml: wait_seconds: ") for line in lines)
    assert any(": zone: " in line for line in lines)


def test_what_one_cloud_needs_another_does_not_take(tmp_path: Path) -> None:
    with pytest.raises(InputError, match="project"):
        cloud_inventory.read(written(tmp_path, f"{TKE}project: p\n"))


@pytest.mark.parametrize("version", ["2025-03-01", "2025-13-01", "2025-05-01-preview", "latest", ""])
def test_an_api_version_of_aks_that_scaler_cannot_use_is_refused(tmp_path: Path, version: str) -> None:
    text = f"{TKE.replace('tke', 'aks')}subscription: s\nresource_group: g\napi_version: {version}\n"
    with pytest.raises(InputError, match=r"all\.yml: api_version: "):
        cloud_inventory.read(written(tmp_path, text))


def test_hosts_beside_a_managed_cluster_are_refused(tmp_path: Path) -> None:
    (tmp_path / "hosts.yml").touch()
    with pytest.raises(InputError, match=r"no hosts\.yml"):
        cloud_inventory.read(written(tmp_path, TKE))


def test_the_example_is_a_cluster() -> None:
    assert cloud_inventory.read(assets.INVENTORIES / "example-cloud") is not None


def test_every_kind_has_its_model() -> None:
    schema = MANAGED.json_schema()
    assert set(schema["discriminator"]["mapping"]) == set(KINDS)


def test_a_file_that_is_not_yaml_is_an_error_with_its_line(tmp_path: Path) -> None:
    (tmp_path / "group_vars").mkdir()
    (tmp_path / "group_vars" / "all.yml").write_text("kind: eks\nregion: [\n")
    with pytest.raises(InputError, match=r"all\.yml:\d: not YAML"):
        cloud_inventory.read(tmp_path)


@pytest.mark.parametrize(("name", "encoding"), [("all.yaml", "utf-8"), ("all.yml", "utf-8-sig"), ("all.yml", "utf-16")])
def test_the_variables_are_read_as_editors_save_them(tmp_path: Path, name: str, encoding: str) -> None:
    (tmp_path / "group_vars").mkdir()
    (tmp_path / "group_vars" / name).write_text(TKE, encoding=encoding)
    cluster = cloud_inventory.read(tmp_path)
    assert cluster is not None
    assert cluster.settings.kind == "tke"
