"""Run the clients of the site's API and DNS, and report their counts."""

from __future__ import annotations

import json
import subprocess
import sys
from contextlib import contextmanager
from typing import TYPE_CHECKING

from tests.lab.site.api import clients

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

ROW = "{:<22}{:>9}{:>8}{:>10}  {}"


class ApiTraffic(dict[str, clients.Counts]):
    """The counts of each target."""

    def failures(self) -> list[str]:
        """Return a line for each target and cause, the earliest first."""
        lines = []
        for target, counts in self.items():
            for cause, times in counts.failed.items():
                lines.append(f"{min(times)} to {max(times)} UTC, {target}, {len(times)} requests, {cause}")
        return sorted(lines)

    def report(self) -> str:
        rows = [ROW.format("target", "requests", "failed", "slowest", "pods on")]
        for target, counts in self.items():
            failed = sum(map(len, counts.failed.values()))
            rows.append(ROW.format(target, counts.requests, failed, f"{counts.slowest:.2f} s", " ".join(counts.nodes)))
        return "\n".join([*rows, *self.failures()])


@contextmanager
def sending(settings: clients.Settings, wrapper: Sequence[str]) -> Iterator[ApiTraffic]:
    """Send requests during the block. The result is filled when it is left."""
    argv = [*wrapper, sys.executable, "-I", "-S", clients.__file__, json.dumps(settings._asdict())]
    traffic = ApiTraffic()
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout
        assert process.stdout.readline(), "the site does not answer even before the change: see stderr"
        try:
            yield traffic
        finally:
            for target, counts in json.loads(process.communicate()[0]).items():
                traffic[target] = clients.Counts(**counts)
