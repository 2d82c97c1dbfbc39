"""What has to change in the inventory of an installer, as data and as text."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from pydantic import field_serializer

from scaler.model.base import Value
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from pathlib import Path

    from scaler.inventory.installers.base import ClusterTool, RoleChange

# planned: the cluster has not changed yet. pending: the operator has to make the changes. done: the file has them.
State = Literal["planned", "pending", "done"]


class InventoryLine(Value):
    """The ``line`` of a ``host`` in a ``group`` of the inventory, without variables that could be secret."""

    action: Literal["add", "delete"]
    group: str
    host: str
    line: str

    def text(self, *, done: bool = False) -> str:
        """Return the line with what is to be done with it, or what was ``done``."""
        words = {"add": ("add to", "added to"), "delete": ("delete from", "deleted from")}[self.action]
        return f"{words[done]} [{self.group}]: {self.line}"


class Update(Value):
    """What a change means for the installer ``name``; ``inventory`` is empty if scaler does not know the file."""

    name: str
    state: State
    inventory: str = ""
    backup: str = ""
    message: str
    lines: tuple[InventoryLine, ...] = ()
    notes: tuple[Finding, ...] = ()

    @field_serializer("notes")
    def _as_texts(self, notes: tuple[Finding, ...]) -> list[str]:
        return [str(note) for note in notes]

    @property
    def edit_text(self) -> str:
        """The message, with the lines below it."""
        lines = [each.text(done=self.state == "done") for each in self.lines]
        return "\n  ".join([self.message, *lines])

    @property
    def text(self) -> str:
        """The message, with the lines and the notes below it."""
        return "\n  ".join([self.edit_text, *map(str, self.notes)])

    @property
    def findings(self) -> list[Finding]:
        """What the operator has to do, and the notes on it."""
        findings = list(self.notes)
        if self.state != "done":
            findings.insert(0, Finding.action("installer-inventory", self.edit_text, fix=""))
        return [each.about(self.name) for each in findings]


def usual_lines(installer: ClusterTool, changes: Iterable[RoleChange]) -> Iterator[InventoryLine]:
    """Yield the lines for an inventory that scaler cannot read, as they are in the installer's examples."""
    for change in changes:
        name, variables = installer.entry(change)
        for number, role in enumerate(role for role in change.roles if role in installer.groups):
            line = installer.ini_line(name, {} if number else variables)
            yield InventoryLine(
                action="add" if change.joins else "delete", group=installer.groups[role][0], host=name, line=line
            )


def manual_edit_message(installer: ClusterTool, path: Path | None) -> str:
    """Return the sentence before lines that the operator has to change."""
    return f"Do not run {installer.commands} until you have made these changes in {path or installer.usual_location}:"
