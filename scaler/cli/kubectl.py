"""``scaler kubectl``."""

from __future__ import annotations

import signal
from contextlib import suppress

import typer

from scaler.cli.options import Cluster
from scaler.cli.output.report import Output, reporting
lazy from scaler.access import kubectl as kubectl_process


def kubectl(context: typer.Context, cluster: Cluster) -> None:
    """Run kubectl as the cluster's administrator.

    On a self-managed cluster, it is the kubectl of the cluster's version, verified by its digest. The exit code is that
    of kubectl, once that has started.
    """
    with reporting("kubectl", Output.text):
        status = kubectl_process.run_in_cluster(cluster, context.args, _warn)
    if status < 0:
        # End by the same signal as kubectl. SIGKILL has no handler to reset.
        with suppress(OSError):
            signal.signal(-status, signal.SIG_DFL)
        signal.raise_signal(-status)
    raise typer.Exit(status)


def _warn(message: str) -> None:
    typer.echo(f"warning: {message}", err=True)


def register(app: typer.Typer) -> None:
    """Add the command."""
    settings = {"allow_extra_args": True, "ignore_unknown_options": True}
    app.command(
        "kubectl",
        epilog="Example: scaler kubectl --cluster prod -- get nodes",
        options_metavar="[OPTIONS] -- ARGUMENTS...",
        context_settings=settings,
    )(kubectl)
