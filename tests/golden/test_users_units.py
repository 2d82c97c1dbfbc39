"""The units that worker_files names, when their node is removed."""

from __future__ import annotations

import base64
import hashlib
import json
import os
from typing import TYPE_CHECKING, Any

import pytest

from scaler.inventory import role_files
from tests.unit import examples
from tests.unit.host.sandbox import Sandbox

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.system


def test_a_unit_of_the_host_is_only_restarted(
    tmp_path: Path, asked: Any, module: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    host = Sandbox(tmp_path)
    host.stand_in("systemctl", r"show*) printf 'ActiveState=inactive\n\nActiveState=inactive\n';;")
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    monkeypatch.setattr(module, "KNOWN", tmp_path / "known")
    names = ["chronyd.service", "copied.service"]
    variables = {"worker_files": {"/etc/chrony.conf": {"src": str(host.write("source")), "units": names}}}
    worker = examples.host("w1", 21).model_copy(update={"variables": variables})
    bundle = role_files.render(examples.cluster(workers=[worker]), worker, "worker", {"node_pod_cidr": "10.244.7.0/24"})
    unit_file = {
        "dest": str(tmp_path / "systemd/copied.service"),
        "content": base64.b64encode(b"[Service]").decode(),
        "sha256": hashlib.sha256(b"[Service]").hexdigest(),
        "mode": "0644",
        "ids": (os.getuid(), os.getgid()),
        "secret": True,
        "units": names,
    }
    asked(unit_file, state="present", units=[unit for unit in bundle.units if unit["name"] in names])
    host.calls()

    asked(state="absent", pods=False)
    calls = host.calls()
    assert [call for call in calls if "chronyd" in call] == ["try-restart chronyd.service"]
    assert "stop copied.service" in calls


def test_a_removal_does_not_load_the_sysctls_of_the_whole_host(
    tmp_path: Path, asked: Any, module: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    host = Sandbox(tmp_path)
    host.stand_in("systemctl")
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    monkeypatch.setattr(module, "KNOWN", tmp_path / "known")
    names = ["systemd-modules-load.service", "systemd-sysctl.service", "kubelet.service"]
    units = [{"name": name, "enabled": False, "active": True} for name in names]
    host.write("r.json", json.dumps({"files": {}, "units": units, "directories": []}))
    asked(state="absent", pods=False)
    calls = host.calls()
    assert "stop kubelet.service" in calls
    assert [call for call in calls if "systemd-" in call] == []
