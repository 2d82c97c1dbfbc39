"""Stop and disable units on a host, whether they exist and run or not, and start them again."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import StepError

if TYPE_CHECKING:
    from scaler.model.inventory import Host
    from scaler.steps.base import StepContext

SECONDS = 120
# Prints the units that run or are enabled, one per line. A command of its own, since the answer to the next one can be
# lost, and when that is repeated nothing runs any more.
ACTIVE = """
for unit in "$@"; do
  if systemctl is-active --quiet "$unit" || systemctl is-enabled --quiet "$unit"; then echo "$unit"; fi
done
"""
# Fails if a unit still runs. Units in /etc cannot be masked.
STOP = """
for unit in "$@"; do
  [ "$(systemctl show --property=LoadState "$unit")" = LoadState=loaded ] || continue
  systemctl disable --now "$unit" || exit 1
  if systemctl is-active --quiet "$unit"; then echo "$unit still runs" >&2; exit 1; fi
done
"""
# A unit that does not exist, such as kube-proxy's if it is not used, was not stopped either: skip it.
START = """
for unit in "$@"; do
  [ "$(systemctl show --property=LoadState "$unit")" = LoadState=not-found ] && continue
  systemctl enable --now "$unit" || exit 1
done
"""


def active(context: StepContext, host: Host, *units: str) -> list[str]:
    """Return those of ``units`` that run or are enabled."""
    found = context.ssh.run(host, ["sh", "-c", ACTIVE, "active", *units], timeout=SECONDS).out.split()
    return [unit for unit in units if unit in found]


def stop(context: StepContext, host: Host, *units: str) -> None:
    """Stop and disable ``units`` in this order; record in ``context.stopped`` which of them ran or were enabled."""
    # A unit that is stopped a second time was recorded the first time.
    known = context.stopped.get(host.name, ())
    context.stopped[host.name] = (*known, *(unit for unit in active(context, host, *units) if unit not in known))
    result = context.ssh.run(host, ["sh", "-c", STOP, "stop", *units], timeout=SECONDS)
    if result.status != 0:
        raise StepError(f"{host.name}: {', '.join(units)} cannot be stopped: {result.err.strip()}")


def start(context: StepContext, host: Host, *units: str) -> None:
    """Enable and start ``units``."""
    result = context.ssh.run(host, ["sh", "-c", START, "start", *units], timeout=SECONDS)
    if result.status != 0:
        raise StepError(f"{host.name}: {', '.join(units)} cannot be started again: {result.err.strip()}")
