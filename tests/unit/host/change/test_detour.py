"""The node of a master uses another API server, and gets its own files back."""

from __future__ import annotations

import json

import pytest

from scaler.host.change import files, units
from scaler.host.change.node import detour
from scaler.install.reference.master import host_pattern
from tests.fakes.context import host

OWN = f"(?:{host_pattern(host('m2', 2))}|127\\.0\\.0\\.1):6443"
OTHER = "10.0.0.1:6443"


def kubeconfig(server):
    return f"clusters:\n- cluster:\n    server: {server}\n"


class Node:
    """Services whose files are in a directory; ``restarted`` has their units."""

    def __init__(self, directory, monkeypatch):
        self.directory, self.paths, self.restarted = directory, {}, []
        self.records = str(directory / "records")
        monkeypatch.setattr(detour, "read_services", self._read_services)
        monkeypatch.setattr(detour, "unit_files", lambda _: [])
        monkeypatch.setattr(detour, "systemctl", lambda *_: None)
        monkeypatch.setattr(detour, "stop_relay", lambda: None)
        monkeypatch.setattr(units, "restart", self._restart)

    def add(self, service, name, text=None):
        path = self.directory / name
        self.paths.setdefault(service, []).append(str(path))
        if text:
            path.write_text(text)
        return path

    def begin(self, other=OTHER):
        detour.begin(OWN, other, "", self.records)

    def _read_services(self, _):
        return {name: {"unit": f"{name}.service"} for name in self.paths}, self.paths, []

    def _restart(self, _, unit):
        self.restarted.append(unit)
        return {"error": ""}


@pytest.fixture
def node(tmp_path, monkeypatch):
    return Node(tmp_path, monkeypatch)


@pytest.mark.parametrize(
    "text",
    [
        kubeconfig("https://10.0.0.2:6443"),
        kubeconfig("'https://M2.corp.test:6443/'"),
        json.dumps({"clusters": [{"cluster": {"server": "https://127.0.0.1:6443"}}]}),
        "OPTIONS=--master=https://m2:6443 --v=2\r\n",
    ],
)
def test_each_file_is_restored_byte_for_byte_also_after_a_repetition(node, text):
    path = node.add("kube-proxy", "settings", text)
    node.begin("10.0.0.3:6443")
    node.begin()
    assert f"https://{OTHER}" in path.read_text()
    detour.end(node.records)
    detour.end(node.records)
    assert (path.read_bytes(), node.restarted) == (text.encode(), ["kube-proxy.service"] * 3)


@pytest.mark.parametrize("server", [OTHER, "10.0.0.22:6443", "10.0.0.2:64430", "127.0.0.1:8443", "m22:6443"])
def test_a_node_behind_a_load_balancer_and_the_controllers_are_left_alone(node, server):
    texts = {"kubelet": kubeconfig(f"https://{server}"), "kube-scheduler": kubeconfig("https://10.0.0.2:6443")}
    paths = {name: node.add(name, name, text) for name, text in texts.items()}
    node.begin()
    assert {name: path.read_text() for name, path in paths.items()} == texts
    detour.end(node.records)
    assert node.restarted == []


def test_the_kubeconfig_that_a_kubelet_writes_meanwhile_gets_the_own_server(node):
    bootstrap = node.add("kubelet", "bootstrap", kubeconfig("https://10.0.0.2:6443"))
    written = node.add("kubelet", "kubeconfig")
    node.begin()
    written.write_text(bootstrap.read_text())
    bootstrap.unlink()
    detour.end(node.records)
    assert (written.read_text(), bootstrap.exists()) == (kubeconfig("https://10.0.0.2:6443"), False)


def test_a_detour_with_a_separate_record_is_ended(node, tmp_path):
    path = node.add("kubelet", "kubeconfig", kubeconfig(f"https://{OTHER}"))
    record = {
        "version": 1,
        "own": {},
        "server": f"https://{OTHER}",
        "originals": {str(path): "https://m2:6443"},
        "units": {"kubelet": "kubelet.service"},
    }
    files.write_record(f"{node.records}/detour", record)
    detour.end(node.records)
    assert (path.read_text(), node.restarted) == (kubeconfig("https://m2:6443"), ["kubelet.service"])
    assert list(tmp_path.iterdir()) == [path]
