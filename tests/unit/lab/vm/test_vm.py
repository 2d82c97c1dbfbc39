"""Which hosts of a lab can be virtual machines, and when they get KVM."""

from __future__ import annotations

from ipaddress import IPv4Network
from pathlib import Path

import pytest

from scaler.errors import InputError
from scaler.lab.record import LabRecord
from scaler.lab.roles import Shape
from scaler.lab.vm.host import has_kvm


@pytest.mark.parametrize(
    ("device", "flags", "kvm"), [("kvm", "vmx", True), ("kvm", "sse", False), ("no", "svm", False)]
)
def test_kvm_needs_its_device_and_the_processor(tmp_path: Path, device: str, flags: str, *, kvm: bool) -> None:
    (tmp_path / "kvm").touch()
    (tmp_path / "cpuinfo").write_text(f"flags\t: fpu {flags}\n")
    assert has_kvm(tmp_path / device, tmp_path / "cpuinfo") is kvm


def test_only_masters_and_workers_of_the_lab_can_be_virtual_machines() -> None:
    assert Shape().virtual_machines(["n1, N2", "m1,"]) == ["n1", "n2", "m1"]
    with pytest.raises(InputError, match="--vm lb1,n4"):
        Shape().virtual_machines(["lb1,n1,n4"])
    with pytest.raises(InputError, match="--layout"):
        Shape().virtual_machines(["m1"], with_layout=True)


def test_a_host_stays_what_it_was_created_as() -> None:
    known = LabRecord(subnet=IPv4Network("10.213.0.0/24"), base=Path(), disk_bytes=1).with_hosts(["n1"], vms=["n1"])
    known = known.with_hosts(["n1", "n2"])
    assert [host.vm for host in known.hosts] == [True, False]
    with pytest.raises(InputError, match="n2: created as a container"):
        known.with_hosts(["n2"], vms=["n2"])
