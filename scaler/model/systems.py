"""The supported operating systems with their packages and paths, from the table that the roles use too."""

from __future__ import annotations

from functools import cache

import yaml

from scaler import assets
from scaler.model import versions
from scaler.model.base import Value
from scaler.model.preparation import Preparation

TABLE = assets.PLAYBOOKS / "roles" / "cluster" / "defaults" / "main.yml"
DEFAULT = "debian"
# The oldest Python on which scripts and modules run.
PYTHON = "3.6"
_LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)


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

    def install_command(self, purpose: str) -> str:
        """Return the command line that installs the packages for ``purpose``."""
        return " ".join([*self.install, *self.packages[purpose]])


@cache
def systems() -> dict[str, OperatingSystem]:
    """Return the table, read once."""
    parsed = yaml.load(TABLE.read_text(encoding="utf-8"), Loader=_LOADER)  # noqa: S506 - both loaders are safe
    return {name: OperatingSystem.model_validate(row) for name, row in parsed["_operating_systems"].items()}


def family(os_id: str) -> str:
    """Return the name of the family with the ID ``os_id`` in /etc/os-release, empty if there is none."""
    return next((name for name, system in systems().items() if os_id.lower() in system.ids), "")


def find_system(os_id: str, os_version: str = "") -> OperatingSystem:
    """Return the family of ``os_id``; Debian for an unknown one, since messages need some package name."""
    system = systems()[family(os_id) or DEFAULT]
    has_no_dnf = family(os_id) == "rhel" and versions.parts(os_version)[:1] == (7,)
    return system.model_copy(update={"install": ("yum", *system.install[1:])}) if has_no_dnf else system


def installation(os_id: str, purpose: str) -> Preparation | None:
    """Return the preparation that installs the packages for ``purpose``; None if their names are not known."""
    packages = find_system(os_id).packages.get(purpose) if family(os_id) else None
    return Preparation(packages=packages) if packages else None


def is_old_python(version: str) -> bool:
    """Return whether scaler's scripts and modules do not run on this version of Python."""
    return versions.parts(version) < versions.parts(PYTHON)


def python_remedy(os_id: str, os_version: str) -> str:
    """Return how a host gets a Python that scaler can use."""
    install = " ".join([*find_system(os_id, os_version).install, "python3"])
    return f"set ansible_python_interpreter to a Python {PYTHON} or newer, or run there: {install}"
