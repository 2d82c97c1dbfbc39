"""Complete the names of clusters, hosts, pools, jobs and runs in a shell.

A shell waits for the answer after each Tab, and prints errors into the command line. So the files are read without
Ansible and without checks, and a file that cannot be read has no names. No host, cluster or cloud is contacted.
"""

from __future__ import annotations

import os
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any
lazy from collections.abc import Callable, Iterable, Iterator

import typer

lazy from scaler.clients.local import safe_yaml, text
lazy from scaler.engine.journal import journal_paths

_HOSTS = "hosts.yml"
_VARIABLES = "group_vars/all.yml"
_JOBS = ("jobs.yaml", "jobs.yml", ".scaler/jobs.yaml")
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
    command = ctx.info_name or ""
    return _names(ctx, partial(_hosts, group=_GROUPS.get(command)))


def standby(ctx: typer.Context) -> list[str]:
    """Return the hosts on standby."""
    return _names(ctx, partial(_hosts, group="standby"))


def pools(ctx: typer.Context) -> list[str]:
    """Return the pools of a self-managed cluster."""
    return _names(ctx, lambda directory: _read(directory / _VARIABLES)["pools"])


def jobs(ctx: typer.Context) -> list[str]:
    """Return the jobs in jobs.yaml."""
    return _names(ctx, _jobs)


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
        lab = ctx.params.get("name") or "lab"
        return list(_hosts(_labs()[lab], group=None))
    return []


def _labs() -> dict[str, Path]:
    """Return the inventory of each lab, by the lab's name."""
    directory = Path(os.environ.get("SCALER_LAB_DIR") or "/var/lib/scaler-lab")
    return {path.parent.name: path for path in directory.glob("*/inventory")}


def _names(ctx: typer.Context, find: Callable[[Path], Iterable[str]]) -> list[str]:
    """Return the names that ``find`` reads from the cluster's inventory, except names on the command line."""
    with suppress(Exception):
        already_typed: list[str] = []
        for value in ctx.params.values():
            if isinstance(value, list | tuple):
                already_typed += value
        return [name for name in find(_directory(ctx)) if name not in already_typed]
    return []


def _inventories() -> dict[str, Path]:
    """Return the inventory of each cluster by name; $SCALER_INVENTORIES wins over ./inventories, and that over labs."""
    search_path = os.environ.get("SCALER_INVENTORIES", "")
    roots = [Path(root) for root in search_path.split(os.pathsep) if root]
    roots.append(Path("inventories"))
    directories = _labs()
    for root in reversed(roots):
        directories |= {path.name: path for path in root.glob("*")}
    return {name: path for name, path in directories.items() if _is_inventory(path)}


def _is_inventory(directory: Path) -> bool:
    return (directory / _HOSTS).is_file() or (directory / _VARIABLES).is_file()


def _directory(ctx: typer.Context) -> Path:
    """Return the inventory of the command's cluster, or else of the only cluster; raises ValueError without either."""
    inventories = _inventories()
    cluster = ctx.params.get("cluster") or os.environ.get("SCALER_CLUSTER")
    if cluster:
        return inventories.get(cluster) or Path(cluster).expanduser()
    [only_inventory] = inventories.values()
    return only_inventory


def _hosts(directory: Path, group: str | None) -> Iterable[str]:
    """Return the hosts that are written in ``group``, or all hosts if there are none."""
    members = list(_members({"children": _read(directory / _HOSTS)}))
    names = [host for host_group, host in members if host_group == group]
    if not names:
        names = [host for _, host in members]
    # Each name once, and no ranges like w[1:3].
    return dict.fromkeys(name for name in names if "[" not in name)


def _members(content: dict[str, Any], group: str = "") -> Iterator[tuple[str, str]]:
    """Yield the group and the name of each host in the ``content`` of an inventory's group, and in its children."""
    for host in content.get("hosts") or ():
        yield group, host
    children = content.get("children") or {}
    for name, child in children.items():
        yield from _members(child or {}, name)


def _jobs(directory: Path) -> Iterable[str]:
    """Return the names of the jobs of the inventory in ``directory``."""
    for file_name in _JOBS:
        path = directory / file_name
        if path.exists():
            return list(_read(path)["jobs"])
    return []


def _runs(directory: Path) -> Iterable[str]:
    """Return the names of the runs of the inventory in ``directory``, the newest first."""
    cluster = _read(directory / _VARIABLES)["cluster_name"]
    return sorted({path.stem for path in journal_paths(cluster)}, reverse=True)


def _read(path: Path) -> dict[str, Any]:
    """Return the content of a YAML file."""

    class Loader(safe_yaml.Loader):
        """Reads values with a tag, like ``!vault``, as nothing."""

    Loader.add_multi_constructor("!", lambda *_: None)
    return dict(safe_yaml.load(path, text.read(path), Loader))
