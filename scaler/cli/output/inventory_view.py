"""Print an inventory for people: its hosts, and the variables that differ from their defaults."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import typer

from scaler.cli.output.console import lines

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from pydantic import BaseModel


def show(data: Mapping[str, Any], settings: BaseModel | None) -> None:
    """Print what ``inventory show`` returns as ``data``; without ``settings``, only its hosts."""
    typer.echo(f"cluster {data['cluster']}, {data['directory']}")
    if rows := list(_hosts(data)):
        _table([["HOST", "GROUPS", "ADDRESS", "SSH", "POOL"], *rows])
    if settings is not None:
        # Only the names: the values of ``data`` have no secrets.
        own = list(_of_hosts(data.get("hosts") or {}))
        changed = settings.model_dump(exclude_defaults=True).keys() - {name for name, _ in own}
        variables = [[name, _text(value)] for name, value in data["variables"].items() if name in changed]
        _table([["VARIABLE", "VALUE"], *variables, *own])
        typer.echo("\nother variables have their defaults; --output json has all of them")


def _table(rows: list[list[str]]) -> None:
    typer.echo("\n" + "\n".join(lines(rows)))


def _hosts(data: Mapping[str, Any]) -> Iterator[list[str]]:
    members = {group: set(names) for group, names in data.get("groups", {}).items()}
    for name, host in data.get("hosts", {}).items():
        groups = ", ".join(group for group, names in members.items() if name in names)
        label = f"{name} ({host['listed_as']})" if host["listed_as"] else name
        yield [label, groups, "unknown" if host["unresolved"] else host["address"], _login(host), _place(host)]
    for host in data.get("ignored_hosts", ()):
        yield [f"{host['name']} (ignored)", ", ".join(host["groups"]), host["address"], "-", "-"]


def _login(host: Mapping[str, Any]) -> str:
    at = f"@{host['ssh_address']}" if host["unresolved"] or host["ssh_address"] != host["address"] else ""
    through = f" through {host['jump_user']}@{host['jump']}" if host["jump"] else ""
    if way := host.get("way"):
        if way["config"]:
            return f"{host['ssh_address']} of the SSH configuration {way['config']}"
        through = f" through {', '.join(jump['address'] for jump in way['jumps']) or 'a ProxyCommand'}"
    return f"{host['user']}{at}, port {host['port']}{through}"


def _place(host: Mapping[str, Any]) -> str:
    return " in ".join(filter(None, [host["pool"] or "-", host["failure_domain"]]))


def _of_hosts(hosts: Mapping[str, Mapping[str, Any]]) -> Iterator[list[str]]:
    """Yield the variables of components; one that is not the same on all hosts has their names."""
    mixed = len({host["arch"] for host in hosts.values()}) > 1
    own = {
        name: _variables(host) | ({"kubernetes_arch": host["arch"]} if mixed else {}) for name, host in hosts.items()
    }
    for name in {name: None for variables in own.values() for name in variables}:
        values = dict[str, list[str]]()
        for host, variables in own.items():
            if name in variables:
                values.setdefault(_text(variables[name]), []).append(host)
        for value, where in values.items():
            yield [name, value if len(where) == len(hosts) else f"{value} ({', '.join(where)})"]


def _text(value: object) -> str:
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)


def _variables(host: Mapping[str, Any]) -> dict[str, Any]:
    marks = {name: host[name] for name in ("node_labels", "node_taints") if host[name]}
    return {**host["variables"], **marks}
