"""What ansible-runner starts in place of ``ansible-playbook``: SOCKET ansible-playbook ARGUMENTS.

It passes its terminal, directory, environment and arguments to ``fork_server``, and ends with the status of the fork.
Without a server it becomes ``ansible-playbook`` itself. It imports nothing of scaler, so that it starts at once.
"""

import json
import os
import socket
import sys
from contextlib import suppress


def main(address: str, *argv: str) -> int:
    """Run ``argv`` in a fork of the server at ``address``; return its exit status."""
    with socket.socket(socket.AF_UNIX) as server:
        started = b""
        with suppress(OSError):
            server.connect(address)
            socket.send_fds(server, [b"\n"], [0, 1, 2])
            server.sendall(json.dumps([argv, dict(os.environ), os.getcwd()]).encode() + b"\n")  # noqa: PTH109
            started = server.recv(1)
        if not started:
            os.execv(argv[0], argv)  # noqa: S606 - Ansible of this Python environment
        # A fork that was killed sends nothing.
        return (server.recv(1) or b"\xff")[0]


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
