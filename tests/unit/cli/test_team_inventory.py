"""Hosts join and leave a team's inventory: nested groups, ranges, several files, labels and inherited logins."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
import yaml
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.inventory import ranges, reading, writing
from scaler.model.state import Node
from scaler.nodes import marks
from scaler.session import session as sessions
from tests.messages import naming
from tests.unit.cli.commands import run_json
from tests.unit.cli.new_hosts import with_inventory, write_variables
from tests.unit.inventory.files import VARIABLES, write

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Cluster

HEAD = "[masters]\nm1 ansible_host=10.0.0.1\n[etcd:children]\nmasters\n"
FLAT = f"{HEAD}[workers]\nw1 ansible_host=10.0.0.2\n[standby]\nn6 ansible_host=10.0.0.26\n"
NESTED = f"""{HEAD}
[workers:children]
web
batch  # at night

[web]
w1 ansible_host=10.0.0.2

[batch]
# The big one.
n3 ansible_host=10.0.0.23  # rack 2
n4 ansible_host=10.0.0.24

[batch:vars]
ansible_user=batch
pool=db

[monitored]
n3

[standby]
"""


def cluster_of(directory: Path, files: dict[str, str]) -> Cluster:
    write(directory, {"group_vars/all.yml": VARIABLES + "pools: {db: {}}\n", **files})
    return reading.read(directory)


def leave(cluster: Cluster, name: str, groups: tuple[str, ...] = ("workers",)) -> Cluster:
    writing.leave(cluster, [cluster.hosts()[name]], [], groups)
    return reading.read(cluster.directory)


def join(cluster: Cluster, name: str, group: str = "workers") -> Cluster:
    writing.move(cluster, [cluster.hosts()[name]], group)
    return reading.read(cluster.directory)


def test_u5_a_host_leaves_a_child_group_with_its_login_and_pool_and_returns_there(tmp_path: Path) -> None:
    left = leave(cluster_of(tmp_path, {"hosts.ini": NESTED}), "n3")
    (spare,) = left.waiting("db")
    assert (spare.name, spare.connection.user) == ("n3", "batch")
    assert (
        "[standby]\n# The big one.\nn3 standby_from=batch ansible_host=10.0.0.23  # rack 2\n"
        in left.hosts_file.read_text()
    )
    assert join(left, "n3").hosts_file.read_text() == NESTED


def test_u5_the_same_in_yaml(tmp_path: Path) -> None:
    batch = {"hosts": {"n3": {"ansible_host": "10.0.0.23"}, "n4": {"ansible_host": "10.0.0.24"}}}
    groups = {
        "masters": {"hosts": {"10.0.0.1": None}},
        "workers": {"children": {"all_batch": {"children": {"b": batch}}}},
    }
    text = yaml.safe_dump({"all": {"children": groups}})
    left = leave(cluster_of(tmp_path, {"hosts.yml": text}), "n3")
    assert [host.name for host in left.standby] == ["n3"]
    assert join(left, "n3").hosts_file.read_text().startswith(text)


def test_u5_a_host_joins_from_a_child_group_of_standby(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    hosts = FLAT.replace("[workers]", "[workers:children]\nweb\n[web]").replace(
        "[standby]", "[standby:children]\nx\n[x]"
    )
    with_inventory(tmp_path, monkeypatch, "hosts.ini", hosts)
    assert run_json("add-node", "n6", "--yes")["exit_code"] == 0
    cluster = reading.read(tmp_path)
    assert ([host.name for host in cluster.workers], cluster.standby) == (["n6", "w1"], ())


@pytest.mark.parametrize("command", ["add-node n6", "scale --workers 2"])
def test_u5_the_plan_fails_where_the_run_could_not_edit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, command: str
) -> None:
    groups = {"masters": ["m1"], "workers": ["w1"], "standby": ["n6"]}
    hostvars = {name: {"ansible_host": f"10.0.0.{number}"} for name, number in {"m1": 1, "w1": 2, "n6": 26}.items()}
    listing = str({**groups, "_meta": {"hostvars": hostvars}}).replace("'", '"')
    with_inventory(tmp_path, monkeypatch, "hosts", f"#!/bin/sh\necho '{listing}'\n")
    (tmp_path / "hosts").chmod(0o755)
    planned, done = (run_json(*command.split(), option) for option in ("--plan", "--yes"))
    assert planned["exit_code"] == done["exit_code"] == 3
    assert planned["error"]["message"] == naming("a program", "cannot edit")
    jobs = {"jobs": {"down": {"schedule": "20:00", "action": {"do": "remove-node", "hosts": ["w1"]}}}}
    write_variables(tmp_path, "jobs.yaml", jobs | {"cluster": reading.read(tmp_path).name, "time_zone": "UTC"})
    checked = CliRunner().invoke(app, ["job", "check", "--offline", "--cluster", str(tmp_path)])
    assert (checked.exit_code, checked.output) == (4, naming("a program", "cannot edit"))


def test_a_worker_of_a_child_group_becomes_a_master(tmp_path: Path) -> None:
    cluster = join(cluster_of(tmp_path, {"hosts.ini": NESTED}), "n3", "masters")
    assert [[host.name for host in group] for group in (cluster.etcd, cluster.workers)] == [["m1", "n3"], ["w1", "n4"]]


def test_a_host_keeps_the_other_role_that_its_child_group_gave_it(tmp_path: Path) -> None:
    cluster = leave(cluster_of(tmp_path, {"hosts.ini": f"{NESTED}[loadbalancers:children]\nweb\n"}), "w1")
    assert ([host.address for host in cluster.loadbalancers], cluster.standby) == (["10.0.0.2"], ())


@pytest.mark.parametrize(
    ("pattern", "name"),
    [
        ("w[a:e]", "wc"),
        ("w[1:9:2]", "w5"),
        ("r[1:3]-w[08:11]", "r2-w10"),
        ("w[08:11]", "w08"),
        ("w[a:b]x[1:2]", "wbx2"),
    ],
)
def test_a_host_leaves_any_range(tmp_path: Path, pattern: str, name: str) -> None:
    names = ranges.expand(pattern)
    lines = "".join(f"{each} ansible_host=10.1.0.{number + 1}\n" for number, each in enumerate(names))
    hosts = f"{HEAD}[addresses]\n{lines}[workers]\n{pattern} failure_domain=a\n"
    cluster = leave(cluster_of(tmp_path, {"hosts.ini": hosts}), name)
    assert {host.name for host in cluster.workers} == set(names) - {name}
    assert [(host.name, host.failure_domain) for host in cluster.standby] == [(name, "a")]


def test_in_a_directory_a_host_moves_within_its_file(tmp_path: Path) -> None:
    files = {"10-masters": HEAD, "20-racks/a.yml": "a: {hosts: {w1: {ansible_host: 10.0.0.2}}}\n"}
    files |= {"30-groups": "[a]\n[workers:children]\na\n", "40-plugin.yml": "plugin: constructed\ngroups: {x: true}\n"}
    left = leave(cluster_of(tmp_path, files), "w1")
    assert [host.name for host in left.standby] == ["w1"]
    assert [name for name, text in files.items() if (tmp_path / name).read_text() != text] == ["20-racks/a.yml"]
    assert [host.name for host in join(left, "w1").workers] == ["w1"]


def test_u8_a_new_host_gets_only_the_variables_that_it_does_not_inherit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    write(tmp_path, {"home/.ssh/ops": "", "home/.ssh/other": "", "prod/host_vars/n5.yml": "ansible_port: 2205"})
    login = "[all:vars]\nansible_ssh_user=ops\nansible_ssh_private_key_file=~/.ssh/ops\n"
    with_inventory(tmp_path / "prod", monkeypatch, "hosts.ini", FLAT + login)
    assert run_json("add-node", "n5=10.0.0.25", "--yes").get("error") is None
    assert run_json("add-node", "n4=10.0.0.24", "--key", "~/.ssh/other", "--user", "ann", "--yes").get("error") is None
    lines = (tmp_path / "prod/hosts.ini").read_text().splitlines()
    assert "n5 ansible_host=10.0.0.25" in lines
    assert "n4 ansible_host=10.0.0.24 ansible_ssh_user=ann ansible_ssh_private_key_file='~/.ssh/other'" in lines


def test_a_host_of_another_group_joins_by_its_name(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with_inventory(tmp_path, monkeypatch, "hosts.ini", FLAT.replace("standby", "new"))
    assert run_json("add-node", "n6", "--yes").get("error") is None
    assert "[workers]\nw1 ansible_host=10.0.0.2\nn6\n[new]\nn6 ansible_host" in (tmp_path / "hosts.ini").read_text()


def test_r11_hosts_that_are_listed_by_address_have_their_node_name(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    hosts = "[master]\n10.0.0.1 node_name=m1 ansible_connection=local\n[kube-worker]\n10.0.0.2 node_name=w1\n"
    with_inventory(tmp_path, monkeypatch, "hosts.ini", hosts)
    assert run_json("add-node", "n6=10.0.0.26", "--yes").get("error") is None
    assert [host.name for host in reading.read(tmp_path).nodes] == ["m1", "w1", "n6"]
    assert (tmp_path / "hosts.ini").read_text() == f"{hosts}10.0.0.26 ansible_host=10.0.0.26 node_name=n6\n"


@pytest.mark.parametrize("host", ["n6", "n5=10.0.0.25"])
@pytest.mark.parametrize("name", ["hosts.ini", "hosts.yml"])
def test_labels_and_taints_are_on_the_node_and_in_the_inventory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str, host: str
) -> None:
    addresses = {"masters": ("m1", 1), "workers": ("w1", 2), "standby": ("n6", 26)}
    groups = {group: {"hosts": {n: {"ansible_host": f"10.0.0.{at}"}}} for group, (n, at) in addresses.items()}
    live = with_inventory(tmp_path, monkeypatch, name, FLAT if name == "hosts.ini" else yaml.safe_dump(groups))
    write_variables(tmp_path, "group_vars/workers.yml", {"node_labels": {"site": "a", "disk": "hdd"}})
    options = ["--label", "disk=ssd", "--label", "version=1.10", "--taint", "gpu=true:NoSchedule", "--pool", "web"]
    assert run_json("add-node", host, *options, "--yes").get("error") is None
    node = live.fakes.kube.of("Node")[host[:2]]
    labels = {"site": "a", "disk": "ssd", "version": "1.10"}
    assert (labels | {"tier": "web"}).items() <= node["metadata"]["labels"].items()
    assert {taint["key"] for taint in node["spec"]["taints"]} == {"gpu", "dedicated"}
    cluster = sessions.read_cluster("prod")
    written = cluster.hosts()[host[:2]]
    assert (written.node_labels, [taint.text for taint in written.node_taints]) == (labels, ["gpu=true:NoSchedule"])
    assert not marks.change_of(cluster, written, Node.model_validate(node)).lines()


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ("n6 --label disk", ("--label disk", "KEY=VALUE")),
        ("n6 --label a={{x}}", ("--label.a", "is not a label's value")),
        ("n6 --label a=1 --label a=2", ("--label a", "two values")),
        ("n6 --taint a=b", ("--taint", "is not a taint")),
        ("n6 --label scaler.dev/pool=a", ("scaler's own",)),
        ("n6 --label node-role.kubernetes.io/master=", ("would make the worker a master",)),
        ("n5=10.0.0.25 --label a=b", ("overrides the node_labels",)),
        ("w1 --label a=b", ("already a worker",)),
    ],
)
def test_a_label_that_cannot_take_effect_is_refused_before_any_change(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, options: str, words: tuple[str, ...]
) -> None:
    live = with_inventory(tmp_path, monkeypatch, "hosts.ini", FLAT)
    write_variables(tmp_path, "host_vars/n5.yml", {"node_labels": {"c": "d"}})
    result = run_json("add-node", *options.split(), "--yes")
    assert (result["exit_code"], result["error"]["message"]) == (3, naming(*words))
    assert set(live.fakes.kube.of("Node")) == {"m1", "w1"}
    assert (tmp_path / "hosts.ini").read_text() == FLAT
