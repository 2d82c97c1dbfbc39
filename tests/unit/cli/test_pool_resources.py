"""A join waits for the extended resources of its pool."""

from __future__ import annotations

import hashlib
import re
from typing import TYPE_CHECKING

import pytest

from scaler.clients.kube import kubeconfig
from scaler.model.state import STARTUP_TAINT
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli
from tests.unit.cli.pools import change, fleet

if TYPE_CHECKING:
    from tests.fakes.reboots import FakeReboots

__all__ = ["fleet"]

GPU = "nvidia.com/gpu"


def declare(fleet: FakeReboots, seconds: int = 20, **of_pools: object) -> None:
    live = fleet.plane.session()
    values = live.cluster.settings.model_dump()
    values["pool_resources_seconds"] = seconds
    for pool in values["pools"].values():
        pool.update(of_pools)
    settings = live.cluster.settings.model_validate(values)
    live.cluster = live.fakes.context.cluster = live.cluster.model_copy(update={"settings": settings})


def add_device_plugin(fleet: FakeReboots, devices: int) -> None:
    """Report ``devices`` on w6, like a plugin that does not tolerate the startup taint."""

    def report() -> None:
        node = fleet.kube.of("Node").get("w6")
        if node and STARTUP_TAINT not in str(node["spec"]):
            node["status"].setdefault("allocatable", {})[GPU] = str(devices)

    fleet.kube.before_get.append(report)


def test_a_node_stays_cordoned_until_it_has_all_devices(fleet: FakeReboots) -> None:
    declare(fleet, resources={GPU: 8})
    add_device_plugin(fleet, 7)
    code, data = change("add-node", "w6")
    assert (code, data["failed"]) == (9, {"w6": naming("20 s", f"7 of 8 {GPU}", "device plugin")})
    assert fleet.kube.of("Node")["w6"]["spec"]["unschedulable"]

    add_device_plugin(fleet, 8)
    # A resumed join recognizes its host by the claim, which the fake records only for masters.
    ca = kubeconfig.read(fleet.plane.settings.admin_kubeconfig).ca
    fleet.plane.machines["w6"].claim = {"node": "w6", "ca": hashlib.sha256(ca).hexdigest()}
    fleet.plane._inspect(fleet.plane.machines["w6"])
    (run,) = re.findall(r"scaler runs resume (\S+)", data["left"]["w6"])
    resumed = invoke_cli("runs", "resume", run, "--yes")
    assert resumed.exit_code == 0, resumed.output
    assert not fleet.kube.of("Node")["w6"]["spec"].get("unschedulable")


def test_the_startup_taint_does_not_keep_the_device_plugin_off(fleet: FakeReboots) -> None:
    declare(fleet, resources={GPU: 8})
    add_device_plugin(fleet, 8)
    result = invoke_cli("add-node", "w6", "--yes", "--output", "jsonl")
    assert (result.exit_code, result.output) == (0, naming(f"0 of 8 {GPU}"))
    assert not fleet.kube.of("Node")["w6"]["spec"].get("unschedulable")


@pytest.mark.parametrize(
    ("resources", "seconds"), [({"pods": 999, "ephemeral-storage": "9Ti", "hugepages-2Mi": "1Gi"}, 20), ({GPU: 8}, 0)]
)
def test_no_wait_for_built_in_resources_or_with_0_seconds(fleet: FakeReboots, resources: object, seconds: int) -> None:
    declare(fleet, seconds, resources=resources)
    assert change("add-node", "w6")[0] == 0


def test_a_missing_file_of_the_pool_is_refused_before_the_join(fleet: FakeReboots) -> None:
    declare(fleet, worker_files={"/etc/gpu.conf": "absent.conf"})
    result = invoke_cli("add-node", "w6", "--plan")
    assert result.exit_code != 0
    assert result.output == naming("w6", "/etc/gpu.conf", "missing")
