"""An inventory of the release is read, and written as it was."""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING

import pytest

from scaler import inventory
from tests.released.shape import RELEASES

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.ansible
def test_a_host_joins_and_leaves_and_the_file_is_as_before(tmp_path: Path) -> None:
    directory = shutil.copytree(RELEASES / "b388adc" / "inventories" / "prod", tmp_path / "prod")
    before = (directory / "hosts.yml").read_text()
    cluster = inventory.read(directory)
    assert [host.name for host in cluster.standby] == ["m1", "n2"]
    inventory.move(cluster, [cluster.hosts()["n2"]], "workers")
    cluster = inventory.read(directory)
    assert [host.name for host in cluster.workers] == ["n1", "n2"]
    inventory.leave(cluster, [cluster.hosts()["n2"]], [], ["workers"])
    assert (directory / "hosts.yml").read_text() == before
