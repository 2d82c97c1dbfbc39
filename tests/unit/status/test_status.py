from __future__ import annotations

import json
import threading
from contextlib import closing
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any

import pytest

from scaler import status as use_case
from scaler.cli.output.console import text
from scaler.cli.output.status_view import view
from scaler.clients import parallel
from scaler.clients.clock import SystemClock
from scaler.clients.ssh import LoginError, LostError, SshResult
from scaler.control_plane import host_state
from scaler.engine.events import Event
from scaler.engine.journal import VERSION, Journal
from scaler.engine.lock import locked
from scaler.errors import PreflightError, ScalerError, UnreachableError
from scaler.model.etcd import Alarm
from scaler.model.inventory import Connection, Host
from scaler.model.plans.plan import Plan, StepSpec
from scaler.model.power import Power
from scaler.pki.certificates import SERVER, CertificateSubject, Pair, issue, new_ca
from scaler.status.health import problems
from tests.fakes.control_plane import APISERVER, ETCD, FakeControlPlane
from tests.fakes.kube import TIMEOUT
from tests.fakes.kubelets import serving_spec
from tests.messages import naming
from tests.unit.status.collecting import add_dns, collect, messages, power_off

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path


@pytest.fixture(autouse=True)
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    return tmp_path / "state" / "prod"


@pytest.fixture
def plane(tmp_path: Path) -> FakeControlPlane:
    cluster = FakeControlPlane(tmp_path, masters=3, workers=2, vip=True)
    add_dns(cluster)
    return cluster


def test_a_healthy_cluster_has_no_problem(plane: FakeControlPlane) -> None:
    seen = collect(plane)
    assert messages(seen, warnings=True) == []
    assert use_case.error(seen, problems(seen)) is None
    assert [node.name for node in seen.nodes or ()] == ["m1", "m2", "m3", "w1", "w2"]
    assert [(m.name, m.ready, m.version) for m in seen.masters] == [(f"m{n}", True, "1.20.2") for n in (1, 2, 3)]
    assert [(m.name, m.healthy) for m in seen.etcd.members] == [("m1", True), ("m2", True), ("m3", True)]
    assert seen.etcd.leader == "m1"
    assert [(b.name, [x.up for x in b.backends or ()], b.vip) for b in seen.balancers] == [
        ("lb1", [True, True, True], True),
        ("lb2", [True, True, True], False),
    ]
    assert (seen.dns.service, seen.dns.endpoints) == ("kube-dns", 2) if seen.dns else False


def test_power_states_are_shown_and_a_failing_bmc_is_only_a_warning(plane: FakeControlPlane) -> None:
    def standby(name: str, number: int, script: str) -> Host:
        power = Power(power="command", power_command=("sh", "-c", script))
        return Host(name=name, connection=Connection(address=f"10.0.9.{number}"), power=power)

    session = plane.session()
    assert "power" not in use_case.collect(session).model_dump()
    hosts = (standby("s1", 1, """echo '{"power": "off"}'"""), standby("s2", 2, "echo unplugged; exit 1"))
    session.cluster = session.cluster.model_copy(update={"standby": hosts})
    seen = use_case.collect(session)
    assert {name: each.state for name, each in seen.power.items()} == {"s1": "off", "s2": "unknown"}
    assert (messages(seen), messages(seen, warnings=True)) == ([], [naming("s2", "unplugged")])
    assert text(view(seen, problems(seen))) == naming("off", "s1", "unknown", "s2")


def test_nothing_is_written_and_no_lock_taken(plane: FakeControlPlane, state: Path) -> None:
    session = plane.session()
    before = {path: path.stat().st_mtime_ns for path in plane.directory.rglob("*") if path.is_file()}
    use_case.collect(session)
    assert not state.exists()
    assert plane.events == []
    assert {path: path.stat().st_mtime_ns for path in plane.directory.rglob("*") if path.is_file()} == before


def test_with_the_api_down_etcd_hosts_and_balancers_are_shown(plane: FakeControlPlane) -> None:
    for name in ("m1", "m2", "m3"):
        plane._stop(plane.machines[name], APISERVER)
    seen = collect(plane)
    assert seen.nodes is None
    assert [m.healthy for m in seen.etcd.members] == [True, True, True]
    assert [backend.up for backend in seen.balancers[0].backends or ()] == [False, False, False]
    assert set(seen.hosts.values()) == {""}
    assert "nodes, DNS, workloads and the Lease of kube-system" in {each.what for each in seen.unknown}
    assert isinstance(use_case.error(seen, problems(seen)), PreflightError)


def test_without_ssh_the_api_is_shown_and_etcd_is_unknown(plane: FakeControlPlane) -> None:
    for machine in plane.fakes.ssh.machines.values():
        machine.unreachable = True
    seen = collect(plane)
    assert seen.api
    assert len(seen.nodes or ()) == 5
    assert [m.healthy for m in seen.etcd.members] == [None, None, None]
    assert [b.backends for b in seen.balancers] == [None, None]
    assert "etcd: quorum is unknown: 3 of 3 voting members could not be queried" in messages(seen)
    assert {each.what for each in seen.unknown} >= {"host m1", "host lb2", "etcd's member list"}


def test_where_nothing_answers_that_is_the_answer(plane: FakeControlPlane) -> None:
    power_off(plane, "m1", "m2", "m3")
    for name in ("lb1", "lb2"):
        plane.fakes.ssh.machines[name].unreachable = True
    seen = collect(plane)
    assert isinstance(use_case.error(seen, problems(seen)), UnreachableError)


def time_out(cluster: FakeControlPlane, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cluster.fakes.kube, "unreached", lambda _: TIMEOUT)


def test_a_timeout_of_the_api_servers_is_no_answer(plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch) -> None:
    time_out(plane, monkeypatch)
    seen = collect(plane)
    assert [master.ready for master in seen.masters] == [None, None, None]
    assert "no_answer" not in seen.model_dump()["masters"][0]
    output = text(view(seen, problems(seen)))
    assert "masters no answer" in output
    assert "master m1: no answer" in output
    assert not any(words in output for words in ("not ready", "is ready:", "0 of 3", " down"))
    assert isinstance(use_case.error(seen, problems(seen)), PreflightError)


def test_a_cluster_whose_hosts_all_time_out_is_unreachable(
    plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch
) -> None:
    time_out(plane, monkeypatch)
    for machine in plane.fakes.ssh.machines.values():
        machine.unreachable = True
    seen = collect(plane)
    assert isinstance(use_case.error(seen, problems(seen)), UnreachableError)


def test_a_busy_host_whose_commands_time_out_once_is_healthy(plane: FakeControlPlane) -> None:
    attempted = set()

    def slow_at_first(host: Host, argv: list[str], stdin: str) -> None:
        if argv[0] != "ip" and (command := (host.name, *argv, stdin)) not in attempted:
            attempted.add(command)
            raise LostError(f"{host.name}: lost while running {argv[0]}: TimeoutError")

    plane.fakes.ssh.programs.insert(0, slow_at_first)
    assert messages(collect(plane)) == []


def test_one_unreachable_master_is_named_and_the_others_are_shown(plane: FakeControlPlane) -> None:
    power_off(plane, "m2")
    seen = collect(plane)
    assert [(m.name, m.healthy) for m in seen.etcd.members] == [("m1", True), ("m2", None), ("m3", True)]
    assert [(m.name, m.ready) for m in seen.masters] == [("m1", True), ("m2", False), ("m3", True)]
    assert messages(seen)[0].startswith("host m2: SSH")
    assert not any("quorum" in line for line in messages(seen))


def test_a_powered_off_master_is_one_problem_with_its_effects(plane: FakeControlPlane) -> None:
    power_off(plane, "m2")
    plane.fakes.kube.of("Node")["m2"]["status"]["conditions"] = [{"type": "Ready", "status": "Unknown"}]
    seen = collect(plane)
    lines = text(view(seen, problems(seen))).splitlines()
    assert [line for line in lines if line.startswith("✗")] == [naming("host m2", "SSH")]
    related = [line for line in lines if line.startswith("  related:")]
    assert related == [naming(each) for each in ("master m2", "lb1", "lb2", "node m2", "certificate")]
    assert str(use_case.error(seen, problems(seen))).endswith(": 1 problem")
    assert len(problems(seen)) == 6


def test_a_refused_login_does_not_explain_a_stopped_api_server(plane: FakeControlPlane) -> None:
    def refuse(host: Host, _argv: list[str], _stdin: str) -> None:
        if host.name == "m2":
            raise LoginError("m2: the key is refused")

    plane.fakes.ssh.programs.insert(0, refuse)
    plane._stop(plane.machines["m2"], APISERVER)
    seen = collect(plane)
    output = text(view(seen, problems(seen)))
    assert "✗ host m2: the key is refused" in output
    assert "✗ master m2" in output
    assert "powered on" not in output


def test_without_the_load_balancer_a_master_is_queried(plane: FakeControlPlane) -> None:
    plane.balancers["lb1"].runs = False
    seen = collect(plane)
    assert (seen.api, seen.answered_by, len(seen.nodes or ())) == (False, "m1", 5)
    assert any(line.startswith("the API does not answer through 10.0.0.100:6443") for line in messages(seen))
    assert any(
        line.startswith("cannot check load balancer lb1: lb1: HAProxy does not answer") for line in messages(seen)
    )


def test_a_member_that_is_stopped_is_not_healthy(plane: FakeControlPlane) -> None:
    plane._stop(plane.machines["m3"], ETCD)
    seen = collect(plane)
    assert [m.healthy for m in seen.etcd.members] == [True, True, False]
    assert any(line.startswith("etcd: m3 is not healthy") for line in messages(seen))


def test_members_are_reported_without_quorum(plane: FakeControlPlane) -> None:
    for name in ("m2", "m3"):
        plane._stop(plane.machines[name], ETCD)
    plane.sick.add(("m1", ETCD))
    seen = collect(plane)
    assert [(m.name, m.healthy) for m in seen.etcd.members] == [("m1", False), ("m2", False), ("m3", False)]
    assert seen.etcd.leader == ""
    assert "etcd: 0 of 3 voting members are known to be healthy; quorum is 2" in messages(seen)


def test_advises_defrag_for_a_database_near_its_quota(plane: FakeControlPlane) -> None:
    plane.etcd.db_size = int(0.9 * (2 << 30))
    found = {each.message: each.fix for each in problems(collect(plane))}
    assert found["etcd: the database of m1 takes 90% of its quota"] == "scaler defrag"


def test_a_full_etcd_is_one_problem(plane: FakeControlPlane) -> None:
    plane.etcd.alarms = (Alarm.model_validate({"memberID": 2, "alarm": 1}),)
    plane.etcd.db_size = 2 << 30
    plane.sick |= {(name, ETCD) for name in ("m1", "m2", "m3")}
    (found,) = (each for each in problems(collect(plane)) if "etcd" in each.message)
    assert (found.message, found.fix) == (naming("etcd is full", "m2", "NOSPACE"), "scaler defrag")


def test_a_stopped_member_is_reported_while_etcd_is_full(plane: FakeControlPlane) -> None:
    plane.etcd.alarms = (Alarm.model_validate({"memberID": 2, "alarm": 1}),)
    plane.etcd.stop("10.0.0.3")
    assert naming("m3", "etcd") in messages(collect(plane))


def test_other_alarms_get_a_complete_command(plane: FakeControlPlane) -> None:
    plane.etcd.alarms = (Alarm.model_validate({"memberID": 2, "alarm": 2}),)
    (advice,) = (each.fix for each in problems(collect(plane)) if "alarm CORRUPT" in each.message)
    assert advice == naming("etcdctl", "--cacert", "--cert", "--key", "alarm disarm")


def test_a_learner_is_a_difference(plane: FakeControlPlane) -> None:
    plane.etcd.add_learner("https://10.0.0.9:2380")
    assert "control-plane membership is inconsistent: etcd has 1 learner" in messages(collect(plane))


def test_reports_inconsistent_membership(plane: FakeControlPlane) -> None:
    del plane.balancers["lb2"].servers["m3"]
    plane.machines["m1"].lists = plane.machines["m1"].lists[:2]
    lines = messages(collect(plane))
    assert (
        "control-plane membership is inconsistent: m3: in masters in the inventory, but not in backends of lb2" in lines
    )
    assert "control-plane membership is inconsistent: m3: in etcd's voters, but not in etcd list of m1" in lines


def test_reports_nodes_that_are_not_ready_cordoned_missing_or_unlisted(plane: FakeControlPlane) -> None:
    kube = plane.fakes.kube
    kube.add_node("w1", ready=False, why="container runtime is down", unschedulable=True)
    kube.add_node("stranger")
    del kube.objects["Node", "", "w2"]
    assert set(messages(collect(plane), warnings=True)) == {
        "node w1 is not Ready: container runtime is down",
        "node w1 is cordoned",
        "w2 is in the inventory, and there is no such Node",
        "node stranger is not in the inventory",
    }


def test_masters_without_a_role_may_be_cordoned(plane: FakeControlPlane) -> None:
    """As kubeasz sets them up."""
    for name in ("m1", "m2", "m3"):
        node = plane.fakes.kube.objects["Node", "", name]
        node["metadata"]["labels"] = {"kubernetes.io/role": "master"}
        node.setdefault("spec", {})["unschedulable"] = True
    assert messages(collect(plane), warnings=True) == []


def test_reports_dns_without_endpoints(tmp_path: Path) -> None:
    cluster = FakeControlPlane(tmp_path)
    add_dns(cluster, behind=0, ready=0)
    assert messages(collect(cluster)) == [
        "DNS: no endpoints behind Service kube-dns",
        "Deployment coredns: 0 of 2 pods are ready",
    ]


@pytest.mark.parametrize(("vip_of", "line"), [("", "no load balancer holds VIP 10.0.0.100"), ("lb2", "")])
def test_reports_a_vip_that_no_load_balancer_holds(plane: FakeControlPlane, vip_of: str, line: str) -> None:
    for name in plane.balancers.keys() - {vip_of}:
        plane._stop(plane.machines[name], "keepalived.service")
    assert messages(collect(plane)) == ([line] if line else [])


@pytest.mark.parametrize(
    ("days", "expected"),
    [
        (365, []),
        (20, [("certificate of m1: 10.0.0.1:6443 expires in 20 days", True)]),
        (3, [("certificate of m1: 10.0.0.1:6443 expires in 3 days", False)]),
        (-2, [("certificate of m1: 10.0.0.1:6443 expired on 2026-02-27", False)]),
    ],
)
def test_reports_a_certificate_that_expires_soon(tmp_path: Path, days: int, expected: list[tuple[str, bool]]) -> None:
    cluster = FakeControlPlane(tmp_path)
    add_dns(cluster)
    pki, now = cluster.settings.pki_dir, cluster.fakes.clock.now()
    ca = Pair((pki / "ca.crt").read_bytes(), (pki / "ca.key").read_bytes())
    then = now + timedelta(days=days) - timedelta(days=365) + timedelta(minutes=1)
    cluster.certificate = issue(ca, CertificateSubject("kube-apiserver"), [SERVER], then).certificate.decode()
    found = problems(collect(cluster))
    assert [(problem.message, problem.kind == "action") for problem in found] == expected


@pytest.mark.parametrize(
    ("files", "advice"),
    [
        ({"oidc.crt": ["ca"]}, "its issuer"),
        ({"sni.crt": ["old leaf"]}, "its issuer"),
        ({"sni.crt": ["leaf", "ca"]}, "its issuer"),
        ({"front-proxy-ca.crt": ["ca"], "front-proxy.crt": ["leaf"]}, "scaler certs renew --ca"),
    ],
)
def test_advises_a_renewal_only_if_it_covers_the_certificate(
    plane: FakeControlPlane, files: dict[str, list[str]], advice: str
) -> None:
    now = plane.fakes.clock.now()
    ca = new_ca("site", now - timedelta(days=3640))
    subject = CertificateSubject("client")
    pairs = {
        "ca": ca,
        "leaf": issue(ca, subject, [SERVER], now),
        "old leaf": issue(ca, subject, [SERVER], now - timedelta(days=360)),
    }
    running = plane._running

    def with_files(machine):
        found = running(machine)
        for name, parts in files.items() if APISERVER in machine.units else ():
            found["certificates"][f"/etc/site/{name}"] = [pairs[part].certificate.decode() for part in parts]
        return found

    plane._running = with_files  # type: ignore[method-assign]
    found = problems(collect(plane))
    assert {problem.subject: problem.fix for problem in found} == dict.fromkeys(("m1", "m2", "m3"), naming(advice))


def test_an_unfinished_run_is_a_problem_and_an_active_one_is_not(plane: FakeControlPlane) -> None:
    at = datetime(2026, 3, 1, 1, tzinfo=UTC)

    def begin(journal: Journal, run: str, host: str) -> None:
        new = Host(name=host, connection=Connection(address="10.0.0.99"))
        steps = (StepSpec(step="master_staged", hosts=(host,)),)
        plan = Plan(change="add-master", cluster="prod", hosts=(new,), steps=steps)
        journal.on_event(Event(kind="run-started", at=at, run=run, hosts=(host,), data=plan.to_json(), version=VERSION))

    with closing(Journal("prod", "a")) as journal:
        begin(journal, "a", "m4")
    with closing(Journal("prod", "b")) as journal:
        begin(journal, "b", "m5")
        journal.on_event(Event(kind="step-intent", at=at, run="b", step="master_staged", hosts=("m5",)))
        journal.on_event(Event(kind="step-done", at=at, run="b", step="master_staged", hosts=("m5",)))
        journal.on_event(Event(kind="run-ended", at=at, run="b", data={"status": "done"}))
    with closing(Journal("prod", "c")) as journal:
        begin(journal, "c", "m6")
        with locked("prod", "add-node w3"):
            seen = collect(plane)
    assert [(run.run, run.running) for run in seen.runs] == [("a", False), ("c", True)]
    assert seen.lock is not None
    assert seen.lock.doing == "add-node w3"
    assert messages(seen) == ["run a (add-master m4) is unfinished"]


def test_the_lock_of_a_killed_run_has_no_holder(plane: FakeControlPlane, state: Path) -> None:
    state.mkdir(parents=True)
    (state / "lock").touch()
    (state / "lock.holder").write_text(json.dumps({"user": "ops", "pid": 1, "doing": "add-node"}))
    assert collect(plane).lock is None


def test_reports_an_expired_lease(plane: FakeControlPlane) -> None:
    spec = {"holderIdentity": "ops@desk", "renewTime": "2026-03-01T01:00:00.000000Z", "leaseDurationSeconds": 30}
    plane.fakes.kube._store({"kind": "Lease", "metadata": {"name": "scaler", "namespace": "kube-system"}, "spec": spec})
    assert messages(collect(plane)) == ["Lease kube-system/scaler of ops@desk is expired and was not released"]


def test_a_few_local_load_balancers_are_queried_and_the_rest_counted(tmp_path: Path) -> None:
    cluster = FakeControlPlane(tmp_path, workers=23, balancers=0, loadbalancer="local")
    seen = collect(cluster)
    assert len(seen.balancers) == host_state.LOCAL_LIMIT
    assert seen.balancers_left == 3
    assert "w21" not in seen.hosts


def test_an_invalid_response_is_unknown(plane: FakeControlPlane) -> None:
    def nonsense(host: Any, argv: list[str], _: str) -> Any:
        if host.name == "m2" and argv[-1] == "running.read":
            raise ValueError("not JSON")
        return None

    plane.fakes.ssh.programs.insert(0, nonsense)
    assert messages(collect(plane)) == ["cannot check what runs on m2: ValueError: not JSON"]


@pytest.fixture
def silent() -> Iterator[Callable[[], str]]:
    """Return a function that does not answer before the test ends."""
    over = threading.Event()

    def waits() -> str:
        over.wait(timeout=60)
        return "too late"

    yield waits
    over.set()


def test_a_source_that_times_out_does_not_delay_the_others(silent: Callable[[], str]) -> None:
    clock = SystemClock()
    began = clock.monotonic()
    answers = parallel.run_each(["deaf", "well"], lambda name: silent() if name == "deaf" else "here", seconds=0.2)
    assert clock.monotonic() - began < 5
    assert answers["well"] == "here"
    assert isinstance(answers["deaf"], ScalerError)
    assert answers["deaf"].message == "no answer within 0.2 s (timeout_factor=1)"


def test_a_host_that_hangs_is_named_when_the_limit_is_reached(
    plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch, silent: Callable[[], str]
) -> None:
    def hang(host: Host, _argv: list[str], _stdin: str) -> None:
        if host.name == "m2":
            silent()

    monkeypatch.setattr(use_case, "SECONDS", 5.0)
    plane.fakes.ssh.programs.insert(0, hang)
    assert messages(collect(plane))[0] == naming("m2", "no answer within")


def test_external_etcd_is_queried_on_its_hosts(tmp_path: Path) -> None:
    cluster = FakeControlPlane(tmp_path, masters=2, etcd=3)
    add_dns(cluster)
    cluster._stop(cluster.machines["e2"], ETCD)
    seen = collect(cluster)
    assert [(m.name, m.healthy) for m in seen.etcd.members] == [("e1", True), ("e2", False), ("e3", True)]
    assert set(seen.hosts) == {"m1", "m2", "e1", "e2", "e3", "lb1", "lb2"}
    assert len(messages(seen)) == 1


def test_whether_a_balancer_holds_the_vip_is_not_guessed(plane: FakeControlPlane) -> None:
    def mute(host: Any, argv: list[str], _: str) -> Any:
        return SshResult(1, "", "ip: not found") if host.name == "lb1" and argv[0] == "ip" else None

    plane.fakes.ssh.programs.insert(0, mute)
    (line,) = messages(collect(plane))
    assert line.startswith("cannot check whether lb1 holds the VIP: ")


def test_a_lost_response_of_etcd_is_unknown_not_unhealthy(plane: FakeControlPlane) -> None:
    class Lost:
        def status(self, _: object) -> Any:
            raise UnreachableError("m2: lost while running env")

    session = plane.session()
    etcd_on = session.etcd_on
    session.etcd_on = lambda host: Lost() if host.name == "m2" else etcd_on(host)  # type: ignore[method-assign,assignment,return-value]
    seen = use_case.collect(session)
    assert [m.healthy for m in seen.etcd.members] == [True, None, True]
    assert messages(seen) == ["cannot check etcd member m2: m2: lost while running env"]


def test_a_request_for_a_serving_certificate_that_waits_is_a_warning_with_its_command(plane: FakeControlPlane) -> None:
    name = plane.fakes.context.cluster.workers[0].name
    plane.fakes.kube.submit("csr-1", **serving_spec(name, "10.0.0.41"))
    (problem,) = problems(collect(plane))
    assert name in problem.message
    assert (problem.fix, problem.kind) == ("scaler kubectl -- certificate approve csr-1", "action")
