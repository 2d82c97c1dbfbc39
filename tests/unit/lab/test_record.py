from __future__ import annotations

from ipaddress import IPv4Network
from typing import TYPE_CHECKING

import pytest

from scaler.errors import InputError, LabError
from scaler.lab import kinds, record
from scaler.lab.layout import HostKind, Lab
from scaler.lab.record import LabRecord

if TYPE_CHECKING:
    from pathlib import Path


def make(tmp_path: Path) -> LabRecord:
    return LabRecord(subnet=IPv4Network("10.213.0.0/24"), base=tmp_path, disk_bytes=1 << 30)


def test_a_host_keeps_its_address_when_others_come(tmp_path: Path) -> None:
    first = make(tmp_path).with_hosts(["m1", "w1"])
    second = first.with_hosts(["w2", "m1"])
    assert second.hosts[:2] == first.hosts
    assert [(host.name, str(host.address)) for host in second.hosts][2:] == [("w2", "10.213.0.4")]


def test_a_record_is_read_as_it_was_written(tmp_path: Path) -> None:
    lab = Lab("dev", tmp_path)
    written = make(tmp_path).with_hosts(["m1", "w1"])
    record.save(lab, written)
    assert record.load(lab) == written


def test_no_record_is_no_lab(tmp_path: Path) -> None:
    assert record.load(Lab("dev", tmp_path)) is None


def test_a_spoilt_record_is_named(tmp_path: Path) -> None:
    lab = Lab("dev", tmp_path)
    lab.root.mkdir()
    lab.record.write_text("{")
    with pytest.raises(LabError, match=r"lab\.json"):
        record.load(lab)


def test_with_a_network_for_ssh_each_host_has_an_address_in_both_halves(tmp_path: Path) -> None:
    hosts = make(tmp_path).model_copy(update={"ssh_network": True}).with_hosts(["m1", "n2"]).hosts
    assert [(str(host.address), str(host.ssh_address)) for host in hosts] == [
        ("10.213.0.2", "10.213.0.130"),
        ("10.213.0.3", "10.213.0.131"),
    ]


@pytest.mark.parametrize(("subnets", "hosts", "vip"), [(1, 252, "10.213.0.254"), (2, 3, "10.213.0.126"), (1, 253, "")])
def test_the_address_for_a_vip_is_in_the_masters_subnet_and_belongs_to_no_host(
    tmp_path: Path, subnets: int, hosts: int, vip: str
) -> None:
    lab = make(tmp_path).model_copy(update={"subnets": subnets}).with_hosts([f"m{n}" for n in range(hosts)])
    assert lab.vip_address == vip


def test_a_host_keeps_its_kind_and_gets_the_image_of_it(tmp_path: Path) -> None:
    images = {kind: tmp_path / kind for kind in HostKind}
    requested = kinds.requested(["n2=rhel", "ubuntu"], ["n1", "n2"])
    first = make(tmp_path).model_copy(update={"kind_bases": images}).with_hosts(["n1", "n2"], kinds=requested)
    second = LabRecord.model_validate_json(first.model_dump_json()).with_hosts(["n1", "n2", "n3"])
    assert [second.base_of(host) for host in second.hosts] == [tmp_path / "ubuntu", tmp_path / "rhel", tmp_path]
    with pytest.raises(InputError, match="n3"):
        second.with_hosts(["n3"], kinds={"n3": HostKind.rhel})


def test_a_record_without_kinds_has_plain_hosts() -> None:
    known = LabRecord.model_validate_json("""{"subnet": "10.213.0.0/24", "base": "/base", "disk_bytes": 1,
        "hosts": [{"name": "m1", "address": "10.213.0.2", "mac": "02:5c:0a:d5:00:02"}]}""")
    assert known.base_of(known.hosts[0]) == known.base
