"""With default options, no command or job that drains or removes a node loses its data, and 0 means done.

Seed 0 draws no data, only mounts of the system, which must block nothing.
"""

from __future__ import annotations

import json
import random
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest

from scaler.clients.kube import resources
from scaler.clients.local import scaler_process
from tests.contract.scheduled import node_data
from tests.fakes.upgrades import UpgradingCluster
from tests.fakes.whole_cluster import WholeCluster
from tests.servers.rig import ZONES
from tests.servers.tke import NATIVE
from tests.unit.cli.commands import opened
from tests.unit.cli.operator import OPTIONS, Operator, give_reason, has_effect, run_for_job

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from tests.fakes.kube import FakeKube
    from tests.fakes.scheduled import CloudCluster

SEEDS = range(4)
# After these exit codes, nothing was changed.
REFUSED = range(3, 9)


class Request(NamedTuple):
    """A command line, or the action of a job; ``effect`` holds if it is done, and ``given`` is the reason for it."""

    what: str | dict[str, Any]
    effect: str
    given: str = ""
    # It leaves no node for the pods, so it is never done.
    is_impossible: bool = False

    def __str__(self) -> str:
        words = self.what if isinstance(self.what, str) else f"job {json.dumps(self.what)}"
        return f"{words} {self.given}".strip()


ON_HOSTS = (
    Request("remove-node w2", "-w2"),
    Request("remove-node w1 w2 w3", "workers=0", is_impossible=True),
    Request("replace-node w2", "+w4 -w2"),
    Request("replace-node --outdated", "+w4 -w2", "outdated w2"),
    Request("scale --pool web --to 2", "workers=2"),
    Request("scale --pool web --to 0", "workers=0", is_impossible=True),
    Request("apply --prune", "-w2", "retired w2"),
    Request("reboot w2", "rebooted=w2"),
    Request("reboot --all", "rebooted=w1 rebooted=w2 rebooted=w3 rebooted=m2"),
    Request("upgrade --to 1.27", "upgraded=w1 upgraded=w2 upgraded=w3"),
    Request("repair", "rebooted=w2", "hung w2"),
    Request("repair", "+w4 -w2", "broken w2"),
    Request("remove-master m2 --allow-even", "-m2"),
    Request("replace-master m2 m6", "+m6 -m2"),
    Request({"do": "remove-node", "hosts": ["w2"]}, "-w2"),
    Request({"do": "scale", "pool": "web", "at_most": 2}, "workers=2"),
    Request({"do": "scale", "pool": "web", "to": "-3"}, "workers=0", is_impossible=True),
    Request({"do": "apply", "prune": True}, "-w2", "retired w2"),
    Request({"do": "reboot", "pool": "web"}, "rebooted=w1 rebooted=w2 rebooted=w3"),
    Request({"do": "repair"}, "+w4 -w2", "broken w2"),
)
# NODE is the first node of the pool. An effect has the number of nodes, and the number of old ones among them.
IN_CLOUDS = (
    Request("remove-node NODE", "2 2"),
    Request("replace-node NODE", "3 2"),
    Request("scale --pool web --to 2", "2 2"),
    Request("scale --pool web --to 0", "0 0", is_impossible=True),
    Request("pool replace web new", "3 0"),
    Request("pool delete web", "0 0", is_impossible=True),
    Request({"do": "remove-node", "hosts": ["NODE"]}, "2 2"),
    Request({"do": "scale", "pool": "web", "at_most": 2}, "2 2"),
    Request({"do": "scale", "pool": "web", "to": "-3"}, "0 0", is_impossible=True),
)
# The drains of these commands are those of a command above.
WITHOUT_A_REQUEST = {"add-master", "autoscaler serve", "autoscaler install"}


def draw_data(kube: FakeKube, nodes: Sequence[str], request: Request, seed: int) -> list[node_data.Data]:
    draw = random.Random(f"{request} {seed}")  # noqa: S311 - a seeded test
    node_data.add_system_mounts(kube, [name for name in nodes if not name.startswith("m")], draw)
    with_data = draw.sample(nodes, draw.randint(1, len(nodes))) if seed else []
    return node_data.add_data(kube, with_data, draw)


def command_line(request: Request, jobs_file: Path, node: str = "") -> str:
    """Return the command of ``request``; for a job, write its file first."""
    if isinstance(request.what, str):
        return request.what.replace("NODE", node)
    jobs = {"jobs": {"night": {"schedule": "daily", "action": request.what}}}
    jobs_file.write_text(json.dumps(jobs).replace("NODE", node))
    return "job run night"


def assert_is_safe(kube: FakeKube, data: list[node_data.Data], request: Request, result: dict[str, Any]) -> None:
    kube.get(resources.PODS)
    assert [each for each in data if each.is_lost(kube)] == []
    assert [name for name, pod in kube.of("Pod").items() if not pod["spec"].get("nodeName")] == []
    if request.is_impossible:
        assert result["exit_code"] != 0
    elif not data:
        assert result["exit_code"] == 0, result["error"]


def test_every_command_that_drains_has_a_request() -> None:
    draining = {name for name, options in OPTIONS.items() if "--allow-volume-loss" in options}
    lines = [each.what for each in (*ON_HOSTS, *IN_CLOUDS) if isinstance(each.what, str)]
    assert {name for name in draining if not any(line.startswith(name) for line in lines)} == WITHOUT_A_REQUEST


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("wanted", ON_HOSTS, ids=str)
def test_on_hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, wanted: Request, seed: int) -> None:
    cluster = UpgradingCluster(tmp_path) if "upgraded" in wanted.effect else WholeCluster(tmp_path)
    opened(cluster, monkeypatch, tmp_path)
    monkeypatch.setattr(scaler_process.Commands, "run", run_for_job)
    data = draw_data(cluster.kube, ["w1", "w2", "w3", "m2"], wanted, seed)
    give_reason(cluster, wanted.given)
    cluster.clock.sleep(3600)
    before = cluster.state()

    result = Operator(tmp_path, cluster.clock.sleep).run(command_line(wanted, tmp_path / "jobs.yaml"))

    assert_is_safe(cluster.kube, data, wanted, result)
    if result["exit_code"] == 0:
        assert [effect for effect in wanted.effect.split() if not has_effect(cluster, effect)] == []
    if result["exit_code"] in REFUSED:
        assert cluster.state() == before


@pytest.mark.sampled(every=4)
@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("wanted", IN_CLOUDS, ids=str)
def test_in_clouds(cloud: CloudCluster, wanted: Request, seed: int) -> None:
    # TKE can copy only a native pool.
    is_copied_on_tke = cloud.server.kind == "tke" and "pool replace" in wanted.what
    more: dict[str, Any] = {"more": {"type": "Native", "native": dict(NATIVE)}} if is_copied_on_tke else {}
    if cloud.server.kind == "gke":
        # GKE's zones must have equal sizes.
        more["zones"] = ZONES["gke"][:1]
    cloud.add_pool(3, **more)
    old = sorted(cloud.workers())
    data = draw_data(cloud.kube, old, wanted, seed)
    line = command_line(wanted, cloud.file, node=old[0])
    consent = ["--yes"] if isinstance(wanted.what, str) else []

    result = cloud.scaler(*line.split(), *consent, exit_code=None)

    cloud.fleet.settle()
    assert_is_safe(cloud.kube, data, wanted, result)
    nodes = cloud.workers().keys()
    if result["exit_code"] == 0:
        assert f"{len(nodes)} {len(nodes & set(old))}" == wanted.effect
    if result["exit_code"] in REFUSED:
        assert sorted(nodes) == old
