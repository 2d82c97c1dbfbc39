"""Type commands for a cluster of fakes, give them a reason to run, and check their effect."""

from __future__ import annotations

import json
import re
import shlex
from datetime import timedelta
from typing import TYPE_CHECKING, Any

import pytest
import typer
from typer.core import TyperGroup
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.cli.output.progress import ProgressPrinter
from scaler.clients.local import scaler_process
from scaler.errors import PartialError, StepError
from scaler.model.etcd import Alarm
from tests.fakes.controllers import PowerCutError
from tests.fakes.kubelets import serving_spec
from tests.messages import naming
from tests.unit.cli.applying import move

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from pathlib import Path

    from scaler.engine.events import Event
    from tests.fakes.whole_cluster import WholeCluster


def commands_of(group: TyperGroup, prefix: str = "") -> Iterator[tuple[str, set[str]]]:
    """Yield each command with its options."""
    for name, command in group.commands.items():
        if isinstance(command, TyperGroup):
            yield from commands_of(command, f"{prefix}{name} ")
        else:
            yield prefix + name, {option for param in command.params for option in param.opts}


OPTIONS = dict(commands_of(typer.main.get_group(app)))


def command_in(line: str) -> str:
    return next(name for name in OPTIONS if f"{line} ".startswith(f"{name} "))


class Operator:
    """Types commands for one cluster."""

    def __init__(self, directory: Path, sleep: Callable[[float], None]) -> None:
        self._cluster, self._sleep = f"--cluster {shlex.quote(str(directory))}", sleep

    def run(self, line: str, option: str = "--yes") -> dict[str, Any]:
        """Run a command, with ``option`` if it has that, and return its envelope."""
        return self.paste(f"{line} {self._cluster}", option)

    def paste(self, line: str, option: str = "--yes") -> dict[str, Any]:
        self._sleep(1)
        argv = [*shlex.split(line), *OPTIONS[command_in(line)] & {option}, "--output", "json"]
        return dict(json.loads(CliRunner().invoke(app, argv, catch_exceptions=False).stdout))

    def kill(self, line: str, step: str) -> str:
        """Kill a command before ``step``, and return its run."""
        return kill_before(step, lambda: self.run(line))

    def carry_out(self, line: str, outcome: str, state: Callable[[], object], boot: Callable[[str], None]) -> None:
        """Run a command, take each way out in ``outcome``, and run the command again, until it succeeds."""
        if outcome == "unmet":
            error = self._must_end_early(line)
            assert (error["kind"], error["hint"]) == ("unmet", naming("scaler"))
            return
        for way in [] if outcome == "ok" else outcome.split(", "):
            error = self._must_end_early(line) if way.startswith("then ") else self._must_be_refused(line, state)
            word, hint = way.removeprefix("then "), error["hint"] or error["message"]
            if word == "boot":
                printed("repair|fix|bring", hint)
                boot(error["message"])
            elif word.startswith("--"):
                line += " " + printed(rf"{word}(?: \d+)?(?![\w-])", hint)
            else:
                must_succeed(self.paste(printed(rf"(?<=scaler )(?:\w+ )?{word}\b[^;,()\n]*", hint)))
        must_succeed(self.run(line))

    def _must_be_refused(self, line: str, state: Callable[[], object]) -> dict[str, str]:
        before = state()
        planned, refused = self.run(line, "--plan"), self.run(line)
        assert refused["exit_code"], "it was not refused"
        assert state() == before, refused["error"]
        assert (planned["exit_code"], planned["error"]["hint"]) == (refused["exit_code"], refused["error"]["hint"])
        return dict(refused["error"])

    def _must_end_early(self, line: str) -> dict[str, str]:
        ended = self.run(line)
        assert ended["exit_code"] in {PartialError.exit_code, StepError.exit_code}, ended.get("error")
        return dict(ended["error"])


def kill_before(step: str, run: Callable[[], dict[str, Any]]) -> str:
    """Kill the command that ``run`` starts before ``step``, and return its run."""

    def on_event(_: object, event: Event) -> None:
        if (event.kind, event.step) == ("step-intent", step):
            raise PowerCutError(event.run)

    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(ProgressPrinter, "on_event", on_event)
        with pytest.raises(PowerCutError) as killed:
            pytest.fail(str(run().get("error")))
    return str(killed.value)


def printed(pattern: str, hint: str) -> str:
    found = re.search(pattern, hint)
    assert found, f"next: {hint}"
    return found[0]


def must_succeed(envelope: dict[str, Any]) -> None:
    assert envelope["exit_code"] == 0, f"{envelope['exit_code']} {envelope['error']}"


def run_for_job(self: scaler_process.Commands, argv: Sequence[str], **_: object) -> scaler_process.CommandResult:
    """Run a job's command in this process, which has the fakes."""
    result = CliRunner().invoke(app, argv, env={scaler_process.JOB_VARIABLE: self._job}, catch_exceptions=False)
    return scaler_process.CommandResult(result.exit_code, scaler_process.envelope(result.stdout))


def give_reason(cluster: WholeCluster, given: str) -> None:
    """Give the command something to do."""
    match given.split()[-2:]:
        case ["lost", name]:
            cluster.power_off(name)
        case ["listed", name]:
            move(cluster, **{name: "workers"})
        case ["retired", name]:
            move(cluster, **{name: "standby"})
        case ["outdated", name]:
            cluster.kube.of("Node")[name]["status"]["nodeInfo"]["kubeletVersion"] = "v1.19.9"
        case ["hung" | "broken" as how, name]:
            cluster.reboots.set_ready(name, "False")
            cluster.reboots.sick |= {name} if how == "broken" else set()
        case ["expiring", name]:
            cluster.end_in(7, [name])
        case ["fragmented" | "filled" as how, name]:
            (member,) = (each for each in cluster.etcd.all if each.name == name)
            member.version, member.unused = "3.6.5", 1 << 30
            cluster.etcd.alarms = (Alarm(memberID=member.id, alarm=1),) if how == "filled" else ()
        case ["requesting", name]:
            cluster.kube.submit(name, **serving_spec(name, cluster.host(name).address))


def memberships(cluster: WholeCluster, name: str) -> list[bool]:
    """Return for each list that a host of its kind belongs in whether it is there."""
    groups, nodes, address = cluster.groups(), cluster.kube.of("Node"), cluster.host(name).address
    if name.startswith("w"):
        return [name in groups["workers"], name in nodes]
    member = [name in groups["etcd"], name in cluster.etcd.voters]
    member += [address in servers for servers in cluster.lists().values()]
    backend = [name in each.servers for each in cluster.balancers.values() if each.runs]
    return member if name.startswith("e") else [name in groups["masters"], name in nodes, *member, *backend]


def has_effect(cluster: WholeCluster, effect: str) -> bool:
    if effect[0] in "+-":
        return set(memberships(cluster, effect[1:])) == {effect[0] == "+"}
    soon = cluster.now + timedelta(days=30)
    expiring = {
        name
        for (name, unit), own in cluster.loaded.items()
        if unit in {"kube-apiserver", "kube-proxy"}
        for each in own
        if each.not_valid_after_utc < soon
    }
    found = {
        "workers": {str(len(cluster.groups()["workers"]))},
        "snapshots": {str(len(cluster.etcd.snapshots))},
        "defragged": set(cluster.etcd.defragmented),
        "alarms": {str(len(cluster.etcd.alarms))},
        "prefetched": cluster.prefetched,
        "rebooted": set(cluster.reboots.log),
        "upgraded": {
            name
            for name, node in cluster.kube.of("Node").items()
            if node["status"].get("nodeInfo", {}).get("kubeletVersion", "").startswith("v1.27")
        },
        "renewed": cluster.services.keys() - expiring,
        "balancer": set(cluster.groups()["loadbalancers"]) & cluster.balancers.keys(),
        "lbs": {",".join(cluster.groups()["loadbalancers"])},
        "moved": {
            name
            for name, m in cluster.machines.items()
            if {s for _, s in m.kubeconfigs.values()} == {"https://10.0.0.2:6443"}
        },
        "approved": cluster.kube.approved(),
    }
    what, value = effect.split("=")
    return value in found[what]
