"""Leave the hosts that an edit does not concern out of a file, since each step of the edit parses all of it again."""

from __future__ import annotations

import re
import uuid
from bisect import bisect_left
from itertools import groupby, pairwise
from typing import TYPE_CHECKING

from scaler.model.names import natural_key

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from scaler.inventory.editing.ini_file import IniFile
    from scaler.inventory.editing.yaml_file import YamlFile


class Folded:
    """The ``text`` of a file with a comment in place of each run of hosts that are far from those in ``names``."""

    def __init__(self, file: YamlFile | IniFile, names: Collection[str]) -> None:
        content, self._mark = str(file), uuid.uuid4().hex
        self._runs: list[str] = []
        parts, done = [], 0
        for start, end in sorted({run for hosts in file.host_lines() for run in _runs(content, hosts, names)}):
            run = content[start:end]
            indent = run[: len(run) - len(run.lstrip(" "))]
            parts += [content[done:start], f"{indent}# {self._mark} {len(self._runs)}", _line_break(run)]
            self._runs.append(run)
            done = end
        self.text = "".join([*parts, content[done:]])

    def unfold(self, edited: str) -> str:
        """Return ``edited`` with the hosts in place of their comments."""
        return re.sub(rf" *# {self._mark} (\d+)\r?\n", lambda found: self._runs[int(found[1])], edited)


def _line_break(text: str) -> str:
    return "\r\n" if text.endswith("\r\n") else "\n"


def _runs(content: str, hosts: Sequence[tuple[str, int]], names: Collection[str]) -> Iterator[tuple[int, int]]:
    """Yield start and end of each run that can be left out; ``hosts`` are names with the offsets of their lines."""
    keys = [natural_key(name) for name, _ in hosts]
    kept = {0, len(hosts) - 1}
    # A host is inserted by its name if the others are sorted, so what shows that they are not has to stay.
    unsorted = next((number for number, (key, after) in enumerate(pairwise(keys)) if key > after), None)
    kept |= {bisect_left(keys, natural_key(name)) for name in names} if unsorted is None else {unsorted}
    for number, ((name, start), (_, end)) in enumerate(pairwise(hosts)):
        # A range may have one of the names, and any host may refer to an anchor.
        if name in names or "[" in name or "&" in content[start:end]:
            kept.add(number)
    # Neighbours stay too: the comments above a host are before its line.
    kept = {number + step for number in kept for step in (-1, 0, 1)}
    for stays, numbers in groupby(range(len(hosts)), kept.__contains__):
        if not stays:
            run = list(numbers)
            yield hosts[run[0]][1], hosts[run[-1] + 1][1]
