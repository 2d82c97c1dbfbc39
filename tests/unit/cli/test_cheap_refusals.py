"""A refusal that needs no stable etcd does not wait for one."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.ssh import HostKeyError
from scaler.control_plane.etcd.health import HOLD_SECONDS
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.etcd import FakeMember
from tests.messages import naming
from tests.unit.cli.commands import opened, run_json

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize(
    ("line", "shape"),
    [
        ("add-master m2", {"masters": 1}),
        ("remove-master m3", {"masters": 3}),
        ("add-etcd e4", {"etcd": 3}),
        ("remove-etcd e3", {"etcd": 3}),
    ],
)
def test_an_even_number_is_refused_at_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, line: str, shape: dict[str, Any]
) -> None:
    standby = line.split()[1:] if line.startswith("add") else []
    plane = opened(FakeControlPlane(tmp_path, *standby, **shape), monkeypatch, tmp_path)
    began = plane.fakes.clock.monotonic()
    assert run_json(*line.split(), "--plan")["error"]["hint"] == naming("--allow-even")
    assert plane.fakes.clock.monotonic() == began


def test_an_unknown_host_key_is_refused_at_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    plane = opened(FakeControlPlane(tmp_path, "m2", "m3"), monkeypatch, tmp_path)

    def refuse(host: Any, *_: object) -> None:
        if host.name == "m3":
            raise HostKeyError("m3: its SSH host key is unknown", hint="scaler trust m3")

    plane.fakes.ssh.programs.insert(0, refuse)
    began = plane.fakes.clock.monotonic()
    assert run_json("add-master", "m2", "m3", "--plan")["error"]["message"] == naming("scaler trust m3")
    assert plane.fakes.clock.monotonic() == began


@pytest.mark.parametrize("line", ["remove-master m9", "add-master m1", "add-master m4 m5"])
def test_any_other_refusal_ends_the_watch(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, line: str) -> None:
    plane = opened(FakeControlPlane(tmp_path, "m4", "m5", masters=3), monkeypatch, tmp_path)
    plane.etcd.all.append(FakeMember(9, "https://10.0.0.99:2380", "x9"))
    refused, sleep = threading.Event(), plane.fakes.clock.sleep

    def sleep_after_refusal(seconds: float) -> None:
        # The checks are faster than one pause of the watch.
        assert not seconds or refused.wait(30)
        sleep(seconds)

    monkeypatch.setattr("scaler.control_plane.etcd.watch.Event", lambda: refused)
    monkeypatch.setattr(plane.fakes.clock, "sleep", sleep_after_refusal)
    began = plane.fakes.clock.monotonic()
    assert run_json(*line.split(), "--plan")["error"]["message"] == naming("x9", "inventory")
    assert plane.fakes.clock.monotonic() - began < HOLD_SECONDS / 2
