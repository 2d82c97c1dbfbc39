from __future__ import annotations

import os
import signal
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from scaler.clients.ssh import api_pause
from scaler.clients.timeouts import set_factor
from scaler.errors import StepError
from scaler.host.change.api_server import PLACE
from scaler.host.change.units import APISERVER
from tests.fakes.ssh import ThisMachine
from tests.unit.host.sandbox import HOST, Sandbox

if TYPE_CHECKING:
    from collections.abc import Iterator

LOADED = "*LoadState*absent) echo LoadState=not-found;; *LoadState*) echo LoadState=loaded;;"


@pytest.fixture
def process() -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as started:
        yield started
        started.kill()


def with_main_process(directory: Path, pid: int, job: str) -> Sandbox:
    sandbox = Sandbox(directory)
    sandbox.replaced["GRACE_SECONDS = 5.0"] = "GRACE_SECONDS = 0.1"
    queries = f"{LOADED} *MainPID*) echo MainPID={pid};; is-active*) exit 3;;"
    sandbox.stand_in("systemctl", f"{queries} stop*|restart*|disable*) {job};;")
    return sandbox


def test_stops_and_starts_the_units_that_exist_in_their_order(tmp_path: Path) -> None:
    sandbox = Sandbox(tmp_path)
    sandbox.stand_in("systemctl", f"{LOADED} is-enabled*b) ;; is-*) exit 3;;")
    units = ["b", "absent", "a"]
    assert sandbox.read("units.read_active", units=units) == {"units": ["b"]}
    sandbox.change("units.stop", units=units)
    sandbox.change("units.start", units=units)
    assert sandbox.calls() == ["disable --now b", "disable --now a", "enable --now b", "enable --now a"]


@pytest.mark.parametrize(
    ("cases", "error"),
    [("", "a still runs"), (r"disable*) printf 'Job failed.\nSee status.\n' >&2; exit 1;;", "Job failed. See status.")],
)
def test_a_failed_stop_is_reported_and_leaves_the_next_unit(tmp_path: Path, cases: str, error: str) -> None:
    sandbox = Sandbox(tmp_path)
    sandbox.stand_in("systemctl", LOADED + cases)
    with pytest.raises(StepError, match=error):
        sandbox.change("units.stop", units=["a", "b"])
    assert sandbox.calls() == ["disable --now a"]


@pytest.mark.parametrize(
    ("operation", "arguments"),
    [
        ("units.stop", {"units": [APISERVER]}),
        ("units.terminate", {"unit": APISERVER, "wait": True}),
        ("units.restart", {"name": "kube-apiserver", "unit": APISERVER}),
    ],
)
def test_kills_an_api_server_that_has_closed_its_port(
    tmp_path: Path, process: subprocess.Popen[bytes], operation: str, arguments: dict[str, object]
) -> None:
    wait = f"while grep -qs cat /proc/{process.pid}/cmdline; do sleep 0.1; done"
    sandbox = with_main_process(tmp_path, process.pid, wait)
    sandbox.change(operation, **arguments)
    assert process.wait() == -signal.SIGKILL
    assert f"reset-failed {APISERVER}" in sandbox.calls()


@pytest.mark.long
def test_spares_an_api_server_that_still_listens(tmp_path: Path) -> None:
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=[server.fileno()]) as listener,
    ):
        with_main_process(tmp_path, listener.pid, "sleep 0.7").change("units.terminate", unit=APISERVER, wait=True)
        assert listener.poll() is None


@pytest.mark.long
@pytest.mark.parametrize(("name", "factor"), [("etcd", 1), ("kube-apiserver", 100)])
def test_spares_etcd_and_a_process_within_the_scaled_grace_period(
    tmp_path: Path, process: subprocess.Popen[bytes], name: str, factor: int
) -> None:
    set_factor(factor)
    sandbox = with_main_process(tmp_path, process.pid, "sleep 0.7")
    assert sandbox.change("units.restart", name=name, unit=f"{name}.service") == {"error": ""}
    assert process.poll() is None


def test_a_restart_that_has_begun_is_not_repeated(tmp_path: Path) -> None:
    sandbox = Sandbox(tmp_path)
    sandbox.stand_in("systemctl")
    assert sandbox.change("units.restart", name="etcd", unit="etcd.service", has_begun=True) == {"error": ""}
    assert sandbox.calls() == ["reset-failed etcd.service", "start etcd.service"]


def test_restarts_a_kubelet_only_with_its_certificate(tmp_path: Path) -> None:
    sandbox = Sandbox(tmp_path, "/var/lib/kubelet")
    sandbox.stand_in("systemctl")
    token = sandbox.write("var/lib/kubelet/bootstrap.kubeconfig")
    assert not sandbox.change("node.kubelet.end_bootstrap", seconds=0)["client"]
    assert (token.exists(), sandbox.calls()) == (True, [])
    for name, serving in (("client", False), ("server", True)):
        sandbox.write(f"var/lib/kubelet/pki/kubelet-{name}-current.pem")
        assert sandbox.change("node.kubelet.end_bootstrap", seconds=0) == {"client": True, "serving": serving}
        assert sandbox.calls() == ["kill --signal=KILL kubelet.service", "restart kubelet.service"]
    assert not token.exists()


def test_disables_and_restores_the_start_timeout_of_a_learner(tmp_path: Path) -> None:
    sandbox = Sandbox(tmp_path, "/run/systemd/system")
    sandbox.stand_in("systemctl")
    drop_in = tmp_path / "run/systemd/system/etcd.service.d/scaler-learner.conf"
    sandbox.change("etcd.start.set_unlimited", unit="etcd.service", unlimited=True)
    assert (drop_in.read_text(), drop_in.stat().st_mode & 0o777) == ("[Service]\nTimeoutStartSec=0\n", 0o644)
    for _ in range(2):
        sandbox.change("etcd.start.set_unlimited", unit="etcd.service", unlimited=False)
    assert (drop_in.exists(), sandbox.calls()) == (False, ["daemon-reload"] * 2)


@pytest.mark.parametrize(("pid", "size"), [(7, 4096), (0, 0)])
def test_reads_the_bytes_that_a_unit_has_stored(tmp_path: Path, pid: int, size: int) -> None:
    sandbox = Sandbox(tmp_path, "/proc/%d/io")
    sandbox.write("proc/7/io", "read_bytes: 1\nwrite_bytes: 4096\ncancelled_write_bytes: 2\n")
    sandbox.stand_in("systemctl", f"*) echo MainPID={pid};;")
    assert sandbox.read("units.read_stored", unit="etcd.service") == {"size_bytes": size}


@pytest.mark.parametrize("late", [False, True])
def test_pauses_the_api_server_until_the_signal_or_the_timeout(
    tmp_path: Path, process: subprocess.Popen[bytes], monkeypatch: pytest.MonkeyPatch, *, late: bool
) -> None:
    sandbox = Sandbox(tmp_path, PLACE)
    sandbox.stand_in("systemctl", f"*) echo MainPID={process.pid};;")
    monkeypatch.setattr(api_pause, "PLACE", f"{tmp_path}{PLACE}")
    monkeypatch.setattr(api_pause, "_AWAIT", api_pause._AWAIT.replace(PLACE, f"{tmp_path}{PLACE}"))
    with ThreadPoolExecutor() as pool:
        pause = pool.submit(sandbox.change, "api_server.pause", seconds=0.1 if late else 10, wait_seconds=30)
        assert api_pause.wait_until_ready(ThisMachine(), HOST).status == 0
        if late:
            sandbox.write(f"{PLACE[1:]}/hold")
        else:
            assert api_pause.begin(ThisMachine(), HOST).status == 0
            os.waitid(os.P_PID, process.pid, os.WSTOPPED)
            api_pause.end(ThisMachine(), HOST)
        assert pause.result() == {"late": late}
    assert "stopped" not in Path(f"/proc/{process.pid}/status").read_text()
    assert list((tmp_path / "run").iterdir()) == []


def test_a_pod_ends_after_its_processes_and_its_mounts(tmp_path: Path, process: subprocess.Popen[bytes]) -> None:
    sandbox = Sandbox(tmp_path, "/proc")
    mounts = sandbox.write("proc/mounts", "a /pods/a-1/v x\na /pods/a-1/v/inner x\na /pods/b-2/v x\n")
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as child:
        for pid, parent in ((process.pid, 1), (child.pid, process.pid)):
            sandbox.write(f"proc/{pid}/cgroup", "0::/kubepods-poda_1.slice/container\n")
            sandbox.write(f"proc/{pid}/status", f"State:\tS (sleeping)\nPPid:\t{parent}\n")
        for name, target in (("TERM", process), ("KILL", child)):
            assert sandbox.change("node.pods.terminate", signals={"a-1": name}) == {"ended": []}
            assert target.wait() == -signal.Signals[f"SIG{name}"]
            sandbox.write(f"proc/{target.pid}/status", "State:\tZ (zombie)\nPPid:\t1\n")
    sandbox.stand_in("umount")
    assert sandbox.change("node.pods.terminate", signals={"a-1": ""}) == {"ended": []}
    assert sandbox.calls() == ["/pods/a-1/v/inner", "/pods/a-1/v"]
    sandbox.stand_in("umount", f"*) : > {mounts};;")
    assert sandbox.change("node.pods.terminate", signals={"a-1": ""}) == {"ended": ["a-1"]}


@pytest.mark.parametrize(
    ("load_state", "active_state", "expected"),
    [
        ("loaded", "inactive", ["kube-scheduler.service"]),
        ("loaded", "failed", ["kube-scheduler.service"]),
        ("loaded", "activating", []),
        ("not-found", "inactive", []),
    ],
)
def test_a_controller_is_stopped_if_its_unit_exists_and_is_not_restarting(
    tmp_path: Path, load_state: str, active_state: str, expected: list[str]
) -> None:
    master = Sandbox(tmp_path)
    master.stand_in("systemctl", f"*scheduler.service) echo LoadState={load_state}; echo ActiveState={active_state};;")
    # Leave out the processes and the kube-proxy of the machine that runs the test.
    master.replaced |= {"processes(COMPONENTS)": "[]", ", proxy_mode()": ", str()"}
    assert master.read("running.read", etcd=[])["stopped_controllers"] == expected
    assert master.read("running.stopped_controllers", running=["kube-scheduler"]) == []
