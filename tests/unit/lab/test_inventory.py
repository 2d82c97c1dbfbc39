from __future__ import annotations

from dataclasses import dataclass, replace
from ipaddress import IPv4Network
from typing import TYPE_CHECKING, Any

import pytest
from ruamel.yaml import YAML

from scaler.cli.options import assignments
from scaler.errors import InputError
from scaler.inventory import reading
from scaler.lab import inventory
from scaler.lab.components.store import IMAGES_VERSION
from scaler.lab.components.versions import choose
from scaler.lab.disk import Disk
from scaler.lab.host import NspawnHost
from scaler.lab.layout import Lab, place
from scaler.lab.roles import LabBalancer, Shape

if TYPE_CHECKING:
    from pathlib import Path

SUBNET = IPv4Network("10.213.4.0/24")
VERSIONS = choose({"kubernetes": "1.20"})


@dataclass
class LabInventory:
    """A lab's inventory, as files."""

    lab: Lab
    store: Path
    vms: tuple[str, ...] = ()

    def write(self, shape: Shape, **given: str) -> None:
        hosts = [
            NspawnHost(
                self.lab,
                replace(place(name, SUBNET, number), vm=name in self.vms),
                SUBNET,
                Disk(self.store, 1 << 30, self.store),
            )
            for number, name in enumerate(shape.names())
        ]
        inventory.write(self.lab, hosts, self.store, VERSIONS, shape, given)

    @property
    def variables(self) -> dict[str, Any]:
        return self._read("group_vars/all.yml")

    @property
    def groups(self) -> dict[str, list[str]]:
        children = self._read("hosts.yml")["all"]["children"]
        return {group: list(content["hosts"] or {}) for group, content in children.items()}

    def _read(self, name: str) -> dict[str, Any]:
        text = (self.lab.inventory / name).read_text(encoding="utf-8")
        document: dict[str, Any] = YAML(typ="safe", pure=True).load(text)
        return document


@pytest.fixture
def written(tmp_path: Path) -> LabInventory:
    store = tmp_path / "store"
    image = store / "images" / IMAGES_VERSION / "linux-amd64" / "pause.tar"
    image.parent.mkdir(parents=True)
    image.touch()
    return LabInventory(Lab("dev", tmp_path), store)


def test_a_master_alone_has_etcd_and_the_others_wait(written: LabInventory) -> None:
    written.write(Shape(masters=2, workers=1))
    assert written.groups == {
        "masters": ["m1"],
        "etcd": ["m1"],
        "loadbalancers": ["lb1"],
        "workers": [],
        "standby": ["m2", "n1"],
    }
    assert written.variables["api_endpoint"] == "10.213.4.2:6443"
    assert written.variables["loadbalancer"] == "haproxy"
    assert "vip" not in written.variables


def test_the_first_of_the_etcd_hosts_has_etcd(written: LabInventory) -> None:
    written.write(Shape(workers=0, etcd=3))
    assert written.groups["masters"] == ["m1"]
    assert written.groups["etcd"] == ["e1"]
    assert written.groups["standby"] == ["e2", "e3"]


def test_with_a_vip_and_no_hosts_for_them_the_masters_are_the_load_balancers(written: LabInventory) -> None:
    written.write(Shape(masters=2, loadbalancers=0, vip=True))
    assert (written.groups["loadbalancers"], written.groups["masters"]) == (["m1", "m2"], ["m1"])
    assert written.variables["api_endpoint"] == "10.213.4.254:8443"


def test_a_vip_is_the_apis_address_and_no_hosts(written: LabInventory) -> None:
    written.write(Shape(loadbalancers=2, balancer=LabBalancer.nginx, vip=True))
    assert written.variables["vip"] == "10.213.4.254"
    assert written.variables["api_endpoint"] == "10.213.4.254:6443"
    assert written.variables["loadbalancer"] == "nginx"


@pytest.mark.parametrize("loadbalancers", [0, 1])
def test_with_local_balancers_the_apis_address_is_the_masters(written: LabInventory, loadbalancers: int) -> None:
    written.write(Shape(loadbalancers=loadbalancers, balancer=LabBalancer.local))
    assert written.variables["api_endpoint"] == f"10.213.4.{2 + loadbalancers}:6443"


@pytest.mark.ansible
@pytest.mark.parametrize(
    "shape",
    [
        Shape(),
        Shape(loadbalancers=2, balancer=LabBalancer.nginx, vip=True),
        Shape(loadbalancers=0, balancer=LabBalancer.local, etcd=1),
        Shape(masters=2, loadbalancers=0, vip=True),
    ],
)
def test_scaler_reads_what_was_written(written: LabInventory, shape: Shape) -> None:
    written.write(shape)
    cluster = reading.read(written.lab.inventory)
    assert sorted(cluster.hosts()) == sorted(shape.names())
    assert cluster.settings.loadbalancer == shape.balancer
    assert cluster.settings.vip == ("10.213.4.254" if shape.vip else None)


def test_hosts_that_come_later_wait_on_standby(written: LabInventory) -> None:
    written.write(Shape(workers=1))
    written.write(Shape(workers=1, etcd=1))
    assert written.groups["etcd"] == ["m1"]
    assert written.groups["standby"] == ["n1", "e1"]


@pytest.mark.parametrize(
    ("balancer", "vip", "agrees"),
    [
        (None, False, True),
        (LabBalancer.nginx, False, True),
        (LabBalancer.haproxy, False, False),
        (None, True, False),
    ],
)
def test_an_inventory_may_lack_optional_parts(
    written: LabInventory, *, balancer: LabBalancer | None, vip: bool, agrees: bool
) -> None:
    inventory.must_agree(written.lab, balancer=balancer, vip=vip)
    written.write(Shape(balancer=LabBalancer.nginx))
    if agrees:
        inventory.must_agree(written.lab, balancer=balancer, vip=vip)
    else:
        with pytest.raises(InputError, match=r"lab dev .*loadbalancer nginx, no vip"):
            inventory.must_agree(written.lab, balancer=balancer, vip=vip)


def test_variables_that_are_given_come_in_place_of_the_labs_own_or_beside_them(written: LabInventory) -> None:
    written.write(Shape(), **assignments(["cni_routing=bgp-mesh", "cgroup_driver=systemd", "host_modules=[ip_vs]"]))
    document = written.variables
    assert (document["cni_routing"], document["cgroup_driver"], document["host_modules"]) == (
        "bgp-mesh",
        "systemd",
        ["ip_vs"],
    )


def test_variables_of_another_inventory_are_refused(written: LabInventory) -> None:
    written.write(Shape(), cni_routing="bgp-mesh")
    inventory.must_agree(written.lab, balancer=None, vip=False, given={"cni_routing": "bgp-mesh"})
    with pytest.raises(InputError, match="cni_routing: bgp-mesh"):
        inventory.must_agree(written.lab, balancer=None, vip=False, given={"cni_routing": "static"})


@pytest.mark.parametrize("word", ["cni_routing", "=x", "CNI=x", "a b=x"])
def test_what_is_no_variable_is_refused(word: str) -> None:
    with pytest.raises(InputError, match="not NAME=VALUE"):
        assignments([word])


@pytest.mark.parametrize("existing", [False, True])
def test_a_virtual_machine_gets_no_variable_for_containers(written: LabInventory, *, existing: bool) -> None:
    if existing:
        written.write(Shape(workers=1))
    written.vms = ("n2",)
    written.write(Shape(workers=2))
    written.write(Shape(workers=3))
    cluster = reading.read(written.lab.inventory)
    variables = {name: cluster.variables_of(host) for name, host in cluster.hosts().items()}
    assert (list(variables.pop("n2")), cluster.settings.cgroup_driver) == (["cni_bin_dir"], "systemd")
    assert [(each["cgroup_driver"], each["host_modules"]) for each in variables.values()] == [("cgroupfs", [])] * 4


def test_an_existing_lab_keeps_its_coredns(written: LabInventory) -> None:
    written.write(Shape(workers=1))
    variables = written.lab.inventory / "group_vars/all.yml"
    variables.write_text(
        variables.read_text().replace("images:", "images:\n  - coredns/v1.8.4/linux-amd64/coredns.tar")
    )
    assert inventory.requested_versions(written.lab, {}) == VERSIONS | {"coredns": "1.8.4"}


def test_a_host_without_variables_does_not_get_those_of_the_master(written: LabInventory) -> None:
    written.vms = ("n1",)
    written.write(Shape(workers=1))
    path = written.lab.inventory / "group_vars" / "all.yml"
    path.write_text(path.read_text().replace("cni_bin_dir", "# cni_bin_dir"))
    cluster = reading.read(written.lab.inventory)
    assert cluster.variables_of(cluster.hosts()["n1"]) == {}


def test_a_wrong_cgroup_driver_of_one_host_is_refused(written: LabInventory) -> None:
    written.vms = ("n1",)
    written.write(Shape(workers=1))
    (written.lab.inventory / "host_vars" / "n1.yml").write_text("cgroup_driver: sytemd\n")
    with pytest.raises(InputError, match=r"host_vars/n1\.yml:1: host n1: cgroup_driver: must be cgroupfs or systemd"):
        reading.read(written.lab.inventory)
