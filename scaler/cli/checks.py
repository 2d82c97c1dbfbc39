"""The commands that check a cluster: verify and lint."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from scaler.cli import names
from scaler.cli.options import ClusterFlags, Format, duration_parser
from scaler.cli.output.report import Output, reporting
from scaler.errors import InputError
lazy from scaler.access import any_session
lazy from scaler.cli.output import lint_view, verify_view
lazy from scaler.clients.timeouts import Exact
lazy from scaler.lint import service
lazy from scaler.session import session as sessions
lazy from scaler.verify import service as verification

_VERIFY = """Examples:

scaler verify --cluster prod

scaler verify n7 --cluster prod --checks services,full-mtu

scaler verify n7 n8 --cluster prod --peer m1 --peer n2 --skip policy --output json"""

Nodes = Annotated[
    list[str],
    typer.Argument(metavar="[NODE]...", help="Nodes to verify; all workers by default.", autocompletion=names.hosts),
]
Checks = Annotated[
    str, typer.Option(metavar="NAME,…", help="Only these checks or groups; join: the smoke tests of add-node.")
]
Skip = Annotated[str, typer.Option(metavar="NAME,…", help="Skip these checks or groups.")]
Peers = Annotated[
    list[str],
    typer.Option(
        "--peer", metavar="NODE", help="Node to test the network with; may be repeated.", autocompletion=names.hosts
    ),
]
WithLoadBalancer = Annotated[
    bool, typer.Option("--with-load-balancer", help="Also create a Service of type LoadBalancer, which can cost money.")
]
Outside = Annotated[
    list[str],
    typer.Option(
        "--outside", metavar="NAME", help="A name outside of the cluster that pods can resolve; may be repeated."
    ),
]
Timeout = Annotated[
    float | None,
    typer.Option(
        parser=duration_parser(30),
        metavar="DURATION",
        help="Timeout for one batch of nodes: 90, 5m; at least 30 s.",
        show_default="180 * timeout_factor",
    ),
]
_LINT = """Examples:

scaler lint --cluster prod

scaler lint m1 m2 --cluster prod --for 1.31 --output json

scaler lint --file kubelet.service --for 1.31"""


def verify(
    *,
    nodes: Nodes = [],  # noqa: B006 - never changed
    checks: Checks = "",
    skip: Skip = "",
    peers: Peers = [],  # noqa: B006 - never changed
    outside: Outside = [],  # noqa: B006 - never changed
    with_load_balancer: WithLoadBalancer = False,
    timeout: Timeout = None,
    flags: ClusterFlags,
) -> None:
    """Test that nodes can run workloads.

    The tests cover pods, probes, limits, Services, network, DNS and policies. The test objects are deleted afterwards.

    Exit code 0: all checks passed or do not apply. 1: the test objects could not be deleted, or no other node can run a
    test pod. 2: a required check did not run. 4: a check failed, or a node is not Ready.
    """
    with reporting("verify", flags.output) as report:
        wanted = verification.Wanted(
            nodes, _words(checks), _words(skip), peers, outside, with_load_balancer=with_load_balancer
        )
        if timeout:
            wanted = wanted._replace(seconds=Exact(timeout))
        with any_session.any_opened(sessions.read_any(flags.cluster)) as session:
            done = verification.verify(session, wanted, report.say)
            report.warn(*done.findings)
            report.result(verify_view.data(done), lambda: verify_view.show(done), verification.error(done))


def _words(text: str) -> list[str]:
    return [word for word in (each.strip() for each in text.split(",")) if word]


def lint(
    hosts: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[HOST]...", help="Names in the inventory; all hosts by default.", autocompletion=names.hosts
        ),
    ] = None,
    cluster: Annotated[
        str,
        typer.Option(
            "--cluster",
            "-c",
            envvar="SCALER_CLUSTER",
            help="The cluster, unless --file is given.",
            autocompletion=names.clusters,
        ),
    ] = "",
    target: Annotated[
        str,
        typer.Option("--for", metavar="VERSION", help="Kubernetes version to check for; by default the next minor."),
    ] = "",
    file: Annotated[Path | None, typer.Option(help="Check only this unit or configuration file.")] = None,
    component: Annotated[str, typer.Option(help="The --file's component, where its content does not show it.")] = "",
    output: Format = Output.text,
) -> None:
    """Find errors in the configuration of components.

    scaler reads units and configuration files, and reports what is wrong, and what breaks with the next minor version.
    The latter changes the exit code only with --for. Nothing is changed.

    Exit code 0: no errors were found. 2: no errors were found, but a host could not be read. 4: a setting prevents a
    component from starting, or has no effect. 7: no host could be read.
    """
    with reporting("lint", output) as report:
        service.must_know_target(target)
        if file is not None:
            if hosts:
                raise InputError("--file is judged alone", hint="leave the hosts out")
            lint_report = service.inspect_file(file, component, target=target)
        else:
            if component or not cluster:
                raise InputError("use --cluster, or --file", hint="--component goes with --file" if component else "")
            known = sessions.read_cluster(cluster)
            report.warn(*service.own_findings(known))
            chosen = service.choose(known, hosts or [])
            with sessions.opened(known) as session:
                session.require_known_hosts()
                lint_report = service.inspect(
                    known, session.ssh, chosen, target=target, progress=report.say, kube=lambda: session.kube
                )
        report.result(lint_view.data(lint_report), lambda: lint_view.show(lint_report), service.error(lint_report))


def register(app: typer.Typer) -> None:
    """Add the commands."""
    app.command("verify", epilog=_VERIFY)(verify)
    app.command("lint", epilog=_LINT)(lint)
