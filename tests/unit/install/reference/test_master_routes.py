"""Masters that are no Nodes get and keep the routes of the others; each has a real kernel's network namespace."""

from __future__ import annotations

import json
import random
import subprocess
import sys
from contextlib import ExitStack
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients import kube
from scaler.control_plane.add import repair
from scaler.errors import PreflightError
from scaler.host.static_routes import UNIT
from scaler.host.unit_files import parse_unit
from scaler.install.reference import master_installer, route_keeper, route_unit, workers
from scaler.install.reference import routes as master_routes
from scaler.install.reference.component_files import ComponentFiles
from scaler.install.reference.master import Part
from scaler.install.workers import POD_CIDRS
from scaler.model.drain import Drain
from scaler.model.plans import known_steps
from scaler.nodes import routed_masters
from scaler.workers.remove import recipe as remove_node
from tests.fakes.context import Fakes, host, plan
from tests.fakes.ssh import FakeMachine, ThisMachine
from tests.unit import examples
from tests.unit.install.reference.workers import model_of, worker

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.clients.ssh import SshResult
    from scaler.model.inventory import Host

M1, M2 = host("m1", 21), host("m2", 22)
N1, N2, N3 = (host(f"n{number}", number) for number in (1, 2, 3))
SERVICES = "10.96.0.0/16"
TO_PODS = {"10.244.1.0/24": [N1.address], "10.244.2.0/24": [N2.address]}
PER_NODE = ("10.244.1.0/24 via 10.0.0.1", "10.244.2.0/24 via 10.0.0.2")
SETUP = """
mount --bind "$0/units" /etc/systemd/system
ip link add name eth0 type veth peer name other
ip link set eth0 up; ip link set other up
ip address add "$1/24" dev eth0; ip address add fd00::99/64 dev eth0 nodad
echo ready; read -r _
"""


class Master:
    """A host with its own routes and units. systemctl does nothing."""

    def __init__(self, directory: Path, address: str, stack: ExitStack) -> None:
        self.units = directory / "units"
        (self.units / "multi-user.target.wants").mkdir(parents=True)
        (directory / "systemctl").symlink_to("/bin/true")
        self._scripts = ThisMachine(first=f"import os; os.environ['PATH'] = '{directory}:/usr/sbin:/usr/bin'")
        self._stack = stack
        process = self._start(["unshare", "-rnm", "sh", "-ec", SETUP, str(directory), address])
        self._enter = ["nsenter", f"--target={process.pid}", "-U", "-n", "-m", "--preserve-credentials"]

    def _start(self, argv: list[str]) -> subprocess.Popen[bytes]:
        """Start a process that runs until its input is closed."""
        process = self._stack.enter_context(subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert process.stdout
        assert process.stdout.readline() == b"ready\n"
        return process

    def start_daemon(self, name: str) -> None:
        self._start([*self._enter, "bash", "-c", f"exec -a {name} sh -c 'echo ready; read -r _'"])

    def run(self, on: Host, argv: list[str], stdin: str) -> SshResult:
        return self._scripts.run(on, [*self._enter, *argv], stdin=stdin)

    def shell(self, line: str) -> str:
        return subprocess.run([*self._enter, "sh", "-ec", line], capture_output=True, text=True, check=True).stdout

    def add(self, *routes: str) -> None:
        self.shell("\n".join(f"ip route add {route}" for route in routes))

    def add_with_unit(self, *routes: str) -> None:
        (self.units / "site.service").write_text("".join(f"ExecStart=/sbin/ip route add {each}\n" for each in routes))
        (self.units / "multi-user.target.wants/site.service").symlink_to("../site.service")
        self.add(*routes)

    def routes(self) -> dict[str, list[str]]:
        found = [route for family in "46" for route in json.loads(self.shell(f"ip -json -{family} route"))]
        hops = {route["dst"]: route.get("nexthops", [route]) for route in found}
        return {cidr: [hop["gateway"] for hop in each] for cidr, each in hops.items() if "gateway" in each[0]}

    def routes_after_boot(self) -> dict[str, list[str]]:
        """Delete all routes, and run the commands of the units."""
        commands = [f"ip {'-6' * (':' in cidr)} route delete {cidr}" for cidr in self.routes()]
        for unit in sorted(self.units.glob("*.service")):
            lines = (line.partition("=") for line in unit.read_text().splitlines())
            commands += [command.lstrip("-") for key, _, command in lines if key.startswith("ExecStart")]
        self.shell("\n".join(commands))
        return self.routes()


class Site:
    """An adopted cluster with the master m1, the host m2, and the workers n1 and n2."""

    def __init__(self, directory: Path, stack: ExitStack, monkeypatch: pytest.MonkeyPatch) -> None:
        self.m1, self.m2 = (Master(directory / each.name, each.address, stack) for each in (M1, M2))
        networks = {"pod_cidr": "10.244.0.0/16,fd00:2::/56", "service_cidr": SERVICES}
        adopted = {"masters_from_reference": True, "masters_are_nodes": False}
        self.fakes = Fakes(directory, [M1, M2, N1, N2, N3], masters=(M1,), workers=(N1, N2), **networks, **adopted)
        self.context: Any = self.fakes.context
        self.fakes.ssh.programs.append(self._run)
        self.state = examples.state(*map(self._node, (1, 2)))
        monkeypatch.setattr(kube, "inspect", lambda _: self.state)
        monkeypatch.setattr("scaler.install.etc_hosts.write", lambda *_: None)
        monkeypatch.setattr(master_installer, "_check_kubelet_user", lambda *_: None)

    def _node(self, number: int) -> Any:
        return examples.node(f"n{number}", f"10.0.0.{number}", cidr=f"10.244.{number}.0/24")

    def _run(self, on: Host, argv: list[str], stdin: str) -> SshResult | None:
        master = {"m1": self.m1, "m2": self.m2}.get(on.name)
        return master.run(on, argv, stdin) if master else None

    def apply(self, step: str, *hosts: Host) -> None:
        assert known_steps.find(step).apply(self.context, hosts) == {}

    def add_master(self) -> Any:
        part = Part(M1, ComponentFiles(units=(), commands={}, files={}, kubeconfigs={}))
        build = master_installer._prepare_node(self.context, self.state, [M2], part, print)
        self.context.plan = plan([M2], change="add-master", adds_to="masters", entries=build.entries)
        self.apply("entries_added", M2)
        self.list_both_masters()
        return build

    def list_both_masters(self) -> None:
        self.context.cluster = self.context.cluster.model_copy(update={"masters": (M1, M2)})

    def add_worker(self) -> list[Any]:
        warnings: list[Any] = []
        entries = workers.entries_to_add(self.context, model_of(worker(1)), self.state, [N3], warnings.append)
        self.context.plan = plan([N3], adds_to="workers", entries=entries)
        self.context[POD_CIDRS]["n3"] = "10.244.3.0/24"
        self.apply("entries_added", N3)
        self.state = examples.state(*self.state.nodes, self._node(3))
        return warnings

    def plan_removal(self, leaving: Host) -> list[str]:
        cluster = self.context.cluster
        entries = self.context.installer.workers.entries_to_remove(cluster, self.state, [leaving])
        requested = remove_node.RequestedHosts((leaving,))
        self.context.plan = remove_node.plan(
            cluster, requested, identities={}, pods=(), drain=Drain(), max_unavailable=1, entries=entries
        )
        return [spec.step for spec in self.context.plan.steps]

    def remove_worker(self, leaving: Host) -> None:
        self.plan_removal(leaving)
        self.apply("entries_removed", leaving)
        self.state = examples.state(*(node for node in self.state.nodes if node.name != leaving.name))

    def repair(self, master: Host) -> bool:
        self.context.plan = repair.with_route_repair(self.context, plan([master], change="add-master"), [master])
        for spec in self.context.plan.steps:
            self.apply(spec.step, master)
        return bool(self.context.plan.steps)


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    with ExitStack() as stack:
        yield Site(tmp_path, stack, monkeypatch)


@pytest.mark.long
def test_a_new_master_has_the_routes_of_the_others_until_a_rollback(site: Site) -> None:
    both = f"{SERVICES} nexthop via 10.0.0.1 nexthop via 10.0.0.2"
    site.m1.add(*PER_NODE, both, "fd00:2::/56 via fd00::1", "172.16.0.0/12 via 10.0.0.9", "default via 10.0.0.9")
    site.add_master()
    copied = {**TO_PODS, SERVICES: [N1.address, N2.address], "fd00:2::/56": ["fd00::1"]}
    assert site.m2.routes() == copied == site.m2.routes_after_boot()
    assert "Before=kube-apiserver.service" in (site.m2.units / UNIT).read_text()
    assert PER_NODE[0] in " ".join(
        known_steps.find("entries_added").describe(site.context.plan, site.context.cluster.settings)
    )
    known_steps.find("entries_added").undo(site.context, M2)
    assert site.m2.routes() == {} == site.m2.routes_after_boot()


@pytest.mark.long
def test_routes_that_a_network_manager_deletes_return(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    script = site.m2.units.with_name("keep-routes")
    monkeypatch.setattr(route_keeper, "_SCRIPT_PATH", str(script))
    site.m2.start_daemon("systemd-networkd")
    site.m1.add(*PER_NODE, f"{SERVICES} nexthop via 10.0.0.1 nexthop via 10.0.0.2")
    site.add_master()
    site.m2.shell("ip route flush scope global")
    assert site.m2.routes() == {}
    environment = parse_unit((site.m2.units / route_keeper.UNIT).read_text()).words("Environment")
    unit, path, networks = (each.partition("=")[2] for each in environment)
    restore = f'runpy.run_path("{script}")["restore"]("{unit}", "{path}", "{networks}".split(","))'
    site.m2.shell(f"PATH={script.parent}:$PATH {sys.executable} -c 'import runpy; {restore}'")
    assert site.m2.routes() == site.m1.routes()


@pytest.mark.long
def test_a_wider_route_is_copied_only_for_the_clusters_networks_and_leaves_with_the_master(site: Site) -> None:
    site.m1.add("10.0.0.0/8 via 10.0.0.9")
    site.add_master()
    assert site.m2.routes() == {"10.244.0.0/16": ["10.0.0.9"], SERVICES: ["10.0.0.9"]}
    entries = site.context.installer.workers.entries_to_remove(site.context.cluster, site.state, [M2])
    site.context.plan = plan([M2], change="remove-master", removes_from="masters", entries=entries)
    site.apply("entries_removed", M2)
    assert site.m2.routes() == {} == site.m2.routes_after_boot()


@pytest.mark.long
def test_all_masters_follow_the_workers_also_where_the_site_has_a_unit(site: Site) -> None:
    site.m1.add_with_unit(*PER_NODE, f"{SERVICES} via 10.0.0.2")
    site.add_master()
    site.add_worker()
    expected = {**TO_PODS, "10.244.3.0/24": [N3.address], SERVICES: [N2.address]}
    assert site.m1.routes() == site.m2.routes() == expected

    order = site.plan_removal(N2)
    assert order.index("routes_moved") < order.index("nodes_drained")
    site.apply("routes_moved", N2)
    expected[SERVICES] = [N1.address]
    assert site.m1.routes() == site.m2.routes() == expected

    site.remove_worker(N2)
    del expected["10.244.2.0/24"]
    for master in (site.m1, site.m2):
        assert master.routes() == expected == master.routes_after_boot()


@pytest.mark.long
def test_the_unit_of_an_earlier_release_keeps_its_routes_except_that_of_a_returning_node(site: Site) -> None:
    saved = (PER_NODE[0], "10.244.9.0/24 via 10.0.0.3")
    commands = "".join(f"ExecStartPre=/sbin/ip route replace {route}\n" for route in saved)
    (site.m1.units / UNIT).write_text(route_unit.WITHOUT_ROUTES.replace("ExecStart=", f"{commands}ExecStart="))
    site.m1.add(*saved)
    site.add_worker()
    expected = {"10.244.1.0/24": [N1.address], "10.244.3.0/24": [N3.address]}
    assert site.m1.routes() == expected == site.m1.routes_after_boot()


@pytest.mark.long
def test_masters_without_routes_to_single_nodes_get_none(site: Site) -> None:
    site.m1.add("10.244.0.0/16 via 10.0.0.1")
    site.add_worker()
    assert (site.context.plan.entries.routes_on, site.m1.routes()) == ((), {"10.244.0.0/16": [N1.address]})
    assert not site.repair(M1)


@pytest.mark.long
def test_add_master_repairs_a_master_that_was_down(site: Site) -> None:
    site.m1.add(*PER_NODE, f"{SERVICES} via 10.0.0.2")
    site.add_master()
    site.fakes.ssh.machines["m2"] = FakeMachine({}, unreachable=True)
    (warning,) = site.add_worker()
    assert warning.fix.endswith("scaler add-master m2")
    site.remove_worker(N2)
    site.fakes.ssh.machines["m2"] = FakeMachine({})
    assert not site.repair(M1)
    assert site.repair(M2)
    expected = {"10.244.1.0/24": [N1.address], "10.244.3.0/24": [N3.address], SERVICES: [N1.address]}
    assert site.m2.routes() == expected == site.m2.routes_after_boot()
    assert not site.repair(M2)


@pytest.mark.long
@pytest.mark.parametrize(("daemon", "network"), [("kube-proxy", SERVICES), ("flanneld", "10.244.0.0/16")])
def test_a_daemon_that_is_not_copied_is_refused_until_the_advice_is_followed(
    site: Site, daemon: str, network: str
) -> None:
    site.m1.start_daemon(daemon)
    site.m1.add(*PER_NODE)
    with pytest.raises(PreflightError, match=f"m1 reaches {network}.* through {daemon}") as refusal:
        site.add_master()
    if daemon == "flanneld":
        site.m2.start_daemon(daemon)
    else:
        site.m1.shell(refusal.value.hint.partition(": ")[2].partition(";")[0])
    site.add_master()
    assert site.m2.routes() == ({} if daemon == "flanneld" else site.m1.routes())


@pytest.mark.long
def test_the_plan_names_a_route_whose_gateway_is_in_another_subnet(site: Site) -> None:
    site.m1.shell("ip address add 10.0.7.21/24 dev eth0")
    site.m1.add(*PER_NODE, f"{SERVICES} via 10.0.7.1")
    (warning,) = site.add_master().warnings
    assert SERVICES in warning.message
    assert site.m2.routes_after_boot() == TO_PODS


@pytest.mark.long
def test_a_worker_that_a_master_cannot_route_to_is_not_done(site: Site) -> None:
    site.m1.add(*PER_NODE)
    site.context.plan = plan([N3], adds_to="workers")
    routed_masters.add(site.context, M1, {"10.0.7.3": "10.244.3.0/24"})
    assert [(each.kind, each.subject) for each in site.context.findings] == [("unmet", "m1")]


@pytest.mark.long
@pytest.mark.parametrize(("others", "kind"), [(["10.0.7.3"], "unmet"), ([], "action")])
def test_a_lost_route_to_services_matters_if_a_node_stays(site: Site, others: list[str], kind: str) -> None:
    site.m1.add(PER_NODE[0], f"{SERVICES} via 10.0.0.1")
    site.state = examples.state(site._node(1), *(examples.node("n3", address) for address in others))
    site.remove_worker(N1)
    assert [each.kind for each in site.context.findings if each.cause == "routes-not-updated"] == [kind]


def test_the_routes_of_a_unit_are_read_and_edited() -> None:
    rng = random.Random(1)  # noqa: S311 - test data

    def gateways(prefix: str, fewest: int) -> tuple[str, ...]:
        return tuple(f"{prefix}{number}" for number in rng.sample(range(1, 30), rng.randint(fewest, 3)))

    families = {f"10.244.{n}.0/24": "10.0.0." for n in range(50)} | {f"fd00:{n}::/64": "fd00::" for n in range(1, 50)}
    routes = {cidr: gateways(prefix, 1) for cidr, prefix in families.items()}
    changes = {cidr: gateways(families[cidr], 0) for cidr in rng.sample(sorted(families), 50)}
    text = route_unit.of_master(M1.address, routes)
    assert master_routes.routes_in(text) == routes
    expected = {cidr: via for cidr, via in (routes | changes).items() if via}
    assert master_routes.edit_commands(text, changes) == route_unit.of_master(M1.address, expected)
