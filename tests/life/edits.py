"""Edits of the inventory, on the fakes and on the lab's hosts.

``w4=workers`` lists a host in that group only. ``kubelet=new`` gives a setting of that service a value that it never
had, and ``kubelet=broken`` adds a setting with which the service does not start.
"""

from __future__ import annotations

from itertools import count
from typing import Any, NamedTuple, Protocol


class Setting(NamedTuple):
    """The ``variable`` with a service's settings, a ``key`` that takes any number, and ``broken`` fields."""

    variable: str
    key: str
    broken: dict[str, Any]


SETTINGS = {
    "kubelet": Setting("kubelet_config", "eventBurst", {"systemReserved": {"memory": "900Ti"}}),
    "kube-apiserver": Setting("kube_apiserver_extra_args", "max-requests-inflight", {"storage-backend": "nonsense"}),
    "etcd": Setting("etcd_config", "snapshot-count", {"auto-compaction-mode": "nonsense"}),
}
_GROUP_BY_INITIAL = {"m": "masters", "e": "etcd", "l": "loadbalancers", "w": "workers", "n": "workers"}


def broken_value_in(text: str) -> str:
    """Return the value of a broken setting if ``text`` has one, or else an empty text."""
    return next((value for value in ("900Ti", "nonsense") if value in text), "")


class Inventory(Protocol):
    def read_variable(self, name: str) -> dict[str, Any]:
        """Return the fields of a variable of all hosts."""

    def write_variable(self, name: str, fields: dict[str, Any]) -> None:
        """Replace a variable of all hosts."""

    def move_host(self, name: str, group: str) -> None:
        """List a host only in ``group``; a master also under etcd, if that runs on the masters."""


class Editor:
    def __init__(self, inventory: Inventory) -> None:
        self._inventory = inventory
        # No file has these numbers by chance.
        self._numbers = count(74001)
        # The fields of each broken variable, without those that break it.
        self._corrections: dict[str, dict[str, Any]] = {}
        self._former_groups: dict[str, str] = {}

    def edit(self, *edits: str) -> None:
        for edit in edits:
            subject, value = edit.split("=")
            if subject in SETTINGS:
                self._change(SETTINGS[subject], is_broken=value == "broken")
            else:
                self._inventory.move_host(subject, value)
                self._former_groups[subject] = _GROUP_BY_INITIAL[subject[0]] if value == "standby" else "standby"

    def move_back(self, names: list[str]) -> bool:
        """Revert the last edit of each of the hosts ``names``; return whether there was any."""
        moved = [name for name in names if name in self._former_groups]
        for name in moved:
            self._inventory.move_host(name, self._former_groups.pop(name))
        return bool(moved)

    def correct(self) -> None:
        """Remove the broken settings."""
        while self._corrections:
            self._inventory.write_variable(*self._corrections.popitem())

    def _change(self, setting: Setting, *, is_broken: bool) -> None:
        variable = setting.variable
        working = self._corrections.pop(variable, self._inventory.read_variable(variable))
        if is_broken:
            self._corrections[variable] = working
        added = setting.broken if is_broken else {setting.key: next(self._numbers)}
        self._inventory.write_variable(variable, working | added)
