"""The demo and the gate compile only what they can get in no other way."""

from __future__ import annotations

import re
import shutil
from typing import TYPE_CHECKING

import pytest

from scaler.clients.local import releases
from scaler.lab.components import conda, debian, store, versions
from scaler.lab.layout import Lab
from scaler.model.component_versions import parse_requested
from scripts import demo_options, fill_store
from tests.components import NEWEST

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_httpserver import HTTPServer


@pytest.fixture(autouse=True)
def _machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, httpserver: HTTPServer, has: str) -> None:
    """An empty store, and publishers on loopback."""
    monkeypatch.setenv("SCALER_CACHE_DIR", str(tmp_path))
    for variable in releases.MIRRORS.values():
        monkeypatch.setenv(variable, f"http://127.0.0.1:{httpserver.port}")
    monkeypatch.setenv(releases.OFFLINE, "1" if "offline" in has else "")
    for variable in ("SCALER_TEST_KUBERNETES", "NO_LAB"):
        monkeypatch.delenv(variable, raising=False)
    monkeypatch.setattr(shutil, "which", lambda program: program in has)
    monkeypatch.setattr(store, "architecture_here", lambda: "amd64")
    httpserver.expect_request(re.compile(".*")).respond_with_data("a" * 64, 200 if "downloads" in has else 403)


@pytest.mark.parametrize(
    ("has", "compiled"),
    [("micromamba", set()), ("micromamba downloads offline", set()), ("nothing", {"kubernetes", "coredns"})],
)
def test_a_new_lab_of_the_demo_takes_packages_where_it_would_compile(
    tmp_path: Path, has: str, compiled: set[str]
) -> None:
    options = demo_options.options(Lab("demo", tmp_path))
    requested = parse_requested([option.removeprefix("--with=").removeprefix("--") for option in options])
    del requested["debian"]
    packaged = debian.BUILDS.keys() | (conda.BUILDS if "micromamba" in has else set())
    assert {name for name, _ in versions.choose(requested).items() - packaged} == compiled


@pytest.mark.parametrize("has", ["micromamba downloads", "micromamba lab"])
def test_the_demo_keeps_its_lab_and_prefers_the_newest_releases(tmp_path: Path, has: str) -> None:
    lab = Lab("demo", tmp_path)
    if "lab" in has:
        lab.inventory.mkdir(parents=True)
    assert demo_options.options(lab) == []


def filled_store(monkeypatch: pytest.MonkeyPatch) -> dict[str, str]:
    filled = {}
    monkeypatch.setattr(store, "fill", lambda _, wanted, **__: filled.update(wanted))
    assert fill_store.main() == 0
    return filled


@pytest.mark.parametrize("has", ["micromamba downloads", "micromamba downloads offline", "micromamba"])
def test_the_gate_compiles_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    filled = filled_store(monkeypatch)
    assert filled.keys() == {"kubernetes", "etcd", "coredns"}
    assert filled.items() <= debian.BUILDS.keys() | conda.BUILDS


@pytest.mark.parametrize("has", ["micromamba"])
def test_make_long_takes_the_newest_components(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_TEST_KUBERNETES", "newest")
    assert filled_store(monkeypatch) == NEWEST
