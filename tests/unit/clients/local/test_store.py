"""Binaries are used only when they are what the manifest says, wherever they come from."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING

import pytest

from scaler.clients.local import store
from scaler.clients.local.store import Binary, Store, read_manifest
from scaler.errors import InputError, IntegrityError, UnreachableError
from tests.messages import naming
from tests.unit.examples import settings
from tests.unit.releases import archive, serve, stand_in

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_httpserver import HTTPServer

KUBELET = Binary("kubernetes", "1.20.2", "amd64", "kubelet")
CONTENT = b"the kubelet" * 1000
DIGEST = hashlib.sha256(CONTENT).hexdigest()


@pytest.fixture(autouse=True)
def _quick(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(store.CACHE_VARIABLE, str(tmp_path / "cache"))
    monkeypatch.setattr("scaler.clients.local.releases.PAUSES", (0, 0, 0))


def opened(tmp_path: Path, binaries: str, digest: str = DIGEST) -> Store:
    manifest = tmp_path / "binaries.sha256"
    manifest.write_text(f"# pinned\n\n{digest}  {KUBELET.path}\n")
    return Store(settings(binaries=binaries, binaries_manifest=manifest))


def fill(tmp_path: Path, content: bytes) -> str:
    path = tmp_path / "store" / KUBELET.path
    path.parent.mkdir(parents=True)
    path.write_bytes(content)
    return str(tmp_path / "store")


def test_a_binary_with_the_right_digest_is_returned(tmp_path: Path) -> None:
    place = fill(tmp_path, CONTENT)
    assert opened(tmp_path, place).path(KUBELET).read_bytes() == CONTENT


@pytest.mark.parametrize("content", [CONTENT[:-1], CONTENT[:-1] + b"X", b"", b"<html>404</html>"])
def test_a_binary_that_is_wrong_is_refused(tmp_path: Path, content: bytes) -> None:
    place = fill(tmp_path, content)
    with pytest.raises(IntegrityError, match=r"kubelet .*SHA-256 \w{64}, expected"):
        opened(tmp_path, place).path(KUBELET)


def test_a_binary_without_a_digest_is_refused(tmp_path: Path) -> None:
    other = Binary("kubernetes", "1.20.3", "amd64", "kubelet")
    with pytest.raises(IntegrityError, match=r"no digest .*kubernetes/v1\.20\.3/linux-amd64/kubelet"):
        opened(tmp_path, fill(tmp_path, CONTENT)).path(other)


def test_a_missing_binary_is_refused(tmp_path: Path) -> None:
    with pytest.raises(InputError, match="does not exist"):
        opened(tmp_path, str(tmp_path / "empty")).path(KUBELET)


def cached(tmp_path: Path) -> list[str]:
    return [str(path.name) for path in (tmp_path / "cache").rglob("*") if path.is_file()]


def test_a_mirror_is_fetched_once_and_verified(tmp_path: Path, httpserver: HTTPServer) -> None:
    httpserver.expect_ordered_request("/release/v1.20.2/bin/linux/amd64/kubelet").respond_with_data(CONTENT)
    assert opened(tmp_path, httpserver.url_for("/release")).path(KUBELET).read_bytes() == CONTENT
    assert opened(tmp_path, httpserver.url_for("/release")).path(KUBELET).read_bytes() == CONTENT
    httpserver.check_assertions()


@pytest.mark.parametrize("content", [CONTENT[:-1], b"<html>login</html>"])
def test_wrong_bytes_from_a_mirror_leave_no_file(tmp_path: Path, httpserver: HTTPServer, content: bytes) -> None:
    httpserver.expect_request("/v1.20.2/bin/linux/amd64/kubelet").respond_with_data(content)
    with pytest.raises(IntegrityError, match="has SHA-256"):
        opened(tmp_path, httpserver.url_for("/")).path(KUBELET)
    assert cached(tmp_path) == []


def test_a_file_that_the_mirror_lacks_is_reported_with_the_status(tmp_path: Path, httpserver: HTTPServer) -> None:
    httpserver.expect_request("/v1.20.2/bin/linux/amd64/kubelet").respond_with_data("no", status=404)
    with pytest.raises(InputError, match="HTTP status 404"):
        opened(tmp_path, httpserver.url_for("/")).path(KUBELET)
    assert cached(tmp_path) == []


def test_a_failing_mirror_is_retried_until_it_answers(tmp_path: Path, httpserver: HTTPServer) -> None:
    address = "/v1.20.2/bin/linux/amd64/kubelet"
    for _ in range(2):
        httpserver.expect_ordered_request(address).respond_with_data("busy", status=503)
    httpserver.expect_ordered_request(address).respond_with_data(CONTENT)
    assert opened(tmp_path, httpserver.url_for("/")).path(KUBELET).read_bytes() == CONTENT
    httpserver.check_assertions()


def test_a_mirror_that_keeps_failing_is_unreachable(tmp_path: Path, httpserver: HTTPServer) -> None:
    httpserver.expect_request("/v1.20.2/bin/linux/amd64/kubelet").respond_with_data("no", status=500)
    with pytest.raises(UnreachableError, match="HTTP status 500"):
        opened(tmp_path, httpserver.url_for("/")).path(KUBELET)
    assert cached(tmp_path) == []


def test_what_comes_from_a_mirror_can_be_run(tmp_path: Path, httpserver: HTTPServer) -> None:
    httpserver.expect_request("/v1.20.2/bin/linux/amd64/kubelet").respond_with_data(CONTENT)
    assert opened(tmp_path, httpserver.url_for("/")).path(KUBELET).stat().st_mode & 0o777 == 0o755


def test_a_mirror_that_does_not_answer_is_retried_and_then_reported(tmp_path: Path) -> None:
    with pytest.raises(UnreachableError, match=r"127\.0\.0\.1:1/"):
        opened(tmp_path, "http://127.0.0.1:1").path(KUBELET)
    assert cached(tmp_path) == []


@pytest.mark.parametrize("line", ["abc  kubelet", DIGEST, f"{DIGEST},kubelet"])
def test_a_malformed_line_of_the_manifest_is_reported_with_its_number(tmp_path: Path, line: str) -> None:
    path = tmp_path / "manifest"
    path.write_text(f"# head\n{line}\n")
    with pytest.raises(InputError, match="manifest:2: not '<sha256>  <path>'"):
        read_manifest(path)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
@pytest.mark.parametrize("line", [f"{DIGEST.upper()} *{KUBELET.path}", f"{DIGEST}\t{KUBELET.path} "])
def test_a_manifest_is_read_as_programs_on_windows_write_it(tmp_path: Path, line: str, encoding: str) -> None:
    path = tmp_path / "manifest"
    path.write_bytes(f"{line}\r\n".encode(encoding))
    assert read_manifest(path) == {KUBELET.path: DIGEST}


def test_a_missing_manifest_is_reported(tmp_path: Path) -> None:
    with pytest.raises(InputError, match=r"none: .*No such file"):
        read_manifest(tmp_path / "none")


WINDOWS_PATH = KUBELET.path.replace("/", "\\")


@pytest.mark.parametrize(
    "line",
    [
        f"{DIGEST}  ./{KUBELET.path}",
        f"{DIGEST} *./{KUBELET.path}",
        f"{DIGEST}  /srv/my store/{KUBELET.path}",
        f"{DIGEST.upper()}\t.\\{WINDOWS_PATH}",
        f"\\{DIGEST}  {WINDOWS_PATH}".replace("\\k", "\\\\k"),
        f"SHA256 (./{KUBELET.path}) = {DIGEST}",
        f"SHA2-256({KUBELET.path})= {DIGEST}",
        f"  # twice\r\n{DIGEST}  {KUBELET.path}\r\n{DIGEST}  ./{KUBELET.path}",
        f"{DIGEST}  {KUBELET.path}\n{'0' * 64}  old/{KUBELET.path}",
    ],
)
def test_a_manifest_is_read_as_checksum_programs_write_it(tmp_path: Path, line: str) -> None:
    (tmp_path / "sums").write_text(f"{line}\n")
    assert read_manifest(tmp_path / "sums") == {KUBELET.path: DIGEST}


def test_two_digests_of_one_file_are_refused(tmp_path: Path) -> None:
    (tmp_path / "sums").write_text(f"{DIGEST}  {KUBELET.path}\n{'0' * 64}  ./{KUBELET.path}\n")
    with pytest.raises(InputError, match=f"sums:2: {KUBELET.path} .*twice"):
        read_manifest(tmp_path / "sums")


def test_the_progress_has_one_line_for_all_binaries_and_one_for_each_download(
    tmp_path: Path, httpserver: HTTPServer
) -> None:
    proxy = KUBELET._replace(name="kube-proxy")
    binaries, lines = opened(tmp_path, httpserver.url_for("")), list[str]()
    store.add_digests(tmp_path / "binaries.sha256", {proxy.path: DIGEST})
    httpserver.expect_request(f"/{proxy.release_path}").respond_with_data(CONTENT)
    fill(tmp_path / "cache", CONTENT)
    binaries.verify([KUBELET, proxy, KUBELET], lines.append)
    assert lines == [naming("2 binaries"), naming("downloading", proxy.path)]


ETCD = Binary("etcd", "3.6.17", "amd64", "etcd")


@pytest.fixture
def sites(httpserver: HTTPServer, monkeypatch: pytest.MonkeyPatch) -> HTTPServer:
    """The release of etcd. A request that ignores the mirror stays on this machine."""
    monkeypatch.setenv("https_proxy", httpserver.url_for(""))
    folder = "/etcd-io/etcd/releases/download/v3.6.17"
    serve(httpserver, f"{folder}/etcd-v3.6.17-linux-amd64.tar.gz", archive("etcd", "etcdctl"), f"{folder}/SHA256SUMS")
    return stand_in(httpserver, monkeypatch)


def pinned(tmp_path: Path, binaries: str = "https://dl.k8s.io/release/", **contents: bytes) -> Store:
    """Return a store whose manifest has these files of etcd."""
    found = opened(tmp_path, binaries)
    digests = {ETCD._replace(name=name).path: hashlib.sha256(data).hexdigest() for name, data in contents.items()}
    store.add_digests(tmp_path / "binaries.sha256", digests)
    return found


@pytest.mark.usefixtures("sites")
def test_a_release_that_differs_from_the_manifest_leaves_no_file(tmp_path: Path) -> None:
    with pytest.raises(IntegrityError) as refused:
        pinned(tmp_path, etcd=b"built here").path(ETCD)
    assert refused.value.message == naming(ETCD.path, hashlib.sha256(b"built here").hexdigest())
    assert cached(tmp_path) == []


@pytest.mark.usefixtures("sites")
def test_own_files_in_the_manifest_do_not_stop_the_download_of_a_published_one(tmp_path: Path) -> None:
    path = pinned(tmp_path, etcd=b"etcd", etcdctl=b"built here", benchmark=b"built here").path(ETCD)
    assert (path.read_bytes(), list(path.parent.iterdir())) == (b"etcd", [path])


@pytest.mark.parametrize("binary", [ETCD, KUBELET])
def test_offline_no_release_is_requested(
    tmp_path: Path, sites: HTTPServer, monkeypatch: pytest.MonkeyPatch, binary: Binary
) -> None:
    monkeypatch.setenv("SCALER_OFFLINE", "1")
    with pytest.raises(InputError, match="SCALER_OFFLINE") as refused:
        pinned(tmp_path, etcd=b"etcd").path(binary)
    assert refused.value.hint == naming("copy", tmp_path / "cache" / "store" / binary.path)
    assert not sites.log


def test_an_own_mirror_is_the_only_source(tmp_path: Path, sites: HTTPServer) -> None:
    sites.expect_request(f"/own/{ETCD.path}").respond_with_data("no", status=404)
    with pytest.raises(InputError, match="HTTP status 404") as refused:
        pinned(tmp_path, sites.url_for("/own"), etcd=b"etcd").path(ETCD)
    assert refused.value.hint == naming("copy", tmp_path / "cache" / "store" / ETCD.path)
    assert len(sites.log) == 1
