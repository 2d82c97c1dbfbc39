"""Keep connections to the VIP working while it moves; ``steps.load_balancers.vip`` explains how."""

import os
from pathlib import Path
from typing import List

from scaler.host.change import files
from scaler.host.programs import run, run_checked

# The previous ARP settings, one per line. The reset of a host does not delete this file.
SAVED = "/run/scaler-vip"
INTERFACES = "/proc/sys/net/ipv4/conf"
# The host neither answers ARP requests for the VIP nor sends them from it (Linux, Documentation/networking/ip-sysctl).
_SILENT_ARP = (("arp_ignore", "1"), ("arp_announce", "2"))
_TABLE = ("iptables", "-w", "-t", "mangle")
_CHAIN = "SCALER-VIP"


def hold(vip: str, interface: str) -> None:
    """Keep ``vip`` on the loopback interface, without ARP on ``interface``."""
    if not os.path.exists(SAVED):
        previous = [Path(INTERFACES, interface, name).read_bytes() for name, _ in _SILENT_ARP]
        files.write(SAVED, b"".join(previous))
    for name, value in _SILENT_ARP:
        Path(INTERFACES, interface, name).write_text(value + "\n")
    run_checked("ip", "address", "replace", vip + "/32", "dev", "lo")


def release(vip: str, interface: str) -> None:
    """Undo ``hold``, if it was done."""
    if not os.path.exists(SAVED):
        return
    delete_from_loopback(vip)
    for (name, _), value in zip(_SILENT_ARP, Path(SAVED).read_text().split()):
        Path(INTERFACES, interface, name).write_text(value + "\n")
    files.remove(SAVED)


def add_to_loopback(vip: str, seconds: int) -> None:
    """Add ``vip`` to the loopback interface, where it expires after ``seconds``."""
    lifetime = ["valid_lft", str(seconds), "preferred_lft", str(seconds)]
    run_checked("ip", "address", "replace", vip + "/32", "dev", "lo", *lifetime)


def delete_from_loopback(vip: str) -> None:
    run(["ip", "address", "delete", vip + "/32", "dev", "lo"])


def start_forwarding(vip: str, port: int, holder: str) -> None:
    """Forward the packets of unknown connections to the address of the VIP's former ``holder``."""
    if not _try_iptables("-N", _CHAIN):
        run_checked(*_TABLE, "-F", _CHAIN)
    # Packets of this host's own connections have a socket here, so they are not forwarded.
    run_checked(*_TABLE, "-A", _CHAIN, "-m", "socket", "-j", "RETURN")
    run_checked(*_TABLE, "-A", _CHAIN, "-j", "TEE", "--gateway", holder)
    run_checked(*_TABLE, "-A", _CHAIN, "-j", "DROP")
    if not _try_iptables("-C", *_jump(vip, port)):
        run_checked(*_TABLE, "-I", *_jump(vip, port))


def stop_forwarding(vip: str, port: int) -> None:
    """Undo ``start_forwarding``, if it was done."""
    if not _try_iptables("-S", _CHAIN):
        return
    _try_iptables("-D", *_jump(vip, port))
    run_checked(*_TABLE, "-F", _CHAIN)
    run_checked(*_TABLE, "-X", _CHAIN)


def _jump(vip: str, port: int) -> List[str]:
    return ["PREROUTING", "-d", vip + "/32", "-p", "tcp", "--dport", str(port), "!", "--syn", "-j", _CHAIN]


def _try_iptables(*words: str) -> bool:
    return run([*_TABLE, *words]).returncode == 0
