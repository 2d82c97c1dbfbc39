"""Input above a limit is refused with its place, before Ansible reads it."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.clients.kube import kubeconfig, manifests
from scaler.clients.local import text
from scaler.errors import InputError
from scaler.install.reference import stored
from scaler.inventory import ansible, reading
from scaler.lint.service import inspect_file
from tests.messages import naming
from tests.unit.cli.inventories import invoke_cli, written
from tests.unit.examples import aliases
from tests.unit.inventory.files import HOSTS, VARIABLES

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

ALIASES = aliases("x", "[%s]", 10)
NESTED = "x_a: " + "[" * 200 + "]" * 200
TOO_MUCH = {
    "range": ({"hosts": "[masters]\nn[1:99999999]\n"}, "hosts:2: the range n[1:99999999] has more than 20,000 hosts"),
    "range with a port": ({"hosts": f"[masters]\nn[1:{'9' * 30}]:22\n"}, "hosts:2: the range"),
    "falling range": ({"hosts": "[masters]\nn[99999999:1:-1]\n"}, "hosts:2: the range"),
    "product": ({"hosts": "[masters]\n[a:z][a:z]-[001:100]\n"}, "hosts:2: the range"),
    "empty product": ({"hosts": "[masters]\nn[1:99999999][2:1]\n"}, "hosts:2: the range"),
    "range in YAML": ({"hosts.yml": "masters:\n  hosts:\n    n[1:99999999]:\n"}, "hosts.yml:3: the range"),
    "merged range": ({"hosts.yml": "masters:\n  <<: {hosts: {'n[1:99999]': }}\n"}, "hosts.yml:2: the range"),
    "range in a directory": (
        {"a.ini": "[masters]\nm1\n", "b.ini": "", "more/c.ini": "n[1:99999]\n", "group_vars/all.yml": ""},
        "more/c.ini:1: the range",
    ),
    "long name": ({"hosts": f"[masters]\n{'n' * 2000}[1:9]\n"}, "hosts:2: a host or range has more than 1000"),
    "hosts": ({"hosts": "[masters]\na[1:15000]\nb[1:15000]\n"}, "hosts:3: the inventory has more than 20,000 hosts"),
    "members": (
        {"hosts": "[a]\nn[1:10000]\n" + "".join(f"[g{n}:children]\na\n" for n in range(60))},
        "the groups have more than 500,000 members",
    ),
    "nested groups": (
        {"hosts": "".join(f"[g{n}:children]\ng{n + 1}\n" for n in range(2000))},
        "groups are nested more than 50 levels deep",
    ),
    "cycle": ({"hosts": "[a:children]\nb\n[b:children]\nc\n[c:children]\na\n"}, "hosts:6: group a contains itself"),
    "variables of all hosts": (
        {"hosts": "[masters]\nn[1:5000]\n", "group_vars/masters.yml": aliases("x", "[%s]", 5)},
        "masters.yml:4: with x_a3, the variables of all hosts have more than 5,000,000 values",
    ),
    "aliases in hosts.yml": ({"hosts.yml": ALIASES}, "hosts.yml:7: has more than 1,000,000 values"),
    "aliases in group_vars": ({"hosts.yml": HOSTS, "group_vars/all.yml": ALIASES}, "all.yml:7: has more than"),
    "aliases in host_vars": ({"hosts.yml": HOSTS, "host_vars/m1/a.yml": ALIASES}, "a.yml:7: has more than"),
    "aliases in scaler.yml": ({"hosts.yml": HOSTS, "scaler.yml": ALIASES}, "scaler.yml:7: has more than"),
    "aliases for a plugin": ({"hosts.yml": f"plugin: constructed\n{ALIASES}"}, "hosts.yml:8: has more than"),
    "aliases of a cloud": ({"group_vars/all.yml": f"kind: eks\n{ALIASES}"}, "all.yml:8: has more than"),
    "nesting in group_vars": ({"hosts.yml": HOSTS, "group_vars/all.json": NESTED}, "all.json:1: is nested more"),
    "nesting of a cloud": ({"group_vars/all.yml": f"kind: eks\n{NESTED}"}, "all.yml:2: is nested more"),
}


@pytest.mark.parametrize("case", TOO_MUCH)
def test_an_inventory_over_a_limit_is_refused_before_ansible_reads_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, case: str
) -> None:
    monkeypatch.setattr(ansible, "read", lambda *_, **__: pytest.fail("Ansible was started"))
    files, message = TOO_MUCH[case]
    done = invoke_cli("show", "--cluster", written(tmp_path, files))
    assert (done.exit_code, message in done.stderr) == (3, True), done.stderr


@pytest.mark.parametrize(
    "read",
    [
        kubeconfig.read,
        manifests.read,
        lambda path: stored.read(path.parent),
        lambda path: inspect_file(path, "kubelet", target="1.30"),
    ],
)
def test_other_files_have_the_same_limits(tmp_path: Path, read: Callable[[Path], object]) -> None:
    (tmp_path / "index.yml").write_text(ALIASES)
    with pytest.raises(InputError, match=r"index\.yml:7: .*1,000,000"):
        read(tmp_path / "index.yml")


def test_set_option_enforces_yaml_limits(tmp_path: Path) -> None:
    done = invoke_cli("new", str(tmp_path / "a"), "--masters", "192.0.2.11", "--set", f"images={'[' * 200}{']' * 200}")
    assert (done.exit_code, done.stderr) == (3, naming("--set images:1", "100 levels"))


def test_a_file_of_variables_that_is_too_large_is_refused(tmp_path: Path) -> None:
    written(tmp_path, {"hosts.yml": HOSTS, "group_vars/all.yml": ""})
    with (tmp_path / "group_vars" / "all.yml").open("w") as file:
        file.write("# Large.\n")
        file.truncate(text.MAX_BYTES + 1)
    done = invoke_cli("show", "--cluster", str(tmp_path))
    assert (done.exit_code, done.stderr) == (3, naming("all.yml", "32 MB"))


@pytest.mark.ansible
def test_5000_hosts_are_read(tmp_path: Path) -> None:
    hosts = "[masters]\n192.0.2.11\n[workers]\n198.18.[0:19].[1:250]\n"
    written(tmp_path, {"hosts": hosts, "group_vars/all.yml": VARIABLES})
    assert len(reading.read(tmp_path).workers) == 5000
