"""``scaler certs``: list and renew the certificates of a self-managed cluster."""

from __future__ import annotations

import shlex
from dataclasses import replace
from functools import partial
from typing import Annotated, Any
lazy from datetime import timedelta

import typer

from scaler.cli import names
from scaler.cli.flag_groups import Without
from scaler.cli.options import AllowRuntimeRestart, BasicChangeFlags, ClusterFlags, command_group
from scaler.cli.output.report import reporting
from scaler.cli.run_change import changing
from scaler.errors import InputError
lazy from scaler.change.change import Proposal
lazy from scaler.cli.output import certs_view
lazy from scaler.cli.output.console import out, paragraph
lazy from scaler.maintenance.certs import listing, planning, serving
lazy from scaler.maintenance.certs.serving import ServingRequests
lazy from scaler.model.durations import of_option
lazy from scaler.model.plans.plan import AnyPlan
lazy from scaler.model.summaries import host_list, shown
lazy from scaler.session import session as sessions

Hosts = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="[HOST]...", help="Masters, etcd members or workers; all by default.", autocompletion=names.hosts
    ),
]
_LIST = """Examples:

scaler certs list --cluster prod

scaler certs list m1 n7 --cluster prod --verbose"""
_RENEW = """Examples:

scaler certs renew --cluster prod --plan

scaler certs renew n7 --cluster prod --all"""
# The life of a CA.
_LONGEST_DAYS = 3650

commands = command_group("certs", "List and renew certificates.")


@commands.command("list", epilog=_LIST)
def list_certificates(
    *,
    hosts: Hosts = None,
    verbose: Annotated[
        bool, typer.Option("--verbose", "-v", help="A row for each host, with serial number and subject.")
    ] = False,
    flags: ClusterFlags,
) -> None:
    """List the cluster's certificates with their expiry dates.

    scaler reads the files that the components name, the administrator's kubeconfig and pki_dir, and the certificates
    that etcd, API servers and kubelets serve. It needs SSH but not the API, and changes nothing.

    Exit code 0: no certificate has expired. 2: a host could not be read. 4: a certificate has expired. 7: no host could
    be read.
    """
    with reporting("certs list", flags.output, verbose=verbose) as report:
        with sessions.opened(sessions.read_cluster(flags.cluster)) as session:
            found = listing.collect(session, hosts or (), report.say)
        report.warn(*listing.unread_hosts(found))
        report.result(certs_view.data(found), partial(certs_view.show, found, verbose=verbose), listing.error(found))


@commands.command(epilog=_RENEW)
def renew(
    *,
    hosts: Hosts = None,
    within: Annotated[str, typer.Option(metavar="DURATION", help="Renew what expires within this time.")] = "90d",
    everything: Annotated[
        bool, typer.Option("--all", help="Renew all certificates, also those that do not expire soon.")
    ] = False,
    ca: Annotated[
        bool,
        typer.Option(
            "--ca",
            help="Also sign CAs again, with the same key, if they expire within a year or --within.",
        ),
    ] = False,
    allow_runtime_restart: AllowRuntimeRestart = False,
    flags: BasicChangeFlags,
) -> None:
    """Renew certificates, also when they have expired.

    Masters restart one at a time, and workers in batches; pods keep running. If the API is down because certificates
    have expired, the command recovers the cluster over SSH.

    Details:
    A certificate keeps its key, subject, names and usages. It lasts a year, or keeps its expiry date if that is later,
    and never outlasts its CA. The certificates on this machine are included when they are due; --all renews them only
    if you name no host. With --all, --ca signs every CA again.

    Exit code 0: all that is due is renewed, or nothing is due. 2: a certificate was not renewed, or a host could not be
    read. 4: a clock is wrong, or the renewal would not bring the API back. 5: a copy of a CA cannot be replaced, a
    container runtime would restart, or etcd would lose its quorum. 7: no master answers, or the API is down although
    nothing has expired. 9: a step failed.
    """
    with changing("certs renew", flags) as command:
        seconds = of_option("--within", within)
        if within.isdigit():
            raise InputError(f"--within {within}: has no unit", hint=f"for days, write {within}d")
        if seconds > timedelta(days=_LONGEST_DAYS).total_seconds():
            raise InputError(f"--within {within}: more than {_LONGEST_DAYS}d", hint="to renew all, use --all")
        words = [*(hosts or ()), *(["--all"] if everything else ["--within", within]), *["--ca"] * ca]
        command_line = f"scaler certs renew {shlex.join(words)}"
        for attempt in command.attempts():
            with attempt, command.locked(" ".join(["certs renew", *(hosts or ())])) as session:
                allowed = session.cluster.hosts() if allow_runtime_restart else ()
                options = planning.RenewalOptions(
                    timedelta(seconds=seconds), everything, ca, runtime_restarts=allowed, command=command_line
                )
                plan = planning.prepare(session, hosts or (), options, progress=command.report.say)
                command.carry_out(session, plan)


@commands.command("approve", epilog="Example:\n\nscaler certs approve --cluster prod")
def approve_requests(
    *,
    verbose: Annotated[bool, typer.Option("--verbose", "-v", help="Name each request.")] = False,
    flags: Annotated[BasicChangeFlags, Without("yes", "verbose")],
) -> None:
    """Approve the kubelets' pending requests for serving certificates.

    Kubernetes does not approve them itself, and without a valid certificate kubectl logs and exec fail on a node. A
    request is approved only if it comes from a node of the inventory, and has exactly that node's name and address.

    Exit code 0: the valid requests are approved; others may stay pending. 7: the API does not answer.
    """
    with changing("certs approve", replace(flags, verbose=verbose)) as command:
        with sessions.opened_with_failover(sessions.read_cluster(flags.cluster)) as session:
            command.report.say("reading the certificate requests")
            found = serving.find(session)
            # The nodes count, not the names of their requests: a waiting kubelet sends new requests.
            hosts = tuple(host for name, host in session.cluster.hosts().items() if name in found.matching)
            plan = AnyPlan(change="certs approve", cluster=session.name, hosts=hosts, steps=())
            proposal = Proposal(plan, needs_confirmation=bool(hosts))
            command.change.report_digest(session, proposal)
            if command.report.unexpected_plan and command.must_show(proposal):
                _show_requests(found, plan_only=True, verbose=verbose)
            command.change.must_be_expected(session, proposal)
            if not flags.plan:
                serving.approve(session, found)
        command.report.warn(*found.refused)
        show = partial(_show_requests, found, plan_only=flags.plan, verbose=verbose)
        command.report.result(_requests_data(found, plan_only=flags.plan), show)


def _requests_data(found: ServingRequests, *, plan_only: bool) -> dict[str, Any]:
    """Return the requests for programs; the report fills ``later``."""
    return {"approved": found.matching, "later": {}, "changed": bool(found.matching) and not plan_only}


def _show_requests(found: ServingRequests, *, plan_only: bool, verbose: bool) -> None:
    """Print the nodes whose requests are approved."""
    if found.matching:
        verb, each = "would approve" if plan_only else "approved", found.matching.items()
        which = ", ".join(f"{node} ({name})" for node, name in each) if verbose else shown(host_list(found.matching))
        paragraph(out(), f"{verb} the requests of {which}")
    elif not found.refused:
        out().print("no kubelet waits for a serving certificate: nothing to do")
