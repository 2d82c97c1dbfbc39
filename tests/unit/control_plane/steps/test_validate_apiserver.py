from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest

from scaler.control_plane.etcd import learner, promote
from scaler.control_plane.steps import start_control_plane
from scaler.control_plane.steps.validate_apiserver import VALIDATE_APISERVER as STEP
from scaler.errors import UnreachableError
from tests.fakes.control_plane import APISERVER, CONTROLLERS, ETCD, FakeControlPlane

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.plans.step import Step

M1, M2 = FakeControlPlane.host("m1"), FakeControlPlane.host("m2")
STARTED = start_control_plane.START_CONTROL_PLANE


@pytest.fixture
def plane(tmp_path: Path) -> FakeControlPlane:
    return FakeControlPlane(tmp_path, "m2")


@pytest.fixture
def voting(plane: FakeControlPlane) -> FakeControlPlane:
    """Return a cluster whose m2 votes, and whose API server was test-started."""
    for step in (STEP, learner.ADD_LEARNER, learner.START_LEARNER, promote.PROMOTE_MEMBER):
        assert step.apply(plane.context, [M2]) == {}
    plane.events.clear()
    return plane


def config_maps(plane: FakeControlPlane) -> set[str]:
    return set(plane.fakes.kube.of("ConfigMap"))


def test_it_runs_against_the_members_that_vote_and_alone(plane: FakeControlPlane) -> None:
    assert STEP.apply(plane.context, [M2]) == {}
    assert plane.machines["m2"].lists == ("https://10.0.0.1:2379",)
    assert [event for event in plane.events if event.startswith(("start", "stop"))] == ["start m2 1", "stop m2"]
    assert plane.machines["m2"].units == set()
    assert [balancer.servers for balancer in plane.balancers.values()] == [{"m1": "10.0.0.1"}] * 2


def test_its_test_write_is_read_elsewhere_and_deleted(plane: FakeControlPlane) -> None:
    STEP.apply(plane.context, [M2])
    (name,) = [each["metadata"]["name"] for each in plane.fakes.kube.ever if each["kind"] == "ConfigMap"]
    assert name == f"scaler-write-{plane.context.run}-m2"
    assert config_maps(plane) == set()


def test_an_api_server_that_is_not_ready_is_reported_with_its_log(plane: FakeControlPlane) -> None:
    plane.sick.add(("m2", APISERVER))
    plane.fakes.ssh.machines["m2"].log = "I0301 FLAG: --v=2\nE0301 cannot decrypt"
    why = STEP.apply(plane.context, [M2])["m2"]
    assert "m2: its API server is not ready after 60 s" in why
    assert why.endswith("journalctl -u kube-apiserver.service on m2: E0301 cannot decrypt")


def test_flags_that_no_running_master_has_are_refused_with_both_values(plane: FakeControlPlane) -> None:
    plane.other_flags["m1"] = {"service-cluster-ip-range": "10.97.0.0/16", "feature-gates": "X=true"}
    why = STEP.apply(plane.context, [M2])["m2"]
    assert "m2 does not run as m1 does" in why
    assert "--service-cluster-ip-range: m1 has 10.97.0.0/16, m2 has 10.96.0.0/16" in why
    assert "--feature-gates: m1 has X=true, m2 does not set it" in why


def test_another_encryption_key_is_refused(plane: FakeControlPlane) -> None:
    plane.machines["m1"].files["/etc/kubernetes/encryption.yaml"] = "another"
    assert re.search(r"--encryption-provider-config: .* on m1 has other content", STEP.apply(plane.context, [M2])["m2"])


def test_a_certificate_that_lacks_a_name_is_reported_with_that_name(plane: FakeControlPlane) -> None:
    STEP.apply(plane.context, [M2])
    settings = plane.settings.model_copy(update={"kube_apiserver_cert_sans": ("api",)})
    plane.context.cluster = plane.context.cluster.model_copy(update={"settings": settings})
    assert "m2: its API server does not answer as api: Hostname mismatch" in STEP.apply(plane.context, [M2])["m2"]


@pytest.mark.parametrize("name", ["m1", "lb1", "lb2"])
def test_a_master_or_balancer_that_cannot_reach_it_is_named(plane: FakeControlPlane, name: str) -> None:
    plane.blocked.add((name, "m2", 6443))
    why = STEP.apply(plane.context, [M2])["m2"]
    assert f"{name} does not reach the API server of m2: timed out" in why
    assert "10.0.0.2:6443" in why


def test_a_refused_write_is_reported(plane: FakeControlPlane) -> None:
    plane.fakes.kube.refuse = lambda argv: "etcdserver: no space" if list(argv[:2]) == ["create", "ConfigMap"] else None
    assert re.search(r"m2: its API server does not read and write: .*no space", STEP.apply(plane.context, [M2])["m2"])


def test_a_write_that_is_not_there_elsewhere_is_another_etcd(
    plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(plane.fakes.kube, "create", lambda *_, **__: None)
    assert "created through m2 is not found" in STEP.apply(plane.context, [M2])["m2"]


def test_undo_stops_it_and_nothing_else(plane: FakeControlPlane) -> None:
    plane.sick.add(("m2", APISERVER))
    STEP.apply(plane.context, [M2])
    assert plane.machines["m2"].units == {APISERVER}
    STEP.undo(plane.context, M2)
    assert plane.machines["m2"].units == set()
    assert plane.machines["m1"].units >= {APISERVER, ETCD}


def test_undo_on_an_unreachable_host_fails(plane: FakeControlPlane) -> None:
    plane.fakes.ssh.machines["m2"].unreachable = True
    with pytest.raises(UnreachableError):
        STEP.undo(plane.context, M2)


def test_the_control_plane_starts_with_the_members_its_own_first(voting: FakeControlPlane) -> None:
    assert STARTED.apply(voting.context, [M2]) == {}
    assert voting.machines["m2"].lists == ("https://10.0.0.2:2379", "https://10.0.0.1:2379")
    assert voting.machines["m2"].units == {ETCD, APISERVER, *CONTROLLERS}
    assert [master.name for master in voting.context.masters] == ["m1", "m2"]
    assert voting.outages == []


def test_a_control_plane_that_runs_as_it_should_is_not_restarted(voting: FakeControlPlane) -> None:
    STARTED.apply(voting.context, [M2])
    voting.events.clear()
    STARTED.apply(voting.context, [M2])
    assert [event for event in voting.events if event.startswith("start")] == []
    assert [master.name for master in voting.context.masters] == ["m1", "m2"]


def test_a_server_that_balancers_send_to_leaves_them_before_it_restarts(voting: FakeControlPlane) -> None:
    voting.machines["m2"].units.add(APISERVER)
    for balancer in voting.balancers.values():
        balancer.servers = {"m1": "10.0.0.1", "m2": "10.0.0.2"}
    STARTED.apply(voting.context, [M2])
    assert voting.events == ["drain lb1 m2", "drain lb2 m2", "start m2 2", "ready lb1 m2", "ready lb2 m2"]
    assert voting.outages == []


@pytest.mark.parametrize("unit", CONTROLLERS)
def test_an_unhealthy_controller_is_reported_with_its_log(voting: FakeControlPlane, unit: str) -> None:
    voting.sick.add(("m2", unit))
    why = STARTED.apply(voting.context, [M2])["m2"]
    assert f"m2: {unit} is not healthy: HTTP 500" in why
    assert f"journalctl -u {unit} on m2" in why
    assert [master.name for master in voting.context.masters] == ["m1"]


def test_a_server_that_is_not_ready_stays_out_of_the_balancers(voting: FakeControlPlane) -> None:
    for balancer in voting.balancers.values():
        balancer.servers = {"m1": "10.0.0.1", "m2": "10.0.0.2"}
    voting.sick.add(("m2", APISERVER))
    assert "m2: its API server is not ready" in STARTED.apply(voting.context, [M2])["m2"]
    assert [balancer.drained for balancer in voting.balancers.values()] == [{"m2"}, {"m2"}]


@pytest.mark.parametrize("step", [STEP, STARTED])
def test_a_failed_playbook_is_reported_with_its_host(plane: FakeControlPlane, step: Step) -> None:
    plane.fakes.playbooks.fails["master_install.yml", "m2"] = "place the files: No space left on device"
    assert step.apply(plane.context, [M2]) == {"m2": "place the files: No space left on device"}
