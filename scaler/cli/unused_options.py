"""Warn of options that a command accepts, but does not use on this kind of cluster or with its other options."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterator

    from typer._click import Context


class _Unused(NamedTuple):
    """``options`` without an effect in ``commands``, or in all, if the option ``when`` is set and ``unless`` is not."""

    options: str
    commands: tuple[str, ...]
    reason: str
    when: str = ""
    unless: str = ""


_ON_OWN_HOSTS = (
    _Unused("--count", ("add-node",), "a self-managed cluster gets only the hosts that you name"),
    _Unused("--rollback", ("add-node",), "it is for the pools of managed clusters"),
    _Unused("--autoscaler", ("add-node", "remove-node"), "it is for the pools of managed clusters"),
    _Unused("--verify", ("add-node", "replace-node"), "new nodes of a self-managed cluster always get the smoke tests"),
    _Unused(
        "--user --port --key",
        ("add-node", "add-master", "add-etcd", "replace-master"),
        "without --name, the login comes from the inventory",
        unless="--name",
    ),
    _Unused(
        "--user --port --key --jump --known-hosts",
        ("adopt",),
        "with --refresh, the login comes from the inventory",
        when="--refresh",
    ),
)
_IN_CLOUDS = (
    _Unused("--commit", (), "scaler does not change the inventory of a managed cluster"),
    _Unused("--no-inherit", (), "the nodes of a managed cluster get the labels and taints of their pool"),
    _Unused("--prepare", (), "the cloud sets up the machines of a managed cluster"),
    _Unused(
        "--name --user --port --key --node-ip --keep-going",
        ("add-node", "add-master"),
        "it is for the hosts of self-managed clusters",
    ),
    _Unused(
        "--timeout --force --delete-emptydir-data --allow-pending",
        ("add-master",),
        "no worker of a managed cluster becomes a master",
    ),
    _Unused("--allow-untested", ("add-master",), "masters of a managed cluster get no smoke tests"),
    _Unused(
        "--allow-untested",
        ("add-node", "scale", "replace-node", "pool create", "pool replace"),
        "nodes of a managed cluster get the smoke tests only with --verify",
        unless="--verify",
    ),
)


def warnings(command: str, context: Context) -> list[str]:
    """Return a warning for each option on the command line that has no effect."""
    sources = {param.opts[0]: context.get_parameter_source(param.name) for param in context.command.params}
    given = [option for option, source in sources.items() if source and source.name == "COMMANDLINE"]
    own, cloud = (list(_matching(table, command, given)) for table in (_ON_OWN_HOSTS, _IN_CLOUDS))
    if not (own or cloud) or "cluster" not in context.params:
        return own
    from scaler.app.inventories import read_managed

    return cloud if read_managed(context.params["cluster"]) else own


def _matching(table: tuple[_Unused, ...], command: str, given: list[str]) -> Iterator[str]:
    for row in table:
        if (not row.commands or command in row.commands) and row.when in {"", *given} and row.unless not in given:
            yield from (f"{option} has no effect: {row.reason}" for option in given if option in row.options.split())
