"""Masquerading and reservations reach an existing cluster only on request."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from scaler.app.status.masquerade import find_missing
from scaler.app.workers import add as add_node
from scaler.autoscaler.node_template import template
from scaler.errors import GuardError
from scaler.facts.running import Running
from scaler.gateways.ssh import SshResult
from scaler.host.read import running
from scaler.install.installer import node_installer
from scaler.model.node_features import FILES, MASQUERADE, RESERVE, mark
from scaler.model.state import Node
from tests.fakes import session as sessions
from tests.fakes.context import hosts
from tests.fakes.fleet import Fleet
from tests.golden.templates import rendered
from tests.messages import naming
from tests.unit import examples

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.plan.plan import Plan

TEMPLATES = {MASQUERADE: "routed/pod-routes.service", RESERVE: "kubelet/config.yaml"}


@pytest.mark.parametrize("name", FILES)
@pytest.mark.parametrize("on_master", [True, False])
@pytest.mark.parametrize("given", [None, True, False])
def test_a_new_node_is_like_a_running_one_unless_the_variable_is_set(
    tmp_path: Path, name: str, *, on_master: bool, given: bool | None
) -> None:
    values: dict[str, Any] = {"cni_masquerade_except": [], "_kubelet_on_master": True, "kubelet_config": {"maxPods": 9}}
    (tmp_path / "file").write_text(rendered(TEMPLATES[name], "1.30", **values | {name: on_master}))
    features = running.features({name: [str(tmp_path / "file"), mark(name)]})
    found = json.dumps({"components": {"kubelet": []}, "certificates": {}, "features": features})
    new = hosts("n1")
    session = sessions.session(tmp_path, new)
    settings = session.cluster.settings.model_copy(update={name: given})
    session.cluster = session.fakes.context.cluster = session.cluster.model_copy(update={"settings": settings})
    session.fakes.ssh.programs.append(lambda _, argv, __: SshResult(0, found, "") if "running.read" in argv else None)
    plan = add_node.prepare(session, new, keep_going=False, progress=lambda _: None).plan
    value = node_installer(plan).variables(session.fakes.context, new[0], new)[name]
    assert (value in {True, "true"}) is (on_master if given is None else given)


def plan_without_a_readable_node(directory: Path, allocatable_cpu: str, **variables: bool) -> Plan:
    session = sessions.session(directory, hosts("n1"))
    settings = session.cluster.settings.model_copy(update=variables)
    session.use(session.cluster.model_copy(update={"settings": settings}))
    session.fakes.kube.add_node("m1")["status"] |= {"capacity": {"cpu": "4"}, "allocatable": {"cpu": allocatable_cpu}}
    session.fakes.ssh.machines["m1"].unreachable = True
    return add_node.prepare(session, hosts("n1"), keep_going=False, progress=lambda _: None).plan


def test_the_plan_warns_if_no_node_of_an_old_cluster_can_be_read(tmp_path: Path) -> None:
    assert naming(MASQUERADE, RESERVE) in plan_without_a_readable_node(tmp_path, "4").warnings


@pytest.mark.parametrize(("allocatable_cpu", "variables"), [("3400m", {}), ("4", {RESERVE: False})])
def test_a_join_is_refused_if_nodes_that_may_masquerade_cannot_be_read(
    tmp_path: Path, allocatable_cpu: str, variables: dict[str, bool]
) -> None:
    with pytest.raises(GuardError) as refusal:
        plan_without_a_readable_node(tmp_path, allocatable_cpu, **variables)
    assert (refusal.value.message, refusal.value.hint) == (naming("m1"), naming(MASQUERADE))


def test_a_join_needs_no_readable_node_if_the_inventory_sets_masquerading(tmp_path: Path) -> None:
    assert naming(RESERVE) in plan_without_a_readable_node(tmp_path, "3400m", cni_masquerade=True).warnings


@pytest.mark.parametrize(
    ("given", "on_master", "advice"),
    [
        (None, False, naming("cni_masquerade: true", "cni_masquerade: false")),
        (True, False, naming("scaler apply --plan")),
        (False, False, None),
        (None, True, None),
    ],
)
def test_status_names_a_missing_way_out(*, given: bool | None, on_master: bool, advice: object) -> None:
    master = Running(components={}, certificates={}, features={MASQUERADE: on_master})
    found = find_missing(examples.settings(cni_masquerade=given), {"m1": master})
    assert [each.fix for each in found] == ([advice] if advice else [])


@pytest.mark.parametrize(
    "given",
    [
        {"cni_masquerade_except": ["10.0.0.0/8 --clean"]},
        {"cni_masquerade_except": ["10.0.0.1/8"]},
        {"cni_masquerade": True, "cni": "calico"},
        {"reserve_resources": True, "worker_model": "layout/worker"},
    ],
)
def test_a_setting_that_cannot_work_is_refused(given: dict[str, Any]) -> None:
    with pytest.raises(ValueError, match=next(iter(given))):
        examples.settings(**given)


def test_exempt_networks_reach_pod_routes() -> None:
    unit = rendered(TEMPLATES[MASQUERADE], "1.30", cni_masquerade=True, cni_masquerade_except=["10.0.0.0/8", "::/0"])
    assert " --masquerade=10.244.0.0/16 --masquerade-except=10.0.0.0/8,::/0\n" in unit


def test_kubelet_config_changes_single_amounts() -> None:
    given = {"kubeReserved": {"memory": "4Gi"}, "systemReserved": None}
    text = rendered(TEMPLATES[RESERVE], "1.30", reserve_resources=True, _kubelet_on_master=True, kubelet_config=given)
    config = yaml.safe_load(text)
    assert (config["kubeReserved"], config.get("systemReserved")) == ({"cpu": "500m", "memory": "4Gi"}, None)


@pytest.mark.parametrize(("of_master", "offered"), [("3400m", ("7800m", "31900Mi")), ("4", ("8", "32Gi"))])
def test_the_autoscaler_subtracts_the_reservations_from_a_machines_size(of_master: str, offered: object) -> None:
    status = {"capacity": {"cpu": "4"}, "allocatable": {"cpu": of_master}}
    master = Node.model_validate({"metadata": {"name": "m1"}, "status": status})
    node = template(Fleet().inspect().model_copy(update={"nodes": (master,)}), "batch")
    assert node is not None
    assert (node.allocatable["cpu"], node.allocatable["memory"]) == offered
    assert (node.capacity["cpu"], node.capacity["memory"]) == ("8", "32Gi")
