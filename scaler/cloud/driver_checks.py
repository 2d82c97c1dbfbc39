"""Provide the checks that several drivers share: of a new pool's name and version, and of permissions."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.errors import InputError, ScalerError

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from scaler.model.pools import Permission

_VERSION = re.compile(r"(\d+)\.(\d+)(?:\.(\d+)(?:-gke\.(\d+))?)?")


def must_match_name(name: str, pattern: str, rule: str) -> None:
    """Refuse a pool's name that does not match ``pattern``; ``rule`` describes it for people."""
    if not re.fullmatch(pattern, name):
        raise InputError(f"{name}: the cloud does not accept this name for a pool", hint=rule)


def must_not_be_newer(version: str, control_plane: str) -> None:
    """Refuse a ``version`` of Kubernetes for nodes that is malformed, or newer than that of the ``control_plane``."""
    wanted, newest = _numbers(version), _numbers(control_plane)
    if not wanted:
        raise InputError(f"--version {version}: not a version of Kubernetes", hint=f"for example {control_plane}")
    if wanted[: len(newest)] > newest:
        raise InputError(
            f"--version {version}: the control plane has {control_plane}, and nodes must not be newer",
            hint="upgrade the control plane first",
        )


def _numbers(version: str) -> tuple[int, ...]:
    found = _VERSION.fullmatch(version)
    return tuple(int(part) for part in found.groups() if part) if found else ()


def with_results(
    needed: Sequence[Permission], test: Callable[[], Mapping[str, tuple[bool | None, str]]]
) -> tuple[Permission, ...]:
    """Return ``needed`` with the results of ``test``: by name, whether it is granted, and the reason if it is not.

    A permission that has a reason already cannot be tested. If ``test`` fails, its error is the reason for the others.
    """
    try:
        results, why = test(), "there is no pool to test it on"
    except ScalerError as e:
        results, why = {}, e.message

    def with_result(permission: Permission) -> Permission:
        granted, reason = results.get(permission.name, (None, why))
        return permission.model_copy(update={"granted": granted, "reason": "" if granted else reason})

    return tuple(each if each.reason else with_result(each) for each in needed)
