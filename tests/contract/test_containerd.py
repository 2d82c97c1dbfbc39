"""Real versions of containerd read the rendered files, and pull from a real registry on loopback."""

from __future__ import annotations

import os
import subprocess
import tomllib
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any, NamedTuple

import grpc
import pytest

from scaler.gateways.local.places import cache_dir
from scaler.gateways.local.process import run
from scaler.host.common import Process
from scaler.host.read import adopt, services
from scaler.lab.components.store import architecture_here
from scaler.lab.images import TarEntry, docker_archive
from scaler.lab.tools import within
from scaler.preflight import probe
from tests.node_settings import CRI, IMAGES, RUNTIME, VERSION_2, VERSION_3, cluster_with, files_of
from tests.servers.registry import (
    LOGIN,
    MARKER,
    NAME,
    PASSWORD,
    REPOSITORY,
    USERNAME,
    RunningRegistry,
    debian_program,
    serving,
)

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = [pytest.mark.long, pytest.mark.skipif(os.geteuid() != 0, reason="containerd needs root")]

# containerd sees only the test's /etc, and has its own /run and /opt.
ISOLATE = 'mount -t tmpfs none /run; mount -t tmpfs none /opt; mount --bind "$0" /etc; exec "$@"'


class Containerd(NamedTuple):
    program: Path
    version: str

    def command(self, directory: Path, **variables: Any) -> list[str]:
        """Write a worker's files below ``directory``; return the command that runs containerd with them."""
        cluster = cluster_with(directory / "prod", containerd_version=self.version, **variables)
        for path, file in files_of(cluster, "n1").items():
            target = directory / path.lstrip("/")
            target.parent.mkdir(parents=True, exist_ok=True)
            target.write_bytes(file.content)
        # containerd would not verify the certificate of a loopback address.
        (directory / "etc/hosts").write_text(f"127.0.0.1 {NAME}\n")
        (directory / "etc/nsswitch.conf").write_text("hosts: files\n")
        return ["unshare", "--mount", "sh", "-ec", ISOLATE, str(directory / "etc"), str(self.program)]


@pytest.fixture(scope="module", params=["distribution", "store"])
def containerd(request: pytest.FixtureRequest) -> Containerd:
    if request.param == "distribution":
        return Containerd(debian_program("containerd", request.config.cache.mkdir("debian")), "1.6.20")
    programs = sorted(cache_dir().glob(f"store/containerd/v2.*/linux-{architecture_here()}/containerd"))
    if not programs:
        pytest.skip("no lab has put containerd 2 into the store")
    return Containerd(programs[-1], programs[-1].parents[1].name.removeprefix("v"))


def test_adopt_reads_the_default_sandbox_image(containerd: Containerd, tmp_path: Path) -> None:
    (tmp_path / "exe").symlink_to(containerd.program)
    (tmp_path / "config.toml").write_text("version = 2\n")
    process = Process(str(os.getpid()))
    process.path, process.argv = str(tmp_path), ["containerd", f"--config={tmp_path}/config.toml"]
    assert adopt.sandbox_image(process).startswith("registry.k8s.io/pause:3.")


@pytest.fixture(scope="module", params=["basic", "token"])
def registry(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningRegistry]:
    directory = tmp_path_factory.mktemp("registry")
    image = directory / "image.tar"
    image.write_bytes(docker_archive("a/b:1", [TarEntry("file", data=b"x")], ["/file"], architecture_here()))
    program = debian_program("docker-registry", request.config.cache.mkdir("debian"))
    with serving(program, directory, "127.0.0.1", image, tokens=request.param == "token") as running:
        yield running


def first_field(content: bytes) -> bytes:
    """Return a short protobuf message with ``content`` in field 1."""
    return b"\x0a" + bytes([len(content)]) + content


def pull(command: list[str], image: str, log: Path) -> str:
    """Start containerd and pull ``image`` as a kubelet does; return the error, or an empty text."""
    with TemporaryDirectory() as private, log.open("w") as output:
        options = ["--root", "/run/root", "--address", f"{private}/socket"]
        with subprocess.Popen([*command, *options], stderr=output, env={"PATH": os.environ["PATH"]}) as process:
            try:
                started = ("successfully booted", "Start streaming server")
                assert within(30, lambda: all(line in log.read_text() for line in started)), log.read_text()
                with grpc.insecure_channel(f"unix://{private}/socket", [("grpc.default_authority", "cri")]) as channel:
                    request = first_field(first_field(image.encode()))
                    pull_image: Any = channel.unary_unary("/runtime.v1.ImageService/PullImage")
                    pull_image(request, timeout=30)
            except grpc.RpcError as error:
                return str(error)
            finally:
                process.kill()
    return ""


@pytest.mark.parametrize("config", [VERSION_2, VERSION_3])
def test_settings_of_either_form_apply_beside_a_login(containerd: Containerd, config: object, tmp_path: Path) -> None:
    registries = {"docker.io": {"username": USERNAME, "password": PASSWORD}}
    command = containerd.command(tmp_path, containerd_config=config, registries=registries)
    dump = tomllib.loads(run([*command, "config", "dump"]).out)
    plugins = dump["plugins"]
    runtime = plugins.get(RUNTIME, plugins[CRI])["containerd"]
    images = plugins.get(IMAGES, plugins[CRI] | runtime)
    assert (dump["root"], runtime["default_runtime_name"]) == ("/data/containerd", "nvidia")
    assert runtime["runtimes"]["nvidia"]["options"] == {"BinaryName": "/usr/bin/nvidia", "SystemdCgroup": True}
    assert (images["max_concurrent_downloads"], images["discard_unpacked_layers"]) == (7, True)
    assert images["registry"]["config_path"] == "/etc/containerd/certs.d"
    assert images["registry"]["configs"]["registry-1.docker.io"]["auth"]["auth"] == LOGIN


@pytest.mark.parametrize("way", ["direct", "as a mirror", "after a mirror", "without CA", "without login"])
def test_a_pull_needs_the_ca_and_the_login(
    containerd: Containerd, registry: RunningRegistry, way: str, tmp_path: Path
) -> None:
    server = f"{NAME}:{registry.port}"
    ca = {} if way == "without CA" else {"ca": str(registry.ca)}
    login = {} if way == "without login" else {"username": USERNAME, "password": PASSWORD}
    mirrors = {"unknown.test": [f"https://{server}"]}
    if way == "after a mirror":
        mirrors[server] = ["https://unknown.test"]
    command = containerd.command(tmp_path, registries={server: ca | login}, registry_mirrors=mirrors)
    source = "unknown.test" if way == "as a mirror" else server

    error = pull(command, f"{source}/{REPOSITORY}:1", tmp_path / "log")

    if not ca:
        assert "unknown authority" in error
    elif not login:
        assert "authoriz" in error
    else:
        assert error == ""
    log = (tmp_path / "log").read_text()
    assert MARKER not in log
    assert LOGIN not in log


@pytest.mark.parametrize(("password", "status"), [(PASSWORD, 200), ("wrong", 401)], ids=["right", "wrong"])
def test_preflight_uses_the_ca_and_the_login(
    registry: RunningRegistry, password: str, status: int, tmp_path: Path
) -> None:
    server = f"127.0.0.1:{registry.port}"
    access = {"ca": str(registry.ca), "username": USERNAME, "password": password}
    cluster = cluster_with(tmp_path, pools={"gpu": {"registries": {server: access}}})
    request = probe.request(cluster, cluster.standby[0], "workers", b"", [], None, [])
    assert services.pull(f"{server}/{REPOSITORY}:1", {}, {}, request["registries"])["status"] == status
