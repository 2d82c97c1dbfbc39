"""The process that loads Ansible once, and forks an ``ansible-playbook`` for each socket that it receives.

Its standard input is a socket, on which ``launcher`` sends those sockets. A fork reads its arguments from its own, as a
line of JSON, and writes its output there. When scaler ends, for whatever reason, this process ends all forks.
"""

from __future__ import annotations

import gc
import json
import os
import signal
import socket
import sys
import warnings
from typing import NoReturn

from ansible.cli.playbook import PlaybookCLI
from ansible.plugins import loader

from scaler import assets
from scaler.gateways.ansible import host_modules, templates
from scaler.gateways.inventory.variables import types


def main() -> None:
    """Serve until scaler closes the socket."""
    _preload()
    # The kernel reaps the forks.
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    with socket.socket(fileno=os.dup(0)) as requests:
        while received := socket.recv_fds(requests, 1, 1)[1]:
            if os.fork() == 0:
                requests.close()
                _play(received[0])
            os.close(received[0])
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
        loader.become_loader: ["sudo"],
        loader.connection_loader: ["ssh"],
        loader.inventory_loader: ["yaml"],
        loader.shell_loader: ["sh"],
        loader.strategy_loader: ["linear"],
    }
    for kind, names in plugins.items():
        for name in names:
            kind.get(name, class_only=True)
    loader.filter_loader.get("default")
    loader.test_loader.get("match")
    for module in modules:
        host_modules.options(module)
    for template in templates.environment().list_templates(extensions=["j2"]):
        templates.variables_of(template)
        templates.environment().get_template(template)
    types()
    # A collection in a fork would write to all these objects, and so copy their memory.
    gc.freeze()
    gc.enable()


def _play(descriptor: int) -> NoReturn:
    """Become ``ansible-playbook``; the last line of the output has its exit status."""
    status: object = 1
    try:
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        os.dup2(descriptor, 1)
        os.dup2(descriptor, 2)
        with os.fdopen(descriptor, "rb") as request:
            sys.argv = json.loads(request.readline())
        PlaybookCLI.cli_executor(sys.argv)
    except SystemExit as e:
        status = e.code
    finally:
        try:
            print("\n" + json.dumps({"event": "exit", "status": status}), flush=True)  # noqa: T201 - read by scaler
        finally:
            # Without the handlers at exit, which would delete the temporary directory that all forks share.
            os._exit(0)


if __name__ == "__main__":
    main()
