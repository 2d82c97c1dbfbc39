"""A checkout without the change of another machine is refused, and --commit commits a change."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Any

import pytest

from scaler.cli.output.progress import ProgressPrinter
from scaler.clients.local.process import run
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.controllers import Controllers, before
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from scaler.engine.events import Event


@pytest.fixture
def machines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Controllers:
    # Git would take such a name for a pattern.
    (directory := tmp_path / "prod [eu] *").mkdir()
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    monkeypatch.setenv("GIT_CEILING_DIRECTORIES", str(tmp_path.parent))
    return Controllers.of_workers(directory, monkeypatch, "n1", "n2")


@pytest.fixture
def behind(machines: Controllers) -> str:
    """Return the run that added n1 on a machine other than the one in use."""
    added = str(machines.scaler("add-node", "n1", "--yes")["data"]["run"])
    machines.use("second")
    return added


@pytest.mark.parametrize(
    "argv", [("add-node", "n2", "--yes"), ("add-node", "n2", "--plan"), ("scale", "--workers", "3", "--yes")]
)
def test_a_checkout_without_the_change_is_refused(machines: Controllers, behind: str, argv: tuple[str, ...]) -> None:
    error = machines.scaler(*argv, exit_code=None)["error"]
    assert (error["message"], error["hint"]) == (naming(behind, "n1", "workers"), naming("git pull"))
    assert (set(machines.kube.of("Node")), machines.shared_runs()) == ({"m1", "w1", "n1"}, [behind])


@pytest.mark.usefixtures("behind")
def test_a_checkout_with_the_change_is_accepted(machines: Controllers) -> None:
    machines.use("first")
    machines.use("second", pull=True)
    assert machines.scaler("add-node", "n2", "--yes")["data"]["added"] == ["n2"]


@pytest.mark.usefixtures("behind")
def test_a_change_that_was_never_pushed_is_repeated_as_the_hint_says(machines: Controllers) -> None:
    assert machines.scaler("add-node", "n2", "--yes", exit_code=3)["error"]["hint"] == naming("scaler add-node n1")
    machines.scaler("add-node", "n1", "--yes")
    assert machines.scaler("add-node", "n2", "--yes")["data"]["added"] == ["n2"]


@pytest.mark.usefixtures("behind")
def test_a_change_that_was_reverted_by_hand_is_not_demanded(machines: Controllers) -> None:
    del machines.kube.objects["Node", "", "n1"]
    assert machines.scaler("add-node", "n2", "--yes")["data"]["added"] == ["n2"]


@pytest.mark.parametrize(
    ("change", "other", "layout"),
    [
        (("add-master", "m4"), ("add-master", "m5"), {"masters": 3}),
        (("add-master", "m4"), ("add-master", "m5"), {"masters": 3, "masters_are_nodes": False}),
        (("remove-master", "m3"), ("add-master", "m5"), {"masters": 3}),
        (("remove-etcd", "e3"), ("remove-etcd", "e2"), {"etcd": 3, "masters": 3}),
    ],
)
def test_a_checkout_without_a_change_of_the_control_plane_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, change: tuple[str, str], other: tuple[str, str], layout: Any
) -> None:
    machines = Controllers(tmp_path, monkeypatch, FakeControlPlane(tmp_path, "m4", "m5", **layout).session)
    machines.scaler(*change, "--allow-even", "--yes")
    current = machines.connect().cluster
    machines.use("second")
    error = machines.scaler(*other, "--allow-even", "--yes", exit_code=None)["error"]
    assert error["hint"] == naming("git pull", f"scaler {' '.join(change)}")
    machines.scaler(*change, "--allow-even", "--yes")
    assert (machines.connect().cluster.masters, machines.connect().cluster.etcd) == (current.masters, current.etcd)


def git(machines: Controllers, *argv: str) -> str:
    identity = ("-c", "user.name=Ops", "-c", "user.email=ops@example.com")
    return run(["git", *identity, *argv], cwd=machines.directory.parent).out.strip()


@pytest.fixture
def checkout(machines: Controllers) -> Controllers:
    (machines.directory / "notes.md").write_text("one\n")
    git(machines, "init", "--quiet")
    git(machines, "config", "user.useConfigOnly", "true")
    git(machines, "add", "*/hosts.yml", "*/notes.md")
    git(machines, "commit", "--message", "Begin")
    return machines


def test_only_the_inventory_is_committed(checkout: Controllers) -> None:
    (checkout.directory / "notes.md").write_text("two\n")
    git(checkout, "add", "*/notes.md")
    data = checkout.scaler("add-node", "n1", "n2", "--yes", "--commit")["data"]
    shown = git(checkout, "show", "--name-only", "--format=%H %an%n%B")
    assert " ".join(shown.split()) == naming(data["commit"], "scaler", "n1, n2", data["run"], "hosts.yml")
    assert "notes.md" not in shown
    assert git(checkout, "diff", "HEAD", "--name-only").endswith("*/notes.md")
    assert checkout.scaler("add-node", "n1", "--yes", "--commit")["data"]["commit"] is None


def test_a_plan_commits_nothing_and_warns_of_uncommitted_changes(checkout: Controllers) -> None:
    checkout.inventory.write_text(checkout.inventory.read_text() + "# by hand\n")
    data = checkout.scaler("add-node", "n1", "--plan", "--commit")["data"]
    assert (data["commit"], data["warnings"][0]) == (None, naming("hosts.yml"))
    assert git(checkout, "rev-list", "--count", "HEAD") == "1"


@pytest.mark.parametrize("mode", ["--plan", "--yes"])
def test_a_new_plain_password_is_refused_before_the_change(checkout: Controllers, mode: str) -> None:
    checkout.inventory.write_text(checkout.inventory.read_text() + "# ansible_become_password: hunter2\n")
    error = checkout.scaler("add-node", "n1", mode, "--commit", exit_code=4)["error"]
    line = f"line {len(checkout.inventory.read_text().splitlines())}"
    assert (error["message"], error["hint"]) == (naming("hosts.yml", "password", line), naming("ansible-vault"))
    assert ("n1" in checkout.kube.of("Node"), git(checkout, "rev-list", "--count", "HEAD")) == (False, "1")


def test_a_password_that_is_written_during_the_run_is_not_committed(
    checkout: Controllers, monkeypatch: pytest.MonkeyPatch
) -> None:
    def edit_at_the_end(_: object, event: Event) -> None:
        if event.kind == "run-ended":
            checkout.inventory.write_text(checkout.inventory.read_text() + "# ansible_password: hunter2\n")

    monkeypatch.setattr(ProgressPrinter, "on_event", edit_at_the_end)
    envelope = checkout.scaler("add-node", "n1", "--yes", "--commit", exit_code=1)
    assert (envelope["data"]["added"], envelope["error"]["message"]) == (["n1"], naming("not committed", "password"))
    assert git(checkout, "rev-list", "--count", "HEAD") == "1"


def test_a_resumed_run_is_committed(checkout: Controllers) -> None:
    checkout.kill(before("kubelet_joined"), "add-node", "n1")
    assert checkout.scaler("runs", "resume", "--yes", "--commit")["data"]["commit"] == git(
        checkout, "rev-parse", "HEAD"
    )


@pytest.mark.parametrize("fault", ["no repository", "not tracked", "merge", "no git"])
def test_what_cannot_be_committed_is_refused_before_the_change(
    checkout: Controllers, monkeypatch: pytest.MonkeyPatch, fault: str
) -> None:
    repository = checkout.directory.parent / ".git"
    faults: dict[str, Callable[[], object]] = {
        "no repository": lambda: repository.rename(repository.with_name("away")),
        "not tracked": lambda: git(checkout, "rm", "--cached", "*/hosts.yml"),
        "merge": (repository / "MERGE_HEAD").touch,
        "no git": lambda: monkeypatch.setenv("PATH", str(checkout.directory)),
    }
    faults[fault]()
    checkout.scaler("add-node", "n1", "--yes", "--commit", exit_code=3)
    assert "n1" not in checkout.kube.of("Node")


def test_a_commit_that_fails_is_an_error_and_is_made_by_the_same_command_later(checkout: Controllers) -> None:
    hook = checkout.directory.parent / ".git" / "hooks" / "pre-commit"
    hook.parent.mkdir(exist_ok=True)
    hook.write_text("#!/bin/sh\necho yamllint failed >&2\nexit 1\n")
    hook.chmod(0o755)
    envelope = checkout.scaler("add-node", "n1", "--yes", "--commit", exit_code=1)
    assert (envelope["data"]["added"], envelope["error"]["message"]) == (["n1"], naming("yamllint failed"))
    hook.unlink()
    assert checkout.scaler("add-node", "n1", "--yes", "--commit")["data"]["commit"]
