"""An API server loses its clients before it stops, and its host's network after that."""

from __future__ import annotations

import json

import pytest

from scaler.errors import UnmetError
from tests.fakes.api_service import RENEWAL_SECONDS, FakeApiService
from tests.fakes.control_plane import APISERVER
from tests.fakes.controllers import Controllers, before
from tests.fakes.daemonsets import FakeDaemonSets
from tests.fakes.late_network import LateNetwork
from tests.fakes.upgrades import UpgradingCluster
from tests.fakes.whole_cluster import WholeCluster
from tests.messages import naming

pytestmark = pytest.mark.system

MASTERS = ("m1", "m2", "m3")
REMOVE = ("remove-master", "m3", "--allow-even")
KUBELET = "kubelet.service"


@pytest.fixture
def cluster(tmp_path, request):
    line = request.getfixturevalue("line") if "line" in request.fixturenames else ""
    return UpgradingCluster(tmp_path) if line.startswith("upgrade") else WholeCluster(tmp_path)


@pytest.fixture
def machines(cluster, tmp_path, monkeypatch):
    return Controllers(tmp_path, monkeypatch, cluster.session)


def set_flags(cluster, flags):
    """Change what a host reports of its API server's command line, apart from the comparison of the masters."""
    components = cluster._components

    def with_flags(machine):
        found = components(machine)
        found["components"].get("kube-apiserver", []).extend(flags)
        return found

    cluster._components = with_flags


@pytest.mark.parametrize(
    "line",
    [
        "remove-master m3 --allow-even",
        "add-master m6 --allow-even",
        "certs renew m1 m2 m3 --all",
        "upgrade --to 1.27.4 --control-plane-only",
        "apply",
    ],
)
def test_an_api_server_without_a_shutdown_delay_leaves_the_service_before_it_stops(cluster, machines, line):
    if line == "apply":
        cluster.role_variables["all"] = {"kube_apiserver_extra_args": {"max-requests-inflight": "500"}}
    service = FakeApiService(cluster)
    machines.scaler(*line.split(), "--yes")
    assert {stop for stop in service.stops if stop[0] in MASTERS} == {(name, False) for name in MASTERS}


@pytest.mark.parametrize("line", ["remove-master m3 --allow-even", "reboot m1 m2 m3"])
def test_slow_preparations_come_before_the_api_server_leaves_the_service(cluster, machines, line):
    fakes = cluster.fakes
    write_list = fakes.playbooks.programs["apiserver_lists.yml"]

    def write_list_slowly(*arguments):
        fakes.clock.sleep(RENEWAL_SECONDS)
        return write_list(*arguments)

    def stop_member_slowly(_host, argv, _stdin):
        if "units.start_later" in argv:
            fakes.clock.sleep(RENEWAL_SECONDS)

    fakes.playbooks.programs["apiserver_lists.yml"] = write_list_slowly
    fakes.ssh.programs.insert(0, stop_member_slowly)
    service = FakeApiService(cluster)
    machines.scaler(*line.split(), "--yes")
    assert set(service.stops) == {(name, False) for name in MASTERS}


def test_the_lease_is_found_below_another_prefix(cluster, machines):
    set_flags(cluster, ["--etcd-prefix=/site/"])
    service = FakeApiService(cluster, "/site")
    machines.scaler(*REMOVE, "--yes")
    assert set(service.stops) == {(name, False) for name in MASTERS}


@pytest.mark.parametrize(("delay", "deletions"), [("3s", 0), ("70s", 0), ("1s", 3), ("500ms", 3)])
def test_an_api_server_with_enough_shutdown_delay_leaves_the_service_by_itself(cluster, machines, delay, deletions):
    set_flags(cluster, [f"--shutdown-delay-duration={delay}"])
    FakeApiService(cluster)
    machines.scaler(*REMOVE, "--yes")
    assert len(cluster.etcd.deleted) == deletions


def test_the_only_api_server_stays_in_the_service(tmp_path, monkeypatch):
    cluster = WholeCluster(tmp_path, masters=1)
    service = FakeApiService(cluster)
    Controllers(tmp_path, monkeypatch, cluster.session).scaler("certs", "renew", "m1", "--all", "--yes")
    assert (set(service.stops), cluster.etcd.deleted) == ({("m1", True)}, [])


@pytest.mark.parametrize("line", ["remove-master m3 --allow-even", "certs renew m1 m2 m3 --all", "reboot m1"])
@pytest.mark.parametrize("kind", ["EndpointSlice", "Endpoints"])
def test_no_api_server_stops_if_the_endpoints_may_not_be_changed(cluster, machines, line, kind):
    service = FakeApiService(cluster)
    cluster.kube.refuse = lambda request: "read-only" if request[:2] == ("update", kind) else None
    result = machines.scaler(*line.split(), "--yes", exit_code=None)
    assert result["error"]["message"] == naming("cannot leave the Service", "read-only")
    assert (service.stops, cluster.etcd.deleted) == ([], [])


def test_the_run_is_not_done_if_the_endpoints_are_denied_only_at_the_stop(cluster, machines):
    FakeApiService(cluster)

    def refuse(request):
        # The dry run sends all three endpoints.
        is_real = request[:2] == ("update", "EndpointSlice") and not request.body["endpoints"][2:]
        return "read-only" if is_real else None

    cluster.kube.refuse = refuse
    result = machines.scaler("certs", "renew", "m1", "--all", "--yes", exit_code=UnmetError.exit_code)
    assert json.dumps(result) == naming("api-endpoint-not-withdrawn", "read-only")
    assert cluster.etcd.deleted == []


@pytest.mark.parametrize(
    ("line", "rollback_at"),
    [
        ("remove-master m3 --allow-even", ""),
        ("replace-master m3 m6", ""),
        ("remove-master m3 --allow-even", "leader_moved"),
    ],
)
def test_the_api_server_of_a_leaving_master_never_runs_without_its_network(cluster, machines, line, rollback_at):
    daemons = FakeDaemonSets(cluster.kube)
    volume = {"name": "config", "hostPath": {"path": "/etc/cni/net.d"}}
    daemons.add("cni", volumes=[volume], tolerations=[{"operator": "Exists"}])
    units = cluster.machines["m3"].units
    units.add(KUBELET)
    networks_while_running = set()

    def record(_):
        daemons.reconcile()
        if APISERVER in units:
            networks_while_running.add((KUBELET in units, "m3" in daemons.serving("cni")))

    if rollback_at:
        run = machines.kill(before(rollback_at), *line.split())
        assert units.isdisjoint({APISERVER, KUBELET})
        machines.take_over("first")
        line = f"runs rollback {run}"
    with machines.observing(record):
        machines.scaler(*line.split(), "--yes")
    assert networks_while_running == {(True, True)}


def test_a_rollback_waits_for_a_network_that_has_changed_meanwhile(cluster, machines):
    run = machines.kill(before("leader_moved"), *REMOVE)
    machines.take_over("first")
    network = LateNetwork(cluster, "m3")
    machines.scaler("runs", "rollback", run, "--yes")
    assert (network.at_starts, cluster.starts.detours) == ([True], {})


def test_a_rollback_is_not_done_if_the_api_server_starts_without_its_network(cluster, machines):
    run = machines.kill(before("leader_moved"), *REMOVE)
    machines.take_over("first")
    LateNetwork(cluster, "m3", recovers=False)
    result = machines.scaler("runs", "rollback", run, "--yes", exit_code=UnmetError.exit_code)
    assert result["error"]["message"] == naming("m3", "before its network")
    assert APISERVER in cluster.machines["m3"].units
