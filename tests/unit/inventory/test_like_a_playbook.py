"""For inventories that are drawn from a seed, scaler has the values that a playbook sees."""

from __future__ import annotations

import json
import random
import shlex
import sys
from pathlib import Path
from typing import Any

import pytest

from scaler.clients.local.process import run
from scaler.inventory import reading
from tests.unit.inventory.files import CLUSTER, write
from tests.vault import encrypt

pytestmark = pytest.mark.ansible
PLAYBOOK = """
- hosts: masters:workers
  gather_facts: false
  tasks:
    - name: Keep the values of this host, and the user with which Ansible would log in
      ansible.builtin.set_fact:
        seen:
          user: "{{ lookup('config', 'remote_user', plugin_type='connection', plugin_name='ssh') }}"
          kubelet_max_pods: "{{ kubelet_max_pods }}"
          kubelet_environment: "{{ kubelet_environment }}"
          kubelet_config: "{{ kubelet_config }}"
          node_labels: "{{ node_labels }}"
    - name: Write them
      run_once: true
      vars:
        each: "{{ ansible_play_hosts | map('extract', hostvars, 'seen') }}"
        encoded: "{{ dict(ansible_play_hosts | zip(each)) | to_json | b64encode }}"
      ansible.builtin.debug:
        msg: "{{ lookup('pipe', 'echo ' ~ encoded ~ ' | base64 -d > seen.json') }}"
"""


class Draw:
    """An inventory with nested groups, ranges, and variables in every kind of place."""

    def __init__(self, seed: int) -> None:
        self.dice = random.Random(seed)  # noqa: S311 - not for secrets
        self.is_ini = seed % 2 == 0
        self.hosts = [f"w{number}" for number in range(1, 13)]
        self.groups = [f"g{number}" for number in self.dice.sample(range(20), 8)]

    def text(self, origin: str, *, may_refer: bool = True) -> str:
        plain = [
            origin,
            f"{origin}-{{{{ inventory_hostname }}}}",
            "{{ group_names | length }}x",
            "{{ groups.workers[0] }}",
        ]
        references = ["{{ a }}", "{{ b | upper }}.{{ a }}", "{{ absent | default(b) }}", "{{ hostvars.m1.a }}"]
        return self.dice.choice(plain + references * may_refer)

    def variables(self, origin: str, count: int = 2) -> dict[str, Any]:
        values = {
            "a": self.text(origin, may_refer=False),
            "b": self.dice.choice([origin, "{{ a }}b"]),
            "pods": self.dice.randrange(10, 200),
            "kubelet_max_pods": self.dice.choice([self.dice.randrange(10, 200), "{{ pods + 1 }}"]),
            "kubelet_environment": [f"A={self.text(origin)}", f"B={self.text(origin)}"],
            "kubelet_config": {self.dice.choice("xyz"): {"text": self.text(origin), "number": "{{ pods }}"}},
            "node_labels": {self.dice.choice("xyz"): self.text(origin)},
            self.dice.choice(["ansible_user", "ansible_ssh_user"]): self.dice.choice([origin, "u{{ pods }}"]),
        }
        names = list(values)[:-1] if count > len(values) else self.dice.sample(list(values), count)
        return {name: values[name] for name in names}

    def tree(self) -> dict[str, dict[str, Any]]:
        tree: dict[str, dict[str, Any]] = {
            "all": {"vars": {**CLUSTER, **self.variables("all", 99)}},
            "masters": {"hosts": {"m1": {"ansible_host": "192.0.2.1"}}},
            "workers": {"hosts": {"w[1:9]": {}}, "children": {"batch": {}}, "vars": self.variables("workers")},
            "batch": {"hosts": {"w[10:12]": self.variables("range")}},
        }
        for number, group in enumerate(self.groups):
            priority = {"ansible_group_priority": self.dice.randrange(3)}
            tree[group] = {
                "hosts": {host: {} for host in self.dice.sample(["m1", *self.hosts], 4)},
                "children": {each: {} for each in self.groups[number + 1 :] if self.dice.random() < 0.2},
                "vars": self.variables(group) | priority,
            }
        tree["addresses"] = {
            "hosts": {host: {"ansible_host": f"192.0.2.{n + 10}"} for n, host in enumerate(self.hosts)}
        }
        for host in self.dice.sample(self.hosts[:9], 3):
            tree["addresses"]["hosts"][host] |= self.variables(f"{host}line")
        return tree

    def files(self) -> dict[str, str]:
        tree = self.tree()
        files = {"inventory/hosts.ini": _as_ini(tree)} if self.is_ini else {"inventory/hosts.yaml": json.dumps(tree)}
        for directory in ("inventory/", ""):
            owners = [f"group_vars/{each}" for each in self.dice.sample(["all", "workers", "batch", *self.groups], 5)]
            owners += [f"host_vars/{each}" for each in self.dice.sample(self.hosts, 3)]
            for owner in owners:
                text = json.dumps(self.variables(owner.partition("/")[2] + str(len(directory))))
                name = directory + owner + self.dice.choice([".yml", "", "/vars.yml"])
                files[name] = encrypt(text) if self.dice.random() < 0.2 else text
        merges = "hash_behaviour = merge\n" * (self.dice.random() < 0.4)
        return files | {
            "ansible.cfg": f"[defaults]\nremote_user = cfg\nvault_password_file = key\n{merges}",
            "key": "key",
        }


def _as_ini(tree: dict[str, dict[str, Any]]) -> str:
    lines = []
    for group, content in tree.items():
        lines.append(f"[{group}]")
        for host, values in content.get("hosts", {}).items():
            lines.append(" ".join([host, *(f"{name}={shlex.quote(repr(value))}" for name, value in values.items())]))
        lines += [f"[{group}:children]", *content.get("children", ()), f"[{group}:vars]"]
        lines += [f"{name}={value!r}" for name, value in content.get("vars", {}).items()]
    return "\n".join(lines)


@pytest.mark.parametrize("seed", [*range(6), *(pytest.param(each, marks=pytest.mark.long) for each in range(6, 60))])
def test_scaler_has_the_values_that_a_playbook_sees(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, seed: int) -> None:
    path = write(tmp_path, Draw(seed).files() | {"site.yml": PLAYBOOK})
    monkeypatch.chdir(tmp_path)
    run([str(Path(sys.executable).with_name("ansible-playbook")), "-i", str(path), "site.yml"], timeout=120)
    seen = json.loads((tmp_path / "seen.json").read_text())
    ours = {
        host.name: {"user": host.connection.user, "node_labels": host.node_labels, **host.variables}
        for host in reading.read(path).nodes
    }
    assert len(ours) == 13
    assert ours == seen
