"""Run scaler's tasks with Ansible on this machine."""

from __future__ import annotations

import base64
import json
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

from scaler import assets


def play(
    directory: Path, task: dict[str, Any], *more: str, module: str = "scaler_bundle", python: object = "auto"
) -> dict[str, Any]:
    """Run one task of scaler's on this machine; return its result."""
    playbook = directory / "play.yml"
    tasks = [
        {
            module: task,
            "register": "registered",
            "ignore_errors": True,
            "vars": {"ansible_python_interpreter": str(python)},
        },
        # Unlike a module that writes a file, this starts no process.
        {"debug": {"msg": "registered={{ registered | to_json | b64encode }}"}},
    ]
    playbook.write_text(
        json.dumps([{"hosts": "localhost", "connection": "local", "gather_facts": False, "tasks": tasks}])
    )
    python_path = os.pathsep.join(path for path in (str(assets.PLAYBOOKS.parent), os.environ.get("PYTHONPATH")) if path)
    done = subprocess.run(
        [str(Path(sys.executable).with_name("ansible-playbook")), "-i", "localhost,", str(playbook), *more],
        env={
            **os.environ,
            "PYTHONPATH": python_path,
            "ANSIBLE_CONFIG": str(assets.PLAYBOOKS / "ansible.cfg"),
            "ANSIBLE_PYTHON_INTERPRETER": sys.executable,
        },
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    (registered,) = re.findall(r"registered=([\w+/=]+)", done.stdout)
    answer: dict[str, Any] = json.loads(base64.b64decode(registered))
    return answer
