"""Print what ``scaler adopt`` found."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import typer

from scaler.cli.output import hints
from scaler.cli.output.console import lines, out, paragraph

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.adopt.commands import Command
    from scaler.adopt.compare import InventoryDifference
    from scaler.adopt.model import Variable
    from scaler.adopt.service import Adopted
    from scaler.model.inventory import Cluster

_STATES = ("work", "not yet", "refused")


def data(found: Adopted) -> dict[str, Any]:
    """Return the result for programs."""
    model = found.workers.model
    return {
        "inventory": str(found.directory),
        "kubernetes_version": found.version,
        "hosts": found.groups,
        "variables": {each.name: each.model_dump(mode="json", exclude={"name"}) for each in found.variables},
        "commands": {
            each.name: {
                "works": each.supported,
                "why": hints.add_cluster_option(each.why),
                "obstacles": [{"message": obstacle.message, "next": obstacle.fix} for obstacle in each.obstacles],
            }
            for each in found.commands
        },
        "worker_model": model and model.model_dump(mode="json"),
        "warnings": [],
    }


def show(found: Adopted) -> None:
    """Print the result for people."""
    typer.echo(f"\nKubernetes {found.version}")
    for group, hosts in found.groups.items():
        if hosts:
            names = [f"{name} {address}" for name, address in hosts.items()]
            more = f" and {len(names) - _SHOWN} more" if len(names) > _SHOWN else ""
            typer.echo(f"  {group:13} {', '.join(names[:_SHOWN])}{more}")
    typer.echo("\nvariables")
    for line in lines([row for each in found.variables for row in _rows(each)]):
        typer.echo(f"  {line}")
    if model := found.workers.model:
        typer.echo(
            f"\nworker model\n  {len(model.files)} files and {len(model.programs)} programs of {model.reference}"
        )
        typer.echo(f"  units    {', '.join(unit.removesuffix('.service') for unit in model.units)}")
        typer.echo(f"  equals   {', '.join(model.verified)}")
        for line in model.undecided:
            typer.echo(f"  differs  {line}")
    for line in _command_lines(found.commands):
        paragraph(out(), line)
    paragraph(out(), f"\nThe inventory is in {found.directory}\nNext: scaler status")


def _state_of(command: Command) -> tuple[str, str]:
    """Return one of ``_STATES``, and a note."""
    if command.removes_obstacles:
        return "work", "it removes its obstacles itself"
    if not command.obstacles:
        return "work", command.note
    return ("not yet" if command.supported else "refused"), ""


def _command_lines(commands: Sequence[Command]) -> Iterator[str]:
    """Yield the commands by their state, then each obstacle once."""
    states, obstacles = dict[tuple[str, str], list[str]](), dict[tuple[str, str], list[str]]()
    for each in sorted(commands, key=lambda each: _STATES.index(_state_of(each)[0])):
        states.setdefault(_state_of(each), []).append(each.name)
        for obstacle in each.obstacles:
            obstacles.setdefault((obstacle.message, obstacle.fix), []).append(each.name)
    yield "\ncommands"
    for (label, note), names in states.items():
        yield f"  {label:7}  {', '.join(names)}{f': {note}' if note else ''}"
    if obstacles:
        yield "\nobstacles"
    for (message, step), names in obstacles.items():
        yield f"  {', '.join(names)}: " + "\n    ".join([*message.splitlines(), *([f"next: {step}"] if step else [])])


def _rows(variable: Variable) -> Iterator[tuple[str, str, str]]:
    """Yield the rows of a variable: one for each value in it."""
    parts = variable.value if isinstance(variable.value, dict) else {"": variable.value}
    for name, value in parts.items():
        yield f"{variable.name}.{name}" if name else variable.name, str(value), variable.source


def differences(cluster: Cluster, found: Sequence[InventoryDifference]) -> dict[str, Any]:
    """Return the differences for programs."""
    return {"inventory": str(cluster.directory), "differences": [each.model_dump(mode="json") for each in found]}


def show_differences(cluster: Cluster, found: Sequence[InventoryDifference]) -> None:
    """Print the differences for people."""
    if not found:
        typer.echo(f"{cluster.directory} has what the cluster has")
        return
    rows = [("", "inventory", "cluster", "read from")]
    rows += [(each.what, _short(each.inventory), _short(each.cluster), each.source) for each in found]
    for line in lines(rows):
        typer.echo(line)


_SHOWN = 5


def _short(value: object) -> str:
    if value is None:
        return "-"
    return ", ".join(f"{key} {item}" for key, item in value.items()) if isinstance(value, dict) else str(value)
