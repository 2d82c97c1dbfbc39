"""The drop-ins that hide an API server for its test, and hold it after a boot."""

from __future__ import annotations

import shlex
import subprocess

import pytest

from scaler.host.change import api_start
from scaler.host.unit_files import parse_unit

UNIT = "[Service]\nExecStart=/bin/kube-apiserver \\\n  # A comment.\n  --etcd-servers=${SERVERS} '--a=b c' $MORE\n"


@pytest.fixture
def calls(tmp_path, monkeypatch):
    made = []
    monkeypatch.setattr(api_start, "_TEST", str(tmp_path / "run/test.conf"))
    monkeypatch.setattr(api_start, "_HOLD", str(tmp_path / "etc/hold.conf"))
    monkeypatch.setattr(api_start, "stop_relay", lambda: None)
    monkeypatch.setattr(api_start, "systemctl", lambda *argv: made.append(argv[0]))
    monkeypatch.setattr(api_start, "run_job", lambda *_: "")
    monkeypatch.setattr(api_start, "unit_files", lambda _: [{"text": UNIT}])
    monkeypatch.setattr(api_start, "properties", lambda *_: {"Before": "kube-scheduler.service"})
    return made


def test_the_test_adds_one_flag_and_only_its_api_server_is_killed(tmp_path, calls):
    api_start.begin_test()
    unit = parse_unit(UNIT, (tmp_path / "run/test.conf").read_text())
    assert unit.words("ExecStart") == [*parse_unit(UNIT).words("ExecStart"), "--endpoint-reconciler-type=none"]
    calls.clear()
    api_start.end_test()
    api_start.end_test()
    assert (calls.count("kill"), (tmp_path / "run").exists()) == (1, False)


def waiting(tmp_path):
    command = parse_unit((tmp_path / "etc/hold.conf").read_text()).values("ExecStartPre")[0]
    return subprocess.Popen(shlex.split(command.lstrip("-+")))


@pytest.mark.usefixtures("calls")
def test_a_held_api_server_waits_for_its_release_and_other_drop_ins_stay(tmp_path):
    api_start.hold(60)
    (tmp_path / "etc/site.conf").touch()
    with waiting(tmp_path) as process:
        with pytest.raises(subprocess.TimeoutExpired):
            process.wait(0.3)
        api_start.release()
        assert process.wait(10) == 0
    assert [path.name for path in (tmp_path / "etc").iterdir()] == ["site.conf"]


@pytest.mark.long
@pytest.mark.usefixtures("calls")
def test_a_hold_that_is_never_released_delays_one_start(tmp_path):
    api_start.hold(1)
    assert (waiting(tmp_path).wait(10), (tmp_path / "etc/hold.conf").exists()) == (0, False)


@pytest.mark.usefixtures("calls")
def test_an_api_server_that_the_kubelet_waits_for_is_not_held(tmp_path, monkeypatch):
    monkeypatch.setattr(api_start, "properties", lambda *_: {"Before": "multi-user.target kubelet.service"})
    api_start.hold(60)
    assert not (tmp_path / "etc").exists()


@pytest.mark.parametrize(
    ("job", "state", "held", "relays"),
    [("", "inactive", False, True), ("7", "activating", True, True), ("7", "inactive", False, False)],
)
@pytest.mark.usefixtures("calls")
def test_no_relay_takes_the_port_of_an_api_server_that_starts(monkeypatch, job, state, held, relays):
    started = []
    monkeypatch.setattr(api_start, "run", started.append)
    if held:
        api_start.hold(60)
    monkeypatch.setattr(api_start, "properties", lambda *_: {"Job": job, "ActiveState": state})
    api_start.start_relay("127.0.0.1:6443", "10.0.0.1:6443")
    assert bool(started) == relays
