"""Serve the Cluster Autoscaler as its cloud provider ``externalgrpc``, until SIGTERM or SIGINT."""

from __future__ import annotations

import ipaddress
import os
import signal
import socket
import threading
from contextlib import ExitStack
from typing import TYPE_CHECKING, NamedTuple

from scaler.autoscaler.groups import Groups
from scaler.autoscaler.metrics import Counters, pages, serve_pages
from scaler.autoscaler.poller import Poller
from scaler.autoscaler.state_file import StateFile, lock_server
from scaler.autoscaler.worker import RequestWorker, WorkerClients
from scaler.clients.clock import SystemClock
from scaler.clients.local.scaler_process import ScalerProcess
from scaler.errors import InputError, ScalerError
from scaler.model.drain import Drain
from scaler.model.endpoints import join_host_port

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path
    from types import FrameType

    from scaler.autoscaler.externalgrpc.server import Certificates
    from scaler.model.inventory import Cluster


NOTIFY_VARIABLE = "NOTIFY_SOCKET"


def notify(message: str) -> bool:
    """Send ``message``, like READY=1. Return False if there is no socket."""
    path = os.environ.get(NOTIFY_VARIABLE, "")
    if not path:
        return False
    # A path that begins with @ is in the abstract namespace.
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC) as client:
        client.connect("\0" + path[1:] if path.startswith("@") else path)
        client.sendall(message.encode())
    return True


LISTEN = "127.0.0.1:8086"
_CHECK_SECONDS = 1.0


class Endpoint(NamedTuple):
    """A host or address, and a port."""

    host: str
    port: int

    @property
    def is_loopback(self) -> bool:
        """Return whether only this machine can reach it."""
        try:
            return ipaddress.ip_address(self.host).is_loopback
        except ValueError:
            return False

    def __str__(self) -> str:
        return join_host_port(self.host, self.port)


class ServerOptions(NamedTuple):
    """The addresses, the certificates and the options for drains and joins.

    Without ``certificates``, it listens on loopback only.
    """

    listen: Endpoint
    certificates: Certificates | None
    metrics: Endpoint | None = None
    drain: Drain = Drain()
    allow_untested: bool = False


def parse_endpoint(text: str, option: str) -> Endpoint:
    """Return the endpoint in a text like 127.0.0.1:8086 or [::1]:8086. Raise InputError if it is invalid."""
    host, _, port = text.rpartition(":")
    if not host or not port.isdigit() or int(port) >= 2**16:
        raise InputError(f"{option} {text}: not ADDRESS:PORT", hint=f"{option} {LISTEN}")
    return Endpoint(host.strip("[]"), int(port))


def certificates(given: dict[str, Path | None], listen: Endpoint, *, insecure_loopback: bool) -> Certificates | None:
    """Return the certificates of the options ``given``. Only a server that listens on loopback can have none.

    Anyone who can call the server can add machines to the cluster and remove them.
    """
    from scaler.autoscaler.externalgrpc.server import Certificates  # noqa: PLC0415 - grpc is an extra

    missing = [option for option, path in given.items() if path is None]
    if insecure_loopback:
        if len(missing) < len(given):
            raise InputError("--insecure-loopback and certificates exclude each other", hint="leave one of them out")
        if not listen.is_loopback:
            raise InputError(
                f"--insecure-loopback is for loopback, and {listen} is not",
                hint=f"listen at {LISTEN}, or give certificates",
            )
        return None
    paths = [path for path in given.values() if path is not None]
    if missing:
        raise InputError(
            f"{', '.join(missing)} missing: the autoscaler and scaler use mutual TLS",
            hint="create them: scaler autoscaler certificates --out DIRECTORY --host HOST; "
            "for a trial on one machine use --insecure-loopback",
        )
    found = Certificates(*paths)
    found.read()
    return found


def must_have_pools(cluster: Cluster) -> None:
    """Raise InputError if the cluster has no pools: the autoscaler could not scale anything."""
    if not cluster.settings.pools:
        raise InputError(
            f"cluster {cluster.name} has no pools",
            hint=f"name them under 'pools' in {cluster.directory}/group_vars/all.yml, and give hosts their 'pool'",
        )


def serve(argument: str, cluster: Cluster, options: ServerOptions, say: Callable[[str], None]) -> None:
    """Serve until SIGTERM or SIGINT. Then finish the running calls, and stop a run in progress as with Ctrl-C."""
    from scaler.autoscaler.externalgrpc.server import listen as listening  # noqa: PLC0415 - grpc is an extra
    from scaler.autoscaler.service import ProviderService  # noqa: PLC0415 - grpc is an extra

    must_have_pools(cluster)
    clock, counters, signals = SystemClock(), Counters(), Signals()
    with lock_server(cluster.name), ExitStack() as stack:
        groups = Groups(StateFile(cluster.name), clock)
        poller = Poller(argument, cluster, clock)
        clients = WorkerClients(poller.inspect, poller.untaint, ScalerProcess, clock)
        worker = RequestWorker(
            argument,
            cluster.name,
            groups,
            clients,
            options.drain,
            say=say,
            count_run=counters.run,
            allow_untested=options.allow_untested,
        )
        stack.enter_context(signals.handled_by(worker.stop))
        if at := options.metrics:
            port = stack.enter_context(serve_pages(at.host, at.port, pages(groups, counters, worker)))
            say(f"metrics at http://{at._replace(port=port)}/metrics")
        service = ProviderService(groups, clock, worker.wake)
        try:
            with listening(str(options.listen), options.certificates, service, counters.call) as port:
                worker.start()
                where = options.listen._replace(port=port)
                say(f"cluster {cluster.name}: listening for the Cluster Autoscaler at {where}")
                notify(f"READY=1\nSTATUS=listening at {where}")
                while not signals.received.wait(_CHECK_SECONDS):
                    if not worker.alive:
                        raise ScalerError("a thread of the server has ended; see above", hint="systemd restarts it")
                notify("STOPPING=1\nSTATUS=finishing calls and the current run")
                say("stopping: finishing calls, and stopping the current run cleanly")
        finally:
            # After a signal, the worker is stopping already. A second stop would abort the run.
            if not signals.received.is_set():
                worker.stop()
            while not worker.join(_CHECK_SECONDS):
                pass
    say("stopped")


class Signals:
    """Handles SIGTERM and SIGINT, and passes each of them on."""

    def __init__(self) -> None:
        self.received = threading.Event()

    def handled_by(self, handler: Callable[[], None]) -> ExitStack:
        """Call ``handler`` for each signal, in a thread of its own, until the end of the block."""
        stack = ExitStack()

        def receive(_number: int, _frame: FrameType | None) -> None:
            self.received.set()
            # The signal may have interrupted code that holds the locks that ``handler`` needs.
            threading.Thread(target=handler, daemon=True).start()

        for number in (signal.SIGTERM, signal.SIGINT):
            stack.callback(signal.signal, number, signal.signal(number, receive))
        return stack
