"""Save and restore a fake cluster by the command line."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

from scaler.engine import lock
from scaler.gateways.kube import lease
from tests.fakes.control_plane import CONTROLLERS
from tests.unit.cli.commands import run_json, unfinished

if TYPE_CHECKING:
    from tests.fakes.restore import RestorableCluster

ON_MASTERS = {"on_masters": True}


def run(*argv: object, code: int = 0) -> dict[str, Any]:
    """Run a command, and return its error, or else its data."""
    result = run_json(*map(str, argv), "--yes")
    assert result["exit_code"] == code, json.dumps(result.get("error"))
    return dict(result["error"] if code else result["data"])


def save(cluster: RestorableCluster) -> str:
    return str(cluster.save(cluster.directory / "snapshot.db"))


def hold_lease(cluster: RestorableCluster) -> None:
    """Let a run of another machine hold the Lease."""
    now = cluster.fakes.clock.now()
    holder = lock.this_process("add-node w9", now, "20260301-010000-aaaa").model_copy(update={"host": "laptop"})
    lease.write(cluster.kube, holder, 60, now, lease.read(cluster.kube).version)


def assert_serves(cluster: RestorableCluster, masters: list[str], members: list[str] | None = None) -> None:
    members, groups = members or masters, cluster.groups()
    assert (cluster.harm, unfinished(), lease.inspect(cluster.kube)) == ([], [], None)
    assert (groups["masters"], groups["etcd"]) == (masters, members)
    assert [(each.name, each.runs) for each in cluster.etcd.all] == [(name, True) for name in members]
    assert cluster.lists() == {name: sorted(cluster.host(each).address for each in members) for name in masters}
    assert all(cluster.machines[name].units >= set(CONTROLLERS) for name in masters)
    assert not cluster.off & {*cluster.kube.of("Node"), *groups["loadbalancers"]}
    assert {tuple(cluster.balancers[name].servers) for name in groups["loadbalancers"]} == {tuple(masters)}
    assert not list(cluster.directory.glob("hosts/*/etcd/*/*.db"))
