"""What a plan knows about workers that are built from a model, and about their entries on other hosts."""

from __future__ import annotations

from datetime import date

from pydantic import Field

from scaler.model.base import Value
from scaler.model.worker_model import WorkerModel


class FromModel(Value):
    """How new workers are built; ``compared`` is the running node that equals the model.

    ``routes`` are the pod CIDRs of the existing nodes, by address. ``pod_cidrs`` are those of new nodes, by name, if
    the cluster allocates none. ``images`` are digests of archives, by image.
    """

    model: WorkerModel
    expires: date
    compared: str = ""
    cordoned: bool = False
    routes: dict[str, str] = Field(default={})
    pod_cidrs: dict[str, str] = Field(default={})
    images: dict[str, str] = Field(default={})


class FromMaster(Value):
    """The files that a new master or etcd member gets from its ``reference``, and those that are issued for it."""

    reference: str
    copied: tuple[str, ...]
    issued: tuple[str, ...]


class Entries(Value):
    """The existing hosts that name each node: in /etc/hosts, and with a ``route`` in a ``file``, ``after`` a line."""

    # What a new host gets in its own /etc/hosts.
    hosts: tuple[str, ...] = ()
    names_on: tuple[str, ...] = ()
    routes_on: tuple[str, ...] = ()
    file: str = ""
    route: str = ""
    after: str = ""

    @property
    def untouched(self) -> str:
        """What stays as it is on other hosts; empty if none has entries."""
        return "all other lines, files and services of the other hosts" if self.names_on or self.routes_on else ""
