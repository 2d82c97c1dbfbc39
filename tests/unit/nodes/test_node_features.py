"""Masquerading and reservations: their variables, their files, and what status and the autoscaler make of them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest
import yaml

from scaler.autoscaler.node_template import template
from scaler.clients.probes.running import Running
from scaler.host.read import running
from scaler.model.node_features import FILES, MASQUERADE, RESERVE, mark
from scaler.model.state import Node
from scaler.status.masquerade import find_missing
from tests.fakes.fleet import Fleet
from tests.golden.templates import rendered
from tests.messages import naming
from tests.unit import examples

if TYPE_CHECKING:
    from pathlib import Path

TEMPLATES = {MASQUERADE: "routed/pod-routes.service", RESERVE: "kubelet/config.yaml"}


@pytest.mark.parametrize("name", FILES)
@pytest.mark.parametrize("is_on", [True, False])
def test_a_nodes_file_shows_its_feature(tmp_path: Path, name: str, *, is_on: bool) -> None:
    values: dict[str, Any] = {"cni_masquerade_except": [], "_kubelet_on_master": True, "kubelet_config": {"maxPods": 9}}
    (tmp_path / "file").write_text(rendered(TEMPLATES[name], "1.30", **values | {name: is_on}))
    assert running.features({name: [str(tmp_path / "file"), mark(name)]}) == {name: is_on}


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
