"""Credential plugins that wait for a person."""

from __future__ import annotations

import json
import os
import pty
import select
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest
import yaml

from scaler.clients.kube import connection
from tests.servers.kubernetes import TOKEN
from tests.servers.rig import ROOT

if TYPE_CHECKING:
    from tests.servers.rig import Rig

pytestmark = [pytest.mark.cloud, pytest.mark.parametrize("server", ["aks"], indirect=True)]
PROMPT = "To sign in, enter the code ABCD1234: "
SCALE = ("scale", "--pool", "web", "--to", "4", "--yes")
SHOW_CURSOR, HIDE_CURSOR = "\x1b[?25h", "\x1b[?25l"


def use_plugin(rig: Rig, script: str) -> None:
    plugin = rig.home / "kubelogin"
    plugin.write_text(f"#!/bin/sh\n{script}\n")
    plugin.chmod(0o755)
    config = yaml.safe_load(rig.api.kubeconfig.read_text())
    config["users"][0]["user"] = {"exec": {"apiVersion": "client.authentication.k8s.io/v1", "command": str(plugin)}}
    rig.kubeconfig = rig.home / "kubeconfig"
    rig.kubeconfig.write_text(json.dumps(config))
    rig.write_inventory()


def read_until(terminal: int, text: str) -> str:
    shown, poller = b"", select.poll()
    poller.register(terminal, select.POLLIN)
    while text.encode() not in shown:
        assert poller.poll(30_000), shown
        shown += os.read(terminal, 1)
    return shown.decode()


@pytest.mark.parametrize("target", ["&2", "/dev/tty"])
def test_a_person_answers_the_prompt_of_a_login_that_expires_during_a_run(rig: Rig, target: str) -> None:
    credential = json.dumps({"status": {"token": TOKEN}})
    short_lived = json.dumps({"status": {"token": TOKEN, "expirationTimestamp": "2020-01-01T00:00:00Z"}})
    login = f"printf '{PROMPT}' >{target} && read answer && test $answer = done && echo '{credential}'"
    use_plugin(rig, f"if test -e expired; then {login}; else echo '{short_lived}'; fi")
    rig.provider.fleet.seconds = 3600
    ours, theirs = pty.openpty()
    # The time for a plugin without a terminal does not apply.
    setup = "import os, scaler.clients.kube.connection as c; os.login_tty(0); c.PLUGIN_SECONDS = 0"
    program = [sys.executable, "-c", f"{setup}; from scaler.cli.main import main; main()", *SCALE, "--cluster", "prod"]
    environment = {**rig.environment, "PYTHONPATH": str(ROOT), "TERM": "xterm", "COLUMNS": "200"}
    with subprocess.Popen(
        program, env=environment, cwd=rig.home, stdin=theirs, stdout=theirs, stderr=theirs
    ) as process:
        try:
            shown = read_until(ours, "InProgress")
            (rig.home / "expired").touch()
            rig.provider.fleet.finish_all()
            shown += read_until(ours, PROMPT)
            assert shown.rindex(SHOW_CURSOR) > shown.rindex(HIDE_CURSOR), "the spinner would erase the prompt"
            os.write(ours, b"done\n")
            assert TOKEN not in read_until(ours, "✓ Wait for nodes")
            assert process.wait(30) == 0
        finally:
            process.kill()
            os.close(ours)
            os.close(theirs)


def test_without_a_terminal_the_error_has_the_prompt_and_the_next_step(
    rig: Rig, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(connection, "PLUGIN_SECONDS", 1)
    use_plugin(rig, f"echo run >> runs; echo '{PROMPT}' >&2; echo {TOKEN}; exec sleep 30")
    error = rig.run(*SCALE, exit_code=14)["error"]
    assert PROMPT.strip() in error["message"]
    assert TOKEN not in error["message"]
    assert f"kubelogin convert-kubeconfig -l azurecli --kubeconfig {rig.kubeconfig}" in error["hint"]
    assert (rig.home / "runs").read_text() == "run\n"
