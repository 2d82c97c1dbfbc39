from __future__ import annotations

import shutil
from datetime import timedelta
from typing import TYPE_CHECKING, Any

import pytest

from scaler.control_plane.add import planning as add
from scaler.control_plane.add.recipe import quorum_warnings
from scaler.engine.own_members import member_ids_added_by_scaler
from scaler.errors import GuardError, InputError, IntegrityError, PreflightError, UnreachableError
from scaler.install.credentials import apiserver_subject, check_extra_files, read_pair
from scaler.model.etcd import Alarm, HashKv
from scaler.pki.certificates import SERVER, CertificateSubject, issue, new_ca
from tests.fakes.clock import BEGIN
from tests.fakes.control_plane import APISERVER, MEMBER, NODE, REHEARSAL, SERVICE, STAGED, TESTED, FakeControlPlane
from tests.fakes.etcd import FakeMember
from tests.fakes.session import VerifiedStore, facts
from tests.messages import texts
from tests.unit.examples import settings

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from scaler.model.plans.plan import Plan

M2 = FakeControlPlane.host("m2")


@pytest.fixture(autouse=True)
def _state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))


@pytest.fixture
def plane(tmp_path: Path) -> FakeControlPlane:
    return FakeControlPlane(tmp_path, "m2", "m3", vip=True)


@pytest.fixture
def members(tmp_path: Path) -> FakeControlPlane:
    return FakeControlPlane(tmp_path, "e2", "e3", etcd=1)


def prepared(plane: FakeControlPlane, *, allow_even: bool = False, only: int = 2) -> Plan:
    prepare: Callable[..., Plan] = add.plan_members if plane.adds_to == "etcd" else add.plan_masters
    return prepare(plane.session(), plane.new[:only], allow_even=allow_even, progress=lambda _: None)


def refused(plane: FakeControlPlane, kind: type[Exception] = PreflightError) -> Any:
    """Return the refusal; nothing may have been touched."""
    before = (list(plane.events), list(plane.etcd.history))
    with pytest.raises(kind) as caught:
        prepared(plane)
    assert (plane.events, plane.etcd.history) == before
    assert plane.machines["m2" if "m2" in plane.machines else "e2"].files == {}
    return caught.value


def prepare_certificate(
    plane: FakeControlPlane, ca_name: str, subject: CertificateSubject, name: str = "apiserver"
) -> None:
    pki = plane.settings.pki_dir
    directory = pki / "hosts" / "m2"
    directory.mkdir(parents=True)
    signer = new_ca("another", BEGIN) if ca_name == "another" else read_pair(pki, ca_name)
    pair = issue(signer, subject, [SERVER], BEGIN)
    (directory / f"{name}.crt").write_bytes(pair.certificate)
    (directory / f"{name}.key").write_bytes(pair.key)
    (directory / f"{name}.key").chmod(0o600)


def test_two_new_masters_are_prepared_together_join_etcd_one_at_a_time_and_nothing_is_changed(
    plane: FakeControlPlane,
) -> None:
    plan = prepared(plane)
    names = [spec.step for spec in plan.steps if "m2" in spec.hosts]
    assert names[: len(REHEARSAL) + len(MEMBER) + len(SERVICE)] == [*REHEARSAL, *MEMBER, *SERVICE]
    assert [(spec.step, *spec.hosts) for spec in plan.steps if spec.hosts != ("m2", "m3")] == [
        *((step, "m2") for step in MEMBER),
        *((step, "m3") for step in ("etcd_steady", "etcd_snapshot", *MEMBER)),
    ]
    (impact,) = [each.message for each in plan.findings if each.is_impact]
    assert impact.startswith("once m2 votes there are 2 voting members and quorum is 2")
    assert plane.events == []


def test_an_even_number_of_voting_members_is_refused_first(plane: FakeControlPlane) -> None:
    with pytest.raises(GuardError, match="an even number of voting members") as caught:
        prepared(plane, only=1)
    assert "--allow-even" in caught.value.hint
    assert not prepared(plane, only=1, allow_even=True).empty


def test_the_hint_for_an_even_number_has_the_address_of_a_host_that_the_inventory_lacks(
    members: FakeControlPlane,
) -> None:
    unlisted = members.new[0].model_copy(update={"name": "e9"})
    with pytest.raises(GuardError) as caught:
        quorum_warnings(members.session().cluster, [unlisted], ["e1"], allow_even=False)
    assert f"scaler add-etcd e9={unlisted.address} HOST" in caught.value.hint


def test_a_file_for_the_api_server_that_is_not_here_is_refused(tmp_path: Path) -> None:
    here, gone = tmp_path / "here.yaml", tmp_path / "gone.yaml"
    here.touch()
    check_extra_files(settings(kube_apiserver_files={"/etc/kubernetes/a.yaml": here}))
    with pytest.raises(InputError, match=r"gone\.yaml, for /etc/kubernetes/b\.yaml, is missing"):
        check_extra_files(settings(kube_apiserver_files={"/etc/kubernetes/b.yaml": gone}))


@pytest.mark.parametrize("name", ["ca.key", "ca.crt", "etcd-ca.key", "front-proxy-ca.crt", "sa.key", "encryption.yaml"])
def test_what_is_missing_in_pki_dir_is_refused_by_its_name(plane: FakeControlPlane, name: str) -> None:
    (plane.settings.pki_dir / name).unlink()
    assert f"{name} is missing" in refused(plane, InputError).message


@pytest.mark.parametrize("name", ["ca.key", "sa.key", "encryption.yaml"])
def test_a_secret_that_others_can_read_is_refused_with_its_mode(plane: FakeControlPlane, name: str) -> None:
    (plane.settings.pki_dir / name).chmod(0o644)
    error = refused(plane, InputError)
    assert f"{name} can be read by others (mode 0644)" in error.message
    assert error.hint.startswith("chmod 600")


def test_a_key_of_another_ca_is_refused(plane: FakeControlPlane) -> None:
    (plane.settings.pki_dir / "ca.key").write_bytes(new_ca("another", BEGIN).key)
    assert "the CA's key does not belong to its certificate" in refused(plane, InputError).message


def test_a_ca_that_the_running_masters_do_not_have_is_refused(plane: FakeControlPlane) -> None:
    pair = new_ca("another", BEGIN)
    (plane.settings.pki_dir / "etcd-ca.crt").write_bytes(pair.certificate)
    (plane.settings.pki_dir / "etcd-ca.key").write_bytes(pair.key)
    assert "--etcd-cafile: /etc/kubernetes/pki/etcd-ca.crt on m1 has other content than" in refused(plane).message


@pytest.mark.parametrize(("days", "accepted"), [(3560, True), (3635, False), (3700, False)])
def test_a_ca_that_expires_soon_is_refused(plane: FakeControlPlane, days: int, accepted: bool) -> None:  # noqa: FBT001
    plane.fakes.clock.jump(timedelta(days=days).total_seconds())
    if accepted:
        assert not prepared(plane).empty
    else:
        assert "the CA " in refused(plane, InputError).message


def test_a_prepare_certificate_certificate_without_the_vip_is_refused_by_that_address(plane: FakeControlPlane) -> None:
    whole = apiserver_subject(plane.context.cluster, M2)
    prepare_certificate(plane, "ca", whole._replace(addresses=tuple(a for a in whole.addresses if a != "10.0.0.100")))
    error = refused(plane, InputError)
    assert "hosts/m2/apiserver: does not carry 10.0.0.100" in error.message


def test_a_prepare_certificate_certificate_of_another_authority_is_refused(plane: FakeControlPlane) -> None:
    prepare_certificate(plane, "another", apiserver_subject(plane.context.cluster, M2))
    assert "not a certificate of this cluster's CA" in refused(plane, InputError).message


def test_a_prepare_certificate_certificate_that_is_whole_is_fit(plane: FakeControlPlane) -> None:
    prepare_certificate(plane, "ca", apiserver_subject(plane.context.cluster, M2))
    assert not prepared(plane).empty


def test_an_etcd_without_learners_is_refused(tmp_path: Path) -> None:
    plane = FakeControlPlane(tmp_path, "m2", "m3", etcd_version="3.3.27")
    assert "etcd 3.3.27 has no learners" in refused(plane, GuardError).message


def test_another_minor_of_etcd_than_the_clusters_is_refused(tmp_path: Path) -> None:
    plane = FakeControlPlane(tmp_path, "m2", "m3", etcd_version="3.5.21")
    assert "the inventory's etcd_version 3.5.21 is not the cluster's 3.4.23" in refused(plane).message


@pytest.mark.parametrize("server", ["1.21.3", "1.19.9"])
def test_another_minor_of_kubernetes_than_the_masters_is_refused(plane: FakeControlPlane, server: str) -> None:
    plane.fakes.kube.kubernetes = server
    error = refused(plane)
    assert "1.20.2" in error.message
    assert server in error.message


def test_an_unstable_etcd_is_refused_with_its_quorum(tmp_path: Path) -> None:
    plane = FakeControlPlane(tmp_path, "m4", "m5", masters=3)
    plane.etcd.stop("10.0.0.3")
    with pytest.raises(GuardError, match="2 of 3 voting members are healthy, quorum is 2"):
        prepared(plane)


def test_an_alarm_is_refused(plane: FakeControlPlane) -> None:
    plane.etcd.alarms = (Alarm(member=1, alarm=1),)
    assert "NOSPACE of m1" in refused(plane, GuardError).message


def test_a_foreign_learner_is_refused(plane: FakeControlPlane) -> None:
    plane.etcd.all.append(FakeMember(9, "https://10.0.0.99:2380", learner=True, runs=False))
    assert "a learner that scaler did not add" in refused(plane, GuardError).message


def test_voting_members_with_different_data_are_refused(tmp_path: Path) -> None:
    plane = FakeControlPlane(tmp_path, "m4", "m5", masters=3)
    plane.etcd.digests = {2: HashKv(hash=255)}
    with pytest.raises(GuardError, match="the members' data differs at revision 50"):
        prepared(plane)


def test_differences_between_masters_are_reported_for_each_flag(tmp_path: Path) -> None:
    plane = FakeControlPlane(tmp_path, "m3", masters=2)
    plane.other_flags["m2"] = {"feature-gates": "X=true"}
    with pytest.raises(PreflightError, match="kube-apiserver --feature-gates: m2 has X=true, m1 does not set it"):
        prepared(plane)


def test_a_master_without_an_api_server_is_reported(tmp_path: Path) -> None:
    plane = FakeControlPlane(tmp_path, "m3", masters=2)
    plane.machines["m2"].units.discard(APISERVER)
    with pytest.raises(PreflightError, match="m2: no API server runs there"):
        prepared(plane)


def test_a_voting_member_that_is_not_in_the_inventory_is_refused(plane: FakeControlPlane) -> None:
    plane.etcd.all.append(FakeMember(9, "https://10.0.0.99:2380", "x9"))
    error = refused(plane)
    assert "etcd's voters: x9 is not in the inventory" in error.message
    assert "the same command again finishes it" in error.hint


def test_a_master_of_the_inventory_that_does_not_vote_is_refused(tmp_path: Path) -> None:
    plane = FakeControlPlane(tmp_path, "m4", masters=3)
    plane.etcd.all.pop()
    with pytest.raises(PreflightError, match="etcd's voters: m3 is missing"):
        prepared(plane)


def test_a_backend_that_is_not_in_the_inventory_is_refused(plane: FakeControlPlane) -> None:
    balancer = plane.balancers["lb1"]
    balancer.servers["x"] = "10.0.0.99"
    balancer._ready = lambda _: True
    assert "backends of lb1: 10.0.0.99 is not in the inventory" in refused(plane).message


def test_a_missing_backend_is_a_warning_since_the_run_adds_it(plane: FakeControlPlane) -> None:
    plane.balancers["lb2"].servers = {}
    assert "backends of lb2: m1 is missing; this run adds it" in texts(prepared(plane).warnings)


@pytest.mark.parametrize(
    ("shape", "hosts"),
    [
        ({"on_masters": True}, ["m4"]),
        ({"on_masters": True, "masters": 3}, ["m4 m5"]),
        ({"on_masters": True, "masters_are_loadbalancers": True}, []),
        ({}, []),
    ],
)
def test_the_plan_says_that_new_masters_cannot_hold_the_vip(
    tmp_path: Path, shape: dict[str, Any], hosts: list[str]
) -> None:
    warnings = texts(prepared(FakeControlPlane(tmp_path, "m4", "m5", vip=True, **shape)).warnings)
    assert [each.partition("scaler add-loadbalancer ")[2] for each in warnings if "VIP" in each] == hosts


@pytest.mark.parametrize(
    ("kind", "instead"), [("haproxy", "existing"), ("nginx", "existing"), ("local", "existing-local")]
)
def test_the_load_balancers_of_an_adopted_cluster_are_never_replaced(tmp_path: Path, kind: str, instead: str) -> None:
    plane = FakeControlPlane(tmp_path, "m2", "m3", masters_from_reference=True, loadbalancer=kind)
    assert f"set loadbalancer: {instead}," in refused(plane).hint


def test_a_ready_node_whose_host_was_erased_is_refused(plane: FakeControlPlane) -> None:
    plane.fakes.kube.add_node("m2", address=M2.address)
    assert "its Node is still Ready, but no kubelet listens" in refused(plane).message


@pytest.mark.parametrize("port", [6443, 10257, 2379, 2380])
def test_a_control_plane_port_that_is_in_use_is_refused(plane: FakeControlPlane, port: int) -> None:
    plane.fakes.ssh.machines["m2"].facts = facts(M2, listeners=[{"port": port, "process": "nginx"}])
    error = refused(plane).message
    assert f"m2: refused: ports: port {port}" in error
    assert "is taken by nginx" in error


def test_data_of_an_earlier_member_is_refused(plane: FakeControlPlane) -> None:
    plane.fakes.ssh.machines["m2"].facts = facts(M2, leftovers=["/var/lib/etcd"])
    assert "leftovers of an earlier installation: /var/lib/etcd" in refused(plane).message


def test_all_findings_of_all_hosts_are_reported_at_once(plane: FakeControlPlane) -> None:
    plane.fakes.ssh.machines["m2"].facts = facts(M2, swaps=["/dev/sda2"])
    plane.fakes.ssh.machines["m3"].unreachable = True
    error = refused(plane).message
    assert "m2: refused: swap" in error
    assert "m3: refused: unreachable" in error


def test_a_binary_that_fails_verification_is_refused(plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch) -> None:
    def wrong(*_: object) -> None:
        raise IntegrityError("etcd is not what the manifest says")

    monkeypatch.setattr(VerifiedStore, "verify", wrong)
    refused(plane, IntegrityError)


def test_the_plan_for_a_voting_member_starts_after_the_promotion(plane: FakeControlPlane) -> None:
    plane.etcd.all.append(FakeMember(2, "https://10.0.0.2:2380", "m2"))
    plane.machines["m2"].units.add("etcd.service")
    plane._inspect(plane.machines["m2"])
    names = [spec.step for spec in prepared(plane).steps if "m2" in spec.hosts]
    assert names[: len(NODE) + len(SERVICE)] == [*NODE, *SERVICE]
    assert not {*STAGED, *TESTED, *MEMBER} & set(names)


def test_existing_masters_need_no_steps(tmp_path: Path) -> None:
    plane = FakeControlPlane(tmp_path, masters=3)
    plan = add.plan_masters(plane.session(), plane.context.cluster.masters, allow_even=False, progress=lambda _: None)
    assert (plan.empty, plan.present, plan.warnings) == (True, ("m1", "m2", "m3"), ())


def test_members_of_their_own_hosts_are_planned_without_a_control_plane(members: FakeControlPlane) -> None:
    plan = prepared(members)
    assert plan.adds_to == "etcd"
    assert not {"control_plane_started", "nodes_registered"} & {s.step for s in plan.steps}


def test_add_etcd_where_masters_have_their_own_members_is_refused(plane: FakeControlPlane) -> None:
    with pytest.raises(InputError, match="runs on its masters") as caught:
        add.plan_members(plane.session(), plane.new, allow_even=False, progress=lambda _: None)
    assert "add-master" in caught.value.hint


def test_a_journal_of_another_cluster_makes_no_member_ours(plane: FakeControlPlane, tmp_path: Path) -> None:
    session = plane.session()
    runs = tmp_path / "state" / "other" / "runs"
    runs.mkdir(parents=True)
    (runs / "1.jsonl").write_text('{"kind":"step-fact","at":"2026-03-01T02:00:00Z","run":"1","data":{"member":"9"}}\n')
    assert member_ids_added_by_scaler(session.name, session.etcd) == set()
    shutil.copytree(tmp_path / "state" / "other", tmp_path / "state" / "prod")
    assert member_ids_added_by_scaler(session.name, session.etcd) == {9}


def test_refuses_while_the_api_is_down_although_etcd_is_healthy(plane: FakeControlPlane) -> None:
    for name in ("lb1", "lb2"):
        plane.balancers[name].runs = False
    assert plane.etcd.inspect().leader is not None
    error = refused(plane, UnreachableError)
    assert "the API server does not answer" in error.message


def test_refuses_while_etcd_is_down_although_the_api_answers(
    plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Reads from its cache go on for a while.
    monkeypatch.setattr(plane, "ready", lambda _: True)
    plane.fakes.kube.unreached = lambda _: ""
    plane.etcd.stop("10.0.0.1")
    assert "no quorum, nothing can be changed" in refused(plane, GuardError).message
