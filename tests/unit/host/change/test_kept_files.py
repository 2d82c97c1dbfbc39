"""Edits on the record of previous files: beside other changes, after a kill, and at a reset."""

from __future__ import annotations

import hashlib
import itertools
import json
import os
from typing import TYPE_CHECKING, Any

import pytest

from scaler.host.change import endpoint, kept_files, written
from scaler.host.change.kept_files import KeptFiles
from scaler.host.read import records
from scaler.host.read.endpoint import read_files

if TYPE_CHECKING:
    from pathlib import Path

OLD = "server: https://old\ntoken: secret\n"
MOVED = OLD.replace("old", "new")


class Node:
    """A host with scaler's ``kubeconfig``."""

    def __init__(self, root: Path) -> None:
        self.directory = root / "records"
        self.directory.mkdir(parents=True)
        self.records = str(self.directory)
        self.kubeconfig = root / "kubeconfig"
        self.path = str(self.kubeconfig)
        (self.directory / "worker.json").write_text(json.dumps({"files": {self.path: None}}))
        self.install(OLD)

    def install(self, text: str) -> None:
        self.kubeconfig.write_text(text)
        written.record_contents([self.path], self.records)

    def begin_apply(self, text: str) -> None:
        kept = KeptFiles("apply-node", self.records, "node")
        kept.keep(self.path)
        kept.expect(self.path, hashlib.sha256(text.encode()).hexdigest())
        kept.store()
        self.install(text)

    def roll_back_apply(self) -> None:
        kept = KeptFiles("apply-node", self.records, "node")
        kept.restore(self.path)
        kept.forget()

    def move(self, run: str = "run") -> None:
        edit = {"kind": "server", "path": self.path, "old": "https://old", "new": "https://new"}
        endpoint.edit(run, [edit | {"restarts": ["kubelet"]}], self.records)

    def move_back(self, *runs: str) -> None:
        endpoint.revert(["run", *runs], "server", self.records)
        endpoint.clear_pending(self.records)

    def state(self) -> tuple[str, bool]:
        """Return the text of the file, and whether it counts as scaler's own."""
        return self.kubeconfig.read_text(), bool(records.unedited_names(self.path, self.records))


@pytest.fixture
def node(tmp_path: Path) -> Node:
    return Node(tmp_path)


def test_the_record_is_private_and_has_no_token(node: Node) -> None:
    node.move()
    (record,) = node.directory.glob("host.kept/*/*")
    assert "secret" not in record.read_text()
    assert [path.stat().st_mode & 0o077 for path in (record, record.parent, record.parent.parent)] == [0, 0, 0]


def test_a_rollback_keeps_a_later_edit_by_hand_and_does_not_claim_it(node: Node) -> None:
    node.move()
    node.kubeconfig.write_text(MOVED + "# by hand\n")
    node.move_back()
    assert node.state() == (OLD + "# by hand\n", False)


def test_the_rollback_of_an_apply_keeps_a_later_move(node: Node) -> None:
    node.begin_apply(OLD + "applied\n")
    node.kubeconfig.write_text(OLD + "applied\n# by hand\n")
    node.move()
    node.roll_back_apply()
    assert node.state() == (MOVED, True)


@pytest.mark.parametrize("first", ["move", "apply"])
def test_a_move_and_a_later_apply_are_rolled_back_in_any_order(node: Node, first: str) -> None:
    node.move()
    node.begin_apply(MOVED + "applied\n")
    if first == "move":
        node.move_back()
        assert node.state() == (OLD + "applied\n", True)
        node.roll_back_apply()
    else:
        node.roll_back_apply()
        assert node.state() == (MOVED, True)
        node.move_back()
    assert node.state() == (OLD, True)
    assert {path.name for path in node.directory.iterdir()} == {"worker.json", "written"}


def move_until_killed(node: Node, renames: int) -> bool:
    """Move, and stop after so many ``renames`` of files; return whether that was before the end."""
    counter, rename = itertools.count(), os.replace

    def replace(*paths: Any) -> None:
        if next(counter) == renames:
            raise KeyboardInterrupt
        rename(*paths)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(os, "replace", replace)
        try:
            node.move()
        except KeyboardInterrupt:
            return True
    return False


@pytest.mark.parametrize("then", ["resume", "roll back"])
def test_the_next_run_continues_after_a_kill_at_any_write(tmp_path: Path, then: str) -> None:
    for renames in itertools.count():
        node = Node(tmp_path / str(renames))
        if not move_until_killed(node, renames):
            break
        if then == "resume":
            node.move("resumed")
            assert (node.state(), read_files({}, node.records)["pending"]) == ((MOVED, True), ["kubelet"])
        node.move_back("resumed")
        assert node.state() == (OLD, True)
        assert not (node.directory / "host.kept").exists()
    assert renames >= 3


def test_the_record_stays_until_the_last_part_of_the_host_is_reset(node: Node) -> None:
    (node.directory / "etcd.json").write_text("{}")
    node.move()
    for bundle, stays in (("loadbalancer", True), ("worker", True), ("etcd", False)):
        receipt = node.directory / f"{bundle}.json"
        kept_files.forget_host_with(str(receipt))
        receipt.unlink(missing_ok=True)
        assert (node.directory / "host.kept").exists() is stays
