"""Real versions of containerd read the rendered files, and pull from a real registry on loopback."""

from __future__ import annotations

import json
import os
import subprocess
import tomllib
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any, NamedTuple

import grpc
import pytest

from scaler.clients.local.places import cache_dir
from scaler.clients.local.process import run
from scaler.clients.ssh import host_script
from scaler.host.common import Process
from scaler.host.read import adopt, services
from scaler.lab.components.store import architecture_here
from scaler.lab.images import TarEntry, docker_archive
from scaler.lab.tools import within
from scaler.model.facts import ContainerdFacts
from scaler.preflight import HostFinding, containerd_data, examine, probe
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
from tests.unit.examples import N1, cluster, settings
from tests.unit.host.sandbox import Sandbox
from tests.unit.install.reference.workers import model_of, worker
from tests.unit.preflight.subjects import subject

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


UNIT = "/etc/systemd/system/containerd.service"
FROM_STORE = cluster(settings=settings(runtime_source="store", containerd_version="1.7.24", runc_version="1.2.4"))


class Host(Sandbox):
    """A host whose unit starts containerd with its own file; its root has an image."""

    def __init__(self, root: Path, program: Path) -> None:
        super().__init__(root)
        self.data, self.program = str(root / "data"), program
        self.write("data/io.containerd.content.v1.content/blobs/sha256/0")

    def configure(self, text: str, flags: str = "") -> None:
        config = self.write("config.toml", text)
        (self.root / "bin/containerd").unlink(missing_ok=True)
        (self.root / "bin/containerd").symlink_to(self.program)
        self.stand_in("systemctl", f"*) echo 'ExecStart={{ argv[]=containerd -c {config} {flags} ; pid=0 }}';;")

    def refusals(self, config: dict[str, Any] | None = None, **changes: Any) -> list[HostFinding]:
        host = N1.model_copy(update={"variables": {"containerd_config": config or {}}})
        request = containerd_data.request(host.variables, changes.get("model"))
        found = host_script.read(self.ssh, host, "node.containerd.read", request, ContainerdFacts, failed="failed")
        findings = examine(subject(host=host, containerd_in_place=found, **{"cluster": FROM_STORE, **changes}))
        return [each for each in findings if each.check == "containerd"]

    def follow(self) -> dict[str, Any]:
        """Return the setting that the only refusal names."""
        (refusal,) = self.refusals()
        return dict(json.loads(refusal.fix.partition("containerd_config: ")[2]))


@pytest.fixture
def host(tmp_path: Path, containerd: Containerd) -> Host:
    return Host(tmp_path, containerd.program)


@pytest.mark.parametrize("way", ["file", "import", "flag"])
def test_another_root_is_refused_until_the_inventory_has_it(host: Host, way: str) -> None:
    root = f'root = "{host.data}"'
    host.write("site/root.toml", f"version = 2\n{root}")
    text = {"file": root, "import": f'imports = ["{host.root}/site/*.toml"]', "flag": ""}[way]
    host.configure(f"version = 2\n{text}", f"--root={host.data}" * (way == "flag"))
    assert "containerd_config.root" in host.refusals()[0].fix
    assert host.refusals(host.follow()) == []
    assert host.refusals({"imports": [f"{host.root}/site/*.toml"]}) == []
    assert host.refusals(receipt={"node": "n1", "ca": "digest"}) == []


def test_a_link_to_the_root_and_an_unused_containerd_pass(host: Host) -> None:
    host.configure(f'version = 2\nroot = "{host.data}"')
    (host.root / "link").symlink_to(host.data)
    assert host.refusals({"root": f"{host.root}/link"}) == []
    host.configure(f'version = 2\nroot = "{host.root}/empty"')
    assert host.refusals() == []


def test_the_flags_of_the_distributions_unit_stay(host: Host) -> None:
    host.configure("version = 2", f"--root {host.data}")
    assert host.refusals(cluster=cluster(settings=settings(runtime_source="distribution"))) == []


@pytest.mark.parametrize(
    ("text", "setting"),
    [
        ('[plugins."io.containerd.grpc.v1.cri".containerd]\nsnapshotter = "zfs"', "snapshotter"),
        ('[plugins."io.containerd.snapshotter.v1.native"]\nroot_path = "/srv/snapshots"', "root_path"),
    ],
)
def test_a_snapshotter_is_refused_until_the_inventory_has_it(host: Host, text: str, setting: str) -> None:
    host.configure(f'version = 2\nroot = "{host.data}"\n{text}')
    (refusal,) = host.refusals({"root": host.data})
    assert f"{setting} would change" in refusal.message
    assert host.refusals({"root": host.data} | json.loads(refusal.fix.partition("containerd_config: ")[2])) == []


def test_another_state_is_refused_only_while_a_container_runs(host: Host) -> None:
    host.configure(f'version = 2\nroot = "{host.data}"\nstate = "{host.root}/state"')
    assert host.refusals({"root": host.data}) == []
    host.write("state/io.containerd.runtime.v2.task/default/web/config.json")
    assert "state would change" in host.refusals({"root": host.data})[0].message


def test_another_socket_is_refused_while_a_container_runs(host: Host) -> None:
    host.configure(
        f'version = 2\nroot = "{host.data}"\nstate = "{host.root}/state"\n[grpc]\naddress = "/run/site.sock"'
    )
    host.write("state/io.containerd.runtime.v2.task/default/web/config.json")
    assert "grpc.address would change from /run/site.sock" in host.refusals({"root": host.data})[1].message


def test_on_an_adopted_cluster_the_root_is_that_of_the_worker_model(host: Host) -> None:
    host.configure(f'version = 2\nroot = "{host.data}"')

    def refusals(config: str, flags: str = "") -> list[HostFinding]:
        texts = {UNIT: f"[Service]\nExecStart=/opt/containerd {flags}", "/etc/containerd/config.toml": config}
        return host.refusals(model=model_of(worker(1)).model_copy(update={"texts": texts}))

    assert f"root would change from {host.data} to /var/lib/containerd" in refusals("version = 2")[0].message
    assert refusals(f'root = "{host.data}"') == refusals("", f"--root {host.data}") == []
