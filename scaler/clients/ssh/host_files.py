"""Read and write files on a host; a text is replaced only if nobody else has changed it since it was read."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.ssh import host_script
from scaler.errors import StepError
from scaler.host.unit_paths import is_unit_file
from scaler.model import setting_lines
from scaler.model.base import Value
from scaler.model.logs import cause

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host


_RELOAD_SYSTEMD = ("systemctl", "daemon-reload")
RELOAD_KEEPALIVED = ("systemctl", "try-reload-or-restart", "keepalived")


class _Content(Value):
    text: str


class UnitSetting(NamedTuple):
    """A flag with its value, and the environment variable that may stand for it."""

    flag: str
    value: str
    variable: str = ""


class TextChange(NamedTuple):
    """A file with its old and its new text, as Latin-1."""

    path: str
    old: str
    new: str

    @property
    def old_sha256(self) -> str:
        """The digest by which the host notices that somebody else has changed the file."""
        return hashlib.sha256(self.old.encode("latin-1")).hexdigest()


def read(ssh: Ssh, host: Host, path: str) -> str:
    """Return a file as Latin-1; empty if it does not exist."""
    failed = f"{path} cannot be read"
    result = host_script.run(ssh, host, "paths.read_text", {"path": path})
    if result.status != 0:
        raise StepError(f"{failed}: {host_script.cause(result)}")
    return host_script.parse(host, result, _Content, failed=failed).text


def save(ssh: Ssh, host: Host, path: str, copy: str) -> None:
    """Copy a file to a directory that only root can read."""
    failed = f"{path} cannot be copied to {copy}"
    host_script.must_change(ssh, host, "configuration.save", {"path": path, "copy": copy}, failed=failed)


def validate(ssh: Ssh, host: Host, change: TextChange, check: Sequence[str]) -> None:
    """Raise StepError if the command ``check`` refuses the new text; the file stays as it is."""
    send_text(ssh, host, "configuration.validate", change, check=check)


def replace(
    ssh: Ssh, host: Host, change: TextChange, *, check: Sequence[str] = (), reload: Sequence[str] = (), unit: str = ""
) -> None:
    """Validate with the command ``check``, replace the file atomically, and run the command ``reload``.

    With ``unit``, that load balancer must run with the new file afterwards.
    Owner and mode stay. Raises StepError, with the old file in place.
    """
    send_text(
        ssh, host, "configuration.replace", change, old_sha256=change.old_sha256, check=check, reload=reload, unit=unit
    )


def replace_for_service(ssh: Ssh, host: Host, change: TextChange) -> None:
    """Replace a file that a service gets at its next start; only a unit's file needs a reload of systemd."""
    replace(ssh, host, change, reload=_RELOAD_SYSTEMD if is_unit_file(change.path) else ())


def send_text(ssh: Ssh, host: Host, operation: str, change: TextChange, **options: object) -> None:
    """Call an ``operation`` that takes the path and the new text; raises StepError with the cause."""
    failed = f"{change.path} stays as it was"
    request = {"path": change.path, "text": change.new, **options}
    result = host_script.must_change(ssh, host, operation, request, failed=failed)
    if error := host_script.parse(host, result, host_script.ErrorReport, failed=failed).error:
        # Unlike in a log, the first error is the cause.
        backwards = "\n".join(reversed(error.splitlines()))
        raise StepError(f"{failed}: {cause(backwards)}")


def setting_changes(ssh: Ssh, host: Host, paths: Iterable[str], setting: UnitSetting) -> list[TextChange]:
    """Return the change of each of a component's files that has ``setting``, also if it has that value already."""
    texts = {path: read(ssh, host, path) for path in paths}
    return [TextChange(path, texts[path], new) for path, new in setting_lines.with_changes(texts, *setting).items()]


def write_setting(ssh: Ssh, host: Host, paths: Iterable[str], setting: UnitSetting) -> None:
    """Change ``setting`` in those of a component's files that have it, without a restart."""
    for change in setting_changes(ssh, host, paths, setting):
        if change.new != change.old:
            replace_for_service(ssh, host, change)
