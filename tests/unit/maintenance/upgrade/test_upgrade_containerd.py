"""An upgrade to containerd 2 takes containerd_config and the logins of registries along."""

from __future__ import annotations

import tomllib
from typing import TYPE_CHECKING

import pytest

from scaler.model.containerd_config import PATH
from scaler.model.registries import PASSWORDS_PATH, RegistryAccess
from tests.fakes.upgrades import UpgradingCluster
from tests.messages import naming
from tests.node_settings import CRI, IMAGES
from tests.unit.cli.commands import opened
from tests.unit.cli.upgrades import OLD, refusal, upgrade

if TYPE_CHECKING:
    from pathlib import Path


TO_VERSION_2 = ("--to", OLD, "--with", "containerd=2.1")


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> UpgradingCluster:
    fake = UpgradingCluster(tmp_path, masters=1)
    opened(fake, monkeypatch, tmp_path)
    return fake


def set_config(monkeypatch: pytest.MonkeyPatch, config: object) -> None:
    monkeypatch.setattr("scaler.model.inventory.Cluster._own_variables", lambda *_: {"containerd_config": config})


@pytest.mark.long
def test_settings_and_logins_get_the_new_format(cluster: UpgradingCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    set_config(monkeypatch, {"plugins": {CRI: {"max_concurrent_downloads": 7}, IMAGES: {"use_local_image_pull": True}}})
    cluster.change_settings(
        registries={"r.test": RegistryAccess.model_validate({"username": "a", "password": "hunter2"})}
    )
    assert "hunter2" not in str(upgrade(*TO_VERSION_2))
    assert tomllib.loads(cluster.software["w1"].texts[PATH])["plugins"][IMAGES]["max_concurrent_downloads"] == 7
    assert (
        "r.test"
        in tomllib.loads(cluster.software["w1"].texts[PASSWORDS_PATH])["plugins"][IMAGES]["registry"]["configs"]
    )


def test_an_upgrade_does_not_move_the_root(cluster: UpgradingCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    set_config(monkeypatch, {"root": "/data"})
    assert refusal(cluster, *TO_VERSION_2)["message"] == naming("root", "/data")
