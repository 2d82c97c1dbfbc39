"""``scaler certs``: list and renew the certificates of a self-managed cluster."""

from __future__ import annotations

from functools import partial
from typing import Annotated

import typer

from scaler.cli import names
from scaler.cli.options import Cluster, Format, PlanOnly, command_group
from scaler.cli.output.report import Output, reporting

Hosts = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="[HOST]...", help="Masters, etcd members or workers; all by default.", autocompletion=names.hosts
    ),
]
_LIST = """Examples:

scaler certs list --cluster prod

scaler certs list m1 n7 --cluster prod --verbose"""

commands = command_group("certs", "List and renew certificates.")


@commands.command("list", epilog=_LIST)
def list_certificates(
    cluster: Cluster,
    hosts: Hosts = None,
    verbose: Annotated[
        bool, typer.Option("--verbose", "-v", help="A row for each host, with serial number and subject.")
    ] = False,
    output: Format = Output.text,
) -> None:
    """List every certificate with its end.

    Read the files that the components name, the administrator's kubeconfig and pki_dir, and what etcd, API servers and
    kubelets show in a handshake. Only SSH is needed, not the API. Nothing is changed.

    Exit code 0: none has expired. 4: one has. 2: a host was not read.
    """
    with reporting("certs list", output, verbose=verbose) as report:
        from scaler.app.certs import listing
        from scaler.app.session import opened, read_cluster
        from scaler.cli.output import certs_view

        with opened(read_cluster(cluster)) as session:
            found = listing.collect(session, hosts or (), report.say)
        report.result(certs_view.data(found), partial(certs_view.show, found, verbose=verbose), listing.error(found))


@commands.command("approve", epilog="Example:\n\nscaler certs approve --cluster prod")
def approve_requests(cluster: Cluster, plan: PlanOnly = False, output: Format = Output.text) -> None:
    """Approve the kubelets' pending requests for serving certificates.

    Kubernetes never approves them, and without a valid certificate kubectl logs and exec fail on a node. A request is
    approved only if it comes from a node of the inventory, and has exactly that node's name and address.
    """
    with reporting("certs approve", output) as report:
        from scaler.app.certs import serving
        from scaler.app.session import opened, read_cluster
        from scaler.cli.output import requests_view

        with opened(read_cluster(cluster)) as session:
            report.say("reading the certificate requests")
            found = serving.approve(session, plan_only=plan)
        report.result(requests_view.data(found, plan_only=plan), partial(requests_view.show, found, plan_only=plan))
