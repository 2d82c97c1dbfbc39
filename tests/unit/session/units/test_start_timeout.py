"""systemd gives etcd the time that its database needs."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from scaler.clients.ansible.templates import render
from scaler.clients.ssh import SshResult
from scaler.errors import StepError
from scaler.host.read.etcd import start
from scaler.session.units import control as units
from tests.fakes.control_plane import ETCD, FakeControlPlane

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Host

M1 = FakeControlPlane.host("m1")


def slow_member(directory: Path, database_bytes: int) -> FakeControlPlane:
    """Return a cluster whose member takes five minutes to start."""
    plane = FakeControlPlane(directory)
    machine = plane.fakes.ssh.machines["m1"]
    machine.database_bytes = database_bytes

    def systemd(_host: Host, argv: list[str], _stdin: str) -> SshResult | None:
        error = "a timeout was exceeded" if machine.extended_start < 300 else ""
        if "units.restart" in argv:
            return SshResult(0, json.dumps({"error": error}), "")
        return SshResult(int(bool(error)), "", error) if "units.start" in argv else None

    plane.fakes.ssh.programs.insert(0, systemd)
    return plane


def test_a_member_with_a_large_database_starts_and_restarts(tmp_path: Path) -> None:
    plane = slow_member(tmp_path, 8 << 30)
    units.start(plane.context, M1, ETCD)
    assert units.restart(plane.context, M1, "etcd", ETCD) == ""
    assert not plane.fakes.ssh.machines["m1"].extended_start


def test_the_unit_has_its_own_timeout_again_after_a_failed_start(tmp_path: Path) -> None:
    plane = slow_member(tmp_path, 1 << 30)
    with pytest.raises(StepError, match=r"m1: .* timeout"):
        units.start(plane.context, M1, ETCD)
    assert not plane.fakes.ssh.machines["m1"].extended_start


def test_the_timeout_that_a_killed_run_has_left_is_removed(tmp_path: Path) -> None:
    plane = slow_member(tmp_path, 8 << 30)
    plane.fakes.ssh.machines["m1"].extended_start = 900
    units.start(plane.context, M1, ETCD)
    assert not plane.fakes.ssh.machines["m1"].extended_start


@pytest.mark.parametrize(("shown", "seconds"), [("1min 30s", 90), ("1h 1.500000s", 3601.5), ("infinity", 0), ("0", 0)])
def test_reads_a_stopped_member(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, shown: str, seconds: float) -> None:
    monkeypatch.setattr(start, "output", lambda *_: f"TimeoutStartUSec={shown}\n")
    (tmp_path / "member/snap").mkdir(parents=True)
    (tmp_path / "member/snap/db").write_bytes(bytes(4096))
    assert start.read(ETCD, str(tmp_path)) == {"size_bytes": 4096, "seconds": seconds, "extended": False}


@pytest.mark.parametrize(("quota", "longer"), [(None, False), (2 << 30, False), (8 << 30, True), ("-1", True)])
def test_a_unit_with_a_large_quota_has_a_longer_timeout(quota: object, *, longer: bool) -> None:
    unit = render("etcd/etcd.service.j2", bin_dir="/bin", etcd_config={"quota-backend-bytes": quota})
    assert ("TimeoutStartSec=15min" in unit.splitlines()) == longer
