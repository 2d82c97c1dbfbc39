"""Fake masters whose etcd is real: its processes, its files, and the programs that a restore starts.

The members run in a network namespace of their own, which has the masters' addresses on its loopback interface.
"""

from __future__ import annotations

import json
import logging
import shutil
import subprocess
from typing import TYPE_CHECKING, Any

from scaler.clients.clock import SystemClock, wait_while
from scaler.clients.local.store import cache_dir
from scaler.host.change.etcd import restore
from scaler.host.read.etcd import directories, live
from scaler.host.read.etcd.log import read_log
from scaler.lab.components.store import architecture_here, fill
from tests.fakes import etcd_files
from tests.fakes.control_plane import ETCD
from tests.fakes.restore import _OBJECTS, RestorableCluster

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    import pytest

    from tests.fakes.control_plane import Machine

_SECONDS = 120


def programs_of(version: str) -> Path:
    """Return the directory with the programs of a release of etcd."""
    store = cache_dir() / "store"
    fill(store, {"etcd": version}, progress=logging.getLogger(__name__).info)
    return store / "etcd" / f"v{version}" / f"linux-{architecture_here()}"


class RealMembers(RestorableCluster):
    """Has a master for each of ``versions``; ``flags`` are further settings of all members."""

    def __init__(self, directory: Path, patched: pytest.MonkeyPatch, versions: Sequence[str]) -> None:
        real = {name: getattr(restore, name) for name in ("_run", "_isolated")}
        find_program = directories.find_program
        self.versions = {f"m{number}": version for number, version in enumerate(versions, 1)}
        self.bin_dirs = {name: programs_of(version) for name, version in self.versions.items()}
        self.flags: dict[str, object] = {}
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        super().__init__(directory, patched, masters=len(versions), balancers=1, vip=True)
        for name, function in real.items():
            patched.setattr(restore, name, function)
        patched.setattr(directories, "find_program", find_program)
        line = "ip link set lo up; ip address add 10.0.0.1/24 dev lo; echo ready; exec cat"
        argv = ["unshare", "--net", "sh", "-ec", line]
        self._network = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self._network.stdout
        assert self._network.stdout.readline() == b"ready\n"
        self._enter = ["nsenter", f"--net=/proc/{self._network.pid}/ns/net"]

    def found(self) -> RealMembers:
        """Start the members, and store the cluster's objects."""
        for name in self.versions:
            self._spawn(name)
        self.cluster_id = self.wait_for("m1")["cluster_id"]
        ca = (self.settings.pki_dir / "ca.crt").read_text()
        for key, value in etcd_files.cluster_keys("uid", ca):
            self.etcdctl("put", key, stdin=value)
        self.etcdctl("put", _OBJECTS, stdin=json.dumps(list(self.kube.objects.items())).encode())
        return self

    def close(self) -> None:
        for process in (*self._processes.values(), self._network):
            process.kill()
            process.communicate()
        shutil.rmtree(self.directory / "hosts", ignore_errors=True)

    def client(self, name: str) -> list[str]:
        return [*self._enter, f"{programs_of(self.versions[name])}/etcdctl", f"--endpoints={self._url(name)}"]

    def etcdctl(self, *words: str, on: str = "m1", stdin: bytes | None = None) -> Any:
        argv = [*self.client(on), "--command-timeout=20s", "--dial-timeout=20s", "-wjson", *words]
        done = subprocess.run(argv, input=stdin, capture_output=True, check=False)
        assert done.returncode == 0, done.stderr.decode()
        return json.loads(done.stdout) if done.stdout.startswith((b"{", b"[")) else None

    def python(self, code: str) -> subprocess.Popen[bytes]:
        """Start ``code`` beside the members; its ``post(path, body)`` sends a request to m1."""
        post = (
            "import http.client, json\n"
            "connection = http.client.HTTPConnection('10.0.0.1', 2379)\n"
            "def post(path, body):\n"
            "    connection.request('POST', '/v3/' + path, json.dumps(body))\n"
            "    assert 'message' not in json.load(connection.getresponse())\n"
        )
        return subprocess.Popen([*self._enter, "python3", "-c", post + code])

    def wait_for(self, name: str, *login: str) -> dict[str, int]:
        """Return the header of a member's first linearizable read; fail if the member ends."""
        headers = []

        def why_not() -> str:
            assert self._processes[name].poll() is None, (self.directory / f"{name}.log").read_text()[-2000:]
            try:
                headers.append(self.etcdctl("get", "health", *login, on=name)["header"])
            except AssertionError as e:
                return str(e)
            return ""

        assert not wait_while(SystemClock(), why_not, timeout=_SECONDS, every=0.2)
        return dict(headers[0])

    def save(self, path: Path) -> Path:
        self.etcdctl("snapshot", "save", str(path))
        return path

    def wal(self, name: str) -> Path:
        return self.data(name) / str(self.flags.get("wal-dir", "member/wal"))

    def replicate(self) -> None:
        """Leave the files to etcd."""

    def _url(self, name: str) -> str:
        return f"http://{self.host(name).address}:2379"

    def _command(self, name: str) -> list[str]:
        flags = [f"--{flag}={value}" for flag, value in self.flags.items()]
        return [f"{self.bin_dirs[name]}/etcd", f"--data-dir={self.data(name)}", *flags]

    def _spawn(self, name: str) -> None:
        peers = {member: f"https://{self.host(member).address}:2380" for member in self.versions}
        argv = [
            *self._enter,
            *self._command(name),
            *(f"--name={name}", "--peer-auto-tls", "--election-timeout=2000"),
            *(f"--listen-peer-urls={peers[name]}", f"--initial-advertise-peer-urls={peers[name]}"),
            *(f"--listen-client-urls={self._url(name)}", f"--advertise-client-urls={self._url(name)}"),
            "--initial-cluster=" + ",".join(f"{member}={url}" for member, url in peers.items()),
        ]
        with (self.directory / f"{name}.log").open("wb") as log:
            self._processes[name] = subprocess.Popen(argv, stdout=log, stderr=log)

    def _member_starts(self, machine: Machine) -> str:
        why_not = super()._member_starts(machine)
        self._spawn(machine.host.name)
        return why_not

    def _members_in(self, name: str, listed: list[dict[str, Any]]) -> list[dict[str, Any]]:
        """Until its first start, a database that etcd 3.4 has restored lists only the former members."""
        if not self.versions[name].startswith("3.4."):
            return listed
        record = json.loads((self.data(name) / "scaler-restore/record").read_text())
        members = []
        for member in record["restore"]["members"]:
            url = f"https://{self.host(member).address}:2380"
            members.append({"ID": read_log(str(self.wal(member))).member_id, "name": member, "peerURLs": [url]})
        return members

    def _stop(self, machine: Machine, unit: str) -> None:
        if unit == ETCD and (process := self._processes.pop(machine.host.name, None)):
            process.terminate()
            process.wait()
        super()._stop(machine, unit)

    def _query(self, name: str) -> dict[str, Any]:
        return live.read(self.client(name))

    def _units(self, name: str) -> list[dict[str, Any]]:
        units = super()._units(name)
        for unit in units:
            if unit["component"] == "etcd":
                unit["files"][0]["text"] = f"[Service]\nExecStart={' '.join(self._command(name))}\n"
                unit["version"] = self.versions[name]
        return units
