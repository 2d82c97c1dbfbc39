"""The members of a self-managed cluster, as a journal records them."""

from __future__ import annotations

from scaler.model.base import Value

KEY = "roster"


class Roster(Value):
    """The groups of the inventory at one moment of a run; workers are only counted, since they can be thousands."""

    masters: tuple[str, ...] = ()
    etcd: tuple[str, ...] = ()
    workers: int = 0
