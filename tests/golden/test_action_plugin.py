from __future__ import annotations

import base64
import fcntl
import hashlib
import importlib.util
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest
import yaml
from ansible.errors import AnsibleActionFail
from ansible.parsing.dataloader import DataLoader
from ansible.template import Templar, trust_as_template

from scaler import assets
from scaler.clients.ansible.host_modules import HostModule
from scaler.clients.ansible.templates import render
from tests.golden.templates import OF_THE_CONTROLLER, VALUES

if TYPE_CHECKING:
    from pathlib import Path

FOUND = (p.relative_to(assets.TEMPLATES).as_posix() for p in assets.TEMPLATES.rglob("*") if p.is_file())
TEMPLATES = sorted(name for name in FOUND if not name.startswith(OF_THE_CONTROLLER))
EVERYTHING = {
    **VALUES,
    "kubernetes_version": "1.20.2",
    "secret": "c2VjcmV0",
    "ca": "Q0E=",
    "server": "https://10.0.0.5:6443",
    "user": "kubelet-bootstrap",
    "token": "abcdef.0123456789abcdef",
    "certificate": "",
    "key": "",
}


def plugin(variables: dict[str, Any]) -> Any:
    """Return the action plugin as Ansible makes it, but for what it needs to reach a host."""
    spec = importlib.util.spec_from_file_location("plugin", assets.PLAYBOOKS / "action_plugins" / "scaler_bundle.py")
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    made = module.ActionModule.__new__(module.ActionModule)
    made._templar = Templar(loader=DataLoader(), variables=variables)
    return made


@pytest.mark.parametrize("template", TEMPLATES)
def test_ansible_renders_the_same_bytes_as_scaler(template: str) -> None:
    assert plugin(EVERYTHING)._content("template", template, EVERYTHING) == render(template, **EVERYTHING).encode()


def test_a_variable_that_is_made_from_others_is_rendered_with_its_value() -> None:
    variables = {**EVERYTHING, "node_name": trust_as_template("{{ cluster_name }}-n1")}
    text = plugin(variables)._content("template", "kube-proxy/config.yaml.j2", variables).decode()
    assert text == render("kube-proxy/config.yaml.j2", **{**EVERYTHING, "node_name": "prod-n1"})


def test_what_an_operator_wrote_is_data_and_no_template() -> None:
    variables = {**EVERYTHING, "kubelet_config": {"providerID": "{{ lookup('pipe', 'false') }}"}}
    text = plugin(variables)._content("template", "kubelet/config.yaml.j2", variables).decode()
    assert yaml.safe_load(text)["providerID"] == "{{ lookup('pipe', 'false') }}"


def test_a_variable_that_is_missing_fails_with_its_name() -> None:
    variables = {name: value for name, value in EVERYTHING.items() if name != "cluster_dns"}
    with pytest.raises(AnsibleActionFail, match=r"kubelet/config\.yaml\.j2: 'cluster_dns' is undefined"):
        plugin(variables)._content("template", "kubelet/config.yaml.j2", variables)


def test_content_and_files_are_sent_as_they_are(tmp_path: Path) -> None:
    (tmp_path / "file").write_bytes(b"\x00{{ no }}\n")
    made = plugin({})
    assert made._content("content", "{{ no }}", {}) == b"{{ no }}"
    assert made._content("src", str(tmp_path / "file"), {}) == b"\x00{{ no }}\n"


def acting(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *names: str, **args: Any) -> Any:
    """Return the plugin with a task for binaries whose content is their name, and for a template that is missing."""
    made = plugin({})
    for name in names:
        (tmp_path / name).write_text(name)
    (tmp_path / "sums").write_text("".join(f"{sha256(name)}  {name}\n" for name in names))
    files = [{"dest": str(tmp_path / "bin" / name), "binary": name} for name in names]
    files.append({"dest": "/etc/x", "template": "no/such.j2"})
    task = {"store": str(tmp_path), "manifest": str(tmp_path / "sums"), "files": files, **args}
    made._task = SimpleNamespace(args=task, check_mode=False)
    monkeypatch.setattr("ansible.plugins.action.ActionBase.run", lambda *_: {})
    return made


def sha256(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def test_the_module_runs_only_when_the_sender_has_ended(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    made, lock = acting(tmp_path, monkeypatch, files=[], sent_ahead=True), tmp_path / "sending"
    monkeypatch.setattr(made, "_low_level_execute_command", lambda *_, **__: {})
    sender, flock = lock.open("w"), fcntl.flock
    flock(sender, fcntl.LOCK_EX)

    def end_sender_and_lock(*arguments: Any) -> None:
        sender.close()
        flock(*arguments)

    monkeypatch.setattr(fcntl, "flock", end_sender_and_lock)
    monkeypatch.setattr(HostModule, "act", lambda *_: {"sender_has_ended": sender.closed})
    assert made.run(task_vars={"scaler_sending": str(lock)})["sender_has_ended"]


def test_only_binaries_are_brought_ahead_of_time_and_nothing_is_rendered(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    made, asked, sent = acting(tmp_path, monkeypatch, "kubelet", state="cached"), [], list[str]()

    def module(_plugin: Any, given: dict[str, Any], _: Any) -> dict[str, Any]:
        asked.append(dict(given))
        return {"missing": [] if "payload" in given else [sha256("kubelet")], "zstd": False}

    monkeypatch.setattr("scaler.clients.ansible.host_modules.HostModule.act", module)
    monkeypatch.setattr(made, "_send", lambda blobs, **_: sent.extend(blobs))
    monkeypatch.setattr(made, "_low_level_execute_command", lambda _: {"rc": 0})
    made.run(task_vars={})
    assert sent == [sha256("kubelet")]
    assert [file["dest"] for file in asked[0]["files"]] == [str(tmp_path / "bin" / "kubelet")]


@pytest.mark.parametrize(
    ("in_inventory", "on_host", "wanted"),
    [
        ("", "", {"mode": "iptables"}),
        ("", "ipvs:\n  scheduler: sh\nmode: ipvs\n", {"mode": "ipvs", "ipvs": {"scheduler": "sh"}}),
        ("nftables", "mode: iptables\n", {"mode": "nftables"}),
    ],
)
def test_kube_proxy_gets_a_corrected_setting_and_keeps_a_mode_that_the_inventory_does_not_set(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, in_inventory: str, on_host: str, wanted: dict[str, Any]
) -> None:
    role = yaml.safe_load((assets.PLAYBOOKS / "roles/kube_proxy/defaults/main.yml").read_text())
    (entry,) = [file for file in role["_kube_proxy_bundle"]["files"] if file["dest"].endswith("config.yaml")]
    variables = {**EVERYTHING, "kube_proxy_mode": in_inventory, "kube_proxy_ipvs_scheduler": ""}
    variables |= {"kube_proxy_conntrack_min": 0}
    made = plugin(variables)
    monkeypatch.setattr(made, "_low_level_execute_command", lambda _: {"stdout": on_host})
    file = made._file(entry, variables, tmp_path, {}, {})
    config = yaml.safe_load(base64.b64decode(file["content"]))
    assert not file.get("keep")
    assert config["conntrack"]["min"] == 0
    assert {key: config[key] for key in ("mode", "ipvs") if key in config} == wanted


def test_a_line_break_in_a_variable_is_refused_in_a_playbook_that_is_run_by_hand() -> None:
    variables = {**EVERYTHING, "kubelet_environment": ["B=b\nc"]}
    with pytest.raises(AnsibleActionFail, match="kubelet_environment"):
        plugin(variables)._content("template", "kubelet/kubelet.service.j2", variables)
