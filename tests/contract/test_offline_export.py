"""scaler offline export with skopeo and a real registry, and its images in a real containerd."""

from __future__ import annotations

import json
import os
import shlex
import shutil
import ssl
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import httpx2 as httpx
import pytest
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.clients.ansible.templates import render
from scaler.clients.local.process import run
from scaler.lab.components.store import architecture_here
from scaler.lab.images import TarEntry, docker_archive
from scaler.model.imported_images import among
from scaler.session.session import read_cluster
from tests.interface.shape import assert_keeps
from tests.servers import containerd, publishers, registry
from tests.unit.releases import stand_in

if TYPE_CHECKING:
    from collections.abc import Iterator

    from pytest_httpserver import HTTPServer

pytestmark = pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("skopeo"), reason="needs root and skopeo")
MANIFEST = "application/vnd.docker.distribution.manifest.v2+json"
LIST = "application/vnd.docker.distribution.manifest.list.v2+json"
# Nothing listens there: its images come from a mirror.
MIRRORED = "127.0.0.1:1"


class Images(NamedTuple):
    server: str
    ca: Path

    def push(self, content: bytes, architectures: tuple[str, ...] = ("amd64", "arm64", "386")) -> str:
        """Push app:amd64, app:arm64, and their list app:1; return the digest of the list."""
        url = f"https://{self.server}/v2/app/manifests"
        headers = {"Authorization": f"Basic {registry.LOGIN}", "Accept": MANIFEST, "Content-Type": LIST}
        source = self.ca.with_name("image.tar")
        entries = []
        with httpx.Client(
            verify=ssl.create_default_context(cafile=self.ca), headers=headers, trust_env=False
        ) as client:
            for arch in architectures:
                source.write_bytes(docker_archive("a/b:1", [TarEntry("file", data=content)], ["/file"], arch))
                digest = publishers.push(f"docker-archive:{source}", f"{self.server}/app:{arch}", self.ca)
                size = len(client.get(f"{url}/{digest}").content)
                platform = {"os": "linux", "architecture": arch}
                entries.append({"mediaType": MANIFEST, "digest": digest, "size": size, "platform": platform})
            response = client.put(f"{url}/1", json={"schemaVersion": 2, "mediaType": LIST, "manifests": entries})
        return response.raise_for_status().headers["Docker-Content-Digest"]


def scaler(line: str, code: int = 0) -> Any:
    done = CliRunner().invoke(app, [*line.split(), "--cluster=./prod", "--output=json"])
    assert done.exit_code == code, done.output
    assert registry.MARKER not in done.output
    return json.loads(done.stdout)["error" if code else "data"]


@pytest.fixture
def images(
    tmp_path: Path, pytestconfig: pytest.Config, httpserver: HTTPServer, monkeypatch: pytest.MonkeyPatch
) -> Iterator[Images]:
    """Serve all that the inventory ./prod needs; its worker is an arm64 host."""
    program = registry.debian_program("docker-registry", pytestconfig.cache.mkdir("debian"))
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("SCALER_CACHE_DIR", str(tmp_path / "cache"))
    Path("image.tar").write_bytes(docker_archive("a/b:1", [], ["/file"], "amd64"))
    with registry.serving(program, tmp_path, "127.0.0.1", Path("image.tar"), tokens=False) as running:
        images = Images(f"127.0.0.1:{running.port}", running.ca)
        access = {"ca": str(running.ca), "username": registry.USERNAME, "password": "PLACEHOLDER"}
        variables = {
            "pause_image": f"{MIRRORED}/app:1",
            "verify_image": f"{images.server}/app@{images.push(b'first')}",
            "coredns_image": f"{MIRRORED}/app:1",
            "registries": json.dumps({images.server: access}),
            "registry_mirrors": json.dumps({MIRRORED: [f"https://{images.server}"]}),
        }
        options = [f"--set={name}={value}" for name, value in variables.items()]
        hosts = ["--masters=192.0.2.11", "--workers=192.0.2.21"]
        done = CliRunner().invoke(app, ["inventory", "new", "./prod", *hosts, *options])
        assert done.exit_code == 0, done.output
        written = Path("prod/group_vars/all.yml")
        written.write_text(written.read_text().replace('"PLACEHOLDER"', registry.IN_INVENTORY))
        Path("prod/host_vars").mkdir()
        Path("prod/host_vars/w1.yml").write_text("kubernetes_arch: arm64")
        for path in scaler("offline export prod.tar --plan")["binaries"]:
            Path("releases", path).parent.mkdir(parents=True, exist_ok=True)
            Path("releases", path).write_text(path)
        publishers.publish(stand_in(httpserver, monkeypatch), Path("releases").glob("*/*/*"))
        yield images


@pytest.mark.long
def test_the_archive_is_complete_has_no_secret_and_stays_the_same_when_a_tag_moves(images: Images) -> None:
    digest = scaler("offline export prod.tar")["sha256"]
    content = Path("prod.tar").read_bytes()
    assert not any(secret.encode() in content for secret in (registry.MARKER, registry.LOGIN))
    shutil.rmtree("cache")
    assert scaler(f"offline import prod.tar --sha256 {digest}")["present"] == []
    missing = scaler("inventory check")["offline"]
    assert (missing["binaries"], missing["images"]) == ([], [])

    assert "app:none" in scaler(f"offline export prod.tar --image {images.server}/app:none", 7)["message"]
    assert "arm64" in scaler(f"offline export prod.tar --image {images.server}/app:amd64", 3)["message"]
    assert Path("prod.tar").read_bytes() == content

    images.push(b"second", ("amd64",))
    assert "not built for arm64" in scaler(f"offline export prod.tar --image {images.server}/app:1", 3)["message"]
    shutil.rmtree("cache")
    assert scaler("offline export prod.tar")["sha256"] == digest


@pytest.mark.long
@pytest.mark.usefixtures("images")
def test_export_and_import_print_all_keys_of_their_first_release() -> None:
    assert_keeps("offline-export-plan", {"data": scaler("offline export prod.tar --plan")})
    assert_keeps("offline-export", {"data": scaler("offline export prod.tar")})
    assert_keeps("offline-import", {"data": scaler("offline import prod.tar")})


@pytest.mark.long
@pytest.mark.usefixtures("images")
def test_debians_containerd_imports_and_pins_the_images(pytestconfig: pytest.Config, tmp_path: Path) -> None:
    scaler("offline export prod.tar")
    scaler("offline import prod.tar")
    listed = read_cluster("./prod").settings.images
    program = registry.debian_program("containerd", pytestconfig.cache.mkdir("debian"))
    arch = architecture_here()
    with containerd.serving(program, tmp_path) as socket:
        ctr = [str(program.with_name("ctr")), f"--address={socket}"]
        unit = render(
            "images/scaler-images.service.j2", images=listed, images_ctr=shlex.join(ctr), kubernetes_arch=arch
        )
        for image in among(listed).values():
            on_host = "/var/lib/scaler/images/" + image.path().replace("/", "_")
            unit = unit.replace(on_host, f"cache/store/{image.path(arch)}")
        for line in unit.replace("$$", "$").replace("%%", "%").splitlines():
            if line.startswith("ExecStart="):
                run(shlex.split(line.removeprefix("ExecStart=")))
        pinned = run([*ctr, "-n", "k8s.io", "images", "check", 'labels."io.cri-containerd.pinned"==pinned']).out
    assert {line.split()[0] for line in pinned.splitlines() if " complete " in line} == set(among(listed))
