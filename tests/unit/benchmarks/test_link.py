from __future__ import annotations

import struct

from benchmarks.link import Link

SCALER, HOST = bytes([10, 0, 0, 253]), bytes([10, 0, 0, 2])
SYN, ACK = 2, 16


def record(link: Link, at: float, port: int, data: bytes = b"", *, sent: bool, flags: int = ACK) -> None:
    addresses, ports = (SCALER + HOST, (port, 22)) if sent else (HOST + SCALER, (22, port))
    segment = struct.pack(">HH8xBB6x", *ports, 5 << 4, flags) + data
    packet = struct.pack(">BxH5xB2x", 0x45, 20 + len(segment), 6) + addresses + segment
    link.record(at, bytes(12) + b"\x08\x00" + packet, sent=sent)


def test_a_round_trip_begins_with_the_first_data_after_an_answer_on_the_same_connection() -> None:
    link = Link("test")
    record(link, 1, 4000, sent=True, flags=SYN)
    record(link, 1, 4000, sent=False, flags=SYN | ACK)
    for _ in range(3):
        record(link, 2, 4000, bytes(1000), sent=True)
        record(link, 2, 4000, sent=False)
        record(link, 2, 4001, b"other", sent=False)
    record(link, 3, 4000, b"done", sent=False)
    record(link, 3, 4000, sent=True)
    assert link.traffic()["round_trips"] == 2
    assert link.traffic([(2, 3)]) == {"sent": 3 * 1054, "received": 3 * (54 + 59), "round_trips": 1}
