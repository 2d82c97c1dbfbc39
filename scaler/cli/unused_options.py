"""Warn of options that a command accepts, but does not use on this kind of cluster or with its other options."""

from __future__ import annotations

from typing import NamedTuple
lazy from collections.abc import Iterator

lazy from typer._click import Context

from scaler.model import drain
from scaler.model.findings import Finding
lazy from scaler.session import inventories

# Counts as an option if the command line describes a new host, also with --name.
_NEW_HOST = "NAME=ADDRESS"


class _Unused(NamedTuple):
    """A rule: the space-separated ``options`` have no effect in ``commands``; no commands means all commands."""

    options: str
    commands: tuple[str, ...]
    reason: str
    only_without_option: str = ""

    def applies_to(self, command: str, given_options: list[str]) -> bool:
        """Return whether this rule holds for ``command`` with the options on its command line."""
        if self.commands and command not in self.commands:
            return False
        # A rule without this condition names no option, and so passes.
        return self.only_without_option not in given_options


_SELF_MANAGED_RULES = (
    _Unused("--autoscaler", ("remove-node",), "it is for the pools of managed clusters"),
    _Unused("--verify", ("add-node", "replace-node"), "new nodes of a self-managed cluster always get the smoke tests"),
    _Unused(
        "--user --port --key --ssh-config",
        ("add-node", "add-master", "add-etcd", "replace-master"),
        "without --name or NAME=ADDRESS, the login comes from the inventory",
        only_without_option=_NEW_HOST,
    ),
)
_MANAGED_RULES = (
    _Unused("--commit", (), "scaler does not change the inventory of a managed cluster"),
    _Unused("--no-inherit", (), "the nodes of a managed cluster get the labels and taints of their pool"),
    _Unused("--prepare", (), "the cloud sets up the machines of a managed cluster"),
    _Unused(
        "--name --user --port --key --ssh-config --node-ip",
        ("add-node", "add-master"),
        "it is for the hosts of self-managed clusters",
    ),
    _Unused(
        " ".join(option.flag for option in drain.OPTIONS),
        ("add-master",),
        "no worker of a managed cluster becomes a master",
    ),
    _Unused("--allow-untested", ("add-master",), "masters of a managed cluster get no smoke tests"),
    _Unused(
        "--allow-untested",
        ("add-node", "scale", "replace-node", "pool create", "pool replace"),
        "nodes of a managed cluster get the smoke tests only with --verify",
        only_without_option="--verify",
    ),
)


def warnings(command: str, context: Context) -> list[Finding]:
    """Return a warning for each option on the command line that has no effect."""
    given_options = list(_options_on_command_line(context))
    hosts = context.params.get("hosts") or [context.params.get("new")]
    if "--name" in given_options or any("=" in str(host) for host in hosts):
        given_options.append(_NEW_HOST)
    self_managed_warnings = list(_warnings_of(_SELF_MANAGED_RULES, command, given_options))
    managed_warnings = list(_warnings_of(_MANAGED_RULES, command, given_options))
    # The inventory is read only if the kind of cluster matters.
    if not self_managed_warnings and not managed_warnings:
        return []
    # A command that has no --cluster gets the rules for self-managed clusters.
    if "cluster" not in context.params:
        return self_managed_warnings
    managed_cluster = inventories.read_managed(context.params["cluster"])
    return managed_warnings if managed_cluster else self_managed_warnings


def _options_on_command_line(context: Context) -> Iterator[str]:
    """Yield the options that the user typed, not those with a default or a value from the environment."""
    for param in context.command.params:
        source = context.get_parameter_source(param.name)
        if source and source.name == "COMMANDLINE":
            yield param.opts[0]


def _warnings_of(rules: tuple[_Unused, ...], command: str, given_options: list[str]) -> Iterator[Finding]:
    """Yield a warning for each of the given options that one of the ``rules`` lists as unused."""
    for rule in rules:
        if not rule.applies_to(command, given_options):
            continue
        for option in given_options:
            if option in rule.options.split():
                yield Finding.action("option-unused", f"{option} has no effect: {rule.reason}", fix="leave it out")
