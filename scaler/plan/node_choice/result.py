"""Turn a choice of nodes into the sizing of a plan, or refuse one that is too small."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import GuardError, PreflightError

if TYPE_CHECKING:
    from scaler.plan.node_choice.choose import Choice
    from scaler.plan.standby import Sizing


def sized(sizing: Sizing, choice: Choice, *, partial: bool) -> Sizing:
    """Return ``sizing`` with the ``choice``; with ``partial`` that may have fewer nodes than requested, but not none.

    Raises PreflightError if pods or annotations keep nodes, and GuardError if only the inventory does.
    """
    count, found = sizing.before - sizing.wanted, len(choice.chosen)
    changes = {"short": count - found, "chosen": choice.chosen, "passed_over": choice.passed_over}
    result = sizing.model_copy(update=changes)
    if found == count or (found and partial):
        return result
    steps = [f"ask for {sizing.before - found}, or use --partial-shrink"] if found else []
    steps += ["move the pods or remove the annotations that keep the others"] if choice.blocked else []
    steps += [f"to accept losses, use {choice.options}"] if choice.options else []
    what = f"{sizing.display_name}: {count} workers are to be removed, and only {found} can be"
    raise (PreflightError if choice.blocked else GuardError)(
        "\n".join([what, *result.staying]),
        hint="; ".join([*(steps or [f"ask for {sizing.before}"]), "nothing was changed"]),
    )
