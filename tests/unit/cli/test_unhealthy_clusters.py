"""Every changing command against every common fault: it succeeds, or its plan is refused with a next step that works.

A cell of a table is ``ok``, or the way out of the refusal. The test takes that way only if ``next:`` prints it:

============  ==========================================================================================
``--OPTION``  add the option to the command
``unmet``     nothing: the command has its effect, but ends with 2 for a part that it names
``boot``      bring back the host that is down
another word  run the printed command of scaler that has this word, then the refused command again
============  ==========================================================================================

``then`` marks a command whose own work includes the host that is down. It is not refused: it runs as far as it can, and
its error has the way out. ``given`` is the reason to run a command, ``effect`` what holds afterwards.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest

from scaler.clients.kube import resources
from scaler.clients.local import scaler_process
from scaler.maintenance.reboot.steps.service import HOLD_SECONDS
from tests.fakes.endpoint import MovingCluster
from tests.fakes.lost_responses import lose_responses
from tests.fakes.managed import Managed
from tests.fakes.reboots import BOOT_SECONDS, KUBELET_SECONDS
from tests.fakes.scheduler import CPUS, FakeScheduler
from tests.fakes.upgrades import UpgradingCluster
from tests.fakes.whole_cluster import WholeCluster
from tests.unit.cli.commands import opened
from tests.unit.cli.operator import (
    OPTIONS,
    Operator,
    command_in,
    give_reason,
    has_effect,
    run_for_job,
)

if TYPE_CHECKING:
    from pathlib import Path


SELF_MANAGED = """
command                              | given              | effect        | w1 down                            | m1 down       | lb1 down | w1 cordoned | full            | w1 unfinished | m1 unfinished | responses lost
add-node w4                          |                    | +w4           | ok                                 | ok            | ok       | ok          | ok              | ok            | ok            | ok
remove-node w1                       |                    | -w1           | --dead                             | ok            | ok       | ok          | --allow-pending | --dead        | ok            | ok
remove-node w2                       |                    | -w2           | ok                                 | ok            | ok       | ok          | --allow-pending | ok            | ok            | ok
remove-node w2 --dead                | lost w2            | -w2           | ok                                 | ok            | ok       | ok          | ok              | ok            | ok            | ok
replace-node w1                      |                    | +w4 -w1       | --dead                             | ok            | ok       | ok          | ok              | --dead        | ok            | ok
replace-node w2                      |                    | +w4 -w2       | ok                                 | ok            | ok       | ok          | ok              | ok            | ok            | ok
replace-node w2 --dead               | lost w2            | +w4 -w2       | ok                                 | ok            | ok       | ok          | ok              | ok            | ok            | ok
replace-node --outdated              | outdated w2        | +w4 -w2       | ok                                 | ok            | ok       | ok          | ok              | ok            | ok            | ok
scale --pool web --to 4              |                    | +w4           | ok                                 | ok            | ok       | ok          | ok              | ok            | ok            | ok
scale --pool web --to 2              |                    | workers=2     | remove-node                        | ok            | ok       | ok          | --allow-pending | remove-node   | ok            | ok
apply                                | listed w4          | +w4           | then boot                          | then boot     | then boot | ok          | ok              | then boot, then resume | then resume   | ok
apply --prune                        | retired w2         | -w2           | then boot                          | then boot     | then boot | ok          | --allow-pending | then boot, then resume | then resume   | ok
prefetch w4                          |                    | prefetched=w4 | ok                                 | ok            | ok       | ok          | ok              | ok            | ok            | ok
reboot w1                            |                    | rebooted=w1   | boot                               | ok            | ok       | ok          | --allow-pending | then boot     | ok            | ok
reboot w2                            |                    | rebooted=w2   | ok                                 | ok            | ok       | ok          | --allow-pending | ok            | ok            | ok
reboot m2                            |                    | rebooted=m2   | ok                                 | boot          | ok       | ok          | ok              | ok            | ok            | ok
reboot lb2                           |                    | rebooted=lb2  | ok                                 | ok            | boot     | ok          | ok              | ok            | ok            | ok
reboot --pool web                    |                    | rebooted=w3   | --skip-unhealthy                   | ok            | ok       | ok          | --allow-pending | then boot     | ok            | ok
upgrade --to 1.27                    |                    | upgraded=w3   | --skip-unhealthy                   | boot          | ok       | ok          | --allow-pending | --skip-unhealthy | resume     | ok
repair                               | hung w2            | rebooted=w2   | --max-unhealthy, then replace-node | ok            | ok       | ok          | unmet           | unmet         | ok            | ok
repair                               | broken w2          | +w4 -w2       | --max-unhealthy, then replace-node | ok            | ok       | ok          | ok              | unmet         | ok            | ok
add-master m6 --allow-even           |                    | +m6           | ok                                 | remove-master | ok       | ok          | ok              | ok            | ok            | ok
remove-master m2 --allow-even        |                    | -m2           | ok                                 | remove-master | ok       | ok          | ok              | ok            | ok            | ok
remove-master m2 --dead --allow-even | 5 masters, lost m2 | -m2           | ok                                 | remove-master | ok       | ok          | ok              | ok            | ok            | ok
replace-master m2 m6                 |                    | +m6 -m2       | ok                                 | remove-master | ok       | ok          | ok              | ok            | ok            | ok
replace-master m1 m6 --dead          | lost m1            | +m6 -m1       | ok                                 | ok            | ok       | ok          | ok              | ok            | ok            | ok
add-etcd e6 --allow-even             | 3 etcd             | +e6           | ok                                 | remove-master | ok       | ok          | ok              | ok            | ok            | ok
remove-etcd e2 --allow-even          | 3 etcd             | -e2           | ok                                 | remove-master | ok       | ok          | ok              | ok            | ok            | ok
remove-etcd e2 --dead --allow-even   | 3 etcd, lost e2    | -e2           | ok                                 | remove-master | ok       | ok          | ok              | ok            | ok            | ok
add-loadbalancer w4                  |                    | balancer=w4   | ok                                 | ok            | ok       | ok          | ok              | ok            | ok            | ok
remove-loadbalancer lb1              |                    | lbs=lb2       | ok                                 | ok            | --dead   | ok          | ok              | ok            | ok            | ok
remove-loadbalancer lb1 --dead       | lost lb1           | lbs=lb2       | ok                                 | ok            | ok       | ok          | ok              | ok            | ok            | ok
set-endpoint --address 10.0.0.2:6443 |                    | moved=w2      | unmet                              | unmet         | ok       | ok          | ok              | unmet         | ok            | ok
snapshot                             |                    | snapshots=1   | ok                                 | ok            | ok       | ok          | ok              | ok            | ok            | ok
defrag                               | fragmented m2      | defragged=m2  | ok                                 | boot          | ok       | ok          | ok              | ok            | ok            | ok
defrag                               | filled m2          | alarms=0      | ok                                 | unmet         | ok       | ok          | ok              | ok            | ok            | ok
certs renew w2                       | expiring w2        | renewed=w2    | ok                                 | ok            | ok       | ok          | ok              | ok            | ok            | ok
certs renew m2                       | expiring m2        | renewed=m2    | ok                                 | ok            | ok       | ok          | ok              | ok            | ok            | ok
certs renew                          | expiring w2        | renewed=w2    | then boot                          | then boot     | ok       | ok          | ok              | unmet         | ok            | ok
certs approve                        | requesting w2      | approved=w2   | ok                                 | ok            | ok       | ok          | ok              | ok            | ok            | ok
runs resume RUN                      | joining w4         | +w4           | ok                                 | ok            | ok       | ok          | ok              | ok            | ok            | ok
runs rollback RUN                    | joining w4         | -w4           | ok                                 | ok            | ok       | ok          | ok              | ok            | ok            | ok
job run backup                       |                    | snapshots=1   | ok                                 | ok            | ok       | ok          | ok              | ok            | ok            | ok
job run defrag                       | fragmented m2      | defragged=m2  | ok                                 | boot          | ok       | ok          | ok              | ok            | ok            | ok
job run grow                         |                    | +w4           | ok                                 | ok            | ok       | ok          | ok              | ok            | ok            | ok
job run renew                        | expiring w2        | renewed=w2    | then boot                          | then boot     | ok       | ok          | ok              | unmet         | then resume   | ok
job run repair                       | hung w2            | rebooted=w2   | then replace-node                  | ok            | ok       | ok          | unmet           | unmet         | ok            | ok
job run reboot-m2                    |                    | rebooted=m2   | ok                                 | boot          | ok       | ok          | ok              | ok            | resume        | ok
"""  # noqa: E501 - one row for each command
MANAGED = """
command                             | given | effect            | web-1 down | web-1 cordoned | full            | web-1 unfinished | responses lost
scale --pool web --to +1            |       | web=4 db=1        | ok         | ok             | ok              | ok               | ok
remove-node web-1                   |       | web=2 db=1        | ok         | ok             | --allow-pending | ok               | ok
remove-node web-2                   |       | web=2 db=1        | ok         | ok             | --allow-pending | ok               | ok
replace-node web-2                  |       | web=3 db=1 -web-2 | ok         | ok             | ok              | ok               | ok
scale --pool web --to 4 --verify    |       | web=4 db=1        | ok         | ok             | unmet           | ok               | ok
scale --pool web --to 2             |       | web=2 db=1        | ok         | ok             | --allow-pending | ok               | ok
pool create new --like web --size 1 |       | new=1             | ok         | ok             | ok              | ok               | ok
pool replace web new                |       | new=3 web=0       | ok         | ok             | ok              | ok               | ok
pool delete db                      |       | db=0              | ok         | ok             | --allow-pending | ok               | ok
pool autoscale web --min 1 --max 5  |       | autoscaled=web    | ok         | ok             | ok              | ok               | ok
"""  # noqa: E501 - one row for each command
WITHOUT_A_ROW = {
    "changes nothing": "help, version, completion, status, lint, certs list, inventory show, inventory check, "
    "job list, job show, job check, job next, job notify, job history, pool list, pool show, pool check, "
    "runs list, runs show",
    "writes only files on this machine": "trust, kubeconfig, adopt, inventory new, inventory digests, job install, "
    "job uninstall, autoscaler install, autoscaler certificates, offline export, offline import",
    "changes only scaler's own records": "unlock, runs prune, runs abandon, runs stop",
    "creates only test pods, and exists to report faults": "verify",
    "exists for a cluster that is down; see tests/unit/maintenance/restore": "restore",
    "has no cluster yet": "init",
    "runs add-node and remove-node": "autoscaler serve",
    "runs kubectl": "kubectl",
    "manages the lab": "lab up, lab status, lab ssh, lab down, lab do",
}
JOBS = """
jobs:
  backup: {schedule: daily, action: {do: snapshot}}
  defrag: {schedule: daily, action: {do: defrag}}
  grow: {schedule: daily, action: {do: scale, pool: web, to: 4}}
  renew: {schedule: daily, action: {do: certs, renew: true}}
  reboot-m2: {schedule: daily, action: {do: reboot, hosts: [m2]}}
  repair: {schedule: daily, action: {do: repair, max_unhealthy: 2}}
"""


class WholeMovingCluster(WholeCluster, MovingCluster):
    """Has real kubeconfigs too, which the other commands do not need."""


class Cell(NamedTuple):
    command: str
    given: str
    effect: str
    fault: str
    outcome: str


def cells(table: str) -> list[Cell]:
    head, *rows = ([text.strip() for text in line.split("|")] for line in table.strip().splitlines())
    return [
        Cell(command, given, effect, fault, outcome)
        for command, given, effect, *outcomes in rows
        for fault, outcome in zip(head[3:], outcomes, strict=True)
    ]


def name_of(cell: Cell) -> str:
    return ", ".join(filter(None, (cell.command, cell.given, cell.fault)))


def cause_fault(cluster: WholeCluster, operator: Operator, fault: str) -> None:
    match fault.split():
        case [name, "down"]:
            cluster.power_off(name)
        case [name, "cordoned"]:
            cluster.kube.cordon([name])
        case ["full"]:
            cluster.scheduler.scale(3 * CPUS)
        case ["responses", "lost"]:
            lose_responses(cluster.kube)
        case ["w1", "unfinished"]:
            # The host does not boot.
            cluster.reboots.stuck.add("w1")
            assert operator.run("reboot w1 --boot-timeout 10s")["exit_code"] == 9
            cluster.power_off("w1")
        case ["m1", "unfinished"]:
            # The host boots, but stays cordoned and out of the load balancers.
            operator.kill("reboot m1", "hosts_booted")
            for seconds in (BOOT_SECONDS, KUBELET_SECONDS, HOLD_SECONDS):
                cluster.clock.sleep(seconds)
                cluster.kube.get(resources.NODES)
        case _:
            raise AssertionError(fault)


@pytest.mark.parametrize("cell", cells(SELF_MANAGED), ids=name_of)
@pytest.mark.sampled(every=6)
def test_self_managed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, cell: Cell) -> None:
    kinds: dict[str, Any] = {"set-endpoint": WholeMovingCluster, "upgrade": UpgradingCluster}
    kind = kinds.get(cell.command.split()[0], WholeCluster)
    cluster = kind(tmp_path, **{group: int(size) for size, group in re.findall(r"\b(\d) (\w+)", cell.given)})
    opened(cluster, monkeypatch, tmp_path)
    (tmp_path / "jobs.yaml").write_text(JOBS)
    monkeypatch.setattr(scaler_process.Commands, "run", run_for_job)
    operator = Operator(tmp_path, cluster.clock.sleep)
    run = operator.kill("add-node w4", "join_verified") if cell.given == "joining w4" else ""
    cause_fault(cluster, operator, cell.fault)
    give_reason(cluster, cell.given)
    cluster.clock.sleep(3600)
    faulty = cell.fault.split()[0]

    def boot(message: str) -> None:
        assert faulty in message
        cluster.power_on(faulty)

    operator.carry_out(cell.command.replace("RUN", run), cell.outcome, cluster.state, boot)
    assert [effect for effect in cell.effect.split() if not has_effect(cluster, effect)] == []
    assert (cluster.outages, cluster.etcd.quorate_ever_since) == ([], True)
    assert cluster.reboots.cordoned() <= {faulty}
    if cell.fault == "w1 cordoned":
        assert cluster.reboots.cordoned() == {"w1"} & cluster.kube.of("Node").keys()


@pytest.mark.parametrize("cell", cells(MANAGED), ids=name_of)
def test_managed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, cell: Cell) -> None:
    cluster = Managed(tmp_path, monkeypatch)
    cloud, kube, operator = cluster.cloud, cluster.api, Operator(tmp_path, cluster.clock.sleep)
    cloud.add("web", 3)
    cloud.add("db", 1)
    FakeScheduler(kube).scale(4 * CPUS if cell.fault == "full" else 4)
    match cell.fault.split():
        case [name, "down"]:
            kube.of("Node")[name]["status"]["conditions"][0]["status"] = "Unknown"
        case [name, "cordoned"]:
            kube.cordon([name])
        case [name, "unfinished"]:
            operator.kill(f"remove-node {name}", "nodes_drained")
        case ["responses", "lost"]:
            lose_responses(kube)

    def state() -> str:
        kube.get(resources.PODS)
        return repr((kube.objects, cloud.writes))

    operator.carry_out(cell.command, cell.outcome, state, pytest.fail)
    found = {f"{pool}={len(cloud.of(pool))}" for pool in ("web", "db", "new")}
    found |= {f"autoscaled={pool.name}" for pool in cloud.pools() if pool.autoscaled}
    found |= {f"-{name}" for name in {"web-1", "web-2"} - kube.of("Node").keys()}
    assert set(cell.effect.split()) <= found


def test_every_command_has_a_row_or_a_reason() -> None:
    lines = {cell.command for cell in cells(SELF_MANAGED) + cells(MANAGED)}
    excused = {name for names in WITHOUT_A_ROW.values() for name in names.split(", ")}
    assert set(map(command_in, lines)) == OPTIONS.keys() - excused
    with_dead = {command_in(line) for line in lines if "--dead" in line}
    assert with_dead == {name for name, options in OPTIONS.items() if "--dead" in options} - excused
