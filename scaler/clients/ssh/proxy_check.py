"""Find out whether a ProxyCommand works: its exit status is the same for an expired token and a host that is off."""

from __future__ import annotations

import re
import threading
import time
from concurrent.futures import as_completed
from contextlib import suppress
from itertools import islice
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.parallel import Threads
from scaler.clients.ssh.hops import Hop, hop_of
from scaler.errors import UnreachableError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    import paramiko

    from scaler.model.inventory import Host

# One host is usually enough. If it is down too, so many more are tried in parallel.
_FURTHER_HOSTS = 8


class _Result(NamedTuple):
    works: bool
    checked_at: float


class ProxyCheck:
    """``log_in`` must open a new connection, since an open one outlives the token."""

    def __init__(self, log_in: Callable[[Host], paramiko.SSHClient]) -> None:
        self._log_in = log_in
        self._checking = threading.Lock()
        self._results: dict[str, _Result] = {}

    def reaches_another(self, failed: Hop, others: Iterable[Host]) -> bool:
        """Return whether the command of ``failed`` reaches one of ``others`` now; waiting threads share one check."""
        command = _without_target(failed)
        failed_at = time.monotonic()
        with self._checking:
            if command not in self._results or self._results[command].checked_at < failed_at:
                hosts = _hosts_behind(command, others)
                works = self._reaches_any(islice(hosts, 1)) or self._reaches_any(islice(hosts, _FURTHER_HOSTS))
                self._results[command] = _Result(works, time.monotonic())
            return self._results[command].works

    def _reaches_any(self, hosts: Iterable[Host]) -> bool:
        with Threads(_FURTHER_HOSTS, wait_on_exit=False) as pool:
            logins = [pool.submit(self._reaches, host) for host in hosts]
            return any(login.result() for login in as_completed(logins))

    def _reaches(self, host: Host) -> bool:
        try:
            self._log_in(host).close()
        except UnreachableError:
            return False
        return True


def _hosts_behind(command: str, hosts: Iterable[Host]) -> Iterator[Host]:
    for host in hosts:
        with suppress(UnreachableError):
            if _without_target(hop_of(host.connection)) == command:
                yield host


def _without_target(hop: Hop) -> str:
    """Return the ProxyCommand of ``hop`` without the host's name, address and port."""
    longest_first = sorted((hop.name, hop.address, str(hop.port)), key=len, reverse=True)
    target = "|".join(map(re.escape, longest_first))
    return re.sub(rf"(?i)(?<![\w.])(?:{target})(?!\w)", "%", hop.proxy_command)
