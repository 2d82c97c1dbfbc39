from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.fakes.control_plane import FakeControlPlane
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli, opened, run_json

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.quick


@pytest.fixture
def plane(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeControlPlane:
    return opened(FakeControlPlane(tmp_path, "m2", "m3"), monkeypatch, tmp_path)


@pytest.fixture
def members(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeControlPlane:
    return opened(FakeControlPlane(tmp_path, "e2", "e3", etcd=1), monkeypatch, tmp_path)


def test_two_masters_are_added_and_the_membership_is_shown(plane: FakeControlPlane) -> None:
    result = invoke_cli("add-master", "m2", "m3", "--yes")
    assert result.exit_code == 0, result.output
    assert "done: m2, m3" in result.output
    assert "backends of lb2" in result.output
    assert plane.groups()["masters"] == ["m1", "m2", "m3"]


def test_the_same_command_again_changes_nothing(plane: FakeControlPlane) -> None:
    invoke_cli("add-master", "m2", "m3", "--yes")
    events = list(plane.events)
    data = run_json("add-master", "m2", "m3", "--yes")["data"]
    assert (data["changed"], data["present"], data["added"]) == (False, ["m2", "m3"], [])
    assert plane.events == events


def test_a_plan_is_shown_and_nothing_is_changed(plane: FakeControlPlane) -> None:
    data = run_json("add-master", "m2", "m3", "--plan")["data"]
    assert data["plan"]["makes"] == "masters"
    assert data["run"] is None
    assert plane.events == []
    assert plane.etcd.voters == ["m1"]


def test_an_even_number_is_unsafe_unless_it_is_wanted(plane: FakeControlPlane) -> None:
    refused = run_json("add-master", "m2", "--yes")
    assert (refused["exit_code"], refused["error"]["kind"]) == (5, "guard")
    assert run_json("add-master", "m2", "--allow-even", "--yes")["exit_code"] == 0
    assert plane.etcd.voters == ["m1", "m2"]


@pytest.mark.parametrize(
    ("argv", "why"),
    [
        (["m9"], "m9 is not in"),
        (["lb1"], "lb1 is one of the loadbalancers"),
        (["lb1"], "it cannot become a master"),
        (["m2", "m2"], "name m2 is given twice"),
        (["10.0.0.2"], "the node needs a name"),
    ],
)
def test_a_host_that_cannot_become_a_master_is_an_input_error(
    plane: FakeControlPlane, argv: list[str], why: str
) -> None:
    refused = run_json("add-master", *argv, "--yes")
    assert refused["exit_code"] == 3
    assert why in refused["error"]["message"]
    assert plane.events == []


def test_a_host_given_by_its_address_becomes_a_master(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    plane = opened(FakeControlPlane(tmp_path, "m2", "m3"), monkeypatch, tmp_path)
    assert run_json("add-master", "10.0.0.2", "--name", "m2", "--allow-even", "--yes")["data"]["added"] == ["m2"]
    assert plane.groups()["masters"] == ["m1", "m2"]


def test_a_failed_step_is_rolled_back_with_exit_code_nine(plane: FakeControlPlane) -> None:
    plane.blocked.add(("m1", "m2", 2380))
    refused = run_json("add-master", "m2", "m3", "--yes")
    assert (refused["exit_code"], refused["error"]["kind"]) == (9, "step")
    assert refused["data"]["left"] == {}
    assert "m1 does not reach etcd's ports of m2" in refused["data"]["failed"]["m2"]
    assert plane.machines["m2"].files == {}


def test_members_of_an_etcd_of_its_own_are_added(members: FakeControlPlane) -> None:
    result = run_json("add-etcd", "e2", "e3", "--yes")
    # The only API server keeps its old --etcd-servers.
    assert (result["exit_code"], result["error"]["hint"]) == (2, naming("systemctl restart"))
    assert result["data"]["added"] == ["e2", "e3"]
    assert members.groups()["etcd"] == ["e1", "e2", "e3"]


def test_what_is_left_for_later_is_reported(members: FakeControlPlane) -> None:
    assert set(run_json("add-etcd", "e2", "e3", "--yes")["data"]["later"]) == {"m1"}
    assert members.etcd.voters == ["e1", "e2", "e3"]
    assert members.outages == []


@pytest.mark.usefixtures("plane")
def test_add_etcd_is_refused_where_masters_have_their_own_members() -> None:
    refused = run_json("add-etcd", "m2", "--yes")
    assert refused["exit_code"] == 3
    assert "add-master" in refused["error"]["hint"]
