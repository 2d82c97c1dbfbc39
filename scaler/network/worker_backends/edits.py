"""Collect changes of server lines, and carry them out with one operation for each file."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from scaler.clients.ssh import host_files
from scaler.errors import StepError
from scaler.model.server_lines import with_lines

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host
    from scaler.model.server_lines import ServerLine
    from scaler.network.worker_backends.sections import ServerSection


@dataclass
class SectionEdit:
    """The changes of one section; ``changed`` has the new line by its index, or None to delete it."""

    section: ServerSection
    changed: dict[int, ServerLine | None] = field(default_factory=dict)
    added: list[ServerLine] = field(default_factory=list)

    @property
    def started(self) -> list[ServerLine]:
        """The servers that are added or enabled."""
        return [line for line in (*self.changed.values(), *self.added) if line and not line.is_disabled]

    def disable(self, host: Host) -> None:
        """Disable the lines of ``host``; one that somebody else has disabled gets no mark, and so stays disabled."""
        for line in self.section.lines_of(host):
            if self.section.is_enabled(line) and (line.is_marked or not line.is_disabled):
                self.changed[line.at] = line.disabled()

    def enable(self, host: Host) -> None:
        """Enable the lines of ``host`` that scaler has disabled."""
        for line in self.section.lines_of(host):
            if line.is_marked:
                self.changed[line.at] = line.enabled()

    def add(self, host: Host, nodes: Sequence[Host]) -> None:
        """Give ``host`` the lines that one of the ``nodes`` has, or else a copy of another server's line."""
        section = self.section
        if section.lines_of(host):
            return
        must_be_editable(section)
        originals = {node.name: section.lines_of(node) for node in section.listed(nodes)}
        originals = originals or {line.host: [line] for line in section.servers}
        old_name = max(originals, key=lambda name: (not originals[name][0].is_backup, originals[name][0].at))
        for line in originals[old_name]:
            address = host.node_ip6 if host.node_ip6 and ":" in line.host else host.address
            labels = {other.parts["label"] for other in (*section.servers, *self.added)}
            self.added.append(line.copy_for(host.name, address, old_name, labels))

    def delete(self, lines: Sequence[ServerLine]) -> None:
        """Delete ``lines``. The last ones are only disabled: nginx needs a server, and the next node their options."""
        kept = [line for line in self.section.servers if line not in lines and self.changed.get(line.at, line)]
        for line in lines:
            if kept or self.added:
                self.changed[line.at] = None
            elif not line.is_disabled:
                self.changed[line.at] = line.disabled()


def must_be_editable(section: ServerSection) -> None:
    """Raise StepError if scaler cannot keep the lines of ``section``."""
    section.program.must_be_reloadable(section.balancer)
    if not section.servers:
        raise StepError(
            f"{section} has no server line from which to copy the port and the options",
            hint=f"write the line of one worker into {section.path}, and reload {section.program.unit}",
        )
    for line in section.servers:
        if not line.has_own_line:
            raise StepError(
                f"{section}: scaler cannot edit line {line.at + 1} of {section.path}",
                hint="give each server a line of its own",
            )


def validate(ssh: Ssh, edits: Iterable[SectionEdit]) -> None:
    """Raise StepError if a load balancer refuses the file that it would get; nothing is changed."""
    for of_file in _by_file(edits):
        section = of_file[0].section
        host_files.validate(ssh, section.balancer, _text_change(of_file), section.program.check)


def write(ssh: Ssh, edits: Iterable[SectionEdit]) -> None:
    """Validate and replace each file, and bring the running load balancer to the same state."""
    for of_file in _by_file(edits):
        section = of_file[0].section
        program = section.program
        change = _text_change(of_file)
        reload = ["sh", "-ec", program.reload]
        if not program.socket:
            host_files.replace(ssh, section.balancer, change, check=program.check, reload=reload, unit=program.unit)
            continue
        actions: dict[str, str] = {}
        for edit in of_file:
            actions |= _actions(edit)
        host_files.send_text(
            ssh,
            section.balancer,
            "haproxy_servers.update",
            change,
            old_sha256=change.old_sha256,
            check=program.check,
            reload=reload,
            unit=program.unit,
            socket=program.socket,
            actions=actions,
            text_for_reload=_text_change([_for_reload(edit) for edit in of_file]).new,
        )


def _by_file(edits: Iterable[SectionEdit]) -> list[list[SectionEdit]]:
    """Return the edits of each file that changes."""
    by_file: dict[tuple[str, str], list[SectionEdit]] = {}
    changing = set()
    for edit in edits:
        file = edit.section.balancer.name, edit.section.path
        by_file.setdefault(file, []).append(edit)
        if edit.changed or edit.added:
            must_be_editable(edit.section)
            changing.add(file)
    return [of_file for file, of_file in by_file.items() if file in changing]


def _text_change(edits: Sequence[SectionEdit]) -> host_files.TextChange:
    section = edits[0].section
    changed: dict[int, ServerLine | None] = {}
    added: list[ServerLine] = []
    for edit in edits:
        changed |= edit.changed
        added += edit.added
    old = section.program.files[section.path]
    return host_files.TextChange(section.path, old, with_lines(old, changed, added))


def _held(section: ServerSection) -> list[ServerLine]:
    """Return the servers that get no connections now, and that a reload would put into service."""
    editable = [line for line in section.servers if line.has_own_line]
    return [line for line in editable if not line.is_disabled and not section.is_up(line)]


def _for_reload(edit: SectionEdit) -> SectionEdit:
    """Return ``edit`` with each server disabled that has not passed a health check."""
    changed: dict[int, ServerLine | None] = {line.at: line.disabled() for line in _held(edit.section)}
    changed |= {at: line.disabled() if line else None for at, line in edit.changed.items()}
    return SectionEdit(edit.section, changed, [line.disabled() for line in edit.added])


def _actions(edit: SectionEdit) -> dict[str, str]:
    """Return what a running HAProxy has to do with each server."""
    section = edit.section
    # With this option, maintenance would cut connections. But a server that drains still gets its sticky clients.
    cuts_connections = any("shutdown-sessions" in text for text in section.program.files.values())
    disable = "drain" if cuts_connections else "maint"
    actions = {line.runtime_name: "hold" for line in _held(section)}
    for line in section.servers:
        if new := edit.changed.get(line.at):
            actions[line.runtime_name] = disable if new.is_disabled else "enable"
        elif line.at in edit.changed:
            actions[line.runtime_name] = "delete"
    return actions | {line.runtime_name: disable if line.is_disabled else "add" for line in edit.added}
