"""Which versions a lab runs, and that each component comes from the first source that has it."""

from __future__ import annotations

import re
import shutil
import socket
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.local import releases
from scaler.errors import InputError, IntegrityError, LabError
from scaler.lab import components
from scaler.lab.components import COMPONENTS, go_modules, store
from scaler.lab.components.versions import choose, table
from scaler.lab.leaf import publish
from scaler.model.versions import LAST, release
from tests.messages import naming
from tests.unit.releases import archive, serve, stand_in

if TYPE_CHECKING:
    from pytest_httpserver import HTTPServer

pytestmark = pytest.mark.system

BY_NAME = {component.name: component for component in COMPONENTS}
needs_dpkg = pytest.mark.skipif(shutil.which("dpkg") is None, reason="the lab's hosts are Debian's")


def test_the_newest_minor_that_scaler_knows_is_what_a_lab_runs() -> None:
    assert choose({})["kubernetes"].startswith(".".join(map(str, LAST)) + ".")


@pytest.mark.parametrize(
    ("requested", "chosen"),
    [
        ({"kubernetes": "1.34"}, {"kubernetes": "1.34.4", "etcd": "3.6.17", "containerd": "2.1.9", "runc": "1.3.7"}),
        ({"kubernetes": "v1.30.4", "etcd": "3.6"}, {"kubernetes": "1.30.4", "etcd": "3.6.17", "containerd": "1.7.36"}),
        ({"kubernetes": "1.34", "containerd": "1.7.2"}, {"containerd": "1.7.2", "runc": "1.3.7"}),
    ],
)
def test_components_match_kubernetes_unless_others_are_requested(
    requested: dict[str, str], chosen: dict[str, str]
) -> None:
    assert chosen.items() <= choose(requested).items()


@pytest.mark.parametrize("requested", [{"kubernetes": "1.20"}, {"kubernetes": "1.34", "containerd": "distribution"}])
def test_a_runtime_of_the_hosts_image_is_not_in_the_store(requested: dict[str, str]) -> None:
    assert set(choose(requested)) == {"kubernetes", "etcd", "coredns"}


@pytest.mark.parametrize(
    ("requested", "message"),
    [
        ({"kubernetes": "1.19"}, "unknown kubernetes release 1.19"),
        ({"kubernetes": "latest"}, "unknown kubernetes release latest"),
        ({"docker": "27"}, "unknown component docker"),
    ],
)
def test_an_unknown_component_or_release_is_refused(requested: dict[str, str], message: str) -> None:
    with pytest.raises(InputError, match=message):
        choose(requested)


def test_the_releases_in_the_table_are_compatible() -> None:
    for kubernetes in table().newest["kubernetes"]:
        assert choose({"kubernetes": kubernetes})["etcd"]


@pytest.fixture
def mirror(httpserver: HTTPServer, monkeypatch: pytest.MonkeyPatch) -> HTTPServer:
    return stand_in(httpserver, monkeypatch)


def unknown(*_: Any, **__: Any) -> None:
    raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")


def fetch(name: str, version: str, into: Path) -> list[str]:
    releases.fetch(name, version, "amd64", BY_NAME[name].files(version), into, progress=lambda _: None)
    return sorted(path.name for path in into.iterdir() if path.stat().st_mode & 0o777 == 0o755)


def test_kubernetes_is_published_file_by_file(mirror: HTTPServer, tmp_path: Path) -> None:
    for name in components.KUBERNETES:
        path = f"/v1.37.3/bin/linux/amd64/{name}"
        serve(mirror, path, name.encode(), f"{path}.sha256", named=False)
    assert fetch("kubernetes", "1.37.3", tmp_path) == sorted(components.KUBERNETES)


def test_an_archive_gives_the_programs_that_the_lab_needs(mirror: HTTPServer, tmp_path: Path) -> None:
    folder = "/etcd-io/etcd/releases/download/v3.7.4"
    members = [f"etcd-v3.7.4-linux-amd64/{name}" for name in ("README.md", "etcd", "etcdctl", "etcdutl")]
    serve(mirror, f"{folder}/etcd-v3.7.4-linux-amd64.tar.gz", archive(*members), f"{folder}/SHA256SUMS")
    assert fetch("etcd", "3.7.4", tmp_path) == ["etcd", "etcdctl", "etcdutl"]


def test_a_program_that_is_published_alone_gets_its_own_name(mirror: HTTPServer, tmp_path: Path) -> None:
    folder = "/opencontainers/runc/releases/download/v1.4.4"
    serve(mirror, f"{folder}/runc.amd64", b"runc", f"{folder}/runc.sha256sum")
    assert fetch("runc", "1.4.4", tmp_path) == ["runc"]


def test_a_download_that_is_not_what_was_published_is_no_reason_to_try_elsewhere(
    mirror: HTTPServer, tmp_path: Path
) -> None:
    folder = "/opencontainers/runc/releases/download/v1.4.4"
    mirror.expect_request(f"{folder}/runc.amd64").respond_with_data(b"another")
    mirror.expect_request(f"{folder}/runc.sha256sum").respond_with_data("0" * 64 + " *runc.amd64\n")
    with pytest.raises(IntegrityError, match="has SHA-256"):
        store._fill(BY_NAME["runc"], "1.4.4", "amd64", tmp_path, tmp_path / "leaf", lambda _: None)


@pytest.mark.parametrize("why", ["no such release", "the name does not resolve", "offline"])
def test_where_a_project_is_not_reached_the_next_source_is_tried(
    mirror: HTTPServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, why: str
) -> None:
    del mirror
    if why == "offline":
        monkeypatch.setenv(releases.OFFLINE, "1")
    if why == "the name does not resolve":
        monkeypatch.setenv("SCALER_GITHUB_MIRROR", "http://no-such-host.invalid")
        monkeypatch.setattr(socket, "getaddrinfo", unknown)
    message: list[str] = []
    monkeypatch.setattr(go_modules, "build", lambda *_, **__: message.append("built"))
    store._fill(BY_NAME["runc"], "1.4.4", "amd64", tmp_path, tmp_path, message.append)
    assert message[-1] == "built"


def test_a_component_without_a_source_is_reported_with_all_reasons(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(releases.OFFLINE, "1")
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(LabError, match=r"runc 1\.4\.4") as failed:
        store._fill(BY_NAME["runc"], "1.4.4", "amd64", tmp_path, tmp_path, lambda _: None)
    assert failed.value.message == naming(releases.OFFLINE)
    assert failed.value.message == naming("no Go")


@needs_dpkg
def test_a_full_store_is_left_alone(tmp_path: Path) -> None:
    wanted, architecture = choose({}), store.architecture_here()
    for name, version in {**{k: f"v{v}" for k, v in wanted.items()}, "images": store.IMAGES_VERSION}.items():
        files = BY_NAME[name].files(version) if name in BY_NAME else store.IMAGES
        with publish(tmp_path / "store" / name / version / f"linux-{architecture}") as leaf:
            for file in files:
                (leaf / file).touch()
    store.fill(tmp_path / "store", wanted, progress=lambda line: pytest.fail(f"nothing was to be done, yet: {line}"))
    assert [path.name for path in tmp_path.iterdir()] == ["store"]


def test_the_reference_names_the_versions_that_a_lab_takes() -> None:
    text = (Path(__file__).parents[4] / "docs" / "reference" / "inventory.md").read_text()
    rows = re.findall(r"^\| (\d[\d.]+) \| (.*) \|$", text, re.MULTILINE)
    assert [release(kubernetes) for kubernetes, _ in rows] == ["1.37", "1.34", "1.30", "1.20"]
    for kubernetes, others in rows:
        chosen = choose({"kubernetes": release(kubernetes)})
        assert chosen.pop("kubernetes") == kubernetes
        assert set(chosen.values()) <= set(others.split(" | "))


ETCD = archive("etcd", "etcdctl", "etcdutl")
BAD_ARCHIVES = {
    "empty": b"",
    "a web page": b"<html>log in</html>",
    "truncated": ETCD[:-40],
    "corrupt": ETCD[:10] + b"\xff" * 100,
    "a program is missing": archive("etcd", "etcdctl"),
}


@pytest.mark.parametrize("fault", BAD_ARCHIVES)
def test_after_a_bad_archive_the_next_source_gets_an_empty_directory(
    mirror: HTTPServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, fault: str
) -> None:
    folder = "/etcd-io/etcd/releases/download/v3.7.4"
    serve(mirror, f"{folder}/etcd-v3.7.4-linux-amd64.tar.gz", BAD_ARCHIVES[fault], f"{folder}/SHA256SUMS")
    monkeypatch.setattr(go_modules, "build", lambda *_, **__: (tmp_path / "built").touch())
    lines = list[str]()
    store._fill(BY_NAME["etcd"], "3.7.4", "amd64", tmp_path, tmp_path, lines.append)
    assert [path.name for path in tmp_path.iterdir()] == ["built"]
    assert lines[-1] == naming("not available", "etcd-v3.7.4-linux-amd64.tar.gz")
