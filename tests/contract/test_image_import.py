"""Each command that imports images, on Debian's containerd."""

from __future__ import annotations

import os
import re
import shlex
import shutil
from typing import TYPE_CHECKING

import pytest

from scaler.clients.ansible.templates import render
from scaler.clients.local.process import run
from scaler.install.reference.images import import_command
from scaler.lab.components.store import architecture_here
from scaler.lab.images import TarEntry, docker_archive
from tests.digest_images import store_by_digest
from tests.servers import containerd, registry

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.model.imported_images import ImportedImage

pytestmark = pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("skopeo"), reason="needs root and skopeo")


@pytest.fixture
def ctr(pytestconfig: pytest.Config, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    program = registry.debian_program("containerd", pytestconfig.cache.mkdir("debian"))
    with containerd.serving(program, tmp_path) as socket:
        monkeypatch.setenv("CONTAINERD_ADDRESS", str(socket))
        monkeypatch.setenv("CONTAINERD_SNAPSHOTTER", "native")
        yield str(program.with_name("ctr"))


def new_image(store: Path, arch: str) -> ImportedImage:
    (store / "app.tar").write_bytes(docker_archive("a/b:1", [TarEntry("file", data=b"x")], ["/file"], arch))
    return store_by_digest(store, store / "app.tar", arch)


def command_of_the_unit(ctr: str, store: Path, image: ImportedImage, arch: str) -> list[str]:
    unit = render("images/scaler-images.service.j2", images=[image.path()], images_ctr=ctr, kubernetes_arch=arch)
    unit = re.sub(r"/var/lib/scaler/images/\S+", str(store / image.path(arch)), unit)
    return shlex.split(re.findall(r"(?m)^ExecStart=(.*)", unit)[0].replace("$$", "$").replace("%%", "%"))


@pytest.mark.parametrize("arch", ["amd64", "arm64"])
def test_the_unit_imports_an_index_without_its_compatible_platforms(ctr: str, tmp_path: Path, arch: str) -> None:
    image = new_image(tmp_path, arch)
    run(command_of_the_unit(ctr, tmp_path, image, arch))
    run([ctr, "-n", "k8s.io", "images", "export", f"--platform=linux/{arch}", str(tmp_path / "out.tar"), image.name])


def test_a_node_of_an_adopted_cluster_imports_such_an_index(ctr: str, tmp_path: Path) -> None:
    image = new_image(tmp_path, architecture_here())
    run([*import_command(ctr), str(tmp_path / image.path(architecture_here()))])
    assert {image.name, "complete"} <= set(run([ctr, "-n", "k8s.io", "images", "check"]).out.split())


def test_a_ctr_whose_help_lacks_the_option_does_not_get_it(tmp_path: Path) -> None:
    of_unit = command_of_the_unit("echo", tmp_path, new_image(tmp_path, "amd64"), "amd64")
    for command in (of_unit, [*import_command("echo"), "app.tar"]):
        assert re.search(r"images import (--no-unpack )?\S+tar$", run(command).out)
