"""Each drain in a cloud has its hooks, and ends with the node removed or back in service."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest
from pydantic import TypeAdapter, ValidationError

from scaler.jobs.actions import Action
from scaler.jobs.cronjob import rbac
from scaler.model.clouds import MANAGED
from scaler.model.verify_pods import VerifyPods
from tests.fakes.daemonsets import FakeDaemonSets, node_of, out_of_service
from tests.unit.cli.runs import killed_before
from tests.unit.engine.faults import KilledError
from tests.unit.jobs.rights import denied_requests

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.managed import Managed

REMOVED = ["before-drain", "after-drain", "after-remove"]
COMMANDS = ["remove-node web-1", "replace-node web-1", "pool delete web", "pool replace web new"]


def set_hook(managed: Managed, **hook: Any) -> None:
    settings = MANAGED.validate_python({**managed.cluster.settings.model_dump(), "hooks": [{"name": "log", **hook}]})
    managed.cluster = managed.cluster.model_copy(update={"settings": settings})


@pytest.fixture(autouse=True)
def daemons(managed: Managed) -> FakeDaemonSets:
    managed.cloud.add("web", 2)
    managed.cloud.add("db", 1)
    set_hook(managed, command=["sh", "-c", "cat >> log; echo >> log; ! test -e refuse"], at=[*REMOVED, "undo-drain"])
    controller = FakeDaemonSets(managed.api)
    controller.add_ingress()
    return controller


def requests(managed: Managed) -> list[dict[str, Any]]:
    return [json.loads(line) for line in (managed.cluster.directory / "log").read_text().splitlines() if line]


def actions(managed: Managed, node: str = "web-1") -> list[str]:
    return [request["action"] for request in requests(managed) if request["host"]["name"] == node]


def assert_all_drains_have_ended(managed: Managed) -> None:
    nodes = managed.api.of("Node")
    for name in {request["host"]["name"] for request in requests(managed)}:
        assert actions(managed, name)[-1] == ("undo-drain" if name in nodes else "after-remove")
    assert out_of_service(managed.api) == set()
    assert {node_of(pod) for pod in managed.api.of("Pod").values()} <= nodes.keys()


@pytest.mark.parametrize("command", COMMANDS)
def test_hooks_run_around_a_drain(managed: Managed, daemons: FakeDaemonSets, command: str) -> None:
    managed.text(*command.split(), "--yes")
    assert actions(managed) == REMOVED
    host = requests(managed)[-1]["host"]
    assert (host["pool"], host["failure_domain"], host["labels"]["tier"]) == ("web", "a", "web")
    assert "ingress@web-1" in daemons.ended
    assert_all_drains_have_ended(managed)


@pytest.mark.parametrize("command", COMMANDS)
def test_a_hook_refuses_a_drain(managed: Managed, tmp_path: Path, command: str) -> None:
    (tmp_path / "refuse").touch()
    managed.text(*command.split(), "--yes", exit_code=9)
    assert actions(managed) == ["before-drain", "undo-drain"]
    assert_all_drains_have_ended(managed)


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize(
    ("step", "way"),
    [("daemon_pods_ended", "resume"), ("daemon_pods_ended", "abandon"), ("pool_hooks_after_remove", "resume")],
)
def test_the_drains_of_a_killed_run_end(managed: Managed, tmp_path: Path, command: str, step: str, way: str) -> None:
    run = killed_before(step, *command.split(), cluster=str(tmp_path))
    managed.text("runs", way, run, "--yes")
    assert_all_drains_have_ended(managed)


@pytest.mark.parametrize("command", ["remove-node web-1", "replace-node web-1", "pool replace web new"])
@pytest.mark.parametrize("cordoned", [False, True])
def test_a_rollback_keeps_only_the_operators_cordon(
    managed: Managed, tmp_path: Path, command: str, *, cordoned: bool
) -> None:
    managed.api.of("Node")["web-1"]["spec"]["unschedulable"] = cordoned
    # A removal cannot be rolled back once its termination may have begun.
    step = "daemon_pods_ended" if command.startswith("remove") else "pool_instances_removed"
    run = killed_before(step, *command.split(), cluster=str(tmp_path))
    assert out_of_service(managed.api) == {"web-1"}
    new_nodes = managed.schedulable() - {"web-2", "db-1"}
    managed.text("runs", "rollback", run, "--yes")
    assert actions(managed) == ["before-drain", "after-drain", "undo-drain"]
    assert all(actions(managed, name) == REMOVED for name in new_nodes)
    assert ("web-1" not in managed.schedulable()) is cordoned
    assert_all_drains_have_ended(managed)


@pytest.mark.parametrize("command", ["remove-node web-1", "pool delete web"])
def test_a_drain_ends_after_a_kill_during_the_termination(managed: Managed, command: str) -> None:
    def kill() -> None:
        raise KilledError

    managed.cloud.after_write = kill
    with pytest.raises(KilledError):
        managed.text(*command.split(), "--yes")
    managed.cloud.after_write = lambda: None
    managed.text("runs", "resume", "--yes")
    assert actions(managed) == REMOVED
    assert_all_drains_have_ended(managed)


def test_a_replacement_waits_for_the_daemonsets_of_the_new_node(managed: Managed, daemons: FakeDaemonSets) -> None:
    daemons.start_seconds = 45
    error = managed.scaler("replace-node", "web-1", "--timeout", "20s", "--yes", exit_code=9)["error"]
    assert "ingress" in error["message"]
    assert "web-1" in managed.schedulable() & daemons.serving("ingress")
    managed.text("replace-node", "web-1", "--yes")
    assert daemons.serving("ingress") == {"web-2", "web-3", "db-1"}


@pytest.mark.parametrize(("edge", "other"), [("web-1", "web-2"), ("web-2", "web-1")])
def test_scale_keeps_the_last_endpoint(managed: Managed, edge: str, other: str) -> None:
    managed.api.add("Service", "shop", "default", spec={"selector": {"app": "edge"}})
    managed.api.add_pod("edge", edge, "DaemonSet/edge", labels={"app": "edge"})
    managed.text("scale", "--pool", "web", "--to", "1", "--yes")
    assert actions(managed, other) == REMOVED


def test_a_hook_that_cannot_run_is_refused(managed: Managed) -> None:
    with pytest.raises(ValidationError, match="before-remove"):
        set_hook(managed, command=["true"], at=["before-remove", "after-remove"])
    set_hook(managed, command=["hooks/missing"], at=["after-remove"])
    managed.text("remove-node", "web-1", "--yes", exit_code=3)
    assert "web-1" in managed.schedulable()


def test_the_rules_of_a_job_allow_all_requests_of_a_drain(managed: Managed) -> None:
    managed.text("scale", "--pool", "web", "--to", "1", "--yes")
    settings = managed.cluster.settings.model_copy(update={"verify_pods": VerifyPods(namespace="tests")})
    action: Action = TypeAdapter(Action).validate_python({"do": "scale", "pool": "web", "to": 1})
    rules = rbac.rules(managed.cluster.model_copy(update={"settings": settings}), [action])
    assert denied_requests(managed.api, rules) == set()


def test_a_node_leaves_although_its_placeholders_are_denied(managed: Managed, daemons: FakeDaemonSets) -> None:
    denied = ("create", "Pod", "")
    managed.api.refuse = lambda request: (
        "forbidden" if (request.verb, request.kind, request.subresource) == denied else ""
    )
    assert "site/ingress" in managed.text("scale", "--pool", "web", "--to", "1", "--yes", "--output", "json")
    assert len(daemons.serving("ingress")) == 2
    assert_all_drains_have_ended(managed)
