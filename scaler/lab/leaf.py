"""A leaf directory of the store: the files of one component's version for one architecture, and their digests."""

from __future__ import annotations

import shutil
from contextlib import contextmanager
from pathlib import Path
from tempfile import mkdtemp
from typing import TYPE_CHECKING

from scaler.clients.local.files import sha256

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping

SUMS = "SHA256SUMS"


def sums(files: Mapping[str, str]) -> str:
    """Return digests in the format of sha256sum, so that ``sha256sum --check`` can read them."""
    return "".join(f"{digest}  {name}\n" for name, digest in sorted(files.items()))


def is_complete(leaf: Path, names: Collection[str] = ()) -> bool:
    """Return whether a leaf has its digests, every file that they name, and at least the files in ``names``."""
    try:
        listed = {line.split("  ", 1)[1] for line in (leaf / SUMS).read_text().splitlines()}
    except FileNotFoundError, NotADirectoryError, IndexError:
        return False
    return listed >= set(names) and all((leaf / name).is_file() for name in listed)


def put(source: Path, directory: Path) -> None:
    """Copy a program into a directory, executable by all users."""
    shutil.copyfile(source, directory / source.name)
    (directory / source.name).chmod(0o755)


@contextmanager
def publish(leaf: Path) -> Iterator[Path]:
    """Yield a directory to fill.

    At the end it gets its digests and becomes the leaf in one rename. After an error it is removed.
    """
    leaf.parent.mkdir(parents=True, exist_ok=True)
    for left in leaf.parent.glob(f".{leaf.name}.*"):
        shutil.rmtree(left, ignore_errors=True)  # of a run that was killed
    fresh = Path(mkdtemp(dir=leaf.parent, prefix=f".{leaf.name}."))
    try:
        yield fresh
        (fresh / SUMS).write_text(sums({path.name: sha256(path) for path in fresh.iterdir()}))
        fresh.chmod(0o755)
        shutil.rmtree(leaf, ignore_errors=True)  # an incomplete one of an earlier run
        fresh.rename(leaf)
    finally:
        shutil.rmtree(fresh, ignore_errors=True)
