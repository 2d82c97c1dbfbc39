"""Playbooks that are run by hand do not replace the files of an adopted cluster."""

from __future__ import annotations

import json
import sys
from pathlib import Path

import pytest

from scaler import assets
from scaler.clients.local.process import run

pytestmark = pytest.mark.ansible

INSTALLING = sorted(path.name for path in assets.PLAYBOOKS.glob("*_install.yml"))


@pytest.mark.parametrize("playbook", [*INSTALLING, "apiserver_lists.yml", "local_balancer.yml"])
def test_it_stops_before_it_contacts_the_host(tmp_path: Path, playbook: str) -> None:
    host = {"ansible_host": "127.0.0.1", "ansible_port": 1, "masters_from_reference": True, "worker_model": "layout"}
    inventory = tmp_path / "hosts.yml"
    groups = ("masters", "etcd", "loadbalancers", "workers")
    inventory.write_text(json.dumps({group: {"hosts": {"m1": host}} for group in groups}))
    argv = [Path(sys.executable).with_name("ansible-playbook"), "-i", inventory, assets.PLAYBOOKS / playbook]
    done = run(list(map(str, argv)), check=False, env={"ANSIBLE_CONFIG": str(assets.PLAYBOOKS / "ansible.cfg")})
    assert (done.status, "Use scaler add-" in done.out) == (2, True), done.out + done.err
