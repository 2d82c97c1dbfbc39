"""Read the installed units of jobs, and find the inventory that each belongs to."""

from __future__ import annotations

import re
import shlex
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.local import units
from scaler.errors import InputError
from scaler.host.unit_files import parse_unit

if TYPE_CHECKING:
    from collections.abc import Iterator

_NAME = re.compile(rf"{units.name('(?P<cluster>[^_]+)', '(?P<job>[^_]+)')}\.(?:service|timer)")
_SOURCE = "# From "


class JobUnit(NamedTuple):
    """A file that scaler job install wrote; its second line has the path of the jobs."""

    path: Path
    cluster: str
    job: str
    lines: list[str]

    @property
    def inventory(self) -> Path:
        """The directory of the inventory."""
        return Path(self.lines[1].removeprefix(_SOURCE)).parent

    def is_of(self, inventory: Path | None) -> bool:
        """Return whether it was written for the inventory in that directory."""
        return inventory is not None and self.inventory.resolve() == inventory.resolve()

    def values(self, key: str) -> list[str]:
        """Return the values of a setting."""
        return parse_unit("\n".join(self.lines)).values(key)


def read(directory: Path) -> Iterator[JobUnit]:
    """Yield the units of all clusters' jobs in ``directory``."""
    for path in sorted(directory.glob(units.name("*", "*"))):
        if (name := _NAME.fullmatch(path.name)) and path.is_file():
            text = path.read_text(encoding="utf-8", errors="replace")
            if units.is_of(name["cluster"], text):
                yield JobUnit(path, name["cluster"], name["job"], [*text.splitlines(), ""])


def own_files(cluster: str, inventory: Path, directory: Path, moved_from: Path | None = None) -> list[Path]:
    """Return the unit files of an inventory, also those from before its cluster was renamed.

    Raises InputError if another inventory has units under the same name of a cluster.
    """
    found = []
    for unit in read(directory):
        if unit.is_of(inventory) or unit.is_of(moved_from):
            found.append(unit.path)
        elif unit.cluster == cluster:
            raise InputError(
                f"{unit.path} belongs to the inventory in {unit.inventory}, whose cluster is also called {cluster}; "
                "nothing was changed",
                hint=f"set another cluster_name in {inventory}; only if that inventory was moved here, "
                f"run the same command with --moved-from {shlex.quote(str(unit.inventory))}",
            )
    return found
