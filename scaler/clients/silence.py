"""Decide whether an error can mean that a host is down."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube.errors import TunnelError
from scaler.clients.ssh import JumpHostError, is_unanswered

if TYPE_CHECKING:
    from scaler.errors import ScalerError


def is_silent(error: ScalerError) -> bool:
    """Return whether nothing answered, as opposed to a refused key, login or sudo, or a broken way there."""
    return is_unanswered(error) and not isinstance(error, JumpHostError | TunnelError)
