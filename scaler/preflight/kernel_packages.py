"""The packages in which RHEL's family and Ubuntu keep the kernel modules that their cloud images lack."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.model import versions

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.model.facts import HostFacts

_RPM = re.compile(r"(kernel[\w-]*-modules-extra(?:-netfilter)?)-\d.*")
# A variant follows the architecture: after a plus sign, or in Oracle's UEK after a dot.
_VARIANT = re.compile(r"(?:\+|\.(?=64k|debug))([\w-]+)$")


def extra_modules(family: str, facts: HostFacts) -> tuple[str, ...]:
    """Return the packages with further modules of the running kernel; none if its distribution has no such package."""
    if facts.container:
        return ()
    if family == "rhel":
        return _rpm_packages(facts.kernel)
    if family == "debian" and "ubuntu" in (facts.os_id, *facts.os_like.split()):
        return (f"linux-modules-extra-{facts.kernel}",)
    return ()


def _rpm_packages(kernel: str) -> tuple[str, ...]:
    """Name the release too: without it, dnf installs the modules of the newest kernel."""
    is_uek = "uek" in kernel
    if ".el7" in kernel or "elrepo" in kernel or (is_uek and not versions.reached(kernel, "5.15")):
        return ()
    variant = "".join(_VARIANT.findall(kernel)).replace("_", "-")
    release = _VARIANT.sub("", kernel)
    name = "kernel"
    if is_uek:
        name += "-uek"
    elif re.search(r"\.rt\d", release) and not variant.startswith("rt"):
        name += "-rt"
    if is_uek and variant.startswith("64k"):
        name += variant
    elif variant:
        name += f"-{variant}"
    packages = [f"{name}-modules-extra-{release}"]
    if is_uek and versions.reached(kernel, "6.12"):
        packages.append(f"{name}-modules-extra-netfilter-{release}")
    return tuple(packages)


def newer_kernel_remedy(packages: Iterable[str]) -> str:
    """Return what to do if the kernel's ``packages`` cannot be installed; empty if none of them is the kernel's."""
    command = ""
    rpm_names = []
    for package in packages:
        if rpm := _RPM.fullmatch(package):
            # Each of these packages depends on its kernel.
            rpm_names.append(rpm[1])
            command = f"dnf install --assumeyes {' '.join(rpm_names)}"
        elif package.startswith("linux-modules-extra-"):
            command = "apt-get install --yes --only-upgrade '^linux-image-'"
    if not command:
        return ""
    return (
        f"if the repository no longer has the running kernel's modules, first boot a newer kernel: {command} && reboot"
    )
