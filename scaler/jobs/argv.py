"""The command line for a job's action: exactly what a person would type."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING

from scaler.jobs.actions import (
    AddNode,
    Apply,
    Certs,
    Defrag,
    DrainingAction,
    Reboot,
    RemoveNode,
    Repair,
    SaveSnapshot,
    Scale,
    ShowStatus,
    VerifyNodes,
)
from scaler.model.drain import argument, flag
from scaler.model.redaction.known import SECRETS

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.jobs.actions import Action, BaseAction


def command(action: Action, cluster: str) -> tuple[str, ...]:
    """Return the arguments of ``scaler`` that run ``action`` on ``cluster`` without prompts."""
    consent = ("--yes",) if action.makes_run else ()
    return (*_arguments(action), "--cluster", cluster, *consent, "--output", "json")


def plan(action: Action, cluster: str) -> tuple[str, ...]:
    """Return the arguments that only plan what ``action`` would change."""
    return (*_arguments(action), "--cluster", cluster, "--plan", "--output", "json")


def status(cluster: str) -> tuple[str, ...]:
    """Return the arguments that report the status of ``cluster``."""
    return ("status", "--cluster", cluster, "--output", "json")


def certs(verb: str, cluster: str) -> tuple[str, ...]:
    """Return the arguments that ``list`` the certificates of ``cluster``, or ``approve`` its requests."""
    return ("certs", verb, "--cluster", cluster, "--output", "json")


def resume(run: str, cluster: str, action: Action | None = None) -> tuple[str, ...]:
    """Return the arguments that resume ``run``; its ``action`` may allow more now than it did then."""
    return ("runs", "resume", run, *_untested_option(action), "--cluster", cluster, "--yes", "--output", "json")


def roll_back(run: str, cluster: str) -> tuple[str, ...]:
    """Return the arguments that roll back ``run``."""
    return ("runs", "rollback", run, "--cluster", cluster, "--yes", "--output", "json")


def abandon(run: str, cluster: str) -> tuple[str, ...]:
    """Return the arguments that give ``run`` up."""
    return ("runs", "abandon", run, "--cluster", cluster, "--yes", "--output", "json")


def report(run: str, cluster: str, path: str) -> tuple[str, ...]:
    """Return the arguments that write the HTML report of ``run`` to ``path``."""
    return ("runs", "show", run, "--local", "--html", path, "--cluster", cluster, "--output", "json")


def for_people(argv: Sequence[str]) -> str:
    """Return arguments from this module as a command line, without secrets and ``--output json``."""
    option = argv.index("--output")
    return shlex.join(map(SECRETS.hide, ["scaler", *argv[:option], *argv[option + 2 :]]))


def _arguments(action: Action) -> tuple[str, ...]:
    match action:
        case Scale():
            return (
                "scale",
                *_size_options(action),
                *_scale_options(action),
                *_untested_option(action),
                *_drain_options(action),
            )
        case AddNode() | RemoveNode() | Reboot() | Repair() | Apply() | VerifyNodes():
            return (action.do, *action.named_hosts, *_named_options(action))
        case SaveSnapshot():
            place = ("--directory", str(action.directory)) if action.directory else ()
            return ("snapshot", "--keep", str(action.keep), *place)
        case Certs():
            return ("certs", "renew", "--within", f"{action.renew_days}d") if action.renew else ("certs", "list")
        case ShowStatus() | Defrag():
            return (action.do,)


def _named_options(action: BaseAction, keys: set[str] | None = None) -> Iterator[str]:
    """Yield an option with the key's name for each key that is set; by default for all keys of the action."""
    for key, value in action.model_dump(include=keys, exclude={"do", "hosts"}, exclude_defaults=True).items():
        for each in value if isinstance(value, tuple) else [value]:
            yield argument(key, each)


def _untested_option(action: Action | None) -> tuple[str, ...]:
    return ("--allow-untested",) if getattr(action, "allow_untested", False) else ()


def _size_options(action: Scale) -> Iterator[str]:
    for key in ("workers", "pool", "to", "at_least", "at_most", "min", "max", "max_unavailable"):
        if (value := getattr(action, key)) is not None:
            yield from (flag(key), str(value))


def _scale_options(action: Scale) -> Iterator[str]:
    if action.partial_shrink:
        yield "--partial" if action.partial else "--partial-shrink"
    if action.autoscaler:
        yield from ("--autoscaler", action.autoscaler)
    yield from _named_options(action, {"verify", "rollback"})


def _drain_options(action: DrainingAction) -> Iterator[str]:
    for key, value in action.drain_keys.items():
        if isinstance(value, bool):
            yield argument(key, value)
        else:
            yield from (flag(key), f"{value}s")
