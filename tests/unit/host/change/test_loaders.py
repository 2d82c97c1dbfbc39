"""A node gets its own sysctls and kernel modules, whatever is wrong in other files of the host."""

from __future__ import annotations

import json
import os
from typing import TYPE_CHECKING

import pytest

from scaler.clients.host_sources import loader
from tests.golden.namespaces import Namespace, namespace
from tests.golden.privileges import UNPRIVILEGED
from tests.pythons import HOST_PYTHON
from tests.unit.host.sandbox import Sandbox

if TYPE_CHECKING:
    from pathlib import Path

__all__ = ["namespace"]
SYSCTL = "/lib/systemd/systemd-sysctl"
pytestmark = pytest.mark.skipif(UNPRIVILEGED or not os.access(SYSCTL, os.X_OK), reason="needs root and systemd-sysctl")

OWN = "/etc/sysctl.d/90-kubernetes.conf"
OWN_MODULES = "/etc/modules-load.d/kubernetes.conf"
BAD = "net.ipv4.ip_local_port_range = 1024 65536\n"
# No file of this machine is loaded, and the tests set only sysctls of their network namespace.
ISOLATE = """\
for top in /lib /usr/lib /usr/local/lib /run; do test ! -d $top/sysctl.d || mount -t tmpfs none $top/sysctl.d; done
mount --bind "$0/var" /var
mount --bind "$0/etc" /etc
PATH="$0/bin:$PATH" exec "$@"
"""


class Node(Sandbox):
    """A host with the real systemd-sysctl; its kernel refuses the module 'broken'."""

    def __init__(self, root: Path, network: Namespace) -> None:
        super().__init__(root)
        self.network = network
        self.write("var/lib/scaler/worker.json", json.dumps({"files": dict.fromkeys([OWN, OWN_MODULES])}))
        self.write(OWN[1:], "net.ipv4.ip_forward = 1\nnet.core.somaxconn = 1000\n")
        self.write(OWN_MODULES[1:], "overlay\n")
        self.stand_in("systemd-modules-load", '*) ! grep broken "$@" >&2;;')
        cases = f"""
            show*ExecStart*sysctl*) echo 'ExecStart={{ path={SYSCTL} ; }}';;
            show*ExecStart*modules*) echo 'ExecStart={{ path={root}/bin/systemd-modules-load ; }}';;
            show*) echo ActiveState=failed;;
            *start*sysctl*) {SYSCTL};;
            *start*modules*) systemd-modules-load /etc/modules-load.d/*;;"""
        self.stand_in("systemctl", cases)

    def evaluate(self, module: str, call: str) -> str:
        argv = ["unshare", "--mount", "sh", "-ec", ISOLATE, str(self.root), HOST_PYTHON, "-"]
        return self.network.run(*argv, stdin=f"{loader(module, 1)}print(module.{call})").strip()

    def restart(self, name: str) -> str:
        return self.evaluate("scaler.host.change.units", f"restart('{name}', '{name}.service')['error']")

    def values(self) -> list[str]:
        return self.network.run("cat", "/proc/sys/net/ipv4/ip_forward", "/proc/sys/net/core/somaxconn").split()


@pytest.fixture
def node(tmp_path: Path, namespace: Namespace) -> Node:
    return Node(tmp_path, namespace)


@pytest.mark.parametrize(
    ("name", "own", "line"), [("systemd-sysctl", OWN, BAD), ("systemd-modules-load", OWN_MODULES, "broken\n")]
)
def test_only_a_bad_line_of_scalers_own_file_is_an_error(node: Node, name: str, own: str, line: str) -> None:
    node.write(own[1:].replace("kubernetes", "site"), line)
    assert node.restart(name) == ""
    node.write(own[1:], line)
    assert line.rsplit(maxsplit=1)[-1] in node.restart(name)


def test_a_join_sets_its_sysctls_beside_a_bad_file(node: Node) -> None:
    node.write("etc/sysctl.d/10-site.conf", BAD)
    units = [{"name": "systemd-sysctl.service", "enabled": False}]
    node.evaluate("scaler_units", f"run_loaders({units}, [{OWN!r}], sys.exit)")
    assert node.values() == ["1", "1000"]


@pytest.mark.long
def test_a_later_file_wins_as_at_boot_but_does_not_stop_forwarding(node: Node) -> None:
    node.write("etc/sysctl.d/99-site.conf", f"{BAD}net/core/somaxconn=2000\nnet.ipv4.ip_forward=0\n")
    assert (node.restart("systemd-sysctl"), node.values()) == ("", ["1", "2000"])
    warnings = node.evaluate("scaler.host.change.loaders", f"override_warnings([{OWN!r}])")
    assert "99-site.conf sets net.ipv4.ip_forward to 0" in warnings
