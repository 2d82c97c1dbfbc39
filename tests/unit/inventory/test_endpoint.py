"""Only the address changes in an inventory and a kubeconfig, however they are written."""

from __future__ import annotations

import random
from typing import TYPE_CHECKING

import pytest
import yaml

from scaler.inventory import api_endpoint, reading
from tests.unit import examples

if TYPE_CHECKING:
    from pathlib import Path

OLD, NEW = "192.0.2.11:6443", "192.0.2.12:6443"
OTHERS = """\
cluster_name: prod
kubernetes_version: "1.30.4"
etcd_version: "3.5.9"
pod_cidr: 10.244.0.0/16
service_cidr: 10.96.0.0/16
cluster_dns: 10.96.0.10
"""
HOSTS = "[masters]\nm1 ansible_host=192.0.2.11\nm2 ansible_host=192.0.2.12\n"
KUBECONFIG = f"""\
# Für prod: https://{OLD}
clusters:
- name: copy
  cluster: {{server: "https://{OLD}", certificate-authority-data: Y2E=}}
- name: prod
  cluster:
    certificate-authority-data: Y2E=
    server: 'https://HERE'  # m1
contexts: [{{name: copy, context: {{cluster: copy}}}}, {{name: prod, context: {{cluster: prod}}}}]
current-context: prod
"""


@pytest.mark.parametrize(
    "files",
    [
        {"scaler.yml": f"\ufeff{OTHERS}api_endpoint: 'HERE'\r\n", "group_vars/masters.yml": f"api_endpoint: {OLD}\n"},
        {"hosts": f"{HOSTS}[all:vars]\n; {OLD}\napi_endpoint=HERE\n"},
        {"hosts": HOSTS.replace("ansible_host", "api_endpoint=HERE ansible_host")},
        {"host_vars/m1.yml": "api_endpoint: HERE\n", "host_vars/m2.json": '{"api_endpoint": "HERE"}'},
    ],
)
def test_the_variable_changes_where_hosts_get_it_from(tmp_path: Path, files: dict[str, str]) -> None:
    files = {"hosts": HOSTS, "group_vars/all.yml": OTHERS, **files}
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_bytes(text.replace("HERE", OLD).encode())
    cluster = reading.read(tmp_path / "hosts")
    for _ in range(2):
        api_endpoint.change(cluster, "api_endpoint", OLD, NEW)
        assert {name: (tmp_path / name).read_bytes().decode() for name in files} == {
            name: text.replace("HERE", NEW) for name, text in files.items()
        }


def test_no_other_value_or_comment_changes() -> None:
    chance = random.Random(1)  # noqa: S311 - seeded
    for _ in range(300):
        new, quote, end = (chance.choice(each) for each in ([NEW, "[fd00::2]:6443"], ["", "'", '"'], ["\n", "\r\n"]))
        others = [f"# api_endpoint: {OLD}", f"x_api_endpoint: {OLD}", "", f"x_é: [{OLD}]"]
        space, comment = chance.choice([" ", "   ", f"{end}  "]), chance.choice(["", f" # api_endpoint: {OLD}"])
        lines = chance.sample(others, chance.randint(0, 4))
        at = chance.randint(0, len(lines))
        lines.insert(at, f"api_endpoint:{space}{quote}{OLD}{quote}{comment}")
        text = end.join(lines)
        changed = api_endpoint.with_variable(text, at + 1, OLD, new)
        assert changed
        assert yaml.safe_load(changed) == yaml.safe_load(text) | {"api_endpoint": new}
        assert changed.replace(new if quote or new == NEW else f'"{new}"', OLD) == text
        assert api_endpoint.with_variable(text, at + 1, OLD[:-1], new) is None


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_only_the_current_contexts_server_changes_also_behind_a_link(tmp_path: Path, encoding: str) -> None:
    text, link = KUBECONFIG.replace("\n", "\r\n"), tmp_path / "admin.kubeconfig"
    link.symlink_to("config")
    link.write_bytes(text.replace("HERE", OLD).encode(encoding))
    api_endpoint.change(
        examples.cluster(settings=examples.settings(admin_kubeconfig=link)), "admin_kubeconfig", OLD, NEW
    )
    assert (link.is_symlink(), link.read_bytes()) == (True, text.replace("HERE", NEW).encode(encoding))
