"""Hold what an upgrade assumes of Kubernetes and etcd to their real binaries."""

from __future__ import annotations

import logging
import subprocess
from contextlib import ExitStack
from typing import TYPE_CHECKING

import pytest

from scaler.clients.clock import SystemClock, wait_while
from scaler.clients.local.store import cache_dir
from scaler.host.read.upgrade import cluster_version
from scaler.lab.components.store import architecture_here, fill
from scaler.lab.components.versions import choose
from scaler.model.versions import release
from tests.components import chosen_versions
from tests.fakes.session import VerifiedStore
from tests.fakes.upgrades import UpgradingCluster
from tests.messages import naming
from tests.servers.kubernetes import _ports, _process
from tests.unit.cli.commands import opened, run_json

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.lab


def programs(project: str, version: str) -> Path:
    store = cache_dir() / "store"
    fill(store, {project: version}, progress=logging.getLogger(__name__).info)
    return store / project / f"v{version}" / f"linux-{architecture_here()}"


@pytest.mark.parametrize(
    ("component", "option", "refused"),
    [
        ("kube-apiserver", "--feature-gates=NetworkPolicyEndPort=true", "NetworkPolicyEndPort"),
        ("kubelet", "--feature-gates=NetworkPolicyEndPort=true", "NetworkPolicyEndPort"),
        ("kube-scheduler", "--feature-gates=RecoverVolumeExpansionFailure=false", "locked"),
        # This gate is locked only from Kubernetes 1.35 on.
        pytest.param("kube-scheduler", "--feature-gates=DynamicResourceAllocation=false", "locked"),
        ("kube-controller-manager", "--no-such-flag=1", "--no-such-flag"),
        ("kubelet", "--no-such-flag=1", "--no-such-flag"),
        # The help does not list a gate that is generally available.
        ("kube-proxy", "--feature-gates=DynamicResourceAllocation=true", ""),
    ],
)
def test_a_unit_that_the_new_binary_refuses_is_written_again_or_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, component: str, option: str, refused: str
) -> None:
    versions = {name: chosen_versions()[name] for name in ("kubernetes", "etcd", "containerd", "runc")}
    version = versions["kubernetes"]
    directory = programs("kubernetes", version)
    monkeypatch.setattr(VerifiedStore, "path", lambda _, binary: directory / binary.name)
    opened(cluster := UpgradingCluster(tmp_path, masters=1, versions=versions), monkeypatch, tmp_path)
    cluster.set_version("m1", component, f"{release(version)}.0")
    software, unit = cluster.software["m1"], f"/etc/systemd/system/{component}.service"
    software.texts[unit] = software.texts[unit].replace(f"bin/{component} ", f"bin/{component} {option} ")
    assert option in software.texts[unit]

    plan = run_json("upgrade", "--to", version, "--plan")["data"]["plan"]
    assert (unit in plan["upgrade"]["hosts"]["m1"]["files"]) == bool(refused)
    if refused:
        software.edited.add(unit)
        ended = run_json("upgrade", "--to", version, "--plan")
        assert (ended["exit_code"], ended["error"]["message"]) == (4, naming("m1", unit, refused))


def test_a_member_goes_back_only_until_the_version_of_the_cluster_is_raised(tmp_path: Path) -> None:
    old, new = (programs("etcd", choose({"etcd": minor})["etcd"]) for minor in ("3.6", "3.7"))
    ports = _ports(6)
    clients = [f"https://127.0.0.1:{port}" for port in ports[:3]]
    peers = [f"http://127.0.0.1:{port}" for port in ports[3:]]
    initial = ",".join(f"m{number}={peer}" for number, peer in enumerate(peers))

    def command(number: int, directory: Path) -> list[str]:
        return [
            *(str(directory / "etcd"), f"--name=m{number}", f"--data-dir={tmp_path}/m{number}", "--auto-tls"),
            *(f"--listen-client-urls={clients[number]}", f"--advertise-client-urls={clients[number]}"),
            *(f"--listen-peer-urls={peers[number]}", f"--initial-advertise-peer-urls={peers[number]}"),
            f"--initial-cluster={initial}",
        ]

    def restart(number: int, directory: Path) -> None:
        members[number].close()
        members[number].enter_context(_process(command(number, directory), tmp_path / f"m{number}.log"))

    def reports(number: int, version: str) -> bool:
        files = {"ca_file": f"{tmp_path}/m{number}/fixtures/client/cert.pem"}

        def differs() -> bool:
            return cluster_version.read([clients[number]], files) != {"versions": [version]}

        return not wait_while(SystemClock(), differs, timeout=90, every=0.2)

    with ExitStack() as stack:
        members = [stack.enter_context(ExitStack()) for _ in peers]
        for number in range(3):
            restart(number, old)
        assert all(reports(number, "3.6.0") for number in range(3))
        for number, directory in ((0, new), (1, new), (1, old), (1, new)):
            restart(number, directory)
            assert reports(number, "3.6.0")
        restart(2, new)
        assert reports(2, "3.7.0")
        members[2].close()
        assert reports(0, "3.7.0")
        refused = subprocess.run(command(2, old), capture_output=True, text=True, timeout=90, check=False)
        assert (refused.returncode != 0, "3.7" in refused.stderr) == (True, True)
