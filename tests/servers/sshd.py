"""An SSH server on loopback that accepts one password, and runs commands on this machine with a sudo of its own."""

from __future__ import annotations

import contextlib
import math
import os
import socket
import subprocess
import threading
from contextlib import contextmanager
from typing import IO, TYPE_CHECKING

import paramiko

from scaler.model.inventory import Connection, Host

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

PASSWORD = "let me in"
ROOT_PASSWORD = "open 'sesame'"
# It refuses what the real one refuses: a wrong password, and -n if it needs one.
# With the file "rust" it is sudo-rs 0.2.5, which takes the end of its input for an empty password, and reads ahead.
SUDO = """\
#!/bin/sh
while :; do
  case $1 in
    -p) prompt=$2; shift 2 ;;
    -u) shift 2 ;;
    -n) silent=1; shift ;;
    --) shift; break ;;
    -*) shift ;;
    *) break ;;
  esac
done
here=$(dirname "$0")
if [ -e "$here/rust" ]; then
  [ -z "$prompt" ] || prompt="[sudo: $prompt] Password: "
  missing="sudo-rs: interactive authentication is required"
  wrong="sudo: Authentication failed, try again."
else
  missing="sudo: a password is required"
  wrong="Sorry, try again."
fi
if [ -e "$here/needs-password" ]; then
  [ -z "$silent" ] || { echo "$missing" >&2; exit 1; }
  for attempt in 1 2 3; do
    printf %s "$prompt" >&2
    if [ -e "$here/rust" ]; then
      given=$(dd bs=8192 count=1 2>/dev/null | head -n 1)
    else
      IFS= read -r given || { echo "sudo: 1 incorrect password attempt" >&2; exit 1; }
    fi
    [ ! -e "$here/rust" ] || echo >&2
    echo "$given" >> "$here/attempts"
    [ "$given" != "open 'sesame'" ] || break
    [ $attempt != 3 ] || { echo "sudo-rs: Maximum 3 incorrect authentication attempts" >&2; exit 1; }
    echo "$wrong" >&2
  done
fi
exec "$@"
"""


class _Login(paramiko.ServerInterface):
    def __init__(self, path: str, max_sessions: float) -> None:
        self._path, self._free = path, max_sessions

    def get_allowed_auths(self, username: str) -> str:
        del username
        return "password"

    def check_auth_password(self, username: str, password: str) -> int:
        accepted = (username, password) == ("ops", PASSWORD)
        return paramiko.common.AUTH_SUCCESSFUL if accepted else paramiko.common.AUTH_FAILED

    def check_channel_request(self, kind: str, chanid: int) -> int:
        del kind, chanid
        if self._free < 1:
            return paramiko.common.OPEN_FAILED_CONNECT_FAILED
        self._free -= 1
        return paramiko.common.OPEN_SUCCEEDED

    def check_channel_exec_request(self, channel: paramiko.Channel, command: bytes) -> bool:
        threading.Thread(target=self._run, args=(channel, command), daemon=True).start()
        return True

    def _run(self, channel: paramiko.Channel, command: bytes) -> None:
        env = {**os.environ, "PATH": f"{self._path}:{os.environ['PATH']}"}
        pipe = subprocess.PIPE
        with subprocess.Popen(["sh", "-c", command], stdin=pipe, stdout=pipe, stderr=pipe, env=env) as process:
            assert process.stdin
            assert process.stdout
            assert process.stderr
            # Only the thread that writes the input closes it.
            stdin, process.stdin = process.stdin, None
            threading.Thread(target=_feed, args=(channel, stdin), daemon=True).start()
            errors = threading.Thread(target=_copy, args=(process.stderr, channel.sendall_stderr))
            errors.start()
            _copy(process.stdout, channel.sendall)
            errors.join()
        # A round trip: paramiko confirms the command in another thread, and the channel must not close before that.
        with contextlib.suppress(OSError, EOFError):
            channel.get_transport().global_request("keepalive@openssh.com")
            self._free += 1
            channel.send_exit_status(process.returncode)
            channel.close()


def _feed(channel: paramiko.Channel, stdin: IO[bytes]) -> None:
    # The command may end without reading all.
    with contextlib.suppress(OSError), stdin:
        while data := channel.recv(4096):
            stdin.write(data)
            stdin.flush()


def _copy(source: IO[bytes], target: Callable[[bytes], None]) -> None:
    while data := os.read(source.fileno(), 4096):
        # The client may leave before the command ends.
        with contextlib.suppress(OSError, EOFError):
            target(data)


@contextmanager
def sshd(directory: Path, max_sessions: float = math.inf) -> Iterator[Host]:
    """Serve until the end; ``known_hosts`` in ``directory`` has the key, ``bin`` there has sudo."""
    programs = directory / "bin"
    programs.mkdir()
    (programs / "sudo").write_text(SUDO)
    (programs / "sudo").chmod(0o755)
    key = paramiko.ECDSAKey.generate()
    transports = []
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        (directory / "known_hosts").write_text(f"[127.0.0.1]:{port} {key.get_name()} {key.get_base64()}\n")

        def serve() -> None:
            with contextlib.suppress(OSError):
                while True:
                    transport = paramiko.Transport(listener.accept()[0])
                    transport.add_server_key(key)
                    transport.start_server(threading.Event(), _Login(str(programs), max_sessions))
                    transports.append(transport)

        threading.Thread(target=serve, daemon=True).start()
        given = {
            "address": "192.0.2.1",
            "user": "ops",
            "port": port,
            "password": PASSWORD,
            "python": "/usr/bin/python3",
        }
        connection = Connection.model_validate({**given, "sudo_password": ROOT_PASSWORD})
        try:
            # Inventories accept no loopback address.
            yield Host(name="w1", connection=connection.model_copy(update={"address": "127.0.0.1"}))
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            for transport in transports:
                transport.close()
