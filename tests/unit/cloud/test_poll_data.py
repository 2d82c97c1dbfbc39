"""What drivers store with an operation keeps the form that journals of released versions have."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from scaler.cloud.poll_data import OldFailures, PollData, ResizeStart
from scaler.cloud.providers.eks.progress import EksPollData
from scaler.model.pools import Operation

SINCE = datetime(2026, 3, 1, 2, 1, 50, 4968, tzinfo=UTC)


@pytest.mark.parametrize(
    ("data", "stored"),
    [
        (OldFailures(), {}),
        (OldFailures(not_running=()), {"failed": ""}),
        (OldFailures(not_running=("ins-1", "ins-2"), surplus=0), {"failed": "ins-1 ins-2", "surplus": "0"}),
        (ResizeStart(machines_before=0), {"before": "0"}),
        (
            EksPollData(machines_before=2, target_before=3, error_codes_before=("A", "B"), since=SINCE, min=None),
            {"had": "2", "from": "3", "before": "A B", "since": "2026-03-01T02:01:50.004968+00:00"},
        ),
        (EksPollData(min=0, max=8), {"minSize": "0", "maxSize": "8"}),
    ],
)
def test_is_stored_as_text_and_read_back(data: PollData, stored: dict[str, str]) -> None:
    assert data.to_journal() == stored
    assert data.of(Operation(change="set-size", started=SINCE, more=stored)) == data


def test_a_driver_ignores_the_old_failures_that_the_core_stores_for_other_drivers() -> None:
    operation = Operation(change="set-size", started=SINCE, more=OldFailures(not_running=("i-1",)).to_journal())
    assert ResizeStart.of(operation).machines_before == 0
