"""Define how masters and etcd members are built, and build them from scaler's templates."""

from __future__ import annotations

from typing import Protocol


class Masters(Protocol):
    """Build the masters and etcd members of one cluster."""

    # What the operator has to delete on a removed host that scaler did not install.
    data_left: str


class TemplateMasters:
    """Build masters and etcd members with scaler's roles."""

    data_left = ""
