"""What users do beside scaler: run a playbook, edit a host's file or the variables."""

from __future__ import annotations

import re
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any

import yaml

from scaler import assets
from scaler.clients.local.process import run

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

INGRESS = """
listen ingress
    bind :8080
    mode http
    http-request return status 200 content-type text/plain string shop
"""


def play(cluster: Cluster, playbook: Path, *more: str, **environment: str) -> str:
    ansible = str(Path(sys.executable).with_name("ansible-playbook"))
    env = {"ANSIBLE_CONFIG": str(assets.PLAYBOOKS / "ansible.cfg"), **environment}
    return run([ansible, "-i", str(cluster.inventory), str(playbook), *more], timeout=120, check=False, env=env).out


def recap(output: str, host: str) -> dict[str, int]:
    line = next(line for line in output.splitlines() if re.match(rf"{host} +: ok=", line))
    return {name: int(count) for name, count in re.findall(r"(\w+)=(\d+)", line)}


def read(cluster: Cluster, host: str, path: str) -> str:
    return cluster.hosts[host].exec(["cat", path]).out


def append(cluster: Cluster, host: str, path: str, text: str) -> None:
    cluster.hosts[host].exec(["tee", "-a", path], stdin=text)


def set_variables(cluster: Cluster, variables: dict[str, Any]) -> None:
    known = yaml.safe_load(cluster.variables.read_text())
    known |= {k: {**known.get(k, {}), **v} if isinstance(v, dict) else v for k, v in variables.items()}
    cluster.variables.write_text(yaml.safe_dump(known))
