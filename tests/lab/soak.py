"""A cluster's life on the lab's hosts, for as long as one likes: `make soak MINUTES=10 SEED=7`.

It draws from the commands of ``tests/life``, strikes most of them with a fault, follows the advice as printed, and then
judges the cluster. The cluster has the whole site: applications, webhooks, an aggregated API, logins and names.
Each seed has a lab of its own, so two soaks can run side by side.
"""
# ruff: noqa: T201 - the output is the story of the cluster

from __future__ import annotations

import argparse
import json
import random
import secrets
import shutil
import signal
import tempfile
import time
from contextlib import contextmanager, nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, Any

from scaler.lab import lab
from tests.lab.conftest import create_hosts, keep_labs
from tests.lab.judge import assert_cluster_works
from tests.lab.site import Site, running_site
from tests.lab.soak_site import FRONT, LabSite
from tests.lab.writing import SELDOM, writing
from tests.life.advice import Operator, Result, command_line
from tests.life.commands import lines_of, possible_rows, split_edits

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from subprocess import Popen

    Act = Callable[[], Any]

UP = ("--vip", "--loadbalancers", "2", "--masters", "4", "--workers", "3")
REQUESTS_PER_SECOND = 5
MIB = 1 << 20
# Each fault, with the number of writes that may fail because they are under way through what it strikes.
FAULTS = {
    "nothing happens": 0,
    "the controller is killed": 0,
    "the controller is interrupted": 0,
    "a member is killed": 5,
    "a cable is pulled": 40,
    "a disk is full": 40,
    "a host reboots": 40,
}
# No request of the applications' clients may fail because of these.
HARMLESS_FAULTS = ("nothing happens", "the controller is killed", "the controller is interrupted", "a member is killed")
# After a command with one of these words, the VIP can be on another host, which cuts the requests that are under way.
BALANCERS = {"lb1", "lb2"}
# A soak has too few rounds to leave these commands to chance: each has its turn once in ``CYCLE`` rounds.
TURNS, CYCLE = {3: "restore --snapshot", 4: "upgrade"}, 7
# A fault lasts for this many events of the run.
FAULT_EVENTS = 3


def deal_faults(chance: random.Random) -> Iterator[str]:
    """Yield faults without an end: each comes once before any comes again."""
    while True:
        yield from chance.sample(list(FAULTS), len(FAULTS))


class Soak:
    def __init__(self, site: LabSite, applications: Site, chance: random.Random) -> None:
        self.applications = applications
        self.site, self.cluster, self.chance = site, site.cluster, chance
        self.rounds = 0
        self._faults = deal_faults(chance)

    def play_round(self) -> None:
        self.rounds += 1
        print(f"--- round {self.rounds}")
        with self.applications.outside_traffic() as traffic:
            is_harmless = self._change_and_recover()
        print(traffic.report())
        if is_harmless:
            assert not traffic.failures(), "requests failed, although the change was planned and no host failed"
        self.site.restock()
        self._keep_two_workers()
        assert_cluster_works(self.cluster, seconds=180)
        # The clients start only once each kind of their requests succeeds.
        with self.site.api_site().traffic(self.site.words()["node"][0]):
            print("# the cluster works")
        if not is_harmless:
            self.site.forget_front_connections()

    def _change_and_recover(self) -> bool:
        """Run one command with its fault; return whether the applications' clients must not have noticed it."""
        site = self.site
        site.write(f"round-{self.rounds}")
        event = self._let_something_happen()
        edits, line = split_edits(self._draw_line())
        fault = next(self._faults)
        if line.startswith("upgrade"):
            site.fall_behind()
        if event == "host" and "--dead" in line.split():
            site.wait_until_loss_is_noticed()
        was_redundant = site.is_redundant()
        site.editor.edit(*edits)
        # The writer needs one endpoint and one history from its start to its end.
        writes = site.has_vip and not event and not line.startswith(("restore", "set-endpoint"))
        writer = writing(self.cluster.where, f"soak-{secrets.token_hex(3)}", pace=SELDOM) if writes else nullcontext()
        api_clients = self._api_clients([*edits, *line.split()]) if writes and not FAULTS[fault] else nullcontext()
        with writer as written, api_clients:
            result = self._run_with_fault(line, fault)
            if event == "host":
                # After a quick command, status would still find the Node Ready.
                site.wait_until_loss_is_noticed()
            self._recover(result)
        if written:
            assert not written.figures["lost"], written.figures
            print(f"# {written.figures['written']} writes, of which {len(written.figures['failures'])} failed")
        if written and was_redundant and site.is_redundant():
            assert len(written.figures["failures"]) <= FAULTS[fault], written.figures
        site.must_have_all_writes()
        site.editor.correct()
        return fault in HARMLESS_FAULTS and not event and not line.startswith("restore")

    @contextmanager
    def _api_clients(self, arguments: list[str]) -> Iterator[None]:
        """Run the API's clients on a node that ``arguments`` do not name; on a redundant cluster, none may fail."""
        site = self.site
        named = {argument.partition("=")[0] for argument in arguments}
        # The masters come first, since scale chooses its workers itself.
        node = next(name for name in site.words()["node"] if name not in named)
        was_redundant = site.is_redundant()
        with site.api_site().traffic(node) as traffic:
            yield
        print(traffic.report())
        if was_redundant and site.is_redundant() and not named & BALANCERS:
            assert not traffic.failures(), "requests to the API failed, although no host failed"

    def _keep_two_workers(self) -> None:
        """Add workers until the applications outlast the drain of one."""
        words = self.site.words()
        missing = max(2 - len(words["worker"]), 0)
        for name in words["spare_worker"][:missing]:
            assert self.site.run(f"add-node {name}").code == 0

    def _let_something_happen(self) -> str:
        site, words = self.site, self.site.words()
        event = self.chance.choice(["host", "quorum", "node", *[""] * 7])
        if event == "host":
            site.power_off(self.chance.choice(words["host"]))
        elif event == "quorum":
            for name in self.chance.sample(words["master"], len(words["master"]) - 1):
                site.power_off(name)
        elif event == "node":
            site.run(f"kubectl --cluster {site.name} -- delete node {self.chance.choice(words['node'])}")
        if self.chance.random() < 0.2:
            site.change_controller()
        return event

    def _draw_line(self) -> str:
        words, wanted = self.site.words(), TURNS.get(self.rounds % CYCLE, "")
        rows = [row for row in possible_rows(words) if row.line.startswith(wanted)]
        return self.chance.choice(lines_of(self.chance.choice(rows), words))

    def _run_with_fault(self, line: str, fault: str) -> Result:
        """Run a command, and let the fault happen when one of its steps begins."""
        share, steps_ahead, events_since = self.chance.random(), -1, None
        envelope: dict[str, Any] = {}
        self.site.announce(line)
        with self.cluster.start(*command_line(line, self.site.name, "jsonl")) as process:
            strike, mend = self._acts(fault, process)
            # A kill can cut the last line.
            for event in (json.loads(text) for text in process.stdout or () if text.endswith("\n")):
                if "exit_code" in event:
                    envelope = event
                elif events_since is not None:
                    events_since += 1
                    if events_since == FAULT_EVENTS:
                        mend()
                elif event.get("kind") == "run-started":
                    self.site.lost.update(event["data"].get("dead", ()))
                    steps_ahead = int(share * len(event["data"]["steps"]))
                elif event.get("kind") == "step-intent":
                    if steps_ahead == 0:
                        print(f"    in step {event['step']}: {fault}")
                        strike()
                        events_since = 0
                    steps_ahead -= 1
        if events_since is not None and events_since < FAULT_EVENTS:
            mend()
        assert envelope or events_since is not None, f"exit code {process.returncode} without a result"
        return self.site.record(Result(line, envelope))

    def _acts(self, fault: str, process: Popen[str]) -> tuple[Act, Act]:
        """Return what makes the fault, and what mends it."""
        words, hosts = self.site.words(), self.cluster.hosts
        host = hosts[self.chance.choice([name for name in words["host"] if hosts[name].running])]
        member = hosts[self.chance.choice(words["master"])]
        print(f"    a fault would strike the host {host.name}, or the member {member.name}")

        def kill_member() -> None:
            # systemd starts it again, unless the run has stopped it.
            if member.running:
                member.exec(["systemctl", "kill", "--signal=KILL", "etcd.service"], check=False)

        acts: dict[str, tuple[Act, Act]] = {
            "nothing happens": (lambda: None, lambda: None),
            "the controller is killed": (process.kill, lambda: None),
            "the controller is interrupted": (lambda: process.send_signal(signal.SIGINT), lambda: None),
            "a member is killed": (kill_member, lambda: None),
            "a cable is pulled": (host.cut, host.mend),
            "a disk is full": (lambda: host.fill(leave_bytes=30 * MIB), host.unfill),
            "a host reboots": (host.reboot, host.power_on),
        }
        return acts[fault]

    def _recover(self, result: Result) -> None:
        """Follow the advice; an unfinished run may first get one of the table's commands for runs."""
        site, takes_command = self.site, self.chance.random() < 0.5
        if result.code != 0 and takes_command and (runs := site.status().data.get("runs")):
            words = site.words() | {"run": [run["run"] for run in runs]}
            row = self.chance.choice([row for row in possible_rows(words) if "{run}" in row.line])
            result = site.run(lines_of(row, words)[-1])
        status = Operator(site).recover(result)
        assert status.code == 0, f"all advice was followed, but: {json.dumps(status.data.get('problems'), indent=1)}"


@contextmanager
def cluster_with_site(name: str, state: Path) -> Iterator[LabSite]:
    """Build a cluster with three masters and two workers, which depends on the site's servers from its start."""
    lab.down(name)
    try:
        site = LabSite(create_hosts(name, state, *UP))
        site.start_servers()
        for line in ("init", "add-node n1 n2", "add-master m2 m3"):
            assert site.run(line).code == 0
        site.start_front()
        site.api_site().install()
        yield site
    finally:
        if not keep_labs():
            lab.down(name)


def main() -> None:
    """Read the options, make the lab, soak."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=10.0)
    parser.add_argument("--seed", type=int, default=secrets.randbelow(1 << 16))
    options = parser.parse_args()
    print(f"seed {options.seed} (again: make soak SEED={options.seed})")
    # The journals and snapshots stay if the soak fails.
    state = Path(tempfile.mkdtemp(prefix="soak-"))
    print(f"state directories: {state}")
    with (
        cluster_with_site(f"soak{options.seed}", state / "first") as site,
        running_site(site.cluster, rate=REQUESTS_PER_SECOND, front=FRONT) as applications,
    ):
        # A restore keeps the applications, since they are in the snapshot.
        assert site.run("snapshot").code == 0
        soak = Soak(site, applications, random.Random(options.seed))  # noqa: S311 - replays, no secret
        end = time.monotonic() + options.minutes * 60
        while time.monotonic() < end:
            soak.play_round()
    shutil.rmtree(state)
    print(f"{soak.rounds} rounds, seed {options.seed}: all held")


if __name__ == "__main__":
    main()
