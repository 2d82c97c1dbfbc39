"""Read and write files on a host; a text is replaced only if nobody else has changed it since it was read."""

from __future__ import annotations

import base64
import hashlib
from typing import TYPE_CHECKING, NamedTuple

from scaler.errors import StepError
from scaler.model import setting_lines
from scaler.model.logs import cause

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Host

# The program that validates sees the new text at the file's own path, in a mount namespace of its own. nginx
# logs a warning if it may open fewer files than it has connections. If scaler_bundle wrote the old text, the new one
# does not count as changed by hand either.
_REPLACE = r"""
trap '' HUP
file=$(realpath "$1") old=$2 wanted=$3 after=$4 records=/var/lib/scaler/written; shift 4
new=$(mktemp "${file%/*}/.scaler.XXXXXX"); trap 'rm -f "$new" "$new.old"' EXIT
cp -a "$file" "$new"; base64 -d > "$new"
[ "$(sha256sum < "$new")" = "$wanted  -" ] || { echo "the new text did not arrive whole"; exit 1; }
ulimit -n "$(ulimit -Hn)" 2> /dev/null || true
[ $# = 0 ] || unshare --mount sh -ec 'mount --bind "$0" "$1"; shift; exec "$@"' "$new" "$file" "$@"
[ -n "$after" ] || exit 0
case $(sha256sum < "$file") in "$old"* | "$wanted"*) ;; *) echo "somebody else has just changed it"; exit 1 ;; esac
sync "$new"; ln "$file" "$new.old"; mv "$new" "$file"
sh -ec "$after" || { mv "$new.old" "$file"; exit 1; }
[ ! -f "$records" ] || sed -i "s/\"sha256\": \"$old\"/\"sha256\": \"$wanted\"/" "$records"
"""


class UnitSetting(NamedTuple):
    """A flag with its value, and the environment variable that may stand for it."""

    flag: str
    value: str
    variable: str = ""


class FileChange(NamedTuple):
    """A file with its old and its new text, as Latin-1."""

    path: str
    old: str
    new: str


def read(ssh: Ssh, host: Host, path: str) -> str:
    """Return a file as Latin-1; empty if it does not exist."""
    result = ssh.run(host, ["sh", "-c", '[ ! -e "$0" ] || base64 "$0"', path])
    if result.status != 0:
        raise StepError(f"{path} cannot be read: {result.err.strip()}")
    return base64.b64decode(result.out).decode("latin-1")


def save(ssh: Ssh, host: Host, path: str, copy: str) -> None:
    """Copy a file to a directory that only root can read."""
    line = 'mkdir -p "${1%/*}"; chmod 700 "${1%/*}"; cp "$0" "$1.new"; mv "$1.new" "$1"'
    result = ssh.run(host, ["sh", "-ec", line, path, copy])
    if result.status != 0:
        raise StepError(f"{path} cannot be copied to {copy}: {result.err.strip()}")


def replace(ssh: Ssh, host: Host, change: FileChange, *, check: Sequence[str] = (), then: str) -> None:
    """Validate with ``check``, replace the file atomically, and run the shell line ``then``; without it only validate.

    Owner and mode stay. Raises StepError, with the old file in place.
    """
    old, new = change.old.encode("latin-1"), change.new.encode("latin-1")
    digests = [hashlib.sha256(each).hexdigest() for each in (old, new)]
    argv = ["sh", "-ec", _REPLACE, "replace", change.path, *digests, then, *check]
    result = ssh.run(host, argv, stdin=base64.b64encode(new).decode())
    if result.status != 0:
        backwards = "\n".join(reversed(f"{result.out}\n{result.err}".splitlines()))
        raise StepError(f"{change.path} stays as it was: {cause(backwards)}")


def setting_changes(ssh: Ssh, host: Host, paths: Iterable[str], setting: UnitSetting) -> list[FileChange]:
    """Return the change of each of a component's files that has ``setting``, also if it has that value already."""
    texts = {path: read(ssh, host, path) for path in paths}
    return [FileChange(path, texts[path], new) for path, new in setting_lines.with_changes(texts, *setting).items()]


def write_setting(ssh: Ssh, host: Host, paths: Iterable[str], setting: UnitSetting) -> None:
    """Change ``setting`` in those of a component's files that have it, without a restart."""
    for change in setting_changes(ssh, host, paths, setting):
        if change.new != change.old:
            replace(ssh, host, change, then="systemctl daemon-reload")
