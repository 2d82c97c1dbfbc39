"""Find the steps of a plan by name; each step describes, applies and undoes one change."""

from __future__ import annotations

from pkgutil import resolve_name
from typing import TYPE_CHECKING, cast

from scaler.plan.catalog.steps import STEPS

if TYPE_CHECKING:
    from scaler.steps.context import Step


def find(name: str) -> Step:
    """Return the step called ``name``."""
    path_in_package = STEPS[name].code
    import_path = f"scaler.{path_in_package}"
    return cast("Step", resolve_name(import_path))


def title_of(name: str) -> str:
    """Return the title of a step in a journal; a step of a later release has only its name."""
    return find(name).title if name in STEPS else name
