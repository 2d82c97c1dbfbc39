"""Send the binaries of new nodes in the background, while their Nodes are registered, or their etcd members join.

This only saves time: the installation verifies what has arrived, sends what has not, and deletes the archive.
"""

from __future__ import annotations

import fcntl
import os
import tempfile
import threading
from functools import partial
from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.gateways.ansible.payload import SENT_AHEAD, wait_until_sent
from scaler.gateways.parallel import catch_error
from scaler.install.installer import node_installer
from scaler.model.run_state import RunState

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.model.inventory import Host
    from scaler.steps.base import StepContext

PLAYBOOK = "worker_send.yml"
# By host: a file that is locked while the host's binaries are being sent.
SEND_LOCKS = RunState[dict[str, str]](lambda _: {})


def start(context: StepContext, hosts: Sequence[Host]) -> None:
    """Start to send the binaries to ``hosts``, unless that was done."""
    hosts = [host for host in hosts if host.name not in context[SEND_LOCKS]]
    if not hosts:
        return
    installer = node_installer(context.plan)
    variables = {host.name: {"scaler_binaries": installer.binaries(context, host)} for host in hosts}
    descriptor, lock = tempfile.mkstemp(prefix="sending-", dir=context.scratch)
    fcntl.flock(descriptor, fcntl.LOCK_EX)

    def send() -> None:
        catch_error(partial(context.playbooks.run, PLAYBOOK, hosts, {}, group="workers", host_variables=variables))
        os.close(descriptor)

    threading.Thread(target=send, daemon=True).start()
    context[SEND_LOCKS] |= dict.fromkeys(variables, lock)


def finish(context: StepContext, hosts: Iterable[Host]) -> None:
    """Wait until nothing is being sent to ``hosts``."""
    for host in hosts:
        wait_until_sent(context[SEND_LOCKS].pop(host.name, ""))


def undo(context: StepContext, host: Host) -> None:
    """Delete what this run, or an earlier one, has sent to ``host``."""
    finish(context, [host])
    try:
        result = context.ssh.run(host, ["rm", "-rf", SENT_AHEAD])
        why = result.err.strip() if result.status else ""
    except ScalerError as e:
        why = e.message
    if why:
        context.warn(f"{host.name} may still have binaries in {SENT_AHEAD}, which can be deleted: {why}")
