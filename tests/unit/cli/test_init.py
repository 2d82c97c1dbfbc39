"""What scaler init ends with."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.unit.cli.clusters import kubeconfig
from tests.unit.cli.commands import invoke_cli, run_json

if TYPE_CHECKING:
    from pathlib import Path

__all__ = ["kubeconfig"]


def test_it_ends_with_the_kubeconfig_and_the_next_commands(kubeconfig: Path) -> None:
    assert invoke_cli("init", "--yes").stdout.splitlines()[-3:] == [
        f"kubeconfig: {kubeconfig}",
        "next:  scaler status --cluster prod",
        "       scaler add-node w1 --cluster prod",
    ]
    data = run_json("init", "--yes")["data"]
    assert (data["kubeconfig"], data["next"][0]) == (str(kubeconfig), "scaler status --cluster prod")


@pytest.mark.usefixtures("kubeconfig")
def test_a_plan_has_no_next_commands() -> None:
    assert run_json("init", "--plan")["data"]["next"] == []
