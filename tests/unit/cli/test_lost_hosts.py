"""A permanently lost host keeps its certificate: the cluster denies it, and not every host may take its name."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.clients.kube import resources
from scaler.install import node_access
from tests.fakes.whole_cluster import WholeCluster
from tests.messages import naming
from tests.unit.cli.commands import opened, run_json
from tests.unit.cli.load_balancers import run

if TYPE_CHECKING:
    from pathlib import Path

UUID = "0b6e3f5c-8a41-4d57-9c1e-52f7a9d0c3b4"
OTHER_UUID = "7d2a91e0-35bc-4f68-a4d9-1c8e6b0f5a27"


@pytest.fixture(params=["1.20.2", "1.30.0"])
def plane(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest) -> WholeCluster:
    plane = WholeCluster(tmp_path)
    opened(plane, monkeypatch, tmp_path)
    has_policies = request.param == "1.30.0"
    means = node_access.Means(names=True, policies=has_policies, fingerprints=False)
    monkeypatch.setattr(node_access, "read_means", lambda _: means)
    return plane


def denials(plane: WholeCluster) -> set[str]:
    return {*plane.kube.of(resources.WEBHOOKS.kind), *plane.kube.of(resources.ADMISSION_POLICIES.kind)}


def refuse_denials(plane: WholeCluster, *, after: int = 0) -> None:
    kinds = {resources.WEBHOOKS.kind, resources.ADMISSION_POLICIES.kind}
    allowed = [""] * after

    def refuse(request: tuple[str, ...]) -> str | None:
        if request[0] != "create" or request[1] not in kinds:
            return None
        return (allowed.pop() or None) if allowed else "not for you"

    plane.kube.refuse = refuse


def test_a_lost_node_is_not_removed_if_it_cannot_be_denied(plane: WholeCluster) -> None:
    plane.power_off("w3")
    refuse_denials(plane)
    assert run("remove-node w3 --dead", 4)["message"] == naming("w3", "not for you")
    assert "w3" in plane.kube.of("Node")


def test_the_removal_of_a_lost_node_is_unfinished_until_it_is_denied(plane: WholeCluster) -> None:
    plane.power_off("w3")
    refuse_denials(plane, after=1)
    assert run("remove-node w3 --dead", 9)["message"] == naming("not for you")
    plane.kube.refuse = lambda _: None
    run("remove-node w3 --dead")
    assert denials(plane) == {"scaler-removed-w3"}


def lose_w4(plane: WholeCluster, *, returns_with: str, was_at: str = "") -> None:
    """Remove w4 as lost, then let a clean host answer for it; ``was_at`` is another address that the lost one had."""
    plane.kube.add_node("w4", address=plane.host("w4").address, uuid=UUID)
    plane.power_off("w4")
    run("remove-node w4 --dead")
    plane.power_on("w4")
    plane.fakes.ssh.machines["w4"].files["/sys/class/dmi/id/product_uuid"] = returns_with
    for kind in (resources.WEBHOOKS, resources.ADMISSION_POLICIES):
        for denial in plane.kube.of(kind.kind).values():
            annotations = denial["metadata"]["annotations"]
            for key, value in annotations.items():
                annotations[key] = value.replace(plane.host("w4").address, was_at or plane.host("w4").address)


def add_w4(plane: WholeCluster) -> tuple[int, set[str]]:
    result = run_json("add-node", f"w4={plane.host('w4').address}", "--yes")
    return result["exit_code"], {each["cause"] for each in result["findings"] if each["cause"].startswith("lost-")}


@pytest.mark.parametrize("was_at", ["", "10.0.9.9"])
def test_the_lost_machine_can_be_reinstalled_under_its_name(plane: WholeCluster, was_at: str) -> None:
    lose_w4(plane, returns_with=UUID, was_at=was_at)
    assert add_w4(plane) == (0, {"lost-host-returns"})
    assert denials(plane) == set()


def test_a_new_machine_at_the_lost_address_joins_with_an_action(plane: WholeCluster) -> None:
    lose_w4(plane, returns_with=OTHER_UUID)
    assert add_w4(plane) == (0, {"lost-host-returns", "lost-certificate-admitted"})


def test_another_machine_gets_the_name_only_once_the_denial_is_deleted(plane: WholeCluster) -> None:
    lose_w4(plane, returns_with=OTHER_UUID, was_at="10.0.9.9")
    assert add_w4(plane) == (4, {"lost-name-reused"})
    assert denials(plane) == {"scaler-removed-w4"}
    for kind in (resources.WEBHOOKS, resources.ADMISSION_POLICIES):
        plane.kube.delete(kind, ["scaler-removed-w4"])
    assert add_w4(plane) == (0, set())


def test_the_name_is_free_once_the_certificate_has_expired(plane: WholeCluster) -> None:
    lose_w4(plane, returns_with=OTHER_UUID, was_at="10.0.9.9")
    for kind in (resources.WEBHOOKS, resources.ADMISSION_POLICIES):
        for denial in plane.kube.of(kind.kind).values():
            denial["metadata"]["labels"]["scaler.dev/removed-node"] = "1"
    assert add_w4(plane) == (0, set())
