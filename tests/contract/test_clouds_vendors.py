"""What EKS, GKE and AKS have in common, on their servers alone: copies, permissions, and the vendors' models."""

from __future__ import annotations

import contextlib
import importlib
import json
import os
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest

from scaler.cloud.providers import DriverContext, driver_for
from scaler.cloud.retry import Calls
from scaler.errors import CloudError, InputError
from scaler.model.clouds import MANAGED
from scaler.model.pools import PoolSpec
from tests.fakes.clock import FakeClock
from tests.fakes.cloud import wait_for_end
from tests.servers.base import Request
from tests.servers.eks import NoNodes

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.cloud.providers import Cloud
    from scaler.model.pools import Pool

pytestmark = pytest.mark.cloud

# Other settings that each cloud accepts.
OTHER: dict[str, dict[str, Any]] = {
    "eks": {"machine": "m6i.large,m5.large", "version": "1.31", "image": "BOTTLEROCKET_x86_64"},
    "gke": {"machine": "n2-standard-8", "version": "1.34.1-gke.1200000", "image": "UBUNTU_CONTAINERD"},
    "aks": {"machine": "Standard_D8s_v5", "version": "1.32", "image": "AzureLinux"},
}
# A permission for removals, and the request that tests permissions.
PERMISSIONS = {
    "eks": ("autoscaling:TerminateInstanceInAutoScalingGroup", "SimulatePrincipalPolicy"),
    "gke": ("compute.instanceGroupManagers.update", "cloudresourcemanager.projects.testIamPermissions"),
    "aks": (
        "Microsoft.ContainerService/managedClusters/agentPools/deleteMachines/action",
        "Permissions_ListForResource",
    ),
}


class Vendor(NamedTuple):
    kind: str
    server: Any
    cloud: Cloud

    def pool(self, name: str = "web") -> Pool:
        pool = self.cloud.pool(name)
        assert pool
        return pool

    def writes(self) -> list[Request]:
        return [request for request in self.server.requests() if self.server.writes(request)]


@pytest.fixture(scope="module", params=OTHER)
def connected(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Vendor]:
    kind, clock = request.param, FakeClock()
    server = importlib.import_module(f"tests.servers.{kind}").SERVER(NoNodes())
    if kind == "gke":
        # A request over gRPC cannot have an unknown field.
        server.transport = "rest"
    cluster = MANAGED.validate_python({"cluster_name": "prod", "admin_kubeconfig": "none", **server.variables()})
    with pytest.MonkeyPatch.context() as patch:
        for name, value in server.environment(tmp_path_factory.mktemp(kind)).items():
            patch.setenv(name, value)
        context = DriverContext(cluster, clock, os.environ, lambda translate: Calls(clock, translate))
        yield Vendor(kind, server, driver_for(kind)(context))
    server.close()


@pytest.fixture
def vendor(connected: Vendor) -> Iterator[Vendor]:
    connected.server.fleet.pools.clear()
    connected.server.fleet.seconds = 0
    connected.server.add_pool("web", 2)
    yield connected
    connected.server.clear_record()


@pytest.mark.parametrize("setting", ["machine", "version", "image"])
def test_a_copy_has_the_setting_that_was_given(vendor: Vendor, setting: str) -> None:
    like, spec = vendor.pool(), PoolSpec(name="new", size=1, **{setting: OTHER[vendor.kind][setting]})
    vendor.cloud.check_copy(like, spec)
    assert vendor.writes() == []
    assert wait_for_end(vendor.cloud, vendor.cloud.create_like(like, spec)).state == "done"
    new = vendor.pool("new")
    assert getattr(new, setting) == getattr(spec, setting) != getattr(like, setting)
    assert (new.machine, new.image, new.zones) == (spec.machine or like.machine, spec.image or like.image, like.zones)


@pytest.mark.parametrize("wrong", [{"name": "n" * 64}, {"version": "1.99"}, {"version": "latest"}, {"image": "Plan9"}])
def test_refuses_a_copy_before_anything_is_written(vendor: Vendor, wrong: dict[str, Any]) -> None:
    if vendor.kind == "gke" and "image" in wrong:
        pytest.skip("GKE's SDK has no list of images")
    with pytest.raises(InputError, match=min(wrong.values())):
        vendor.cloud.check_copy(vendor.pool(), PoolSpec(**{"name": "new", "size": 1, **wrong}))
    assert vendor.writes() == []


def test_reports_that_the_cloud_has_no_such_machine_type(vendor: Vendor) -> None:
    with pytest.raises(CloudError, match="huge"):
        vendor.cloud.create_like(vendor.pool(), PoolSpec(name="new", size=1, machine="huge"))
    assert vendor.cloud.pool("new") is None


def test_finds_a_missing_permission_by_reading(vendor: Vendor) -> None:
    name, _ = PERMISSIONS[vendor.kind]
    vendor.server.faults.denied.add(name)
    found = vendor.cloud.permissions(vendor.cloud.pools())
    assert [(each.name, each.needed_for) for each in found if each.granted is False] == [(name, ("remove-instances",))]
    assert all(each.granted for each in found if "read" in each.needed_for)
    assert all(bool(each.reason) is not bool(each.granted) for each in found)
    assert vendor.writes() == []


def test_no_permission_counts_as_tested_if_the_test_fails(vendor: Vendor) -> None:
    vendor.server.faults.set("broken", 99, PERMISSIONS[vendor.kind][1])
    found = vendor.cloud.permissions(vendor.cloud.pools())
    assert {(each.granted, bool(each.reason)) for each in found} == {(None, True)}


def use_every_api(vendor: Vendor) -> None:
    pool = vendor.pool()
    wait_for_end(vendor.cloud, vendor.cloud.remove_instances(pool, vendor.cloud.instances(pool)[:1]))
    vendor.cloud.set_size(vendor.pool(), 3)


def misspelt(body: Any, field: str) -> Any:
    if isinstance(body, dict):
        return json.loads(misspelt(json.dumps(body).encode(), field))
    return body.replace(field.encode(), f"{field}z".encode()) if body else body


@pytest.mark.parametrize(
    ("connected", "field"),
    [
        *(("eks", field) for field in ("desiredSize", "ShouldDecrementDesiredCapacity")),
        *(("gke", field) for field in ("nodeCount", "skipInstancesOnValidationError")),
        *(("aks", field) for field in ("maxPods", "machineNames")),
    ],
    indirect=["connected"],
    scope="module",
)
def test_the_server_refuses_a_misspelt_field_of_a_request(
    vendor: Vendor, monkeypatch: pytest.MonkeyPatch, field: str
) -> None:
    respond, refusals = vendor.server.respond, []

    def respond_to_misspelt(request: Request) -> Any:
        reply = respond(Request(**{**vars(request), "body": misspelt(request.body, field)}))
        refusals.extend([str(reply.body)] if reply.status == 400 else [])
        return reply

    monkeypatch.setattr(vendor.server, "respond", respond_to_misspelt)
    # AWS' signature covers the body.
    monkeypatch.setattr(vendor.server, "_verify", lambda *_: None, raising=False)
    with contextlib.suppress(CloudError):
        use_every_api(vendor)
    assert f"{field}z" in refusals[0]


@pytest.mark.parametrize(
    ("connected", "field"),
    [
        *(("eks", field) for field in ("instanceTypes", "HealthStatus", "InService")),
        *(("gke", field) for field in ("machineType", "targetStatus", "PAGINATED")),
        *(("aks", field) for field in ("nodeImageVersion", "ipAddresses", "IPv4")),
    ],
    indirect=["connected"],
    scope="module",
)
def test_a_misspelt_field_or_value_of_a_response_fails_the_test(
    vendor: Vendor, monkeypatch: pytest.MonkeyPatch, field: str
) -> None:
    respond = vendor.server.respond
    monkeypatch.setattr(
        vendor.server, "respond", lambda request: (reply := respond(request))._replace(body=misspelt(reply.body, field))
    )
    vendor.cloud.instances(vendor.pool())
    with pytest.raises(AssertionError, match=f"{field}z"):
        vendor.server.clear_record()
