"""Provide the checks that several drivers share: of a new pool's name and version, and of permissions."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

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
    wanted = _numbers(version)
    newest = _numbers(control_plane)
    if not wanted:
        raise InputError(f"--version {version}: not a version of Kubernetes", hint=f"for example {control_plane}")
    # Compare only the parts that the control plane's version has: 1.30.2 is not newer than 1.30.
    if wanted[: len(newest)] > newest:
        raise InputError(
            f"--version {version}: the control plane has {control_plane}, and nodes must not be newer",
            hint="upgrade the control plane first",
        )


def _numbers(version: str) -> tuple[int, ...]:
    match = _VERSION.fullmatch(version)
    if not match:
        return ()
    return tuple(int(part) for part in match.groups() if part)


class Verdict(NamedTuple):
    """Whether a permission is ``granted``, or None if that is unknown; ``reason`` says why it is not."""

    granted: bool | None
    reason: str = ""


def with_verdicts(needed: Sequence[Permission], test: Callable[[], Mapping[str, Verdict]]) -> tuple[Permission, ...]:
    """Return the ``needed`` permissions with the verdicts that ``test`` returns by their names.

    A permission that has a reason already cannot be tested. If ``test`` fails, its error is the reason for the others.
    """
    untested = Verdict(None, "there is no pool to test it on")
    try:
        verdicts = test()
    except ScalerError as e:
        verdicts = {}
        untested = Verdict(None, e.message)

    def with_verdict(permission: Permission) -> Permission:
        if permission.reason:
            return permission
        verdict = verdicts.get(permission.name, untested)
        reason = "" if verdict.granted else verdict.reason
        return permission.model_copy(update={"granted": verdict.granted, "reason": reason})

    return tuple(map(with_verdict, needed))
