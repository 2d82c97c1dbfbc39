"""Joins and reboots in a cluster that is full, partly broken, or creates no test pods."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.clients.kube import Kube, NoAnswerError
from tests.fakes.controllers import Controllers, before
from tests.fakes.kube import Status, all_well
from tests.messages import naming
from tests.unit.cli.admission import ADD, NOSPACE, REMOVE, VERIFY, Site, site
from tests.unit.cli.pools import change, fleet

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.kube import FakeKube
    from tests.fakes.reboots import FakeReboots

__all__ = ["fleet", "site"]

OPTION = "--allow-untested"
WEBHOOK = Status(500, "InternalError", 'failed calling webhook "x.io"')
QUOTA = Status(403, "Forbidden", "exceeded quota: small")
INTERNAL = Status(500, "InternalError", "the KMS plugin does not answer")
LATER = naming("did not run", "scaler verify n3 --cluster prod")


def refuse(kube: FakeKube, kind: str, status: Status) -> None:
    kube.refuse = lambda request: status if request[:2] == ("create", kind) else None


def reject_pods(kube: FakeKube, *nodes: str, reason: str = "OutOfcpu") -> None:
    """Let the kubelets of ``nodes`` reject test pods."""

    def reject() -> None:
        for pod in kube.of("Pod").values():
            if pod["spec"].get("nodeName") in nodes and "part" in pod["metadata"]["labels"]:
                pod["status"] = {"phase": "Failed", "reason": reason, "message": "Pod was rejected"}

    kube.before_get.append(reject)


def break_network(kube: FakeKube, *nodes: str) -> None:
    """Let no packet enter or leave the pods of ``nodes``; a Service always chooses such a pod."""

    def answer(node: str, script: str) -> str:
        pods = [pod for pod in list(kube.of("Pod").values()) if "part" in pod["metadata"]["labels"]]
        ends = {
            "exec-answers": set(),
            "reaches-api": {node},
            "service-answers": {pod["spec"]["nodeName"] for pod in pods},
        }
        both = {node, *re.findall(r"the pod on (\w+)", script)}
        names = re.findall(r"(?m)^\S+", all_well(node, script))
        return "".join(f"{name}\t{len(ends.get(name, both) & set(nodes)) and 1}\tno bytes\n" for name in names)

    kube.pod_answers = answer


@pytest.mark.parametrize("reason", ["OutOfcpu", "OutOfmemory", "OutOfpods", "Evicted"])
def test_a_node_stays_cordoned_if_no_old_node_takes_a_pod(site: Site, reason: str) -> None:
    reject_pods(site.kube, *site.kube.of("Node"), reason=reason)
    code, envelope = site.run(*ADD)
    data = envelope["data"]
    assert (code, data["added"], site.kube.of("Node")["n3"]["spec"]["unschedulable"]) == (9, [], True)
    assert f"scaler runs resume {data['run']} {OPTION}" in envelope["error"]["message"]
    assert naming("n1", reason) in data["warnings"]
    assert data["seconds"]["join_verified"] < 60, "on the fake clock: a rejected pod is not waited for"
    assert site.must_pass("runs", "resume", data["run"], OPTION, "--yes")["data"]["later"] == {"n3": LATER}
    assert not site.kube.of("Node")["n3"]["spec"].get("unschedulable")


def test_the_text_names_the_checks_that_are_left(site: Site) -> None:
    site.kube.pod_starts = lambda node: node == "n3"
    text = CliRunner().invoke(app, [*ADD, OPTION, "--cluster", "prod"]).stdout
    assert text == naming("later: n3", "reached-from-old-node, reaches-old-node", "scaler verify n3 --cluster prod")


@pytest.mark.parametrize("argv", [ADD, VERIFY], ids=lambda argv: argv[0])
def test_a_master_is_the_peer_if_many_workers_run_no_pod(site: Site, argv: tuple[str, ...]) -> None:
    for number in range(50):
        site.kube.add_node(f"a{number}", cidr=f"10.244.{100 + number}.0/24")
    site.kube.pod_starts = lambda node: node in {"m1", argv[1]}
    assert not site.must_pass(*argv)["data"].get("later")


@pytest.mark.parametrize(
    ("broken", "full", "added", "later"),
    [
        ("n1", "", ["n3"], {}),
        ("n1 n2", "", ["n3"], {}),
        ("n1 n2 m1", "", ["n3"], {"n3": LATER}),
        ("n1", "n2 m1", ["n3"], {"n3": LATER}),
        ("n3", "", [], {}),
        ("n3 n1 n2", "", [], {}),
        ("n3 n1 n2 m1", "", [], {}),
        ("n3", "n1 n2", [], {}),
        ("n3", "n1 n2 m1", [], {}),
    ],
)
def test_only_its_own_network_rolls_a_node_back(
    site: Site, broken: str, full: str, added: list[str], later: dict[str, str]
) -> None:
    break_network(site.kube, *broken.split())
    reject_pods(site.kube, *full.split())
    data = site.run(*ADD, OPTION)[1]["data"]
    assert (data["added"], data["later"], "n3" in site.kube.of("Node")) == (added, later, bool(added)), data["failed"]


@pytest.mark.parametrize(("owner", "code"), [("ReplicaSet/web", 0), ("DaemonSet/agent", 9)])
def test_a_new_node_without_room_stays_only_if_workloads_took_it(site: Site, owner: str, code: int) -> None:
    site.kube.on_approved.append(lambda _: site.kube.add_pod("large", "n3", owner).update())
    reject_pods(site.kube, "n3")
    assert site.run(*ADD, OPTION)[0] == code


def test_a_reboot_is_not_verified_if_the_other_nodes_are_full(fleet: FakeReboots) -> None:
    reject_pods(fleet.kube, "m1", "w2", "w3")
    code, data = change("reboot", "w1")
    assert (code, data["later"], fleet.cordoned()) == (2, {"w1": naming("scaler verify w1")}, set())


@pytest.mark.parametrize("kind", ["Namespace", "Pod"])
@pytest.mark.parametrize(("status", "advice"), [(WEBHOOK, "webhook"), (QUOTA, "quota"), (INTERNAL, "scaler status")])
def test_a_refusal_names_the_option_that_joins_untested(site: Site, kind: str, status: Status, advice: str) -> None:
    refuse(site.kube, kind, status)
    code, envelope = site.run(*ADD)
    assert (code, envelope["error"]["hint"]) == (4, naming(advice, OPTION))
    site.must_pass(*ADD[:2], "--plan", OPTION)
    assert site.must_pass(*ADD, OPTION)["data"]["later"] == {"n3": LATER}
    assert not site.kube.of("Node")["n3"]["spec"].get("unschedulable")


def test_the_option_excuses_no_failed_test(site: Site) -> None:
    site.kube.pod_starts = lambda node: node != "n3"
    assert (site.run(*ADD, OPTION)[0], "n3" in site.kube.of("Node")) == (9, False)


@pytest.mark.parametrize(
    "command", ["scale --workers +1", "replace-node w1", "reboot w1", "add-master w4 --allow-even"]
)
def test_other_commands_have_the_option(fleet: FakeReboots, command: str) -> None:
    refuse(fleet.kube, "Pod", WEBHOOK)
    assert OPTION in change(*command.split())[1]["hint"]
    code, data = change(*command.split(), OPTION)
    assert (code, list(data["later"].values())) == (0, [naming("scaler verify")]), data


@pytest.mark.parametrize("argv", [REMOVE, VERIFY, ("replace-node", "n2", "n3", "--yes")], ids=lambda argv: argv[0])
def test_the_option_is_not_named_where_it_cannot_help(site: Site, argv: tuple[str, ...]) -> None:
    refuse(site.kube, "Pod", QUOTA)
    hint = site.run(*argv)[1]["error"]["hint"]
    assert ("raise the quota" in hint, OPTION in hint) == (True, False)


def test_the_refusal_of_a_job_names_its_setting(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_JOB", "grow")
    refuse(site.kube, "Pod", WEBHOOK)
    assert "allow_untested: true" in site.run(*ADD)[1]["error"]["hint"]


@pytest.mark.parametrize("kind", ["Lease", "Namespace", "Pod"])
def test_a_full_etcd_is_named_whatever_it_refuses(site: Site, kind: str) -> None:
    refuse(site.kube, kind, NOSPACE)
    for options in ((), (OPTION,)):
        error = site.run(*ADD, *options)[1]["error"]
        assert error["message"] == naming("etcd is full and takes no writes")
        assert error["hint"].startswith("scaler defrag --cluster prod")
        assert not re.search("verify_pods|untested", error["hint"])


def test_a_refusal_after_the_join_keeps_the_node_cordoned_until_the_run_is_resumed(site: Site) -> None:
    site.kube.on_approved.append(lambda _: refuse(site.kube, "Pod", WEBHOOK))
    code, envelope = site.run(*ADD)
    assert (code, site.kube.of("Node")["n3"]["spec"]["unschedulable"]) == (9, True)
    run = envelope["data"]["run"]
    assert f"scaler runs resume {run} {OPTION}" in envelope["error"]["message"]
    assert site.must_pass("runs", "resume", run, OPTION, "--yes")["data"]["later"] == {"n3": LATER}


def test_a_resumed_run_keeps_the_option(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    machines = Controllers.of_workers(tmp_path, monkeypatch, "n3")
    refuse(machines.kube, "Pod", WEBHOOK)
    machines.kill(before("join_verified"), "add-node", "n3", OPTION)
    machines.take_over("second")
    assert machines.scaler("runs", "resume", "--yes")["data"]["later"] == {"n3": LATER}


def test_verify_runs_the_checks_of_one_node_if_the_others_are_full(site: Site) -> None:
    site.kube.pod_starts = lambda node: node == "n1"
    code, envelope = site.run("verify", "n1", "--checks", "exec-answers,reaches-old-node")
    outcomes = {each["check"]: each["outcome"] for each in envelope["data"]["nodes"][0]["checks"]}
    assert (code, outcomes) == (1, {"exec-answers": "passed", "reaches-old-node": "not run"})
    assert envelope["error"]["hint"].endswith("scaler verify n1 --cluster prod")
    assert envelope["data"]["warnings"] == [naming("n2", "cannot take part"), naming("m1", "cannot take part")]


def test_the_refusal_of_a_replacement_says_that_the_drain_needs_the_webhook(site: Site) -> None:
    refuse(site.kube, "Pod", WEBHOOK)
    assert site.run("replace-node", "n2", "n3", "--yes")[1]["error"]["hint"] == naming(OPTION, "drained only once")


def test_a_repeated_replacement_says_that_the_new_node_is_untested(fleet: FakeReboots) -> None:
    fleet.kube.add_pod("api", "w1", "ReplicaSet/api")
    refuse(fleet.kube, "Pod", WEBHOOK)
    assert change("replace-node", "w1", "w4", OPTION)[0] != 0
    fleet.kube.refuse = lambda _: None
    plan = change("replace-node", "w1", "w4", "--plan")[1]["plan"]
    assert naming(OPTION, "scaler verify w4") in plan["warnings"]


def test_the_replacement_of_the_last_usable_worker_leaves_a_node_for_pods(fleet: FakeReboots) -> None:
    for name in ("m1", "w2", "w3"):
        fleet.kube.of("Node")[name]["spec"]["unschedulable"] = True
    warnings = {verb: change(verb, "w1", "--plan")[1]["plan"]["warnings"] for verb in ("remove-node", "replace-node")}
    assert [verb for verb, found in warnings.items() if naming("no node is left") in found] == ["remove-node"]


def test_a_silent_old_node_is_not_blamed_on_the_api_server(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    def probe(_kube: Kube, name: str) -> None:
        if name == "n1":
            raise NoAnswerError("no answer from 10.0.0.1:6443")

    monkeypatch.setattr(Kube, "probe_kubelet", probe)
    assert site.must_pass(*ADD)["data"]["later"] == {"n1": naming("the host may be down")}
