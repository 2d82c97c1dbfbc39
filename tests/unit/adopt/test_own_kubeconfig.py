"""adopt takes an administrator's kubeconfig from this machine, for masters that have none."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import yaml
from typer.testing import CliRunner

from scaler.adopt import kubeconfigs
from scaler.cli.main import app
from scaler.clients.kube.kubeconfig import render
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path


def test_its_files_are_embedded_and_its_server_is_replaced(tmp_path: Path) -> None:
    (tmp_path / "admin.key").write_text("key")
    (tmp_path / "config").write_bytes(render("https://removed:6443", "Y2E=", {"client-key": "admin.key"}))
    config = yaml.safe_load(kubeconfigs.portable(kubeconfigs.read_local(tmp_path / "config"), "m2:6443"))
    assert config["clusters"][0]["cluster"]["server"] == "https://m2:6443"
    assert config["users"][0]["user"] == {"client-key-data": "a2V5"}


def test_a_file_that_is_no_kubeconfig_is_refused_before_a_host_is_contacted(tmp_path: Path) -> None:
    (tmp_path / "config").write_text("token: s3cret\n")
    argv = ["adopt", "127.0.0.1", "--name=prod", f"--directory={tmp_path}/prod", f"--kubeconfig={tmp_path}/config"]
    result = CliRunner().invoke(app, [*argv, "--output=json"])
    assert json.loads(result.stdout)["error"]["message"] == naming(tmp_path / "config", "kubeconfig")
    assert (result.exit_code, "s3cret" in result.output, (tmp_path / "prod").exists()) == (3, False, False)
