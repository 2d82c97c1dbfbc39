"""Routes that an operator has set are told from those of the kernel and of routing daemons."""

from __future__ import annotations

import random
from typing import TYPE_CHECKING

from scaler.host import static_routes

if TYPE_CHECKING:
    import pytest

STATIC = ("", "proto static ")


def test_only_static_routes_with_a_gateway_are_read(monkeypatch: pytest.MonkeyPatch) -> None:
    rng = random.Random(1)  # noqa: S311 - test data
    lines = ["default via 192.0.2.1 dev eth0", "10.200.255.0/24 dev cni0 proto kernel scope link"]
    expected = {}
    for number in range(200):
        cidr, via = rng.choice([(f"10.200.{number}.0/24", "192.0.2.7"), (f"fd00:{number}::/64", "2001:db8::7")])
        protocol = rng.choice([*STATIC, "proto bird ", "proto dhcp ", "proto 80 "])
        lines.append(f"{cidr} via {via} dev eth0 {protocol}{rng.choice(['', 'onlink ', 'metric 1024 pref medium'])}")
        if protocol in STATIC:
            expected[cidr] = via
    monkeypatch.setattr(static_routes, "output", lambda *_: "\n".join(lines) + "\n")
    assert static_routes.read_gateways() == expected
