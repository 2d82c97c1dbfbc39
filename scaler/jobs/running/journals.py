"""Read a cluster's journals for a job, which consults them before and after each of its commands."""

from __future__ import annotations

from contextlib import suppress

from scaler.clients import pins
from scaler.engine import history
from scaler.engine.journal import is_open, journal_paths
from scaler.engine.shared import index


class JournalCache:
    """The history of a cluster, which is parsed again only after a change."""

    def __init__(self, cluster: str) -> None:
        self._cluster = cluster
        self._history = history.History([])
        self._parsed_version: object = None

    def read(self) -> history.History:
        """Return the present runs of the cluster."""
        # The version is taken first, so that a journal that grows while it is parsed is parsed again next time.
        version = self._version()
        if version != self._parsed_version:
            self._history = history.History(history.runs(self._cluster))
            self._parsed_version = version
        return self._history

    def _version(self) -> object:
        """Return a value that changes whenever the result of ``history.runs`` may change."""
        journals = {}
        for path in journal_paths(self._cluster):
            # Another process may prune journals meanwhile.
            with suppress(OSError):
                status = path.stat()
                journals[path] = (status.st_size, status.st_mtime_ns, is_open(path))
        return journals, index.read(self._cluster), pins.identities()
