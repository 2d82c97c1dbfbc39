"""What ends a node that scaler did not install, here without the parts that would act on this machine's own pods."""

from __future__ import annotations

import importlib
import json
import os
import subprocess
from typing import TYPE_CHECKING, Any

import pytest

from tests.golden.modules import call
from tests.golden.privileges import UNPRIVILEGED

if TYPE_CHECKING:
    from pathlib import Path

# A Docker with two containers, of which one has a pod's label.
DOCKER = """#!/bin/sh
case "$*" in
"ps --all --quiet --no-trunc --filter label=io.kubernetes.pod.uid") cat {0}/pods;;
"rm --force pod-1 pod-2") echo "$3 $4" >> {0}/removed;;
*) exit 1;;
esac
"""


@pytest.fixture
def detach(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Any:
    """Return a function that runs the module; nothing but Docker and the file system is there for it."""
    module = importlib.import_module("scaler_detach")
    for name in ("remove_containers", "end_pods"):
        monkeypatch.setattr(module, name, set)
    for name in ("remove_chains", "remove_networks", "restore_kernel"):
        monkeypatch.setattr(module, name, lambda _: [])
    monkeypatch.setattr(module, "CLEANING", ())
    monkeypatch.setenv("PATH", os.environ["PATH"])
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin" / "docker").write_text(DOCKER.format(tmp_path))
    (tmp_path / "bin" / "docker").chmod(0o755)
    (tmp_path / "pods").write_text("pod-1\npod-2\n")

    def run(*, check_mode: bool = False, **more: Any) -> dict[str, Any]:
        args = {"programs": [str(tmp_path / "bin")], "directory": str(tmp_path / "kubelet"), **more}
        call(module, args, check_mode=check_mode)
        reply: dict[str, Any] = json.loads(capsys.readouterr().out)
        return reply

    return run


def test_rules_that_stay_are_in_the_result(detach: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("scaler_detach.remove_chains", lambda _: ["rules are left"])
    assert detach()["faults"] == ["rules are left"]


def test_credentials_go_and_other_files_stay(tmp_path: Path, detach: Any) -> None:
    for name in ("kubelet.key", "kept"):
        (tmp_path / name).write_text(name)
    (tmp_path / "link").symlink_to("kubelet.key")
    asked = {
        "credentials": [str(tmp_path / name) for name in ("kubelet.key", "link", "not-there")],
    }
    wanted = [str(tmp_path / "kubelet.key"), str(tmp_path / "link")]
    assert detach(**asked, check_mode=True)["changed_files"] == wanted
    assert (tmp_path / "kubelet.key").exists()
    reply = detach(**asked)
    assert (reply["changed_files"], (tmp_path / "kept").exists()) == (wanted, True)
    assert not (tmp_path / "kubelet.key").exists()
    assert not (tmp_path / "link").is_symlink()
    assert detach(**asked)["changed_files"] == []


def test_docker_loses_the_containers_of_pods_only(tmp_path: Path, detach: Any) -> None:
    detach()
    assert (tmp_path / "removed").read_text() == "pod-1 pod-2\n"


@pytest.mark.skipif(UNPRIVILEGED, reason="only root mounts")
def test_volumes_are_unmounted_and_a_disk_of_the_hosts_own_stays(tmp_path: Path, detach: Any) -> None:
    disk, volume = tmp_path / "kubelet" / "pods", tmp_path / "kubelet" / "pods" / "x"
    try:
        for place in (disk, volume):
            place.mkdir(parents=True)
            subprocess.run(["mount", "-t", "tmpfs", "tmpfs", place], check=True)
        detach()
        assert (disk.is_mount(), volume.is_mount()) == (True, False)
    finally:
        subprocess.run(["umount", "-l", disk], check=False)
