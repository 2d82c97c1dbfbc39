from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.lab.layout import PARENT_VARIABLE
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ("--loadbalancer nginx --loadbalancers 0", "--loadbalancer nginx"),
        ("--like suse", "--like ubuntu"),
        ("--like n9=rhel", "n9"),
        ("--like rhel --vm n1", "--vm"),
    ],
)
def test_an_invalid_lab_is_refused_before_anything_is_created(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, options: str, named: str
) -> None:
    monkeypatch.setenv(PARENT_VARIABLE, str(tmp_path / "labs"))
    monkeypatch.setenv("SCALER_CACHE_DIR", str(tmp_path / "cache"))
    done = CliRunner().invoke(app, ["lab", "up", *options.split()])
    assert done.exit_code == 3
    assert done.stderr == naming(named)
    assert list(tmp_path.iterdir()) == []
