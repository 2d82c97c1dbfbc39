"""The bundle's task as Ansible itself runs it, on this machine: what crosses between its two halves."""

from __future__ import annotations

import json
import os
import sys
from pathlib import Path

import pytest

from scaler import assets
from scaler.clients.local.files import sha256
from scaler.clients.local.process import run
from scaler.inventory.role_files import RoleFile
from scaler.lab import pythons
from tests.golden.played import play
from tests.unit.host.sandbox import Sandbox

RESULTS = Path("/run/scaler")

pytestmark = [
    pytest.mark.ansible,
    pytest.mark.skipif(os.geteuid() != 0, reason="what is placed belongs to root"),
]


def test_a_change_is_reported_and_its_result_is_deleted_on_the_host(tmp_path: Path) -> None:
    task = {"receipt": str(tmp_path / "r.json"), "files": [{"dest": str(tmp_path / "x"), "content": "new"}]}
    registered = play(tmp_path, task)
    assert (registered["changed"], registered["changed_files"]) == (True, [str(tmp_path / "x")])
    assert (tmp_path / "x").read_text() == "new"
    assert list(RESULTS.iterdir()) == []
    assert play(tmp_path, task)["changed"] is False


@pytest.mark.parametrize(("profile", "name"), [("legacy", "old"), ("", "new")])
def test_a_file_gets_the_path_of_its_profile(tmp_path: Path, profile: str, name: str) -> None:
    file = {"dest": str(tmp_path / "new"), "content": "x", "legacy": {"dest": str(tmp_path / "old")}}
    registered = play(tmp_path, {"receipt": str(tmp_path / "r.json"), "files": [file]}, f"-escaler_profile={profile}")
    assert registered["changed_files"] == [str(tmp_path / name)]


def test_a_result_that_waits_on_the_host_is_collected_and_nothing_is_done(tmp_path: Path) -> None:
    task = {"receipt": str(tmp_path / "r.json"), "files": [{"dest": str(tmp_path / "x"), "content": "new"}]}
    RESULTS.mkdir(exist_ok=True)
    waits = RESULTS / "op-1-r-present.json"
    waits.write_text(json.dumps({"changed": True, "units": ["x.service"]}))
    registered = play(tmp_path, task, "-e", "scaler_operation=op-1")
    assert (registered["changed"], registered["units"]) == (True, ["x.service"])
    assert not (tmp_path / "x").exists()
    assert list(RESULTS.iterdir()) == []


def test_a_failure_is_reported_and_its_result_is_deleted_on_the_host(tmp_path: Path) -> None:
    refused = {"dest": str(tmp_path / "x"), "content": "new", "check": ["/bin/false"]}
    registered = play(tmp_path, {"receipt": str(tmp_path / "r.json"), "files": [refused]})
    assert registered["failed"] is True
    assert "is refused by /bin/false, the old one stays" in registered["msg"]
    assert list(RESULTS.iterdir()) == []


def test_check_mode_does_not_wait_and_leaves_nothing(tmp_path: Path) -> None:
    task = {"receipt": str(tmp_path / "r.json"), "files": [{"dest": str(tmp_path / "x"), "content": "new"}]}
    assert play(tmp_path, task, "--check")["changed"] is True
    assert not (tmp_path / "x").exists()


@pytest.mark.parametrize("release", ["3.6", "3.9"])
def test_files_are_shown_placed_and_removed_with_the_python_of_an_older_distribution(
    tmp_path: Path, release: str
) -> None:
    python = pythons.installed().get(release) or pytest.skip(
        f"Python {release} is not installed: pyenv install {release}"
    )
    dest = tmp_path / "节点.conf"
    dest.write_text("# 旧的\n", encoding="utf-8")
    task = {"receipt": str(tmp_path / "r.json"), "files": [{"dest": str(dest), "content": "# 新的\n"}]}
    (shown,) = play(tmp_path, task, "--check", "--diff", python=python)["diff"]
    assert (shown["before"], shown["after"]) == ("# 旧的\n", "# 新的\n")
    assert play(tmp_path, task, python=python)["changed_files"] == [str(dest)]
    assert dest.read_text(encoding="utf-8") == "# 新的\n"
    assert play(tmp_path, {"receipt": task["receipt"], "state": "absent", "pods": False}, python=python)["changed"]
    assert dest.read_text(encoding="utf-8") == "# 旧的\n"


def test_an_interpreter_that_is_missing_is_named(tmp_path: Path) -> None:
    result = play(tmp_path, {"receipt": str(tmp_path / "r.json")}, python="/no/such/python")
    assert result["failed"] is True
    assert "/no/such/python" in result["msg"]


def test_a_command_runs_once_and_not_in_check_mode(tmp_path: Path) -> None:
    made = tmp_path / "$HOME ~ made"
    task = {"argv": ["touch", str(made)], "unless": ["test", "-e", str(made)]}
    assert (play(tmp_path, task, "--check", module="scaler_command")["changed"], made.exists()) == (True, False)
    assert (play(tmp_path, task, module="scaler_command")["changed"], made.exists()) == (True, True)
    assert play(tmp_path, task, module="scaler_command")["changed"] is False


def play_settings(host: Sandbox, **variables: object) -> None:
    variables["ansible_connection"] = "local"
    inventory = host.write("hosts.yml", json.dumps({"workers": {"hosts": {"n1": variables}}}))
    program = str(Path(sys.executable).with_name("ansible-playbook"))
    env = {"PYTHONPATH": str(assets.PLAYBOOKS.parent), "ANSIBLE_CONFIG": str(assets.PLAYBOOKS / "ansible.cfg")}
    run([program, "-i", str(inventory), str(assets.PLAYBOOKS / "settings.yml")], env=env)


def test_a_plugin_of_new_settings_comes_from_the_store_and_is_restored(tmp_path: Path) -> None:
    host = Sandbox(tmp_path)
    host.stand_in("systemctl")
    plugin = host.write("cni/bridge", "\0old")
    plugin.chmod(0o755)
    receipt = host.write("records/worker.json", json.dumps({"files": {}, "units": [], "directories": []}))
    digest = sha256(host.write("store/bridge", "\0new"))
    group = {"change": "apply", "group": "node", "records": str(receipt.parent)}
    host.change("settings.keep", **group, digests={str(plugin): digest}, units=[], state_files=[])
    files = [{"dest": str(plugin), "binary": "bridge", "sha256": digest}]
    play_settings(host, scaler_receipt=str(receipt), scaler_files=files, scaler_store=str(tmp_path / "store"))
    assert plugin.read_text() == "\0new"

    assert host.change("settings.restore", **group)["saved"] == {}
    assert (plugin.read_text(), plugin.stat().st_mode & 0o777) == ("\0old", 0o755)


def test_a_host_is_reset_completely_after_new_settings(tmp_path: Path) -> None:
    host = Sandbox(tmp_path)
    host.stand_in("systemctl")
    changed = host.write("etc/changed", "packaged")
    deleted = host.write("etc/deleted", "packaged")
    created = tmp_path / "etc/new/created"
    receipt = tmp_path / "records/worker.json"
    play(
        tmp_path,
        {"receipt": str(receipt), "files": [{"dest": str(path), "content": "old"} for path in (changed, deleted)]},
    )

    group = {"change": "apply", "group": "node", "records": str(receipt.parent)}
    digests = {str(path): "" for path in (changed, deleted, created)}
    kept = host.change("settings.keep", **group, digests=digests, units=[], state_files=[])
    source = host.write("rendered", "{{ new }}")
    files = [RoleFile(str(path), b"", "kubelet").as_entry(source) for path in (changed, created)]
    play_settings(host, scaler_receipt=kept["receipt"], scaler_files=files)
    host.change("settings.activate", **group, deleted=[str(deleted)])
    assert [path.read_text() for path in (changed, created, deleted)] == ["{{ new }}", "{{ new }}", "packaged"]

    assert play(tmp_path, {"receipt": str(receipt), "state": "absent", "pods": False})["notices"] == []
    assert (changed.read_text(), deleted.read_text()) == ("packaged", "packaged")
    assert (created.parent.exists(), receipt.parent.exists()) == (False, False)


def test_the_notice_about_an_edited_file_is_still_true_after_a_rollback_of_settings(tmp_path: Path) -> None:
    host = Sandbox(tmp_path)
    path = str(host.write("etc/config", "edited"))
    receipt = host.write("records/worker.json", json.dumps({"files": {path: None}, "units": [], "directories": []}))
    host.write("records/written", json.dumps({"files": {path: {"sha256": "other"}}}))
    task = {"receipt": str(receipt), "files": [{"dest": path, "content": "new", "restorable": True}]}
    (notice,) = play(tmp_path, task, "--extra-vars", f"overwrite_files={path}")["notices"]
    assert "records/saved" in notice
    assert "overwritten" not in notice
