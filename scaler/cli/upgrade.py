"""``scaler upgrade``."""

from __future__ import annotations

from typing import Annotated

import typer

from scaler import assets
from scaler.cli import names
from scaler.cli.flag_groups import Without
from scaler.cli.help_page import Heading
from scaler.cli.options import BasicDrainFlags, ChangeFlags
from scaler.cli.run_change import changing
from scaler.errors import InputError
lazy from scaler.maintenance.upgrade import checks, planning
lazy from scaler.maintenance.upgrade.versions import parse_dns_request, parse_request
lazy from scaler.model.component_versions import parse_requested, table
lazy from scaler.session import inventories

_EXAMPLES = f"""Examples:

scaler upgrade --to 1.37 --cluster prod --plan

scaler upgrade --to 1.37.4 --with etcd=3.7 --control-plane-only --cluster prod

scaler upgrade --to 1.37.4 --pool web --max-unavailable 3 --cluster prod

To upgrade scaler itself: {assets.page("how-to/install-and-upgrade.md")}"""


def _releases() -> list[str]:
    """Return the newest patch of each release of Kubernetes, for shell completion."""
    return list(table().newest["kubernetes"])


def upgrade(
    *,
    to: Annotated[
        str,
        typer.Option(
            metavar="VERSION",
            help="A newer patch of Kubernetes, or the next minor; 1.37 is its newest patch.",
            autocompletion=_releases,
        ),
    ],
    others: Annotated[
        list[str] | None,
        typer.Option(
            "--with", metavar="COMPONENT=VERSION", help="Also upgrade etcd, containerd, runc or coredns, like etcd=3.7."
        ),
    ] = None,
    control_plane_only: Annotated[bool, Heading.MORE.option("--control-plane-only", help="Upgrade no worker.")] = False,
    pool: Annotated[str, Heading.MORE.option(help="Of the workers, only this pool.", autocompletion=names.pools)] = "",
    max_unavailable: Annotated[
        int, Heading.DRAINS.option(min=1, help="Workers to upgrade at a time, after the first.")
    ] = 1,
    skip_unhealthy: Annotated[
        bool,
        Heading.MORE.option("--skip-unhealthy", help="Leave out workers that cannot be upgraded, instead of refusing."),
    ] = False,
    allow_removed_apis: Annotated[
        bool,
        Heading.RISKS.option("--allow-removed-apis", help="Continue although clients request APIs that VERSION lacks."),
    ] = False,
    drain_flags: BasicDrainFlags,
    flags: Annotated[ChangeFlags, Without("prepare")],
) -> None:
    """Upgrade Kubernetes on a cluster that scaler built.

    scaler copies the binaries to all hosts and takes a snapshot. Then it upgrades etcd if needed, the masters, one
    worker, and the other workers in batches. The first failure stops the rest, and the same command continues. The host
    that failed gets its previous files back, unless etcd has already moved to a new minor version.

    CoreDNS is upgraded if scaler installed it. The CNI and other add-ons are not upgraded.

    Exit code 0: all hosts are upgraded, or were left out by an option. 2: only some are upgraded, or a part is not
    done. 4: the version, a host or a pod failed a check. 5: an API server or an etcd member is down. 9: a step failed
    before any host was finished. 20: the cluster is adopted or managed.
    """
    with changing("upgrade", flags) as command:
        if pool and control_plane_only:
            raise InputError("--pool and --control-plane-only exclude each other", hint="leave one of them out")
        requested = parse_requested(others or ())
        request = planning.UpgradeRequest(
            parse_request(to, requested),
            drain_flags.to_drain(),
            max_unavailable,
            pool or None,
            () if control_plane_only else None,
            skip_unhealthy,
            allow_removed_apis,
            parse_dns_request(requested),
        )
        if managed := inventories.read_managed(flags.cluster):
            checks.must_be_own(managed)
        for attempt in command.attempts():
            cluster = command.read_cluster()
            checks.must_be_own(cluster)
            with attempt, command.locked(f"upgrade --to {to}", cluster) as session:
                if command.recover_api(session, "upgrade"):
                    plan = planning.prepare(session, request, progress=command.report.say)
                    command.carry_out(session, plan)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("upgrade", epilog=_EXAMPLES, no_args_is_help=True)(upgrade)
