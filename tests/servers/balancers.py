"""A real HAProxy or nginx on loopback, in front of three web servers; only systemd is a stand-in."""

from __future__ import annotations

import os
import shutil
import socket
import subprocess
import threading
from contextlib import ExitStack, suppress
from http.client import HTTPConnection, HTTPResponse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from filelock import FileLock

from scaler.clients.clock import SystemClock, wait_while
from tests.fakes.ssh import ThisMachine
from tests.servers.openssh import unpack

ADDRESSES = {"w1": "127.0.0.11", "w2": "127.0.0.12", "w3": "127.0.0.13"}
_UNPACKED = Path.home() / ".cache/scaler/tests/balancers"
# Debian's HAProxy, and the absolute paths of other releases.
HAPROXIES = ("haproxy", *os.environ.get("SCALER_TEST_HAPROXY", "").split())
_HAPROXY = """global
    maxconn 100
    stats socket {directory}/admin level {level} expose-fd listeners
defaults
    mode tcp
    balance roundrobin
    timeout connect 5s
    timeout client 5m
    timeout server 5m
listen ingress
    bind 127.0.0.1:{port}
    option httpchk GET /
    server w1 127.0.0.11:{port} check inter 1s
    server w2 127.0.0.12:{port} check inter 1s # rack 2
backend other
    server a 127.0.0.11:{port}
    server b 127.0.0.12:{port}
"""
_NGINX = """load_module {root}/usr/lib/nginx/modules/ngx_stream_module.so;
daemon off;
pid {directory}/pid;
events {{}}
stream {{
    upstream ingress {{
        server 127.0.0.11:{port};
        server 127.0.0.12:{port}; # rack 2
    }}
    server {{ listen 127.0.0.1:{port}; proxy_pass ingress; }}
}}
"""
# Like systemd, it kills the unit's other processes when the main process has exited.
_SYSTEMCTL = """#!/bin/sh
cd {directory}
main=$(cat main)
case "$1" in
show) echo MainPID=$main;;
reload*) [ $main != 0 ] && kill -{signal} $main;;
stop) [ $main = 0 ] || kill -9 $main; flock running true;;
restart)
    ./systemctl stop
    supervise='"$@" >&2 & echo $! > main; echo started; wait; echo 0 > main; kill -9 0'
    (setsid flock running sh -c "$supervise" - {command} 2>> log &) | read started
    ;;
esac
"""
_AS_SERVICE = """
import builtins, io
os.environ.update({environment!r})
_open = open
builtins.open = lambda at, *a, **k: io.BytesIO(b"0::/lb.service") if str(at).endswith("/cgroup") else _open(at, *a, **k)
"""


class RealBalancer(ExitStack):
    """Each server answers with its name, with 503 if it is ``sick``; a download ends with ``end_of_downloads``."""

    def __init__(self, directory: Path) -> None:
        super().__init__()
        self.directory = directory
        self.file = directory / "lb.cfg"
        self.port = 0
        self.sick: set[str] = set()
        self.end_of_downloads = threading.Event()

    def start(self, program: str, level: str) -> ThisMachine:
        """Start everything, and return the SSH client that sees only this load balancer."""
        if os.getuid() != 0 or not shutil.which("apt-get"):
            pytest.skip("the validation of a file needs root, and the programs apt-get")
        _UNPACKED.parent.mkdir(parents=True, exist_ok=True)
        with FileLock(f"{_UNPACKED}.lock"):
            if not _UNPACKED.exists():
                unpack(_UNPACKED, ["haproxy", "nginx", "libnginx-mod-stream"])
        for name in ADDRESSES:
            self._serve(name)
        template = _NGINX if program == "nginx" else _HAPROXY
        self.file.write_text(template.format(directory=self.directory, port=self.port, root=_UNPACKED, level=level))
        options = "-e stderr -c" if program == "nginx" else "-W -f"
        command = f"{_UNPACKED / 'usr/sbin' / program} {options} {self.file}"
        signal = "HUP" if program == "nginx" else "USR2"
        self._write_script("systemctl", _SYSTEMCTL.format(directory=self.directory, signal=signal, command=command))
        self._write_script("journalctl", f"#!/bin/sh\ncat {self.directory}/log\n")
        (self.directory / "main").write_text("0")
        libraries = ":".join(map(str, _UNPACKED.glob("usr/lib/*-linux-*")))
        environment = {"LD_LIBRARY_PATH": libraries, "PATH": f"{self.directory}:{os.environ['PATH']}"}
        subprocess.run(["systemctl", "restart"], env=environment, check=True)
        self.callback(subprocess.run, ["systemctl", "stop"], env=environment, check=True)
        self.callback(self.end_of_downloads.set)
        assert not wait_while(SystemClock(), lambda: self.request() == "failed", timeout=30, every=0.1)
        pid = int((self.directory / "main").read_text())
        return ThisMachine([pid], first=_AS_SERVICE.format(environment=environment))

    def open(self, path: str) -> HTTPResponse:
        connection = HTTPConnection("127.0.0.1", self.port, timeout=60)
        connection.request("GET", path)
        return connection.getresponse()

    def request(self) -> str:
        with suppress(OSError), self.open("/") as response:
            return response.read().decode()
        return "failed"

    def served(self) -> set[str]:
        return {self.request() for _ in range(12)}

    def admin(self, command: str) -> str:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(f"{self.directory}/admin")
            connection.sendall(f"{command}\n".encode())
            return b"".join(iter(lambda: connection.recv(4096), b"")).decode()

    def _write_script(self, name: str, text: str) -> None:
        (self.directory / name).write_text(text)
        (self.directory / name).chmod(0o755)

    def _serve(self, name: str) -> None:
        balancer = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                with suppress(OSError):
                    self.send_response_only(503 if name in balancer.sick else 200, name)
                    self.end_headers()
                    if self.path == "/download":
                        balancer.end_of_downloads.wait()
                    self.wfile.write(name.encode())

        server = self.enter_context(ThreadingHTTPServer((ADDRESSES[name], self.port), Handler))
        self.port = server.server_port
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        self.callback(server.shutdown)
