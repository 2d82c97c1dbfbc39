"""An API server starts only after its host's network, and gets clients only if it can do what the others do."""

from __future__ import annotations

import pytest

from scaler.change import host_plans
from scaler.control_plane.add import planning as add
from scaler.engine import history
from scaler.errors import AbortedError
from scaler.runs import resume, rollback
from tests.fakes.control_plane import APISERVER, FakeControlPlane
from tests.fakes.kube_server import Status
from tests.fakes.webhooks import CLUSTER_IP, POD_IP, add_aggregated_api, add_webhook
from tests.messages import naming

ISSUER = "https://10.0.9.1"


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    plane = FakeControlPlane(tmp_path, "m2", "m3")
    add_webhook(plane.fakes.kube)
    return plane


def add_masters(cluster, *observers):
    session = cluster.session()
    return host_plans.run(
        session, add.plan_masters(session, cluster.new, allow_even=False, progress=lambda _: None), observers
    )


def assert_masters(cluster, *names):
    assert [member.name for member in cluster.etcd.all] == [*names]
    assert [name for name, machine in cluster.machines.items() if APISERVER in machine.units] == [*names]
    assert set(cluster.fakes.kube.of("Node")) - {"w1"} == {"m1", *cluster.fakes.playbooks.hosts} == set(names)
    assert (cluster.starts.hidden, cluster.starts.detours) == (set(), {})


class AbortAfter:
    def __init__(self, step):
        self._step = step

    def on_event(self, event):
        if (event.kind, event.step) == ("step-done", self._step):
            raise KeyboardInterrupt


def test_the_node_joins_through_a_running_master_and_the_test_start_is_hidden(cluster):
    starts = []

    def record(event):
        if event.startswith("start m2"):
            is_node = "m2" in cluster.fakes.playbooks.hosts
            starts.append((is_node, cluster.starts.detours["m2"], "m2" in cluster.starts.hidden))

    cluster.heard.append(record)
    assert add_masters(cluster).failed == {}
    assert starts[:2] == [(True, "10.0.0.1:6443", True), (True, "10.0.0.1:6443", False)]
    assert_masters(cluster, "m1", "m2", "m3")


@pytest.mark.parametrize(("address", "what"), [(CLUSTER_IP, "Service policy/gate"), (POD_IP, "pod policy/gate-0")])
def test_no_api_server_starts_on_a_host_that_does_not_reach_a_webhook(cluster, address, what):
    cluster.fakes.ssh.machines["m3"].unreached[address] = "No route to host"
    outcome = add_masters(cluster)
    assert outcome.failed["m3"] == naming("m1", what, address, "No route to host")
    assert not [event for event in cluster.events if event.startswith("start m3")]
    assert_masters(cluster, "m1")


def test_a_webhook_that_no_master_reaches_blocks_nothing(cluster):
    for name in ("m1", "m2", "m3"):
        cluster.fakes.ssh.machines[name].unreached[POD_IP] = "No route to host"
    assert add_masters(cluster).failed == {}


@pytest.mark.parametrize(("failing", "joins"), [({"10.0.0.3:6443"}, False), ({"10.0.0.1:6443", "10.0.0.3:6443"}, True)])
def test_an_aggregated_api_must_answer_if_it_does_on_the_others(cluster, failing, joins):
    add_aggregated_api(cluster.fakes.kube, "metrics.k8s.io/v1beta1", failing_at=failing)
    failed = add_masters(cluster).failed
    assert failed == {} if joins else failed["m3"] == naming("metrics.k8s.io/v1beta1")


def test_an_api_server_that_has_not_loaded_its_issuer_is_rolled_back(cluster):
    for machine in cluster.fakes.ssh.machines.values():
        machine.api_server = {"oidc_issuer": ISSUER}
    cluster.fakes.kube.without_issuers = {"10.0.0.3:6443"}
    assert add_masters(cluster).failed["m3"] == naming(ISSUER, "not loaded")
    assert_masters(cluster, "m1")


def test_a_failed_smoke_test_is_rolled_back_before_etcd_changes(cluster):
    cluster.fakes.kube.pod_starts = lambda node: node != "m3"
    outcome = add_masters(cluster)
    assert (set(outcome.failed), outcome.left, [*outcome.seconds][-1]) == ({"m3"}, {}, "join_verified")
    assert_masters(cluster, "m1")


@pytest.mark.parametrize("then", ["resume", "rollback"])
def test_a_run_that_ends_before_the_learner_is_resumed_or_rolled_back(cluster, then):
    with pytest.raises(AbortedError):
        add_masters(cluster, AbortAfter("join_verified"))
    session, runs = cluster.session(), history.runs(cluster.context.cluster.name)
    if then == "resume":
        assert (
            host_plans.run(session, resume.plan_resume(session, runs[0], runs, progress=lambda _: None), []).failed
            == {}
        )
        assert_masters(cluster, "m1", "m2", "m3")
    else:
        rollback.roll_back(session, rollback.prepare(session, runs[0], runs, progress=lambda _: None), [])
        assert_masters(cluster, "m1")


def test_a_failed_read_of_the_webhooks_is_repeated(cluster):
    failures = [Status(503, "ServiceUnavailable", "busy")] * 4

    def refuse(request):
        return failures.pop() if failures and request.kind == "APIService" else None

    class FailOnce:
        def on_event(self, event):
            if (event.kind, event.step) == ("step-intent", "control_plane_started"):
                cluster.fakes.kube.refuse = refuse

    assert add_masters(cluster, FailOnce()).failed == {}
    assert failures == []


def test_a_master_joins_although_another_fails_after_its_promotion(cluster):
    class CutOff:
        def on_event(self, event):
            if (event.kind, event.step) == ("step-intent", "control_plane_started"):
                cluster.fakes.ssh.machines["m3"].unreached[POD_IP] = "No route to host"

    outcome = add_masters(cluster, CutOff())
    assert (outcome.succeeded, set(outcome.failed)) == (("m2",), {"m3"})
    cluster.fakes.ssh.machines["m3"].unreached.clear()
    assert add_masters(cluster).failed == {}
    assert_masters(cluster, "m1", "m2", "m3")
