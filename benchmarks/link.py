"""A slow link between scaler and a lab's hosts: ``python -m benchmarks.link LAB COMMAND…`` runs a command behind it.

scaler runs in a network namespace of its own. tbf limits the rate in each direction, and wirefilter delays each packet,
since not every kernel has netem. The hosts, and the rest of the benchmark, reach each other as before.
"""

from __future__ import annotations

import argparse
import math
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from contextlib import ExitStack, contextmanager, suppress
from ipaddress import IPv4Network
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.local.process import run
from scaler.lab import lab, network
from scaler.lab.layout import Lab
from scaler.lab.tools import wait_until

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

MEGABITS = 50
ROUND_TRIP_MS = 40
_ALL_PROTOCOLS, _SO_RCVBUFFORCE = 3, 33
_ETHERNET, _IPV4, _TCP, _SYN = 14, 0x0800, 6, 2


class Packet(NamedTuple):
    """A packet ``at`` a Unix time, ``sent`` or received by scaler; a ``request`` begins a round trip."""

    at: float
    size: int
    sent: bool
    request: bool


class Link:
    """The ``prefix`` that runs a command behind the link, and the ``packets`` that have crossed it."""

    def __init__(self, namespace: str) -> None:
        # Unlike "ip netns exec", this mounts no other /sys.
        self.prefix = ("nsenter", f"--net=/run/netns/{namespace}")
        self.packets: list[Packet] = []
        # By connection: whether scaler sent its last data.
        self._waits: dict[frozenset[bytes], bool] = {}

    def record(self, at: float, frame: bytes, *, sent: bool) -> None:
        """Add an Ethernet frame. On each TCP connection, scaler's first data after the host's data is a request."""
        request, packet = False, frame[_ETHERNET:]
        if int.from_bytes(frame[12:_ETHERNET]) == _IPV4 and packet[9] == _TCP:
            segment = packet[4 * (packet[0] & 15) : int.from_bytes(packet[2:4])]
            if segment[13] & _SYN or len(segment) > 4 * (segment[12] >> 4):
                connection = frozenset((packet[12:16] + segment[:2], packet[16:20] + segment[2:4]))
                request = sent and not self._waits.get(connection)
                self._waits[connection] = sent
        self.packets.append(Packet(at, len(frame), sent, request))

    def traffic(self, spans: Sequence[tuple[float, float]] = ((0, math.inf),)) -> dict[str, float]:
        """Return the bytes in each direction, and the round trips of all connections, in ``spans`` of Unix time."""
        packets = [each for each in self.packets for began, ended in spans if began <= each.at < ended]
        return {
            "sent": sum(each.size for each in packets if each.sent),
            "received": sum(each.size for each in packets if not each.sent),
            "round_trips": sum(each.request for each in packets),
        }


@contextmanager
def slow_link(name: str) -> Iterator[Link]:
    """Connect a new network namespace to the bridge of the lab ``name``, with the address before that of the VIP."""
    where = Lab(name)
    subnet = IPv4Network((lab.find_hosts(name)[0].address, 24), strict=False)
    namespace, near, far = f"scaler-link-{name}", f"sl-{where.short}-a", f"sl-{where.short}-b"
    link, inside = Link(namespace), ["ip", "-netns", namespace]
    with ExitStack() as stack:
        run(["ip", "netns", "delete", namespace], check=False)
        run(["ip", "netns", "add", namespace])
        stack.callback(run, ["ip", "netns", "delete", namespace])
        delay = ["wirefilter", "--delay", str(ROUND_TRIP_MS // 2)]
        argv = ["dpipe", "vde_plug", f"tap://{near}", "=", *delay, "=", "vde_plug", f"tap://{far}"]
        wire = stack.enter_context(subprocess.Popen(argv, stderr=subprocess.DEVNULL, process_group=0))
        stack.callback(os.killpg, wire.pid, signal.SIGKILL)
        wait_until(lambda: network.exists(near) and network.exists(far), "vde_plug has created its devices", timeout=10)
        # Other processes must not add to the delay.
        os.setpriority(os.PRIO_PGRP, wire.pid, -15)
        # With a fixed MAC address, the hosts' neighbour tables stay right for the next link.
        mac = "02:5e:" + ":".join(f"{octet:02x}" for octet in subnet[-3].packed)
        run(["ip", "link", "set", near, "address", mac, "netns", namespace])
        run(["ip", "link", "set", far, "master", where.bridge, "up"])
        run([*inside, "address", "add", f"{subnet[-3]}/{subnet.prefixlen}", "dev", near])
        for device in ("lo", near):
            run([*inside, "link", "set", device, "up"])
        rate = ["root", "tbf", "rate", f"{MEGABITS}mbit", "burst", "32kb", "latency", f"{ROUND_TRIP_MS}ms"]
        run(["tc", "-netns", namespace, "qdisc", "add", "dev", near, *rate])
        run(["tc", "qdisc", "add", "dev", far, *rate])
        stack.enter_context(_recording(link, far))
        yield link


@contextmanager
def _recording(link: Link, device: str) -> Iterator[None]:
    """Record the packets of the link's own ``device`` on the bridge."""
    ended = threading.Event()

    def record() -> None:
        while not ended.is_set():
            with suppress(TimeoutError):
                frame, (_, _, kind, *_) = listener.recvfrom(1 << 16)
                link.record(time.time(), frame, sent=kind != socket.PACKET_OUTGOING)

    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as listener:
        # No packet is lost while this process waits for a processor.
        listener.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, 64 << 20)
        listener.bind((device, _ALL_PROTOCOLS))
        listener.settimeout(0.2)
        thread = threading.Thread(target=record)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()


def main() -> None:
    """Run a command behind the link, and print its traffic."""
    options = argparse.ArgumentParser(description=__doc__)
    options.add_argument("lab", help="the name of a lab that is up")
    options.add_argument("command", nargs=argparse.REMAINDER, help="for example: scaler status --cluster LAB")
    given = options.parse_args()
    with slow_link(given.lab) as link:
        began = time.time()
        status = subprocess.run([*link.prefix, *given.command], check=False).returncode
        print(f"{time.time() - began:.1f} s, {link.traffic()}", file=sys.stderr)
    raise SystemExit(status)


if __name__ == "__main__":
    main()
