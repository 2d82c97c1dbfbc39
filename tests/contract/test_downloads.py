"""The first run with internet access: a bare environment, an empty cache, and the publishers' sites on loopback."""

from __future__ import annotations

import hashlib
import os
import subprocess
import sys
import sysconfig
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from scaler.clients.local.store import read_manifest
from scaler.lab.components import CNI, CONTAINERD, KUBERNETES, store
from scaler.lab.leaf import publish
from tests.unit.releases import archive, serve

if TYPE_CHECKING:
    from pytest_httpserver import HTTPServer

VERSIONS = {"kubernetes": "1.34.4", "etcd": "3.6.17", "containerd": "2.1.9", "runc": "1.3.7", "cni-plugins": "1.9.1"}
PLUGINS = [name for names in CNI.values() for name in names]
IN_PLUGINS = [f"./{name}" for name in ("LICENSE", "dhcp", *PLUGINS)]
IN_CONTAINERD = [f"bin/{name}" for name in ("containerd-stress", *CONTAINERD)]
IN_ETCD = ["README.md", "Documentation/README.md", "etcd", "etcdctl", "etcdutl"]
SIGNED = "-----BEGIN PGP SIGNED MESSAGE-----\nHash: SHA256\n\n{}-----BEGIN PGP SIGNATURE-----\n"
SCALER = str(Path(sysconfig.get_path("scripts"), "scaler"))
# What the plan of a change does before it sends binaries to hosts.
VERIFY = """
from scaler.session.session import read_cluster
from scaler.clients.local.store import Store
from scaler.install.binaries import needed_binaries
cluster = read_cluster("prod")
Store(cluster.settings).verify(needed_binaries(cluster), print)
"""
FILL = f"""
from scaler.clients.local.places import cache_dir
from scaler.lab.components.store import fill
fill(cache_dir() / "store", {VERSIONS | {"coredns": "1.14.7"}}, progress=print)
"""


@pytest.fixture
def sites(httpserver: HTTPServer) -> HTTPServer:
    """Kubernetes' site and GitHub. The content of each program ends with its name."""
    for arch in store.ARCHITECTURES:
        for name in KUBERNETES:
            path = f"/kubernetes/v1.34.4/bin/linux/{arch}/{name}"
            serve(httpserver, path, name.encode(), f"{path}.sha256", named=False)
        for project, version, file, suffix, members in (
            ("containerd/containerd", "2.1.9", "containerd-{}-linux-{}.tar.gz", ".sha256sum", IN_CONTAINERD),
            ("containerd/containerd", "2.1.9", "containerd-static-{}-linux-{}.tar.gz", ".sha256sum", IN_CONTAINERD),
            ("containernetworking/plugins", "1.9.1", "cni-plugins-linux-{1}-v{0}.tgz", ".sha256", IN_PLUGINS),
            ("coredns/coredns", "1.14.7", "coredns_{}_linux_{}.tgz", ".sha256", ["coredns"]),
        ):
            path = f"/github/{project}/releases/download/v{version}/{file.format(version, arch)}"
            serve(httpserver, path, archive(*members), path + suffix)
    folders = [f"etcd-v3.6.17-linux-{arch}" for arch in store.ARCHITECTURES]
    etcd = {f"{folder}.tar.gz": archive(*(f"{folder}/{name}" for name in IN_ETCD)) for folder in folders}
    runc = {f"runc.{arch}": f"{arch}/runc".encode() for arch in store.ARCHITECTURES}
    for folder, files, sums, text in (
        ("/github/etcd-io/etcd/releases/download/v3.6.17", etcd, "SHA256SUMS", "{}"),
        ("/github/opencontainers/runc/releases/download/v1.3.7", runc, "runc.sha256sum", SIGNED),
    ):
        for name, data in files.items():
            # GitHub redirects each download to its storage.
            httpserver.expect_request(f"{folder}/{name}").respond_with_data("", 302, {"Location": f"/assets/{name}"})
            httpserver.expect_request(f"/assets/{name}").respond_with_data(data)
        lines = "".join(f"{hashlib.sha256(data).hexdigest()}  {name}\n" for name, data in files.items())
        httpserver.expect_request(f"{folder}/{sums}").respond_with_data(text.format(lines))
    return httpserver


def run_python(sites: HTTPServer, cache: Path, *arguments: str) -> None:
    environment = {
        "HOME": str(cache.parent),
        "PATH": os.defpath,
        "PYTHONPATH": str(Path(__file__).parents[2]),
        "SCALER_CACHE_DIR": str(cache),
        "SCALER_KUBERNETES_MIRROR": sites.url_for("/kubernetes"),
        "SCALER_GITHUB_MIRROR": sites.url_for("/github"),
        "https_proxy": sites.url_for(""),  # a request that ignores the mirrors stays on this machine
    }
    done = subprocess.run(
        [sys.executable, *arguments], cwd=cache.parent, env=environment, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr


def programs(cache: Path) -> set[str]:
    """Return the paths of the executable files in the store that have the published content."""
    return {
        str(path.relative_to(cache / "store"))
        for path in cache.glob("store/*/*/*/*")
        if path.stat().st_mode & 0o777 == 0o755 and path.read_bytes().endswith(path.name.encode())
    }


@pytest.mark.long
@pytest.mark.parametrize("variables", [(), ("kubernetes_arch=arm64", "containerd_static=true")], ids=["usual", "arm64"])
def test_a_new_inventory_gets_its_digests_and_a_second_machine_its_binaries(
    sites: HTTPServer, tmp_path: Path, variables: tuple[str, ...]
) -> None:
    first, second = tmp_path / "first", tmp_path / "second"
    versions = [f"{name.replace('-', '_')}_version={version}" for name, version in VERSIONS.items()]
    options = [f"--set={each}" for each in (*versions, *variables)]
    master = ("--masters=m1=127.0.0.1", "--node-ip=m1=192.0.2.11")
    run_python(sites, first, SCALER, "inventory", "new", "prod", *master, *options)
    run_python(sites, first, SCALER, "inventory", "digests", "--cluster=prod", "--yes")
    manifest = read_manifest(tmp_path / "inventories" / "prod" / "binaries.sha256")
    assert {"kubelet", "etcdutl", "ctr", "runc", "bridge"} <= {Path(path).name for path in manifest}
    assert programs(first) == {path for path in manifest if not path.startswith("kubernetes/")}

    sites.clear_log()
    run_python(sites, second, "-c", VERIFY)
    assert programs(second) == set(manifest)
    requested = [request.path for request, _ in sites.log]
    assert len(requested) == len(set(requested))


@pytest.mark.long
def test_the_lab_fills_its_store_from_the_releases(sites: HTTPServer, tmp_path: Path) -> None:
    cache = tmp_path / "cache"
    # These images are made from Debian's packages, not from a release.
    with publish(cache / "store" / "images" / store.IMAGES_VERSION / f"linux-{store.architecture_here()}") as leaf:
        for name in store.IMAGES:
            (leaf / name).touch()
    run_python(sites, cache, "-c", FILL)
    expected = {*KUBERNETES, *CONTAINERD, *PLUGINS, "etcd", "etcdctl", "etcdutl", "runc", "coredns"}
    assert {Path(path).name for path in programs(cache)} == expected
