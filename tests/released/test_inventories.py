"""An inventory of the release is read, and written as it was."""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING

import pytest

from scaler.inventory import reading, writing
from tests.released.shape import RELEASES

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.ansible
def test_a_host_joins_and_leaves_and_the_file_is_as_before(tmp_path: Path) -> None:
    directory = shutil.copytree(RELEASES / "b388adc" / "inventories" / "prod", tmp_path / "prod")
    before = (directory / "hosts.yml").read_text()
    cluster = reading.read(directory)
    assert [host.name for host in cluster.standby] == ["m1", "n2"]
    writing.move(cluster, [cluster.hosts()["n2"]], "workers")
    cluster = reading.read(directory)
    assert [host.name for host in cluster.workers] == ["n1", "n2"]
    writing.leave(cluster, [cluster.hosts()["n2"]], [], ["workers"])
    assert (directory / "hosts.yml").read_text() == before
