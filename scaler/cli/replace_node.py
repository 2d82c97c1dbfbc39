"""``scaler replace-node``: add a node, then remove the old one."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated

import typer

from scaler.cli import names
from scaler.cli.options import (
    AllowPending,
    Cluster,
    DaemonSets,
    EmptyDir,
    Force,
    Format,
    KeepAutoscaler,
    PlanOnly,
    RespectAnnotations,
    Timeout,
    Verbose,
    VerifyFirst,
    Yes,
    drain_of,
)
from scaler.cli.output.report import Output, reporting
from scaler.cli.run_change import change_pools
from scaler.errors import InputError

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster as OwnCluster

_EXAMPLES = """Examples:

scaler replace-node ip-10-0-0-17 --cluster prod-eks --plan

scaler replace-node ip-10-0-0-17 --cluster prod-eks --verify --timeout 10m"""


def replace_node(
    old: Annotated[str, typer.Argument(metavar="OLD", help="The node to replace.", autocompletion=names.hosts)],
    cluster: Cluster,
    verify: VerifyFirst = False,
    autoscaler: KeepAutoscaler = None,
    timeout: Timeout = "300",
    force: Force = False,
    delete_emptydir_data: EmptyDir = False,
    allow_pending: AllowPending = False,
    respect_annotations: RespectAnnotations = False,
    ignore_daemonsets: DaemonSets = True,
    plan: PlanOnly = False,
    yes: Yes = False,
    verbose: Verbose = False,
    output: Format = Output.text,
) -> None:
    """Replace a node of a managed cluster by a new machine.

    The new node is Ready before the old one is drained and terminated. The pool keeps its size and its limits.

    Exit code 0: done. 4: a pod needs a drain option, nothing was changed. 9: the node could not be drained. 13 to 21:
    errors of the cloud.
    """
    with reporting("replace-node", output, plan=plan, yes=yes, verbose=verbose) as report:
        from scaler.app.inventories import read_managed
        from scaler.cloud.replace import runs as use_case
        from scaler.cloud.replace.recipe import ReplaceOptions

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
        if known is None:
            from scaler.app.session import read_cluster

            raise _only_managed(read_cluster(cluster), old)
        how = ReplaceOptions(drain, verify=verify, autoscaler=autoscaler or "")
        change_pools(report, known, f"replace-node {old}", lambda session: use_case.replace_node(session, old, how))


def _only_managed(cluster: OwnCluster, old: str) -> InputError:
    """Return the error for a self-managed cluster, with a host on standby from the pool of ``old`` if there is one."""
    pool = next((host.pool for host in cluster.workers if host.name == old), None)
    new = next((host.name for host in cluster.standby if host.pool == pool), "HOST")
    return InputError(
        f"cluster {cluster.name} is of kind binary, and replace-node is for managed clusters",
        hint=f"add the new node first: scaler add-node {new}; then remove the old one: scaler remove-node {old}",
    )


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("replace-node", epilog=_EXAMPLES, no_args_is_help=True)(replace_node)
