"""Follow the first packet of a connection through the rules that ``nft --json`` prints."""

from __future__ import annotations

import operator
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any, Literal

from pydantic import Field

from scaler.model.base import Value
from scaler.model.iptables import OF_OTHERS, within

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from scaler.model.iptables import Packet

# None is no verdict: the next rule decides.
_Verdict = Literal["accept", "drop", "return"] | None
_VERDICTS: dict[str, _Verdict] = {"accept": "accept", "queue": "accept", "drop": "drop", "reject": "drop"}
_WITHOUT_EFFECT = {"counter", "log", "mangle", "set", "notrack", "flow", "ct helper"}
_COMPARISONS = {"<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge}
_IP_HEADERS = {"ip", "ip6"}
_OTHER_HEADERS = {"tcp", "udp", "udplite", "sctp", "dccp", "icmp", "icmpv6", "igmp", "esp", "ah", "gre", "arp"}
_CLIENT_PORT = 49152


class Rule(Value):
    """A rule, with its statements as libnftables-json(5) describes them."""

    handle: int
    comment: str = ""
    statements: tuple[dict[str, Any], ...] = ()


class Chain(Value):
    """A chain; a base chain has a ``hook``, and ``drops`` if that is its policy."""

    hook: str = ""
    drops: bool = False
    rules: tuple[Rule, ...] = ()


class Table(Value):
    """A table with its chains, and the elements of its sets and maps."""

    family: str
    name: str
    chains: dict[str, Chain] = Field(default={})
    sets: dict[str, list[Any]] = Field(default={})

    def __str__(self) -> str:
        return f"{self.family} {self.name}"


def dropping_chains(table: Table, hook: Literal["input", "forward"], packet: Packet) -> Iterator[str]:
    """Yield the base chains that drop ``packet`` on its way to ``hook``; one that may accept it does not count."""
    if table.family not in {"inet", family_of(packet.source)}:
        return
    for name, chain in table.chains.items():
        if chain.hook in {"prerouting", hook}:
            verdict = _Walk(table, packet).through((name,))
            if verdict == "drop" or (verdict is None and chain.drops):
                yield name


def family_of(address: str) -> str:
    """Return nft's name for the IP family of an address or a network."""
    return "ip6" if ":" in address else "ip"


class _Walk:
    """One packet in one table. A condition holds, does not hold, or is None: not known."""

    def __init__(self, table: Table, packet: Packet) -> None:
        self._table, self._packet = table, packet

    def through(self, chains: tuple[str, ...]) -> _Verdict:
        """Return the verdict of the last of ``chains``, which the others have called."""
        for rule in self._table.chains.get(chains[-1], Chain()).rules:
            verdict = self._apply(rule.statements, chains)
            if verdict:
                return None if verdict == "return" else verdict
        return None

    def _apply(self, statements: Iterable[dict[str, Any]], chains: tuple[str, ...]) -> _Verdict:
        is_certain = True
        for kind, value in (item for statement in statements for item in statement.items()):
            if kind in {*_VERDICTS, "return", "jump", "goto", "vmap"}:
                verdict = self._verdict(kind, value, chains)
                return verdict if is_certain else _at_best(verdict)
            holds = self._holds(kind, value)
            if holds is False:
                return None
            is_certain &= bool(holds)
        return None

    def _verdict(self, kind: str, value: Any, chains: tuple[str, ...]) -> _Verdict:  # noqa: ANN401 - JSON
        if kind == "vmap":
            return self._look_up(value["key"], value["data"], chains)
        if kind not in {"jump", "goto"}:
            return _VERDICTS.get(kind, "return")
        if value["target"] in chains:
            return None
        return self.through((*chains, value["target"])) or ("return" if kind == "goto" else None)

    def _look_up(self, key: object, verdicts: object, chains: tuple[str, ...]) -> _Verdict:
        for element, statement in self._elements(verdicts):
            holds = self._is(key, element)
            verdict = None if holds is False else self._apply([statement], chains)
            if holds:
                return verdict
            if _at_best(verdict):
                return "accept"
        return None

    def _holds(self, kind: str, value: Any) -> bool | None:  # noqa: ANN401 - JSON
        if kind == "limit" and isinstance(value, dict):
            return not value.get("inv")
        if kind != "match":
            return kind in _WITHOUT_EFFECT or None
        left, comparison, right = value["left"], value["op"], value["right"]
        if self._lacks_header(left):
            return False
        if comparison in _COMPARISONS:
            port = self._port(left)
            return bool(_COMPARISONS[comparison](port, right)) if port and isinstance(right, int) else None
        results = {self._is(left, element) for element in self._elements(right)}
        if True not in results and None in results:
            return None
        return (True in results) != bool(comparison == "!=")

    def _elements(self, value: object) -> list[Any]:
        if isinstance(value, str) and value.startswith("@"):
            return self._table.sets.get(value[1:], [])
        if isinstance(value, dict) and "set" in value:
            return self._elements(value["set"])
        return value if isinstance(value, list) else [value]

    def _lacks_header(self, left: object) -> bool:
        present = {family_of(self._packet.source), *self._packet.protocol}
        match left:
            case {"payload": {"protocol": header}}:
                return header in (_IP_HEADERS | _OTHER_HEADERS) - present
            case {"concat": parts} | {"&": parts}:
                return any(map(self._lacks_header, parts))
        return False

    def _port(self, left: object) -> int:
        match left:
            case {"payload": {"field": "dport"}}:
                return self._packet.port
            case {"payload": {"field": "sport"}}:
                return _CLIENT_PORT
        return 0

    def _is(self, left: object, element: object) -> bool | None:  # noqa: PLR0911 - one case a kind of key
        """Return whether the packet's value for the key ``left`` is ``element``."""
        packet = self._packet
        if self._lacks_header(left):
            return False
        match left, element:
            case _, {"elem": {"val": value}}:
                return self._is(left, value)
            case {"concat": keys}, {"concat": values}:
                results = set(map(self._is, keys, values, strict=False))
                return False not in results and (None not in results or None)
            case {"payload": {"protocol": "ip" | "ip6", "field": "saddr" | "daddr" as field}}, _:
                return _has_address(element, packet.source if field == "saddr" else packet.destination)
            case {"payload": {"field": "dport" | "sport"}}, _:
                return _has_port(element, self._port(left))
            case {"meta": {"key": "iif" | "iifname"}}, str(name) if packet.interface:
                return fnmatchcase(packet.interface, name)
            case {"meta": {"key": "iif" | "iifname" | "oif" | "oifname"}}, str(name) if name.startswith(OF_OTHERS):
                return False
        words = self._words(left)
        return str(element) in words if words and isinstance(element, str | int) else None

    def _words(self, left: object) -> tuple[str, ...]:
        """Return the names that nft prints for the packet's value of the key ``left``; empty if it is not known."""
        match left:
            case {"meta": {"key": "l4proto"}} | {"payload": {"field": "protocol" | "nexthdr"}}:
                return self._packet.protocol
            case {"meta": {"key": "nfproto" | "protocol"}}:
                return ("ip6", "ipv6") if ":" in self._packet.source else ("ip", "ipv4")
            case {"ct": {"key": "state" | "status"}}:
                return ("new",)
            case {"meta": {"key": "pkttype"}}:
                return ("host", "unicast")
        return ()


def _at_best(verdict: _Verdict) -> _Verdict:
    """Return the verdict of a rule that may not apply: the packet passes if it can."""
    return "accept" if verdict in {"accept", "return"} else None


def _has_address(element: object, network: str) -> bool | None:
    match element:
        case {"prefix": {"addr": address, "len": length}}:
            return within(network, f"{address}/{length}")
        case {"range": [first, last]}:
            return within(network, f"{first}-{last}")
    return within(network, str(element))


def _has_port(element: object, port: int) -> bool | None:
    match element:
        case int() if port:
            return element == port
        case {"range": [int(first), int(last)]} if port:
            return first <= port <= last
    return None
