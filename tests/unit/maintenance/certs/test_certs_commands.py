"""``certs list`` and ``certs renew``, on hosts whose files are real."""

from __future__ import annotations

from datetime import timedelta
from itertools import count
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.kube import Kube, NoAnswerError
from scaler.clients.probes import certificates as certificate_facts
from scaler.clients.ssh import AccessError
from scaler.engine.journal import Journal
from scaler.model.certificates import HERE
from scaler.pki import bundles
from scaler.pki.names import names_in
from tests.certificates import with_end
from tests.fakes.certificates import CertifiedCluster, certificates_of
from tests.fakes.kubelets import serving_spec
from tests.messages import naming
from tests.unit.cli.applying import move
from tests.unit.cli.commands import invoke_cli, opened, run_json
from tests.unit.cli.renewals import must_be_renewed, renew, run
from tests.unit.engine.faults import KilledError

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from scaler.engine.events import Event

    Build = Callable[..., CertifiedCluster]


@pytest.fixture
def build(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Build:
    numbers = count()

    def create(**more: Any) -> CertifiedCluster:
        directory = tmp_path / str(next(numbers))
        directory.mkdir()
        cluster = CertifiedCluster(directory, **{"masters": 3, "balancers": 1, "workers": 2, **more})
        opened(cluster, monkeypatch, directory)
        return cluster

    return create


def test_the_list_has_files_kubeconfigs_and_what_is_served(build: Build) -> None:
    cluster = build(masters=1)
    cluster.end_in(-1, ["w1"])
    cluster.fakes.ssh.machines["w2"].unreachable = True
    result = run("certs", "list")
    found = {(e["host"], e["what"].rpartition("/")[2], e["kind"], e["source"]) for e in result["data"]["certificates"]}
    assert found >= {
        (HERE, "admin.kubeconfig", "leaf", "file"),
        ("m1", "[::1]:1", "loopback", "served"),
        ("m1", "controller-manager.kubeconfig", "ca", "file"),
        ("w1", "kube-proxy.kubeconfig", "leaf", "file"),
        ("w1", "[::1]:1", "leaf", "served"),
    }
    assert (result["exit_code"], list(result["data"]["away"])) == (4, ["w2"])
    assert result["data"]["certificates"][0]["host"] == "w1"
    assert "expired" in invoke_cli("certs", "list").stdout.splitlines()[1]


def test_nothing_is_changed_if_nothing_is_due(build: Build) -> None:
    cluster = build()
    cluster.end_in(91)
    before = cluster.files()
    assert (renew()["run"], renew("--ca")["run"], cluster.files(), cluster.restarts) == (None, None, before, [])


@pytest.mark.long
def test_what_ends_in_a_week_is_renewed_with_the_same_key_and_names_and_without_an_outage(build: Build) -> None:
    cluster = build()
    cluster.end_in(7)
    path = cluster.place("m2") / "apiserver.crt"
    path.chmod(0o640)
    (old,) = certificates_of(path)
    cluster.fakes.kube.submit("own", **serving_spec("w1", "10.0.0.41"))
    cluster.fakes.kube.submit("foreign", **serving_spec("w2", "10.0.0.1"))
    assert "kube-proxy.kubeconfig" in invoke_cli("certs", "renew", "--plan").stdout
    assert cluster.restarts == []
    data = renew()
    must_be_renewed(cluster)
    (new,) = certificates_of(path)
    assert (new.subject, new.public_key(), list(new.extensions)) == (old.subject, old.public_key(), [*old.extensions])
    assert path.stat().st_mode & 0o777 == 0o640
    services = ["kube-apiserver", "kube-controller-manager", "kubelet", "kube-proxy"]
    assert cluster.restarts[:12] == [(master, name) for master in ("m1", "m2", "m3") for name in services]
    assert {each["host"] for each in data["renewed"]} == {HERE, "m1", "m2", "m3", "w1", "w2"}
    assert (len(cluster.etcd.snapshots), cluster.fakes.kube.approved()) == (1, {"own"})
    assert any(each["kind"] == "Pod" for each in cluster.fakes.kube.ever)


def test_all_includes_certificates_of_today(build: Build, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = build(masters=1)
    clock, now = cluster.fakes.clock, cluster.fakes.clock.now

    def running_time() -> object:
        clock.sleep(0.001)
        return now()

    monkeypatch.setattr(clock, "now", running_time)
    assert renew("w1", "--all")["not_renewed"] == []


def test_only_the_named_host_is_changed(build: Build) -> None:
    cluster = build()
    before = cluster.files()
    cluster.fakes.clock.sleep(60)
    renew("w1", "--all")
    assert {path.parent.name for path, content in cluster.files().items() if content != before[path]} == {"w1"}
    assert (cluster.restarts, cluster.events[:1]) == ([("w1", "kubelet"), ("w1", "kube-proxy")], ["replace w1"])


@pytest.mark.long
@pytest.mark.parametrize("shape", [{}, {"masters": 1}, {"masters": 2, "etcd": 3}])
def test_one_command_recovers_a_cluster_whose_certificates_have_all_expired(build: Build, shape: Any) -> None:
    cluster = build(**shape)
    cluster.end_in(-1)
    assert cluster.fakes.kube.why_not_ready()
    leases: list[Any] = []
    cluster.fakes.kube.on_lease.append(lambda _: leases.append(("w1", "kubelet") in cluster.restarts))
    assert renew()["plan"]["without_api"]
    must_be_renewed(cluster)
    assert leases[0] is False


@pytest.mark.long
def test_masters_that_serve_restart_one_at_a_time_although_the_administrator_is_locked_out(build: Build) -> None:
    cluster = build()
    cluster.end_in(-1)
    renew("--plan")
    for path, content in cluster.files().items():
        if path.parent.parent.name == "hosts" and path.suffix == ".crt" and "ca" not in path.stem:
            pairs = [cluster.pair(name) for name in ("ca", "etcd-ca", "front-proxy-ca")]
            path.write_text(with_end(content.decode(), pairs, cluster.now + timedelta(days=7)))
    cluster.cut_connections()
    renew()
    assert cluster.outages == []
    assert min(each.not_valid_after_utc for each in cluster.in_use()) > cluster.now + timedelta(days=360)


@pytest.mark.long
def test_a_cluster_is_recovered_without_a_master_that_is_off(build: Build) -> None:
    cluster = build()
    cluster.end_in(-1)
    cluster.fakes.ssh.machines["m3"].unreachable = True
    assert list(renew(code=2)["away"]) == ["m3"]
    assert cluster.balancers["lb1"].sends_to == {"10.0.0.1", "10.0.0.2"}
    cluster.fakes.ssh.machines["m3"].unreachable = False
    cluster.restarts.clear()
    renew()
    must_be_renewed(cluster)
    assert {host for host, _ in cluster.restarts} == {"m3"}


@pytest.mark.long
def test_a_worker_that_is_off_is_named_and_gets_the_new_ca_later(build: Build) -> None:
    cluster = build()
    cluster.end_in(20, cas=True)
    cluster.fakes.ssh.machines["w1"].unreachable = True
    data = renew("--ca", code=2)
    assert (list(data["away"]), list(data["later"])) == (["w1"], ["w1", "CA"])
    assert [host for host, name in cluster.restarts if name == "etcd"] == ["m1", "m2", "m3"]
    cluster.fakes.ssh.machines["w1"].unreachable = False
    assert {each["host"] for each in renew()["renewed"]} == {"w1"}
    must_be_renewed(cluster)


@pytest.mark.parametrize("days", [3, 300])
@pytest.mark.parametrize("argv", [("renew", "--yes"), ("list",)])
def test_a_worker_that_refuses_the_login_is_not_done(
    build: Build, monkeypatch: pytest.MonkeyPatch, argv: tuple[str, ...], days: int
) -> None:
    build(masters=1).end_in(days)
    inspect = certificate_facts.inspect

    def refuse_w1(ssh: Any, host: Any, settings: Any) -> Any:
        if host.name == "w1":
            raise AccessError("w1: the login is refused")
        return inspect(ssh, host, settings)

    monkeypatch.setattr(certificate_facts, "inspect", refuse_w1)
    result = run_json("certs", *argv)
    unmet = [each["subject"] for each in result["findings"] if each["kind"] == "unmet"]
    assert (result["exit_code"], unmet) == (2, ["w1"])


def test_a_named_worker_that_is_off_is_no_success(build: Build) -> None:
    build().fakes.ssh.machines["w1"].unreachable = True
    result = run_json("certs", "renew", "w1", "--all", "--yes")
    assert (result["exit_code"], result["error"]["message"]) == (2, naming("w1"))


@pytest.mark.long
def test_a_worker_that_is_lost_during_the_run_blocks_nothing(build: Build) -> None:
    cluster = build(reconnect_seconds=0)
    cluster.end_in(7)
    lost = cluster.fakes.ssh.machines["w1"]
    cluster.heard.append(lambda _: setattr(lost, "unreachable", "replace w1" in cluster.events))
    data = renew(code=2)
    assert (list(data["later"]), "w1" in {each["host"] for each in data["renewed"]}) == (["w1"], False)
    cluster.heard.clear()
    lost.unreachable = False
    renew()
    must_be_renewed(cluster)


@pytest.mark.long
def test_a_node_that_is_not_ready_is_a_warning_and_a_kubelet_that_does_not_answer_a_failure(build: Build) -> None:
    cluster = build(masters=1)
    cluster.fakes.kube.add_node("w1", address="10.0.0.41", ready=False)
    cluster.fakes.clock.sleep(1)
    assert renew("w1", "--all")["warnings"] == [naming("w1", "not Ready"), naming("runs on", "instead")]
    cluster.fakes.kube.kubelet_fails = lambda _: "tls: internal error"
    assert list(renew("w2", "--all", code=9)["failed"]) == ["w2"]


def test_a_silent_kubelet_is_not_blamed_on_the_api_server(build: Build, monkeypatch: pytest.MonkeyPatch) -> None:
    def probe(_kube: Kube, _name: str) -> None:
        raise NoAnswerError("no answer from 10.0.0.1:6443")

    build(masters=1)
    monkeypatch.setattr(Kube, "probe_kubelet", probe)
    reason = renew("w2", "--all", code=9)["failed"]["w2"]
    assert (reason, "10.0.0.1" in reason) == (naming("w2", "kubelet", "the host may be down"), False)


def test_leaves_that_end_with_their_ca_are_not_renewed_every_night(build: Build) -> None:
    cluster = build(masters=1)
    cluster.end_in(20, cas=True)
    data = renew(code=2)
    assert (data["run"], cluster.restarts) == (None, [])
    assert all("certs renew --ca" in each["reason"] for each in data["not_renewed"])


@pytest.mark.long
def test_an_expired_ca_is_refused_without_the_option_and_recovered_with_it(build: Build) -> None:
    cluster = build()
    cluster.end_in(-1, cas=True)
    (old,) = certificates_of(cluster.place("w1") / "ca.crt")
    assert "certs renew --ca" in renew(code=4)["message"]
    renew("--ca")
    must_be_renewed(cluster)
    (new,) = certificates_of(cluster.place("w1") / "ca.crt")
    assert (new.subject, new.public_key(), [*new.extensions]) == (old.subject, old.public_key(), [*old.extensions])
    assert all(bundles.has_signed(old, each) for each in certificates_of(cluster.place("m1") / "apiserver.crt"))


def test_etcd_is_not_restarted_if_that_could_cost_its_quorum(build: Build) -> None:
    cluster = build()
    cluster.end_in(20, cas=True)
    cluster.etcd.stop("10.0.0.3")
    renew("--ca", code=5)
    assert cluster.restarts == []


@pytest.mark.long
def test_the_key_of_a_master_is_used_and_what_has_no_key_is_named(build: Build) -> None:
    cluster = build(masters=1)
    cluster.end_in(7)
    for name in ("ca.key", "front-proxy-ca.key"):
        (cluster.settings.pki_dir / name).unlink()
    data = renew(code=2)
    assert [each["what"].rpartition("/")[2] for each in data["not_renewed"]] == ["front-proxy-client.crt"]
    assert not (cluster.settings.pki_dir / "ca.key").exists()
    assert renew(code=2)["run"] is None


def test_the_files_of_static_pods_are_left_and_their_ca_is_refused(build: Build) -> None:
    cluster = build(masters=1)
    cluster.in_pods.add(("m1", "kube-apiserver"))
    cluster.end_in(7)
    assert "apiserver.crt" in {each["what"].rpartition("/")[2] for each in renew(code=2)["not_renewed"]}
    assert ("m1", "kube-apiserver") not in cluster.restarts
    assert renew("--ca", "--all", code=5)["kind"] == "guard"


def test_an_api_server_is_restarted_for_its_loopback_certificate(build: Build) -> None:
    cluster = build()
    pem = with_end(cluster.loopback["m2"].decode(), [cluster.pair("ca")], cluster.now + timedelta(days=3))
    cluster.loopback["m2"], before = pem.encode(), cluster.files()
    renew()
    assert (cluster.restarts, cluster.files(), cluster.outages) == ([("m2", "kube-apiserver")], before, [])


def test_a_process_is_restarted_whose_file_was_renewed_by_hand(build: Build) -> None:
    cluster = build()
    (cluster.place("w2") / "kube-proxy.kubeconfig").write_bytes(
        (cluster.place("w1") / "kube-proxy.kubeconfig").read_bytes()
    )
    cluster.date_files()
    assert [each["stale"] for each in run("certs", "list", "w2")["data"]["certificates"] if each["stale"]] == [
        ["kube-proxy"]
    ]
    renew()
    assert cluster.restarts == [("w2", "kube-proxy")]


@pytest.mark.long
@pytest.mark.parametrize(("failing", "argv"), [(("m2", "kube-apiserver"), ()), (("w1", "kubelet"), ("--ca", "--all"))])
def test_a_failure_stops_the_run_and_a_rollback_restores_every_byte(build: Build, failing: Any, argv: Any) -> None:
    cluster = build()
    cluster.end_in(7)
    before, loaded = cluster.files(), dict(cluster.loaded)
    cluster.fails.add(failing)
    data = renew(*argv, code=9)
    assert (list(data["failed"]), cluster.restarts[-1]) == ([failing[0]], failing)
    cluster.fails.clear()
    for words in (("runs", "rollback", data["run"], "--plan"), ("runs", "resume", "--plan", "-v")):
        assert invoke_cli(*words).exit_code == 0
    result = run("runs", "rollback", data["run"], "--yes")
    assert result["exit_code"] == 0, result
    assert (cluster.files(), cluster.loaded) == (before, loaded)
    must_be_renewed(cluster, days=6)


def test_a_rollback_does_not_restore_expired_certificates(build: Build) -> None:
    cluster = build()
    cluster.end_in(-1, ["w1"])
    cluster.fails.add(("w1", "kube-proxy"))
    name = renew(code=9)["run"]
    renewed = cluster.files()
    assert (list(run("runs", "rollback", name, "--yes")["data"]["left"]), cluster.files()) == (["w1"], renewed)


@pytest.mark.parametrize(
    ("argv", "code"),
    [
        (("lb1",), 3),
        (("m1", "--ca"), 3),
        (("--within", "90"), 3),
        (("--within", "9999999d"), 3),
        (("--within", "x"), 3),
    ],
)
def test_wrong_input_is_refused(build: Build, argv: tuple[str, ...], code: int) -> None:
    build(masters=1, workers=0)
    assert renew(*argv, code=code)["kind"] == "input"


def test_nothing_is_changed_with_a_wrong_clock_or_an_api_that_is_down_for_another_reason(build: Build) -> None:
    cluster = build()
    cluster.end_in(7)
    before = cluster.files()
    cluster.clock_offsets["m2"] = -3600
    assert "m2" in renew(code=4)["message"]
    cluster.clock_offsets.clear()
    cluster.fakes.kube.down = "connection refused"
    renew(code=7)
    cluster.fakes.kube.down = ""
    assert cluster.files() == before
    cluster.end_in(-1)
    assert "m2, m3" in renew("m1", code=4)["message"]
    assert cluster.restarts == []


@pytest.mark.long
@pytest.mark.parametrize(
    ("days", "argv", "again", "stride"),
    [
        (7, (), False, 9),
        pytest.param(7, (), True, 1, marks=pytest.mark.long),
        *(pytest.param(days, argv, False, 1, marks=pytest.mark.long) for days in (7, -1) for argv in ((), ("--ca",))),
    ],
)
@pytest.mark.rotating("days", "argv", "again")
def test_killed_at_each_event_the_renewal_is_resumed_to_the_same_end(
    build: Build, monkeypatch: pytest.MonkeyPatch, days: int, argv: tuple[str, ...], *, again: bool, stride: int
) -> None:
    """Events are those of the journal, and each change of a host or of a load balancer."""
    left, write = [0], Journal.on_event

    def tick() -> None:
        left[0] -= 1
        if left[0] == 0:
            raise KilledError

    def on_event(journal: Journal, event: Event) -> None:
        write(journal, event)
        if event.kind in {"run-started", "step-intent", "step-done"}:
            tick()

    monkeypatch.setattr(Journal, "on_event", on_event)
    for number in count(1, stride):
        cluster = build(masters=2, workers=1)
        cluster.end_in(days, cas=bool(argv))
        cluster.heard.append(lambda _: tick())
        left[0] = number
        try:
            renew(*argv)
        except KilledError:
            cluster.fakes.clock.sleep(1)
        else:
            break
        if again:
            renew()
        if run("runs", "list", "--unfinished")["data"]["runs"]:
            result = run("runs", "resume", "--yes")
            assert result["exit_code"] == 0, (number, result)
        must_be_renewed(cluster)
    assert number > 20


def test_a_renewed_certificate_gets_the_new_names_of_the_inventory(
    build: Build, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = build(masters=1)
    path = cluster.place("m1") / "apiserver.crt"
    added = ("api.example.com", "192.0.2.99")
    before = names_in(path.read_bytes())
    # The fake's files are not at the paths of the roles.
    monkeypatch.setattr("scaler.maintenance.certs.steps.files.extra_sans_by_path", lambda _: {str(path): added})
    renew("--all", "m1")
    assert names_in(path.read_bytes()) == {*before, *added}


def test_a_peer_certificate_gets_the_source_of_its_member_and_keeps_it(
    build: Build, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = build(masters=1)
    path = cluster.place("m1") / "etcd-peer.crt"
    found = {
        "processes": {"etcd": {"argv": ["etcd", f"--peer-cert-file={path}"]}},
        "files": {str(path): {"digests": ["", ""]}},
    }
    for sources in ({"10.0.0.0/24": "10.0.0.200"}, {}):
        monkeypatch.setattr(cluster, "_settings", lambda *_, sources=sources: found | {"sources": sources})
        renew("--all", "m1")
        assert "10.0.0.200" in names_in(path.read_bytes())


def test_a_node_on_standby_is_named(build: Build) -> None:
    move(build(masters=1), w2="standby")
    assert invoke_cli("certs", "renew", "--yes").output == naming("standby", "w2")
