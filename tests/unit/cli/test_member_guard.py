"""One guard decides for all commands whether an etcd member may stop."""

from __future__ import annotations

import itertools
from typing import TYPE_CHECKING

import pytest

from scaler.cli.output.progress import ProgressPrinter
from scaler.control_plane import may_stop
from scaler.model.etcd import Alarm
from scaler.model.quorum import MAX_LAG
from tests.fakes.etcd import FakeEtcd
from tests.fakes.upgrades import UpgradingCluster
from tests.fakes.whole_cluster import WholeCluster
from tests.messages import naming
from tests.unit.cli.commands import opened, run_json

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.engine.events import Event

# May the member on m1 stop? A refusal names the cause.
TABLE = """
members | fault      | cause   | reboot | upgrade | certs | defrag
3       |            |         | yes    | yes     | yes   | yes
3       | m3 down    | m3      | no     | no      | no    | no
3       | m3 lags    | m3 lags | no     | no      | no    | no
3       | m1 lags    |         | yes    | yes     | yes   | yes
5       | m3 down    | m3      | no     | no      | yes   | yes
5       | m3 lags    | m3 lags | no     | no      | yes   | yes
3       | m3 CORRUPT | CORRUPT | no     | no      | no    | no
3       | m1 CORRUPT | CORRUPT | no     | no      | no    | no
3       | m3 NOSPACE | NOSPACE | no     | no      | no    | yes
2       |            |         | no     | yes     | yes   | yes
1       |            |         | no     | yes     | yes   | yes
"""
COMMANDS = {
    "reboot": ("reboot m1", may_stop.REBOOT),
    "upgrade": ("upgrade --to 1.27.4 --with etcd=3.6", may_stop.UPGRADE),
    "certs": ("certs renew --ca --all", may_stop.RESTART),
    "defrag": ("defrag", may_stop.DEFRAG),
}
HEAD, *ROWS = ([cell.strip() for cell in line.split("|")] for line in TABLE.strip().splitlines())
CELLS = [
    (command, int(members), fault, cause, answer)
    for members, fault, cause, *answers in ROWS
    for command, answer in zip(HEAD[3:], answers, strict=True)
]


def inflict(etcd: FakeEtcd, fault: str) -> None:
    name, _, kind = fault.partition(" ")
    for member in etcd.all:
        if member.name != name:
            member.applied += 2 * MAX_LAG
        elif kind == "down":
            member.runs = False
        elif kind != "lags":
            member.applied += 2 * MAX_LAG
            etcd.alarms = (Alarm(memberID=member.id, alarm={"NOSPACE": 1, "CORRUPT": 2}[kind]),)


@pytest.mark.parametrize(("command", "members", "fault", "cause", "answer"), CELLS)
def test_each_command_follows_the_guard(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, command: str, members: int, fault: str, cause: str, answer: str
) -> None:
    kind = UpgradingCluster if command == "upgrade" else WholeCluster
    cluster = kind(tmp_path, masters=members)
    opened(cluster, monkeypatch, tmp_path)
    if command == "defrag":
        cluster.etcd.all[0].version = "3.6.5"
        cluster.etcd.all[0].unused = 400 << 20
    inflict(cluster.etcd, fault)
    line, policy = COMMANDS[command]

    state = cluster.etcd.inspect()
    refusal = may_stop.refuse_stop(state, state.members[0], policy)
    result = run_json(*line.split(), "--plan")

    if answer == "yes":
        assert (refusal, result["exit_code"]) == (None, 0), result
        assert "m1" in [host["name"] for host in result["data"]["plan"]["hosts"]]
    else:
        assert refusal
        assert (result["exit_code"], result["error"]["message"]) == (5, naming(cause))


@pytest.mark.parametrize("size", range(3, 7))
def test_no_policy_lets_a_member_stop_that_the_quorum_needs(size: int) -> None:
    for conditions in itertools.product(("serves", "lags", "down"), repeat=size - 1):
        etcd = FakeEtcd.of(*(f"m{number}" for number in range(size)))
        for member, condition in zip(etcd.all, ("serves", *conditions), strict=True):
            member.runs = condition != "down"
            member.applied = 0 if condition == "lags" else MAX_LAG + 1
        state = etcd.inspect()

        refusals = [may_stop.refuse_stop(state, state.members[0], policy) for _, policy in COMMANDS.values()]

        assert (None in refusals) == (conditions.count("serves") > size / 2), conditions


@pytest.mark.parametrize(
    ("host", "partner", "step"), [("m2", "m3", "reboot_requested"), ("lb2", "lb1", "hosts_out_of_service")]
)
def test_a_reboot_is_refused_if_its_partner_fails_after_the_plan(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, host: str, partner: str, step: str
) -> None:
    cluster = WholeCluster(tmp_path)
    opened(cluster, monkeypatch, tmp_path)

    def on_event(_: object, event: Event) -> None:
        if (event.kind, event.step) == ("step-intent", step):
            cluster.power_off(partner)

    monkeypatch.setattr(ProgressPrinter, "on_event", on_event)
    result = run_json("reboot", host, "--yes")

    assert result["exit_code"] == 9, result
    assert (result["data"]["failed"], cluster.reboots.log) == ({host: naming(partner)}, [])


@pytest.mark.parametrize(("fault", "code"), [("", 0), ("m3 down", 5)])
def test_a_member_with_an_unknown_peer_url_does_not_count_as_staying(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, fault: str, code: int
) -> None:
    cluster = opened(WholeCluster(tmp_path), monkeypatch, tmp_path)
    cluster.etcd.all[0].url = "https://m1:2380"
    inflict(cluster.etcd, fault)
    assert run_json("certs", "renew", "--ca", "--all", "--plan")["exit_code"] == code


def test_a_renewal_stops_if_another_master_fails_during_a_restart(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = WholeCluster(tmp_path)
    opened(cluster, monkeypatch, tmp_path)
    messages = []

    def on_event(_: object, event: Event) -> None:
        messages.append(event.message)
        if event.message == "m2: restarting kube-apiserver":
            cluster.power_off("m1")

    monkeypatch.setattr(ProgressPrinter, "on_event", on_event)
    result = run_json("certs", "renew", "--all", "--yes")

    assert result["data"]["failed"]["m2"] == naming("m1", "not ready")
    assert "m3: restarting kube-apiserver" not in messages
