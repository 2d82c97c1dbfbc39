"""Find a step by the name that a plan or a journal has for it."""

from scaler.model.plans import changes
from scaler.model.plans.step import LOADED_STEPS, Step, StepFilter, Tag


def get(name: str) -> Step | None:
    """Return the step called ``name``; None for a step in the journal of a later release."""
    if name and name not in LOADED_STEPS:
        for change in changes.likeliest_first():
            if name in change.step_names():
                break
    return LOADED_STEPS.get(name)


def find(name: str) -> Step:
    """Return the step called ``name``, which must be known."""
    step = get(name)
    if step is None:
        raise KeyError(name)
    return step


def all_steps() -> dict[str, Step]:
    """Return the steps of all changes, by name."""
    steps: dict[str, Step] = {}
    for change in changes.likeliest_first():
        steps |= {step.name: step for step in change.all_steps()}
    return steps


def title_of(name: str) -> str:
    """Return the title of a step in a journal; a step of a later release has only its name."""
    step = get(name)
    return step.title if step else name


def step_matches(name: str, *wanted: StepFilter) -> bool:
    """Return whether one of the filters ``wanted`` selects the step called ``name``."""
    return any(_selects(each, name) for each in wanted)


def _selects(wanted: StepFilter, name: str) -> bool:
    if isinstance(wanted, Step):
        return wanted.name == name
    step = get(name)
    if isinstance(wanted, Tag):
        return step is not None and wanted in step.tags
    return isinstance(step, wanted)
