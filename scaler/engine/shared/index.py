"""Remember on this machine what the cluster has said about the journals that it stores."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Literal

from pydantic import AwareDatetime, ConfigDict, Field

from scaler.clients.local.files import write_atomically
from scaler.engine.journal import copies_dir
from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping


class IndexEntry(Value):
    """Describe one run; ``order`` is its place among the others, whatever the clock of its machine said.

    ``version`` is that of the Secret from which the copy here was made, ``problem`` the reason if that is no valid
    journal. An ``unsent`` run of this machine has no Secret yet. A ``settled`` run is finished, although the run that
    finished it is no longer known. A ``pruned`` one was deleted on this machine.
    """

    model_config = ConfigDict(extra="ignore")

    order: AwareDatetime
    version: str = ""
    problem: str = ""
    running: bool = False
    unsent: bool = False
    settled: bool = False
    pruned: bool = False


class _Index(Value):
    version: Literal[1]
    runs: dict[str, IndexEntry] = Field(default={})


def read(cluster: str) -> dict[str, IndexEntry]:
    """Return the entries by run; none if the file is missing or damaged, since the next download writes it again."""
    with suppress(OSError, ValueError):
        content = (copies_dir(cluster) / "index.json").read_bytes()
        return _Index.model_validate_json(content).runs
    return {}


def write(cluster: str, entries: Mapping[str, IndexEntry]) -> None:
    """Replace the index file with ``entries``; raises OSError if the file cannot be written."""
    content = _Index(version=1, runs=dict(entries)).model_dump_json(exclude_defaults=True).encode()
    copies_dir(cluster).mkdir(mode=0o700, exist_ok=True)
    write_atomically(copies_dir(cluster) / "index.json", content, mode=0o600)


def forget(cluster: str, runs: Collection[str]) -> None:
    """Delete the copies of pruned ``runs``, and record that they are not to be downloaded again without need."""
    for run in runs:
        (copies_dir(cluster) / f"{run}.jsonl").unlink(missing_ok=True)
    entries = read(cluster)
    pruned = {run: IndexEntry(order=entries[run].order, pruned=True) for run in runs if run in entries}
    if pruned:
        # On a disk that is still full, the only cost is a needless download.
        with suppress(OSError):
            write(cluster, entries | pruned)
