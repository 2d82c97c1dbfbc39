"""``set-endpoint``, on hosts whose files are real."""

from __future__ import annotations

import shutil
from itertools import count
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.kube import resources
from scaler.control_plane.api_clients import probes as api_clients
from scaler.engine.journal import Journal
from scaler.inventory import api_endpoint
from scaler.maintenance.endpoint.steps import finish
from scaler.pki.certificates import SERVER, CertificateSubject, issue
from tests.fakes.certificates import certificates_of
from tests.fakes.endpoint import MovingCluster
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli, opened
from tests.unit.cli.renewals import run
from tests.unit.engine.faults import KilledError

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from scaler.control_plane.api_clients.model import HostClients
    from scaler.engine.events import Event

    Build = Callable[..., MovingCluster]

OLD, VIP, NEW, SITE = "10.0.0.1:6443", "10.0.0.99", "10.0.0.99:8443", "10.0.0.98:443"
THIS_MACHINE = "10.0.0.202"
ONE_BALANCER = {"balancers": 1, "api_endpoint": "10.0.0.21:6443"}


@pytest.fixture
def build(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Build:
    numbers = count()
    monkeypatch.setattr(finish, "source_address", lambda _: THIS_MACHINE)

    def create(**more: Any) -> MovingCluster:
        directory = tmp_path / str(next(numbers))
        directory.mkdir()
        cluster = MovingCluster(directory, "lb3", "lb4", **{"balancers": 0, "workers": 2, "api_endpoint": OLD, **more})
        cluster.forwards[SITE] = "10.0.0.1"
        opened(cluster, monkeypatch, directory)
        return cluster

    return create


def change(*argv: str, ok: bool = True) -> dict[str, Any]:
    result = run(*argv, "--yes")
    assert (result["exit_code"] == 0) is ok, result.get("error")
    return dict(result["data" if ok else "error"])


def move(*argv: str, ok: bool = True) -> dict[str, Any]:
    return change("set-endpoint", *(argv or ("--vip", VIP)), ok=ok)


def unfinished() -> list[str]:
    return [each["run"] for each in run("runs", "list", "--unfinished")["data"]["runs"]]


def state(cluster: MovingCluster) -> object:
    hosts = {name: cluster.servers(name) for name in cluster.services}
    records = list(cluster.directory.rglob("endpoint"))
    return cluster.files(), cluster.variables.read_text(), cluster.groups(), set(cluster.balancers), hosts, records


def must_be_moved(cluster: MovingCluster, new: str = NEW) -> None:
    now = cluster.session().cluster
    assert {server for host in now.workers for server in cluster.servers(host.name)} == {new}
    assert (now.settings.api_endpoint, api_endpoint.server_of(now.settings.admin_kubeconfig)) == (new, new)
    assert all(len(cluster.balancers[host.name].sends_to) == len(now.masters) for host in now.loadbalancers)
    assert (cluster.cut_off(), cluster.outages, list(cluster.directory.rglob("endpoint")), unfinished()) == ([],) * 4


def test_one_master_gets_a_vip_and_only_servers_and_one_name_change(build: Build) -> None:
    cluster = build(workers=3)
    certificate = cluster.place("m1") / "apiserver.crt"
    before, names, (old,) = cluster.files(), cluster.served_names("m1"), certificates_of(certificate)
    result = move()
    must_be_moved(cluster)
    changed = {path: content for path, content in cluster.files().items() if content != before[path]}
    del changed[certificate]
    assert all(content == before[path].replace(OLD.encode(), NEW.encode()) for path, content in changed.items())
    (new,) = certificates_of(certificate)
    assert (new.public_key(), new.not_valid_after_utc) == (old.public_key(), old.not_valid_after_utc)
    assert (cluster.served_names("m1"), cluster.servers("m1")) == ({*names, VIP}, {OLD})
    assert {name for _, name in cluster.restarts} == {"kubelet", "kube-proxy"}
    batches = [each["hosts"] for each in result["plan"]["steps"] if each["step"] == "kubeconfigs_moved"]
    assert batches == [["w1"], ["w2", "w3"]]
    assert cluster.settings.masters_are_loadbalancers
    assert (move()["run"], move("--address", NEW)["run"]) == (None, None)


def test_the_plan_states_the_restart_of_the_only_api_server_and_changes_nothing(build: Build) -> None:
    cluster = build()
    before = state(cluster)
    text = " ".join(invoke_cli("set-endpoint", "--vip", VIP, "--plan").stdout.split())
    assert text == naming(OLD, NEW, "API server of m1", "scaler restarts it", "kubelet.kubeconfig", "all.yml")
    assert state(cluster) == before


@pytest.mark.long
@pytest.mark.parametrize(
    ("start", "argv", "new", "group", "former"),
    [
        ({}, ["--vip", VIP, "--loadbalancers", "lb3, LB4"], f"{VIP}:6443", ["lb3", "lb4"], ""),
        ({}, ["--address", SITE], SITE, [], ""),
        (ONE_BALANCER, ["--vip", VIP, "--loadbalancers", "lb1,lb3"], f"{VIP}:6443", ["lb1", "lb3"], ""),
        (ONE_BALANCER, ["--loadbalancers", "lb3"], "10.0.0.23:6443", ["lb3"], "lb1"),
        ({"balancers": 2, "vip": True, "api_endpoint": "10.0.0.100:6443"}, ["--address", SITE], SITE, [], "lb2"),
    ],
)
def test_three_masters_move_to_each_kind_of_endpoint(
    build: Build, start: dict[str, Any], argv: list[str], new: str, group: list[str], former: str
) -> None:
    cluster = build(masters=3, **start)
    result = move(*argv)
    must_be_moved(cluster, new)
    assert cluster.groups()["loadbalancers"] == group
    if former:
        assert result["later"][former] == naming(f"remove-loadbalancer {former}")
        assert cluster.balancers[former].sends_to
    assert move(*argv)["run"] is None


@pytest.mark.long
def test_api_servers_that_do_not_reload_restart_out_of_the_load_balancer(build: Build) -> None:
    cluster = build(masters=2, **ONE_BALANCER)
    cluster.reloads = False
    move()
    must_be_moved(cluster)
    assert [host for host, name in cluster.restarts if name == "kube-apiserver"] == ["m1", "m2"]


@pytest.mark.long
def test_hosts_that_were_off_are_moved_by_the_same_command(build: Build) -> None:
    """One of them has the old endpoint."""
    cluster = build(masters=3)
    for name in ("m1", "w1"):
        cluster.power(name, on=False)
    result = run("set-endpoint", "--vip", VIP, "--yes")
    later = result["data"]["later"]
    assert result["exit_code"] == 2
    assert [later["w1"], later["m1"]] == [naming(f"set-endpoint --vip {VIP}")] * 2
    for name in ("m1", "w1"):
        cluster.power(name, on=True)
    assert (cluster.servers("w1"), cluster.servers("w2"), cluster.cut_off()) == ({OLD}, {NEW}, [])
    assert change("add-master", "m2", ok=False)["hint"] == naming(f"set-endpoint --address {NEW}")
    assert move()["later"]["m1"] == naming("add-loadbalancer m1")
    must_be_moved(cluster)


@pytest.mark.parametrize("fault", ["firewall", "proxy"])
def test_a_first_host_that_fails_keeps_its_server_and_stops_the_others(build: Build, fault: str) -> None:
    cluster = build()
    before = state(cluster)
    cluster.blocked, cluster.proxied = ({("w1", "m1", 8443)}, set()) if fault == "firewall" else (set(), {"w1"})
    assert move(ok=False)["message"] == naming("w1", NEW if fault == "firewall" else "NO_PROXY")
    assert cluster.servers("w1") == cluster.servers("w2") == {OLD}
    assert {host for host, _ in cluster.restarts} == cluster.proxied
    change("runs", "rollback", *unfinished())
    assert (state(cluster), unfinished()) == (before, [])


@pytest.fixture
def half_moved(build: Build) -> MovingCluster:
    cluster = build(masters=3)
    cluster.blocked = {("w2", name, 8443) for name in ("m1", "m2", "m3")}
    move(ok=False)
    assert cluster.servers("w1") == {NEW}
    return cluster


@pytest.mark.long
def test_a_rollback_keeps_the_endpoint_while_a_moved_host_is_off(half_moved: MovingCluster) -> None:
    half_moved.power("w1", on=False)
    move(ok=False)
    assert change("runs", "rollback", *unfinished(), ok=False)["message"] == naming(NEW, "w1")
    assert half_moved.cut_off() == []
    half_moved.power("w1", on=True)
    change("runs", "rollback", *unfinished())
    assert (half_moved.servers("w1"), half_moved.balancers) == ({OLD}, {})


@pytest.mark.long
def test_a_rollback_keeps_the_endpoint_for_the_hosts_of_an_abandoned_run(half_moved: MovingCluster) -> None:
    change("runs", "abandon", *unfinished())
    move(ok=False)
    change("runs", "rollback", *unfinished())
    assert half_moved.cut_off() == []


@pytest.mark.long
def test_an_unfinished_move_blocks_another_goal_and_restarts_of_masters(half_moved: MovingCluster) -> None:
    before = state(half_moved)
    for argv in (["set-endpoint", "--address", SITE], ["certs", "renew", "--all"]):
        assert change(*argv, ok=False)["hint"] == naming(f"runs resume {unfinished()[0]}")
    assert state(half_moved) == before


@pytest.mark.long
@pytest.mark.parametrize(("command", "server"), [("resume", NEW), ("rollback", OLD)])
def test_another_machine_continues_from_the_shared_journal(
    half_moved: MovingCluster, command: str, server: str
) -> None:
    (name,) = unfinished()
    shutil.rmtree(half_moved.directory / "state")
    half_moved.blocked.clear()
    change("runs", command, name)
    assert (half_moved.servers("w1"), half_moved.servers("w2"), half_moved.cut_off()) == ({server}, {server}, [])
    assert bool(half_moved.balancers) is (command == "resume")


def test_a_client_that_still_connects_directly_is_named(build: Build) -> None:
    cluster = build()
    cluster.machines["w2"].kubeconfigs["backup"] = ("/etc/backup.conf", f"https://{OLD}")
    assert move()["later"]["clients"] == naming("w2", "backup", "m1")


@pytest.mark.parametrize("lasting", [[], ["10.0.0.201"]])
def test_a_single_request_of_scaler_is_no_client_and_hides_none(
    build: Build, monkeypatch: pytest.MonkeyPatch, lasting: list[str]
) -> None:
    build()
    inspect, readings = api_clients.inspect, iter([["10.0.0.200", *lasting]])

    def with_request(*args: Any) -> HostClients:
        found, more = inspect(*args), [("10.0.0.1", address) for address in (THIS_MACHINE, *next(readings, lasting))]
        return found.model_copy(update={"incoming": (*found.incoming, *more)})

    monkeypatch.setattr(api_clients, "inspect", with_request)
    findings = run("set-endpoint", "--vip", VIP, "--yes")["findings"]
    assert [each["message"] for each in findings if each["cause"] == "direct-api-client"] == [*map(naming, lasting)]


@pytest.mark.long
def test_status_names_the_command_for_a_node_that_was_left_out_and_is_not_ready(build: Build) -> None:
    cluster = build()

    def nodes_to_move() -> list[str]:
        for name in ("w1", "w2"):
            status = {"conditions": [{"type": "Ready", "status": "Unknown"}]}
            cluster.session().kube.patch(resources.NODES, name, {"status": status}, subresource="status")
        return [each["message"] for each in run("status")["data"]["problems"] if f"--address {NEW}" in each["next"]]

    cluster.power("w1", on=False)
    move(ok=False)
    assert move(ok=False)["message"] == naming("w1", "left out")
    assert [each for each in nodes_to_move() if "Ready" in each] == [naming("w1")]
    cluster.power("w1", on=True)
    move()
    assert nodes_to_move() == []


def test_an_unknown_host_gets_a_hint_without_options_that_the_command_lacks(build: Build) -> None:
    build()
    hint = move("--loadbalancers", "lb9", ok=False)["hint"]
    assert (hint, "--name" in hint) == (naming("lb3", "standby"), False)


def test_bad_endpoints_are_refused_before_any_change(build: Build) -> None:
    cluster = build()
    cluster.lb_hosts.neighbours["10.0.0.97"] = "02:00:00:00:00:97"
    before = state(cluster)
    for argv, named in {
        "--vip 10.0.0.97": "02:00:00:00:00:97",
        "--vip 10.0.0.41": "10.0.0.41",
        "--vip 10.0.0.1": "10.0.0.1",
        "--vip 10.0.0.99/24": "--vip",
        "--vip 127.0.0.1": "loopback",
        "--address https://10.0.0.98:443": "--address",
        "--address 10.0.0.98:444": "refused",
        f"--address {SITE} --vip {VIP}": "one new endpoint",
        "--loadbalancers lb3,lb4": "several",
        "--loadbalancers lb9": "lb9",
    }.items():
        assert move(*argv.split(), ok=False)["message"] == naming(named), argv
    # Even a cluster with the same CA.
    subject = CertificateSubject("kube-apiserver", addresses=("10.0.0.98",))
    cluster.certificate = issue(cluster.pair("ca"), subject, [SERVER], cluster.now).certificate.decode()
    assert move("--address", SITE, ok=False)["message"] == naming("another cluster", SITE)
    assert (state(cluster), run("runs", "list")["data"]["runs"]) == (before, [])
    for path in cluster.directory.rglob("ca.key"):
        path.unlink()
    assert move(ok=False)["message"] == naming("m1", VIP, "pki_dir")


def call_at_each_event(monkeypatch: pytest.MonkeyPatch, tick: Callable[[], None]) -> None:
    write, replace = Journal.on_event, api_endpoint.write_files

    def on_event(journal: Journal, event: Event) -> None:
        write(journal, event)
        if event.kind in {"run-started", "step-intent", "step-fact", "step-done"}:
            tick()

    def write_files(contents: Any, *, write: bool) -> None:
        replace(contents, write=write)
        if write:
            tick()

    monkeypatch.setattr(Journal, "on_event", on_event)
    monkeypatch.setattr(api_endpoint, "write_files", write_files)


@pytest.mark.long
@pytest.mark.parametrize("then", ["resume", "again", "rollback"])
@pytest.mark.parametrize(
    ("start", "stride"),
    [({}, 9), pytest.param({}, 1, marks=pytest.mark.long), pytest.param(ONE_BALANCER, 1, marks=pytest.mark.long)],
)
@pytest.mark.rotating("start", "then")
def test_killed_at_each_event_the_move_is_resumed_or_rolled_back(
    build: Build, monkeypatch: pytest.MonkeyPatch, then: str, start: dict[str, Any], stride: int
) -> None:
    """Events are those of the journal, each change of a host, and each file that is written on this machine."""
    left = [0]
    argv, new = (["--vip", VIP, "--loadbalancers", "lb1,lb3"], f"{VIP}:6443") if start else ([], NEW)

    def tick() -> None:
        assert cluster.cut_off() == []
        left[0] -= 1
        if left[0] == 0:
            raise KilledError

    call_at_each_event(monkeypatch, tick)
    for number in count(1, stride):
        cluster = build(masters=2, **start)
        before, cluster.reloads, left[0] = state(cluster), not start, number
        cluster.heard.append(lambda _: tick())
        try:
            move(*argv)
        except KilledError:
            cluster.fakes.clock.sleep(1)
        else:
            break
        events = [
            line for path in cluster.directory.glob("state/*/runs/*.jsonl") for line in path.read_text().splitlines()
        ]
        final = any('"step-done"' in line and '"endpoint_confirmed"' in line for line in events)
        if then == "rollback" and unfinished():
            change("runs", "rollback", *unfinished(), ok=not final)
        if then == "rollback" and not final:
            assert (state(cluster), cluster.outages, unfinished()) == (before, [], []), number
            assert all(len(each.sends_to) == 2 for each in cluster.balancers.values())
            continue
        if then == "again" or not events:
            move(*argv)
        elif unfinished():
            change("runs", "resume")
        must_be_moved(cluster, new)
    assert number > 30


@pytest.mark.long
def test_an_api_server_that_lacks_members_of_etcd_is_left_for_add_master(build: Build) -> None:
    cluster = build(masters=3)
    cluster.machines["m1"].lists = cluster.machines["m1"].lists[:1]
    later = move()["later"]
    assert later["m1"] == naming("--etcd-servers", "scaler add-master m1")
    assert "m2" not in later


@pytest.mark.long
def test_the_way_to_another_vip_leads_through_a_master_that_runs(build: Build) -> None:
    cluster = build(masters=3)
    move()
    cluster.power("m1", on=False)
    assert move("--vip", "10.0.0.97", ok=False)["hint"] == naming("--address 10.0.0.2:6443")
