"""The operation that restarts the only member with other files, with a stand-in for systemctl."""

import hashlib
import ssl
import threading
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any
lazy from collections.abc import Iterator

import pytest

from scaler.clients.ssh import https
from scaler.errors import StepError
from scaler.pki.certificates import new_ca
from tests.unit.host.sandbox import Sandbox

RESTART = [
    "stop kube-apiserver.service",
    "restart --no-block etcd.service",
    "restart --no-block kube-apiserver.service",
]


class Refusing(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_error(401)


class Master(Sandbox):
    """etcd fails while its unit has the word "broken"."""

    def __init__(self, root: Path, port: int) -> None:
        super().__init__(root)
        self.unit = self.write("etcd.service", "plain\r\n")
        self.unit.chmod(0o640)
        self.key = root / "pki/member.key"
        readyz = https.Request(address="127.0.0.1", port=port)
        self._request = {"readyz": readyz.model_dump(), "records": str(root / "records")}
        state = f"if grep -q broken {self.unit}; then echo ActiveState=failed; else echo ActiveState=active; fi"
        self.stand_in("systemctl", f"is-active*scheduler*) exit 3;; *ActiveState*) {state}; echo SubState=x;;")

    def move(self, text: str, *runs: str) -> Any:
        def new_file(path: Path, new: str, old: str, mode: int) -> dict[str, object]:
            digests = {"sha256": sha256(new), "before": old and sha256(old)}
            return {"path": str(path), "text": new, "mode": mode, "unit": "", **digests}

        files = [new_file(self.key, "key", "", 0o600), new_file(self.unit, text, "plain\r\n", 0)]
        return self.change("etcd.tls.move", runs=runs, new_files=files, **self._request)

    def restore(self, *runs: str) -> Any:
        return self.change("etcd.tls.restore", runs=runs, **self._request)

    def restarts(self) -> list[str]:
        return [call for call in self.calls() if call.startswith(("stop", "start", "restart"))]

    @property
    def is_as_before(self) -> bool:
        unit = self.unit.read_bytes(), self.unit.stat().st_mode & 0o777
        return unit == (b"plain\r\n", 0o640) and not self.key.parent.exists()


def sha256(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


@pytest.fixture
def master(tmp_path: Path) -> Iterator[Master]:
    pair = tmp_path / "pair.pem"
    pair.write_bytes(b"".join(new_ca("api", datetime.now(UTC))))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pair)
    with HTTPServer(("127.0.0.1", 0), Refusing) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield Master(tmp_path, server.server_port)
        server.shutdown()


def test_a_repeated_call_restarts_nothing(master: Master) -> None:
    assert master.move("tls", "a")["seconds"] > 0
    assert master.restarts() == [*RESTART, "start --no-block kube-controller-manager.service"]
    assert (master.unit.read_text(), master.key.stat().st_mode & 0o777) == ("tls", 0o600)
    assert (master.move("tls", "a"), master.restarts()) == ({}, [])


def test_only_the_run_that_has_moved_restores(master: Master) -> None:
    master.move("tls", "a")
    master.restore("other")
    assert master.unit.read_text() == "tls"
    master.restarts()
    master.restore("b", "a")
    assert (master.is_as_before, master.restarts()[:3]) == (True, RESTART)
    assert (master.restore("b", "a"), master.restarts()) == ({}, [])


def test_the_previous_files_come_back_if_etcd_does_not_start(master: Master) -> None:
    assert master.move("broken", "a")["unit"] == "etcd.service"
    assert master.is_as_before
    assert master.restarts()[-4:-1] == RESTART


def test_a_restore_keeps_a_copy_of_a_later_edit(master: Master) -> None:
    master.move("tls", "a")
    master.unit.write_text("tls, and more")
    (copy,) = master.restore("a")["saved"].values()
    assert (master.is_as_before, Path(copy).read_text()) == (True, "tls, and more")


def test_a_file_that_was_edited_since_it_was_read_stays(master: Master) -> None:
    master.unit.write_text("edited")
    with pytest.raises(StepError, match="not as scaler has read it"):
        master.move("tls", "a")
    assert (master.unit.read_text(), master.key.exists(), master.restarts()) == ("edited", False, [])
