"""The container image is built from the project's Dockerfile, and runs as a user that it does not know."""

from __future__ import annotations

import os
import shutil
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

import pytest

from scaler import __version__
from scaler.gateways.local.process import Completed, run
from scaler.lab.apt import RELEASE
from scaler.lab.base import bootstrap

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = [pytest.mark.long, pytest.mark.skipif(os.geteuid() != 0, reason="buildah takes root here")]

ROOT = Path(__file__).parents[2]
# How this machine reaches the package registries.
MACHINE = ("etc/pip.conf", "etc/ssl/certs/ca-certificates.crt")
STRANGER = "4711:4711"


class Image(NamedTuple):
    """The image in a container, without a container engine: buildah needs no daemon and no cgroups."""

    storage: tuple[str, ...]
    container: str

    def run(self, *argv: str, volumes: tuple[str, ...] = (), check: bool = True) -> Completed:
        """Run the entry point with ``argv`` as an unknown user."""
        options = [f"--volume={volume}" for volume in volumes]
        command = ["buildah", *self.storage, "run", "--isolation=chroot", f"--user={STRANGER}", *options]
        return run([*command, self.container, "--", "scaler-container", *argv], timeout=300, check=check)


@pytest.fixture(scope="module")
def image(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Image]:
    where = tmp_path_factory.mktemp("image")
    base = where / "rootfs"
    bootstrap(base, RELEASE, ["ca-certificates"], "--variant=minbase")
    for name in MACHINE:
        if Path("/", name).is_file():
            shutil.copy(Path("/", name), base / name)
    storage = (f"--root={where}/storage", f"--runroot={where}/run")

    def buildah(*argv: str) -> str:
        return run(["buildah", *storage, *argv], timeout=3600).out.strip()

    empty = buildah("from", "scratch")
    buildah("copy", "--quiet", empty, str(base), "/")
    buildah("commit", "--quiet", empty, "localhost/base")
    buildah("build", "--pull=never", "--isolation=chroot", "--build-arg=BASE=localhost/base", "--tag=scaler", str(ROOT))
    yield Image(storage, buildah("from", "--pull=never", "localhost/scaler"))
    buildah("rm", "--all")
    buildah("rmi", "--all")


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
