"""Complete the names of clusters, hosts, pools, jobs and runs in a shell.

A shell waits for the answer after each Tab, and prints errors into the command line. So the files are read without
Ansible and without checks, and a file that cannot be read has no names. No host, cluster or cloud is contacted.
"""

from __future__ import annotations

import os
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import typer

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

_HOSTS, _VARIABLES, _JOBS = "hosts.yml", "group_vars/all.yml", ("jobs.yaml", "jobs.yml")
# The hosts that a command is for; other commands are for all hosts.
_GROUPS = {
    "add-node": "standby",
    "add-master": "standby",
    "add-etcd": "standby",
    "prefetch": "standby",
    "remove-node": "workers",
    "replace-node": "workers",
    "remove-master": "masters",
    "remove-etcd": "etcd",
    "remove-loadbalancer": "loadbalancers",
}


def clusters() -> list[str]:
    """Return the names that --cluster accepts; the shell itself completes paths."""
    with suppress(Exception):
        return sorted(_inventories())
    return []


def hosts(ctx: typer.Context) -> list[str]:
    """Return the hosts that the command can be used for."""
    return _names(ctx, partial(_hosts, group=_GROUPS.get(ctx.info_name or "")))


def standby(ctx: typer.Context) -> list[str]:
    """Return the hosts on standby."""
    return _names(ctx, partial(_hosts, group="standby"))


def pools(ctx: typer.Context) -> list[str]:
    """Return the pools of a self-managed cluster."""
    return _names(ctx, lambda directory: _read(directory / _VARIABLES)["pools"])


def jobs(ctx: typer.Context) -> list[str]:
    """Return the jobs in jobs.yaml."""
    return _names(ctx, lambda directory: _read(next(filter(Path.exists, map(directory.joinpath, _JOBS))))["jobs"])


def runs(ctx: typer.Context) -> list[str]:
    """Return the runs in this machine's journals, the newest first."""
    return _names(ctx, _runs)


def labs() -> list[str]:
    """Return the labs on this machine."""
    with suppress(Exception):
        return sorted(_labs())
    return []


def lab_hosts(ctx: typer.Context) -> list[str]:
    """Return the hosts of the command's lab."""
    with suppress(Exception):
        return list(_hosts(_labs()[ctx.params.get("name") or "lab"], None))
    return []


def _labs() -> dict[str, Path]:
    directory = Path(os.environ.get("SCALER_LAB_DIR") or "/var/lib/scaler-lab")
    return {path.parent.name: path for path in directory.glob("*/inventory")}


def _names(ctx: typer.Context, find: Callable[[Path], Iterable[str]]) -> list[str]:
    """Return what ``find`` finds in the inventory of the command's cluster, without names that are given already."""
    with suppress(Exception):
        given = [value for values in ctx.params.values() if isinstance(values, list | tuple) for value in values]
        return [name for name in find(_directory(ctx)) if name not in given]
    return []


def _inventories() -> dict[str, Path]:
    """Return the inventory of each cluster, from the directories in which ``places`` finds them."""
    roots = [Path(root) for root in os.environ.get("SCALER_INVENTORIES", "").split(os.pathsep) if root]
    found = _labs()
    for root in (Path("inventories"), *reversed(roots)):
        found |= {path.name: path for path in root.glob("*")}
    return {name: path for name, path in found.items() if (path / _HOSTS).is_file() or (path / _VARIABLES).is_file()}


def _directory(ctx: typer.Context) -> Path:
    """Return the inventory of the command's cluster; if none is given yet, that of the only cluster."""
    known = _inventories()
    given = ctx.params.get("cluster") or os.environ.get("SCALER_CLUSTER")
    if given:
        return known.get(given) or Path(given).expanduser()
    [only] = known.values()
    return only


def _hosts(directory: Path, group: str | None) -> Iterable[str]:
    """Return the hosts that are written in ``group``, or all hosts if there are none."""
    found = list(_members({"children": _read(directory / _HOSTS)}))
    chosen = [host for place, host in found if place == group] or [host for _, host in found]
    return dict.fromkeys(host for host in chosen if "[" not in host)


def _members(inside: dict[str, Any], group: str = "") -> Iterator[tuple[str, str]]:
    """Yield the group and the name of each host."""
    for host in inside.get("hosts") or ():
        yield group, host
    for name, child in (inside.get("children") or {}).items():
        yield from _members(child or {}, name)


def _runs(directory: Path) -> Iterable[str]:
    from scaler.engine.journal import journal_paths

    return sorted({path.stem for path in journal_paths(_read(directory / _VARIABLES)["cluster_name"])}, reverse=True)


def _read(path: Path) -> dict[str, Any]:
    from scaler.gateways.local import safe_yaml, text

    class Loader(safe_yaml.Loader):
        """Reads values with a tag, like ``!vault``, as nothing."""

    Loader.add_multi_constructor("!", lambda *_: None)
    return dict(safe_yaml.load(path, text.read(path), Loader))
