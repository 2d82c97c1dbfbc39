"""The sysctls of a node that leaves, on a copy of /proc/sys; tests/lab/test_machines.py has a real kernel."""

from __future__ import annotations

import importlib
from subprocess import CompletedProcess
from typing import TYPE_CHECKING, Any

import pytest

from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

FORWARD, LOCALNET = "net/ipv4/ip_forward", "net/ipv4/conf/all/route_localnet"
NAMES = {FORWARD, LOCALNET, "kernel/panic", "vm/max_map_count", "net/ipv4/conf/eth0.1/rp_filter", "vm/swappiness"}
FILE = "# vm.swappiness = 1\n-vm.max_map_count=1\nnet.ipv4.conf.eth0/1.rp_filter = 1\nno.such = 1\n"


@pytest.fixture
def kernel(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    module = importlib.import_module("scaler_kernel")
    monkeypatch.setattr(module, "ROOT", tmp_path)
    monkeypatch.setattr(module, "run", lambda argv, **_: CompletedProcess(argv, 0, "inet" * ("docker0" in argv)))
    set_all(tmp_path, "0")
    return module


def set_all(root: Path, value: str) -> None:
    for path in (root / "proc/sys" / name for name in NAMES):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"{value}\n")


def changed(root: Path) -> set[str]:
    return {name for name in NAMES if (root / "proc/sys" / name).read_text() != "0\n"}


@pytest.mark.parametrize(("bridge", "kept"), [("mynet0", set()), ("docker0", {FORWARD})])
def test_what_the_node_set_is_restored_unless_a_new_bridge_needs_it(
    kernel: Any, tmp_path: Path, bridge: str, kept: set[str]
) -> None:
    before = kernel.record_kernel([FILE])
    set_all(tmp_path, "1")
    (tmp_path / "sys/class/net" / bridge / "bridge").mkdir(parents=True)
    stays = kernel.restore_kernel(before)
    assert (changed(tmp_path), naming(bridge) in stays) == ({"vm/swappiness", *kept}, bool(kept))


def test_without_a_record_route_localnet_is_reset_and_a_reboot_is_advised(kernel: Any, tmp_path: Path) -> None:
    set_all(tmp_path, "1")
    (tmp_path / "var/lib/containerd").mkdir(parents=True)
    assert kernel.restore_kernel(None) == [naming("/var/lib/containerd"), naming("reboot", "sysctls")]
    assert changed(tmp_path) == NAMES - {LOCALNET}


def test_a_container_leaves_the_settings_of_its_machine_alone(kernel: Any, tmp_path: Path) -> None:
    (tmp_path / "run/systemd/container").mkdir(parents=True)
    assert set(kernel.record_kernel([])["sysctls"]) == {FORWARD, LOCALNET}


def test_the_images_in_another_root_are_named(kernel: Any, tmp_path: Path) -> None:
    for directory in ("data/images", "etc/containerd"):
        (tmp_path / directory).mkdir(parents=True)
    (tmp_path / "etc/containerd/config.toml").write_text('root = "/data/images"\n')
    assert naming("/data/images") in kernel.restore_kernel(None)
