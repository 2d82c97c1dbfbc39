"""One cluster, what is done to it, and what must hold after each command.

1. No acknowledged write is lost, unless the plan said so.
2. Exit code 0 means that what was asked for holds; for ``apply`` and its ``--check``, that is the inventory.
3. Following ``next:`` and ``later:`` as printed leads to a healthy cluster.
4. ``status`` says "healthy" only if the cluster is.
"""

from __future__ import annotations

import re
import tempfile
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from tests.life import truth
from tests.life.advice import Operator, Result
from tests.life.commands import host_words
from tests.life.controller import Controller, Moment
from tests.life.edits import Editor
from tests.life.world.cluster import LivingCluster
from tests.life.world.members import namespaces_in
from tests.unit.cli.applying import move

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

SHAPES: dict[str, dict[str, Any]] = {
    "three masters": {"masters": 3, "standby": ("w4", "m4", "m5", "lb3")},
    "one master": {"masters": 1, "standby": ("w4", "m2", "m3", "lb3")},
    "two masters and three etcd hosts": {"masters": 2, "etcd": 3, "standby": ("w4", "m3", "e4", "lb3")},
}
NEXT_VERSIONS = {"1.26.3": ["1.26.9", "1.27.4"], "1.26.9": ["1.27.4"], "1.27.4": ["1.28.2"], "1.28.2": ["1.28.2"]}


@contextmanager
def living(shape: str = "three masters") -> Iterator[Life]:
    """Begin a life; an error gets its story as a note."""
    with tempfile.TemporaryDirectory(prefix="life-") as directory, pytest.MonkeyPatch.context() as patched:
        cluster = LivingCluster(Path(directory), patched=patched, **SHAPES[shape])
        life = Life(cluster, Controller(cluster, patched))
        life.story.append(f"# a cluster with {shape}")
        try:
            yield life
        except Exception as error:
            error.add_note("\n".join(life.story).replace(f"{directory}/", ""))
            raise


class Life:
    def __init__(self, cluster: LivingCluster, controller: Controller) -> None:
        self.cluster, self.controller = cluster, controller
        self.editor = Editor(self)
        self.story: list[str] = []
        self.unfinished: list[str] = []
        # The changes of the catalog that have run.
        self.changes: set[str] = set()
        self._acknowledged: set[str] = set()
        self._may_be_lost: set[str] = set()
        self._numbers = count(1)
        # The hosts that a run was told are permanently lost.
        self._lost: set[str] = set()
        # The command line behind the latest run, by its name.
        self._request: dict[str, str] = {}
        self._status: Result | None = None

    def words(self) -> dict[str, list[str]]:
        """Return what the placeholders of the commands can stand for now."""
        cluster = self.cluster
        words = host_words(cluster.groups(), cluster.off)
        fronts = [cluster.host(name).address for name in (*words["balancer"][:1], words["master"][0])]
        return words | {
            "version": NEXT_VERSIONS[cluster.settings.kubernetes_version],
            "etcd_version": ["3.6.12"],
            "endpoint": [f"{address}:6443" for address in ("10.0.0.100", *fronts)],
            "snapshot": [str(path) for path in cluster.etcd.snapshots if path.exists()],
            "run": self.unfinished,
        }

    # Commands.

    def run(self, line: str) -> Result:
        self._tell(f"scaler {line}")
        self.cluster.settle()
        was_off, at_risk = set(self.cluster.off), self._writes_at_risk(line)
        result = self.controller.run(line)
        self.story += [f"    {text}" for text in result.describe()]
        self.cluster.context.cluster = self.cluster._read()
        self.cluster.settle()
        request = self._request.get(line.split()[2], line) if line.startswith("runs resume ") else line
        for run, plan in self.controller.plans.items():
            self._request = {run: _request_of_round(plan) if request.startswith("apply") else request}
            self.changes.add(plan["change"])
            self._lost.update(plan.get("dead", ()))
            self._may_be_lost |= at_risk | _named_as_lost(plan)
        self._write()
        # A host that dies during a run may do so after the run has finished with it.
        if result.code == 0 and "--plan" not in line and was_off == set(self.cluster.off):
            _must_be_none("exit code 0", truth.unmet(self.cluster, request, result))
        return result

    def kill(self, line: str, moment: Moment) -> Result:
        """Run a command, and kill it at ``moment``."""

        def strike(when: str) -> None:
            self._tell(f"    killed {when}")
            self.controller.kill()

        self.controller.strike_next(moment, strike)
        return self.run(line)

    def kill_when_a_service_fails(self, line: str) -> Result:
        """Run a command, and kill it before it can undo a setting with which a service does not start."""

        def strike() -> None:
            self._tell("    killed when a service did not start")
            self.controller.kill()

        self.cluster.service_settings.on_failure.append(strike)
        result = self.run(line)
        self.cluster.service_settings.on_failure.remove(strike)
        return result

    def lose_host_during(self, line: str, moment: Moment, name: str) -> Result:
        self.controller.strike_next(moment, lambda when: self.power_off(name, when))
        return self.run(line)

    def status(self) -> Result:
        if self._status is None:
            self.cluster.settle()
            self._write()
            self._status = self.controller.run("status")
            self.unfinished = [run["run"] for run in self._status.data.get("runs", ())]
            if self._status.code == 0:
                _must_be_none("status says healthy", truth.faults(self.cluster))
        return self._status

    def recover(self, *results: Result) -> None:
        """Follow the advice of ``results`` and of status, which must lead to a healthy cluster."""
        self.story.append("# the operator follows the advice")
        status = Operator(self).recover(*results)
        problems = [*truth.faults(self.cluster), *truth.leftovers(self.cluster)]
        if problems or status.code:
            self.story.append("scaler status")
            self.story += [f"    {each['message']}\n      next: {each['next']}" for each in status.data["problems"]]
        _must_be_none("all advice was followed", problems)
        assert status.code == 0, "all advice was followed, but status reports problems"
        self.story.append("# healthy")
        self._restock()

    def give_up(self) -> list[Result]:
        """Start by hand what a run has stopped, and abandon the run."""
        for name in self.words()["host"]:
            self.start_services(name)
        self.sleep(61)
        self.run("unlock --i-checked")
        self.status()
        return [self.run(f"runs abandon {run}") for run in self.unfinished]

    # The inventory.

    def read_variable(self, name: str) -> dict[str, Any]:
        return dict(self.cluster.role_variables.get("all", {}).get(name, {}))

    def write_variable(self, name: str, fields: dict[str, Any]) -> None:
        self._tell(f"# the inventory gets {name}: {fields}")
        self.cluster.role_variables.setdefault("all", {})[name] = fields

    def move_host(self, name: str, group: str) -> None:
        self._tell(f"# the inventory lists {name} under {group}")
        is_member = group == "masters" and "e1" not in self.cluster.machines
        move(self.cluster, **{name: "masters etcd" if is_member else group})

    # What happens between commands.

    def is_off(self, name: str) -> bool:
        return name in self.cluster.off

    def power_off(self, name: str, when: str = "") -> None:
        if not self.is_off(name):
            self._tell(f"# {name} dies {when}".strip())
            self.cluster.power_off(name)

    def bring_back(self, name: str) -> bool:
        if not self.is_off(name) or name in self._lost:
            return False
        self._tell(f"# {name} returns")
        self.cluster.power_on(name)
        return True

    def start_services(self, name: str) -> bool:
        stopped = self.cluster.stopped_units(name)
        started = [unit for unit in stopped if not self.cluster.restart(name, unit)]
        if started:
            self._tell(f"ssh {name} systemctl enable --now {' '.join(started)}")
        return bool(started)

    def restart(self, name: str, unit: str) -> None:
        if not self.is_off(name):
            self._tell(f"ssh {name} systemctl restart {unit}")
            self.cluster.restart(name, unit)

    def sleep(self, seconds: int) -> None:
        self.cluster.clock.sleep(seconds)
        self._status = None

    def delete_node(self, name: str) -> None:
        self.run(f"kubectl -- delete node {name}")
        # A resumed run finishes with the hosts that it chose; it does not count the workers again.
        self._request = {run: line for run, line in self._request.items() if not line.startswith("scale ")}

    def change_controller(self) -> None:
        self.controller.use("second" if self.controller.name == "first" else "first")
        self._tell(f"# on the {self.controller.name} controller")

    def wait(self) -> None:
        """Let an hour pass, in which a Lease expires and etcd's databases fragment."""
        self.cluster.settle()
        self.sleep(3600)
        for member in self.cluster.etcd.all:
            member.unused = 600 << 20

    def _restock(self) -> None:
        """Put the hosts that have left the inventory on standby; a lost one is reinstalled first."""
        cluster = self.cluster
        serving = set(self.words()["host"])
        for name in sorted(cluster.off.keys() - serving):
            cluster.reinstall(name)
        self._lost.clear()
        path = cluster.directory / "hosts.yml"
        for name in sorted(cluster.machines.keys() - serving - set(cluster.groups()["standby"])):
            tree = yaml.safe_load(path.read_text())
            standby = tree["all"]["children"]["standby"]
            standby["hosts"] = {**(standby["hosts"] or {}), name: {"ansible_host": cluster.host(name).address}}
            path.write_text(yaml.safe_dump(tree, sort_keys=False))
            self.story.append(f"# {name} is put on standby")

    def _tell(self, event: str) -> None:
        self.story.append(event)
        self._status = None

    # Writes.

    def _write(self) -> None:
        """If the API serves, check that it has all acknowledged writes, and make one more."""
        if not self.cluster.serves:
            return
        missing = self._acknowledged - self.cluster.kube.of("Namespace").keys()
        _must_be_none("no plan said so", (f"{name} is lost" for name in sorted(missing - self._may_be_lost)))
        name = f"write-{next(self._numbers)}"
        self.cluster.write(name)
        self._acknowledged.add(name)

    def _writes_at_risk(self, line: str) -> set[str]:
        """Return the writes so far that a restore is told to give up: those that its source does not have."""
        if snapshot := re.match(r"restore .*--snapshot (\S+)", line):
            return self._acknowledged - namespaces_in(Path(snapshot[1]))
        if not re.match(r"restore .*--dead", line):
            return set()
        self.cluster.replicate()
        at_risk = set(self._acknowledged)
        for name in self.cluster.groups()["etcd"]:
            database = self.cluster.database_of(name)
            if not self.is_off(name) and database.exists():
                at_risk -= namespaces_in(database)
        return at_risk


def _request_of_round(plan: dict[str, Any]) -> str:
    """Return the change and the hosts of one round of apply: a resume finishes only that round."""
    return " ".join([plan["change"], *(host["name"] for host in plan["hosts"])])


def _named_as_lost(plan: dict[str, Any]) -> set[str]:
    warnings = [warning for warning in plan.get("warnings", ()) if "lost" in warning]
    return set(re.findall(r"write-\d+", " ".join(warnings)))


def _must_be_none(claim: str, problems: Iterable[str]) -> None:
    if found := list(dict.fromkeys(problems)):
        raise AssertionError(f"{claim}, but {'; '.join(found)}")
