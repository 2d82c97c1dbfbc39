"""Files reach new hosts from a worker, the mirror, each other or this machine; the hosts' real script runs."""

from __future__ import annotations

import gzip
import hashlib
import http.client
import json
import os
import random
import socket
import threading
from contextlib import closing
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.local.store import Binary, Store
from scaler.clients.ssh import host_script
from scaler.install.transfer import FAN_OUT, HostFile, Transfer
from tests.fakes.agents import Agents, on_loopback
from tests.fakes.context import settings
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.clients.ssh.stream import Stream

pytestmark = pytest.mark.system

WORKER = on_loopback("w1", 100)
CONTENTS = {name: random.Random(name).randbytes(size) for name, size in (("kubelet", 2_500_000), ("pause", 900))}  # noqa: S311
SIZE = sum(map(len, CONTENTS.values()))
SEND = "sent = os.sendfile(self.connection.fileno(), descriptor, offset, _PIECE)"
FAULTS = {
    "dies half-way": f"{SEND.replace('_PIECE', '500')}; os._exit(1)",
    "serves a wrong file": "sent = 0; self.wfile.write(bytes(os.fstat(descriptor).st_size))",
    "falls silent": "sent = 0; time.sleep(600)",
}


class Site:
    """This machine with its files, and the hosts."""

    def __init__(self, root: Path) -> None:
        self.root, self.ssh, self.said = root, Agents(root), list[str]()
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.port = free.getsockname()[1]
        self.files = [HostFile(hashlib.sha256(data).hexdigest(), root / name) for name, data in CONTENTS.items()]
        for file in self.files:
            file.path.write_bytes(CONTENTS[file.path.name])

    def install(self, host: str, **contents: bytes) -> None:
        """Give ``host`` files, and the receipt that lists them."""
        home = self.root / host
        (home / "records").mkdir(parents=True)
        for name, data in contents.items():
            (home / name).write_bytes(data)
        (home / "records" / "worker.json").write_text(json.dumps({"files": {str(home / n): None for n in contents}}))

    def transfer(self, count: int, *, worker: bool = False, **variables: Any) -> list[str]:
        own = settings(self.root, peer_transfer_port=self.port, **variables)
        self.last = Transfer(self.ssh, own, self.files, self.said.append)
        warnings = self.last.run([on_loopback(f"n{n}", n) for n in range(1, count + 1)], WORKER if worker else None)
        assert all(each.process and each.process.returncode is not None for each in self.ssh.streams)
        return list(map(str, warnings))

    @property
    def copies_sent(self) -> float:
        return round(self.last.sent.done / SIZE, 1)

    def arrived(self, host: str) -> list[bytes]:
        paths = (self.root / host).glob("sent/*/*")
        return sorted(gzip.decompress(each.read_bytes()) if each.suffix else each.read_bytes() for each in paths)

    def have_all(self, count: int) -> bool:
        return all(self.arrived(f"n{number}") == sorted(CONTENTS.values()) for number in range(1, count + 1))


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Site:
    monkeypatch.setenv("SCALER_CACHE_DIR", str(tmp_path / "cache"))
    monkeypatch.setattr("scaler.host.zstd.library", lambda: None)
    return Site(tmp_path)


@pytest.mark.long
def test_files_leave_this_machine_once_for_many_hosts(site: Site) -> None:
    count = 2 * FAN_OUT
    assert site.transfer(count) == []
    assert site.have_all(count)
    assert (site.copies_sent, site.last.downloaded.done) == (1, (count - 1) * site.last.sent.done)


@pytest.mark.long
def test_a_running_worker_serves_one_host_and_this_machine_sends_nothing(site: Site) -> None:
    site.install("w1", **CONTENTS)
    assert site.transfer(3, worker=True) == []
    assert site.have_all(3)
    assert (site.copies_sent, [each.name for each in site.ssh.streams].count("w1")) == (0, 1)
    assert not (site.root / "w1" / "sent").exists()


def test_only_the_file_of_which_the_worker_has_another_version_is_sent(site: Site) -> None:
    site.install("w1", kubelet=CONTENTS["kubelet"], pause=CONTENTS["pause"][::-1])
    assert site.transfer(2, worker=True) == []
    assert site.have_all(2)
    assert 0 < site.last.sent.done < 2 * len(CONTENTS["pause"])


def test_a_prefetched_host_serves_the_others_and_the_worker_is_not_contacted(site: Site) -> None:
    (site.root / "n2" / "cache").mkdir(parents=True)
    for file in site.files:
        (site.root / "n2" / "cache" / file.digest).write_bytes(file.path.read_bytes())
    assert site.transfer(2, worker=True) == []
    assert site.have_all(1)
    assert (site.copies_sent, site.arrived("n2")) == (0, [])
    assert "w1" not in [each.name for each in site.ssh.streams]


def test_files_that_have_arrived_are_not_sent_again(site: Site) -> None:
    site.transfer(2)
    site.transfer(2)
    assert (site.last.sent.done, site.last.downloaded.done) == (0, 0)


@pytest.mark.parametrize("fault", FAULTS)
def test_the_right_files_arrive_although_the_worker_fails(site: Site, fault: str) -> None:
    site.install("w1", **CONTENTS)
    site.ssh.replaced = {"w1": {SEND: FAULTS[fault]}}
    if fault == "falls silent":
        site.ssh.replaced |= {name: {"SOURCE_SECONDS = 5": "SOURCE_SECONDS = 2"} for name in ("n1", "n2")}
    assert site.transfer(2, worker=True) == [naming("w1", str(site.port), "peer_transfer: false")]
    assert site.have_all(2)
    assert site.copies_sent == 1


@pytest.mark.long
@pytest.mark.parametrize("fault", ["dies half-way", "serves a wrong file"])
def test_the_right_files_arrive_although_each_new_host_fails_as_a_source(site: Site, fault: str) -> None:
    site.ssh.replaced = {f"n{number}": {SEND: FAULTS[fault]} for number in range(1, 7)}
    assert site.transfer(6)
    assert site.have_all(6)


def test_a_worker_that_is_down_costs_only_a_warning(site: Site) -> None:
    site.ssh.down = {"w1"}
    assert site.transfer(2, worker=True) == [naming("w1", "SSH does not answer")]
    assert site.have_all(2)
    assert site.copies_sent == 1


def test_a_new_host_that_is_down_or_full_does_not_hold_up_the_others(site: Site) -> None:
    site.ssh.down = {"n4"}
    site.ssh.replaced = {"n3": {"_KEEP_FREE = 512 << 20": "_KEEP_FREE = 1 << 60"}}
    site.transfer(4)
    assert site.have_all(2)
    assert site.arrived("n3") == []


def test_a_host_with_etcd_serves_nothing(site: Site) -> None:
    for name in ("n1", "n2"):
        (site.root / name / "proc" / "7").mkdir(parents=True)
        (site.root / name / "proc" / "7" / "comm").write_text("etcd\n")
    assert site.transfer(2) == [naming("etcd runs there")]
    assert site.have_all(2)
    assert site.copies_sent == 2


def test_a_port_that_is_in_use_costs_only_a_warning(site: Site) -> None:
    site.install("w1", **CONTENTS)
    with socket.create_server((WORKER.address, site.port)):
        assert site.transfer(1, worker=True) == [naming("w1", str(site.port), "in use")]
    assert site.have_all(1)


def test_the_variable_has_this_machine_send_to_each_host(site: Site) -> None:
    site.install("w1", **CONTENTS)
    assert site.transfer(3, worker=True, peer_transfer=False) == []
    assert site.have_all(3)
    assert (site.copies_sent, site.last.downloaded.done) == (3, 0)


@pytest.mark.parametrize("worker_fails", [False, True])
def test_a_program_is_copied_to_this_machine_only_if_the_worker_cannot_serve_it(
    site: Site, *, worker_fails: bool
) -> None:
    site.install("w1", **CONTENTS)
    site.ssh.replaced = {"w1": {SEND: FAULTS["dies half-way"]}} if worker_fails else {}
    path, dest = site.files[0].path, site.root / "w1" / "kubelet"
    path.unlink()

    def fetch() -> None:
        path.write_bytes(dest.read_bytes())

    site.files[0] = site.files[0]._replace(dest=str(dest), fetch=fetch)
    # Only the worker has a file at the destination.
    site.ssh.replaced["n1"] = {str(dest): "/nonexistent"}
    site.transfer(1, worker=True)
    assert site.have_all(1)
    assert path.exists() is worker_fails


@pytest.fixture
def mirror(site: Site) -> Iterator[Path]:
    directory = site.root / "mirror"
    directory.mkdir()
    with ThreadingHTTPServer(("127.0.54.250", 0), partial(SimpleHTTPRequestHandler, directory=directory)) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        site.files = [f._replace(url=f"http://127.0.54.250:{server.server_port}/{f.path.name}") for f in site.files]
        for name, data in CONTENTS.items():
            (directory / name).write_bytes(data)
        yield directory
        server.shutdown()


@pytest.mark.usefixtures("mirror")
def test_the_first_host_downloads_from_the_mirror(site: Site) -> None:
    assert site.transfer(2) == []
    assert site.have_all(2)
    assert site.copies_sent == 0


def test_a_wrong_file_of_the_mirror_is_sent_from_this_machine(site: Site, mirror: Path) -> None:
    (mirror / "kubelet").write_bytes(CONTENTS["kubelet"][::-1])
    assert site.transfer(2, binaries="http://mirror.test") == [naming("http://mirror.test", "SHA-256")]
    assert site.have_all(2)
    assert site.copies_sent == 1


@pytest.mark.parametrize(
    ("binaries", "url"),
    [
        ("https://mirror.test/k8s/", "https://mirror.test/k8s/v1.30.0/bin/linux/amd64/kubelet"),
        ("https://dl.k8s.io/release", ""),
        ("/srv/store", ""),
        ("https://ops:secret@mirror.test", ""),
        ("https://mirror.test/?token=secret", ""),
        ("http://localhost:8000", ""),
        ("http://127.0.0.1:8000", ""),
        ("http://[::1]:8000", ""),
    ],
)
def test_hosts_get_only_a_mirror_without_a_login_that_is_not_this_machine(
    tmp_path: Path, binaries: str, url: str
) -> None:
    store = Store(settings(tmp_path, binaries=binaries))
    assert store.url_for_hosts(Binary("kubernetes", "1.30.0", "amd64", "kubelet")) == url


def serving(site: Site) -> Stream:
    """Return the worker's agent, which serves the kubelet to n1; the worker also has a key of the same size."""
    site.install("w1", kubelet=CONTENTS["kubelet"], key=os.urandom(len(CONTENTS["kubelet"])))
    file = {"digest": site.files[0].digest, "size": site.files[0].size, "dest": str(site.root / "w1" / "key")}
    request = {"files": [file], "directory": "/var/cache/scaler-sent", "cache": "/var/cache/scaler"}
    stream = host_script.start(site.ssh, WORKER, "transfer.agent.run", request)
    serve = {"do": "serve", "address": WORKER.address, "port": site.port, "clients": ["127.0.54.1"]}
    stream.write(json.dumps(serve).encode() + b"\n")
    assert [list(json.loads(stream.read_line())["sizes"]) for _ in range(2)] == [[site.files[0].digest]] * 2
    return stream


def get(site: Site, path: str, client: str = "127.0.54.1") -> tuple[int, bytes]:
    connection = http.client.HTTPConnection(WORKER.address, site.port, timeout=30, source_address=(client, 0))
    with closing(connection):
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read()


def test_only_the_runs_files_are_served_and_only_to_its_hosts(site: Site) -> None:
    with closing(serving(site)):
        kubelet, key = f"/{site.files[0].digest}", site.root / "w1" / "key"
        assert get(site, kubelet) == (200, CONTENTS["kubelet"])
        for path in ("/", str(key), "/../key", f"/{hashlib.sha256(key.read_bytes()).hexdigest()}"):
            assert get(site, path)[0] == 404
        with pytest.raises(ConnectionError):
            get(site, kubelet, client="127.0.54.2")
        # A file that takes its place later is not served.
        key.replace(site.root / "w1" / "kubelet")
        assert get(site, kubelet) == (200, CONTENTS["kubelet"])


@pytest.mark.parametrize("scaler", ["is killed", "falls silent"])
def test_the_server_ends_by_itself(site: Site, scaler: str) -> None:
    site.ssh.replaced = {"w1": {"IDLE_SECONDS = 30": "IDLE_SECONDS = 1"}} if scaler == "falls silent" else {}
    with closing(serving(site)):
        (process,) = (each.process for each in site.ssh.streams)
        assert process
        assert process.stdin
        if scaler == "is killed":
            process.stdin.close()
        assert process.wait(20) == 0
    with pytest.raises(ConnectionRefusedError):
        get(site, "/")
