import socket
import subprocess
import sys
lazy from pathlib import Path

import pytest

from tests.unit.host.sandbox import Sandbox

CLIENT = "import socket, sys; c = socket.create_connection(('127.0.0.1', int(sys.argv[1]))); sys.stdin.read()"


@pytest.mark.parametrize("with_loopback", [True, False])
def test_a_connected_program_counts_only_if_it_loses_its_url(tmp_path: Path, *, with_loopback: bool) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        with subprocess.Popen([sys.executable, "-c", CLIENT, str(port)], stdin=subprocess.PIPE), server.accept()[0]:
            request = {"ports": [port], "pattern": "no such text", "own_files": [], "with_loopback": with_loopback}
            found = Sandbox(tmp_path).read("etcd.clients.read", **request)
    assert (len(found["programs"]), found["addresses"]) == (int(with_loopback), [])


def test_scheduled_scripts_are_found(tmp_path: Path) -> None:
    sandbox = Sandbox(tmp_path, "/etc/crontab", "/etc/systemd/system/*.service")
    script = sandbox.write("backup.sh", "etcdctl --endpoints=http://m1:2379 snapshot save x\n")
    old = sandbox.write("old.sh", "# etcdctl --endpoints=http://m1:2379\n")
    sandbox.write("etc/crontab", f"0 1 * * * root {script}\n0 2 * * * root {old}\n")
    own = sandbox.write("etc/systemd/system/kube-apiserver.service", "--etcd-servers=http://m1:2379\n")
    other = sandbox.write("etc/systemd/system/flanneld.service", "--etcd-endpoints=http://m1:2379\n")
    found = sandbox.read("etcd.clients.read", ports=[], pattern="m1:2379", own_files=[str(own)], with_loopback=False)
    assert found["files"] == [str(script), str(other)]
