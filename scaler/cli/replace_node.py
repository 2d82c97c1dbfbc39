"""``scaler replace-node``: add a node, then remove the old one."""

from __future__ import annotations

from functools import partial
from typing import Annotated

import typer

from scaler.cli import names
from scaler.cli.options import (
    AllowPending,
    AllowUntested,
    Cluster,
    Commit,
    DaemonSets,
    Dead,
    EmptyDir,
    Expect,
    Force,
    Format,
    KeepAutoscaler,
    PlanOnly,
    Prepare,
    RespectAnnotations,
    Timeout,
    Verbose,
    VerifyFirst,
    Yes,
    drain_of,
)
from scaler.cli.output.report import Output, reporting
from scaler.cli.run_change import change_in_rounds, change_pools, change_with_spares
from scaler.errors import InputError

_EXAMPLES = """Examples:

scaler replace-node n2 --cluster prod --plan

scaler replace-node n2 n7 --dead --cluster prod

scaler replace-node --outdated --pool web --cluster prod

scaler replace-node ip-10-0-0-17 --cluster prod-eks --verify --timeout 10m"""


def replace_node(
    cluster: Cluster,
    old: Annotated[str, typer.Argument(metavar="[OLD]", help="The node to replace.", autocompletion=names.hosts)] = "",
    new: Annotated[
        str,
        typer.Argument(
            metavar="[NEW]",
            help="Self-managed cluster: the new host; by default one on standby with OLD's pool and failure domain.",
            autocompletion=names.standby,
        ),
    ] = "",
    outdated: Annotated[
        bool, typer.Option("--outdated", help="Self-managed cluster: replace workers older than kubernetes_version.")
    ] = False,
    pool: Annotated[str, typer.Option(help="With --outdated: only this pool.", autocompletion=names.pools)] = "",
    dead: Dead = False,
    no_inherit: Annotated[
        list[str],
        typer.Option(
            "--no-inherit", metavar="KEY", help="Self-managed cluster: a label or taint that NEW does not inherit."
        ),
    ] = [],  # noqa: B006 - never changed
    verify: VerifyFirst = False,
    autoscaler: KeepAutoscaler = None,
    timeout: Timeout = "300",
    force: Force = False,
    delete_emptydir_data: EmptyDir = False,
    allow_pending: AllowPending = False,
    respect_annotations: RespectAnnotations = False,
    ignore_daemonsets: DaemonSets = True,
    commit: Commit = False,
    allow_untested: AllowUntested = False,
    prepare_hosts: Prepare = False,
    plan: PlanOnly = False,
    expect: Expect = None,
    yes: Yes = False,
    verbose: Verbose = False,
    output: Format = Output.text,
) -> None:
    """Replace a worker by another machine.

    The new node is Ready before the old one is drained. On a self-managed cluster it gets the old one's labels and
    taints, and the old host returns to standby. On a managed cluster the pool keeps its size and its limits.

    Exit code 0: done. 2: the new node joined, the old one stays. 4: a check failed, nothing was changed. 9: a step
    failed. 13 to 21: errors of the cloud.
    """
    with reporting("replace-node", output, plan=plan, expect=expect, yes=yes, verbose=verbose, commit=commit) as report:
        from scaler.app.inventories import read_managed
        from scaler.cloud.replace import runs as use_case
        from scaler.cloud.replace.recipe import ReplaceOptions

        report.prepare = prepare_hosts
        report.allow_untested = allow_untested
        drain = drain_of(
            timeout,
            force=force,
            delete_emptydir_data=delete_emptydir_data,
            ignore_daemonsets=ignore_daemonsets,
            keep_cordon=False,
            allow_pending=allow_pending,
            respect_annotations=respect_annotations,
        )
        known = read_managed(cluster)
        if bool(old) == outdated or (pool and old) or (dead and outdated):
            raise InputError("specify either OLD [NEW] [--dead], or --outdated [--pool POOL]", hint="see --help")
        if known is None:
            from scaler.app.workers import replace

            if autoscaler:
                raise InputError("--autoscaler is for managed clusters", hint="leave it out")
            # Accept a label or taint as the plan prints it, too.
            keys = tuple(word.partition("=")[0].partition(":")[0] for word in no_inherit)
            request = replace.WorkerReplacement(old, new, drain, dead, keys, all_taints=True)
            if outdated:
                prepare = partial(replace.next_outdated, pool=pool or None, request=request, progress=report.say)
                change_in_rounds(report, cluster, "replace-node --outdated", prepare, request._asdict())
                return
            attempt = partial(replace.next_attempt, request=request, progress=report.say)
            change_with_spares(report, cluster, f"replace-node {old}", attempt, request._asdict())
            return
        if new or dead or outdated:
            raise InputError(
                f"cluster {known.name} is of kind {known.settings.kind}: NEW, --dead and --outdated are not for it",
                hint="the cloud creates the new machine; for another version, use pool replace",
            )
        how = ReplaceOptions(drain, verify=verify, autoscaler=autoscaler or "")
        change_pools(report, known, f"replace-node {old}", lambda session: use_case.replace_node(session, old, how))


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("replace-node", epilog=_EXAMPLES, no_args_is_help=True)(replace_node)
