"""Pause the API servers for the moments in which etcd would lose their writes; they send them a little later instead.

While the leader changes, it drops the writes that other members forward to it, without an error (etcd's raft,
``leadTransferee``): clients notice only after 7 s. A member with TLS that stops aborts the writes that it is serving,
and an API server does not repeat them. Other clients of etcd are not paused.
"""

from __future__ import annotations

from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING

from scaler.clients.parallel import Threads
from scaler.clients.ssh import api_pause, host_script, on_each
from scaler.errors import ScalerError
from scaler.model.base import Value
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from scaler.clients.ssh import Ssh, SshResult
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host

# No API server is paused for longer, even if scaler is killed or loses the connection.
PAUSE_SECONDS = 0.4
_WRITE_SECONDS = 0.05
_REBOOT_SECONDS = 60
_UNIT = "etcd.service"


class _Pause(Value):
    late: bool


@contextmanager
def pause_api_servers(context: StepContext, change: str) -> Iterator[None]:
    """Pause the API servers during the block, which makes the ``change``; report where this fails."""
    hosts = context.plan.reachable(context.masters)
    with Threads(len(hosts) or 1) as pool:
        holding = {host.name: pool.submit(_pause, context, host) for host in hosts}
        try:
            failures = _run_on_all(context, hosts, api_pause.wait_until_ready)
            if not failures:
                failures = _run_on_all(context, hosts, api_pause.begin)
            if failures:
                message = f"writes may fail during {change}: {failures}"
                context.warn(Finding.note("api-servers-not-paused", message))
            yield
        finally:
            on_each(hosts, lambda host: api_pause.end(context.ssh, host))
        late = [name for name, future in holding.items() if future.result()]
    if late:
        message = f"writes may have failed: {change} outlasted the pause of {PAUSE_SECONDS:g} s on {', '.join(late)}"
        context.warn(Finding.note("pause-too-short", message))


def begin_restart(context: StepContext, host: Host, unit: str) -> bool:
    """Let systemd restart the member of ``host``, and do not wait for that; return whether it has begun."""
    return _request_job(context, host, "restart", unit)


def stop_for_reboot(context: StepContext, host: Host) -> None:
    """Stop the member of ``host`` ahead of a reboot, which would stop it at an unknown moment.

    A timer starts it again if no reboot follows.
    """
    request = {"unit": _UNIT, "seconds": _REBOOT_SECONDS}
    if host_script.run_change(context.ssh, host, "units.start_later", request, timeout=30).status == 0:
        # Otherwise systemd would first stop an API server that requires etcd.
        _request_job(context, host, "--job-mode=ignore-dependencies", "stop", _UNIT)


def _request_job(context: StepContext, host: Host, *arguments: str) -> bool:
    with pause_api_servers(context, f"the stop of etcd on {host.name}"):
        # The writes that are under way finish meanwhile; etcd does not show them.
        context.clock.sleep(_WRITE_SECONDS)
        return api_pause.request_job(context.ssh, host, *arguments)


def _pause(context: StepContext, host: Host) -> bool:
    """Run the operation that pauses the API server; return whether the pause ran out before scaler ended it."""
    request = {"seconds": PAUSE_SECONDS, "wait_seconds": api_pause.WAIT_SECONDS}
    timeout = api_pause.WAIT_SECONDS + 10
    try:
        pause = host_script.change(
            context.ssh, host, "api_server.pause", request, _Pause, failed="not paused", timeout=timeout
        )
    except ScalerError:
        # The signals report a pause that does not begin.
        return False
    return pause.late


def _run_on_all(context: StepContext, hosts: Sequence[Host], signal: Callable[[Ssh, Host], SshResult]) -> str:
    """Send ``signal`` to all ``hosts`` in parallel; return the failures."""
    failures = []
    for name, result in on_each(hosts, partial(signal, context.ssh)).items():
        if isinstance(result, ScalerError):
            failures.append(f"{name}: {result.message}")
        elif result.status != 0:
            failures.append(f"{name}: {result.err.strip() or 'not paused in time'}")
    return "; ".join(failures)
