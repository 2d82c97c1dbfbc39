"""Options that several commands share, and the values that are read from them."""

from __future__ import annotations

import re
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from scaler import assets
from scaler.cli import names
from scaler.cli.output.report import Output
from scaler.errors import InputError

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.model.inventory import Host
    from scaler.plan.plan import Drain


def _parse_digest(text: str) -> str:
    from scaler.plan.digest import LENGTH

    if not re.fullmatch(f"[0-9a-f]{{{LENGTH}}}", digest := text.strip().lower()):
        raise typer.BadParameter(f"must be the {LENGTH} hexadecimal digits that --plan prints.")
    return digest


Cluster = Annotated[
    str,
    typer.Option(
        "--cluster",
        "-c",
        envvar="SCALER_CLUSTER",
        metavar="NAME|PATH",
        help="The cluster: a name under an inventories directory, or a path.",
        autocompletion=names.clusters,
    ),
]
Hosts = Annotated[
    list[str],
    typer.Argument(
        metavar="HOST...",
        help="Names in the inventory; or with --name, one address or DNS name.",
        autocompletion=names.hosts,
    ),
]
Name = Annotated[str, typer.Option(help="The name of a new host, which is given by its address or DNS name.")]
User = Annotated[str, typer.Option(help="With --name: the SSH user. Default: the inventory's, or root.")]
SshPort = Annotated[
    int | None, typer.Option(metavar="PORT", help="With --name: the SSH port. Default: the inventory's, or 22.")
]
Key = Annotated[Path | None, typer.Option(help="With --name: the SSH private key. Default: the inventory's.")]
NodeIp = Annotated[
    str, typer.Option(metavar="ADDRESS", help="With --name: its address in the cluster, if not the one for SSH.")
]
Format = Annotated[Output, typer.Option("--output", "-o", help="text for people, json or jsonl for programs.")]
Yes = Annotated[bool, typer.Option("--yes", "-y", help="Do not prompt for confirmation; required without a terminal.")]
Verbose = Annotated[bool, typer.Option("--verbose", "-v", help="Show each step of the plan, and all progress.")]
Commit = Annotated[bool, typer.Option("--commit", help="Commit the change of the inventory with git; no push.")]
PlanOnly = Annotated[bool, typer.Option("--plan", help="Show what would be done, change nothing.")]
Expect = Annotated[
    str | None,
    typer.Option(
        metavar="DIGEST", parser=_parse_digest, help="Refuse unless the plan has this digest, which --plan prints."
    ),
]
Prepare = Annotated[
    bool, typer.Option("--prepare", help="Turn swap off and install missing packages on new hosts, as the plan lists.")
]
Nodes = Annotated[list[str], typer.Argument(metavar="NODE...", help="Names of the nodes.", autocompletion=names.hosts)]
Timeout = Annotated[str, typer.Option(metavar="DURATION", help="Timeout for draining one node: 300, 5m, 1h30m.")]
Force = Annotated[
    bool,
    typer.Option(
        "--force", help="Also delete pods without a controller, and those that run once, like a Job's last try."
    ),
]
EmptyDir = Annotated[
    bool, typer.Option("--delete-emptydir-data", help="Accept the loss of emptyDir and local volumes.")
]
AllowPending = Annotated[
    bool, typer.Option("--allow-pending", help="Also evict pods that fit on no other node; they stay Pending.")
]
AllowUntested = Annotated[
    bool, typer.Option("--allow-untested", help="Put nodes into service even if no test pod can be created.")
]
KeepCordon = Annotated[bool, typer.Option("--keep-cordon", help="Leave a node cordoned that could not be drained.")]
DEAD = "permanently lost. scaler verifies that by SSH and in the cluster, and changes nothing on them."
Dead = Annotated[bool, typer.Option("--dead", help=f"The hosts are {DEAD}")]
AllowEven = Annotated[bool, typer.Option("--allow-even", help="Allow an even number of voting members at the end.")]
DaemonSets = Annotated[
    bool,
    typer.Option("--ignore-daemonsets/--no-ignore-daemonsets", help="Ignore pods managed by a DaemonSet."),
]
Autoscaler = Annotated[
    Literal["keep", "pin", "disable"] | None,
    typer.Option(help="Managed cluster: keep the pool's autoscaling, pin it to the new size, or disable it."),
]
KeepAutoscaler = Annotated[
    Literal["keep"] | None,
    typer.Option(
        help="Continue although a Cluster Autoscaler in the cluster, which scaler cannot pause, resizes the pool."
    ),
]
RespectAnnotations = Annotated[
    bool,
    typer.Option(
        "--respect-annotations",
        help="Follow the annotations of the Cluster Autoscaler and Karpenter on pods and Nodes, as scale does.",
    ),
]
VerifyFirst = Annotated[
    bool, typer.Option("--verify", help="Run the smoke tests on new nodes before an old one is drained.")
]
Rollback = Annotated[
    bool,
    typer.Option("--rollback", help="Managed cluster: if not all nodes arrive, reduce the size to those that have."),
]

Verify = Annotated[
    bool,
    typer.Option(
        "--verify", help="Managed cluster: also run the smoke tests on the new nodes, or on all if none is new."
    ),
]


def drain_of(
    timeout: str,
    *,
    force: bool,
    delete_emptydir_data: bool,
    ignore_daemonsets: bool = True,
    keep_cordon: bool = False,
    allow_pending: bool = False,
    respect_annotations: bool = False,
) -> Drain:
    """Return the options for draining nodes; raises InputError if ``timeout`` is no duration."""
    from scaler.model.durations import of_option
    from scaler.plan.plan import Drain

    return Drain(
        timeout=of_option("--timeout", timeout),
        force=force,
        delete_emptydir_data=delete_emptydir_data,
        ignore_daemonsets=ignore_daemonsets,
        keep_cordon=keep_cordon,
        allow_pending=allow_pending,
        respect_annotations=respect_annotations,
    )


def seconds_of(least: int) -> Callable[[str], float]:
    """Return the parser of an option that takes a duration, or any number of seconds."""

    def parse(text: str) -> float:
        from scaler.model import durations

        with suppress(ValueError):
            if (seconds := durations.parse(str(text)) or float(text)) >= least:
                return seconds
        raise typer.BadParameter(f"must be a duration like 90, 90s or 5m, at least {least} s.")

    return parse


def assignments(words: Sequence[str]) -> dict[str, str]:
    """Return the variables of --set, each given as NAME=VALUE."""
    found = {}
    for word in words:
        name, equals, value = word.partition("=")
        if not equals or not re.fullmatch(r"[a-z_]+", name):
            raise InputError(
                f"--set {word}: not NAME=VALUE", hint=f"{assets.page('reference/inventory.md')} has the variables"
            )
        found[name] = value
    return found


def command_group(name: str, summary: str) -> typer.Typer:
    """Return a group of commands, like ``scaler job``."""
    return typer.Typer(name=name, help=summary, no_args_is_help=True, rich_markup_mode=None)


def host_by_address(
    hosts: Sequence[str], *, name: str, user: str, port: int | None, key: Path | None, node_ip: str = ""
) -> Host | None:
    """Return the host that an address and its options describe; None if ``hosts`` are names in the inventory."""
    from scaler.gateways.inventory.hosts import validate
    from scaler.model.names import canonical, is_address

    if not name and not any(map(is_address, hosts)):
        if node_ip:
            raise InputError("--node-ip goes with --name", hint="for a host of the inventory, set its node_ip there")
        return None
    if len(hosts) > 1:
        raise InputError("one address at a time", hint="put several hosts under 'standby' in the inventory, name them")
    if not name:
        raise InputError(f"{hosts[0]} is an address, the node needs a name", hint="use --name NAME")
    if key is not None and not key.expanduser().is_file():
        raise InputError(f"--key {key}: no such file")
    path = key.expanduser().resolve() if key else None
    given = {"address": hosts[0], "user": user or None, "port": port, "key": path}
    # The inventory supplies the fields that are not set.
    connection = {field: value for field, value in given.items() if value is not None}
    fields = {"name": canonical(name), "connection": connection, "node_ip": node_ip or None}
    return validate("the command line", fields, {"address": "HOST", "node_ip": "--node-ip"})
