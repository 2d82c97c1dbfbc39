"""An inventory that reverses the change of a run is accepted by apply only if it had that change."""

from __future__ import annotations

import os
import shutil
from typing import TYPE_CHECKING

import pytest
import yaml

from scaler.applied import checkout
from scaler.applied.review import InventoryReview
from scaler.clients.local.process import run
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.controllers import Controllers
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture
def machines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Controllers:
    directory = tmp_path / "prod [eu] *"
    directory.mkdir()
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    machines = Controllers.of_workers(directory, monkeypatch, "n1", "n2")
    machines.allow_removal("n1")
    return machines


@pytest.fixture
def repository(machines: Controllers) -> Controllers:
    git(machines, "init", "--initial-branch=main")
    git(machines, "add", "*/hosts.yml")
    commit(machines)
    return machines


def git(machines: Controllers, *argv: str) -> str:
    """Run git a minute later on the cluster's clock."""
    machines.fakes.clock.sleep(60)
    now = machines.fakes.clock.now().isoformat(timespec="seconds")
    dates = {"GIT_AUTHOR_DATE": now, "GIT_COMMITTER_DATE": now}
    identity = ("-c", "user.name=Ops", "-c", "user.email=ops@example.com")
    return run(["git", *identity, *argv], cwd=machines.directory.parent, env=dates).out.strip()


def commit(machines: Controllers) -> None:
    git(machines, "commit", "--all", "--allow-empty", "--message", "Edit")


def change(machines: Controllers, *argv: str) -> str:
    return str(machines.scaler(*argv, "--yes")["data"]["run"])


def move(machines: Controllers, name: str, *targets: str) -> None:
    """List a host only in the groups ``targets``."""
    content = yaml.safe_load(machines.inventory.read_text())
    groups = content["all"]["children"]
    variables: dict[str, str] = {}
    for group in groups.values():
        group["hosts"] = group["hosts"] or {}
        variables |= group["hosts"].pop(name, None) or {}
    for target in targets:
        groups[target]["hosts"][name] = dict(variables)
    machines.inventory.write_text(yaml.safe_dump(content, sort_keys=False))


def comment(machines: Controllers) -> None:
    machines.inventory.write_text("# Production\n" + machines.inventory.read_text())


def review(machines: Controllers) -> InventoryReview:
    session = machines.connect()
    session.begin_planning()
    return InventoryReview(session)


def assert_accepted(machines: Controllers) -> None:
    found = review(machines)
    assert found.lines == []
    assert list(checkout.missing_changes(machines.connect(), found.record.runs)) == ["n1"]


def refusal(machines: Controllers) -> str:
    found = review(machines)
    assert found.lacks_hosts
    return found.error(found.lines).hint


@pytest.mark.parametrize("groups", [["standby"], []])
def test_an_edit_on_the_same_machine_needs_no_git(machines: Controllers, groups: list[str]) -> None:
    change(machines, "add-node", "n1")
    move(machines, "n1", *groups)
    assert_accepted(machines)
    assert machines.scaler("add-node", "n2", "--yes", exit_code=3)["error"]["hint"] == naming("scaler apply --prune")


def test_another_copy_on_the_same_machine_is_refused(machines: Controllers, tmp_path: Path) -> None:
    copy = tmp_path / "hosts.yml"
    shutil.copy(machines.inventory, copy)
    change(machines, "add-node", "n1")
    session = machines.connect()
    session.cluster = session.cluster.model_copy(update={"hosts_file": copy})
    assert refusal(machines) == naming("copy the inventory")


def test_explicit_commands_work_without_evidence(machines: Controllers) -> None:
    change(machines, "add-node", "n1")
    machines.use("second")
    assert refusal(machines) == naming("--allow-outdated")
    change(machines, "remove-node", "n1")
    assert (review(machines).lacks_hosts, "n1" in machines.kube.of("Node")) == ([], False)
    machines.use("first")
    assert refusal(machines) == naming("--allow-outdated")
    change(machines, "add-node", "n1")
    assert (review(machines).lacks_hosts, "n1" in machines.kube.of("Node")) == ([], True)


@pytest.mark.long
def test_explicit_commands_work_for_a_master(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    plane = FakeControlPlane(tmp_path, "m4", masters=3)
    machines = Controllers(tmp_path, monkeypatch, plane.session)
    change(machines, "add-master", "m4", "--allow-even")
    machines.use("second")
    assert refusal(machines) == naming("--allow-outdated")
    change(machines, "add-master", "m4", "--allow-even")
    change(machines, "remove-master", "m4")
    assert (review(machines).lacks_hosts, plane.etcd.voters) == ([], ["m1", "m2", "m3"])


def test_an_edit_follows_the_commit_of_the_runs_change(repository: Controllers) -> None:
    change(repository, "add-node", "n1", "n2")
    commit(repository)
    move(repository, "n1", "standby")
    assert_accepted(repository)
    commit(repository)
    assert_accepted(repository)


def test_a_change_that_git_has_discarded_is_no_edit(repository: Controllers) -> None:
    change(repository, "add-node", "n1")
    git(repository, "restore", ".")
    assert refusal(repository) == naming("git pull")
    git(repository, "reset", "--hard")
    comment(repository)
    assert refusal(repository) == naming("git pull")


def test_a_merge_request_needs_the_history_and_no_local_state(repository: Controllers) -> None:
    change(repository, "add-node", "n1")
    written = repository.inventory.read_bytes()
    for content in (b"all: [", written.replace(b"\n", b"\r\n")):
        repository.inventory.write_bytes(content)
        commit(repository)
    repository.use("ci")
    commit(repository)
    assert_accepted(repository)
    (repository.directory.parent / ".git" / "shallow").write_text(git(repository, "rev-parse", "HEAD") + "\n")
    assert refusal(repository) == naming("git fetch --unshallow")


def test_a_removed_host_can_be_listed_again(repository: Controllers) -> None:
    for command in ("add-node", "remove-node"):
        change(repository, command, "n1")
        commit(repository)
    repository.use("ci", pull=True)
    move(repository, "n1", "workers")
    assert_accepted(repository)
    git(repository, "reset", "--hard", "HEAD^")
    assert refusal(repository) == naming("git pull")


@pytest.mark.parametrize("removal", ["committed", "uncommitted", "merged with an old branch"])
def test_an_earlier_addition_of_the_same_host_is_no_evidence(repository: Controllers, removal: str) -> None:
    change(repository, "add-node", "n1")
    commit(repository)
    git(repository, "branch", "old")
    change(repository, "remove-node", "n1")
    if removal != "uncommitted":
        commit(repository)
    repository.use("job", pull=True)
    # Only commits are pulled.
    git(repository, "restore", ".")
    change(repository, "add-node", "n1")
    repository.use("first")
    if removal == "merged with an old branch":
        git(repository, "switch", "old")
        comment(repository)
        commit(repository)
        git(repository, "switch", "main")
        git(repository, "merge", "--no-edit", "old")
    commit(repository)
    assert refusal(repository) == naming("git pull")
