"""Replace the text of a configuration file, whoever wrote it. Texts are Latin-1, so every byte is kept."""

import contextlib
import os
import resource
import signal
from typing import List

from scaler.host import disk
from scaler.host.change import files, written
from scaler.host.change.reloads import run_or_restore
from scaler.host.common import RECORDS, Json, digest
from scaler.host.programs import error_of, printable, run, use_locale_of_login

_BIND_AND_RUN = 'mount --bind "$0" "$1"; shift; exec "$@"'


def validate(path: str, text: str, check: List[str]) -> Json:
    """Return the ``error`` that the command ``check`` reports for ``text``; the file stays as it is."""
    _set_up_process()
    if not disk.is_replaceable(path):
        return {"error": "it is immutable (see lsattr), or mounted read-only"}
    with files.StagedFile(os.path.realpath(path)) as new:
        new.fill([text.encode("latin-1")], like=new.path)
        return {"error": _run_check(new, check)}


def replace(
    path: str, old_sha256: str, text: str, check: List[str], reload: List[str], records: str = RECORDS, unit: str = ""
) -> Json:
    """Validate ``text``, replace the file, and run the command ``reload``; after an ``error`` the old file is there.

    With ``unit``, that load balancer must run with the new file afterwards.
    """
    _set_up_process()
    path = os.path.realpath(path)
    with files.StagedFile(path) as new:
        new_sha256 = new.fill([text.encode("latin-1")], like=path)
        error = _run_check(new, check)
        if error:
            return {"error": error}
        # A repeated operation finds the new text.
        if digest(path) not in (old_sha256, new_sha256):
            return {"error": "somebody else has just changed it"}
        error = _commit_and_reload(new, reload, unit)
    if not error:
        written.replace_digest(path, old_sha256, new_sha256, records)
    return {"error": error}


def save(path: str, copy: str) -> None:
    """Copy a file to a directory that only root can read."""
    disk.make_directories(os.path.dirname(copy), 0o700)
    os.chmod(os.path.dirname(copy), 0o700)
    files.write(copy, b"".join(files.blocks_of(path)))


def _set_up_process() -> None:
    # A lost connection must not end the operation between the rename and the reload.
    signal.signal(signal.SIGHUP, signal.SIG_IGN)
    use_locale_of_login()
    # nginx logs a warning if it may open fewer files than it has connections.
    with contextlib.suppress(OSError, ValueError):
        _, limit = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))


def _run_check(new: files.StagedFile, check: List[str]) -> str:
    """Run ``check`` in a mount namespace in which the new text is at the file's own path; return its error."""
    if not check:
        return ""
    return _output_if_failed(["unshare", "--mount", "sh", "-ec", _BIND_AND_RUN, new.temporary, new.path, *check])


def _commit_and_reload(new: files.StagedFile, reload: List[str], unit: str) -> str:
    """Put the new file in place; if ``reload`` fails, restore the old file and return the error."""
    with files.StagedFile(new.path) as old:
        old.make_hard_link(new.path)
        new.commit()
        if not reload:
            return ""
        if unit:
            return run_or_restore(unit, lambda: _output_if_failed(reload), old.commit)
        error = _output_if_failed(reload)
        if error:
            old.commit()
    return error


def _output_if_failed(argv: List[str]) -> str:
    done = run(argv)
    if done.returncode == 0:
        return ""
    return printable(done.stdout + "\n" + done.stderr).strip() or error_of(done)
