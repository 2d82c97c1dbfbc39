"""A copy of a master gets the accounts of the reference's components, and the owners and modes of their files."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import pytest

from scaler.errors import PreflightError
from scaler.host.common import Process
from scaler.host.read import permissions
from scaler.install.masters import Installation
from scaler.install.reference import master
from scaler.install.reference.component_files import Account, ComponentFiles, FoundFile
from scaler.install.reference.master import Part
from scaler.install.reference.master_bundle import Reference
from tests.fakes.context import host
from tests.fakes.ssh import FakeSsh
from tests.messages import naming

M1, M2 = host("m1", 1), host("m2", 2)
KEY = "-----BEGIN PRIVATE KEY-----"
ROOT = Account(user="root", uid=0, groups={"root": 0})
K8S = Account(user="k8s", uid=1500, groups={"k8s": 1500, "ssl": 40, "sudo": 27}, member_of=("k8s", "ssl", "sudo"))
ETCD = Account(user="etcd", uid=1501, groups={"etcd": 1501})


def part(command: str, account: Account, files: dict[str, tuple[str, str, str]], **more: Any) -> Part:
    """Return one component, with the text, the owner and the mode of each file."""
    name = command.partition(" ")[0]
    setup = ComponentFiles(
        units=(f"{name}.service",),
        commands={name: tuple(command.split())},
        accounts={name: account},
        files={path: FoundFile(text=text, mode=mode) for path, (text, _, mode) in files.items()},
        owners={path: owner for path, (_, owner, _) in files.items()} | more.pop("owners", {}),
        kubeconfigs={},
        **more,
    )
    return Part(M1, setup)


def bundle(tmp_path: Path, *parts: Part) -> dict[str, Any]:
    return Reference(parts, {"m2": {}}).variables(Installation(M2, "masters", tmp_path, "", [], 0, dict, int))


def access(wanted: dict[str, Any], path: str) -> str:
    return next("{owner}:{group} {mode}".format_map(each) for each in wanted["files"] if each["dest"] == path)


@pytest.mark.parametrize(
    ("account", "text", "owner", "mode", "expected"),
    [
        (K8S, KEY, "root:k8s", "0640", "root:k8s 0640"),
        (K8S, KEY, "k8s:root", "0400", "k8s:root 0400"),
        (K8S, KEY, "alice:ssl", "0640", "root:ssl 0640"),
        (K8S, KEY, "root:root", "0644", "k8s:root 0600"),
        (K8S, "settings", "alice:alice", "0664", "root:root 0664"),
        (ROOT, KEY, "alice:alice", "0644", "root:root 0600"),
    ],
)
def test_a_file_keeps_the_accounts_of_components_and_no_key_is_open_to_all(
    tmp_path: Path, account: Account, text: str, owner: str, mode: str, expected: str
) -> None:
    wanted = bundle(tmp_path, part("kube-apiserver --f=/f", account, {"/f": (text, owner, mode)}))
    assert access(wanted, "/f") == expected


def test_a_key_that_two_users_read_stays_readable_for_both(tmp_path: Path) -> None:
    key = (KEY, "root:root", "0644")
    etcd = part(
        "etcd --key-file=/both --f=/config", ETCD, {"/both": key, "/config": ("k: /own", "a:a", "0644"), "/own": key}
    )
    wanted = bundle(tmp_path, etcd, part("kube-apiserver --etcd-keyfile=/both", K8S, {"/both": key}))
    assert (access(wanted, "/both"), access(wanted, "/own")) == ("root:root 0644", "etcd:root 0600")


def test_a_user_joins_only_the_groups_that_open_files(tmp_path: Path) -> None:
    directories = {"owners": {"/ssl": "alice:ssl"}, "directory_modes": {"/ssl": "0750", "/opt": "0755"}}
    wanted = bundle(tmp_path, part("kube-apiserver", K8S, {}, **directories))
    assert wanted["users"] == [{"name": "k8s", "home": "/", "groups": ["ssl"]}]
    assert wanted["owners"] == {
        "/ssl": {"owner": "root", "group": "ssl", "mode": "0750"},
        "/opt": {"owner": "root", "group": "root", "mode": "0755"},
    }


def test_a_unit_names_the_accounts_whose_numbers_it_had(tmp_path: Path) -> None:
    unit = "User=1500\nGroup = 1500\nSupplementaryGroups=40 adm\nLimitNOFILE=1500\n"
    (file,) = bundle(tmp_path, part("kube-apiserver", K8S, {"/u.service": (unit, "a:a", "0644")}))["files"]
    assert Path(file["src"]).read_text() == "User=k8s\nGroup = k8s\nSupplementaryGroups=ssl adm\nLimitNOFILE=1500\n"


@pytest.mark.parametrize(
    ("account", "with_acl", "cause", "remedy"),
    [(Account(user="", uid=61500, groups={}), (), "61500", "User="), (K8S, ("/key",), "/key", "setfacl -b /key")],
)
def test_access_that_cannot_be_copied_is_refused(
    monkeypatch: pytest.MonkeyPatch, account: Account, with_acl: tuple[str, ...], cause: str, remedy: str
) -> None:
    setup = part("kube-apiserver", account, {}, with_acl=with_acl).setup
    monkeypatch.setattr(master, "find", lambda *_, **__: setup)
    with pytest.raises(PreflightError) as refusal:
        master.read(FakeSsh({}), M1, ["kube-apiserver"])
    assert (refusal.value.message, refusal.value.hint) == (naming("m1", cause), naming(remedy))


def test_reads_the_account_of_a_process_and_the_modes_above_a_file(tmp_path: Path) -> None:
    account = Account.model_validate(permissions.account_of(Process(str(os.getpid()))))
    assert (account.uid, os.getgid() in account.groups.values()) == (os.getuid(), True)
    (tmp_path / "pki").mkdir()
    (tmp_path / "pki").chmod(0o710)
    (tmp_path / "pki/key").touch()
    modes = permissions.directory_modes(permissions.with_parents([f"{tmp_path}/pki/key"]))
    assert (modes[f"{tmp_path}/pki"], len(modes)) == ("0710", len(tmp_path.parents) + 1)
