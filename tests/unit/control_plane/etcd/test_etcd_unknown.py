"""What could not be queried is unknown: only what the members themselves show is a lost quorum."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler import status as use_case
from scaler.clients.etcd import EtcdError
from scaler.clients.ssh import HostKeyError
from scaler.control_plane.etcd import health
from scaler.control_plane.remove import planning as remove_master
from scaler.errors import GuardError, InputError, IntegrityError, ScalerError, UnreachableError
from scaler.jobs import health as job_health
from scaler.lint import service
from scaler.model.drain import Drain
from scaler.model.membership import MembershipTable, RowKind, backends, etcd_list, voting_members
from scaler.status.health import problems
from tests.fakes import kube
from tests.fakes.clock import FakeClock
from tests.fakes.control_plane import ETCD, FakeControlPlane
from tests.fakes.etcd import FakeEtcd

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from scaler.model.etcd import EtcdState
    from scaler.model.status import Status
    from tests.fakes.session import FakeSession


@pytest.fixture(autouse=True)
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))


@pytest.fixture
def plane(tmp_path: Path) -> FakeControlPlane:
    return FakeControlPlane(tmp_path, masters=3)


def refused(session: FakeSession) -> ScalerError:
    with pytest.raises(ScalerError) as caught:
        remove_master.plan_masters(session, ["m3"], drain=Drain(), allow_even=True, dead=False, progress=lambda _: None)
    return caught.value


def fails_with(error: ScalerError) -> Callable[[], EtcdState]:
    def inspect() -> EtcdState:
        raise error

    return inspect


@pytest.mark.parametrize(
    "error",
    [
        UnreachableError("m3 (root@10.0.0.3:22): SSH does not answer: no answer"),
        EtcdError("etcdctl member list on m1: open /etc/etcd/pki/ca.crt: no such file or directory"),
        EtcdError("etcdctl member list on m1: there is no quorum in this sentence"),
    ],
)
def test_an_etcd_that_cannot_be_queried_is_unknown_and_no_recovery_is_advised(
    plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch, error: ScalerError
) -> None:
    monkeypatch.setattr(plane.etcd, "inspect", fails_with(error))
    refusal = refused(plane.session())
    assert isinstance(refusal, GuardError)
    waited = "waited 30 s (timeout_factor=1)"
    assert refusal.message == f"the state of etcd is unknown, cannot remove a member: {error.message}; {waited}"
    assert "scaler restore" not in refusal.hint


def test_with_every_host_unreachable_no_recovery_is_advised(
    plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch
) -> None:
    for machine in plane.fakes.ssh.machines.values():
        machine.unreachable = True
    monkeypatch.setattr(plane.etcd, "inspect", fails_with(UnreachableError("m3: SSH does not answer")))
    assert "scaler restore" not in refused(plane.session()).hint


def test_a_member_that_is_cut_off_from_healthy_ones_is_no_lost_quorum(
    plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch
) -> None:
    seen = plane.etcd.inspect()
    monkeypatch.setattr(plane.etcd, "inspect", lambda: seen.model_copy(update={"healthy": frozenset()}))
    refusal = refused(plane.session())
    assert "0 of 3 voting members are healthy" in refusal.message
    assert "scaler restore" not in refusal.hint


def test_a_lost_quorum_comes_with_how_to_recover_and_who_is_unknown(plane: FakeControlPlane) -> None:
    plane._stop(plane.machines["m2"], ETCD)
    plane.etcd.stop("10.0.0.3")
    plane.fakes.ssh.machines["m3"].unreachable = True
    plane.sick.add(("m1", ETCD))
    refusal = refused(plane.session())
    assert (
        "1 of 3 voting members are healthy, quorum is 2" in refusal.message
        or "0 of 3 voting members" in refusal.message
    )
    assert refusal.hint.startswith("make sure that etcd does not run on m3, which scaler cannot query")
    assert "scaler restore" in refusal.hint


@pytest.mark.parametrize("name", ["m2", "learner-2", "alarm-2", "no-quorum-2", "backends-1"])
def test_a_member_that_is_down_is_waited_for_whatever_its_name(name: str) -> None:
    etcd, clock = FakeEtcd.of("m1", name, "m3"), FakeClock()
    etcd.stop("10.0.0.2")
    with pytest.raises(health.UnstableError) as caught:
        health.wait_until_stable(etcd, clock, ())
    assert clock.monotonic() == health.TIMEOUT_SECONDS
    assert caught.value.reason is health.Reason.UNHEALTHY
    assert "repair or remove the unhealthy member" in caught.value.hint


def test_an_unknown_host_key_is_reported_at_once_with_how_to_trust_it(monkeypatch: pytest.MonkeyPatch) -> None:
    etcd, clock = FakeEtcd.of("m1"), FakeClock()
    monkeypatch.setattr(etcd, "inspect", fails_with(HostKeyError("m1: unknown host key", hint="scaler trust m1")))
    with pytest.raises(HostKeyError) as caught:
        health.wait_until_stable(etcd, clock, ())
    assert (clock.monotonic(), caught.value.hint) == (0, "scaler trust m1")


def test_a_master_called_backends_is_no_backend() -> None:
    table = MembershipTable(
        rows=(voting_members(["m1"]), etcd_list("backends-1", ["m1", "m2"]), backends("lb1", ["m3"]))
    )
    assert table.hosts_of(RowKind.BACKENDS) == {"m3"}
    assert table.hosts_of(RowKind.VOTERS) == {"m1"}


def messages(seen: Status) -> str:
    return "\n".join(problem.message for problem in problems(seen))


def test_without_the_right_certificates_the_members_are_unknown(
    plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch
) -> None:
    def status(*_: object) -> None:
        raise EtcdError("etcdctl returned no status of the member there")

    monkeypatch.setattr("tests.fakes.etcd.FakeMemberDoor.status", status)
    seen = use_case.collect(plane.session())
    assert [member.healthy for member in seen.etcd.members] == [None] * 3
    assert "etcd: quorum is unknown: 3 of 3 voting members could not be queried" in messages(seen)
    assert "healthy" not in messages(seen)


def test_an_expired_admin_certificate_is_no_master_that_is_not_ready(plane: FakeControlPlane) -> None:
    plane.fakes.kube.refuse = lambda _: kube.Status(401, "Unauthorized", "Unauthorized")
    seen = use_case.collect(plane.session())
    assert (seen.api, [master.ready for master in seen.masters]) == (True, [None] * 3)
    assert f"do not accept the credentials in {plane.settings.admin_kubeconfig}" in messages(seen)
    assert "not ready" not in messages(seen)


def test_status_needs_no_kubectl(plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch) -> None:
    def path(*_: object) -> Path:
        raise IntegrityError("binaries.sha256 has no digest for kubectl", hint="add the line")

    session = plane.session()
    monkeypatch.setattr(session.store, "path", path)
    monkeypatch.setattr(session.store, "here", lambda _: None)
    monkeypatch.setenv("PATH", "")
    assert use_case.collect(session).api


@pytest.mark.parametrize("what", ["admin.kubeconfig", "known_hosts"])
def test_a_file_that_is_missing_on_this_machine_is_the_only_error_and_no_host_is_contacted(
    plane: FakeControlPlane, what: str
) -> None:
    session = plane.session()
    plane.fakes.ssh.answered.clear()
    (plane.directory / what).unlink()
    with pytest.raises(InputError, match=what) as caught:
        use_case.collect(session)
    assert caught.value.hint
    assert refused(session).message == caught.value.message
    assert plane.fakes.ssh.answered == set()


def test_lint_without_a_known_host_key_shows_how_to_trust_it(
    plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch
) -> None:
    def inspect(*_: object) -> None:
        raise HostKeyError("m1: unknown host key", hint="scaler trust m1 --fingerprint SHA256:x")

    monkeypatch.setattr("scaler.clients.probes.components.collect.inspect", inspect)
    session = plane.session()
    seen = service.inspect(session.cluster, session.ssh, session.cluster.masters, target="", progress=lambda _: None)
    refusal = service.error(seen)
    assert refusal is not None
    assert refusal.hint == "scaler trust m1 --fingerprint SHA256:x"


@pytest.mark.parametrize(
    ("states", "healthy", "available"),
    [((None, None, None), None, None), ((True, None, True), 2, None), ((True, None, False), 1, False)],
)
def test_what_jobs_know_of_etcd_is_not_guessed(
    plane: FakeControlPlane, states: tuple[bool | None, ...], *, healthy: int | None, available: bool | None
) -> None:
    seen = use_case.collect(plane.session())
    members = tuple(m.model_copy(update={"healthy": h}) for m, h in zip(seen.etcd.members, states, strict=True))
    data = seen.model_copy(update={"etcd": seen.etcd.model_copy(update={"members": members})}).model_dump(mode="json")
    known = job_health.of_status(data)
    assert known is not None
    assert (known.voters, known.healthy_voters, known.etcd_well) == (3, healthy, available)


def test_one_member_with_a_leader_shows_that_there_is_a_quorum(plane: FakeControlPlane) -> None:
    for name in ("m2", "m3"):
        plane.fakes.ssh.machines[name].unreachable = True
    seen = use_case.collect(plane.session())
    assert [member.healthy for member in seen.etcd.members] == [True, None, None]
    assert "quorum" not in messages(seen)
