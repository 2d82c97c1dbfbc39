"""inventories/example is an inventory, also with every variable that it shows in a comment."""

from __future__ import annotations

import re
import shutil
from typing import TYPE_CHECKING

import pytest

from scaler import assets
from scaler.inventory import reading

if TYPE_CHECKING:
    from pathlib import Path

EXAMPLE = assets.INVENTORIES / "example"

pytestmark = pytest.mark.ansible


def test_the_example_is_an_inventory() -> None:
    cluster = reading.read(EXAMPLE)
    assert cluster.name == "example"
    assert [host.name for host in cluster.standby] == ["w2", "w3"]
    assert cluster.hosts()["w3"].connection.port == 2222


def test_the_example_reads_with_every_variable_set(tmp_path: Path) -> None:
    variables = shutil.copytree(EXAMPLE, tmp_path / "whole") / "group_vars" / "all.yml"
    # No two hosts can have the same name or address, and the example has no pools.
    everything = re.sub(r"(?m)^# (?!node_ip6?:|node_name:|pool:)([a-z0-9_]+: .+)$", r"\1", variables.read_text("utf-8"))
    variables.write_text(everything, encoding="utf-8")
    cluster = reading.read(tmp_path / "whole")
    assert cluster.settings.master_is_worker is False
    assert cluster.masters[0].variables["haproxy_maxconn"] == 20000
