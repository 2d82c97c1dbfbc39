"""Options that several commands share: single ones, and groups that a command takes as one parameter."""

from __future__ import annotations

import re
from contextlib import suppress
from dataclasses import dataclass, make_dataclass
from pathlib import Path
from typing import Annotated, Literal
lazy from collections.abc import Callable, Sequence

import typer

from scaler import assets
from scaler.cli import names
from scaler.cli.flag_groups import Without
from scaler.cli.help_page import Heading
from scaler.cli.output.report import Output
from scaler.errors import InputError
from scaler.model import drain
lazy from scaler.change.digest import LENGTH
lazy from scaler.clients.ansible_reader.client import READERS
lazy from scaler.clients.local.ssh_arguments import way_of_options
lazy from scaler.inventory.hosts import validate
lazy from scaler.model import durations
lazy from scaler.model.inventory import Host
lazy from scaler.model.names import canonical, is_address


def _parse_digest(text: str) -> str:
    """Return the value of --expect in lower case; raises BadParameter if it cannot be the digest of a plan."""
    digest = text.strip().lower()
    if len(digest) != LENGTH or not re.fullmatch("[0-9a-f]+", digest):
        raise typer.BadParameter(f"must be the {LENGTH} hexadecimal digits that --plan prints.")
    return digest


def _start_ansible(context: typer.Context, cluster: str) -> str:
    """Let Ansible load beside scaler's own modules, since the command will read an inventory."""
    if not context.resilient_parsing:
        READERS.start()
    return cluster


Cluster = Annotated[
    str,
    typer.Option(
        "--cluster",
        "-c",
        envvar="SCALER_CLUSTER",
        metavar="NAME|PATH",
        help="The name or the path of the cluster's inventory.",
        autocompletion=names.clusters,
        callback=_start_ansible,
    ),
]
Hosts = Annotated[
    list[str],
    typer.Argument(
        metavar="HOST...",
        help="Names in the inventory, or NAME=ADDRESS for new hosts.",
        autocompletion=names.hosts,
    ),
]
Format = Annotated[
    Output, Heading.SCRIPTS.option("--output", "-o", help="text for people, json or jsonl for programs.")
]
Yes = Annotated[
    bool, typer.Option("--yes", "-y", help="Do not prompt. Required without a terminal, and with JSON output.")
]
Verbose = Annotated[bool, typer.Option("--verbose", "-v", help="Show each step of the plan, and all progress.")]
Commit = Annotated[
    bool, Heading.SCRIPTS.option("--commit", help="Commit the change of the inventory with git; no push.")
]
PlanOnly = Annotated[bool, typer.Option("--plan", help="Show what would be done, and change nothing.")]
Nodes = Annotated[list[str], typer.Argument(metavar="NODE...", help="Names of the nodes.", autocompletion=names.hosts)]
AllowUntested = Annotated[
    bool, Heading.RISKS.option("--allow-untested", help="Put nodes into service even if no test pod can be created.")
]
Dead = Annotated[
    bool,
    typer.Option(
        "--dead",
        help="The hosts are permanently lost; power them off first. scaler verifies the loss by SSH and in the "
        "cluster, and deletes them from the inventory without a reset.",
    ),
]
MaxUnavailable = Annotated[int, Heading.DRAINS.option(min=1, help="Maximum number of nodes to drain in parallel.")]
AllowRuntimeRestart = Annotated[
    bool,
    Heading.RISKS.option("--allow-runtime-restart", help="Continue if a container runtime restarts; pods can stop."),
]
AllowEven = Annotated[
    bool, Heading.RISKS.option("--allow-even", help="Allow an even number of voting members at the end.")
]
Autoscaler = Annotated[
    Literal["keep", "pin", "disable"] | None,
    Heading.CLOUDS.option(help="Keep the pool's autoscaling, pin it to the new size, or disable it."),
]
KeepAutoscaler = Annotated[
    Literal["keep"] | None,
    Heading.CLOUDS.option(
        help="Continue although a Cluster Autoscaler in the cluster, which scaler cannot pause, resizes the pool."
    ),
]
VerifyFirst = Annotated[
    bool, Heading.CLOUDS.option("--verify", help="Run the smoke tests on new nodes before an old one is drained.")
]
Rollback = Annotated[
    bool,
    Heading.CLOUDS.option(
        "--rollback",
        help="If not all nodes arrive, reduce the size to those that have. Terminate new nodes that fail --verify.",
    ),
]

Verify = Annotated[
    bool,
    Heading.CLOUDS.option("--verify", help="Also run the smoke tests on the new nodes."),
]


@dataclass(frozen=True)
class ClusterFlags:
    """The options of every command that has a cluster and a result."""

    cluster: Cluster
    output: Format = Output.text


@dataclass(frozen=True)
class ChangeFlags:
    """The options of a command that changes a cluster."""

    cluster: Cluster
    allow_untested: AllowUntested = False
    prepare: Annotated[
        bool,
        Heading.NEW_HOSTS.option(
            "--prepare", help="Turn swap off for good, install packages, fix /etc/hosts, move leftovers aside."
        ),
    ] = False
    plan: PlanOnly = False
    expect: Annotated[
        str | None,
        Heading.SCRIPTS.option(
            metavar="DIGEST", parser=_parse_digest, help="Refuse unless the plan has this digest, which --plan prints."
        ),
    ] = None
    yes: Yes = False
    commit: Commit = False
    verbose: Verbose = False
    output: Format = Output.text


# For a change that puts no node into service: with --commit, and without it.
InventoryChangeFlags = Annotated[ChangeFlags, Without("allow_untested", "prepare")]
BasicChangeFlags = Annotated[InventoryChangeFlags, Without("commit")]


def _drain_field(option: drain.Option) -> tuple[str, object, object]:
    """Return the name, the type and the default with which Typer offers ``option``."""
    heading = Heading.RISKS if option.offered.is_risky else Heading.DRAINS
    if option.is_duration:
        duration = heading.option(metavar="DURATION", help=option.offered.help)
        return option.name, Annotated[str, duration], str(option.default)
    flags = option.flag
    if option.default:
        flags += "/" + drain.argument(option.name, value=False)
    return option.name, Annotated[bool, heading.option(flags, help=option.offered.help)], option.default


class DrainFlags(make_dataclass("DrainFields", map(_drain_field, drain.OPTIONS), frozen=True)):  # type: ignore[misc]
    """The options of a command that drains nodes, as the user has typed them."""

    def to_drain(self) -> drain.Drain:
        """Return the options as a plan holds them; raises InputError for a wrong value."""
        values = dict(vars(self))
        for option in drain.OPTIONS:
            if option.is_duration:
                values[option.name] = durations.of_option(option.flag, values[option.name])
        try:
            return drain.Drain.of_options(values, spell=drain.flag)
        except ValueError as e:
            raise InputError(str(e), hint="use one of them") from e


_ONLY_FOR_REMOVALS = [option.name for option in drain.OPTIONS if option.offered.is_only_for_removals]
BasicDrainFlags = Annotated[DrainFlags, Without(*_ONLY_FOR_REMOVALS)]


SshConfig = Annotated[
    str,
    Heading.SSH.option(
        metavar="FILE",
        help="Take aliases, users, keys and jump hosts from this SSH configuration; 'default' is your usual one.",
    ),
]
JumpHosts = Annotated[
    str,
    Heading.SSH.option(
        metavar="[USER@]HOST[:PORT]", help="SSH jump host for all hosts, or several with commas; it needs a key."
    ),
]
JumpKey = Annotated[
    Path | None, Heading.SSH.option(metavar="FILE", help="SSH private key for --jump. Default: that of the hosts.")
]


@dataclass(frozen=True)
class NewHostFlags:
    """The options that describe hosts which are not in the inventory."""

    name: Annotated[
        str, Heading.NEW_HOSTS.option(help="The name of a host that is given by its address or DNS name.")
    ] = ""
    user: Annotated[str, Heading.NEW_HOSTS.option(help="The SSH user. Default: the inventory's, or root.")] = ""
    port: Annotated[
        int | None, Heading.NEW_HOSTS.option(metavar="PORT", help="The SSH port. Default: the inventory's, or 22.")
    ] = None
    key: Annotated[Path | None, Heading.NEW_HOSTS.option(help="The SSH private key. Default: the inventory's.")] = None
    node_ip: Annotated[
        str,
        Heading.NEW_HOSTS.option(metavar="ADDRESS", help="The host's address in the cluster, if not the one for SSH."),
    ] = ""
    ssh_config: Annotated[
        str,
        Heading.NEW_HOSTS.option(metavar="FILE", help="The SSH configuration, or 'default'. Default: the inventory's."),
    ] = ""

    def parse_hosts(self, words: Sequence[str]) -> list[str | Host]:
        """Return a Host for each of ``words`` that has an address; the others are names in the inventory."""
        pairs = [word for word in words if "=" in word]
        if self.name:
            if pairs:
                raise InputError(f"{pairs[0]} has a name already", hint="leave --name out")
            if len(words) > 1:
                raise InputError("--name is for one address at a time", hint="write each new host as NAME=ADDRESS")
            return [self._build_host(self.name, words[0], "the command line", "HOST")]
        if self.node_ip and len(pairs) != 1:
            raise InputError(
                "--node-ip goes with --name, or with one NAME=ADDRESS",
                hint="put the hosts under 'standby' in the inventory, and set their node_ip there",
            )
        return [self._parse_word(word) for word in words]

    def _parse_word(self, word: str) -> str | Host:
        """Return the host of NAME=ADDRESS, or else ``word`` as a name."""
        if "=" not in word:
            if is_address(word):
                raise InputError(f"{word} is an address, the node needs a name", hint=f"write NAME={word}")
            return word
        name, _, address = word.partition("=")
        if not name or not address:
            raise InputError(f"{word}: not NAME=ADDRESS", hint="write both without spaces, like n4=192.0.2.4")
        if is_address(name) and not is_address(address):
            raise InputError(f"{word}: the name comes first", hint=f"write {address}={name}")
        if "@" in address or "[" in address or address.count(":") == 1:
            raise InputError(
                f"{word}: an address has no user, port or brackets", hint="give the login with --user and --port"
            )
        return self._build_host(name, address, word, "address")

    def _build_host(self, name: str, address: str, source: str, address_label: str) -> Host:
        """Return a host that passes the checks for the inventory; errors name ``source`` and ``address_label``."""
        fields = {"name": canonical(name), "connection": self._connection_to(address), "node_ip": self.node_ip or None}
        return validate(source, fields, {"address": address_label, "node_ip": "--node-ip"})

    def _connection_to(self, address: str) -> dict[str, object]:
        """Return the fields of the SSH connection that the options set; the inventory supplies the other fields."""
        connection: dict[str, object] = {"address": address}
        if way := way_of_options(self.ssh_config):
            connection["way"] = way
        if self.user:
            connection["user"] = self.user
        if self.port is not None:
            connection["port"] = self.port
        if self.key is not None:
            key_file = self.key.expanduser()
            if not key_file.is_file():
                raise InputError(f"--key {self.key}: no such file")
            connection["key"] = key_file.resolve()
        return connection


def duration_parser(least: int) -> Callable[[str], float]:
    """Return a parser that converts a duration like 5m, or a plain number, to seconds.

    The parser raises BadParameter for any other text, and for fewer than ``least`` seconds.
    """

    def parse(text: str) -> float:
        with suppress(ValueError):
            seconds = durations.parse(str(text)) or float(text)
            if seconds >= least:
                return seconds
        raise typer.BadParameter(f"must be a duration like 90, 90s or 5m, at least {least} s.")

    return parse


def assignments(words: Sequence[str]) -> dict[str, str]:
    """Return the variables of --set, each given as NAME=VALUE."""
    variables = {}
    for word in words:
        name, equals, value = word.partition("=")
        if not equals or not re.fullmatch(r"[a-z_]+", name):
            raise InputError(
                f"--set {word}: not NAME=VALUE", hint=f"{assets.page('reference/inventory.md')} has the variables"
            )
        variables[name] = value
    return variables


def command_group(name: str, summary: str) -> typer.Typer:
    """Return a group of commands, like ``scaler job``."""
    return typer.Typer(name=name, help=summary, no_args_is_help=True, rich_markup_mode=None)
