"""Choose the versions of an upgrade, and refuse those that Kubernetes or etcd cannot reach in one step."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.errors import InputError, PreflightError
from scaler.model import component_versions, versions
from scaler.model.versions import facts, minor, newest_row, parts, release

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from scaler.model.inventory import Settings
    from scaler.model.upgrade import Project

_OTHERS: tuple[Project, ...] = ("etcd", "containerd", "runc")
_DNS = "coredns"
_UNCHANGED = "; nothing was changed"


class SkippedUpgradeError(PreflightError):
    """Another upgrade has to come ``first``."""

    def __init__(self, message: str, first: Mapping[Project, str]) -> None:
        super().__init__(message, hint=f"first run: {command_for(first)}{_UNCHANGED}")
        self.first = first


def command_for(requested: Mapping[Project, str]) -> str:
    """Return the command that upgrades to the ``requested`` versions."""
    others = "".join(f" --with {project}={requested[project]}" for project in _OTHERS if project in requested)
    return f"scaler upgrade --to {requested['kubernetes']}{others}"


def parse_request(to: str, others: Mapping[str, str]) -> dict[Project, str]:
    """Return the version or release that ``--to`` and ``--with`` give for each project; raises InputError."""
    if unknown := sorted(others.keys() - {*_OTHERS, _DNS}):
        hint = f"use one of {', '.join(_OTHERS)}, {_DNS}"
        raise InputError(f"--with {unknown[0]}: scaler does not upgrade it", hint=hint)
    requested: dict[Project, str] = {"kubernetes": to, **{name: others[name] for name in _OTHERS if name in others}}
    for project, text in requested.items():
        if not re.fullmatch(r"[vV]?(0|[1-9][0-9]{0,3})(\.(0|[1-9][0-9]{0,3})){1,2}", text):
            option = "--to " if project == "kubernetes" else f"--with {project}="
            example = component_versions.newest(project, "")
            raise InputError(f"{option}{text}: not a version", hint=f"write it like {release(example)} or {example}")
    if not versions.supported(to.lstrip("V")):
        supported = " to ".join(".".join(map(str, each)) for each in (versions.FIRST, versions.LAST))
        raise InputError(
            f"--to {to}: this version of scaler supports Kubernetes {supported}",
            hint="choose one of these, or upgrade scaler first",
        )
    return {project: text.lstrip("vV") for project, text in requested.items()}


def parse_dns_request(others: Mapping[str, str]) -> str:
    """Return the version that ``--with`` gives for CoreDNS, or an empty text; raises InputError."""
    text = others.get(_DNS, "")
    if text and not re.fullmatch(r"v?[0-9]{1,9}(\.[0-9]{1,9}){0,2}", text):
        raise InputError(f"--with {_DNS}={text}: not a version", hint="write the whole tag of its image, like 1.14.6")
    return text.removeprefix("v")


class Patches:
    """The patches to choose from: those that scaler knows, and those with ``paths`` in the cluster's manifest.

    With its own store or mirror, a cluster gets a patch from its manifest if there is one.
    """

    def __init__(self, paths: Iterable[str], *, own_store: bool) -> None:
        found = (re.match(r"([a-z]+)(?:-static)?/v(\d+\.\d+\.\d+)/", path) for path in paths)
        self._listed, self._own_store = {(each[1], each[2]) for each in found if each}, own_store

    def newest(self, project: Project, wanted: str, least: str = "") -> str:
        """Return a whole version as it is, or else the release's patch from ``least`` on; empty if there is none."""
        if wanted != release(wanted):
            return wanted
        known = {(project, each) for each in component_versions.table().newest[project]}
        patches = [v for name, v in known | self._listed if (name, release(v)) == (project, wanted)]
        return max(
            (each for each in patches if parts(each) >= parts(least)),
            key=lambda each: (self._own_store and (project, each) in self._listed, parts(each)),
            default="",
        )


def choose(
    requested: Mapping[Project, str], settings: Settings, found: Mapping[Project, Sequence[str]], patches: Patches
) -> dict[Project, str]:
    """Return the version of each project after the upgrade; ``found`` are those of all API servers and members.

    etcd and containerd keep their versions, unless others are requested or the new Kubernetes needs them.
    """
    given = {project: patches.newest(project, text) for project, text in requested.items()}
    for project in (project for project, version in given.items() if not version):
        known = ", ".join(map(release, component_versions.table().newest[project]))
        raise InputError(f"unknown {project} release {requested[project]}", hint=f"one of {known}, or a whole version")
    kubernetes = given["kubernetes"]
    _must_be_next("Kubernetes", found["kubernetes"], kubernetes, lambda following: {"kubernetes": following})
    etcd = max((*found["etcd"], settings.etcd_version), key=parts)
    least = newest_row(facts().etcd_min, kubernetes) or ""
    chosen: dict[Project, str] = {"kubernetes": kubernetes}
    chosen["etcd"] = given.get("etcd") or _at_least("etcd", etcd, least, versions.next_minor(etcd), patches)
    present = min(found["kubernetes"], key=parts, default=kubernetes)
    _must_allow_etcd(found["etcd"], chosen["etcd"], present)
    if settings.runtime_source != "store":
        if given.keys() & {"containerd", "runc"}:
            raise InputError(
                "with runtime_source: distribution, containerd and runc are packages of the hosts",
                hint="upgrade them with the package manager: scaler reboot --all --run COMMAND",
            )
        return chosen
    containerd, runc = settings.containerd_version or "", settings.runc_version or ""
    serving = max(found["kubernetes"], key=parts, default=kubernetes)
    chosen["containerd"] = given.get("containerd") or _tested_containerd(containerd, serving, kubernetes, patches)
    chosen["runc"] = given.get("runc") or runc
    _must_not_be_older("containerd", [containerd], chosen["containerd"])
    _must_not_be_older("runc", [runc], chosen["runc"])
    return chosen


def containerd_successors(version: str) -> list[str]:
    """Return the releases to which containerd supports an upgrade from ``version``, in order, its own included."""
    others = facts().containerd_upgrades_to.get(release(version), ())
    return [release(version), versions.next_minor(version), *others]


def _tested_containerd(present: str, kubernetes: str, new_kubernetes: str, patches: Patches) -> str:
    """Return the nearest containerd that upstream tests with ``new_kubernetes``; refuse to skip a release for it."""
    least = versions.containerd_tested(new_kubernetes, present) or ""
    if parts(present) >= parts(least):
        return present
    successors = containerd_successors(present)
    for successor in successors:
        tested = versions.containerd_tested(new_kubernetes, successor) or ""
        if patch := patches.newest("containerd", successor, tested):
            return patch
    # A very old containerd has no successor that scaler can install.
    known = [successor for successor in successors[1:] if patches.newest("containerd", successor)]
    first = known[0] if known else release(component_versions.table().newest["containerd"][-1])
    raise SkippedUpgradeError(
        f"Kubernetes {release(new_kubernetes)} is tested with containerd {least} or newer, "
        f"which containerd {present} cannot reach in one upgrade",
        {"kubernetes": kubernetes, "containerd": first},
    )


def _at_least(project: Project, present: str, least: str, other_release: str, patches: Patches) -> str:
    """Return ``present`` if it is new enough; otherwise a newer patch of it, or one of ``other_release``."""
    if parts(present) >= parts(least):
        return present
    return patches.newest(project, release(present), least) or patches.newest(project, other_release, least) or present


def _must_not_be_older(name: str, found: Sequence[str], wanted: str) -> None:
    if parts(newest := max(found, key=parts, default=wanted)) > parts(wanted):
        raise PreflightError(
            f"{name} {wanted} is older than {newest}, which the cluster has: scaler does not downgrade",
            hint=f"choose {newest} or a newer version{_UNCHANGED}",
        )


def _must_be_next(name: str, found: Sequence[str], wanted: str, request: Callable[[str], dict[Project, str]]) -> None:
    """Refuse a downgrade, and a jump over a minor; ``request`` returns the upgrade to a release."""
    _must_not_be_older(name, found, wanted)
    oldest = min(found, key=parts, default=wanted)
    if minor(wanted) > minor(following := versions.next_minor(oldest)):
        raise SkippedUpgradeError(
            f"{name} cannot go from {oldest} to {wanted}: it is upgraded one minor at a time",
            request(following),
        )


def _must_allow_etcd(found: Sequence[str], wanted: str, kubernetes: str) -> None:
    _must_be_next("etcd", found, wanted, lambda following: {"kubernetes": kubernetes, "etcd": following})
    oldest = min(found, key=parts, default=wanted)
    least = facts().etcd_upgrades_from.get(release(wanted), "")
    if parts(oldest) < parts(least):
        raise SkippedUpgradeError(
            f"etcd {release(wanted)} needs {least} or newer on all members before its upgrade, and one has {oldest}",
            {"kubernetes": kubernetes, "etcd": component_versions.newest("etcd", release(oldest))},
        )
