"""``scaler offline``: carry binaries and images to a site without internet access, in one archive."""

from __future__ import annotations

import shlex
from enum import StrEnum
from pathlib import Path
from typing import Annotated

import typer

from scaler import assets
from scaler.cli.help_page import Heading
from scaler.cli.options import ClusterFlags, command_group
from scaler.cli.output.report import reporting
lazy from scaler.maintenance.upgrade.offline import predict
lazy from scaler.model import imported_images
lazy from scaler.model.component_versions import parse_requested
lazy from scaler.offline import exporting, importing, needs, without_vault
lazy from scaler.session import session as sessions

commands = command_group("offline", "Carry binaries and images to a site without internet.")

_HOW_TO = f"All steps: {assets.page('how-to/work-without-internet.md')}"
_EXPORT = f"""Examples:

scaler offline export prod.tar --cluster prod

scaler offline export prod.tar --to 1.37 --with etcd=3.7 --cluster prod --plan

{_HOW_TO}"""


class _Architecture(StrEnum):
    amd64 = "amd64"
    arm64 = "arm64"


@commands.command("export", epilog=_EXPORT)
def export(
    file: Annotated[Path, typer.Argument(metavar="FILE", help="The archive to write, like prod.tar.")],
    *,
    to: Annotated[
        list[str] | None,
        typer.Option(metavar="VERSION", help="Also include an upgrade to this Kubernetes, and those on the way."),
    ] = None,
    others: Annotated[
        list[str] | None,
        typer.Option("--with", metavar="COMPONENT=VERSION", help="The --with of the last upgrade, like etcd=3.7."),
    ] = None,
    image: Annotated[
        list[str] | None, Heading.MORE.option(metavar="NAME", help="Also include this image, for every node.")
    ] = None,
    skip_image: Annotated[
        list[str] | None,
        Heading.MORE.option(
            metavar="PATTERN", help="Leave out images that nodes can pull, like 'registry.internal/*'."
        ),
    ] = None,
    arch: Annotated[
        list[_Architecture] | None,
        Heading.MORE.option(help="Also include this architecture, for later hosts or the site's own machine."),
    ] = None,
    plan: Annotated[bool, typer.Option("--plan", help="Only list the content; download nothing.")] = False,
    flags: ClusterFlags,
) -> None:
    """Write all binaries and images that an inventory needs to one archive.

    Run it on a machine with internet access, skopeo and a copy of the inventory. It contacts no host and needs no keys.
    The archive has the binaries of each architecture, the images of pause, CoreDNS, the smoke tests and
    network_manifests, and their digests. It has no secrets.

    Exit code 0: the archive is written. 3: the input is wrong, or skopeo is missing. 7: a download failed. 8: a file
    does not match its digest.
    """
    with reporting("offline export", flags.output) as report:
        cluster, warnings = without_vault.read_cluster(flags.cluster)
        upgrades = predict(cluster, to or (), parse_requested(others or ()))
        needed = needs.find(cluster, [stage.settings for stage in upgrades], image or (), map(str, arch or ()))
        needed = needs.without_images(needed, skip_image or ())
        report.warn(*warnings, *needed.warnings)
        done = None if plan else exporting.export(cluster, needed, file, report.say)
        images = done.images if done else needed.images
        upgrade_commands = [f"{stage.command} --cluster {shlex.quote(flags.cluster)}" for stage in upgrades]
        data = {
            "file": str(file),
            "sha256": done.sha256 if done else None,
            "bytes": done.size if done else None,
            "architectures": needed.architectures,
            "binaries": [binary.path for binary in needed.binaries],
            "images": images,
            "upgrades": upgrade_commands,
            "warnings": [],
        }

        def show() -> None:
            typer.echo(f"cluster {cluster.name}, for {' and '.join(needed.architectures)}:")
            archives = [file.path for file in needed.binaries if file.name.endswith(".tar")]
            components = {f"{file.component} {file.version}" for file in needed.binaries if file.path not in archives}
            for name in (*sorted(components), *archives, *images):
                typer.echo(f"  {name}")
            if upgrade_commands:
                typer.echo("\n  ".join(["for these upgrades, in this order:", *upgrade_commands]))
            if done:
                arguments = shlex.join([file.name, "--sha256", done.sha256, "--cluster", flags.cluster])
                typer.echo(f"{file}: {done.size / 1e6:.0f} MB, SHA-256 {done.sha256}")
                typer.echo(f"next:  copy it to the site, and run there: scaler offline import {arguments}")

        report.result(data, show)


@commands.command("import", epilog=f"Example: scaler offline import prod.tar --cluster prod\n\n{_HOW_TO}")
def import_archive(
    file: Annotated[Path, typer.Argument(metavar="FILE", help="The archive that the export wrote.")],
    *,
    sha256: Annotated[
        str | None, typer.Option(metavar="DIGEST", help="Require the SHA-256 that the export printed.")
    ] = None,
    flags: ClusterFlags,
) -> None:
    """Verify an archive, and add it to the store and to binaries.sha256.

    Nothing changes unless the whole archive is valid and agrees with the digests that the inventory has. New nodes then
    get its images when they join, and running nodes with apply. It contacts no host, and can be repeated.

    Exit code 0: the archive is imported. 3: the input is wrong, or the disk has too little room. 8: the archive is
    damaged or unsafe, or contradicts binaries.sha256, the store or --sha256.
    """
    with reporting("offline import", flags.output) as report:
        settings = sessions.read_cluster(flags.cluster).settings
        done = importing.import_archive(settings, file, sha256, report.say)
        data = done._asdict() | {"store": str(done.store), "manifest": str(settings.binaries_manifest)}

        def show() -> None:
            option = f"--cluster {shlex.quote(flags.cluster)}"
            typer.echo(f"{file}: verified, SHA-256 {done.sha256}")
            typer.echo(f"{done.store}: {len(done.added)} files added, {len(done.present)} present")
            typer.echo(f"{settings.binaries_manifest}: {len(done.pinned)} digests added")
            typer.echo(f"next:  scaler inventory check --offline {option}")
            if imported_images.among(done.pinned) and settings.admin_kubeconfig.exists() and not settings.adopted:
                typer.echo(f"       then bring the new images to the running nodes: scaler apply {option}")

        report.result(data, show)
