"""Find the users and groups that a model's units need, and the units that need a link to start at boot."""

from __future__ import annotations

import re
from pathlib import PurePosixPath
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from scaler.model.worker_model import WorkerModel


def users(model: WorkerModel) -> list[str]:
    """Return the users that the units name, except root."""
    return _accounts(model, "User", "SocketUser")


def groups(model: WorkerModel) -> list[str]:
    """Return the groups that the units name, except root."""
    return _accounts(model, "Group", "SocketGroup", "SupplementaryGroups")


def known_owner(model: WorkerModel, owner: str) -> str:
    """Return ``owner`` (USER:GROUP) with root in place of each account that no unit uses; empty for root:root."""
    (user, group), named = owner.split(":"), users(model)
    known = f"{user if user in named else 'root'}:{group if group in {*named, *groups(model)} else 'root'}"
    return "" if known == "root:root" else known


def without_install(model: WorkerModel) -> dict[str, str]:
    """Return the file of each unit that ``systemctl enable`` would not start at boot."""
    paths = {}
    for path in model.texts:
        unit = PurePosixPath(path).name
        if unit in model.units and not model.parsed_unit(unit).values("WantedBy", "RequiredBy"):
            paths[unit] = path
    return paths


def _accounts(model: WorkerModel, *keys: str) -> list[str]:
    """Return the names in the directives ``keys``, except root, numbers, and accounts that systemd creates itself."""
    names: set[str] = set()
    for unit in map(model.parsed_unit, model.units):
        if unit.value("DynamicUser") not in {"yes", "true", "on", "1"}:
            names.update(unit.words(*keys))
    return sorted(name for name in names - {"root"} if re.fullmatch(r"[A-Za-z_][\w-]*", name))
