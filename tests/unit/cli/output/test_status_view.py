from __future__ import annotations

import io
from datetime import UTC, datetime, timedelta
from typing import Any, cast

import pytest
from rich.console import Console

from scaler.cli.output.console import text
from scaler.cli.output.status_view import view
from scaler.clients.ssh.login import SLOW_HINT
from scaler.errors import UNREACHABLE_HINT
from scaler.model.status import (
    BackendSnapshot,
    BalancerSnapshot,
    CertificateSnapshot,
    EtcdSnapshot,
    MasterSnapshot,
    MemberSnapshot,
    NodeSnapshot,
    RunSnapshot,
    Unknown,
    WorkloadSnapshot,
)
from scaler.status.health import problems
from scaler.status.overview import Overview

NOW = datetime(2026, 3, 1, tzinfo=UTC)
SCREEN = 50


def node(name: str, **more: Any) -> NodeSnapshot:
    fields = {"name": name, "ready": True, "version": "1.20.2", "runtime": "containerd://1.6.20", **more}
    return NodeSnapshot.model_validate({"created": NOW - timedelta(days=3), "pod_cidr": "10.244.1.0/24", **fields})


def status(**more: Any) -> Overview:
    masters = tuple(
        MasterSnapshot(
            name=f"m{n}", address=f"10.0.0.{n}", ready=True, version="1.20.2", etcd_servers=("https://10.0.0.1:2379",)
        )
        for n in (1, 2, 3)
    )
    members = tuple(
        MemberSnapshot(
            name=f"m{n}", healthy=True, leader=n == 2, version="3.4.23", db_bytes=5 << 20, quota_bytes=2 << 30, term=4
        )
        for n in (1, 2, 3)
    )
    names = ("m1", "m2", "m3", "n1", "n2", "n3", "n4")
    base = Overview(
        cluster="prod",
        at=NOW,
        endpoint="10.0.0.5:6443",
        api=True,
        version="1.20.2",
        hosts={"m1": ""},
        nodes=tuple(node(name) for name in names),
        masters=masters,
        etcd=EtcdSnapshot(members=members, leader="m2"),
        balancers=(BalancerSnapshot(name="lb1", backends=(BackendSnapshot(name="m1", up=True),)),),
        certificates=(CertificateSnapshot(host="m1", what="10.0.0.1:6443", ends=NOW + timedelta(days=300)),),
    )
    return base.model_copy(update=more)


def shown(seen: Overview) -> str:
    return text(view(seen, problems(seen)))


def test_three_masters_and_four_workers_fit_one_screen() -> None:
    output = shown(status())
    assert len(output.splitlines()) <= SCREEN
    assert "healthy" in map(str.strip, output.splitlines())
    assert "leader m2" in output
    lines = [line.split() for line in output.splitlines()]
    assert ["node", "state", "roles", "kubelet", "runtime", "pod", "CIDR", "age"] in lines
    assert ["n4", "Ready", "-", "1.20.2", "containerd://1.6.20", "10.244.1.0/24", "3d"] in lines
    assert max(map(len, output.splitlines())) <= 120


def test_pod_cidrs_that_the_cni_does_not_use_are_not_shown() -> None:
    lines = [line.split() for line in shown(status(uses_node_cidrs=False)).splitlines()]
    assert ["n4", "Ready", "-", "1.20.2", "containerd://1.6.20", "3d"] in lines


def test_a_powered_off_worker_comes_first_and_explains_one_pod_of_each_daemonset() -> None:
    workloads = (
        WorkloadSnapshot(kind="DaemonSet", name="calico-node", ready=1, wanted=2),
        WorkloadSnapshot(kind="DaemonSet", name="broken", ready=0, wanted=2),
        WorkloadSnapshot(kind="Deployment", name="metrics", ready=0, wanted=1),
    )
    unread = Unknown(what="host n2", why="no answer within 30 s", next="check sshd", host="n2", down_host="n2")
    nodes = (node("n1"), node("n2", ready=False, why="no heartbeat"))
    output = shown(status(nodes=nodes, workloads=workloads, unknown=(unread,)))
    assert [line.rstrip() for line in output[output.index("✗") :].splitlines()][:5] == [
        "✗ host n2: no answer within 30 s",
        "  related: node n2 is not Ready: no heartbeat",
        "  related: DaemonSet calico-node: 1 of 2 pods are ready",
        "  next: check that n2 is powered on; check sshd; if it is permanently lost: scaler remove-node n2 --dead",
        "✗ DaemonSet broken: 0 of 2 pods are ready",
    ]
    assert "✗ Deployment metrics" in output


@pytest.mark.parametrize("hint", ["", UNREACHABLE_HINT, SLOW_HINT, f"{UNREACHABLE_HINT}; {SLOW_HINT}"])
def test_the_advice_for_a_silent_host_names_its_power_once(hint: str) -> None:
    unread = Unknown(what="host n2", why="no answer", next=hint, host="n2", down_host="n2")
    (problem,) = problems(status(unknown=(unread,)))
    assert problem.fix.count("power") == 1
    assert hint in problem.fix


def test_an_unfinished_run_comes_before_the_differences_that_it_left() -> None:
    found = problems(status(differences=("a learner",), runs=(RunSnapshot(run="r1"),)))
    assert [each.message.split()[0] for each in found] == ["run", "control-plane"]


def test_each_node_has_one_line_on_a_narrow_terminal() -> None:
    seen = status(nodes=(node("m1", roles=("control-plane", "master")), node("worker-frankfurt-1")))
    terminal = Console(file=io.StringIO(), width=80, force_terminal=True, color_system=None)
    terminal.print(view(seen, problems(seen)))
    lines = [line.split() for line in cast("io.StringIO", terminal.file).getvalue().splitlines()]
    assert lines[lines.index(["node", "state", "roles", "kubelet", "pod", "CIDR", "age"]) + 1 :][:2] == [
        ["m1", "Ready", "control-plane", "1.20.2", "10.244.1.0/24", "3d"],
        ["worker-frankfurt-1", "Ready", "-", "1.20.2", "10.244.1.0/24", "3d"],
    ]


def test_of_a_thousand_nodes_the_unhealthy_ones_are_shown() -> None:
    many = tuple(node(f"n{n}", ready=n != 700, why="" if n != 700 else "no heartbeat") for n in range(1000))
    output = shown(status(nodes=many))
    assert "999 of 1000 Ready" in output
    lines = [line.split()[:3] for line in output.splitlines()]
    assert lines[lines.index(["999", "nodes", "Ready"]) + 1] == ["n700", "not", "Ready"]
    assert "node n700 is not Ready: no heartbeat" in output
    assert len(output.splitlines()) <= SCREEN


def test_a_problem_of_thousands_of_nodes_is_shown_once_and_each_exception_by_itself() -> None:
    nodes = [node(f"n{n}", ready=False, why="no heartbeat") for n in range(3000)]
    nodes += [node("odd", ready=False, why="no network"), node("old", version="1.19.1")]
    seen = status(nodes=tuple(nodes), missing_nodes=tuple(f"w{n}" for n in range(2000)))
    output = shown(seen)
    assert len(output.splitlines()) <= SCREEN
    assert all(part in output for part in ("n[1:2999]", "w[1:1999]", "odd is not Ready: no network", "1.19.1"))
    assert len(problems(seen)) == 5001


def test_reasons_that_differ_for_each_node_are_shown_once() -> None:
    output = shown(status(nodes=tuple(node(f"n{n}", ready=False, why=f"PLEG: {n} s ago") for n in range(1000))))
    assert len(output.splitlines()) <= SCREEN


def test_what_is_unknown_is_shown_and_never_healthy() -> None:
    away = BalancerSnapshot(name="lb1", why="lb1: SSH does not answer: no answer")
    unknown = (Unknown(what="host lb1", why=away.why, next="check power, address, port and sshd"),)
    output = shown(status(nodes=None, balancers=(away,), certificates=(), unknown=unknown))
    assert "healthy" not in map(str.strip, output.splitlines())
    assert "unknown: lb1: SSH does not answer" in output
    assert "next: check power, address, port and sshd" in output


def test_a_problem_comes_with_what_to_do_next() -> None:
    output = shown(
        status(
            runs=(
                RunSnapshot(run="20260301-1", change="add-master", hosts=("m4",), next="scaler runs resume 20260301-1"),
            )
        )
    )
    assert "✗ run 20260301-1 (add-master m4) is unfinished" in output
    assert "scaler runs resume 20260301-1" in output


def test_markup_in_what_hosts_say_is_text() -> None:
    output = shown(status(unknown=(Unknown(what="host m1", why="[red]no[/red] [/]"),)))
    assert "[red]no[/red] [/]" in output


def test_a_backend_that_does_not_answer_the_probe_is_not_called_down() -> None:
    backends = (BackendSnapshot(name="m1", up=True), BackendSnapshot(name="m2", up=False, no_answer=True))
    output = shown(status(balancers=(BalancerSnapshot(name="lb1", backends=backends),)))
    assert "m2 no answer" in output
    assert "m2 gives no answer" in output
    assert "down" not in output
