"""``scaler kubectl``."""

from __future__ import annotations

import os

import typer

from scaler.cli.options import Cluster
from scaler.cli.output.report import Output, reporting


def kubectl(context: typer.Context, cluster: Cluster) -> None:
    """Run kubectl as the cluster's administrator."""
    with reporting("kubectl", Output.text):
        from scaler.app.kubeconfig import path_of
        from scaler.app.session import any_kubectl_of, read_any
        from scaler.gateways.kube import WITHOUT_PROXY, kubeconfig
        from scaler.model.clouds import CloudCluster

        known = read_any(cluster)
        path = path_of(known)
        if expired := kubeconfig.expiry_message(path):
            typer.echo(f"warning: {expired}", err=True)
        binary = any_kubectl_of(known)
        argv = [str(binary), *kubeconfig.kubectl_options(path), *context.args]
        # The API of a managed cluster may be behind the operator's proxy.
        overrides = {} if isinstance(known, CloudCluster) else WITHOUT_PROXY
        os.execve(binary, argv, {**os.environ, **overrides})  # noqa: S606 - the terminal becomes kubectl's own


def register(app: typer.Typer) -> None:
    """Add the command."""
    settings = {"allow_extra_args": True, "ignore_unknown_options": True}
    app.command(
        "kubectl",
        epilog="Example: scaler kubectl --cluster prod -- get nodes",
        options_metavar="[OPTIONS] -- ARGUMENTS...",
        context_settings=settings,
    )(kubectl)
