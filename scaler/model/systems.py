"""The supported operating systems with their packages and paths, from the table that the roles use too."""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING

import yaml

from scaler import assets
from scaler.host.distribution import choose_family
from scaler.model import versions
from scaler.model.base import Value
from scaler.model.preparation import Preparation

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.model.facts import SystemFacts

TABLE = assets.PLAYBOOKS / "roles" / "cluster" / "defaults" / "main.yml"
DEFAULT = "debian"
# The oldest Python on which scripts and modules run.
PYTHON = "3.6"


class OperatingSystem(Value):
    """A family of operating systems: their IDs in /etc/os-release, their packages by purpose, and their paths."""

    name: str
    ids: tuple[str, ...]
    install: tuple[str, ...]
    packages: dict[str, tuple[str, ...]]
    cni_dir: str
    ctr: str
    ca_trust: str
    ca_trust_command: tuple[str, ...]
    nginx_user: str
    nginx_modules: str
    # Set by of_host: the key in the table; empty for an unknown system, whose package names are only a guess.
    family: str = ""

    def install_command(self, purpose: str) -> str:
        """Return the command line that installs the packages for ``purpose``."""
        return " ".join([*self.install, *self.packages[purpose]])

    def installation(self, purpose: str) -> Preparation | None:
        """Return the preparation that installs the packages for ``purpose``; None if their names are not known."""
        packages = self.packages.get(purpose) if self.family else None
        return Preparation(packages=packages) if packages else None


@cache
def systems() -> dict[str, OperatingSystem]:
    """Return the table, read once."""
    parsed = yaml.load(TABLE.read_text(encoding="utf-8"), Loader=yaml.CSafeLoader)
    return {name: OperatingSystem.model_validate(row) for name, row in parsed["_operating_systems"].items()}


def family(os_id: str, os_like: str = "", configured: str = "") -> str:
    """Return the ``configured`` family, or else that of ID or ID_LIKE in /etc/os-release; empty if there is none."""
    ids_by_family = {name: system.ids for name, system in systems().items()}
    return choose_family(ids_by_family, configured, os_id, os_like)


def of_host(variables: Mapping[str, object], facts: SystemFacts) -> OperatingSystem:
    """Return the system of a host; Debian for an unknown one, since messages need some package name."""
    name = family(facts.os_id, facts.os_like, str(variables.get("operating_system", "")))
    system = systems()[name or DEFAULT]
    install = system.install
    # RHEL 7 has no dnf, and neither have relatives with their own numbers, like Amazon Linux 2.
    if name == "rhel" and versions.parts(facts.os_version)[:1] in {(2,), (7,)}:
        install = ("yum", *install[1:])
    return system.model_copy(update={"family": name, "install": install})


def is_old_python(version: str) -> bool:
    """Return whether scaler's scripts and modules do not run on this version of Python."""
    return versions.parts(version) < versions.parts(PYTHON)


def python_remedy(system: OperatingSystem) -> str:
    """Return how a host gets a Python that scaler can use."""
    install = " ".join([*system.install, "python3"])
    return f"set ansible_python_interpreter to a Python {PYTHON} or newer, or run there: {install}"
