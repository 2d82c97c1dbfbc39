from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.control_plane.etcd import learner, snapshot
from scaler.control_plane.steps.stage_master import STAGE_MASTER as STEP
from scaler.errors import StepError
from scaler.install.credentials import etcd_subject, read_pair
from scaler.model.journal_facts import AddLearnerIntent
from scaler.pki.certificates import SERVER, CertificateSubject, issue
from tests.fakes.clock import BEGIN
from tests.fakes.control_plane import FakeControlPlane

if TYPE_CHECKING:
    from pathlib import Path

M2, E2 = FakeControlPlane.host("m2"), FakeControlPlane.host("e2")


@pytest.fixture
def plane(tmp_path: Path) -> FakeControlPlane:
    return FakeControlPlane(tmp_path, "m2")


@pytest.fixture
def members(tmp_path: Path) -> FakeControlPlane:
    return FakeControlPlane(tmp_path, "e2", etcd=1)


def prepare_certificate(plane: FakeControlPlane, name: str, subject: CertificateSubject) -> None:
    """Put a certificate of the cluster's own CA for m2 where the operator prepares one."""
    pki = plane.settings.pki_dir
    authority = read_pair(pki, "ca" if name == "apiserver" else "etcd-ca")
    directory = pki / "hosts" / "m2"
    directory.mkdir(parents=True)
    pair = issue(authority, subject, [SERVER], BEGIN)
    (directory / f"{name}.crt").write_bytes(pair.certificate)
    (directory / f"{name}.key").write_bytes(pair.key)


def test_all_files_are_installed_and_nothing_runs(plane: FakeControlPlane) -> None:
    assert STEP.apply(plane.context, [M2]) == {}
    machine = plane.machines["m2"]
    assert machine.units == set()
    assert {"/etc/etcd/pki/peer.crt", "/etc/kubernetes/pki/apiserver.crt"} <= set(machine.files)


@pytest.mark.parametrize("is_member", [False, True])
def test_only_the_data_of_a_removed_learner_is_deleted(plane: FakeControlPlane, *, is_member: bool) -> None:
    url = "https://10.0.0.2:2380"
    plane.context.earlier_facts.append(AddLearnerIntent(peer_url=url))
    if is_member:
        plane.etcd.add_learner(url)
    plane.machines["m2"].files["/var/lib/etcd/data"] = "old"
    assert STEP.apply(plane.context, [M2]) == {}
    assert ("/var/lib/etcd/data" in plane.machines["m2"].files) is is_member


def test_what_etcd_starts_with_is_not_written_yet(plane: FakeControlPlane) -> None:
    STEP.apply(plane.context, [M2])
    assert "/etc/etcd/etcd.yaml" not in plane.machines["m2"].files


def test_an_etcd_host_gets_nothing_of_a_master(members: FakeControlPlane) -> None:
    assert STEP.apply(members.context, [E2]) == {}
    assert {path.rpartition("/")[0] for path in members.machines["e2"].files} == {"/etc/etcd/pki"}


def test_a_master_of_an_etcd_elsewhere_gets_nothing_of_etcd(tmp_path: Path) -> None:
    plane = FakeControlPlane(tmp_path, "m2", etcd=1, becomes="masters")
    assert STEP.apply(plane.context, [M2]) == {}
    assert {path.rpartition("/")[0] for path in plane.machines["m2"].files} == {
        "/etc/kubernetes",
        "/etc/kubernetes/pki",
    }


def test_a_prepared_certificate_without_the_balancers_name_is_refused_with_that_name(plane: FakeControlPlane) -> None:
    prepare_certificate(plane, "apiserver", CertificateSubject("kube-apiserver", dns=("m2",), addresses=("10.0.0.2",)))
    failure = STEP.apply(plane.context, [M2])["m2"]
    assert "/etc/kubernetes/pki/apiserver.crt does not carry" in failure
    assert "10.0.0.100" in failure
    assert failure.endswith("(issue it with these names, or let scaler issue it)")


def test_a_prepared_certificate_with_every_name_is_used(plane: FakeControlPlane) -> None:
    prepare_certificate(plane, "etcd-peer", etcd_subject(M2))
    assert STEP.apply(plane.context, [M2]) == {}
    mine = (plane.settings.pki_dir / "hosts" / "m2" / "etcd-peer.crt").read_text()
    assert plane.machines["m2"].files["/etc/etcd/pki/peer.crt"] == mine


@pytest.mark.parametrize("port", [2379, 2380])
def test_a_member_that_the_host_does_not_reach_is_reported_with_its_port(plane: FakeControlPlane, port: int) -> None:
    plane.blocked.add(("m2", "m1", port))
    assert f"m2 cannot connect to etcd at 10.0.0.1:{port}: timed out" in STEP.apply(plane.context, [M2])["m2"]


@pytest.mark.parametrize("port", [2379, 2380])
def test_a_firewall_in_the_other_direction_is_detected(plane: FakeControlPlane, port: int) -> None:
    plane.blocked.add(("m1", "m2", port))
    failure = STEP.apply(plane.context, [M2])["m2"]
    assert f"m1 does not reach etcd's ports of m2: port {port}: timed out" in failure
    assert "check firewalls from m1 to 10.0.0.2" in failure


def test_a_port_that_is_in_use_is_reported(plane: FakeControlPlane) -> None:
    plane.taken.add("m2")
    assert "Address already in use" in STEP.apply(plane.context, [M2])["m2"]


def test_a_learner_that_an_earlier_run_started_answers_the_probe_itself(plane: FakeControlPlane) -> None:
    for step in (STEP, learner.ADD_LEARNER, learner.START_LEARNER):
        assert step.apply(plane.context, [M2]) == {}
    assert STEP.apply(plane.context, [M2]) == {}
    plane.blocked.add(("m1", "m2", 2380))
    assert "m1 does not reach etcd's ports of m2" in STEP.apply(plane.context, [M2])["m2"]


def test_undo_resets_the_host(plane: FakeControlPlane) -> None:
    STEP.apply(plane.context, [M2])
    STEP.undo(plane.context, M2)
    machine = plane.machines["m2"]
    assert (machine.files, machine.units, machine.claim) == ({}, set(), {})


def test_a_host_that_cannot_be_reset_is_reported(plane: FakeControlPlane) -> None:
    plane.fakes.playbooks.fails["master_remove.yml", "m2"] = "the host was lost"
    with pytest.raises(StepError, match="m2 could not be reset: the host was lost"):
        STEP.undo(plane.context, M2)


def snapshots(plane: FakeControlPlane) -> list[str]:
    return sorted(path.name for path in plane.context.snapshots.iterdir())


def test_a_snapshot_is_here_under_the_runs_name(plane: FakeControlPlane) -> None:
    assert snapshot.SNAPSHOT_ETCD.apply(plane.context, [M2]) == {}
    assert snapshots(plane) == [f"etcd-{plane.context.run}-m2.db{suffix}" for suffix in ("", ".json")]
    assert plane.context.snapshots.stat().st_mode & 0o777 == 0o700


def test_of_snapshots_the_newest_are_kept(plane: FakeControlPlane) -> None:
    plane.context.snapshots.mkdir()
    for day in ("20260101", "20260102", "20260103"):
        (plane.context.snapshots / f"etcd-{day}-000000-aaaa-m9.db").touch()
    (plane.context.snapshots / "etcd-1-mine.db").touch()
    snapshot.SNAPSHOT_ETCD.apply(plane.context, [M2])
    assert snapshots(plane) == [
        "etcd-1-mine.db",
        "etcd-20260102-000000-aaaa-m9.db",
        "etcd-20260103-000000-aaaa-m9.db",
        f"etcd-{plane.context.run}-m2.db",
        f"etcd-{plane.context.run}-m2.db.json",
    ]


def test_a_snapshot_older_than_the_last_revision_read_is_refused_and_not_kept(
    plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch
) -> None:
    save = plane.etcd.snapshot
    monkeypatch.setattr(
        plane.etcd, "snapshot", lambda target, _: save(target).model_copy(update={"revision": plane.etcd.revision - 1})
    )
    with pytest.raises(StepError, match="the snapshot has revision 49, etcd was at 50 before it"):
        snapshot.SNAPSHOT_ETCD.apply(plane.context, [M2])
    assert snapshots(plane) == []
