"""What pod-routes tells BIRD, out of the Nodes."""

from __future__ import annotations

import argparse
import base64
import io
import json
import threading
from contextlib import closing, suppress
from typing import TYPE_CHECKING, Any

import pytest

from scaler import assets
from tests.servers.certificates import CASES, Presenter

if TYPE_CHECKING:
    from collections.abc import Iterator

SOURCE = (assets.TEMPLATES / "routed" / "pod-routes.py").read_text(encoding="utf-8")
LABEL = "node-restriction.kubernetes.io/route-reflector"


@pytest.fixture(scope="module")
def script() -> dict[str, Any]:
    """The script's functions; its last line would follow Nodes for ever."""
    source = SOURCE.rstrip()
    assert source.endswith("\nmain()")
    found: dict[str, Any] = {"__name__": "pod_routes"}
    exec(compile(source.removesuffix("main()"), "pod-routes", "exec"), found)  # noqa: S102 - our own file
    found["PAUSE_SECONDS"] = 0
    return found


def nodes(script: dict[str, Any], *reflectors: str) -> dict[str, Any]:
    found = {}
    for number, name in enumerate(("m1", "n1", "n2")):
        found[name] = script["route_of"](
            {
                "metadata": {"name": name, "labels": {LABEL: "true"} if name in reflectors else {}},
                "spec": {"podCIDR": f"10.244.{number}.0/24"},
                "status": {"addresses": [{"type": "InternalIP", "address": f"10.0.0.{number + 1}"}]},
            }
        )
    return found


def bird_config(script: dict[str, Any], own: str, routing: str, *reflectors: str) -> str:
    arguments = argparse.Namespace(routing=routing, as_number=64512)
    text: str = script["neighbours"](nodes(script, *reflectors), own, arguments)
    return text


def test_in_a_mesh_each_node_is_a_neighbour_that_tells_its_own_route_only(script: dict[str, Any]) -> None:
    text = bird_config(script, "n1", "bgp-mesh")
    assert "route 10.244.1.0/24 blackhole;" in text
    assert "neighbor 10.0.0.1 as 64512;\n  ipv4 { import where net = 10.244.0.0/24; };" in text
    assert text.count("protocol bgp") == 2
    assert "rr client" not in text


def test_a_client_talks_to_reflectors_alone_and_takes_all_from_them(script: dict[str, Any]) -> None:
    text = bird_config(script, "n2", "bgp-reflector", "m1")
    assert (text.count("protocol bgp"), "node_10_0_0_1" in text, "import where" in text) == (1, True, False)


def test_a_reflector_talks_to_all_and_passes_its_clients_routes_on(script: dict[str, Any]) -> None:
    text = bird_config(script, "m1", "bgp-reflector", "m1", "n1")
    assert text.count("protocol bgp") == 2
    assert text.count("rr client;") == 1
    client = text[text.index("# n2") :]
    assert "rr client;" in client
    assert "import where net = 10.244.2.0/24" in client


def test_a_node_whose_own_range_is_not_known_yet_has_nothing_to_tell(script: dict[str, Any]) -> None:
    assert bird_config(script, "n9", "bgp-mesh") == ""


def test_a_node_labelled_as_reflector_announces_all_routes_in_a_mesh_too(script: dict[str, Any]) -> None:
    text = bird_config(script, "n1", "bgp-mesh", "m1")
    assert text.count("import where") == 1


@pytest.mark.parametrize(
    "addresses",
    [["10.0.0.9;\n}\nprotocol kernel {}"], ["fd00::9"], [" 10.0.0.9"]],
)
def test_what_is_no_ipv4_address_does_not_come_into_birds_file(script: dict[str, Any], addresses: list[str]) -> None:
    node = {
        "metadata": {"name": "n3"},
        "spec": {"podCIDR": "10.244.3.0/24"},
        "status": {"addresses": [{"type": "InternalIP", "address": each} for each in addresses]},
    }
    assert script["route_of"](node) is None
    node["status"] = {"addresses": [{"type": "InternalIP", "address": each} for each in [*addresses, "10.0.0.9"]]}
    assert script["route_of"](node)[1] == "10.0.0.9"
    node["spec"] = {"podCIDR": "fd00::/64"}
    assert script["route_of"](node) is None


@pytest.mark.parametrize(("address", "routes"), [("fd00::9", {"fd00:2::/64": "fd00::9"}), ("fd00::9%x\nlink", {})])
def test_a_dual_stack_node_has_two_routes(script: dict[str, Any], address: str, routes: dict[str, str]) -> None:
    node = {
        "metadata": {"name": "n3"},
        "spec": {"podCIDRs": ["10.244.3.0/24", "fd00:2::/64"]},
        "status": {"addresses": [{"type": "InternalIP", "address": each} for each in ("10.0.0.9", address)]},
    }
    assert script["gateways"]({"n3": script["route_of"](node)}) == {"10.244.3.0/24": "10.0.0.9", **routes}


def test_two_nodes_with_one_address_leave_the_file_readable(script: dict[str, Any]) -> None:
    known = nodes(script)
    known["n3"] = ("10.244.3.0/24", known["n2"][1], False)
    text = script["neighbours"](known, "m1", argparse.Namespace(routing="bgp-mesh", as_number=64512))
    assert text.count("protocol bgp node_10_0_0_3 ") == 1


def test_a_static_route_stays_until_bird_has_one(script: dict[str, Any], monkeypatch: pytest.MonkeyPatch) -> None:
    ran: list[str] = []
    kernel = {"197": "10.244.0.0/24 via 10.0.0.1\n10.244.2.0/24 via 10.0.0.3\n", "12": "10.244.0.0/24 via 10.0.0.1\n"}

    def ip(*commands: str) -> str:
        ran.extend(commands)
        return kernel[commands[0].split()[-1]] if commands[0].startswith("show") else ""

    monkeypatch.setitem(script, "ip", ip)
    script["settle"]({}, script["untold"](nodes(script)))
    assert [command for command in ran if not command.startswith("show")] == ["del 10.244.0.0/24 proto 197"]


def test_nodes_are_listed_only_once(script: dict[str, Any], monkeypatch: pytest.MonkeyPatch) -> None:
    def node(number: int, version: str) -> object:
        return {
            "metadata": {"name": f"n{number}", "resourceVersion": version},
            "spec": {"podCIDR": f"10.244.{number}.0/24"},
            "status": {"addresses": [{"type": "InternalIP", "address": f"10.0.0.{number}"}]},
        }

    def event(kind: str, data: object) -> object:
        return {"type": kind, "object": data}

    responses: dict[tuple[str, str], list[object]] = {
        ("list", ""): [{"items": [node(1, "1")], "metadata": {"continue": "more"}}],
        ("list", "more"): [{"items": [node(2, "2")], "metadata": {"resourceVersion": "5"}}],
        ("watch", "5"): [
            event("MODIFIED", node(2, "6")),
            event("ADDED", node(3, "7")),
            event("BOOKMARK", {"metadata": {"resourceVersion": "9"}}),
        ],
        ("watch", "9"): [event("DELETED", node(2, "10")), event("ERROR", {"code": 410})],
    }

    def get(_: object, **query: str) -> io.StringIO:
        key = ("watch", query["resourceVersion"]) if "watch" in query else ("list", query["continue"])
        return io.StringIO("\n".join(map(json.dumps, responses.pop(key))))

    routed = []
    monkeypatch.setitem(script, "connect", str)
    monkeypatch.setitem(script, "get", get)
    monkeypatch.setitem(script, "settle", lambda wanted: routed.append([each[-1] for each in wanted.values()]))
    script["follow"](argparse.Namespace(kubeconfig="", node="n1", routing="static"))
    assert (routed, responses) == ([["2"], ["2", "3"], ["2", "3"], ["3"]], {})


def test_changes_that_arrive_together_are_applied_together_even_if_the_watch_breaks(
    script: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    all_sent = threading.Event()
    applied_counts = []

    def watch(*_: object, **__: object) -> Iterator[str]:
        for number in range(200):
            node = {
                "metadata": {"name": f"n{number}", "resourceVersion": str(number)},
                "spec": {"podCIDR": f"10.244.{number}.0/24"},
                "status": {"addresses": [{"type": "InternalIP", "address": f"10.0.0.{number}"}]},
            }
            yield json.dumps({"type": "ADDED", "object": node})
        all_sent.set()
        raise ConnectionResetError

    def apply_slowly(known: dict[str, object], _: object) -> None:
        if known:
            assert all_sent.wait(10), "the watch is not read while routes are written"
            applied_counts.append(len(known))

    monkeypatch.setitem(script, "connect", str)
    monkeypatch.setitem(script, "list_nodes", lambda _: ({}, "0"))
    monkeypatch.setitem(script, "get", watch)
    monkeypatch.setitem(script, "apply", apply_slowly)
    with pytest.raises(ConnectionResetError):
        script["follow"](argparse.Namespace(kubeconfig=""))
    assert applied_counts[-1] == 200
    assert len(applied_counts) <= 2


def test_a_node_without_an_address_is_no_neighbour(script: dict[str, Any]) -> None:
    bare = {"metadata": {"name": "n3"}, "spec": {"podCIDR": "10.244.3.0/24"}, "status": {}}
    assert script["route_of"](bare) is None


@pytest.mark.parametrize("name", ["ordinary, valid", "common name"])
def test_a_common_name_does_not_count_as_the_api_servers_name(script: dict[str, Any], tmp_path: Any, name: str) -> None:
    case = CASES[name]
    files = {
        "certificate-authority": case.ca,
        "client-certificate": case.served.certificate,
        "client-key": case.served.key,
    }
    lines = [f"{key}-data: {base64.b64encode(pem).decode()}" for key, pem in files.items()]
    with Presenter(tmp_path, case.served) as server:
        (tmp_path / "config").write_text("\n".join([*lines, f"server: https://{case.name}:{server.server_port}"]))
        with closing(script["connect"](tmp_path / "config")) as api, suppress(OSError):
            api.request("GET", "/")
            api.getresponse().read()
    assert server.requests == ([] if case.fault else ["/"])
