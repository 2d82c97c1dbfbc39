"""Find the commands in hints, and complete them so that they run as printed.

The code that writes a hint does not know how the user named the cluster, so ``--cluster`` is added here. A command is
the last thing in its clause: it ends at a semicolon, a comma before a space, a parenthesis or the end of the line.
"""

from __future__ import annotations

import re
import shlex
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

from typer.core import TyperGroup

if TYPE_CHECKING:
    from collections.abc import Iterator

    from typer._click import Context

# The keys of results whose text can have a command for the user.
_KEYS = frozenset({"hint", "next", "instead", "warnings", "later", "left", "failed", "problems", "error", "reason"})
_OTHER_PROGRAMS = ("etcdctl", "journalctl", "systemctl", "ssh-keygen", "chmod", "chown", "sudo", "pip", "pipx", "uv")
_WORD = r"""(?:'[^'\n]*'|"[^"\n]*"|[^\s;(),.:'"]|[,.:](?=\S)|(?<= )\.)+"""

# The commands that are running: one, or none. Threads print hints too, so this is no context variable.
_running: list[Context] = []


@contextmanager
def complete_for(context: Context) -> Iterator[None]:
    """Complete hints for the cluster of the command in ``context``."""
    _running.append(context)
    try:
        yield
    finally:
        _running.pop()


def commands(text: str) -> Iterator[re.Match[str]]:
    """Yield the commands in ``text``: those of scaler, and of the other programs that hints suggest."""
    own = getattr(_running[-1].find_root().command, "commands", ()) if _running else ()
    starts = "|".join([*(f"scaler {name}" for name in own), *_OTHER_PROGRAMS, "ETCDCTL_API=3"])
    return re.finditer(rf"(?<![^\s(])(?:{starts})(?![\w-])(?: {_WORD})*", text)


def for_cluster(text: str) -> str:
    """Return ``text`` with the user's cluster in each command of scaler that needs one and names none."""
    given = _running[-1].params if _running else {}
    # adopt has no --cluster.
    cluster = given.get("cluster") or ("refresh" in given and (_path(given["directory"]) or given["name"]))
    if not cluster:
        return text
    for found in reversed(list(commands(text))):
        if not text.startswith(":", found.end()):
            text = text[: found.start()] + _completed(found[0], cluster) + text[found.end() :]
    return text


def for_relative_size(hint: str, plan: object) -> str:
    """Return ``hint`` with the absolute size of the confirmed ``plan``, if the command would apply a +N or -N again."""
    given = _running[-1].params if _running else {}
    size = given.get("to") or given.get("workers") or (f"+{given['count']}" if "count" in given else "")
    sizing, wants = getattr(plan, "sizing", None), getattr(plan, "wants", None)
    wanted = sizing.wanted if sizing else wants and wants.size
    if wanted is None or not str(size).startswith(("+", "-")):
        return hint
    pool = given.get("pool")
    command = f"scaler scale --pool {shlex.quote(pool)} --to {wanted}" if pool else f"scaler scale --workers {wanted}"
    again = f"{size} would be applied again, so repeat the command with the absolute size: {command}"
    return "\n".join(filter(None, [hint, again]))


def in_data(value: Any, *, key: str = "") -> Any:  # noqa: ANN401 - any JSON value
    """Return the result ``value`` with ``for_cluster`` applied to its hints; other text stays as it is."""
    if isinstance(value, dict):
        return {name: in_data(item, key=key if key in _KEYS else name) for name, item in value.items()}
    if isinstance(value, list | tuple):
        return [in_data(item, key=key) for item in value]
    return for_cluster(value) if isinstance(value, str) and key in _KEYS else value


def _path(directory: Path | str | None) -> str:
    return str(Path(directory).absolute()) if directory else ""


def _completed(command: str, cluster: str) -> str:
    own, dashes, passed_on = command.partition(" -- ")
    words = own.split(" ")
    options = {word.partition("=")[0] for word in words}
    missing = []
    if words[:2] == ["scaler", "adopt"]:
        if "--refresh" in options and "--name" not in options:
            missing = ["--name", Path(cluster).resolve().name, "--directory", cluster]
            missing = missing if "/" in cluster or Path(cluster).is_file() or cluster == "." else ["--name", cluster]
    elif "scaler" in words[:2] and not options & {"--cluster", "-c"} and _has_cluster(words):
        missing = ["--cluster", cluster]
    return " ".join([own, *map(shlex.quote, missing)]) + dashes + passed_on


def _has_cluster(words: list[str]) -> bool:
    """Return whether the command that ``words`` call has the option --cluster."""
    command = _running[-1].find_root().command
    for word in words[words.index("scaler") + 1 :]:
        if isinstance(command, TyperGroup):
            command = command.commands.get(word, command)
    return any(param.name == "cluster" for param in command.params)
