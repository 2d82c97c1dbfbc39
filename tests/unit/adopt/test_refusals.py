"""A command that adopt has refused reads the cluster again: only an obstacle that still exists refuses it."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from scaler.adopt import recheck
from scaler.errors import PreflightError
from scaler.inventory import reading
from scaler.session import refusals
from scaler.session.session import opened
from tests.messages import naming
from tests.unit.adopt.commands import KUBEASZ, adopt, scaler, start
from tests.unit.adopt.guides import LB, M1, N3, VIP

if TYPE_CHECKING:
    from pathlib import Path

__all__ = ["start"]
NAME = "server.kubernetes.local"
BY_NAME = replace(KUBEASZ, server=f"{NAME}:6443", hosts=f"{M1} {NAME} m1", api_name=NAME, balancers=())
BY_VIP = replace(BY_NAME, server=f"{VIP}:8443", balancers=("m1",))
UNKNOWN_BALANCER = replace(KUBEASZ, server=f"{LB}:6443", balancers=())


def edit(path: Path, **values: object) -> None:
    path.write_text(yaml.safe_dump(yaml.safe_load(path.read_text()) | values))


def move_to_vip(directory: Path) -> None:
    """Edit the inventory as set-endpoint --vip does."""
    edit(directory / "group_vars/all.yml", api_endpoint=f"{VIP}:8443", vip=VIP, masters_are_loadbalancers=True)
    listed = yaml.safe_load((directory / "hosts.yml").read_text())
    listed["all"]["children"]["loadbalancers"] = {"hosts": {"m1": None}}
    (directory / "hosts.yml").write_text(yaml.safe_dump(listed))


def refusal(directory: Path, command: str, *, dead: bool = False) -> str:
    cluster = reading.read(directory / "prod")
    assert command in cluster.settings.refused_commands
    with opened(cluster) as session:
        session.recheck_refusals_with(recheck.current_obstacles)
        try:
            refusals.must_be_possible(session, command, dead=dead)
        except PreflightError as error:
            return error.message
    return ""


def test_no_command_is_refused_after_the_endpoint_has_moved(start: Any, tmp_path: Path) -> None:
    start(BY_NAME)
    adopt()
    assert refusal(tmp_path, "add-master") == naming(NAME, "scaler add-master HOST HOST --vip")
    move_to_vip(tmp_path / "prod")
    start(BY_VIP)
    for command in ("add-master", "remove-master", "add-etcd", "remove-etcd"):
        assert refusal(tmp_path, command) == ""


def test_refresh_reports_no_outdated_refusal(start: Any, tmp_path: Path) -> None:
    start(KUBEASZ)
    adopt()
    edit(tmp_path / "prod/group_vars/all.yml", refused_commands={"add-master": "the load balancers are unknown"})
    assert scaler("adopt", "--refresh", "--name=prod")["differences"] == []


def test_a_command_names_the_obstacle_of_today(start: Any) -> None:
    start(BY_NAME)
    adopt()
    start(replace(BY_NAME, server="127.0.0.1:7443"))
    error = scaler("add-master", f"n3={N3}", "--cluster=prod", "--allow-even", "--plan", exit_code=4)
    assert error["message"] == naming("7443")


def test_add_node_is_planned_once_its_obstacle_is_removed(start: Any, tmp_path: Path) -> None:
    start(KUBEASZ)
    adopt()
    edit(tmp_path / "prod/group_vars/all.yml", refused_commands={"add-node": "a certificate lacks its address"})
    assert scaler("add-node", f"n3={N3}", "--cluster=prod", "--plan")["plan"]


def test_unknown_load_balancers_do_not_keep_a_lost_master(start: Any, tmp_path: Path) -> None:
    start(UNKNOWN_BALANCER)
    adopt()
    assert refusal(tmp_path, "remove-master") == naming("load balancers", LB)
    assert refusal(tmp_path, "remove-master", dead=True) == ""
    edit(tmp_path / "prod/group_vars/all.yml", loadbalancer="external", loadbalancer_command=["/bin/true"])
    assert refusal(tmp_path, "remove-master") == ""


def test_a_missing_signer_refuses_no_command(start: Any, tmp_path: Path) -> None:
    start(replace(KUBEASZ, signer="/ssl/etcd-ca.pem", own_etcd_ca=True))
    adopt()
    assert reading.read(tmp_path / "prod").settings.refused_commands == {}


@pytest.mark.parametrize("dead", [False, True])
def test_etcd_must_have_tls_in_the_cluster_and_in_the_inventory(start: Any, tmp_path: Path, *, dead: bool) -> None:
    start(replace(KUBEASZ, etcd_tls=False))
    adopt()
    assert refusal(tmp_path, "remove-master", dead=dead) == naming("TLS", "scaler add-master")
    start(KUBEASZ)
    assert refusal(tmp_path, "remove-master", dead=dead) == naming("TLS")


def test_a_load_balancer_that_the_inventory_lacks_is_an_obstacle(start: Any, tmp_path: Path) -> None:
    start(BY_NAME)
    adopt()
    edit(tmp_path / "prod/group_vars/all.yml", api_endpoint=f"{VIP}:8443")
    start(BY_VIP)
    assert refusal(tmp_path, "add-master") == naming("scaler adopt --refresh --loadbalancer m1")
