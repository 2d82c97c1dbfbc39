"""Verify an archive of ``scaler offline export``, and add its files to the store and its digests to the manifest.

The files have no names until the whole archive is verified. No file of the store is ever replaced, and the manifest is
written last, so other commands can run meanwhile.
"""

from __future__ import annotations

import gzip
import re
import resource
import shlex
import shutil
from contextlib import ExitStack, suppress
from tempfile import TemporaryFile
from typing import IO, TYPE_CHECKING, NamedTuple

from scaler.clients.local.files import BLOCK, locked_directory, new_file, sha256
from scaler.clients.local.offline_archive import ArchiveReader
from scaler.clients.local.store import CACHE_VARIABLE, Store, add_digests
from scaler.clients.meter import Meter
from scaler.errors import InputError, IntegrityError
from scaler.host import disk
from scaler.model import imported_images
from scaler.offline.needs import pinned_digests

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from pathlib import Path

    from scaler.clients.local.offline_archive import ArchivedFile
    from scaler.model.inventory import Settings

_GZIP = b"\x1f\x8b"
_UNCHANGED = "; nothing was changed"


class Imported(NamedTuple):
    """The paths that were ``added`` to the ``store`` or ``present`` in it, and those whose digests were ``pinned``."""

    sha256: str
    store: Path
    added: list[str]
    present: list[str]
    pinned: list[str]


def import_archive(settings: Settings, source: Path, expected: str | None, progress: Callable[[str], None]) -> Imported:
    """Import the archive ``source``, which must have the SHA-256 ``expected`` if that is given."""
    if expected is not None and not re.fullmatch(r"[0-9a-fA-F]{64}", expected):
        raise InputError(f"--sha256 {expected}: not 64 hexadecimal digits", hint="give the digest that export printed")
    try:
        stream = source.open("rb")
    except OSError as e:
        raise InputError(f"{source}: {e.strerror}", hint="name the file that the export wrote") from e
    root = Store(settings).root.absolute()
    try:
        with stream, ExitStack() as open_files:
            progress(f"verifying {source}")
            content = gzip.GzipFile(fileobj=stream) if stream.peek().startswith(_GZIP) else stream
            reader = ArchiveReader(content, str(source))
            staged = _stage(reader, root, open_files, Meter(source.name, progress))
            if expected and reader.sha256 != expected.lower():
                raise IntegrityError(
                    f"{source} has SHA-256 {reader.sha256}, expected {expected}",
                    hint=f"copy it again from the machine that exported it{_UNCHANGED}",
                )
            with locked_directory(_existing_directory(settings.binaries_manifest.absolute())):
                digests = _new_digests(settings, reader.entries)
                present = _present_files(root, reader.entries)
                added = {path: file for path, file in staged.items() if path not in present}
                _commit(root, added, settings.binaries_manifest, digests)
    except OSError as e:
        hint = f"check its permissions and its free space{_UNCHANGED}"
        raise InputError(f"the store {root} cannot be written: {e.strerror or e}", hint=hint) from e
    return Imported(reader.sha256, root, list(added), present, list(digests))


def _existing_directory(path: Path) -> Path:
    return next(directory for directory in (path, *path.parents) if directory.is_dir())


def _stage(reader: ArchiveReader, root: Path, open_files: ExitStack, meter: Meter) -> dict[str, IO[bytes]]:
    """Verify the whole archive; return the files that the store lacks, which have no names yet."""
    directory = _existing_directory(root)
    lacking = [path for path in reader.entries if not (root / path).exists()]
    sizes = [reader.entries[path].size for path in lacking]
    # Each file exists twice while it is copied into the store.
    size = sum(sizes) + max(sizes, default=0)
    free = shutil.disk_usage(directory).free
    if size > free:
        raise InputError(
            f"{directory} has {free >> 20} MiB free, and the import needs {(size >> 20) + 1} MiB",
            hint=f"make room there, or move the store with {CACHE_VARIABLE} or the variable binaries{_UNCHANGED}",
        )
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    staged: dict[str, IO[bytes]] = {}
    for path in lacking:
        staged[path] = open_files.enter_context(TemporaryFile(dir=directory))  # noqa: SIM115 - the caller closes it
    meter.expect(sum(entry.size for entry in reader.entries.values()))
    for path, block in reader.blocks():
        if path in staged:
            staged[path].write(block)
        meter.add(len(block))
    return staged


def _new_digests(settings: Settings, entries: Mapping[str, ArchivedFile]) -> dict[str, str]:
    """Return the digests that the manifest lacks; refuse a file or an image that it has with another digest."""
    pinned = pinned_digests(settings)
    differing = [path for path, entry in entries.items() if pinned.get(path, entry.sha256) != entry.sha256]
    known_images = imported_images.among(pinned)
    for path in entries:
        for name, image in imported_images.among([path]).items():
            if known_images.setdefault(name, image) != image:
                differing.append(image.file_name)
    if differing:
        raise IntegrityError(
            f"{settings.binaries_manifest} has other digests than the archive for {', '.join(sorted(set(differing)))}",
            hint=f"export again with a copy of that file; or, to trust the archive, delete those lines{_UNCHANGED}",
        )
    return {path: entry.sha256 for path, entry in entries.items() if path not in pinned}


def _present_files(root: Path, entries: Mapping[str, ArchivedFile]) -> list[str]:
    """Return the paths that the store has already; refuse one with another content."""
    present = [path for path in entries if (root / path).exists()]
    if differing := [str(root / path) for path in present if sha256(root / path) != entries[path].sha256]:
        raise IntegrityError(
            f"the store has other content than the archive in {', '.join(differing)}{_UNCHANGED}",
            hint=f"if no other cluster needs that content, import again after: rm {shlex.join(differing)}",
        )
    return present


def _commit(root: Path, files: Mapping[str, IO[bytes]], manifest: Path, digests: Mapping[str, str]) -> None:
    """Copy ``files`` into the store, and add ``digests`` to the manifest; undo that after an error."""
    with ExitStack() as undo:
        for path, file in files.items():
            target = root / path
            for directory in reversed(target.parents):
                if not directory.is_dir():
                    disk.make_directories(directory)
                    undo.callback(_remove_if_empty, directory)
            undo.callback(target.unlink, missing_ok=True)
            # Closing the file frees its space for the next copy.
            with file, new_file(target, 0o644 if target.suffix == ".tar" else 0o755) as copy:
                file.seek(0)
                shutil.copyfileobj(file, copy, BLOCK)
        if digests:
            add_digests(manifest, digests)
        undo.pop_all()


def _remove_if_empty(directory: Path) -> None:
    with suppress(OSError):
        directory.rmdir()
