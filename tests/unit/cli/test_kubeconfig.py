"""scaler kubeconfig."""

from __future__ import annotations

import base64
import json
from typing import TYPE_CHECKING

import pytest
import yaml
from typer.testing import CliRunner

from scaler.cli.main import app
from tests.messages import naming
from tests.unit.cli.inventories import ADMIN, inventory

if TYPE_CHECKING:
    from pathlib import Path

    from typer.testing import Result


def invoke_cli(place: Path, *argv: str) -> Result:
    return CliRunner().invoke(app, ["kubeconfig", "--cluster", str(place), *argv])


def encoded(name: str) -> str:
    return base64.b64encode(f"content of {name}\n".encode()).decode()


@pytest.mark.parametrize("example", [pytest.param("example", marks=pytest.mark.ansible), "example-cloud"])
def test_it_has_only_the_current_context_and_refers_to_no_file(tmp_path: Path, example: str) -> None:
    place = inventory(tmp_path, example)
    name = yaml.safe_load((place / "group_vars" / "all.yml").read_text())["cluster_name"]
    done = invoke_cli(place)
    assert (done.exit_code, done.stderr) == (0, "")
    server = {"server": "https://127.0.0.1:6443", "tls-server-name": "api"}
    user = {"client-certificate-data": encoded("admin.crt"), "client-key-data": encoded("admin.key")}
    assert yaml.safe_load(done.stdout) == {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": name, "cluster": {**server, "certificate-authority-data": encoded("ca.crt")}}],
        "users": [{"name": name, "user": user}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": name, "namespace": "ops"}}],
        "current-context": name,
    }
    assert json.loads(invoke_cli(place, "-o", "json").stdout)["data"]["kubeconfig"] == yaml.safe_load(done.stdout)


@pytest.mark.parametrize(
    ("user", "exported"),
    [
        ("{tokenFile: admin.key}", {"token": "content of admin.key"}),
        ("{auth-provider: {expiry: 2026-03-01T02:00:00Z}}", {"auth-provider": {"expiry": "2026-03-01T02:00:00Z"}}),
        ("{exec: {command: aws, args: [eks]}}", {"exec": {"command": "aws", "args": ["eks"]}}),
    ],
)
def test_other_credentials_are_kept(tmp_path: Path, user: str, exported: object) -> None:
    data = json.loads(invoke_cli(inventory(tmp_path, user=user), "-o", "json").stdout)["data"]
    assert data["kubeconfig"]["users"][0]["user"] == exported


def test_a_credential_plugin_is_named_on_standard_error(tmp_path: Path) -> None:
    done = invoke_cli(inventory(tmp_path, user="{exec: {command: ./login}}"))
    assert yaml.safe_load(done.stdout)["users"][0]["user"] == {"exec": {"command": f"{tmp_path}/prod/login"}}
    assert done.stderr == naming("later:", tmp_path / "prod" / "login")


def test_a_file_is_private_and_may_be_written_again(tmp_path: Path) -> None:
    place, file = inventory(tmp_path), tmp_path / "my kube" / "prod"
    assert invoke_cli(place, "--file", str(file)).stdout == f"{file}: written\nnext:  export KUBECONFIG='{file}'\n"
    assert (file.read_text(), file.stat().st_mode & 0o777) == (invoke_cli(place).stdout, 0o600)
    data = json.loads(invoke_cli(place, "--file", str(file), "-o", "json").stdout)["data"]
    assert (data["file"], data["changed"], data["kubeconfig"]) == (str(file), False, None)


@pytest.mark.parametrize("name", ["config", "link", "prod", "config/below"])
def test_nothing_is_overwritten(tmp_path: Path, name: str) -> None:
    (tmp_path / "config").write_text("other clusters")
    (tmp_path / "link").symlink_to("nowhere")
    assert invoke_cli(inventory(tmp_path), "--file", str(tmp_path / name)).exit_code == 3
    assert (tmp_path / "config").read_text() == "other clusters"
    assert not (tmp_path / "nowhere").exists()


@pytest.mark.parametrize(
    ("missing", "advice"), [("admin.kubeconfig", "from the cloud"), ("admin.key", "restore it, or correct")]
)
def test_a_missing_file_is_named(tmp_path: Path, missing: str, advice: str) -> None:
    place = inventory(tmp_path)
    (place / missing).unlink()
    done = invoke_cli(place)
    assert (done.exit_code, done.stdout) == (3, "")
    assert done.stderr.startswith(f"error: {place / missing}: ")
    assert advice in done.stderr


@pytest.mark.parametrize(
    "content", ["", "- secret", "a: [", ADMIN.replace("USER", "secret"), ADMIN.replace("t: default", "t: x")]
)
def test_a_file_that_is_no_kubeconfig_is_refused_without_its_content(tmp_path: Path, content: str) -> None:
    place = inventory(tmp_path)
    (place / "admin.kubeconfig").write_text(content)
    done = invoke_cli(place)
    assert (done.exit_code, done.stdout, "secret" in done.stderr) == (3, "", False)
