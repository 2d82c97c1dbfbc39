"""The static routes of an adopted cluster return after a network service has deleted them."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.ssh import SshResult, host_files, host_script
from scaler.host import keep_routes
from scaler.host.unit_files import ParsedUnit, parse_unit
from scaler.install.installer import node_installer
from scaler.install.reference import route_keeper, workers
from scaler.install.reference.component_files import FoundFile
from scaler.model.plans import known_steps
from tests.fakes.context import Fakes, host
from tests.fakes.networks import TableSsh
from tests.unit import examples
from tests.unit.host.sandbox import Sandbox
from tests.unit.install.reference.workers import OTHER, model_of, worker

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.system

NEW = host("n9", 9)
UNIT = "routes.service"
UNIT_PATH = f"/etc/systemd/system/{UNIT}"
ROUTE = "/sbin/ip route add 10.244.2.0/24 via 10.0.0.2"
SCRIPT = """\
ip route add 10.244.1.0/24 via 10.0.0.1
ExecStart=-/sbin/ip route replace 10.244.2.0/24 via 10.0.0.2 dev eth0 onlink\r
ip -6 route add fd00:2::200/120 via fd00::2 || true
# ip route add 10.244.3.0/24 via 10.0.0.3
ip route add 192.0.2.0/24 via 10.0.0.4
ip route add 10.244.$N.0/24 via 10.0.0.5
"""


def joining(directory: Path, unit: str, script: str = "", states: str = "inactive\nactive\n") -> Any:
    """Return the context of a join of n9, whose network services have ``states``."""
    running = worker(1, f"#!/bin/sh\n{script}")
    files = running.setup.files | {UNIT_PATH: FoundFile(text=f"[Service]\n{unit}")}
    running = replace(running, setup=running.setup.model_copy(update={"files": files, "units": (UNIT,)}))
    context: Any = Fakes(directory, [NEW]).context
    context.cluster = context.cluster.model_copy(update={"workers": (host("n1", 1),)})
    context.ssh = TableSsh(lambda _host, _argv: SshResult(0, states, ""))
    model = model_of(running)
    state = examples.state(running.node)
    source = workers.copy_from_node(context, model, state, running, print, warn=print)
    entries = workers.entries_to_add(context, model, state, [NEW])
    context.plan = context.plan.model_copy(update={"from_model": source, "entries": entries})
    return context


def started_keeper(context: Any) -> ParsedUnit | None:
    bundle = node_installer(context.plan).variables(context, NEW, [NEW])["scaler_model"]
    if route_keeper.UNIT not in [unit["name"] for unit in bundle["units"]]:
        return None
    sources = {file["dest"]: file.get("src") for file in bundle["files"]}
    return parse_unit(sources[route_keeper.UNIT_PATH].read_text())


@pytest.mark.parametrize(("command", "script", "path"), [(ROUTE, "", UNIT_PATH), (f"/bin/sh {OTHER}", ROUTE, OTHER)])
def test_a_new_node_sets_its_routes_after_the_network_and_keeps_them(
    tmp_path: Path, command: str, script: str, path: str
) -> None:
    keeper = started_keeper(joining(tmp_path, f"ExecStart={command}", script))
    assert keeper
    assert keeper.words("Wants") == keeper.words("After") == ["network-online.target"]
    assert keeper.words("Before") == keeper.words("WantedBy") == [UNIT]
    assert keeper.variables("Environment")["ROUTES_FILE"].text == path


def test_a_unit_that_precedes_the_network_gets_no_ordering_cycle(tmp_path: Path) -> None:
    keeper = started_keeper(joining(tmp_path, f"ExecStart={ROUTE}\n[Unit]\nBefore=network-online.target"))
    assert keeper
    assert keeper.words("Before") == []


@pytest.mark.parametrize(("command", "states"), [(ROUTE, "inactive\ninactive\n"), ("/bin/true", "active\nactive\n")])
def test_other_nodes_stay_equal_to_the_model(tmp_path: Path, command: str, states: str) -> None:
    assert started_keeper(joining(tmp_path, f"ExecStart={command}", states=states)) is None


@pytest.mark.parametrize(
    ("starting", "added"),
    [("other.service", ["10.244.2.0/24 via 10.0.0.2 dev eth0 onlink", "fd00:2::200/120 via fd00::2"]), (UNIT, [])],
)
def test_only_missing_routes_to_pods_return(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, starting: str, added: list[str]
) -> None:
    sandbox = Sandbox(tmp_path)
    kernel = sandbox.write("kernel", "10.244.1.0/24 via 10.0.0.7 dev eth0\n")
    sandbox.stand_in("ip", f"'route show'*) grep . {kernel};; 'route add'*) shift 2; echo $* >> {kernel};;")
    sandbox.stand_in("systemctl", f"list-jobs*) echo 7 {starting} start running;;")
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    for _ in range(2):
        keep_routes.restore(UNIT, str(sandbox.write("routes", SCRIPT)), ["10.244.0.0/16", "fd00:2::/112"])
    assert kernel.read_text().splitlines()[1:] == added


def test_a_route_leaves_the_file_before_the_kernel(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    context = joining(tmp_path, f"ExecStart={OTHER}", ROUTE)
    files = {OTHER: f"{ROUTE}\nip route add 10.244.9.0/24 via {NEW.address}"}
    texts_at_deletion = []

    def change_host(_ssh: object, _host: object, operation: str, *_: object, **__: object) -> None:
        if operation == "node.routes.delete":
            texts_at_deletion.append(files[OTHER])

    monkeypatch.setattr("scaler.install.etc_hosts.write", lambda *_: None)
    monkeypatch.setattr(host_files, "read", lambda _ssh, _host, path: files.get(path, ""))
    monkeypatch.setattr(host_files, "replace", lambda _ssh, _host, change, **_: files.update({change.path: change.new}))
    monkeypatch.setattr(host_script, "must_change", change_host)
    known_steps.find("entries_added").undo(context, NEW)
    assert texts_at_deletion == [ROUTE]
