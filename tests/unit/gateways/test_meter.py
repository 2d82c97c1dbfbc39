from __future__ import annotations

from scaler.gateways.meter import Meter


def test_bytes_and_the_time_left_are_reported_at_most_once_a_second() -> None:
    now, said = [100.0], list[str]()
    meter = Meter("sending files", said.append, lambda: now[0])
    now[0] += 60
    meter.expect(900_000_000)
    for _ in range(4):
        now[0] += 0.5
        meter.add(3_000_000)
    assert said == ["sending files: 6 of 900 MB, 2 min 29 s left", "sending files: 12 of 900 MB, 2 min 28 s left"]
    now[0] += 8
    meter.add(588_000_000)
    assert said[-1] == "sending files: 600 of 900 MB, 5 s left"
