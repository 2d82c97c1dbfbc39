"""``scaler pool check``, on a cloud in memory."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.errors import CredentialsError
from scaler.model.pools import Permission
from tests.fakes.managed import LABEL

if TYPE_CHECKING:
    from tests.fakes.managed import Managed

DRAINING = {"scale down, remove-node", "replace-node", "pool delete", "pool replace"}


@pytest.fixture
def managed(managed: Managed) -> Managed:
    managed.cloud.add("web", 2)
    return managed


def checked(managed: Managed, exit_code: int = 0) -> dict[str, Any]:
    data: dict[str, Any] = managed.scaler("pool", "check", exit_code=exit_code)["data"]
    return data


def lacking(data: dict[str, Any], key: str = "missing") -> set[str]:
    return {each["command"] for each in data["commands"] if each[key]}


def test_it_only_reads(managed: Managed) -> None:
    data = checked(managed)
    assert {each["state"] for each in data["checks"]} == {"ok"}
    assert "add-master" not in [each["command"] for each in data["commands"]]
    writes = {request.kind for request in managed.api.requests if request.verb not in {"get", "list"}}
    assert (writes, managed.cloud.writes) == ({"SelfSubjectAccessReview"}, [])
    assert not (managed.cluster.directory / "state").exists()


def test_permissions_are_reported_by_the_commands_that_need_them(managed: Managed) -> None:
    managed.cloud.granted = [
        Permission(name="pools.delete", needed_for=("delete",), granted=False),
        Permission(name="pools.create", needed_for=("create",), reason="the cloud cannot test it"),
    ]
    data = checked(managed, 4)
    assert lacking(data) == {"pool delete", "pool replace"}
    assert lacking(data, "untested") == {"pool create", "pool replace"}
    assert "pool delete: needs pools.delete" in managed.text("pool", "check", exit_code=4)


def test_the_right_to_evict_is_needed_only_for_drains(managed: Managed) -> None:
    managed.api.authorizes = lambda spec: spec["resourceAttributes"]["subresource"] != "eviction"
    assert lacking(checked(managed, 4)) == DRAINING


def test_the_rights_that_it_checks_are_enough_for_a_replacement(managed: Managed) -> None:
    checked(managed)
    reviews = [each.body["spec"]["resourceAttributes"] for each in managed.api.requests if each.verb == "create"]
    allowed = {(each["verb"], each["resource"], each["subresource"]) for each in reviews}
    managed.api.add_pod("shop", "web-1", "ReplicaSet/shop")
    managed.api.add_pod("db-0", "web-1", "StatefulSet/db")
    managed.api.refuse = lambda request: (
        None
        if not request.kind or (request.verb, f"{request.kind.lower()}s", request.subresource) in allowed
        else "forbidden"
    )
    managed.scaler("pool", "replace", "web", "web2", "--verify", "--yes")


def test_the_cluster_is_checked_although_the_credentials_are_refused(managed: Managed) -> None:
    def refuse() -> None:
        raise CredentialsError("no credentials found")

    managed.cloud.pools = refuse  # type: ignore[assignment,method-assign]
    data = checked(managed, 14)
    assert {each["command"] for each in data["commands"]} - lacking(data) == {"--verify"}
    assert "rbac" in {each["group"] for each in data["checks"]}


def test_the_cloud_is_checked_although_the_cluster_does_not_answer(managed: Managed) -> None:
    managed.api.down = "connection refused"
    data = checked(managed, 7)
    assert {each["command"] for each in data["commands"]} - lacking(data) == {"pool list, pool show"}


@pytest.mark.parametrize("fault", ["no node", "no machine", "no label"])
def test_machines_and_nodes_must_match(managed: Managed, fault: str) -> None:
    if fault == "no node":
        del managed.api.objects["Node", "", "web-2"]
    elif fault == "no machine":
        del managed.cloud.machines[1]
    else:
        del managed.api.of("Node")["web-2"]["metadata"]["labels"][LABEL]
    data = checked(managed, 4)
    (failed,) = [each for each in data["checks"] if each["state"] == "failed"]
    assert "web-2" in failed["message"]
    assert lacking(data) == {*DRAINING, "scale up"}


def test_what_limits_only_one_pool_is_a_warning(managed: Managed) -> None:
    managed.cloud.add("odd", 0, autoscaled=True, max=3, protected=True, machine="retired")
    warnings = [each for each in checked(managed)["checks"] if each["state"] == "warning"]
    assert [(each["subject"], each["needed_for"][0]) for each in warnings] == [
        ("pool odd", need) for need in ("set-size", "delete", "create")
    ]
