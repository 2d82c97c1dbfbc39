"""Preflight compares a host's runtime with that of running nodes, and checks its name servers."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from scaler.host.read.node import setup as node_setup
from scaler.host.read.node.setup import CERTS, CONFIG
from scaler.model.facts import NodeSetup
from scaler.preflight import HostFinding, examine
from scaler.preflight.resolv_conf import DEFAULT, RESOLVED
from tests.messages import naming
from tests.unit.preflight.subjects import adopted, subject, with_kubelet_config

CRI = 'plugins."io.containerd.grpc.v1.cri"'
HOSTS = f"{CERTS}/r.test/hosts.toml"
MIRRORS = {"registry_mirrors": {"r.test": ("https://m.test",)}}
UBUNTU = NodeSetup(name_servers={DEFAULT: ("127.0.0.53",), RESOLVED: ("10.0.0.53",)})


def findings(running: NodeSetup, settings: dict[str, Any] | None = None, **changes: Any) -> list[HostFinding]:
    new = subject(**changes)
    cluster = new.cluster.model_copy(update={"settings": new.cluster.settings.model_copy(update=settings)})
    found = examine(new._replace(cluster=cluster, running={"w1": running, "w2": running}))
    return [each for each in found if each.check in {"running_nodes", "name_servers"}]


def test_scalers_own_configurations_are_no_difference() -> None:
    configs = {str(path): path.read_text() for path in (Path(__file__).parents[2] / "golden").rglob("config.toml")}
    assert configs
    assert findings(NodeSetup(configs=configs), MIRRORS) == []


@pytest.mark.parametrize(
    ("text", "key"),
    [
        (f'[{CRI}.registry]\nconfig_path = "{CERTS}"', "registry.config_path"),
        (f'[{CRI}.registry.configs."https://me:hunter2@r.test".auth]\nauth = "hunter2"', "r.test"),
        (f'[{CRI}.containerd.runtimes.kata]\nruntime_type = "io.containerd.kata.v2"', "runtimes.kata"),
        ("password = hunter2", "TOML"),
    ],
)
def test_a_setting_is_named_without_values_and_defaults(text: str, key: str) -> None:
    default = 'root = "/var/lib/containerd"\n'
    (found,) = findings(NodeSetup(configs={CONFIG: default + text}, default_config=default))
    assert (found.fails, key in found.message) == (False, True)
    assert "hunter2" not in found.message
    assert "root" not in found.message


def test_imported_files_are_read(tmp_path: Path) -> None:
    (tmp_path / "config.toml").write_text('imports = [\n "none.toml",\n "*.extra",\n]')
    (tmp_path / "gpu.extra").write_text("a = 1")
    assert node_setup.configurations(str(tmp_path / "config.toml"))[str(tmp_path / "gpu.extra")] == "a = 1"


def test_only_what_the_host_neither_has_nor_gets_is_named() -> None:
    hosts = '[host."https://m.test"]\ncapabilities = ["pull"]\n'
    old = NodeSetup(programs=("mount.nfs",), files={HOSTS: "1"}, registry_hosts={HOSTS: hosts}, has_proxy=True)
    assert findings(old) == [naming("mount.nfs"), naming(HOSTS), naming("containerd_proxy")]
    assert findings(old, setup=old) == []
    for found in (findings(old, {**MIRRORS, "containerd_proxy": "http://p.test"}), findings(old, **adopted(""))):
        assert [each.message for each in found] == [naming("mount.nfs")]
    with_ca = NodeSetup(files={HOSTS: "1"}, registry_hosts={HOSTS: hosts + 'ca = "/ca.crt"'})
    assert [each.message for each in findings(with_ca, MIRRORS)] == [naming(HOSTS)]


@pytest.mark.parametrize("kubelet", [adopted(""), with_kubelet_config(resolvConf=DEFAULT)])
def test_the_stub_of_resolved_is_refused_unless_the_running_nodes_use_it(kubelet: dict[str, Any]) -> None:
    (found,) = findings(NodeSetup(), setup=UBUNTU, **kubelet)
    assert (found.fails, found.message, found.fix) == (True, naming("127.0.0.53"), naming(RESOLVED))
    assert [each.fails for each in findings(UBUNTU, setup=UBUNTU, **kubelet)] == [False]


@pytest.mark.parametrize("kubelet", [{}, adopted(f"resolvConf: {RESOLVED}"), adopted('resolvConf: ""')])
def test_a_kubelet_that_bypasses_the_stub_passes(kubelet: dict[str, Any]) -> None:
    assert findings(NodeSetup(), setup=UBUNTU, **kubelet) == []


@pytest.mark.parametrize("server", ["127.0.0.1", "::1"])
def test_a_local_cache_is_refused_with_scalers_own_unit_too(server: str, tmp_path: Path) -> None:
    path = tmp_path / "resolv.conf"
    path.write_text(f"# nameserver 127.0.0.53\nnameserver 10.0.0.53\nnameserver\t{server} # cache\n")
    setup = NodeSetup(name_servers={DEFAULT: tuple(node_setup.name_servers(str(path)))})
    (found,) = findings(NodeSetup(), setup=setup)
    assert (found.fails, found.fix) == (True, naming("kubelet_resolv_conf"))
