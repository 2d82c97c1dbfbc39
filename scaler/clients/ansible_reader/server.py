# SPDX-License-Identifier: GPL-3.0-or-later
"""The process that loads Ansible once, and forks for each connection that scaler sends to its standard input.

Ansible caches files and directories in its modules, so each reading needs a new fork.
"""

from __future__ import annotations

import base64
import gc
import json
import os
import shutil
import signal
import socket
import tempfile
from typing import Any, NoReturn

from ansible import constants
from ansible.errors import AnsibleError
from ansible.plugins import loader as plugins
from ansible.template import Templar, trust_as_template
from ansible.vars import manager
from ansible.vars.clean import clean_facts

from scaler.clients.ansible_reader import logins, reads
from scaler.clients.ansible_reader.files import Files, NoPasswordError
from scaler.clients.ansible_reader.inventory import LoadedInventory


class Requests:
    """What scaler can request of one fork; arguments and results are JSON."""

    def __init__(self) -> None:
        self.files = Files()
        self._inventory = LoadedInventory(self.files)
        self.load = self._inventory.load
        self.names = self._inventory.names
        self.referenced = self._inventory.referenced
        self.values = self._inventory.values
        self.encrypted_variables = self._inventory.encrypted_variables
        self.configured_login = logins.configured
        self.configured_inventories = logins.inventories

    def begin(self, environment: dict[str, str], directory: str, passwords: list[str], seconds: int) -> None:
        """Take over the state of scaler's process; after ``seconds``, end with all programs that were started."""
        os.environ.clear()
        os.environ.update(environment)
        os.chdir(directory)
        self.files.typed_passwords = passwords
        signal.signal(signal.SIGALRM, lambda *_: os.killpg(0, signal.SIGKILL))
        signal.alarm(seconds)

    def decrypt(self, ciphertext: str) -> str:
        """Return the plain content; both are in base64."""
        return base64.b64encode(self.files.decrypt(base64.b64decode(ciphertext), "")).decode()


def main() -> None:
    """Serve until scaler closes the socket."""
    _preload()
    # The kernel reaps the forks.
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    with socket.socket(fileno=os.dup(0)) as control:
        # Programs and lookups inherit the standard input.
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        while descriptors := socket.recv_fds(control, 1, 1)[1]:
            with socket.socket(fileno=descriptors[0]) as client:
                if os.fork() == 0:
                    control.close()
                    _serve(client)
    os._exit(0)


def _preload() -> None:
    """Do what each fork would do again."""
    gc.disable()
    shutil.rmtree(constants.DEFAULT_LOCAL_TMP)
    constants.DEFAULT_LOCAL_TMP = tempfile.gettempdir()
    plugins.init_plugin_loader()
    for name in ("yaml", "ini"):
        plugins.inventory_loader.get(name)
    plugins.vars_loader.get("host_group_vars")
    logins.load_plugins()
    reads.record()
    # Without this, Ansible searches all its connection plugins again for each host.
    manager.clean_facts = lambda facts: facts and clean_facts(facts)
    Templar().template(trust_as_template("{{ 0 }}"))
    gc.freeze()
    gc.set_threshold(50_000)
    gc.enable()


def _serve(client: socket.socket) -> NoReturn:
    """Answer each line of ``client`` with a line."""
    requests = Requests()
    try:
        os.setpgid(0, 0)
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        client.set_inheritable(False)
        with client.makefile("rwb") as stream:
            for line in stream:
                stream.write(json.dumps(_respond(requests, *json.loads(line))).encode() + b"\n")
                stream.flush()
    finally:
        requests.files.cleanup_all_tmp_files()
        os._exit(0)


def _respond(requests: Requests, method: str, arguments: dict[str, Any]) -> dict[str, Any]:
    try:
        return {"result": getattr(requests, method)(**arguments)}
    except NoPasswordError as e:
        return {"locked": e.what, "reason": requests.files.password_error}
    except Exception as e:  # noqa: BLE001 - plugins and programs can fail in any way
        return {"error": requests.files.describe(e if isinstance(e, AnsibleError) else repr(e))}


if __name__ == "__main__":
    main()
