"""No output has the password of a registry, however it is written or mistyped."""

from __future__ import annotations

import base64
import textwrap
from typing import TYPE_CHECKING

import pytest

from scaler.inventory import reading
from tests.fakes.whole_cluster import WholeCluster
from tests.node_settings import cluster_with
from tests.unit.cli.applying import move
from tests.unit.cli.commands import invoke_cli, opened, run_json
from tests.vault import encrypt

if TYPE_CHECKING:
    from pathlib import Path

# Digits, so that YAML can also read it as a number.
SECRET = "73914628505"
LOGIN = base64.b64encode(f"nodes:x{SECRET}".encode()).decode()
REGISTRY = "registries:\n  localhost:\n    username: nodes\n    "
VALID = f"{REGISTRY}password: x{SECRET}"
ANSIBLE = pytest.mark.ansible


@pytest.fixture
def variables(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the path for a further file of variables in a valid inventory."""
    directory = tmp_path / "prod"
    cluster_with(directory)
    folder = directory / "group_vars" / "all"
    folder.mkdir()
    folder.with_suffix(".yml").rename(folder / "cluster.yml")
    (tmp_path / "key").write_text("key")
    monkeypatch.setenv("ANSIBLE_VAULT_PASSWORD_FILE", str(tmp_path / "key"))
    monkeypatch.setenv("SCALER_INVENTORIES", str(tmp_path))
    return folder / "registries.yml"


def in_pool(text: str) -> str:
    return "pools:\n  gpu:\n" + textwrap.indent(text, "    ")


def assert_hidden(output: str) -> None:
    unwrapped = "".join(output.split())
    assert SECRET not in unwrapped, output
    assert LOGIN not in unwrapped, output


def output_of(command: str, exit_code: int) -> str:
    """Run ``command`` for people and for programs; neither output may have the password."""
    output = ""
    for form in ("text", "json"):
        result = invoke_cli(*command.split(), "--output", form)
        assert result.exit_code == exit_code, result.output
        output += result.output
    assert_hidden(output)
    return output


@pytest.mark.long
@pytest.mark.parametrize("form", ["plain", pytest.param("vault", marks=ANSIBLE)])
def test_a_password_reaches_only_the_nodes(
    variables: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, form: str
) -> None:
    encrypted = f"{REGISTRY}password: !vault |\n" + textwrap.indent(encrypt(f"x{SECRET}"), " " * 6)
    text = VALID if form == "plain" else encrypted
    variables.write_text(f"{text}\n{in_pool(text)}")
    assert "localhost" in output_of("inventory show", 0)
    output_of("inventory check", 0)

    cluster = WholeCluster(tmp_path, masters=1)
    settings = cluster.settings.model_copy(update={"registries": reading.read(tmp_path / "prod").settings.registries})
    cluster.context.cluster = cluster.context.cluster.model_copy(update={"settings": settings})
    opened(cluster, monkeypatch, tmp_path)
    move(cluster, w4="workers")
    assert "registry-passwords.toml" in output_of("apply --plan --verbose", 0)
    output_of("apply --check", 32)
    result = run_json("apply", "--yes")
    assert_hidden(str(result))
    assert cluster.files_on_hosts.hosts_with(LOGIN) == {"m1", "w1", "w2", "w3", "w4"}
    assert_hidden(str(cluster.kube.of("Node")))

    assert len(result["data"]["runs"]) == 2
    for run in result["data"]["runs"]:
        output_of(f"runs show {run}", 0)
        output_of(f"runs show {run} --html {tmp_path}/report.html", 0)
        assert_hidden((tmp_path / "report.html").read_text())
        (journal,) = tmp_path.rglob(f"{run}.jsonl")
        assert_hidden(journal.read_text())


@pytest.mark.parametrize("place", ["cluster", "pool"])
@pytest.mark.parametrize(
    "text",
    [
        REGISTRY + "password: SECRET",
        REGISTRY + "password: [xSECRET]",
        REGISTRY + "password: {xSECRET}",
        REGISTRY + "pasword: xSECRET",
        REGISTRY + "password: xSECRET\n    usrname: nodes",
        REGISTRY + "password: xSECRET\n    password: ySECRET",
        REGISTRY + 'password: "xSECRET',
        REGISTRY + "password: xSECRET: y",
        REGISTRY + "password: @SECRET",
        REGISTRY + "password: *SECRET",
        REGISTRY + "password:xSECRET\n    ca: a",
        REGISTRY + "pasword:xSECRET\n    ca: a",
        REGISTRY + "\tpassword: xSECRET",
        REGISTRY + "password:\n\txSECRET",
        "registries: {localhost: {username: nodes, password:xSECRET}}",
        "registries: {localhost: {username: nodes, password: x,ySECRET}}",
        "registries: {localhost: {username: 'nodes:xSECRET'}}",
        "registries: {'nodes:xSECRET@localhost': {}}",
        "registries: {username: nodes, password:xSECRET}",
        "registrie: {localhost: {username: nodes, pass: xSECRET}}",
        "password xSECRET",
    ],
)
def test_an_error_does_not_quote_the_password(variables: Path, text: str, place: str) -> None:
    text = text.replace("SECRET", SECRET)
    variables.write_text(in_pool(text) if place == "pool" else text)
    for command in ("inventory show", "inventory check", "apply --plan"):
        assert "registries.yml:" in output_of(command, 3)


@ANSIBLE
@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("group_vars/all/registries.yml", REGISTRY + "password: !xSECRET"),
        ("scaler.yml", REGISTRY + "password: !xSECRET"),
        ("group_vars/all/vault.yml", REGISTRY + "password: xSECRET: y"),
        ("group_vars/all/vault.yml", REGISTRY + "password: !xSECRET"),
        ("hosts.ini", """g2 registries='{"localhost": {"password": "xSECRET"}}"""),
    ],
)
@pytest.mark.usefixtures("variables")
def test_an_error_of_a_parser_does_not_quote_the_password(tmp_path: Path, name: str, text: str) -> None:
    text = text.replace("SECRET", SECRET)
    with (tmp_path / "prod" / name).open("a") as file:
        file.write(encrypt(text) if "vault" in name else text)
    result = invoke_cli("inventory", "check")
    assert result.exit_code == 3
    assert_hidden(result.output)
