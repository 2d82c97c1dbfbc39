"""``scaler autoscaler``: the cloud provider of the Cluster Autoscaler for self-managed clusters."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Annotated
lazy from datetime import UTC, datetime

import typer

from scaler.cli.flag_groups import Without
from scaler.cli.help_page import Heading
from scaler.cli.options import AllowUntested, BasicDrainFlags, ClusterFlags, DrainFlags, Format, PlanOnly, command_group
from scaler.cli.output.report import Output, reporting
from scaler.errors import InputError
lazy from scaler.autoscaler import certificates as autoscaler_certificates
lazy from scaler.autoscaler import install as autoscaler_install
lazy from scaler.autoscaler import server
lazy from scaler.autoscaler.server import ServerOptions
lazy from scaler.extras import install_command
lazy from scaler.session import session as sessions

# The Cluster Autoscaler has drained a node before it is removed, so no pod is left that has to fit elsewhere.
_DrainFlags = Annotated[BasicDrainFlags, Without("allow_pending", "no_outage", "surge_for_budgets", "ignore_budgets")]


@dataclass(frozen=True)
class _ServerFlags:
    """The addresses and certificates of the server."""

    listen: Annotated[str, typer.Option(metavar="ADDRESS:PORT", help="Address for the Cluster Autoscaler.")] = (
        "127.0.0.1:8086"
    )
    cert: Annotated[Path | None, typer.Option(help="The server's certificate, PEM.")] = None
    key: Annotated[Path | None, typer.Option(help="Its private key, PEM.")] = None
    client_ca: Annotated[Path | None, typer.Option("--client-ca", help="CA of the client certificates, PEM.")] = None
    insecure_loopback: Annotated[
        bool, Heading.RISKS.option("--insecure-loopback", help="Serve without TLS, on 127.0.0.1 or ::1 only.")
    ] = False
    metrics_listen: Annotated[
        str,
        Heading.MORE.option(
            "--metrics-listen", metavar="ADDRESS:PORT", help="Address for metrics and health checks; none by default."
        ),
    ] = ""


commands = command_group("autoscaler", "Run the externalgrpc provider for Cluster Autoscaler.")

_SERVE = """Examples:

scaler autoscaler serve --cluster prod --listen 10.0.0.5:8086 --cert server.crt --key server.key --client-ca ca.crt

scaler autoscaler serve --cluster lab --insecure-loopback --metrics-listen 127.0.0.1:8087"""


@commands.command(epilog=_SERVE, no_args_is_help=True)
def serve(
    *, server_flags: _ServerFlags, drain_flags: _DrainFlags, allow_untested: AllowUntested = False, flags: ClusterFlags
) -> None:
    """Serve the provider until it gets a signal.

    The Cluster Autoscaler calls it as its cloud provider externalgrpc, to add and remove nodes. After SIGTERM or
    SIGINT, a run stops after its current step; a second signal aborts it.

    Drain options:
    The options for drains apply to the pods that the Cluster Autoscaler has left on a node.

    Exit code 0: a signal stopped the server. 3: an option, a certificate, the state file or the inventory is wrong, or
    the extra autoscaler is not installed. 6: another server of the cluster runs on this machine.
    """
    with reporting("autoscaler serve", flags.output) as report:
        how = _server_options(server_flags, drain_flags, allow_untested=allow_untested)
        known = sessions.read_cluster(flags.cluster)
        server.serve(flags.cluster, known, how, report.say)
        report.result({"cluster": known.name}, lambda: None)


_INSTALL = """Examples:

scaler autoscaler install --cluster prod --listen 10.0.0.5:8086 --cert s.crt --key s.key --client-ca ca.crt --now

scaler autoscaler install --cluster prod --insecure-loopback --plan"""


@commands.command(epilog=_INSTALL, no_args_is_help=True)
def install(
    *,
    server_flags: _ServerFlags,
    drain_flags: _DrainFlags,
    user: Annotated[
        str, typer.Option("--as", metavar="USER", help="The user that runs the service, by default you.")
    ] = "",
    directory: Annotated[Path, typer.Option(help="Directory of the systemd units.")] = Path("/etc/systemd/system"),
    now: Annotated[bool, typer.Option("--now", help="Enable and start the service.")] = False,
    allow_untested: AllowUntested = False,
    plan: PlanOnly = False,
    flags: ClusterFlags,
) -> None:
    """Install the provider as a systemd service.

    scaler writes the hardened unit scaler-autoscaler-CLUSTER.service, and prints the settings for the Cluster
    Autoscaler. With --plan, it prints the unit instead of writing it.

    Exit code 0: the unit is written. 1: systemd did not start the service. 3: an option, a certificate or the inventory
    is wrong, or the unit cannot be written.
    """
    with reporting("autoscaler install", flags.output) as report:
        how = _server_options(server_flags, drain_flags, allow_untested=allow_untested)
        unit = autoscaler_install.unit(sessions.read_cluster(flags.cluster), how, user=user, directory=directory)
        if not plan:
            autoscaler_install.install(unit, now=now)
        data = {
            "unit": str(unit.path),
            "text": unit.text,
            "cloud_config": autoscaler_install.cloud_config(how),
            "flags": list(autoscaler_install.FLAGS),
            "changed": not plan,
        }
        steps = autoscaler_install.next_steps(unit, how, written=not plan, started=now and not plan)
        report.result(data, lambda: typer.echo("\n".join(steps)))


@commands.command(epilog="Example: scaler autoscaler certificates --out pki --host 10.0.0.5", no_args_is_help=True)
def certificates(
    out: Annotated[Path, typer.Option(metavar="DIRECTORY", help="Directory to write them to.")],
    host: Annotated[list[str], typer.Option(help="A name or address that the autoscaler calls; may be repeated.")],
    output: Format = Output.text,
) -> None:
    """Create the certificates for server and autoscaler.

    scaler creates a CA unless the directory has one, and issues server.crt and client.crt for one year.

    Exit code 0: they are written. 3: the directory, or the CA in it, is wrong.
    """
    with reporting("autoscaler certificates", output) as report:
        files = [str(path) for path in autoscaler_certificates.create_certificates(out, host, datetime.now(UTC))]
        report.result({"files": files}, lambda: typer.echo("\n".join(files)))


def _server_options(flags: _ServerFlags, drain_flags: DrainFlags, *, allow_untested: bool) -> ServerOptions:
    """Return the settings of the server, from the options that serve and install share."""
    _require_grpc()
    drain = drain_flags.to_drain()
    listen = server.parse_endpoint(flags.listen, "--listen")
    metrics = server.parse_endpoint(flags.metrics_listen, "--metrics-listen") if flags.metrics_listen else None
    files = {"--cert": flags.cert, "--key": flags.key, "--client-ca": flags.client_ca}
    certificates = server.certificates(files, listen, insecure_loopback=flags.insecure_loopback)
    return server.ServerOptions(listen, certificates, metrics, drain, allow_untested)


def _require_grpc() -> None:
    try:
        import grpc  # noqa: F401, PLC0415 - only whether it is installed
    except ImportError as e:
        raise InputError(
            f"the autoscaler needs a package that is not installed: {e}",
            hint=install_command("autoscaler"),
        ) from e
