"""Choose the versions for a new inventory or a lab: the requested ones, and those that match its Kubernetes."""

from __future__ import annotations

from functools import cache
from importlib.resources import files
from typing import TYPE_CHECKING

import yaml

from scaler.errors import InputError
from scaler.model import versions
from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

# The inventory's variable with the version of each component.
VARIABLES = {
    "kubernetes": "kubernetes_version",
    "etcd": "etcd_version",
    "containerd": "containerd_version",
    "runc": "runc_version",
    "cni-plugins": "cni_plugins_version",
}
# The hosts' distribution has containerd, runc and CNI plugins as packages.
DISTRIBUTION = "distribution"
_PACKAGED = ("runc", "cni-plugins")
# These are installed only if they are requested.
_NETWORKS = {"calico", "cilium", "flannel"}


class Releases(Value):
    """The newest patch of each release, and the component versions that match each minor version of Kubernetes."""

    newest: dict[str, tuple[str, ...]]
    beside: dict[str, dict[str, str]]


@cache
def table(package: str = "scaler.model") -> Releases:
    """Read component_versions.yaml of ``package``; by default, the versions for new inventories."""
    text = files(package).joinpath("component_versions.yaml").read_text(encoding="utf-8")
    return Releases.model_validate(yaml.safe_load(text))


def choose(requested: Mapping[str, str], table: Callable[[], Releases] = table) -> dict[str, str]:
    """Return a version for each component from the store. ``requested`` has the user's ("1.37", "3.6.17").

    Raises InputError for a component or a release that the table does not have.
    """
    known = table().newest
    for name in requested:
        if name not in known:
            raise InputError(f"unknown component {name}", hint=f"one of {', '.join(known)}")
    kubernetes = newest("kubernetes", requested.get("kubernetes", ""), table)
    beside = versions.newest_row(table().beside, kubernetes)
    if beside is None:
        raise InputError(f"Kubernetes before {next(iter(table().beside))} is not supported")
    wanted = {**beside, **requested, "kubernetes": kubernetes}
    without = _NETWORKS - set(requested)
    if wanted["containerd"] == DISTRIBUTION:
        without |= {"containerd", *_PACKAGED}
    return {name: newest(name, wanted.get(name, ""), table) for name in known if name not in without}


def newest(component: str, requested: str, table: Callable[[], Releases] = table) -> str:
    """Return the newest patch of the release ``requested``, or of the newest release.

    A full version is returned as it is.
    """
    release = requested.removeprefix("v")
    numbers = versions.parts(release)
    if len(numbers) > 2 and ".".join(map(str, numbers)) == release:  # noqa: PLR2004 - major, minor and patch
        return release
    known = table().newest[component]
    found = next((each for each in known if versions.parts(each)[: len(numbers)] == numbers), None)
    if found is None or (release and not numbers):
        releases = ", ".join(versions.release(each) for each in known)
        raise InputError(f"unknown {component} release {requested}", hint=f"one of {releases}, or a whole version")
    return found


def parse_requested(words: Sequence[str]) -> dict[str, str]:
    """Return the versions that an operator requested, each as COMPONENT=VERSION."""
    pairs = [word.partition("=") for word in words]
    for word, (name, equals, version) in zip(words, pairs, strict=True):
        if not (name and equals and version):
            raise InputError(f"--with {word}: not COMPONENT=VERSION", hint="like --with etcd=3.6")
    return {name: version for name, _, version in pairs}
