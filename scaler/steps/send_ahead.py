"""Bring binaries and images to new hosts in the background, while other work is done.

The installation waits for the transfer, verifies what has arrived, sends what has not, and deletes the copies.
"""

from __future__ import annotations

import fcntl
import os
import tempfile
import threading
from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.gateways.ansible.payload import SENT_AHEAD, wait_until_sent
from scaler.gateways.parallel import catch_error
from scaler.gateways.ssh import host_script
from scaler.install.installer import node_installer
from scaler.install.transfer import Transfer
from scaler.model.run_state import RunState
from scaler.steps.base import add_measure, run_playbook

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence
    from typing import Any

    from scaler.install.transfer import HostFile
    from scaler.model.inventory import Host
    from scaler.steps.base import Failures, StepContext

    FilesOf = Callable[[Host], Sequence[HostFile]]

# By host: a file that is locked while the host's binaries are being sent.
SEND_LOCKS = RunState[dict[str, str]](lambda _: {})


def start(context: StepContext, hosts: Sequence[Host], files: FilesOf, *, of_node: bool = True) -> None:
    """Start to bring their ``files`` to ``hosts``, unless that was done; a worker may have those ``of_node``."""

    def send(alike: Sequence[Host], arch: str) -> None:
        worker = context.cluster.hosts().get(context.plan.file_sources.get(arch, "")) if of_node else None
        transfer = Transfer(
            context.ssh,
            context.cluster.settings,
            files(alike[0]),
            context.say_in_any_step,
            beside_etcd=of_node and (context.is_master(alike[0]) or alike[0] in context.cluster.etcd),
        )
        for warning in transfer.run(alike, worker):
            context.warn(warning)
        add_measure(context, "payload_bytes", transfer.sent.done)
        add_measure(context, "downloaded_bytes", transfer.downloaded.done)

    def send_and_unlock(alike: Sequence[Host], arch: str, descriptor: int) -> None:
        with os.fdopen(descriptor):
            if error := catch_error(lambda: send(alike, arch)):
                context.warn(f"binaries and images were not sent ahead: {error.with_hint}")

    by_arch: dict[str, list[Host]] = {}
    for host in hosts:
        if host.name not in context[SEND_LOCKS]:
            by_arch.setdefault(context.cluster.settings.for_host(host).kubernetes_arch, []).append(host)
    for arch, alike in by_arch.items():
        descriptor, lock = tempfile.mkstemp(prefix="sending-", dir=context.scratch)
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        context[SEND_LOCKS] |= {host.name: lock for host in alike}
        threading.Thread(target=send_and_unlock, args=(alike, arch, descriptor), daemon=True).start()


def start_for_nodes(context: StepContext, hosts: Sequence[Host]) -> None:
    """Start to bring a node's binaries and images to ``hosts``, unless that was done."""
    start(context, hosts, lambda host: node_installer(context.plan).binaries(context, host))


def install(
    context: StepContext, playbook: str, group: str, hosts: Sequence[Host], variables: dict[str, dict[str, Any]]
) -> Failures:
    """Run ``playbook``, which renders its files while the binaries are on their way, and then waits for them."""
    own = {h.name: variables[h.name] | {"scaler_sending": context[SEND_LOCKS].get(h.name, "")} for h in hosts}
    failures = run_playbook(context, playbook, group, hosts, own) if hosts else {}
    finish(context, hosts)
    return failures


def finish(context: StepContext, hosts: Iterable[Host]) -> None:
    """Wait until nothing is being sent to ``hosts``."""
    for host in hosts:
        wait_until_sent(context[SEND_LOCKS].pop(host.name, ""))


def undo(context: StepContext, host: Host) -> None:
    """Delete what this run, or an earlier one, has sent to ``host``."""
    finish(context, [host])
    try:
        result = host_script.run_change(context.ssh, host, "files.remove_directory", {"path": SENT_AHEAD})
        why = host_script.cause(result) if result.status else ""
    except ScalerError as e:
        why = e.message
    if why:
        context.warn(f"{host.name} may still have binaries in {SENT_AHEAD}, which can be deleted: {why}")
