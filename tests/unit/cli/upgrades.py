"""Run scaler upgrade on fake machines."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from tests.fakes.controllers import PowerCutError
from tests.unit.cli.commands import invoke_cli, run_json

if TYPE_CHECKING:
    from tests.fakes.upgrades import UpgradingCluster

OLD, PATCH, NEXT = "1.26.3", "1.26.9", "1.27.4"
WITH_ETCD = ("--to", NEXT, "--with", "etcd=3.6")


def upgrade(*argv: str, code: int = 0) -> dict[str, Any]:
    ended = run_json("upgrade", *argv, "--yes")
    assert ended["exit_code"] == code, ended.get("error")
    return ended


def refusal(cluster: UpgradingCluster, *argv: str, code: int = 4) -> dict[str, str]:
    before = cluster.state(), cluster.variables.read_text(), repr(cluster.software)
    error = upgrade(*argv, code=code)["error"]
    assert (cluster.state(), cluster.variables.read_text(), repr(cluster.software)) == before
    return dict(error)


def printed(*argv: str) -> str:
    return " ".join(invoke_cli("upgrade", *argv, "--plan").output.split())


def failures(ended: dict[str, Any]) -> dict[str, str]:
    return {name: " ".join(why.split()) for name, why in ended["data"]["failed"].items()}


def kill_after(cluster: UpgradingCluster, restart: str, *argv: str) -> None:
    """Run an upgrade, and kill it right after ``restart``."""

    def kill() -> None:
        if restart in cluster.log:
            cluster.acted.remove(kill)
            raise PowerCutError

    cluster.acted.append(kill)
    with pytest.raises(PowerCutError):
        upgrade(*argv)
    cluster.clock.sleep(1)
