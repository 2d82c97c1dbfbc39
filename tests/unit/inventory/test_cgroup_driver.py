from __future__ import annotations

import shutil
from typing import TYPE_CHECKING

from scaler import assets
from scaler.inventory import reading

if TYPE_CHECKING:
    from pathlib import Path


def test_the_cgroup_driver_of_one_host_does_not_apply_to_the_others(tmp_path: Path) -> None:
    directory = shutil.copytree(assets.INVENTORIES / "example", tmp_path / "example")
    master = reading.read(directory).masters[0].name
    (directory / "host_vars").mkdir(exist_ok=True)
    (directory / "host_vars" / f"{master}.yml").write_text("cgroup_driver: cgroupfs\n")
    cluster = reading.read(directory)
    drivers = {
        name: cluster.variables_of(host).get("cgroup_driver", cluster.settings.cgroup_driver)
        for name, host in cluster.hosts().items()
    }
    assert (drivers.pop(master), set(drivers.values())) == ("cgroupfs", {"systemd"})
