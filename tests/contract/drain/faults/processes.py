"""Play many cases at once on one control plane, each in a process of its own."""

from __future__ import annotations

import multiprocessing
import os
import signal
import threading
import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from functools import cache, partial
from itertools import batched
from typing import TYPE_CHECKING, Any

from tests.contract.drain.faults.draw import Fault
from tests.contract.drain.faults.play import Verdict, play
from tests.servers import workloads

if TYPE_CHECKING:
    from collections.abc import Sequence
    from multiprocessing.connection import Connection
    from multiprocessing.synchronize import Barrier
    from pathlib import Path

    from tests.contract.drain.faults.draw import Case
    from tests.servers.kubernetes import ApiServer

AT_ONCE = 16
CASE_SECONDS = 900
CONTROLLERS_AWAY_SECONDS = 20
# Imported once for all processes; scaler would import them only when a command runs.
_COMMANDS = (
    *(
        "scaler.change.change",
        "scaler.change.locking",
        "scaler.workers.remove.planning",
        "scaler.maintenance.reboot.planning",
    ),
    *("scaler.cloud.pools", "scaler.cloud.remove_nodes", "scaler.cli.output.outcome", "scaler.cli.output.progress"),
)
_PROCESSES = multiprocessing.get_context("forkserver")


def play_all(cases: Sequence[Case], directory: Path) -> dict[int, Verdict]:
    """Return the verdicts by seed. The controller manager is away for all cases of a batch, and for no others."""
    _PROCESSES.set_forkserver_preload([__name__, *_COMMANDS])
    sharing = [case for case in cases if case.fault is Fault.controllers_away]
    others = [case for case in cases if case not in sharing]
    # The longest first: after an outage of the API, scaler waits for kube-proxy.
    others.sort(key=lambda case: case.fault is not Fault.api_away)
    with workloads.control_plane(directory) as (running, controllers), ThreadPoolExecutor(AT_ONCE) as pool:
        # Its client of Nodes cannot be sent to a process.
        no_client: Any = None
        play_case = partial(_play_in_process, replace(running, nodes=no_client), directory)
        results = {case.seed: pool.submit(play_case, case, _PROCESSES.Barrier(1)) for case in others}
        verdicts = {seed: result.result() for seed, result in results.items()}
        for batch in batched(sharing, AT_ONCE, strict=False):
            at_moment = _PROCESSES.Barrier(len(batch) + 1, partial(os.kill, controllers, signal.SIGSTOP), CASE_SECONDS)
            results = {case.seed: pool.submit(play_case, case, at_moment) for case in batch}
            try:
                at_moment.wait()
                threading.Event().wait(CONTROLLERS_AWAY_SECONDS)
            finally:
                os.kill(controllers, signal.SIGCONT)
            verdicts |= {seed: result.result() for seed, result in results.items()}
    return verdicts


def _play_in_process(server: ApiServer, directory: Path, case: Case, at_moment: Barrier) -> Verdict:
    own = directory / f"seed{case.seed}"
    own.mkdir()
    receiver, sender = _PROCESSES.Pipe(duplex=False)
    process = _PROCESSES.Process(target=_send_verdict, args=(sender, case, server, own, at_moment))
    process.start()
    sender.close()
    verdict = Verdict(None, [f"its process has crashed, or has not ended in {CASE_SECONDS} s"], [])
    with receiver, suppress(EOFError):
        if receiver.poll(CASE_SECONDS):
            verdict = receiver.recv()
    process.kill()
    process.join()
    return verdict


def _send_verdict(sender: Connection, case: Case, server: ApiServer, directory: Path, at_moment: Barrier) -> None:
    arrive = cache(at_moment.wait)
    try:
        verdict = play(case, server, directory, arrive)
    except Exception:  # noqa: BLE001 - it fails this case, and no other
        verdict = Verdict(None, [traceback.format_exc()], [])
    # The others of its batch wait for a case that has not reached its moment.
    arrive()
    sender.send(verdict)
