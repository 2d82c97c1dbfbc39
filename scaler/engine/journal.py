"""Write a JSON Lines file per run: intent before and outcome after each step, on disk before the run continues."""

from __future__ import annotations

import contextlib
import errno
import fcntl
import io
import os
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO

import platformdirs

from scaler.clients.local.files import writing
from scaler.clients.local.scaler_process import JOB_VARIABLE
from scaler.engine.events import ANNOUNCED, Event
from scaler.engine.redacted_events import without_secrets
from scaler.errors import InputError, ScalerError
from scaler.host import disk
from scaler.migrations.journals import migrate_plan

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.journal_facts import Fact

# The journal format that this scaler writes and can resume.
VERSION = 1
STATE_VARIABLE = "SCALER_STATE_DIR"
_MB = 1024 * 1024
# Space for the events of one step: facts, and failures of many hosts with the logs of their units.
RESERVED_BYTES = 256 * 1024
# A larger journal is not read completely. Half of it is for the plan.
MAX_BYTES = 16 * _MB
_CANNOT_RESERVE_ERRNOS = {errno.ENODEV, errno.EINVAL, errno.EOPNOTSUPP, errno.ESPIPE}


def state_dir() -> Path:
    """Return where journals and locks are kept ($SCALER_STATE_DIR)."""
    return Path(os.environ.get(STATE_VARIABLE) or platformdirs.user_state_path("scaler"))


def make_writable_dir(directory: Path) -> Path:
    """Return a directory below the state directory, which is created if needed; raises InputError if that fails."""
    try:
        disk.make_directories(directory, 0o700)
        why = "" if os.access(directory, os.W_OK | os.X_OK) else os.strerror(errno.EACCES)
    except OSError as e:
        why = str(e.strerror)
    if why:
        raise InputError(
            f"cannot write to the state directory {directory}: {why}",
            hint=f"set {STATE_VARIABLE} to a directory in which journals and locks can be kept",
        )
    return directory


def runs_dir(cluster: str) -> Path:
    """Return where the journals of ``cluster`` are."""
    return state_dir() / cluster / "runs"


def copies_dir(cluster: str) -> Path:
    """Return the directory for the journals that were downloaded from ``cluster``, where machines share them."""
    return state_dir() / cluster / "shared"


def journal_paths(cluster: str) -> list[Path]:
    """Return the journals of this machine and the copies of others, sorted by the names of their runs."""
    paths = (*runs_dir(cluster).glob("*.jsonl"), *copies_dir(cluster).glob("*.jsonl"))
    return sorted(paths, key=lambda path: path.name)


def run_names(cluster: str) -> set[str]:
    """Return the names of the runs whose journal this machine has written."""
    return {path.stem for path in runs_dir(cluster).glob("*.jsonl")}


class Reader:
    """Read the events of a journal one by one; afterwards ``problem`` is the reason if some could not be read.

    Of a journal above the limit, only the first and the last event are read: they have its plan and its result.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        # Why the journal cannot be read completely; set while its events are read.
        self.problem = ""

    def __iter__(self) -> Iterator[Event]:
        """Yield the events; an invalid line sets ``problem``, except for a last line that a crash has cut off."""
        try:
            with self._path.open("rb") as file:
                content = self._read_content(file)
        except OSError as e:
            self.problem = f"{self._path} cannot be read: {e.strerror}"
            return
        lines = io.BytesIO(content)
        for number, line in enumerate(lines, 1):
            if event := _parse_event(line):
                yield event
                continue
            is_last = lines.tell() >= len(content)
            # The first line has the plan, so its loss is always a problem.
            is_first = number == 1
            has_closing_brace = line.rstrip().endswith(b"}")
            is_cut_off = is_last and not is_first and not has_closing_brace
            if not is_cut_off and not self.problem:
                self.problem = f"{self._path}: line {number} is not understood"

    def _read_content(self, file: BinaryIO) -> bytes:
        """Return the journal without the NUL bytes of its reserved space.

        Of a journal above the limit, return only the first and the last line, and set ``problem``.
        """
        size = os.fstat(file.fileno()).st_size
        if size <= MAX_BYTES:
            return file.read(MAX_BYTES).rstrip(b"\0")
        self.problem = f"{self._path} is larger than {MAX_BYTES // _MB} MB, the limit for a journal"
        # The first line has the plan, which may take up to half of the limit.
        first_line = file.readline(MAX_BYTES // 2).rstrip(b"\n")
        # The tail covers the reserved space and the events before it.
        tail_bytes = 2 * RESERVED_BYTES
        file.seek(size - tail_bytes)
        tail = file.read(tail_bytes).rstrip(b"\0\n")
        last_line = tail.rpartition(b"\n")[2]
        return first_line + b"\n" + last_line


def _parse_event(line: bytes) -> Event | None:
    """Return the event in ``line``; None if the line is invalid, or if its time has no zone."""
    try:
        event = Event.model_validate_json(line.decode(errors="replace"))
    except ValueError:
        return None
    if event.kind == "run-started":
        event = event.model_copy(update={"data": migrate_plan(event.data)})
    return event if event.at.tzinfo else None


def facts_in(path: Path) -> list[Fact]:
    """Return the facts that the steps of one run recorded."""
    return [fact for event in Reader(path) if (fact := event.fact)]


def read_facts(cluster: str) -> Iterator[Fact]:
    """Yield the facts that the steps of all runs on ``cluster`` recorded, oldest run first."""
    for path in journal_paths(cluster):
        yield from facts_in(path)


def is_open(path: Path) -> bool:
    """Return whether a running process has locked ``path``: a journal that it writes, or a lock file."""
    try:
        with path.open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError as e:
        # The writer holds an exclusive lock on the file for as long as it runs.
        return isinstance(e, BlockingIOError)
    return False


def _refuse_oversized_plan(plan_line: bytes) -> None:
    """Raise InputError if the line with the plan takes more than half of a journal's maximum size."""
    plan_limit = MAX_BYTES // 2
    if len(plan_line) > plan_limit:
        raise InputError(
            f"the plan is too large for a journal: {len(plan_line) // _MB} MB, the limit is {plan_limit // _MB} MB",
            hint="change fewer hosts at a time; nothing was changed",
        )


class Journal:
    """Write the events to ``<state>/<cluster>/runs/<run>.jsonl`` (mode 0600), and flush each line to the disk.

    Before each step, disk space for its events is reserved. If the disk is full, the run therefore stops before a step
    and never between a change and its record. The file is locked while it is open; the lock ends with the process.
    ``operator`` is USER@HOST, which becomes the message of the first event. ``recorded`` has the events on the disk.
    """

    def __init__(self, cluster: str, run: str, operator: str = "") -> None:
        self._operator = operator
        self.recorded: list[Event] = []
        # No run may start without the cluster's lock file, so its directory must be writable too.
        make_writable_dir(state_dir() / cluster)
        self.path = make_writable_dir(runs_dir(cluster)) / f"{run}.jsonl"
        self._descriptor = os.open(self.path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        self._written_bytes = 0
        # This lock tells readers that the run is still in progress.
        fcntl.flock(self._descriptor, fcntl.LOCK_EX)
        with writing(self.path):
            disk.flush_parent(self.path)

    def on_event(self, event: Event) -> None:
        """Write one event; notices and passing progress messages are not written."""
        if event.kind in {"step-progress", "notice"} and ANNOUNCED not in event.data:
            return
        if event.kind == "run-started":
            event = self._with_job_and_operator(event)
        event = without_secrets(event)
        line = event.model_dump_json(exclude_defaults=True).encode() + b"\n"
        if event.kind == "run-started":
            _refuse_oversized_plan(line)
        try:
            if event.kind in {"run-started", "step-intent", "undo-intent"}:
                self._reserve_disk_space()
            self._append(line)
            self.recorded.append(event)
        except OSError as e:
            # Rewind to the end of the last complete line: half a line would make the rest of the journal unreadable.
            with contextlib.suppress(OSError):
                os.lseek(self._descriptor, self._written_bytes, os.SEEK_SET)
            raise ScalerError(
                f"the journal {self.path} cannot be written: {e.strerror}",
                hint="the run stops before its next step; free some space or repair the disk, "
                "then run the same command again",
            ) from e

    def _append(self, line: bytes) -> None:
        """Write ``line`` and flush it to the disk; only then does it count in the journal's length."""
        unwritten = line
        while unwritten:
            count = os.write(self._descriptor, unwritten)
            unwritten = unwritten[count:]
        os.fsync(self._descriptor)
        self._written_bytes += len(line)

    def _with_job_and_operator(self, first_event: Event) -> Event:
        """Return a copy of the event that names the scheduled job, if any, and has the operator in ``message``."""
        job = os.environ.get(JOB_VARIABLE, "")
        return first_event.model_copy(update={"job": job, "message": self._operator})

    def _reserve_disk_space(self) -> None:
        """Reserve disk space for the events of the next step; raises OSError if the disk is full."""
        try:
            os.posix_fallocate(self._descriptor, self._written_bytes, RESERVED_BYTES)
        except OSError as e:
            # If the filesystem cannot reserve space, a full disk causes an error when a line is written.
            if e.errno not in _CANNOT_RESERVE_ERRNOS:
                raise

    def close(self) -> None:
        """Release the unused reserved space and close the file; delete the file of a run that did not start."""
        with contextlib.suppress(OSError):
            os.ftruncate(self._descriptor, self._written_bytes)
        if not self._written_bytes:
            with contextlib.suppress(OSError):
                self.path.unlink()
        os.close(self._descriptor)
