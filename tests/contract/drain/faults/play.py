"""Play one case in this process: build its cluster, run the whole command, inject the fault, and judge."""

from __future__ import annotations

import contextlib
import io
import json
import os
import sys
import traceback
from collections import deque
from typing import TYPE_CHECKING, Any, NamedTuple

import yaml

from scaler.clients.clock import wait_while
from tests.contract.drain.faults import machines
from tests.contract.drain.faults.cluster import Cluster
from tests.contract.drain.faults.draw import BEFORE_THE_PLAN, Command
from tests.contract.drain.faults.injection import Injection
from tests.contract.drain.faults.servers import ApiProxy
from tests.contract.drain.site import CLOCK
from tests.servers.rig import COMMAND_LINE

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from tests.contract.drain.faults.draw import Case
    from tests.servers.kubernetes import ApiServer

Json = dict[str, Any]
INTERNAL_ERROR = 1
# For a drain that may have to fail; the others have the default timeout.
SHORT_TIMEOUT = "20"
RECOVERY_SECONDS = 40


class Verdict(NamedTuple):
    """``wrong`` has what must not have happened, and ``log`` all that has."""

    exit_code: object
    wrong: list[str]
    log: list[str]


class Output(io.StringIO):
    """The standard output of the command. It begins the fault at its moment, while the command waits."""

    def __init__(self, case: Case, cluster: Cluster, injection: Injection) -> None:
        super().__init__()
        self._moment, self._cluster, self._injection = case.moment, cluster, injection
        self._pending = ""
        self._last_lines: deque[str] = deque(maxlen=4)
        self._events_of_step = 0
        self.error = ""
        self.planned_outages: set[str] = set()
        self.not_rolled_back: set[str] = set()

    def write(self, text: str) -> int:
        *lines, self._pending = (self._pending + text).split("\n")
        for line in lines:
            try:
                self._on_event(json.loads(line))
            except Exception:  # noqa: BLE001 - the engine would ignore it
                self.error = traceback.format_exc()
        return len(text)

    def _on_event(self, event: Json) -> None:
        kind, step, hosts = event.get("kind"), event.get("step", ""), event.get("hosts", [])
        if kind is None:
            self._cluster.note(f"error: {event.get('error')}; findings: {event.get('findings')}")
            return
        line = " ".join(filter(None, [kind, step, *hosts, event.get("message")]))
        # A drain repeats its messages in each round.
        if line not in self._last_lines:
            self._last_lines.append(line)
            self._cluster.note(line)
        if kind == "run-started":
            named = (pod["name"] for pod in event["data"].get("pods", ()) if pod.get("outage"))
            self.planned_outages = {name.partition("-")[0] for name in named}
            self._cluster.note(f"the plan names an outage of {sorted(self.planned_outages)}")
        if kind == "host-left":
            self.not_rolled_back.update(hosts)
        moment = self._moment
        if step == moment.step and self._cluster.drained[moment.node] in hosts and not self._injection.has_begun:
            if self._events_of_step == moment.event or kind == "step-done":
                self._injection.begin()
            self._events_of_step += 1


def play(case: Case, server: ApiServer, directory: Path, stop_controllers: Callable[[], object]) -> Verdict:
    """Return the verdict on ``case``. Call this in a process of its own, which it changes."""
    os.environ |= {"SCALER_STATE_DIR": str(directory / "state"), "SCALER_API_TUNNEL": "never"}
    sys.addaudithook(_stay_on_loopback)
    with contextlib.closing(Cluster(server, case)) as cluster, ApiProxy(cluster.http, cluster.name) as proxy:
        cluster.http.post("/api/v1/namespaces", json={"metadata": {"name": proxy.system}}).raise_for_status()
        cluster.build(case)
        injection = Injection(case, cluster, proxy, stop_controllers)
        argv = _prepare_command(case, cluster, _settings(directory, proxy), injection, directory)
        output = Output(case, cluster, injection)
        if case.moment == BEFORE_THE_PLAN:
            injection.begin()
        cluster.note(f"scaler {' '.join(argv)}")
        exit_code = _run([*argv, "--yes", "--cluster", str(directory), "--output", "jsonl"], output)
        cluster.note(f"exit code {exit_code}")
        wrong = _judge(case, cluster, injection, output, exit_code)
        injection.end()
    return Verdict(exit_code, wrong, cluster.log)


def _judge(case: Case, cluster: Cluster, injection: Injection, output: Output, exit_code: object) -> list[str]:
    """Return what is wrong. A command that fails may not have killed a pod or caused an outage either."""
    wrong = [output.error] if output.error else []
    if exit_code == INTERNAL_ERROR:
        wrong.append("an internal error")
    elif exit_code and case.must_succeed:
        wrong.append(f"exit code {exit_code} without a lasting obstacle")
    if not injection.has_begun:
        wrong.append("the command did not reach the moment of the fault")
    dead = set(injection.dead)
    if exit_code:
        injection.end()
    in_service = set(cluster.staying) | (set(cluster.drained) & _kept_nodes(case, cluster, exit_code))
    in_service -= injection.dead | output.not_rolled_back
    if lacking := wait_while(CLOCK, lambda: cluster.lacking(in_service), timeout=RECOVERY_SECONDS, every=1):
        wrong.append(f"exit code {exit_code}, and these workloads lack pods that run: {lacking}")
    # scaler deletes its own test pods at once.
    killed = [
        pod for pod, node in cluster.kubelets.killed.items() if node not in dead and not pod.startswith("scaler-")
    ]
    if killed:
        wrong.append(f"exit code {exit_code}, and these pods died without their grace period: {killed}")
    if outages := sorted(cluster.outages - output.planned_outages):
        wrong.append(f"exit code {exit_code}, and the plan did not name the outage of {outages}")
    return wrong


def _kept_nodes(case: Case, cluster: Cluster, exit_code: object) -> set[str]:
    """Return the drained nodes that have to be in service again: after a reboot, or after a rollback."""
    return set(cluster.nodes()) if exit_code or case.command is Command.reboot else set()


def _settings(directory: Path, proxy: ApiProxy) -> Json:
    """Write a kubeconfig for ``proxy``; return the variables of the inventory."""
    kubeconfig = {
        "current-context": "admin",
        "contexts": [{"name": "admin", "context": {"cluster": "prod", "user": "admin"}}],
        "clusters": [{"name": "prod", "cluster": {"server": f"http://{proxy.address}"}}],
        "users": [{"name": "admin", "user": {}}],
    }
    path = directory / "proxy.kubeconfig"
    path.write_text(yaml.safe_dump(kubeconfig))
    test_pods = {"namespace": proxy.site, "spec": {"nodeSelector": {"site": proxy.site}}}
    return {"admin_kubeconfig": str(path), "verify_pods": test_pods}


def _prepare_command(case: Case, cluster: Cluster, settings: Json, injection: Injection, directory: Path) -> list[str]:
    """Write the inventory, put machines under the nodes, and return the command."""
    drained, staying = cluster.drained, cluster.staying
    match case.command:
        case Command.delete_pool:
            machines.use_cloud(directory, settings, machines.Cloud(cluster, {"old": drained, "web": staying}))
            argv = ["pool", "delete", "old"]
        case Command.remove_machines:
            machines.use_cloud(directory, settings, machines.Cloud(cluster, {"web": [*drained, *staying]}))
            argv = ["remove-node", *drained]
        case _:
            machines.use_hosts(directory, settings, [*drained, *staying], machines.Hosts(cluster, injection.dead))
            argv = [case.command, *drained]
    if not case.must_succeed:
        argv += ["--timeout", SHORT_TIMEOUT]
    return [*argv, "--no-outage"] if case.no_outage else argv


def _run(argv: list[str], output: Output) -> object:
    try:
        with contextlib.redirect_stdout(output):
            COMMAND_LINE.main(argv, prog_name="scaler")
    except SystemExit as end:
        return end.code
    return 0


def _stay_on_loopback(event: str, arguments: tuple[Any, ...]) -> None:
    """Refuse a connection to the made-up addresses of the fake hosts."""
    if event == "socket.connect" and arguments[1][0] != "127.0.0.1":
        raise AssertionError(f"a connection to {arguments[1]}")
