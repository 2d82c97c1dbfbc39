"""The plan that an operator reads before confirming a change."""

from __future__ import annotations

import io
import json
import re
import sys
from datetime import date
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest
import typer.main

from scaler.cli.main import app
from scaler.cli.output import plan_view
from scaler.cli.output.report import Output, Report
from scaler.cloud.recipes import masters, pools, resize
from scaler.cloud.recipes import removal as removal_recipe
from scaler.install import settings_record
from scaler.model.base import Detail
from scaler.model.clouds import MANAGED, CloudCluster
from scaler.model.drain import Drain
from scaler.model.plans import known_steps
from scaler.model.plans.known_steps import step_matches
from scaler.model.plans.plan import FromModel, NodeEntries, Plan, StepSpec
from scaler.model.plans.pods import Fate, Leaving
from scaler.model.plans.pool_plan import NodeMachine
from scaler.model.plans.step import Tag
from scaler.model.pools import Autoscaling, Pool, PoolSpec
from scaler.model.worker_model import WorkerModel
from tests.fakes.control_plane import FakeControlPlane
from tests.unit.cli.command_tree import walk
from tests.unit.cli.commands import invoke_cli, opened
from tests.unit.examples import cluster, host

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from scaler.model.plans.plan import AnyPlan

    Show = Callable[..., str]


@pytest.fixture
def planned(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Show:
    """Return a function that runs a command with --plan on a fake cluster, and returns its output."""

    def run(command: str, *standby: str, **shape: Any) -> str:
        plane = opened(FakeControlPlane(tmp_path, *standby, **shape), monkeypatch, tmp_path)
        known = plane.session().cluster
        for node in (*known.masters, *known.workers):
            digest = settings_record.digest(known, node, master=node in known.masters)
            plane.fakes.kube.annotate([node.name], {settings_record.ANNOTATION: digest})
        result = invoke_cli(*command.split(), "--plan")
        assert result.exit_code == 0, result.output
        sys.stdout.write(result.stdout)
        return result.stdout

    return run


@pytest.fixture
def shown(capsys: pytest.CaptureFixture[str]) -> Show:
    def show(plan: AnyPlan, known: Any, *, verbose: bool = False) -> str:
        plan_view.show(plan, known, verbose=verbose)
        return capsys.readouterr().out

    return show


def line_with(output: str, start: str) -> str:
    (line,) = [line for line in output.splitlines() if line.strip().startswith(start)]
    return line


def test_add_master_fits_on_one_screen(planned: Show) -> None:
    output = planned("add-master m2 m3", "m2", "m3")
    assert len(output.splitlines()) <= 23
    assert line_with(output, "Result:") == "Result: masters 1 → 3, etcd members 1 → 3"
    assert line_with(output, "New hosts download").endswith("from w1 and each other (port 10270)")
    assert "tolerates no failure" in line_with(output, "once m2")
    assert [line.split(":")[0].strip() for line in output.splitlines() if line[:4].strip(" .").isdigit()] == [
        "1. Prepare",
        "2. Join the node",
        "3. Prepare, continued",
        "4. Join etcd, one at a time",
        "5. Serve",
        "6. Join the node, continued",
        "7. Reconfigure",
        "8. Finish",
    ]
    assert "/etc/haproxy/haproxy.cfg" in line_with(output, "lb1, lb2:")
    assert "restart the API server" in line_with(output, "m1:")
    assert known_steps.find("member_promoted").title in line_with(output, "Rollback:")


def test_no_two_phases_of_an_adopted_master_have_the_same_label(shown: Show) -> None:
    names = (
        "master_staged nodes_registered etcd_snapshot member_promoted nodes_opened "
        "sets_equal balancers_added inventory_written"
    )
    specs = tuple(StepSpec(step=name, hosts=("m2",)) for name in names.split())
    plan = Plan(change="add-master", cluster="prod", hosts=(host("m2", 12),), steps=specs, adds_to="masters")
    labels = re.findall(r"\d\. (.*?):", shown(plan, cluster()))
    assert labels == [
        "Prepare",
        "Join the node",
        "Prepare, continued",
        "Join etcd",
        "Join the node, continued",
        "Finish",
    ]


def test_verbose_has_every_step_and_its_description(planned: Show) -> None:
    output = planned("add-master m2 m3 --verbose", "m2", "m3")
    plan = json.loads(invoke_cli("add-master", "m2", "m3", "--plan", "--verbose", "-o", "json").stdout)["data"]["plan"]
    for number, spec in enumerate(plan["steps"], 1):
        hosts = "" if step_matches(spec["step"], Tag.ACTS_ELSEWHERE) else f": {', '.join(spec['hosts'])}"
        assert f"{number}. {known_steps.find(spec['step']).title}{hosts}\n" in output
    assert "learner" in output
    assert line_with(output, "Result:")
    assert line_with(output, "Rollback:")


def test_remove_master_names_the_vip_and_the_reset(planned: Show) -> None:
    output = planned("remove-master m3 --allow-even", masters=3, vip=True, on_masters=True)
    assert "masters 3 → 2, etcd members 3 → 2" in output
    assert "m3: stop Keepalived" in output
    assert "m1, m2: restart the API server" in output
    assert "m3: reset" in output
    assert known_steps.find("member_removed").title in line_with(output, "Rollback:")


def test_replace_master_has_a_point_of_no_rollback_for_each_host(planned: Show) -> None:
    output = planned("replace-master m3 m4", "m4", masters=3)
    assert "masters 3 → 3" in output
    assert known_steps.find("member_promoted").title in line_with(output, "Rollback of m4:")
    assert known_steps.find("member_removed").title in line_with(output, "Rollback of m3:")


def test_add_etcd_edits_no_load_balancer(planned: Show) -> None:
    output = planned("add-etcd e2 e3", "e2", "e3", etcd=1)
    assert line_with(output, "Result:") == "Result: etcd members 1 → 3"
    assert "haproxy.cfg" not in output


def test_remove_etcd_is_not_rolled_back_automatically(planned: Show) -> None:
    assert "not automatic" in line_with(planned("remove-etcd e3 --allow-even", masters=2, etcd=3), "Rollback:")


def removal(count: int, **fields: Any) -> tuple[Plan, Any]:
    workers = tuple(host(f"n{number}", 20 + number) for number in range(1, count + 1))
    each = ("nodes_drained", "kubelet_stopped", "nodes_deleted", "hosts_wiped", "entries_removed", "inventory_pruned")
    specs = [StepSpec(step="nodes_cordoned", hosts=tuple(worker.name for worker in workers))]
    specs += [StepSpec(step=step, hosts=(worker.name,)) for worker in workers for step in each]
    plan = Plan(
        change="remove-node", cluster="prod", hosts=workers, steps=tuple(specs), removes_from="workers", **fields
    )
    return plan, cluster(workers=workers, standby=())


def pod(name: str, node: str, fate: Fate = Fate.moves, **fields: Any) -> Leaving:
    return Leaving(node=node, namespace="shop", name=name, uid=name, fate=fate, **fields)


def test_two_hundred_hosts_fit_on_one_screen_and_no_lost_pod_is_left_out(shown: Show) -> None:
    pods = [pod(f"web-{number}", f"n{number}") for number in range(1, 201)]
    pods += [pod("debug", "n200", Fate.bare), pod("cache", "n199", loses=("emptyDir tmp",))]
    pods.append(pod("big", "n198", pending=True))
    plan, known = removal(200, pods=tuple(pods))
    output = shown(plan, known)
    assert len(output.splitlines()) <= 30
    assert max(map(len, output.splitlines())) <= 160
    assert "workers 200 → 0" in output
    assert all(f"shop/{name}" in output for name in ("debug", "cache", "big"))
    assert "web-7" not in output
    assert all(f"host n{number} " in shown(plan, known, verbose=True) for number in (1, 200))


def test_names_routes_and_deleted_credentials_are_changes_on_existing_hosts(shown: Show) -> None:
    entries = NodeEntries(names_on=("m1",), routes_on=("m1", "w1"), file="/etc/routes")
    plan, known = removal(1, entries=entries, seen={"n1": {"receipt": False, "credentials": ["/root/.kube/config"]}})
    output = shown(plan, known)
    assert "/etc/hosts" in line_with(output, "m1:")
    assert "/etc/routes" in line_with(output, "m1, w1:")
    assert "/root/.kube/config" in output


def test_a_worker_of_an_adopted_cluster_has_its_entries_and_its_cordon(shown: Show) -> None:
    model = WorkerModel.model_construct(kubelet=SimpleNamespace(serving=True), kube_proxy=None)  # type: ignore[call-arg, arg-type]
    names = "nodes_registered certificates_issued entries_added model_installed kubelet_joined join_verified"
    plan = Plan(
        change="add-node",
        cluster="prod",
        hosts=(host("n3", 33),),
        steps=tuple(StepSpec(step=s, hosts=("n3",)) for s in (*names.split(), "nodes_opened", "inventory_written")),
        entries=NodeEntries(names_on=("m1",), routes_on=("m1", "w1"), file="/etc/systemd/system/node-routes.service"),
    ).model_copy(update={"from_model": FromModel.model_construct(model=model, expires=date(2027, 12, 25))})
    output = shown(plan, cluster())
    assert line_with(output, "m1:") == "  m1: add n3 to /etc/hosts"
    assert known_steps.find("nodes_opened").title in line_with(output, "Rollback:")
    cordoned = FromModel.model_construct(model=model, expires=date(2027, 12, 25), cordoned=True)
    assert ", uncordon" in output
    # A warning names the template where a host has one.
    assert "cloud-init" not in shown(plan.model_copy(update={"from_model": None}), cluster(), verbose=True)
    assert ", uncordon" not in shown(plan.model_copy(update={"from_model": cordoned}), cluster())


def test_init_changes_no_existing_host_and_is_not_rolled_back(shown: Show) -> None:
    known = cluster()
    specs = ("pki_made", "master_installed", "balancers_updated", "api_answers", "cluster_objects", "nodes_registered")
    hosts = (*known.masters, *known.loadbalancers)
    own = tuple(StepSpec(step=step, hosts=("m1",)) for step in specs)
    output = shown(
        Plan(change="init", cluster="prod", hosts=hosts, steps=own, adds_to="masters", on_failure="stop"), known
    )
    assert "masters 0 → 1" in output
    assert "existing hosts" not in output
    assert line_with(output, "Rollback:").startswith("Rollback: none")


def test_a_permanently_lost_host_is_not_reset(shown: Show) -> None:
    output = shown(*removal(1, dead=("n1",)))
    assert "n1: reset" not in output
    assert "n1: not contacted" in output


def test_the_arrow_is_ascii_where_the_encoding_lacks_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(written := io.BytesIO(), encoding="ascii"))
    plan_view.show(*removal(20))
    sys.stdout.flush()
    assert b"workers 20 -> 0" in written.getvalue()


def test_plans_for_pools_have_their_sizes(shown: Show, tmp_path: Path) -> None:
    fields = {"kind": "tke", "cluster_name": "prod", "cluster_id": "cls-1", "region": "r", "admin_kubeconfig": "k"}
    known = CloudCluster(directory=tmp_path, settings=MANAGED.validate_python(fields))
    pool = Pool(id="np-1", name="web", target=3, actual=3, state="ready", label="pool", value="web")
    grown = shown(resize.grow("prod", pool, 5), known)
    assert "nodes of pool web 3 → 5" in grown
    assert "Rollback: none" in grown
    assert "Rollback: automatic" in shown(resize.grow("prod", pool, 5, rollback=True), known)
    assert "0 → 2" in shown(pools.create("prod", pool, PoolSpec(name="new", size=2), existing=None), known)
    assert "3 → 0" in shown(pools.delete("prod", pool, identities={}, pods=(), drain=Drain()), known)
    assert "2 to 9" in shown(pools.autoscale("prod", pool, Autoscaling(on=True, min=2, max=9)), known)
    assert "masters 1 → 3" in shown(masters.add_masters("prod", ["a"], ["b", "c"]), known)
    going = removal_recipe.MachineRemoval({"n1": NodeMachine(pool="np-1", instance="i-1")}, {"np-1": pool}, {}, ())
    shrunk = shown(removal_recipe.shrink("prod", going, Drain(), max_unavailable=1), known)
    assert "nodes of pool web 3 → 2" in shrunk
    assert "node n1 (i-1)" in shrunk


@pytest.mark.parametrize(
    ("output", "verbose", "printed"),
    [(Output.text, False, False), (Output.text, True, True), (Output.jsonl, False, True)],
)
def test_details_of_the_progress_are_left_out_only_of_the_short_text(
    capsys: pytest.CaptureFixture[str], output: Output, *, verbose: bool, printed: bool
) -> None:
    Report("add-node", output, verbose=verbose).say(Detail("verifying kubelet"))
    assert ("verifying kubelet" in "".join(capsys.readouterr())) is printed


def test_every_command_that_changes_a_cluster_has_verbose() -> None:
    options = {path: {each.name for each in command.params} for path, command in walk(typer.main.get_group(app))}
    local = {
        "runs abandon",
        "runs prune",
        "inventory digests",
        "offline export",
        "job install",
        "job uninstall",
        "autoscaler install",
    }
    assert {path for path, names in options.items() if "plan" in names and "verbose" not in names} <= local
