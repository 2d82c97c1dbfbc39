"""Decide which image the CoreDNS that scaler installed gets in an upgrade."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, NamedTuple

from scaler.errors import InputError, PreflightError
from scaler.model import coredns
from scaler.model.findings import Finding
from scaler.model.upgrade import DnsUpgrade
from scaler.model.versions import facts, newest_row, parts, release
from scaler.smoke_tests.dns_placement import KUBECTL

if TYPE_CHECKING:
    from scaler.model.coredns import DnsDeployment


class DnsChoice(NamedTuple):
    """The ``change`` of CoreDNS, if there is one."""

    change: DnsUpgrade | None = None
    warnings: tuple[Finding, ...] = ()


def choose(deployment: DnsDeployment | None, listed: str, kubernetes: str, requested: str) -> DnsChoice:
    """Choose between the image ``listed`` in the inventory, that for ``kubernetes``, and the ``requested`` version."""
    if deployment is None:
        if requested:
            raise InputError(
                "--with coredns: scaler did not install this cluster's DNS",
                hint="upgrade it with the tool that installed it; nothing was changed",
            )
        return DnsChoice()

    usual = newest_row(facts().coredns_image, kubernetes) or ""
    wanted = wanted_image(listed, kubernetes, requested)
    before = deployment.previous.image if deployment.previous else deployment.image
    if obstacle := _obstacle(deployment, before, wanted):
        if requested:
            message = f"CoreDNS cannot get {wanted}: {obstacle.message}"
            raise PreflightError(message, hint=f"{obstacle.fix}; nothing was changed")
        return DnsChoice(warnings=(replace(obstacle, message=f"CoreDNS is not changed: {obstacle.message}"),))

    warnings = () if requested else _mirror_advice(wanted, usual, kubernetes)
    if wanted == before == listed and not deployment.previous:
        return DnsChoice(warnings=warnings)
    return DnsChoice(DnsUpgrade(before=before, image=wanted), warnings)


def wanted_image(listed: str, kubernetes: str, requested: str) -> str:
    """Return the image that follows ``listed`` in an upgrade to ``kubernetes``, or the ``requested`` one."""
    if not requested:
        usual = newest_row(facts().coredns_image, kubernetes) or ""
        # Only the project's own registry is known to have the usual image.
        return usual if coredns.is_older(listed, usual) else listed
    if not coredns.version_of(listed):
        raise InputError(
            f"--with coredns: the tag of coredns_image is no version: {listed}",
            hint=f"change the inventory, then run: {KUBECTL} set image deployment/coredns coredns=IMAGE",
        )
    return coredns.with_version(listed, requested)


def _obstacle(deployment: DnsDeployment, before: str, wanted: str) -> Finding | None:
    """Return why the Deployment keeps its image; None if it may get the ``wanted`` one."""
    # After an interrupted upgrade, the present image may be scaler's, or someone's repair.
    foreign = deployment.image != before and not coredns.is_older(before, deployment.image)
    if foreign or (before != wanted and not coredns.is_older(before, wanted)):
        return Finding.action(
            "foreign-dns-image",
            f"it runs {deployment.image}, which is not an older version of {wanted}",
            fix=f"set coredns_image to that image, or run: {KUBECTL} set image deployment/coredns coredns={wanted}",
        )
    if deployment.paused and deployment.image != wanted:
        fix = f"run: {KUBECTL} rollout resume deployment/coredns; then run the same command again"
        return Finding.unmet("dns-paused", "its Deployment is paused", fix=fix)
    return None


def _mirror_advice(wanted: str, usual: str, kubernetes: str) -> tuple[Finding, ...]:
    version, usual_version = coredns.version_of(wanted), coredns.version_of(usual)
    # A tag without a dot is no release of CoreDNS.
    if "." not in version or parts(version) >= parts(usual_version):
        return ()
    advice = f"once {coredns.with_version(wanted, usual_version)} exists, add --with coredns={usual_version}"
    message = f"new clusters of Kubernetes {release(kubernetes)} get CoreDNS {usual_version}, not {version}"
    return (Finding.note("newer-dns-exists", f"{message}; {advice}"),)
