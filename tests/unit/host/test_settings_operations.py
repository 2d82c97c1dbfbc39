from __future__ import annotations

import hashlib
import json
import os
import socket
import threading
from typing import TYPE_CHECKING, Any

import pytest

from scaler.host.change import written
from scaler.host.read import records
from tests.unit.host.sandbox import Sandbox

if TYPE_CHECKING:
    from pathlib import Path

KUBELET = "kubelet.service"


class Worker(Sandbox):
    """A host with scaler's ``config``, and a ``mirror`` that has replaced a file of its distribution."""

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self.stand_in("systemctl")
        self.config = self.write("etc/config.yaml", "old")
        self.config.chmod(0o640)
        self.mirror = self.write("etc/hosts.toml", "mirror")
        self.write("records/worker.kept/original", "packaged")
        files = {str(self.config): None, str(self.mirror): "original"}
        self.receipt = self.write("records/worker.json", json.dumps({"files": files}))
        self.records = str(self.receipt.parent)

    def call(self, verb: str, **request: object) -> Any:
        return self.change(f"settings.{verb}", change="apply", group="node", records=self.records, **request)

    def keep(self, texts: dict[Path, str], units: tuple[str, ...] = (KUBELET,), state: tuple[str, ...] = ()) -> None:
        digests = {str(path): text and hashlib.sha256(text.encode()).hexdigest() for path, text in texts.items()}
        self.call("keep", digests=digests, units=units, state_files=state)

    def install(self, path: Path, text: str) -> None:
        """Write a file as the playbook does."""
        path.write_text(text)
        receipt = records.load(str(self.receipt))
        receipt["files"].setdefault(str(path), None)
        self.receipt.write_text(json.dumps(receipt))
        written.record_contents([str(path)], self.records)

    def unfinished(self) -> Any:
        return self.read("records.read_unfinished", records=self.records)["units"]


@pytest.fixture
def worker(tmp_path: Path) -> Worker:
    return Worker(tmp_path)


@pytest.mark.long
def test_changed_created_and_deleted_files_are_restored_with_their_records(worker: Worker) -> None:
    receipt = records.load(str(worker.receipt))
    created = worker.root / "etc/new.conf"
    worker.keep({worker.config: "new", created: "new", worker.mirror: ""})
    worker.install(worker.config, "new")
    worker.install(created, "new")
    worker.config.chmod(0o600)
    for _ in range(2):
        worker.call("activate", deleted=[str(worker.mirror)])
    assert worker.mirror.read_text() == "packaged"
    assert records.listed_files(worker.records).keys() == {str(worker.config), str(created)}

    for _ in range(2):
        assert worker.call("restore") == {"units": [KUBELET], "reload": [], "saved": {}, "superseded": False}
    assert (worker.config.read_text(), worker.config.stat().st_mode & 0o777) == ("old", 0o640)
    assert (worker.mirror.read_text(), created.exists()) == ("mirror", False)
    assert records.load(str(worker.receipt)) == receipt
    assert records.written_entries(worker.records).keys() == receipt["files"].keys()
    assert all(records.unedited_names(path, worker.records) for path in receipt["files"])


def test_a_deletion_does_not_hide_an_edit_on_a_host_of_an_earlier_release(worker: Worker) -> None:
    os.utime(worker.receipt, (1000, 1000))
    worker.keep({worker.mirror: ""})
    worker.call("activate", deleted=[str(worker.mirror)])
    assert records.unedited_names(str(worker.config), worker.records) == []


@pytest.mark.long
def test_a_second_run_keeps_the_first_files_and_finishes_the_first_restarts(worker: Worker) -> None:
    state = worker.write("cpu_manager_state")
    worker.keep({worker.config: "bad"}, state=(str(state),))
    worker.install(worker.config, "bad")
    assert worker.unfinished() == {"node": [KUBELET]}
    worker.keep({worker.config: "worse"}, units=("kube-lb.service",))
    worker.install(worker.config, "worse")
    pending = worker.call("activate", deleted=[])
    assert (pending["units"], pending["reload"]) == (["kube-lb.service", KUBELET], ["kube-lb.service"])
    assert (worker.calls(), state.exists()) == ([f"stop {KUBELET}"], False)
    worker.call("restore")
    worker.call("forget")
    assert (worker.config.read_text(), worker.unfinished()) == ("old", {})


@pytest.mark.parametrize(
    ("name", "calls"),
    [
        ("etc/containerd/certs.d/docker.io/hosts.toml", []),
        ("etc/systemd/journald.conf", []),
        ("etc/systemd/system/kubelet.service.d/proxy.conf", ["daemon-reload"]),
        ("opt/kubernetes/kubelet.service", ["daemon-reload"]),
    ],
)
def test_systemd_is_reloaded_only_for_a_unit(worker: Worker, name: str, calls: list[str]) -> None:
    path = worker.write(name, "old")
    worker.keep({path: "new"})
    worker.install(path, "new")
    worker.call("activate", deleted=[])
    assert worker.calls() == calls
    worker.call("restore")
    assert worker.calls() == calls


def test_an_enabled_unit_is_started_without_the_reload_that_enabling_causes(worker: Worker) -> None:
    worker.stand_in("systemctl", "is-enabled*) echo enabled;;")
    worker.change("units.start", units=[KUBELET])
    assert worker.calls() == [f"start {KUBELET}"]


def test_nothing_restarts_if_nothing_was_written(worker: Worker) -> None:
    worker.keep({worker.config: "refused"})
    assert worker.call("restore") == {"untouched": True}


def test_an_edit_between_two_runs_stays(worker: Worker) -> None:
    worker.keep({worker.config: "bad"})
    worker.install(worker.config, "bad")
    worker.config.write_text("repaired by hand")
    worker.keep({})
    worker.call("restore")
    assert worker.config.read_text() == "repaired by hand"
    assert records.unedited_names(str(worker.config), worker.records) == []


def test_an_edit_during_a_run_is_saved(worker: Worker) -> None:
    worker.keep({worker.config: "bad"})
    worker.config.write_text("by hand")
    copy = worker.call("restore")["saved"][str(worker.config)]
    worker.call("forget")
    assert (worker.config.read_text(), (worker.root / copy).read_text()) == ("old", "by hand")


def test_the_kernel_gets_the_value_back_that_only_the_new_file_has_set(worker: Worker) -> None:
    worker.replaced['SYSCTLS = "/proc/sys"'] = f'SYSCTLS = "{worker.root}/sys"'
    value = worker.write("sys/net/eth0.5/rp_filter", "0\n")
    configuration = worker.write("sysctl.d/90.conf")
    worker.keep({configuration: "net.eth0/5.rp_filter = 1\n"})
    worker.install(configuration, "net.eth0/5.rp_filter = 1\n")
    for _ in range(2):
        worker.call("activate", deleted=[])
        value.write_text("1\n")
    worker.call("restore")
    assert value.read_text() == "0\n"


def test_an_upgrade_and_new_settings_keep_their_files_apart(worker: Worker) -> None:
    worker.write("records/etcd.json", '{"files": {}}')
    etcd = {"group": "etcd", "records": worker.records}
    worker.change("settings.keep", change="apply", digests={}, units=[], **etcd)
    worker.change("settings.forget", change="upgrade", **etcd)
    worker.change("settings.keep", change="upgrade", digests={str(worker.config): "1"}, units=["etcd.service"], **etcd)
    assert worker.unfinished() == {"etcd": []}
    worker.change("settings.forget", change="apply", **etcd)
    assert [path.name for path in (worker.root / "records/etcd.kept").iterdir()] == ["upgrade-etcd"]


def test_a_unit_is_up_if_it_runs_or_has_completed(worker: Worker) -> None:
    worker.stand_in(
        "systemctl",
        "*runs) echo ActiveState=active; echo MainPID=7;; *once) echo ActiveState=inactive; echo Type=oneshot;; "
        "*loops) echo ActiveState=activating; echo NRestarts=4;;",
    )
    assert worker.read("units.read_states", units=["runs", "once", "loops"])["states"] == {
        "runs": {"up": True, "pid": 7, "restarts": 0},
        "once": {"up": True, "pid": 0, "restarts": 0},
        "loops": {"up": False, "pid": 0, "restarts": 4},
    }


def test_a_unit_that_did_not_run_cannot_fail_the_rollback(worker: Worker) -> None:
    worker.stand_in("systemctl", "*typo.service) exit 4;;")
    worker.keep({}, units=("typo.service", KUBELET))
    assert worker.call("activate", deleted=[])["units"] == ["typo.service", KUBELET]
    assert worker.call("restore")["units"] == [KUBELET]
    assert worker.calls() == ["try-restart --no-block typo.service"]


def test_an_edited_file_is_saved_before_its_deletion(worker: Worker) -> None:
    worker.install(worker.config, "scaler's")
    worker.config.write_text("by hand")
    worker.keep({worker.config: ""})
    copy = worker.call("activate", deleted=[str(worker.config)])["saved"][str(worker.config)]
    worker.call("forget")
    assert (worker.config.exists(), (worker.root / copy).read_text()) == (False, "by hand")


@pytest.mark.parametrize("changed", ["etc/config.yaml", "bin/kubelet"])
@pytest.mark.parametrize("resumes", [False, True])
def test_a_restore_does_not_lead_back_behind_a_later_command(worker: Worker, changed: str, *, resumes: bool) -> None:
    worker.install(worker.write("bin/kubelet"), "old version")
    created = worker.root / "etc/named-by-config"
    worker.keep({worker.config: "new", created: "new", worker.mirror: ""})
    worker.install(worker.config, "new")
    worker.install(created, "new")
    worker.call("activate", deleted=[str(worker.mirror)])
    worker.install(worker.root / changed, "new, after an upgrade")
    expected = {path: path.read_text() for path in (worker.config, created, worker.mirror)}
    if resumes:
        worker.keep({worker.config: "bad"})
        worker.install(worker.config, "bad")
    worker.call("activate", deleted=[])
    result = worker.call("restore")
    assert {path: path.read_text() for path in expected} == expected
    assert (result["superseded"], result["saved"]) == (True, {})


def test_a_kubelet_that_stopped_with_containerd_is_started_again(worker: Worker) -> None:
    worker.keep({}, units=("containerd.service",))
    assert worker.call("activate", deleted=[])["units"] == ["containerd.service"]
    worker.stand_in("systemctl", "*kubelet.service) exit 3;;")
    assert worker.call("restore")["units"] == ["containerd.service", KUBELET]


def test_the_unit_that_came_with_the_first_archive_is_uninstalled(worker: Worker) -> None:
    unit = worker.root / "etc/scaler-images.service"
    worker.keep({unit: "new"})
    worker.install(unit, "new")
    units = [{"name": KUBELET}, {"name": unit.name}]
    worker.receipt.write_text(json.dumps(records.load(str(worker.receipt)) | {"units": units}))
    worker.call("restore")
    assert f"disable --now {unit.name}" in worker.calls()
    assert (unit.exists(), records.load(str(worker.receipt))["units"]) == (False, units[:1])


@pytest.mark.parametrize(
    ("other_file", "verbs"),
    [
        ("usr/lib/systemd/system/other.service", ["disable", "enable"]),
        ("usr/lib/systemd/system/agent@gpu.service", []),
        ("usr/lib/systemd/system/agent@.service", []),
        ("records/worker.kept/agent", []),
    ],
)
def test_a_unit_is_disabled_only_with_its_last_unit_file(worker: Worker, other_file: str, verbs: list[str]) -> None:
    worker.replaced["/usr/lib/systemd/system"] = f"{worker.root}/usr/lib/systemd/system"
    unit = worker.write("etc/systemd/system/agent@gpu.service", "from worker_files")
    worker.write(other_file, "the host's own")
    original = "agent" if other_file.startswith("records") else None
    worker.receipt.write_text(json.dumps({"files": {str(unit): original}}))
    worker.keep({unit: ""})
    worker.call("activate", deleted=[str(unit)])
    assert unit.exists() == bool(original)
    worker.call("restore")
    assert unit.read_text() == "from worker_files"
    assert [call for call in worker.calls() if unit.name in call] == [f"{verb} --now {unit.name}" for verb in verbs]


def test_one_name_server_that_answers_is_enough(worker: Worker) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 0))
        request = {"addresses": ["127.0.0.2", "127.0.0.1"], "port": server.getsockname()[1]}
        threading.Thread(target=lambda: server.sendto(*server.recvfrom(512)), daemon=True).start()
        assert worker.read("settings.read_name_servers", **request) == {"error": ""}
    assert "127.0.0.1" in worker.read("settings.read_name_servers", **request)["error"]


def test_the_new_record_of_an_edited_file_comes_with_the_restart_and_goes_with_a_restore(worker: Worker) -> None:
    path = str(worker.config)
    worker.install(worker.config, "old")
    before = records.written_entries(worker.records)
    worker.config.write_text("edited")
    entries = {path: {"sha256": "1" * 64}}
    worker.call("keep", digests={path: "1" * 64}, units=[KUBELET], state_files=[], edited=entries)
    assert records.written_entries(worker.records) == before
    worker.call("activate", deleted=[])
    assert records.written_entries(worker.records) == before | entries
    worker.call("restore")
    worker.call("activate", deleted=[])
    assert (records.written_entries(worker.records), worker.config.read_text()) == (before, "edited")
