"""A new node is compared with the old ones: its host in the plan, its DaemonSets and connections in the run."""

from __future__ import annotations

import re
import threading
from typing import TYPE_CHECKING, Any
from unittest.mock import patch

import pytest

from scaler.cli.output.progress import ProgressPrinter
from scaler.cli.output.report import Output, Report
from scaler.clients.kube import KubeError
from scaler.engine.run import Engine
from scaler.model.plans.recipe import together
from scaler.model.state import STARTUP_TAINT
from scaler.nodes.join.steps.register_nodes import REGISTER_NODES
from scaler.nodes.join.steps.smoke_tests import RUN_SMOKE_TESTS
from scaler.nodes.join.steps.uncordon import UNCORDON_NODES
from scaler.smoke_tests import daemonsets
from tests.fakes.kube import all_well
from tests.messages import naming, texts
from tests.unit.cli.admission import ADD, VERIFY, Site, site
from tests.unit.cli.pools import change, fleet
from tests.unit.install.reference.new_hosts import joining

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Host
    from tests.fakes.kube import FakeKube, JsonObject
    from tests.fakes.reboots import FakeReboots
    from tests.fakes.session import FakeSession

__all__ = ["fleet", "site"]

DATABASE, QUEUE = "db.test:5432", "queue.test:5672"
NO_IMAGE = {"containerStatuses": [{"name": "main", "state": {"waiting": {"reason": "ErrImagePull"}}}]}
CRASHED = {"initContainerStatuses": [{"name": "init", "state": {"terminated": {"exitCode": 3}}}]}


def configure(live: FakeSession, **values: object) -> None:
    settings = live.cluster.settings.model_validate({**live.cluster.settings.model_dump(), **values})
    live.cluster = live.fakes.context.cluster = live.cluster.model_copy(update={"settings": settings})


def require_daemonsets(fleet: FakeReboots) -> None:
    configure(fleet.plane.session(), verify_daemonsets="require")


def add_agent(kube: FakeKube, node: str, status: JsonObject, ready: int = 2, **spec: Any) -> None:
    """Add a DaemonSet, which gets a pod with ``status`` on ``node`` once that has no startup taint."""
    kube.add("DaemonSet", "agent", "default", spec={"template": {"spec": spec}}, status={"numberReady": ready})
    kube.pod_statuses["agent-x"] = {"phase": "Pending", **status}

    def create_pod() -> None:
        found = kube.of("Node").get(node)
        if found and not spec and STARTUP_TAINT not in str(found["spec"]) and "agent-x" not in kube.of("Pod"):
            kube.add_pod("agent-x", node, "DaemonSet/agent")

    kube.before_get.append(create_pod)


def block(site: Site, nodes_by_address: dict[str, str]) -> None:
    def answer(node: str, line: str) -> str:
        lost = [address for address, nodes in nodes_by_address.items() if address in line and node in nodes.split()]
        return all_well(node, line).replace("\t0\t", f"\t1\tno connection to {', '.join(lost)}" if lost else "\t0\t")

    configure(site.live, verify_addresses=[DATABASE, QUEUE])
    site.kube.pod_answers = lambda node, script: "".join(answer(node, line) for line in script.splitlines())


@pytest.mark.parametrize(("silent", "warning"), [({"n1"}, "mount.nfs"), ({"n1", "n2"}, "not compared")])
def test_the_plan_does_not_wait_for_silent_workers(site: Site, silent: set[str], warning: str) -> None:
    planned = threading.Event()

    def hang(host: Host, *_: object) -> None:
        if host.name in silent:
            planned.wait()

    site.live.fakes.ssh.programs.append(hang)
    site.live.fakes.ssh.machines["n2"].facts["setup"] = {"programs": ["mount.nfs"]}
    warnings = site.must_pass("add-node", "n3", "--plan")["data"]["plan"]["warnings"]
    planned.set()
    assert naming("n3", warning) in warnings


@pytest.mark.parametrize(("status", "reason"), [(NO_IMAGE, "ErrImagePull"), (CRASHED, "exit code 3"), ({}, "nfs")])
def test_the_result_names_a_failing_daemonset(site: Site, status: JsonObject, reason: str) -> None:
    add_agent(site.kube, "n3", status)
    event = {"type": "Warning", "reason": "FailedMount", "message": "nfs", "involvedObject": {"name": "agent-x"}}
    site.kube.add("Event", "agent-x.1", "default", **event)
    assert site.must_pass(*ADD)["data"]["later"]["n3"] == naming("default/agent", "agent-x", reason)


def test_a_pod_that_is_starting_is_no_failure(site: Site) -> None:
    add_agent(site.kube, "n3", {})
    assert naming("n3", "starting", "default/agent") in site.must_pass(*ADD)["data"]["warnings"]


@pytest.mark.parametrize("mode", ["warn", "require"])
@pytest.mark.parametrize("agent", [{"ready": 0}, {"nodeSelector": {"gpu": "yes"}}])
def test_a_daemonset_that_is_broken_or_for_other_nodes_is_ignored(site: Site, agent: JsonObject, mode: str) -> None:
    configure(site.live, verify_daemonsets=mode)
    add_agent(site.kube, "n3", NO_IMAGE, **agent)
    assert naming("default/agent") not in [each["message"] for each in site.must_pass(*ADD)["findings"]]


@pytest.mark.parametrize("way", ["fix", "warn", "rollback"])
def test_a_required_daemonset_keeps_the_node_cordoned(site: Site, way: str) -> None:
    configure(site.live, verify_daemonsets="require")
    add_agent(site.kube, "n3", NO_IMAGE)
    code, envelope = site.run(*ADD)
    assert (code, envelope["data"]["failed"]) == (9, {"n3": naming("agent-x", "ErrImagePull")})
    assert site.kube.of("Node")["n3"]["spec"]["unschedulable"]
    (run,) = re.findall(r"scaler runs resume (\S+)", envelope["data"]["left"]["n3"])
    if way == "rollback":
        site.must_pass("runs", "rollback", run, "--yes")
        assert "n3" not in site.kube.of("Node")
        return
    if way == "fix":
        site.kube.pod_statuses.clear()
    else:
        configure(site.live, verify_daemonsets="warn")
    site.must_pass("runs", "resume", run, "--yes")
    assert not site.kube.of("Node")["n3"]["spec"]["unschedulable"]


def test_no_node_joins_without_the_right_to_list_daemonsets(site: Site) -> None:
    site.kube.refuse = lambda request: "no right" if request[:2] == ("list", "DaemonSet") else None
    code, envelope = site.run(*ADD)
    assert (code, envelope["data"]["added"], str(envelope)) == (9, [], naming("no right"))


@pytest.mark.parametrize(("mode", "exit_code"), [("warn", 0), ("require", 9)])
def test_daemonsets_whose_pods_cannot_be_read_are_reported(site: Site, mode: str, exit_code: int) -> None:
    configure(site.live, verify_daemonsets=mode)
    add_agent(site.kube, "n3", {})
    with patch.object(daemonsets, "unready_pods", side_effect=KubeError("no right")):
        code, envelope = site.run(*ADD)
    assert (code, str(envelope["data"])) == (exit_code, naming("not checked", "no right"))


def test_a_daemonset_that_the_startup_taint_keeps_off_is_named_too(fleet: FakeReboots) -> None:
    add_agent(fleet.kube, "w6", NO_IMAGE)
    assert change("add-node", "w6")[1]["later"]["w6"] == naming("ErrImagePull")


def test_only_the_node_with_the_failing_pod_stays_cordoned(fleet: FakeReboots) -> None:
    require_daemonsets(fleet)
    add_agent(fleet.kube, "w6", NO_IMAGE)
    fleet.kube.add_pod("agent-y", "w7", "DaemonSet/agent")
    code, data = change("add-node", "w6", "w7")
    assert (code, data["added"], data["failed"]) == (2, ["w7"], {"w6": naming("ErrImagePull")})
    assert fleet.kube.of("Node")["w6"]["spec"]["unschedulable"]


def test_a_worker_is_not_replaced_by_a_node_that_stays_cordoned(fleet: FakeReboots) -> None:
    require_daemonsets(fleet)
    add_agent(fleet.kube, "w6", NO_IMAGE)
    code, data = change("replace-node", "w1")
    assert (code, list(data["left"]), fleet.kube.of("Node")["w1"]["spec"].get("unschedulable")) == (9, ["w6"], None)


def test_an_address_that_an_old_node_reaches_fails_the_new_one_even_if_another_is_down(site: Site) -> None:
    block(site, {DATABASE: "m1 n1 n3", QUEUE: "m1 n1 n2 n3"})
    code, envelope = site.run(*ADD)
    assert (code, envelope["data"]["failed"]) == (9, {"n3": naming(f"n2 reaches {DATABASE}")})
    assert "n3" not in site.kube.of("Node")


def test_an_address_that_no_node_reaches_is_not_verified(site: Site) -> None:
    block(site, {QUEUE: "m1 n1 n2 n3"})
    code, envelope = site.run(*ADD)
    assert (code, envelope["data"]["added"]) == (2, ["n3"])
    assert envelope["data"]["later"]["n3"] == naming(QUEUE, "scaler verify n3")


def test_an_address_that_only_workers_reach_fails_no_master(site: Site) -> None:
    block(site, {DATABASE: "n3"})
    site.kube.add_node("n3", labels={"node-role.kubernetes.io/control-plane": ""})
    context = site.live.fakes.context
    assert RUN_SMOKE_TESTS.apply(context, site.live.cluster.standby) == {}
    assert naming("n3", DATABASE) in texts(context.findings)


@pytest.mark.parametrize("cordoned", [True, False])
def test_a_node_that_stays_cordoned_like_its_reference_is_not_called_uncordoned(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], *, cordoned: bool
) -> None:
    context = joining(tmp_path, cordoned=cordoned).context
    steps = together(["n1"], REGISTER_NODES, UNCORDON_NODES)
    context.plan = context.plan.model_copy(update={"steps": steps})
    Engine(context, [ProgressPrinter(Report("add-master", Output.text))]).run()
    printed = capsys.readouterr().err
    assert ("left cordoned" in printed, "✓ Uncordon" in printed) == (cordoned, not cordoned)


def test_verify_tests_the_addresses(site: Site) -> None:
    block(site, {QUEUE: "n1"})
    code, envelope = site.run(*VERIFY)
    assert (code, envelope["error"]["message"]) == (4, naming("n1", QUEUE))


@pytest.mark.parametrize("address", ["db", "db:0", "https://db:1", "$(id):1", "-e:1", "127.0.0.1:1"])
def test_a_wrong_address_is_refused(site: Site, address: str) -> None:
    with pytest.raises(ValueError, match=r"verify_addresses\.0"):
        configure(site.live, verify_addresses=[address])
