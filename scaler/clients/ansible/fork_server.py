# SPDX-License-Identifier: GPL-3.0-or-later
"""The process that loads Ansible once, and forks an ``ansible-playbook`` for each connection of a ``fork_client``.

Its argument is the descriptor of the listening socket. Its standard input is a pipe from scaler: when scaler ends, for
whatever reason, this process ends all forks.
"""

from __future__ import annotations

import gc
import json
import os
import select
import signal
import socket
import sys
import warnings
from typing import NoReturn

from ansible.cli.playbook import PlaybookCLI
from ansible.plugins import loader

from scaler import assets
from scaler.clients.ansible import host_modules, templates
from scaler.inventory.variables import types
from scaler.model import versions


def main() -> None:
    """Serve until scaler closes the pipe."""
    _preload()
    # The kernel reaps the forks.
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    with socket.socket(fileno=int(sys.argv[1])) as listener:
        while sys.stdin not in select.select([listener, sys.stdin], [], [])[0]:
            with listener.accept()[0] as client:
                if os.fork() == 0:
                    listener.close()
                    _play(client)
    # Ansible passes the signal on to its workers.
    os.killpg(0, signal.SIGTERM)


def _preload() -> None:
    """Do what each playbook, or each of its tasks on each host, would do again."""
    gc.disable()
    loader.init_plugin_loader()
    warnings.filterwarnings("ignore", "AnsibleCollectionFinder has already been configured")
    loader.add_all_plugin_dirs(str(assets.PLAYBOOKS))
    modules = [path.stem for path in (assets.PLAYBOOKS / "library").glob("*.py")]
    plugins = {
        loader.action_loader: modules,
        loader.inventory_loader: ["yaml"],
        loader.strategy_loader: ["linear"],
    }
    for kind, names in plugins.items():
        for name in names:
            kind.get(name, class_only=True)
    # Each playbook loads all of these. Not the callbacks: that of ansible-runner reads the run's environment.
    for kind in (loader.become_loader, loader.connection_loader, loader.shell_loader, loader.vars_loader):
        list(kind.all(class_only=True))
    loader.filter_loader.get("default")
    loader.test_loader.get("match")
    for module in modules:
        host_modules.options(module)
    for template in templates.environment().list_templates(extensions=["j2"]):
        templates.variables_of(template)
        templates.environment().get_template(template)
    types()
    versions.facts()
    # A collection in a fork would write to all these objects, and so copy their memory.
    gc.freeze()
    gc.enable()


def _play(client: socket.socket) -> NoReturn:
    """Take the place of ``client`` as ``ansible-playbook``; send it one byte at the start, and then the exit status."""
    try:
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        for number, descriptor in enumerate(socket.recv_fds(client, 1, 3)[1]):
            os.dup2(descriptor, number)
            os.close(descriptor)
        with client.makefile("rb") as request:
            sys.argv, environment, directory = json.loads(request.readline())
        os.environ.update(environment)
        os.chdir(directory)
        # The client ends when this process does, even if it is killed and its workers are not.
        os.register_at_fork(after_in_child=client.close)
        client.sendall(b"\n")
        PlaybookCLI.cli_executor(sys.argv)
    except SystemExit as e:
        sys.stdout.flush()
        client.sendall(bytes([e.code if isinstance(e.code, int) else bool(e.code)]))
    finally:
        # Without the handlers at exit, which would delete the temporary directory that all forks share.
        os._exit(0)


if __name__ == "__main__":
    main()
