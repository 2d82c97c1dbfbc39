"""The addresses of a host are read with an ``ip`` that has no JSON output, like that of CentOS 7."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.local.process import run
from scaler.clients.ssh import SshResult, addresses
from scaler.errors import PreflightError
from scaler.host.read import probe
from tests.fakes.networks import TableSsh
from tests.messages import naming
from tests.unit.examples import N1

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

IP = r"""#!/bin/sh
case "$*" in
-o\ addr*) cat <<'END'
2: eth0    inet 192.0.2.31/24 brd 192.0.2.255 scope global noprefixroute eth0\       valid_lft forever
2: eth0    inet 192.0.2.100/32 scope global eth0:vip\       valid_lft forever
2: eth0    inet6 fd00:1::5/128 scope global \       valid_lft forever
2: eth0    inet6 fd00:1::6/64 scope global temporary dynamic \       valid_lft 600sec
2: eth0    inet6 fd00:1::31/64 scope global \       valid_lft forever
2: eth0    inet6 fd00:77::31/128 scope global dynamic \       valid_lft 600sec
2: eth0    inet6 fe80::1/64 scope link \       valid_lft forever
3: tun0    inet 10.8.0.2 peer 10.8.0.1/32 scope global tun0\       valid_lft forever
3: tun0    inet6 fd00::8/64 scope global \       valid_lft forever
END
;;
-o\ link*) echo '3: tun0@NONE: <POINTOPOINT,UP> mtu 1400 qdisc noop'; echo '4: cali1@if3: <UP> mtu 1500 qdisc noop' ;;
*) echo "Option \"$1\" is unknown" >&2; exit 255 ;;
esac
"""


@pytest.fixture
def ssh(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    (tmp_path / "ip").write_text(IP)
    (tmp_path / "ip").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)

    def answer(_host: object, argv: Sequence[str]) -> SshResult:
        done = run(argv, check=False)
        return SshResult(done.status, done.out, done.err)

    return TableSsh(answer)


def test_each_address_is_on_its_interface(ssh: Any) -> None:
    found = addresses.interfaces(ssh, N1)
    assert [found[each] for each in ("192.0.2.100", "fd00:1::5", "10.8.0.2")] == ["eth0", "eth0", "tun0"]
    assert probe.links() == [{"name": "tun0", "mtu": 1400, "addresses": ["10.8.0.2/32", "fd00::8/64"]}]


@pytest.mark.parametrize(
    ("given", "near", "chosen"),
    [
        (None, "", "fd00:1::31"),
        (None, "fd00:1::21", "fd00:1::31"),
        (None, "fd00:77::21", "fd00:77::31"),
        ("fd00::8", "fd00:1::21", "fd00::8"),
    ],
)
def test_a_node_gets_the_given_address_or_its_own_near_other_nodes(
    ssh: Any, given: Any, near: str, chosen: str
) -> None:
    assert addresses.node_ip6(ssh, N1.model_copy(update={"node_ip6": given}), near) == chosen


def test_refuses_a_node_ip6_that_the_host_does_not_have(ssh: Any) -> None:
    with pytest.raises(PreflightError) as caught:
        addresses.node_ip6(ssh, N1.model_copy(update={"node_ip6": "fd00::9"}))
    assert caught.value.message == naming("n1", "fd00::9")
