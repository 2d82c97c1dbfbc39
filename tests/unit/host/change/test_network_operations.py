from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.host.change import vip
from tests.unit.host.sandbox import Sandbox

if TYPE_CHECKING:
    from pathlib import Path

VIP = "192.0.2.9"
JUMP = f"PREROUTING -d {VIP}/32 -p tcp --dport 6443 ! --syn -j SCALER-VIP"
RULES = ["-A SCALER-VIP -m socket -j RETURN", "-A SCALER-VIP -j TEE --gateway 192.0.2.1", "-A SCALER-VIP -j DROP"]


def test_the_arp_settings_return_also_after_repeated_operations(tmp_path: Path) -> None:
    sandbox = Sandbox(tmp_path, vip.SAVED, vip.INTERFACES)
    sandbox.stand_in("ip")
    ignore = sandbox.write(f"{vip.INTERFACES[1:]}/eth0/arp_ignore", "3\n")
    announce = sandbox.write(f"{vip.INTERFACES[1:]}/eth0/arp_announce", "0\n")
    for operation, values in (("vip.hold", "1\n2\n"), ("vip.release", "3\n0\n")):
        for _ in range(2):
            sandbox.change(operation, vip=VIP, interface="eth0")
        assert ignore.read_text() + announce.read_text() == values
    assert sandbox.calls() == [f"address {verb} {VIP}/32 dev lo" for verb in ("replace", "replace", "delete")]


def test_forwarding_adds_its_jump_once_and_deletes_its_chain(tmp_path: Path) -> None:
    sandbox = Sandbox(tmp_path)

    def commands(failing: str, operation: str, **request: str) -> list[str]:
        sandbox.stand_in("iptables", f"*' {failing} '*) exit 1;;")
        sandbox.change(operation, vip=VIP, port=6443, **request)
        return [call.partition("-w -t mangle ")[2] for call in sandbox.calls()]

    first = commands("-C", "vip.start_forwarding", holder="192.0.2.1")
    assert first == ["-N SCALER-VIP", *RULES, f"-C {JUMP}", f"-I {JUMP}"]
    repeated = commands("-N", "vip.start_forwarding", holder="192.0.2.1")
    assert repeated == ["-N SCALER-VIP", "-F SCALER-VIP", *RULES, f"-C {JUMP}"]
    assert commands("-D", "vip.stop_forwarding") == ["-S SCALER-VIP", f"-D {JUMP}", "-F SCALER-VIP", "-X SCALER-VIP"]
    assert commands("-S", "vip.stop_forwarding") == ["-S SCALER-VIP"]


def test_changes_routes_and_addresses_with_ip(tmp_path: Path) -> None:
    sandbox = Sandbox(tmp_path)
    sandbox.stand_in("ip")
    sandbox.change("node.routes.replace", cidr="10.244.1.0/24", via="192.0.2.1")
    sandbox.change("node.routes.delete", cidr="fd00:2::/64", via="fd00::1")
    sandbox.change("vip.add_to_loopback", vip=VIP, seconds=60)
    assert sandbox.calls() == [
        "route replace 10.244.1.0/24 via 192.0.2.1",
        "-6 route flush root fd00:2::/64 via fd00::1",
        f"address replace {VIP}/32 dev lo valid_lft 60 preferred_lft 60",
    ]


def test_the_fence_is_a_unit_that_is_enabled_and_removed(tmp_path: Path) -> None:
    sandbox = Sandbox(tmp_path, "/etc/systemd/system/")
    sandbox.stand_in("iptables", "*) echo -P INPUT ACCEPT;;")
    sandbox.stand_in("systemctl")
    unit = tmp_path / "etc/systemd/system/scaler-fence.service"
    unit.parent.mkdir()
    sandbox.change("etcd.fence.block", addresses=["192.0.2.1"], api_port=5443)
    assert "-I INPUT -s 192.0.2.1 -p tcp --dport 5443:5443" in unit.read_text()
    assert sandbox.calls()[-2:] == ["daemon-reload", f"enable --now {unit.name}"]
    sandbox.change("etcd.fence.block", addresses=[], api_port=5443)
    assert (unit.exists(), sandbox.calls()) == (False, [f"disable --now {unit.name}", "daemon-reload"])
