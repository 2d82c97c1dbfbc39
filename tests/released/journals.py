"""Read the journals of earlier releases."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from tests.released.shape import contains

if TYPE_CHECKING:
    from scaler.engine.run_summary import Run


def assert_read_whole(run: Run, journal: bytes) -> None:
    first, *later = map(json.loads, journal.rstrip(b"\0").splitlines())
    plan = first.pop("data")
    # Every drain respects annotations now.
    (plan.get("drain") or {}).pop("respect_annotations", None)
    for pod in plan.get("pods", ()):
        pod["fate"] = pod["fate"].replace("started anew", "started again")
    assert contains(run.must_be_understood().model_dump(mode="json"), plan)
    assert contains([event.model_dump(mode="json") for event in run.events], [first, *later])
