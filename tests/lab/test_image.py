"""The container image is built from the project's Dockerfile, and runs as a user that it does not know."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

import pytest

from scaler import __version__
from tests.lab.image import ROOT, Image, built

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = [pytest.mark.long, pytest.mark.skipif(os.geteuid() != 0, reason="buildah takes root here")]


@pytest.fixture(scope="module")
def image(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Image]:
    with built(tmp_path_factory.mktemp("image")) as made:
        yield made


def test_an_unknown_user_runs_it(image: Image) -> None:
    assert image.run("--version").out == f"scaler {__version__}\n"


def test_it_reads_an_inventory_and_journals_of_the_host(image: Image) -> None:
    released = ROOT / "tests/released/b388adc"
    volumes = (f"{released}/inventories:/work/inventories:ro", f"{released}/state:/state:ro")
    assert "add-node" in image.run("runs", "list", "--cluster", "prod", volumes=volumes).out


def test_ssh_accepts_the_unknown_user(image: Image, tmp_path: Path) -> None:
    program = tmp_path / "scaler"
    program.write_text("#!/bin/sh\nexec ssh -G localhost\n")
    program.chmod(0o755)
    assert "user scaler\n" in image.run(volumes=(f"{program}:/opt/scaler/bin/scaler:ro",)).out
