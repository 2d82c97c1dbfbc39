"""Nodes pull from a registry with a login and its own CA, and a pool's node gets the pool's runtime settings."""

from __future__ import annotations

import base64
import gzip
import io
import json
import tarfile
import tomllib
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from scaler.lab.tools import within
from scaler.session.session import read_cluster
from tests.lab.judge import assert_cluster_works
from tests.lab.workloads import existing
from tests.messages import naming
from tests.servers.registry import IN_INVENTORY, LOGIN, MARKER, PASSWORD, REPOSITORY, USERNAME, debian_program, serving

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

PASSWORDS = "/etc/containerd/registry-passwords.toml"
POOL_FILE = "/etc/device/device.conf"
DEVICE = "example.com/device"


@pytest.fixture
def cleanup(cluster: Cluster) -> Iterator[ExitStack]:
    with ExitStack() as stack:
        # In reverse order; the master gets its settings back last.
        stack.callback(cluster.does, "apply")
        stack.callback(cluster.pristine)
        stack.callback(cluster.variables.write_text, cluster.variables.read_text())
        yield stack


def assert_no_password(text: str, where: object) -> None:
    # The first nine characters are whole groups in Base64.
    forms = (MARKER, LOGIN, base64.b64encode(MARKER[:9].encode()).decode())
    assert not [form for form in forms if form in text], where


def scaler(cluster: Cluster, *argv: str) -> str:
    """Run a command that must succeed without printing the password; return its output."""
    done = cluster.scaler(*argv, "--cluster", cluster.where.name)
    output = done.out + done.err
    assert done.status == 0, output
    assert_no_password(output, argv)
    return output


def copy_with_other_id(image: Path, copy: Path) -> Path:
    """Copy a docker-archive. A kubelet that has pulled an image no longer counts its other names as preloaded."""
    with tarfile.open(image) as source, tarfile.open(copy, "w") as target:
        files = {member.name: file.read() for member in source if (file := source.extractfile(member))}
        (manifest,) = json.loads(files["manifest.json"])
        files[manifest["Config"]] += b"\n"
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            target.addfile(member, io.BytesIO(content))
    return copy


def pull(cluster: Cluster, node: str, image: str) -> str:
    """Run a pod that pulls ``image`` on ``node``; return "Completed", or why the pull failed."""
    container = {"name": "main", "image": image, "imagePullPolicy": "Always", "command": ["true"]}
    spec = {"nodeName": node, "restartPolicy": "Never", "terminationGracePeriodSeconds": 1, "containers": [container]}

    def state() -> str:
        reason = cluster.kubectl("get", "pod/pull", "-o", "jsonpath={.status.containerStatuses[0].state.*.reason}")
        return reason.replace("ImagePullBackOff", "ErrImagePull")

    with existing(cluster, {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "pull"}, "spec": spec}):
        within(120, lambda: state() in {"Completed", "ErrImagePull"}, every=1)
        return state()


def join_with_late_device(cluster: Cluster, name: str) -> None:
    """Add a node of the pool, and report its device only once the join waits for it."""
    with cluster.start("add-node", name, "--cluster", cluster.where.name, "--yes", "--output", "jsonl") as join:
        assert join.stdout
        output = ""
        while f"0 of 2 {DEVICE}" not in output:
            line = join.stdout.readline()
            assert line, output
            output += line
        assert cluster.nodes()[name]["spec"]["unschedulable"]
        # The kubelet copies the capacity to the allocatable resources. Old versions of kubectl cannot patch a status.
        node = cluster.nodes()[name]
        node["status"]["capacity"][DEVICE] = "2"
        del node["metadata"]["resourceVersion"]
        cluster.kubectl("replace", "--raw", f"/api/v1/nodes/{name}/status", "-f", "-", stdin=json.dumps(node))
        output += join.stdout.read()
    assert join.returncode == 0, output
    assert_no_password(output, "add-node")
    assert not cluster.nodes()[name]["spec"].get("unschedulable")


def assert_no_stored_password(cluster: Cluster) -> None:
    for path in filter(Path.is_file, cluster.state.rglob("*")):
        assert_no_password(path.read_text(errors="replace"), path)
    secrets = cluster.kubectl("-n", "kube-system", "get", "secrets", "--selector=scaler.dev/journal", "-o", "json")
    journals = [secret["data"]["journal.jsonl.gz"] for secret in json.loads(secrets)["items"]]
    assert journals
    for journal in journals:
        assert_no_password(gzip.decompress(base64.b64decode(journal)).decode(), "a shared journal")
    assert_no_password(secrets + cluster.kubectl("get", "nodes,events,configmaps", "-A", "-o", "json"), "the API")
    for name in ("m1", "n1", "n2"):
        assert_no_password(cluster.hosts[name].exec(["journalctl", "--all", "--no-pager"]).out, f"the log of {name}")


def files_with_password(cluster: Cluster, name: str) -> list[str]:
    search = ["grep", "-rlsF", "-D", "skip", "-f", "-", "/etc", "/var/lib/scaler", "/run/scaler", "/root"]
    return cluster.hosts[name].exec(search, stdin=f"{MARKER}\n{LOGIN}\n", check=False).out.split()


def test_nodes_pull_with_a_login_and_a_ca(
    cluster: Cluster, cleanup: ExitStack, tmp_path: Path, cache: pytest.Cache
) -> None:
    cluster.have_workers("n1")
    settings = read_cluster(cluster.where.name).settings
    (busybox,) = [Path(settings.binaries, image) for image in settings.images if "busybox" in image]
    bridge = str(cluster.hosts["n1"].subnet[1])
    program = debian_program("docker-registry", cache.mkdir("debian"))
    archive = copy_with_other_id(busybox, tmp_path / "image.tar")
    registry = cleanup.enter_context(serving(program, tmp_path, bridge, archive, tokens=True))
    server = f"{bridge}:{registry.port}"
    image = f"{server}/{REPOSITORY}:1"
    assert pull(cluster, "n1", image) == "ErrImagePull"

    (tmp_path / "device.conf").write_text("slots = {{ 2 }}\n")
    runtimes = {
        "containerd": {"default_runtime_name": "second", "runtimes": {"second": {"options": {"NoNewKeyring": True}}}}
    }
    pool: dict[str, Any] = {
        "resources": {DEVICE: 2, "pods": 999},
        "containerd_config": {"plugins": {"io.containerd.grpc.v1.cri": runtimes}},
        "worker_files": {POOL_FILE: {"src": str(tmp_path / "device.conf"), "units": ["containerd.service"]}},
    }
    access = {"ca": str(registry.ca), "username": USERNAME, "password": PASSWORD}
    original = cluster.variables.read_text()
    added = f"registries: {json.dumps({server: access})}\npools: {json.dumps({'devices': pool})}\n"
    added = added.replace(json.dumps(PASSWORD), IN_INVENTORY)
    cluster.variables.write_text(f"{original}\n{added}pool_resources_seconds: 90\n")
    cluster.inventory.write_text(cluster.inventory.read_text().replace(" n2: {", " n2: {pool: devices, "))
    assert scaler(cluster, "apply", "--plan", "--output", "json") == naming(PASSWORDS)
    scaler(cluster, "apply", "--yes", "--verbose")
    assert pull(cluster, "n1", image) == "Completed"

    join_with_late_device(cluster, "n2")
    assert pull(cluster, "n2", image) == "Completed"
    assert cluster.hosts["n2"].exec(["cat", POOL_FILE]).out == "slots = {{ 2 }}\n"
    assert POOL_FILE not in cluster.tree("n1")
    for name, runtime in (("n1", "runc"), ("n2", "second")):
        plugins = tomllib.loads(cluster.hosts[name].exec(["containerd", "config", "dump"]).out)["plugins"]
        cri = plugins.get("io.containerd.cri.v1.runtime") or plugins["io.containerd.grpc.v1.cri"]
        assert cri["containerd"]["default_runtime_name"] == runtime
        assert files_with_password(cluster, name) == [PASSWORDS]
        assert cluster.hosts[name].exec(["stat", "-c", "%a %U", PASSWORDS]).out.strip() == "600 root"
    scaler(cluster, "apply", "--check")
    for command in (["inventory", "show"], ["status"], ["lint"]):
        done = cluster.scaler(*command, "--cluster", cluster.where.name, "--output", "json")
        assert json.loads(done.out)["data"]
        assert_no_password(done.out + done.err, command)

    scaler(cluster, "remove-node", "n1", "--yes")
    assert files_with_password(cluster, "n1") == []

    cluster.variables.write_text(f"{original}\npools: {{devices: {{}}}}\n")
    scaler(cluster, "apply", "--yes", "--verbose")
    for name in ("m1", "n2"):
        assert not {PASSWORDS, POOL_FILE, f"/etc/containerd/certs.d/{server}/ca.crt"} & cluster.tree(name).keys()
        assert files_with_password(cluster, name) == []
    assert pull(cluster, "n2", image) == "ErrImagePull"
    assert_no_stored_password(cluster)
    assert_cluster_works(cluster)
