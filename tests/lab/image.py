"""Build the container image from the project's Dockerfile."""

from __future__ import annotations

import shutil
import sys
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.local.process import Completed, run
from scaler.lab.apt import RELEASE
from scaler.lab.base import bootstrap

if TYPE_CHECKING:
    from collections.abc import Iterator

ROOT = Path(__file__).parents[2]
# How this machine reaches the package registries.
MACHINE = ("etc/pip.conf", "etc/ssl/certs/ca-certificates.crt")
TAG = "scaler.local/lab/scaler:1"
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

    def save(self, archive: Path) -> None:
        """Write the image as ``TAG`` to a file for ``ctr images import``."""
        run(["buildah", *self.storage, "push", "localhost/scaler", f"docker-archive:{archive}:{TAG}"], timeout=900)


@contextmanager
def built(where: Path) -> Iterator[Image]:
    """Build the image, with buildah's storage in ``where``."""
    base = where / "rootfs"
    bootstrap(base, RELEASE, ["ca-certificates"], "--variant=minbase")
    # Like the image python:3.15-slim, which no test may download.
    shutil.copytree(sys.base_prefix, base / "usr/local", symlinks=True, dirs_exist_ok=True)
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
    try:
        yield Image(storage, buildah("from", "--pull=never", "localhost/scaler"))
    finally:
        buildah("rm", "--all")
        buildah("rmi", "--all")
