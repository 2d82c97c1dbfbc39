"""Format the pools of a self-managed cluster, as data and as text."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Any

from scaler.cli.output.console import lines, out

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.machine_pools import PoolStatus


# As kubectl writes it.
_NONE = "<none>"


def row(pool: PoolStatus) -> dict[str, Any]:
    """Return one pool for programs."""
    states = Counter(machine.power.state for machine in pool.machines if machine.power)
    return {
        "name": pool.name,
        "min": pool.min,
        "max": pool.max,
        "workers": len(pool.workers),
        "ready": sum(bool(machine.ready) for machine in pool.workers),
        "standby": len(pool.standby),
        "failure_domains": {
            name: {"workers": working, "standby": waiting} for name, (working, waiting) in pool.domains.items() if name
        },
        "labels": pool.labels,
        "taints": list(pool.taints),
        **({"power": {state: states[state] for state in ("on", "off", "unknown")}} if states else {}),
    }


def details(pool: PoolStatus) -> dict[str, Any]:
    """Return one pool and its hosts for programs."""
    return {**row(pool), "machines": [machine.model_dump(mode="json") for machine in pool.machines]}


def show_pools(pools: Sequence[PoolStatus]) -> None:
    """Print pools, a line each."""
    powered = {machine.name: machine.power for pool in pools for machine in pool.machines if machine.power}
    rows = [
        (
            "pool",
            "min",
            "max",
            "workers",
            "ready",
            "standby",
            *["power"] * bool(powered),
            "failure domains (workers+standby)",
        )
    ]
    for pool in pools:
        counts = row(pool)
        most = "-" if pool.max is None else str(pool.max)
        # Hosts outside of all failure domains are only a row of their own beside some.
        domains = {name or _NONE: count for name, count in pool.domains.items()} if any(pool.domains) else {}
        by_domain = "  ".join(f"{name} {working}+{waiting}" for name, (working, waiting) in domains.items())
        counted = (str(counts["workers"]), str(counts["ready"]), str(counts["standby"]))
        power = ", ".join(f"{count} {state}" for state, count in counts.get("power", {}).items() if count) or "-"
        rows.append((pool.name or _NONE, str(pool.min), most, *counted, *[power] * bool(powered), by_domain))
    console = out()
    for line in lines(rows):
        console.print(line)


def show_pool(pool: PoolStatus) -> None:
    """Print one pool and its hosts."""
    show_pools([pool])
    console = out()
    carried = [*(f"{key}={value}" for key, value in pool.labels.items()), *pool.taints]
    if carried:
        console.print(f"labels and taints: {', '.join(carried)}")
    for machine in pool.machines:
        absent = "no node" if machine.group == "workers" else ""
        ready = {True: "Ready", False: "not Ready", None: absent}[machine.ready]
        power = f"power {machine.power.state}" if machine.power else ""
        words = [machine.name, machine.group, machine.failure_domain, ready, power]
        console.print("  " + "  ".join(filter(None, words)))
