from __future__ import annotations

from ipaddress import IPv4Address, IPv4Network

from hypothesis import given, seed
from hypothesis import strategies as st

from scaler.model.iptables import Packet
from scaler.model.nftables import Table, dropping_chains

PORT = {"payload": {"protocol": "tcp", "field": "dport"}}
SOURCE = {"payload": {"protocol": "ip", "field": "saddr"}}
PORTS = st.integers(1, 65535)


def is_dropped(packet: Packet, left: object, comparison: str, right: object) -> bool:
    rule = {"handle": 1, "statements": [{"match": {"op": comparison, "left": left, "right": right}}, {"accept": None}]}
    chains = {"in": {"hook": "input", "drops": True, "rules": [rule]}}
    table = Table.model_validate({"family": "inet", "name": "site", "chains": chains})
    return bool(list(dropping_chains(table, "input", packet)))


@seed(1)
@given(PORTS, PORTS, PORTS, st.sampled_from(["==", "!="]))
def test_a_range_admits_exactly_its_ports(port: int, first: int, last: int, comparison: str) -> None:
    is_admitted = (first <= port <= last) == (comparison == "==")
    packet = Packet("10.0.0.1", "10.0.0.2", "eth0", port)
    assert is_dropped(packet, PORT, comparison, {"set": [{"range": [first, last]}]}) != is_admitted


@seed(1)
@given(st.ip_addresses(v=4), st.integers(0, 32))
def test_a_prefix_admits_exactly_its_addresses(source: IPv4Address, length: int) -> None:
    network = IPv4Network(("10.0.0.0", length), strict=False)
    prefix = {"prefix": {"addr": str(network[0]), "len": length}}
    assert is_dropped(Packet(str(source), "10.0.0.2", "eth0", 1), SOURCE, "==", prefix) != (source in network)


@seed(1)
@given(st.recursive(st.text() | st.integers(), lambda inner: st.dictionaries(st.text(), inner), max_leaves=4))
def test_an_unknown_condition_may_accept(right: object) -> None:
    assert not is_dropped(Packet("10.0.0.1", "10.0.0.2", "eth0", 1), {"meta": {"key": "mark"}}, "==", {"set": [right]})
