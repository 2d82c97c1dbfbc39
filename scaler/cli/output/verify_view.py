"""Format the results of a verification, as data and as text."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from rich.text import Text

from scaler.cli.output.console import out
from scaler.cli.output.hints import add_cluster_option

if TYPE_CHECKING:
    from scaler.smoke_tests.results import NodeResult, Result
    from scaler.verify.service import Verified

_SIGNS = {"passed": ("✓", "green"), "failed": ("✗", "red"), "not there": ("-", "yellow"), "not run": ("-", "yellow")}


def data(done: Verified) -> dict[str, Any]:
    """Return the results for programs."""
    return {
        "run": done.run,
        "image": done.image,
        "seconds": done.seconds,
        "passed": [node.node for node in done.results if not node.failed],
        "failed": [node.node for node in done.failed],
        "nodes": [node.model_dump(mode="json") for node in done.results],
        "left": done.left,
        # The report adds the command's findings.
        "warnings": [],
    }


def show(done: Verified) -> None:
    """Print each node with the results of its checks."""
    console = out()
    for node in done.results:
        console.print(_head(node))
        for result in node.checks:
            console.print(_line(result))


def _head(node: NodeResult) -> Text:
    counts = {outcome: sum(each.outcome == outcome for each in node.checks) for outcome in _SIGNS}
    summary = ", ".join(f"{count} {outcome}" for outcome, count in counts.items() if count or outcome != "not run")
    peers = f", with {', '.join(node.peers)}" if node.peers else ""
    life = ", ".join(f"{stage} {seconds:.1f} s" for stage, seconds in node.stages.items())
    return Text.assemble(
        (node.node, "bold"), f": {summary} ({node.seconds:.0f} s{peers})\n  its pod: {life or 'never'}"
    )


def _line(result: Result) -> Text:
    sign, colour = _SIGNS[result.outcome]
    why = f"{result.outcome}: {result.reason}" if result.outcome in {"not there", "not run"} else result.reason
    return Text.assemble(
        (f"  {sign} ", colour), f"{result.check:<22} {result.seconds:6.1f} s  ", (add_cluster_option(why), colour)
    )
