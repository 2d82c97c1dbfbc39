"""Write and read the archive of ``scaler offline``: a plain tar file with an index, and then files of the store.

tarfile encodes and decodes the headers. Its own reader is not used: that takes a damaged header for the end of the
archive, and loads extended headers of any size.
"""

from __future__ import annotations

import hashlib
import json
import re
import tarfile
import zlib
from typing import TYPE_CHECKING, Annotated, Literal

from pydantic import Field, ValidationError

from scaler.clients.local.files import BLOCK
from scaler.errors import InputError, IntegrityError
from scaler.model.base import Value
from scaler.model.names import matches

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping
    from io import BufferedIOBase
    from pathlib import Path

INDEX = "scaler-offline.json"
VERSION = 1
MAX_FILES = 900  # An import has all of them open.
_MAX_INDEX_BYTES = 1 << 20
_UNPACK = "if it was packed for the transfer, like with xz, zip or tar, unpack it first; otherwise "
_END = bytes(2 * tarfile.BLOCKSIZE)
_STORE_PATH = re.compile(r"[-a-z0-9]+/v[-+.\w]+/linux-[a-z0-9]+/\w[-.\w]*", re.ASCII)


class ArchivedFile(Value):
    """One file in the archive."""

    sha256: str = Field(pattern=r"^[0-9a-f]{64}$")
    size: int = Field(ge=0, lt=1 << 50, strict=True)


class _Index(Value):
    version: Literal[1]
    files: dict[Annotated[str, matches(_STORE_PATH, "a path in the store")], ArchivedFile] = Field(max_length=MAX_FILES)


def pack(files: Mapping[str, Path], digests: Mapping[str, str]) -> Iterator[bytes]:
    """Yield the archive of ``files``, which are given by their paths in the store. Equal files give equal bytes."""
    entries = {path: ArchivedFile(sha256=digests[path], size=files[path].stat().st_size) for path in sorted(files)}
    try:
        index = _Index(version=1, files=entries).model_dump_json().encode()
    except ValidationError as e:
        raise InputError(f"the archive cannot have these files: {_first_problem(e)}") from e
    yield from _member(INDEX, len(index), [index])
    for path, entry in entries.items():
        yield from _member(path, entry.size, _blocks_of(files[path]))
    yield _END


def _blocks_of(path: Path) -> Iterator[bytes]:
    with path.open("rb") as file:
        while block := file.read(BLOCK):
            yield block


def _member(name: str, size: int, content: Iterable[bytes]) -> Iterator[bytes]:
    header = tarfile.TarInfo(name)
    header.size = size
    yield header.tobuf(tarfile.GNU_FORMAT)
    yield from content
    yield bytes(-size % tarfile.BLOCKSIZE)


def _first_problem(error: ValidationError) -> str:
    problem = error.errors()[0]
    place = ".".join(map(str, problem["loc"]))
    return f"{place[:200]!r}: {problem['msg'][:200]!r}"


class ArchiveReader:
    """Read an archive once, from its start to its end. Every fault raises IntegrityError.

    ``entries`` is its index. Nothing is verified until ``blocks`` has ended without an error.
    """

    def __init__(self, stream: BufferedIOBase, name: str) -> None:
        self._stream = stream
        self._name = name
        self._digest = hashlib.sha256()
        self.entries = self._read_index()

    @property
    def sha256(self) -> str:
        """The digest of all bytes that were read."""
        return self._digest.hexdigest()

    def blocks(self) -> Iterator[tuple[str, bytes]]:
        """Yield the content of all files in blocks, each with the path of its file."""
        missing = dict(self.entries)
        while header := self._read_header():
            entry = missing.pop(header.name, None)
            if entry is None:
                why = "is in it twice" if header.name in self.entries else "is not in its index"
                raise self._refusal(f"{header.name!r} {why}")
            if header.size != entry.size:
                raise self._refusal(f"{header.name} has {header.size} bytes, expected {entry.size}")
            digest = hashlib.sha256()
            for block in self._read_content(header.size):
                digest.update(block)
                yield header.name, block
            if digest.hexdigest() != entry.sha256:
                raise self._refusal(f"{header.name} has SHA-256 {digest.hexdigest()}, expected {entry.sha256}")
        if missing:
            raise self._refusal(f"it lacks {next(iter(missing))}")
        self._must_be_zeros(self._read(tarfile.BLOCKSIZE))
        while rest := self._read_at_most(BLOCK):
            self._must_be_zeros(rest)

    def _read_index(self) -> dict[str, ArchivedFile]:
        header = self._read_header()
        if header is None or header.name != INDEX:
            raise self._refusal(f"it does not begin with {INDEX}, so it is not an archive of an export", _UNPACK)
        if not 0 <= header.size <= _MAX_INDEX_BYTES:
            raise self._refusal("its index is larger than 1 MiB")
        try:
            document = json.loads(b"".join(self._read_content(header.size)))
        except (ValueError, RecursionError) as e:
            raise self._refusal("its index is not JSON") from e
        version = document.get("version") if isinstance(document, dict) else None
        if isinstance(version, int) and version > VERSION:
            raise IntegrityError(
                f"{self._name} has format {version}, and this scaler reads only format {VERSION}",
                hint="install the version of scaler that exported it; nothing was changed",
            )
        try:
            return _Index.model_validate(document).files
        except ValidationError as e:
            raise self._refusal(f"its index is not valid: {_first_problem(e)}") from e

    def _read_header(self, long_name: str = "") -> tarfile.TarInfo | None:
        """Return the header of the next file, or None at the end of the archive."""
        block = self._read(tarfile.BLOCKSIZE)
        if not any(block):
            return None
        try:
            header = tarfile.TarInfo.frombuf(block, "utf-8", "replace")
        except tarfile.HeaderError as e:
            raise self._refusal("it is damaged, compressed, or not a tar file", _UNPACK) from e
        if header.type == tarfile.GNUTYPE_LONGNAME and 0 < header.size <= tarfile.BLOCKSIZE and not long_name:
            return self._read_header(b"".join(self._read_content(header.size)).decode(errors="replace"))
        header.name = long_name.removesuffix("\0") or header.name
        if header.type != tarfile.REGTYPE:
            raise self._refusal(f"{header.name!r} is not a regular file")
        return header

    def _read_content(self, size: int) -> Iterator[bytes]:
        for offset in range(0, size, BLOCK):
            yield self._read(min(BLOCK, size - offset))
        self._must_be_zeros(self._read(-size % tarfile.BLOCKSIZE))

    def _read(self, size: int) -> bytes:
        block = self._read_at_most(size)
        if len(block) < size:
            raise self._refusal("it is truncated")
        return block

    def _read_at_most(self, size: int) -> bytes:
        try:
            block = self._stream.read(size)
        except (OSError, EOFError, zlib.error) as e:
            raise self._refusal(f"it cannot be read: {e}") from e
        self._digest.update(block)
        return block

    def _must_be_zeros(self, padding: bytes) -> None:
        if any(padding):
            raise self._refusal("it has data outside its files")

    def _refusal(self, reason: str, advice: str = "") -> IntegrityError:
        hint = f"{advice}copy it again from the machine that exported it; nothing was changed"
        return IntegrityError(f"{self._name} is refused: {reason}", hint=hint)
