"""Bring binaries and images to new hosts in the background, while other work is done.

The installation waits for the transfer, verifies what has arrived, sends what has not, and deletes the copies.
"""

from __future__ import annotations

import fcntl
import os
import tempfile
import threading
from typing import TYPE_CHECKING

from scaler.clients.ansible.payload import SENT_AHEAD, wait_until_sent
from scaler.clients.parallel import catch_error
from scaler.clients.ssh import host_script
from scaler.engine.host_context import add_measure, run_playbook
from scaler.errors import ScalerError
from scaler.install.installer import node_installer
from scaler.install.transfer import Transfer
from scaler.model.findings import Finding
from scaler.model.run_state import RunState

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence
    from typing import Any

    from scaler.engine.host_context import StepContext
    from scaler.install.transfer import HostFile
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures

    ListFiles = Callable[[Host], Sequence[HostFile]]

# By host: a file that is locked while the host's binaries are being sent.
SEND_LOCKS = RunState[dict[str, str]](lambda _: {})


def start(context: StepContext, hosts: Sequence[Host], list_files: ListFiles, *, are_node_files: bool = True) -> None:
    """Start to send ``list_files(host)`` to each host in the background, in one thread per architecture.

    Each thread holds a lock file until it ends; a host that already has such a lock is skipped.
    ``are_node_files`` is true for a node's binaries and images, which can be copied from a running worker.
    """

    def send_and_unlock(targets: Sequence[Host], arch: str, lock_descriptor: int) -> None:
        # Closing the file releases the lock for which the installation waits.
        with os.fdopen(lock_descriptor):
            error = catch_error(lambda: _send(context, targets, arch, list_files, are_node_files=are_node_files))
            if error:
                message = f"binaries and images were not sent ahead: {error.with_hint}"
                context.warn(Finding.note("not-sent-ahead", message))

    names_with_transfer = context[SEND_LOCKS].keys()
    hosts_without_transfer = [host for host in hosts if host.name not in names_with_transfer]
    for arch, targets in _group_by_arch(context, hosts_without_transfer).items():
        lock_descriptor, lock_path = tempfile.mkstemp(prefix="sending-", dir=context.scratch)
        fcntl.flock(lock_descriptor, fcntl.LOCK_EX)
        context[SEND_LOCKS] |= {host.name: lock_path for host in targets}
        threading.Thread(target=send_and_unlock, args=(targets, arch, lock_descriptor), daemon=True).start()


def _group_by_arch(context: StepContext, hosts: Sequence[Host]) -> dict[str, list[Host]]:
    """Return ``hosts`` by their processor architecture."""
    hosts_by_arch: dict[str, list[Host]] = {}
    for host in hosts:
        arch = context.cluster.settings.for_host(host).kubernetes_arch
        hosts_by_arch.setdefault(arch, []).append(host)
    return hosts_by_arch


def _send(
    context: StepContext, hosts: Sequence[Host], arch: str, list_files: ListFiles, *, are_node_files: bool
) -> None:
    """Send the same files to ``hosts``, which all have the architecture ``arch``, and count the bytes.

    For a node's binaries and images (``are_node_files``), the plan may name a worker to copy them from.
    """
    # The hosts are alike, so the first one stands for all.
    first_host = hosts[0]
    source_worker = None
    hosts_run_etcd = False
    if are_node_files:
        source_name = context.plan.file_sources.get(arch, "")
        source_worker = context.cluster.hosts().get(source_name)
        hosts_run_etcd = context.is_master(first_host) or first_host in context.cluster.etcd
    files = list_files(first_host)
    # With beside_etcd, a host flushes the files as they arrive, so that one large flush does not stall its etcd.
    transfer = Transfer(
        context.ssh, context.cluster.settings, files, context.say_in_any_step, beside_etcd=hosts_run_etcd
    )
    context.warn(*transfer.run(hosts, source_worker))
    add_measure(context, "payload_bytes", transfer.sent.done)
    add_measure(context, "downloaded_bytes", transfer.downloaded.done)


def start_for_nodes(context: StepContext, hosts: Sequence[Host]) -> None:
    """Start to bring a node's binaries and images to ``hosts``, unless that was done."""
    start(context, hosts, lambda host: node_installer(context.plan).binaries(context, host))


def install(
    context: StepContext, playbook: str, group: str, hosts: Sequence[Host], variables: dict[str, dict[str, Any]]
) -> Failures:
    """Run ``playbook`` while binaries are still being sent to ``hosts``, and wait for the transfers to end.

    The playbook gets the lock file of each host's transfer, so that it can wait for the binaries.
    """
    if not hosts:
        return {}
    host_variables = {}
    for host in hosts:
        lock_path = context[SEND_LOCKS].get(host.name, "")
        host_variables[host.name] = variables[host.name] | {"scaler_sending": lock_path}
    failures = run_playbook(context, playbook, group, hosts, host_variables)
    wait_for_transfers(context, hosts)
    return failures


def wait_for_transfers(context: StepContext, hosts: Iterable[Host]) -> None:
    """Wait until nothing is being sent to ``hosts``."""
    for host in hosts:
        # A transfer holds its lock file until it ends. The path is empty for a host without a transfer.
        lock_path = context[SEND_LOCKS].pop(host.name, "")
        wait_until_sent(lock_path)


def undo(context: StepContext, host: Host) -> None:
    """Delete what this run, or an earlier one, has sent to ``host``."""
    wait_for_transfers(context, [host])
    try:
        result = host_script.run_change(context.ssh, host, "files.remove_directory", {"path": SENT_AHEAD})
        why = host_script.cause(result) if result.status else ""
    except ScalerError as e:
        why = e.message
    if why:
        message = f"it may still have binaries in {SENT_AHEAD}, which can be deleted: {why}"
        context.warn(Finding.note("binaries-left", message, subject=host.name))
