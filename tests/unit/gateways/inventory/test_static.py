"""Reading without Ansible gives what Ansible gives, or is left to Ansible."""

from __future__ import annotations

import json
import random
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml

from scaler.gateways import inventory
from scaler.gateways.inventory import ansible, sources, static
from tests.unit.gateways.inventory.files import VARIABLES, write

YAML = """\
all:
  vars: &shared {a: inline, text: "1.30", number: 1.30, octal: 010, switch: on, empty: ~, time: 20:00}
  hosts: {alone: {ansible_host: 192.0.2.9}, m1: }
  children:
    masters:
      hosts:
        m2: {<<: *shared, a: own, map: {z: 1, <<: [{y: 2, x: 1}, {x: 3, w: [{b: 1, a: 2}]}], y: 0}}
        m1: {raw: !unsafe '{{ x }}', jinja: "{{ y }}", text: "1e3"}
      unknown: {x: 1}
    workers:
      vars: {a: workers}
      children:
        rack-2: {hosts: {"w[08:11]": {b: 1}, w09: {b: 2}}}
        rack_1: {hosts: {"r[0:1]n[9:10].example.test": , 192.0.2.7: , localhost: }}
standby:
etcd: {hosts: {m1: {raw: later}}}
"""
INI = """\
alone ansible_host=192.0.2.9
m1
[all:vars]
a = inline  # not a comment
list=['b', ("a", 1), {'z': None, 'y': 1.30}]
switch=true
python=True
empty=
[rack_1] # a comment
192.0.2.7 port=22 version=1.10 octal=010 quoted="'1.10'" words="a b" path=/a/b.c # a comment
; a comment
[workers:children]
rack-2  # declared below
rack_1
[rack-2]
w[08:11] b=1
w09 b=-2 c=1_000 d=a-b e=None
[masters:hosts]
m2 a=own
m1
[standby]
"""


def without_ansible(path: Path) -> dict[str, Any] | None:
    return static.inventory(path, sources.kind_of(path), sources.Sources(path, path.parent))


def assert_same(path: Path) -> None:
    """Compare as text, in which the order of groups, hosts and keys counts, and 1 is not True."""

    def as_text(output: dict[str, Any]) -> str:
        hosts = ansible.decrypt_variables(path, output.pop("_meta")["hostvars"])
        return json.dumps([output, {host: sorted(hosts[host].items()) for host in sorted(hosts)}], indent=1)

    ours = without_ansible(path)
    assert ours is not None
    assert as_text(ours) == as_text(ansible.inventory(path, sources.kind_of(path), sources.Sources(path, path.parent)))


@pytest.mark.ansible
@pytest.mark.parametrize(("name", "content"), [("hosts.yml", YAML), ("hosts", INI)], ids=["yaml", "ini"])
def test_groups_and_values_are_those_of_ansible(tmp_path: Path, name: str, content: str) -> None:
    files = {
        name: content,
        "group_vars/all/1.yml": "c: first\nd: first",
        "group_vars/all/2/more": "c: second",
        "group_vars/all/3.yml/no.yml": "c: ignored",
        "group_vars/all/4.txt": "c: ignored",
        "group_vars/ungrouped.json": '{"a": "ungrouped"}',
        "group_vars/absent.yml": "a: ignored",
        "host_vars/192.0.2.7": "port: 23",
        "host_vars/w10.yaml": "",
    }
    assert_same(write(tmp_path, files))


@pytest.mark.ansible
def test_the_precedence_of_variables_is_that_of_ansible(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    dice = random.Random(1)  # noqa: S311 - not for secrets
    groups, hosts = [f"g{number}" for number in dice.sample(range(30), 30)], [f"h{number}" for number in range(60)]

    def values(origin: str) -> dict[str, str]:
        return {f"v{number}": origin for number in dice.sample(range(60), 6)}

    tree = {
        group: {
            "vars": values(group),
            "hosts": {host: values(f"{host} in {group}") for host in dice.sample(hosts, 4)},
            "children": dict.fromkeys(each for each in groups[number:] if dice.random() < 0.1),
        }
        for number, group in enumerate(["all", *groups])
    }
    files = {"inventory/hosts.yml": yaml.safe_dump(tree)}
    for directory in ("inventory", "playbooks"):
        names = [f"group_vars/{each}" for each in ("all", *dice.sample(groups, 15))]
        names += [f"host_vars/{each}" for each in dice.sample(hosts, 15)]
        files |= {f"{directory}/{name}.yml": yaml.safe_dump(values(f"{directory}/{name}")) for name in names}
    path = write(tmp_path, files)
    monkeypatch.chdir(tmp_path / "playbooks")
    assert_same(path)


@pytest.mark.ansible
def test_an_encrypted_file_is_read_unless_ansibles_configuration_changes_its_meaning(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    configuration = "[defaults]\n# hash_behaviour = merge\nvault_password_file = password\n"
    files = {"hosts.yml": YAML, "group_vars/workers.yml": "a: secret", "password": "x", "ansible.cfg": configuration}
    path = write(tmp_path, files)
    monkeypatch.setenv("ANSIBLE_CONFIG", str(tmp_path / "ansible.cfg"))
    vault: list[Any] = [Path(sys.executable).with_name("ansible-vault"), "encrypt", tmp_path / "group_vars/workers.yml"]
    subprocess.run(vault, check=True, capture_output=True, stdin=subprocess.DEVNULL)
    assert_same(path)
    write(tmp_path, {"ansible.cfg": configuration.replace("# ", "")})
    assert without_ansible(path) is None


@pytest.mark.parametrize(
    "files",
    [
        {"hosts.yml": "a: {hosts: {'h:2222': }}"},
        {"hosts.yml": "a: {hosts: {1234: }}"},
        {"hosts.yml": "a: {hosts: {'h[01:100]': }}"},
        {"hosts.yml": "a: {hosts: {a: }}"},
        {"hosts.yml": "a: {children: {ungrouped: }}"},
        {"hosts.yml": "a: {vars: {ansible_group_priority: 9}}"},
        {"hosts.yml": "a: {vars: {x: 2026-01-01 10:00:00}}"},
        {"hosts.yml": "a: {vars: {x: {1: b}}}"},
        {"hosts.yml": "a: {vars: {x: !other b}}"},
        {"hosts.yml": "a: {vars: {x: !!int b}}"},
        {"hosts.yml": '{"a": {"vars": {"x": 1e3}}}'},
        {"hosts.yml": "# nothing"},
        {"hosts.txt": "a: {hosts: {h: }}"},
        {"hosts.yml": "a: {hosts: {h: }}", "vars_plugins/own.py": ""},
        {"hosts": "[a]\nh:2222"},
        {"hosts": "[a]\nh word"},
        {"hosts": "[a]\nh x='open"},
        {"hosts": "[a]\nh x=b'bytes'\n[a:vars]\ny=1j"},
        {"hosts": "[a]\n[b:vars]\nx=1"},
        {"hosts": "[a]\n[a:vars]\nword"},
        {"hosts": "[a:children]\nabsent"},
        {"hosts": "[a]\n[b:other]"},
        {"hosts": "[a]\n[b] ; comment"},
        {"hosts": "#!/bin/sh"},
    ],
    ids=str,
)
def test_what_is_unusual_or_wrong_is_left_to_ansible(tmp_path: Path, files: dict[str, str]) -> None:
    assert without_ansible(write(tmp_path, files)) is None


@pytest.mark.parametrize("name", ["HASH_BEHAVIOUR", "PRECEDENCE", "VARS_ENABLED", "VARS_PLUGINS", "HOME"])
def test_ansible_reads_the_inventory_if_its_environment_changes_the_rules(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    monkeypatch.setenv(f"ANSIBLE_{name}", "x")
    assert without_ansible(write(tmp_path, {"hosts.yml": YAML})) is None


def test_a_usual_inventory_starts_no_program(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ansible, "run", lambda argv, **_: pytest.fail(f"started {argv}"))
    hosts = "[masters]\n192.0.2.11\n[workers]\n10.1.[1:2].[1:50]\n"
    cluster = inventory.read(write(tmp_path, {"hosts": hosts, "group_vars/all.yml": VARIABLES}))
    assert len(cluster.workers) == 100
