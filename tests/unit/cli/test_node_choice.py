"""Which workers ``scale`` and a job remove, and what they report."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any, cast

import pytest
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.clients.kube import resources
from scaler.clients.local.scaler_process import CommandResult, Envelope
from scaler.jobs import messages, service
from scaler.jobs.model import Jobs
from scaler.session import session as sessions
from tests.fakes import context
from tests.fakes.leaving import inhabit
from tests.fakes.session import FakeSession, Opened, session
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scaler.clients.local.scaler_process import Commands

SAFE = "cluster-autoscaler.kubernetes.io/safe-to-evict"
DISABLED = "cluster-autoscaler.kubernetes.io/scale-down-disabled"
KARPENTER = "karpenter.sh/do-not-disrupt"
SCRATCH = [{"name": "cache", "emptyDir": {}}, {"name": "work", "emptyDir": {}}]


@pytest.fixture
def live(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeSession:
    """Return a cluster with the workers n1, n2 and n3 of one CPU each; n3 is the newest."""
    hosts = context.hosts("n1", "n2", "n3", "n4")
    cluster = session(tmp_path, hosts, workers=hosts[:3], standby=hosts[3:])
    kube = cluster.fakes.kube
    kube.delete(resources.NODES, ["w1"])
    kube.of("Node")["m1"]["spec"]["unschedulable"] = True
    for name in ("n1", "n2", "n3"):
        cluster.fakes.clock.sleep(60)
        inhabit(cluster.fakes, tmp_path, name)
        kube.of("Node")[name]["status"]["allocatable"] = {"cpu": "1", "memory": "1Gi", "pods": "110"}
    cluster.fakes.playbooks.programs["prefetch.yml"] = lambda *_: ""
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setattr(sessions, "read_cluster", lambda _: cluster.cluster)
    monkeypatch.setattr(sessions, "opened", lambda _: Opened(cluster))
    return cluster


def pod(live: FakeSession, name: str, node: str, owner: str = "ReplicaSet/web", cpu: str = "0", **more: Any) -> None:
    live.fakes.kube.add_pod(name, node, owner, containers=[{"resources": {"requests": {"cpu": cpu}}}], **more)


def run(*argv: str) -> tuple[int, dict[str, Any]]:
    done = CliRunner().invoke(app, [*argv, "--cluster", "prod", "--output", "json"])
    return done.exit_code, json.loads(done.stdout)


def leaving(size: str, *options: str) -> list[str]:
    code, envelope = run("scale", "--workers", size, "--plan", *options)
    assert code == 0, envelope["error"]
    return [host["name"] for host in envelope["data"]["plan"]["hosts"]]


def busy(live: FakeSession) -> None:
    """Give n1 and n2 three pods each, so that n3 is both the newest and the cheapest."""
    for number in range(6):
        pod(live, f"web-{number}", f"n{1 + number % 2}")


def test_the_node_with_the_fewest_pods_leaves_and_the_output_says_why(live: FakeSession) -> None:
    for name, node in (("a", "n1"), ("b", "n2"), ("c", "n2"), ("d", "n3"), ("e", "n3")):
        pod(live, name, node, cpu="100m")
    pod(live, "agent", "n1", "DaemonSet/agent")
    assert leaving("2") == ["n1"]
    reason = "cheapest to drain: 1 pod to evict (100m CPU)"
    assert run("scale", "--workers", "2", "--plan")[1]["data"]["chosen"] == {"n1": reason}
    assert reason in CliRunner().invoke(app, ["scale", "--workers", "2", "--plan", "--cluster", "prod"]).stdout


def test_of_nodes_with_as_many_pods_the_one_with_the_smallest_requests_leaves(live: FakeSession) -> None:
    for node, cpu in (("n1", "200m"), ("n2", "100m"), ("n3", "300m")):
        pod(live, f"web-{node}", node, cpu=cpu)
    assert leaving("2") == ["n2"]


@pytest.mark.parametrize(("key", "value"), [(SAFE, "false"), (SAFE, "False"), (KARPENTER, "true"), (KARPENTER, "30m")])
def test_a_protected_node_leaves_only_with_force_and_last(live: FakeSession, key: str, value: str) -> None:
    busy(live)
    pod(live, "precious", "n3", annotations={key: value})
    assert leaving("2", "--force") == ["n2"]
    assert run("scale", "--workers", "0", "--plan", "--allow-pending")[0] == 4
    assert leaving("0", "--allow-pending", "--force") == ["n2", "n1", "n3"]
    assert key in run("scale", "--workers", "2", "--plan")[1]["data"]["passed_over"]["n3"]


@pytest.mark.parametrize("key", [DISABLED, KARPENTER])
def test_an_annotated_node_stays_unless_it_is_forced(live: FakeSession, key: str) -> None:
    live.fakes.kube.of("Node")["n3"]["metadata"]["annotations"][key] = "true"
    assert leaving("2") == ["n2"]
    assert run("remove-node", "n3", "--plan", "--force")[0] == 0
    assert run("remove-node", "n3", "--plan")[0] == 4


@pytest.mark.parametrize(
    "more", [{"owner": "DaemonSet/agent"}, {"phase": "Succeeded"}, {"annotations": {KARPENTER: "false"}}]
)
def test_a_pod_that_is_not_disrupted_protects_nothing(live: FakeSession, more: dict[str, Any]) -> None:
    busy(live)
    pod(live, "other", "n3", **{"annotations": {SAFE: "false"}, **more})
    assert leaving("2") == ["n3"]


@pytest.mark.parametrize("options", [(), ("--force", "--allow-volume-loss")])
@pytest.mark.parametrize("more", [{"owner": ""}, {"volumes": SCRATCH}, {"owner": "Job/once", "restartPolicy": "Never"}])
def test_a_node_whose_drain_loses_something_is_chosen_last(
    live: FakeSession, more: dict[str, Any], options: tuple[str, ...]
) -> None:
    busy(live)
    pod(live, "other", "n3", **more)
    assert leaving("2", *options) == ["n2"]


@pytest.mark.parametrize(
    ("more", "expected"),
    [
        ({"owner": "", "volumes": SCRATCH, "annotations": {SAFE: "true"}}, "n3"),
        ({"volumes": SCRATCH, "annotations": {f"{SAFE}-local-volumes": "cache, work"}}, "n3"),
        ({"volumes": SCRATCH, "annotations": {f"{SAFE}-local-volumes": "cache"}}, "n2"),
    ],
)
def test_annotations_accept_the_loss_of_a_pod_or_its_emptydirs(
    live: FakeSession, more: dict[str, Any], expected: str
) -> None:
    busy(live)
    pod(live, "other", "n3", **more)
    code, envelope = run("scale", "--workers", "2", "--yes")
    assert (code, envelope["data"].get("removed")) == (0, [expected]), envelope["error"]


@pytest.mark.parametrize("options", [(), ("--allow-volume-loss",)])
def test_a_node_with_a_local_volume_and_no_pod_is_not_the_cheapest(live: FakeSession, options: tuple[str, ...]) -> None:
    busy(live)
    live.fakes.kube.of("Node")["n3"]["metadata"]["labels"]["lvm/node"] = "third"
    term = {"matchExpressions": [{"key": "lvm/node", "operator": "In", "values": ["third"]}]}
    spec = {
        "claimRef": {"namespace": "default", "name": "data"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}},
    }
    live.fakes.kube.add("PersistentVolume", "pv", spec=spec, status={"phase": "Bound"})
    assert leaving("2", *options) == ["n2"]


def test_a_node_whose_pod_fits_nowhere_else_is_passed_over(live: FakeSession) -> None:
    busy(live)
    live.fakes.kube.of("Node")["n3"]["metadata"]["labels"]["gpu"] = "yes"
    pod(live, "train", "n3", nodeSelector={"gpu": "yes"})
    assert leaving("1") == ["n2", "n1"]


def test_a_shrink_that_cannot_be_complete_is_refused_before_any_change(live: FakeSession) -> None:
    for number in range(3):
        pod(live, f"web-{number}", f"n{1 + number}", cpu="400m")
    code, envelope = run("scale", "--workers", "1", "--yes")
    assert (code, live.fakes.kube.evicted) == (4, [])
    assert envelope["error"]["message"] == naming("only 1", "2 workers")
    assert "ask for 2, or use --partial-shrink" in envelope["error"]["hint"]


def test_the_last_worker_leaves_only_with_consent_to_pending_pods(live: FakeSession) -> None:
    busy(live)
    assert len(leaving("0", "--partial-shrink")) == 2
    assert sorted(leaving("0", "--allow-pending")) == ["n1", "n2", "n3"]


class InProcess:
    """Runs the commands of a job in this process, on the fake cluster."""

    def run(self, argv: Sequence[str], *, seconds: float) -> CommandResult:
        del seconds
        if argv[0] == "status":
            return CommandResult(1)
        code, envelope = run(*argv[: argv.index("--cluster")], "--yes")
        return CommandResult(code, Envelope.model_validate(envelope))


@pytest.mark.parametrize(("protected", "removed", "code"), [("n3", ("n2", "n1"), 2), ("n1 n2 n3", (), 4)])
def test_a_job_shrinks_as_far_as_is_safe_and_reports_the_rest(
    live: FakeSession, tmp_path: Path, protected: str, removed: tuple[str, ...], code: int
) -> None:
    for name in protected.split():
        pod(live, f"precious-{name}", name, annotations={SAFE: "false"})
    job = {"schedule": "0 20 * * *", "action": {"do": "scale", "workers": 0}}
    jobs = Jobs.model_validate({"jobs": {"down": job}, "notify": [{"mail": ["ops"]}]})
    sent: list[str] = []
    record = service.run(
        service.ClusterJobs("prod", tmp_path, jobs),
        "down",
        live.fakes.clock,
        cast("Commands", InProcess()),
        lambda _: None,
        scheduled=False,
        send=lambda _target, result, _now: sent.append(messages.text(result)),
    )
    assert (record.removed, record.exit_code, record.result) == (removed, code, "failed"), record.message
    assert "n3" in live.fakes.kube.of("Node")
    (notification,) = sent
    assert notification == naming("n3", "default/precious-n3", f"{SAFE}=false")


def edge(live: FakeSession, *nodes: str, owner: str = "DaemonSet/edge", **more: Any) -> None:
    for node in nodes:
        live.fakes.kube.add_pod(f"edge-{node}", node, owner, labels={"app": "edge"}, **more)


def shop(live: FakeSession, **spec: Any) -> None:
    live.fakes.kube.add("Service", "shop", "default", spec={"selector": {"app": "edge"}, **spec})


@pytest.mark.parametrize(
    "more",
    [
        {},
        {"owner": ""},
        {"owner": "Node/n3", "annotations": {"kubernetes.io/config.mirror": "x"}},
        {"owner": "ReplicaSet/edge", "nodeSelector": {"kubernetes.io/hostname": "n3"}},
    ],
    ids=["daemon", "bare", "static", "pinned"],
)
def test_a_last_endpoint_that_cannot_move_keeps_its_node(live: FakeSession, more: dict[str, Any]) -> None:
    shop(live)
    edge(live, "n3", **more)
    code, envelope = run("scale", "--workers", "0", "--plan", "--force", "--allow-pending")
    assert code == 4
    assert envelope["error"]["message"] == naming("n3", "Service default/shop")
    assert "scaler remove-node n3" in envelope["error"]["hint"]


def test_of_the_nodes_with_all_endpoints_one_stays(live: FakeSession) -> None:
    shop(live)
    edge(live, "n2", "n3")
    assert set(leaving("1")) == {"n3", "n1"}


@pytest.mark.parametrize(
    ("spec", "more"),
    [
        ({"ports": [{"name": "gpu-metrics"}]}, {"containers": [{"ports": [{"hostPort": 9400}]}]}),
        ({"clusterIP": "None"}, {}),
        ({"internalTrafficPolicy": "Local"}, {}),
        ({}, {"annotations": {"scaler.dev/daemon-role": "agent"}}),
        ({}, {"owner": "ReplicaSet/edge"}),
    ],
)
def test_endpoints_of_agents_and_of_deployments_keep_no_node(
    live: FakeSession, spec: dict[str, Any], more: dict[str, Any]
) -> None:
    shop(live, **spec)
    edge(live, "n3", **more)
    assert set(leaving("0", "--allow-pending")) == {"n1", "n2", "n3"}
