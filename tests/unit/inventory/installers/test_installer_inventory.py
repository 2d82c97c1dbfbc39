"""Edits of the inventories of kubeasz and kubespray, read back by Ansible's own parsers."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest
import yaml
from ansible.inventory.data import InventoryData
from ansible.parsing.dataloader import DataLoader
from ansible.plugins.loader import inventory_loader
from hypothesis import given, settings
from hypothesis import strategies as st

from scaler.errors import InputError
from scaler.inventory.installers import INSTALLERS
from scaler.inventory.installers.base import RoleChange
from scaler.inventory.installers.inventory import Inventory, read
from tests.fakes.context import host

if TYPE_CHECKING:
    from pathlib import Path

WORKER, MASTER = ("workers",), ("masters", "etcd")


def edit(path: Path, installer: str, *changes: RoleChange) -> list[str]:
    file = Inventory(INSTALLERS[installer], read(path))
    lines, content = file.edit(changes)
    file.write(content)
    return [line.text() for line in lines]


def edited(directory: Path, installer: str, text: str, *changes: RoleChange) -> str:
    path = directory / "hosts"
    path.write_text(text)
    edit(path, installer, *changes)
    return path.read_text()


def joins(name: str, number: int, roles: tuple[str, ...] = WORKER) -> RoleChange:
    return RoleChange(host(name, number), joins=True, roles=roles, member=name if "etcd" in roles else "")


def leaves(name: str, number: int, roles: tuple[str, ...] = WORKER, *, dead: bool = False) -> RoleChange:
    return RoleChange(host(name, number), joins=False, roles=roles, dead=dead)


def by_ansible(path: Path, plugin: str) -> InventoryData:
    """Parse a copy of ``path`` without its byte order mark."""
    copy, found = path.with_name("copy"), InventoryData()
    copy.write_bytes(path.read_bytes().removeprefix(b"\xef\xbb\xbf"))
    inventory_loader.get(plugin).parse(found, DataLoader(), str(copy))
    return found


def members(inventory: InventoryData, group: str) -> list[str]:
    return [each.name for each in inventory.groups[group].get_hosts()]


@st.composite
def inventories(draw: st.DrawFn) -> tuple[str, str, tuple[str, str], bytes]:
    """Return an installer, a plugin of Ansible, the groups of masters and workers, and a file."""
    installer, plugin = draw(st.sampled_from([("kubeasz", "ini"), ("kubespray", "ini"), ("kubespray", "yaml")]))
    era = draw(st.integers(0, 1))
    masters, workers = (INSTALLERS[installer].groups[role][era] for role in ("masters", "workers"))
    count = draw(st.integers(1, 3))
    hosts = {
        f"10.0.0.{n}" if installer == "kubeasz" else f"node{n}": (
            {"k8s_nodename": f"node{n}"} if installer == "kubeasz" else {"ansible_host": f"10.0.0.{n}"}
        )
        for n in range(1, count + draw(st.integers(1, 3)) + 1)
    }
    names = list(hosts)
    defined, inherits = (installer == "kubespray" and draw(st.booleans()) for _ in range(2))
    groups: dict[str, Any] = {
        group: {"hosts": {name: None if defined or group == "etcd" else hosts[name] for name in inside}}
        for group, inside in draw(
            st.permutations([(masters, names[:count]), ("etcd", names[:count]), (workers, names[count:])])
        )
    }
    if inherits:
        groups["etcd"] = {"children": {masters: None}}
    if plugin == "yaml":
        tree = {"all": {**({"hosts": hosts} if defined else {}), "children": groups}}
        style = draw(st.sampled_from([False, None]))
        text = yaml.safe_dump(tree, sort_keys=False, indent=draw(st.sampled_from([2, 4])), default_flow_style=style)
        lines = text.replace(": null\n", ":\n").splitlines()
    else:
        lines = []
        for group, content in ({"all": {"hosts": hosts}, **groups} if defined else groups).items():
            ((kind, inside),) = content.items()
            lines.append(f"[{group}]" if kind == "hosts" else f"[{group}:children]")
            lines += [" ".join([name, *(f"{k}='{v}'" for k, v in (own or {}).items())]) for name, own in inside.items()]
    comments = [b"", b"# rack 1", b"#10.0.0.99", "# 主节点".encode()] + ["# 主节点".encode("gbk")] * (plugin == "ini")
    rows = [row for line in lines for row in (*draw(st.lists(st.sampled_from(comments), max_size=1)), line.encode())]
    end = draw(st.sampled_from([b"\n", b"\r\n"]))
    data = draw(st.sampled_from([b"", b"\xef\xbb\xbf"])) + end.join(rows) + draw(st.sampled_from([b"", end]))
    return installer, plugin, (masters, workers), data


@settings(max_examples=120, deadline=None, derandomize=True)
@given(inventories(), st.lists(st.sampled_from([WORKER, MASTER]), min_size=1, max_size=3))
def test_added_hosts_come_last_in_their_groups_and_their_removal_restores_every_byte(
    tmp_path_factory: pytest.TempPathFactory,
    inventory: tuple[str, str, tuple[str, str], bytes],
    roles: list[tuple[str, ...]],
) -> None:
    installer, plugin, (masters, workers), data = inventory
    path = tmp_path_factory.mktemp("inventory") / "hosts"
    path.write_bytes(data)
    before = by_ansible(path, plugin)
    changes = [joins(f"new{n}", 20 + n, each) for n, each in enumerate(roles)]
    edit(path, installer, *changes)
    assert edit(path, installer, *changes) == []
    after = by_ansible(path, plugin)
    names = {each.host.address if installer == "kubeasz" else each.host.name: each for each in changes}
    for group, role in ((masters, "masters"), ("etcd", "etcd"), (workers, "workers")):
        assert members(after, group) == members(before, group) + [n for n in names if role in names[n].roles]
    for name, change in names.items():
        expected = {"ansible_host": change.host.address, "ip": change.host.address}
        expected |= {"etcd_member_name": change.member} if change.member else {}
        own = {key: value for key, value in after.hosts[name].vars.items() if not key.startswith("inventory_")}
        assert own == ({"k8s_nodename": change.host.name} if installer == "kubeasz" else expected)
    edit(path, installer, *(each._replace(joins=False) for each in changes))
    assert path.read_bytes() == data


def test_a_host_keeps_its_other_groups_and_its_login(tmp_path: Path) -> None:
    text = "[kube_master]\n10.0.0.1\n[kube_node]\n10.0.0.2 ansible_port=2222\n[harbor]\n10.0.0.2\n"
    rest = "[kube_master]\n10.0.0.1\n[kube_node]\n[harbor]\n"
    assert edited(tmp_path, "kubeasz", text, leaves("w1", 2)) == f"{rest}10.0.0.2 ansible_port=2222\n"
    assert edited(tmp_path, "kubeasz", text, leaves("w1", 2, dead=True)) == rest


def test_a_worker_leaves_child_groups_and_its_definition(tmp_path: Path) -> None:
    text = "[all]\nm1\nW1 ansible_host=203.0.113.2\n[kube_control_plane]\nm1\n[gpu]\nW1\n[kube_node:children]\ngpu\n"
    assert "W1" not in edited(tmp_path, "kubespray", text, leaves("w1", 2))


def test_a_host_with_the_same_name_at_another_address_stays(tmp_path: Path) -> None:
    text = "[kube_control_plane]\nm1\n[kube_node]\nw1 ip=10.0.0.77\n"
    assert edited(tmp_path, "kubespray", text, leaves("w1", 2)) == text


def test_a_new_master_is_never_the_first(tmp_path: Path) -> None:
    text = "[kube_control_plane:children]\ncp\n[cp]\nm1\n[etcd:children]\ncp\n"
    edited(tmp_path, "kubespray", text, joins("m2", 2, MASTER))
    assert members(by_ansible(tmp_path / "hosts", "ini"), "kube_control_plane") == ["m1", "m2"]


def test_a_missing_group_gets_the_name_of_the_files_era(tmp_path: Path) -> None:
    assert "[kube-node]\nw1 " in edited(tmp_path, "kubespray", "[kube-master]\nm1\n", joins("w1", 2))


def test_a_name_of_digits_stays_text(tmp_path: Path) -> None:
    edited(tmp_path, "kubeasz", "[kube_master]\n10.0.0.1\n", joins("1.10", 2))
    assert by_ansible(tmp_path / "hosts", "ini").hosts["10.0.0.2"].vars["k8s_nodename"] == "1.10"


@pytest.mark.parametrize(
    ("text", "change"),
    [
        ("[kube_control_plane]\nm1\nm2\n[etcd:children]\nkube_control_plane\n", leaves("m2", 2, ("etcd",))),
        ("kube_node:\n  hosts:\n    w1: &login {ansible_port: 2}\n    w2: *login\n", leaves("w1", 2)),
        ("[kube_control_plane]\nm1\nold ip=10.0.0.2\n", joins("w1", 2)),
        ("plugin: constructed\n", joins("w1", 2)),
        ("#!/bin/sh\n", joins("w1", 2)),
    ],
)
def test_a_change_that_is_not_safe_is_refused(tmp_path: Path, text: str, change: RoleChange) -> None:
    with pytest.raises(InputError):
        edited(tmp_path, "kubespray", text, change)
    assert (tmp_path / "hosts").read_text() == text


def test_the_same_names_at_other_addresses_are_another_cluster(tmp_path: Path) -> None:
    (tmp_path / "hosts").write_text("[kube_control_plane]\nnode1 ansible_host=10.9.0.1\n")
    with pytest.raises(InputError, match="another cluster"):
        Inventory(INSTALLERS["kubespray"], read(tmp_path / "hosts")).must_be_of([host("node1", 1)])
