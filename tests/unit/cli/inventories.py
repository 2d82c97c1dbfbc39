"""Write inventories, and run ``scaler inventory``."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import TYPE_CHECKING

from typer.testing import CliRunner

from scaler.cli.main import app

if TYPE_CHECKING:
    from collections.abc import Mapping

    from typer.testing import Result

EXAMPLES = Path(__file__).parents[3] / "inventories"
ADMIN = """\
current-context: default
clusters:
- {name: other, cluster: {server: "https://127.0.0.2:6443"}}
- {name: default, cluster: {server: "https://127.0.0.1:6443", certificate-authority: ca.crt, tls-server-name: api}}
users:
- {name: other, user: {token: secret-of-another-cluster}}
- {name: admin, user: USER}
contexts:
- {name: other, context: {cluster: other, user: other}}
- {name: default, context: {cluster: default, user: admin, namespace: ops}}
"""
BY_FILES = "{client-certificate: admin.crt, client-key: admin.key}"


def invoke_cli(*argv: str) -> Result:
    return CliRunner().invoke(app, ["inventory", *argv])


def written(directory: Path, files: Mapping[str, str]) -> str:
    for name, content in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(content)
    return str(directory)


def inventory(tmp_path: Path, example: str = "example-cloud", user: str = BY_FILES) -> Path:
    place = shutil.copytree(EXAMPLES / example, tmp_path / "prod")
    (place / "admin.kubeconfig").write_text(ADMIN.replace("USER", user))
    for name in ("ca.crt", "admin.crt", "admin.key"):
        (place / name).write_text(f"content of {name}\n")
    return place
