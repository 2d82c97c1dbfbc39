from __future__ import annotations

import re
import shutil
from typing import TYPE_CHECKING

import pytest

from scaler.lab.layout import Lab
from scripts import demo_options, simulated_demo

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_httpserver import HTTPServer


def test_the_simulated_demo_adds_hosts_and_writes_reports(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    simulated_demo.main(tmp_path)
    assert re.findall(r"(?m)^done: (.*) \(", capsys.readouterr().out) == ["w4, w5", "m2, m3"]
    assert "Run smoke tests" in (tmp_path / "add-node.html").read_text()
    assert "Promote the learner" in (tmp_path / "add-master.html").read_text()


@pytest.mark.skipif(not shutil.which("dpkg"), reason="the lab needs dpkg")
@pytest.mark.parametrize(
    ("has", "options"),
    [("micromamba", "--kubernetes=1.34.3"), ("micromamba downloads", ""), ("micromamba lab", ""), ("nothing", "")],
)
def test_only_a_new_lab_that_would_compile_takes_kubernetes_from_conda_forge(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, httpserver: HTTPServer, has: str, options: str
) -> None:
    lab = Lab("demo", tmp_path)
    monkeypatch.setenv("SCALER_CACHE_DIR", str(tmp_path))
    monkeypatch.setenv("SCALER_KUBERNETES_MIRROR", f"http://127.0.0.1:{httpserver.port}")
    monkeypatch.delenv("SCALER_OFFLINE")
    monkeypatch.setattr(shutil, "which", lambda program: program in has)
    httpserver.expect_request(re.compile(r".*\.sha256")).respond_with_data("a" * 64, 200 if "downloads" in has else 403)
    if "lab" in has:
        lab.inventory.mkdir(parents=True)
    assert demo_options.options(lab) == options
