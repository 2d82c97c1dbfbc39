"""Existing servers in the accounts of ACK and TKE."""

from __future__ import annotations

from typing import TYPE_CHECKING, cast

import pytest

if TYPE_CHECKING:
    from tests.servers.ack import AckServer
    from tests.servers.rig import Rig
    from tests.servers.tke import TkeServer


TKE = pytest.mark.parametrize("server", ["tke"], indirect=True)


ACK = pytest.mark.parametrize("server", ["ack"], indirect=True)


BOTH = pytest.mark.parametrize("server", ["ack", "tke"], indirect=True)


def cloud(rig: Rig) -> TkeServer | AckServer:
    return cast("TkeServer | AckServer", rig.provider)


def ids(rig: Rig, count: int) -> list[str]:
    prefix = "ins" if rig.provider.kind == "tke" else "i"
    return [f"{prefix}-own{number:05}" for number in range(count)]


def add_in_console(rig: Rig) -> str:
    server, pool = cloud(rig), rig.pools["web"]
    if server.kind == "tke":
        return cast("TkeServer", server).fleet.attach(pool).id
    (machine,), _ = cast("AckServer", server).attach(pool, {"instances": ids(rig, 1)})
    server.fleet.finish_all()
    server.fleet.settle()
    return machine.id
