"""Another controller changes the cluster between a plan and its run: the plan is made again."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING

import pytest
from typer.testing import CliRunner

from scaler.cli import run_change
from scaler.cli.main import app
from scaler.cloud import session as cloud_session
from scaler.cloud.session import CloudSession
from scaler.model.clouds import MANAGED, CloudCluster
from scaler.session import inventories
from scaler.session import session as sessions
from tests.fakes import context
from tests.fakes.cloud import FakeCloud
from tests.fakes.leaving import inhabit
from tests.fakes.session import FakeSession, Opened, session
from tests.unit.cli.commands import Operator
from tests.unit.cli.runs import killed

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from typer.testing import Result

    from scaler.clients.kube import Kube
    from scaler.model.inventory import Cluster
    from tests.fakes.kube import FakeKube

AGAIN = "another run changed the cluster meanwhile: planning again"
NEW = context.hosts("n1", "n2")


@pytest.fixture
def live(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeSession:
    fake = session(tmp_path, NEW, standby=NEW, workers=(context.host("w1", 2),))

    def read(_: str) -> Cluster:
        digest = hashlib.sha256(fake.cluster.hosts_file.read_bytes()).hexdigest()
        fake.cluster = fake.cluster.model_copy(update={"hosts_digest": digest})
        return fake.cluster

    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setattr(sessions, "read_cluster", read)
    monkeypatch.setattr(sessions, "opened", lambda _: Opened(fake))
    return fake


def change(
    live: FakeSession, monkeypatch: pytest.MonkeyPatch, meanwhile: Callable[[], object], *argv: str
) -> tuple[Result, int]:
    """Run a command with another controller at work; return its result, and how often it was confirmed."""
    operator = Operator(live, meanwhile)
    monkeypatch.setattr(run_change, "confirm", operator.confirm)
    return CliRunner().invoke(app, [*argv, "--cluster", "prod"]), operator.answers


def add(live: FakeSession, monkeypatch: pytest.MonkeyPatch, meanwhile: Callable[[], object]) -> tuple[Result, int]:
    return change(live, monkeypatch, meanwhile, "add-node", "n1", "n2")


def test_a_plan_that_is_still_right_is_run_without_another_question(
    live: FakeSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    result, answers = add(live, monkeypatch, lambda: None)
    assert (result.exit_code, answers) == (0, 1), result.output
    assert AGAIN in result.stderr
    assert live.fakes.kube.of("Node").keys() == {"m1", "w1", "n1", "n2"}


def test_a_plan_that_is_another_one_now_is_shown_and_confirmed_again(
    live: FakeSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    result, answers = add(live, monkeypatch, lambda: live.fakes.kube.add_node("n1", address=NEW[0].address))
    assert (result.exit_code, answers) == (0, 2), result.output
    assert live.fakes.playbooks.hosts.keys() == {"n2"}


def test_an_inventory_that_another_command_wrote_is_read_again(
    live: FakeSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = live.cluster.hosts_file
    result, answers = add(live, monkeypatch, lambda: file.write_text(f"{file.read_text()}# by ctl2\n"))
    assert (result.exit_code, answers) == (0, 1), result.output
    assert "# by ctl2" in file.read_text()


def test_a_change_that_is_not_possible_any_more_is_refused(live: FakeSession, monkeypatch: pytest.MonkeyPatch) -> None:
    result, answers = add(
        live, monkeypatch, lambda: live.fakes.kube.add_node("n1", address="10.0.0.99", machine_id="another")
    )
    assert (result.exit_code, answers) == (4, 1), result.output
    assert not live.fakes.playbooks.hosts


@pytest.mark.parametrize(
    "argv",
    [
        ["remove-node", "w1", "--ignore-daemonsets"],
        ["scale", "--workers", "2"],
        ["runs", "resume"],
        ["runs", "rollback", "20"],
    ],
    ids=" ".join,
)
def test_other_commands_plan_again_too(
    live: FakeSession, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, argv: list[str]
) -> None:
    if argv[0] == "runs":
        killed(live, 3, "n1", "n2")
    else:
        inhabit(live.fakes, tmp_path, "w1")
    result, answers = change(live, monkeypatch, lambda: None, *argv)
    assert (result.exit_code, answers) == (0, 1), result.output
    assert AGAIN in result.stderr


class Managed(CloudSession):
    """A managed cluster whose cloud and API are fakes."""

    fakes: FakeKube

    @property
    def kube(self) -> Kube:
        return self.fakes


def test_a_pool_is_sized_by_what_another_controller_left(
    live: FakeSession, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    provider = FakeCloud(live.fakes.kube, 2)
    fields = {"kind": "tke", "cluster_name": "prod", "cluster_id": "cls-1", "region": "r", "poll_seconds": 0.01}
    settings = MANAGED.validate_python({**fields, "admin_kubeconfig": tmp_path / "admin.kubeconfig"})
    managed = Managed(CloudCluster(directory=tmp_path, settings=settings))
    managed.fakes, managed.clock = live.fakes.kube, live.clock
    managed.__dict__["cloud"] = provider
    monkeypatch.setattr(inventories, "read_managed", lambda _: managed.cluster)
    monkeypatch.setattr(cloud_session, "CloudSession", lambda _: managed)
    argv = ["scale", "--pool", "web", "--to", "+1"]
    result, answers = change(live, monkeypatch, lambda: provider._grow(3), *argv)
    assert (result.exit_code, answers, provider.sizes) == (0, 2, [4]), result.output
