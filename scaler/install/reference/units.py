"""Find the users and groups that a model's units need, and the units that need a link to start at boot."""

from __future__ import annotations

import re
from pathlib import PurePosixPath
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from scaler.model.worker_model import WorkerModel


def users(model: WorkerModel) -> list[str]:
    """Return the users that the units name, except root."""
    return _accounts(model, "User|SocketUser")


def groups(model: WorkerModel) -> list[str]:
    """Return the groups that the units name, except root."""
    return _accounts(model, "Group|SocketGroup|SupplementaryGroups")


def known_owner(model: WorkerModel, owner: str) -> str:
    """Return ``owner`` (USER:GROUP) with root in place of each account that no unit uses; empty for root:root."""
    (user, group), named = owner.split(":"), users(model)
    known = f"{user if user in named else 'root'}:{group if group in {*named, *groups(model)} else 'root'}"
    return "" if known == "root:root" else known


def without_install(model: WorkerModel) -> dict[str, str]:
    """Return the file of each unit that ``systemctl enable`` would not start at boot."""
    return {
        unit: path
        for path in model.texts
        if (unit := PurePosixPath(path).name) in model.units and not _values(model, unit, "WantedBy|RequiredBy")
    }


def _accounts(model: WorkerModel, keys: str) -> list[str]:
    static = (
        unit for unit in model.units if {"yes", "true", "on", "1"}.isdisjoint(_values(model, unit, "DynamicUser"))
    )
    names = {name for unit in static for name in _values(model, unit, keys)} - {"root"}
    return sorted(filter(re.compile(r"[A-Za-z_][\w-]*").fullmatch, names))


def _values(model: WorkerModel, unit: str, keys: str) -> list[str]:
    """Return the words of the settings ``keys`` in a unit and its drop-ins."""
    text = "\n".join(text for path, text in model.texts.items() if path.endswith(f"/{unit}") or f"/{unit}.d/" in path)
    return " ".join(re.findall(rf"(?m)^[ \t]*(?:{keys})[ \t]*=(.*)", text)).split()
