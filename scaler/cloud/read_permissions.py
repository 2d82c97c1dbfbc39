"""Report the permissions of a cloud that has no request to test them: a read is tried, a write is not."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from scaler.errors import CredentialsError, ScalerError
from scaler.model.pools import Permission

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.model.pools import Change


def try_read(name: str, read: Callable[[], object] | None, *changes: Change) -> Permission:
    """Return whether ``read`` is allowed; it is None if the cluster has no pool to read."""
    needed_for: tuple[Change | Literal["read"], ...] = changes or ("read",)
    if read is None:
        return Permission(name=name, needed_for=needed_for, reason="there is no pool to read")
    try:
        read()
    except ScalerError as e:
        is_denied = isinstance(e, CredentialsError)
        return Permission(
            name=name, needed_for=needed_for, granted=False, is_unreadable=not is_denied, reason=e.message
        )
    return Permission(name=name, needed_for=needed_for, granted=True)


def untested(name: str, *needed_for: Change) -> Permission:
    """Return a permission that only a change would test."""
    return Permission(name=name, needed_for=needed_for, reason="only a change would test it")
