"""Check that pods reach the addresses in ``verify_addresses``, such as a database with an allow-list."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING

from scaler.clients.timeouts import scaled_int
from scaler.model.endpoints import split_host_port
from scaler.smoke_tests.checks import Absent, ShellCheck

if TYPE_CHECKING:
    from collections.abc import Sequence

_CONNECT_SECONDS = 4
# Both options close the connection without sending data. Some builds of busybox have only -e.
_CHOOSE_OPTIONS = "case $(nc -h 2>&1) in *-z*) first=-vz last=;; *) first= last='-e true';; esac"


def _connect(addresses: Sequence[str]) -> str | Absent:
    """Return a shell line that connects to all ``addresses`` at once, and prints those that fail."""
    if not addresses:
        return Absent("verify_addresses is empty")
    attempts = []
    for address in addresses:
        host, port = split_host_port(address)
        nc = f"nc $first -w {scaled_int(_CONNECT_SECONDS)} {shlex.quote(host)} {port} $last </dev/null 2>&1"
        attempts.append(f'(e=$({nc}) || echo no connection to {shlex.quote(address)} "(${{e##*: }}),") &')
    return f'{_CHOOSE_OPTIONS}; failed=$( {" ".join(attempts)} wait); echo "${{failed%,}}"; [ -z "$failed" ]'


# A pod opens a TCP connection to each HOST:PORT in verify_addresses, and sends no data.
REACHES_ADDRESSES = ShellCheck("reaches-addresses", "node", lambda t: _connect(t.facts.addresses), full=False)


def check_of(address: str) -> ShellCheck:
    """Return the check for a single address."""
    return REACHES_ADDRESSES._replace(line=lambda _: _connect([address]))


CHECKS = (REACHES_ADDRESSES,)
