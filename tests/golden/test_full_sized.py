"""The MTU check on a real kernel, in a network namespace that drops large ICMP packets and fragments."""

from __future__ import annotations

import shutil

import pytest

from scaler.clients.local.process import run
from scaler.smoke_tests.checks import NOT_THERE
from scaler.smoke_tests.checks.network import full_sized
from tests.golden.privileges import UNPRIVILEGED

pytestmark = pytest.mark.skipif(
    UNPRIVILEGED or not all(shutil.which(program) for program in ("ip", "nft", "ping")),
    reason="takes root, iproute2, nft and ping",
)
LOSSY = """
    mount -t sysfs sysfs /sys
    ip link set lo up mtu 1500
    ip route replace local 127.0.0.1 dev lo table local mtu "$1"
    nft 'add table ip t; add chain ip t c { type filter hook prerouting priority 0; }'
    nft 'add rule ip t c ip length > 1000 drop'
    exec sh -fc "$2"
"""


@pytest.mark.long
@pytest.mark.parametrize(("route_mtu", "status"), [("1500", 1), ("1450", NOT_THERE)])
def test_a_lost_packet_is_a_failure_unless_the_sender_fragmented_it(route_mtu: str, status: int) -> None:
    line = full_sized("127.0.0.1", "the peer")
    done = run(["unshare", "--net", "--mount", "sh", "-ec", LOSSY, "sh", route_mtu, line], check=False)
    assert (done.status, "MTU" in done.out) == (status, True), done
