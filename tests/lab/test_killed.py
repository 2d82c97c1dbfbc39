"""A controller that is killed after each event of its journal, and resumed, ends as one that nobody interrupted.

Each resume of add-master comes from a new controller, which has only a copy of the inventory with the credentials.
"""

from __future__ import annotations

import json
import re
import secrets
import shutil
import signal
import tempfile
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest

from tests.lab.conftest import Cluster, keep_labs, running_cluster
from tests.lab.controllers import LEASE_SECONDS, Controller, unlock
from tests.lab.masters import Masters, differences, endpoints, members
from tests.lab.writing import SELDOM, Written, writing

if TYPE_CHECKING:
    from collections.abc import Iterator

# It keeps three masters busy for a long time: on two cores, the health checks of a second cluster time out.
pytestmark = [pytest.mark.long, pytest.mark.alone, pytest.mark.rotating("seen")]

NAME = "killed"
UP = ("--vip", "--loadbalancers", "2", "--masters", "3", "--workers", "1")
JOURNALLED = {"run-started", "step-intent", "step-fact", "step-done", "run-ended"}
# Keys and what is signed with them are created again each time; receipts and the claim name their run.
REISSUED = (".key", ".crt", ".kubeconfig", ".pem", "/controller-manager.conf", "/scheduler.conf")
# Copies that shadow-utils keep, and the kubelet's checkpoints, which name the pods of the last smoke tests.
NOT_SCALERS = ("-", "_pods_state")
# It names the network of the host's pods, and a Node that is created again gets another.
NETWORK = "/etc/cni/net.d/10-routed.conflist"
# As kubelet names its certificates: by when it got them.
DATED = re.compile(r"-\d{4}(-\d\d){5}(?=\.pem$)")
OF_A_RUN = ("/var/lib/scaler/", "/var/lib/cni/", "/etc/.pwd.lock")
CHANGES = {
    "add-node": ("n1",),
    "remove-master": ("m3", "--allow-even"),
    "add-master": ("m3",),
}

INVERSE = {
    "add-node": ("remove-node", "n1"),
    "remove-master": ("add-master", "m3"),
    "add-master": ("remove-master", "m3", "--allow-even"),
}


class Endings(NamedTuple):
    """How a change ended, once uninterrupted and once killed all the way, and at which events it was killed."""

    whole: dict[str, Any]
    killed: dict[str, Any]
    at: list[tuple[str, ...]]
    written: Written


def end_state(cluster: Cluster) -> dict[str, Any]:
    """Return what a change leaves: hosts' files, members, nodes, endpoints, inventory."""
    return {
        "files": {name: _files(cluster, name) for name in cluster.hosts},
        "members": {name: bool(listing.get("isLearner")) for name, listing in members(cluster).items()},
        "nodes": {name: _node(listing) for name, listing in cluster.nodes().items()},
        "endpoints": endpoints(cluster),
        "inventory": cluster.inventory.read_text(),
    }


def _files(cluster: Cluster, name: str) -> dict[str, Any]:
    found = {}
    for path, seen in cluster.tree(name).items():
        if path.endswith(NOT_SCALERS) or path.startswith(OF_A_RUN):
            continue
        kept = seen[1:] if path.endswith(REISSUED) and isinstance(seen, list) else seen
        found[DATED.sub("", path)] = DATED.sub("", kept) if isinstance(kept, str) else kept
    if NETWORK in found:
        text = cluster.hosts[name].exec(["cat", NETWORK]).out
        found[NETWORK] = text.replace(cluster.nodes()[name]["spec"]["podCIDR"], "the Node's own")
    return found


def _node(node: dict[str, Any]) -> dict[str, Any]:
    return {
        "labels": node["metadata"]["labels"],
        "marks": sorted(key for key in node["metadata"].get("annotations", {}) if "scaler" in key),
        "taints": [taint["key"] for taint in node["spec"].get("taints", ()) if "scaler" not in taint["key"]],
        "closed": node["spec"].get("unschedulable", False),
        "ready": [c["status"] for c in node["status"]["conditions"] if c["type"] == "Ready"],
    }


def through(cluster: Cluster, verb: str, *more: str) -> dict[str, Any]:
    """Make a change that nobody interrupts; return how it ends."""
    code, envelope = cluster.change(verb, *more)
    assert code == 0, envelope
    return end_state(cluster)


def killed(cluster: Cluster, verb: str) -> tuple[dict[str, Any], list[tuple[str, ...]]]:
    """Make a change, kill it at the first event at which it was not killed before, resume it, until it is through."""
    at: list[tuple[str, ...]] = []
    argv: tuple[str, ...] = (verb, *CHANGES[verb])
    moves = verb == "add-master"
    controller = new_controller(cluster) if moves else Controller(cluster, cluster.where.inventory)
    while True:
        last = ""
        with controller.cluster.start(*argv, *controller.option, "--yes", "--output", "jsonl") as process:
            assert process.stdout is not None
            for line in process.stdout:
                last, event = line, json.loads(line)
                here = (event["kind"], event.get("step", ""), *sorted(event.get("data", {}))) if "kind" in event else ()
                if here and event["kind"] in JOURNALLED and here not in at:
                    at.append(here)
                    process.send_signal(signal.SIGKILL)
                    break
        if process.returncode != -signal.SIGKILL:
            assert process.returncode == 0, last
            break
        successor = new_controller(cluster) if moves else controller
        if moves:
            # The rollbacks below wait for a whole Lease; here that would be most of the time.
            shorter = json.dumps({"spec": {"leaseDurationSeconds": 1}})
            cluster.kubectl("-n", "kube-system", "patch", "lease", "scaler", "--type=merge", f"--patch={shorter}")
            unlock(successor)
        if not unfinished(successor):
            break
        controller, argv = successor, ("runs", "resume")
    # As git push and git pull would.
    cluster.inventory.write_bytes((controller.inventory / "hosts.yml").read_bytes())
    return end_state(cluster), at


def new_controller(cluster: Cluster) -> Controller:
    """Return a controller with an empty state directory, and the inventory from before the change at another path."""
    home = Path(tempfile.mkdtemp(prefix="controller-", dir=cluster.state))
    inventory = shutil.copytree(cluster.where.inventory, home / "checkout")
    with (inventory / "group_vars" / "all.yml").open("a") as variables:
        variables.write(f"lease_seconds: {LEASE_SECONDS}\n")
    environment = {**cluster.environment, "SCALER_STATE_DIR": str(home / "state")}
    return Controller(replace(cluster, state=home / "state", environment=environment), inventory)


def unfinished(controller: Controller) -> list[Any]:
    """Return the runs that left something half-way; one that is killed behind its last step has not."""
    output = controller.cluster.scaler("runs", "list", "--unfinished", *controller.option, "--output", "json")
    assert output.status == 0, output
    return list(json.loads(output.out)["data"]["runs"])


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(NAME, tmp_path_factory.mktemp("state"), keep=keep_labs(), up=UP) as cluster:
        Masters(cluster).at(3)
        yield cluster


@pytest.fixture(scope="module", params=CHANGES)
def seen(cluster: Cluster, request: pytest.FixtureRequest) -> Endings:
    verb = request.param
    with writing(cluster.where, f"killed-{secrets.token_hex(3)}", pace=SELDOM) as written:
        # Changes nothing where nothing was changed before.
        through(cluster, *INVERSE[verb])
        whole = through(cluster, verb, *CHANGES[verb])
        through(cluster, *INVERSE[verb])
        ends, at = killed(cluster, verb)
    return Endings(whole, ends, at, written)


@pytest.mark.parametrize("step", ["master_staged", "detour_begun", "apiserver_rehearsed", "learner_started"])
def test_another_controller_rolls_add_master_back(cluster: Cluster, step: str) -> None:
    before, first, second = through(cluster, *INVERSE["add-master"]), new_controller(cluster), new_controller(cluster)
    with first.cluster.start("add-master", "m3", *first.option, "--yes", "--output", "jsonl") as process:
        events = map(json.loads, process.stdout or ())
        run = next(each["run"] for each in events if (each.get("kind"), each.get("step")) == ("step-done", step))
        process.kill()
    unlock(second)
    done = second.cluster.scaler("runs", "rollback", run, *second.option, "--yes")
    assert done.status == 0, done
    assert (differences(before, end_state(cluster)), unfinished(new_controller(cluster))) == ([], [])
    if step == "learner_started":
        through(cluster, "add-master", "m3")


def test_it_ends_like_an_uninterrupted_run(seen: Endings) -> None:
    changes = differences(seen.whole, seen.killed)
    assert not changes, "\n".join(changes)


def test_it_was_killed_before_and_after_every_step(seen: Endings) -> None:
    intents = {step for kind, step, *_ in seen.at if kind == "step-intent"}
    # What was killed behind its own fact is seen to be done, and not done again.
    dones = {step for kind, step, *_ in seen.at if kind in {"step-done", "step-fact"}}
    assert ("run-started", "") in {(kind, step) for kind, step, *_ in seen.at}
    assert intents
    assert intents == dones


def test_no_write_failed_and_none_was_lost(seen: Endings) -> None:
    assert not seen.written.figures["failures"], seen.written.figures
    assert not seen.written.figures["lost"], seen.written.figures
