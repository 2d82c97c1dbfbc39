"""Jobs by real timers: the controller is a host of the lab, with a systemd of its own that runs what install wrote."""

from __future__ import annotations

import json
import os
import pty
import subprocess
import sys
import time
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from prometheus_client.parser import text_string_to_metric_families
from pytest_httpserver import HTTPServer
from ruamel.yaml import YAML

import scaler
from scaler.clients.local.places import cache_dir
from scaler.clients.local.process import run
from scaler.engine import history
from scaler.lab import lab
from scaler.lab.disk import mounts_below
from scaler.lab.tools import within
from tests.lab.conftest import SCALER, Cluster, create_cluster, keep_labs
from tests.lab.judge import assert_cluster_works

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.engine.run_summary import Run
    from scaler.lab.machine import LabMachine

pytestmark = pytest.mark.long

NAME = "jobs"
CONTROLLER = "c1"
# As the controller sees the lab's shared directory.
SHARED = Path("/srv/shared")
WORKERS = {"n1", "n2", "n3", "n4"}


@dataclass
class Controller:
    """The host that runs the jobs, and the receiver of their notifications."""

    cluster: Cluster
    host: LabMachine
    receiver: HTTPServer

    @property
    def shared(self) -> Path:
        """The shared directory as this machine sees it."""
        return self.cluster.where.root / "shared"

    @property
    def environment(self) -> list[str]:
        """What scaler is run with there; that of a checkout under test too, where it is not the installed one."""
        passed = [f"PYTHONPATH={path}"] if (path := os.environ.get("PYTHONPATH")) else []
        return [f"SCALER_STATE_DIR={SHARED}/state", f"SCALER_CACHE_DIR={SHARED}/cache", "SCALER_OFFLINE=1", *passed]

    def scaler(self, *argv: str) -> tuple[int, dict[str, Any]]:
        """Run scaler there; return the exit code and the envelope."""
        words = [SCALER, *argv, "--cluster", str(self.cluster.where.inventory), "--output", "json"]
        done = self.host.exec(["env", *self.environment, *words], timeout=300, check=False)
        assert done.out, done.err
        return done.status, json.loads(done.out.splitlines()[-1])

    def install(self, **jobs: dict[str, Any]) -> None:
        """Write the jobs, and let the controller's systemd have them."""
        url = {"file": f"{SHARED}/url"}
        found = {
            "cluster": NAME,
            "metrics": f"{SHARED}/metrics",
            "notify": [{"webhook": "generic", "url": url, "when": ["always"]}],
            "jobs": jobs,
        }
        with (self.cluster.where.inventory / "jobs.yaml").open("w") as file:
            YAML().dump(found, file)
        # Some of these schedules work only once.
        code, done = self.scaler("job", "install", "--skip-checks")
        assert code == 0, done

    def without(self) -> None:
        """Take all jobs out, again until no unit is there: one that runs is kept until its end."""

        def none_left() -> bool:
            self.install()
            return not self.host.exec(["sh", "-c", "ls /etc/systemd/system | grep scaler-job"], check=False).out

        assert within(180, none_left, every=1), self.host.exec(["systemctl", "list-jobs"]).out

    def records(self, job: str) -> list[dict[str, Any]]:
        """Return the job's records that are not of a run that goes on, oldest first."""
        code, envelope = self.scaler("job", "history", job)
        assert code == 0, envelope
        found: list[dict[str, Any]] = envelope["data"]["records"][::-1]
        return [record for record in found if record["result"] != "running"]

    def ended(self, job: str, count: int, *, timeout: float) -> list[dict[str, Any]]:
        """Wait until so many runs of the job have ended, and return them."""
        place = self.shared / "state" / NAME / "jobs" / job

        def there() -> bool:
            data = [json.loads(path.read_text()) for path in place.glob("*.json")]
            return len([each for each in data if each["result"] != "running" and each["ended"]]) >= count

        if not within(timeout, there, every=0.5):
            raise AssertionError(self.host.exec(["journalctl", "--no-pager", "-n", "80"]).out)
        return self.records(job)

    def kill(self, job: str) -> None:
        """Kill all of a job's run at once, and wait until systemd knows it.

        In a container with cgroups of v1 nobody tells systemd that a group is empty; it looks when it reads its files.
        """
        unit = f"scaler-job-{NAME}_{job}.service"
        self.host.exec(["systemctl", "kill", "--signal=KILL", unit])
        look = f"systemctl daemon-reload; systemctl show --property=ActiveState --value {unit}"

        def ended() -> bool:
            return self.host.exec(["sh", "-c", look]).out.strip() != "deactivating"

        assert within(60, ended, every=0.5), self.log(job)

    def log(self, job: str) -> str:
        """Return what the job's service printed."""
        return self.host.exec(["journalctl", "--no-pager", "-u", f"scaler-job-{NAME}_{job}.service"]).out

    def notifications(self, job: str) -> list[dict[str, Any]]:
        """Return the notifications about the job, in order."""
        posted = [json.loads(request.data) for request, _ in self.receiver.log]
        return [each for each in posted if each["job"] == job]

    def metrics(self) -> dict[tuple[str, str, str], float]:
        """Return the samples by name, job and result."""
        text = (self.shared / "metrics" / f"scaler-{NAME}.prom").read_text()
        return {
            (sample.name, sample.labels.get("job", ""), sample.labels.get("result", "")): sample.value
            for family in text_string_to_metric_families(text)
            for sample in family.samples
        }

    def workers(self) -> set[str]:
        """Return the workers that are Ready and take pods."""
        return {
            name
            for name, node in self.cluster.nodes().items()
            if name in WORKERS
            and not node["spec"].get("unschedulable")
            and any(c["type"] == "Ready" and c["status"] == "True" for c in node["status"]["conditions"])
        }

    def in_inventory(self) -> set[str]:
        """Return the workers that the inventory has."""
        document = YAML(typ="safe", pure=True).load(self.cluster.inventory.read_text())
        return set(document["all"]["children"]["workers"]["hosts"] or {})

    @contextmanager
    def operator(self, *argv: str) -> Iterator[None]:
        """Let an operator at a terminal of the controller look at a plan, and not answer yet."""
        leader = self.host.leader
        assert leader
        client = [
            "nsenter",
            f"--target={leader}",
            "--mount",
            "--uts",
            "--ipc",
            "--net",
            "--pid",
            "--root",
            "--wd",
            "--",
        ]
        words = ["env", "HOME=/root", *self.environment, SCALER, *argv, "--cluster", str(self.cluster.where.inventory)]
        ours, theirs = pty.openpty()
        with subprocess.Popen(
            [*client, *words], stdin=theirs, stdout=theirs, stderr=theirs, start_new_session=True
        ) as seat:
            os.close(theirs)
            seen = b""
            while b"Do this?" not in seen:
                seen += os.read(ours, 4096)
            try:
                yield
            finally:
                os.write(ours, b"n\n")
                assert seat.wait(60) == 10
                os.close(ours)


@pytest.fixture(scope="module")
def controller(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Controller]:
    cluster = create_cluster(
        NAME, tmp_path_factory.mktemp("state"), keep=keep_labs(), up=("--workers", str(len(WORKERS)))
    )
    try:
        (host,) = lab.up(NAME, [CONTROLLER], cache=cache_dir())
        with HTTPServer(host=str(host.subnet[1]), port=0) as receiver:
            receiver.expect_request("/hook", method="POST").respond_with_data("")
            seat = Controller(cluster, host, receiver)
            furnish(seat)
            yield seat
            seat.scaler("job", "uninstall")
    finally:
        if not keep_labs():
            lab.down(NAME)


def furnish(seat: Controller) -> None:
    """Let the controller have this machine's scaler, Python, inventory, keys and binaries, at their own places."""
    where = seat.cluster.where
    code = Path(scaler.__file__).parents[1]
    store = Path(YAML(typ="safe", pure=True).load(seat.cluster.variables.read_text())["binaries"])
    needed = {Path(sys.base_prefix), Path(sys.prefix), code, where.inventory, where.client_key.parent, store}
    if Path("/usr") in needed:
        # The host could not boot with this machine's /usr, so it uses its own Python.
        needed.remove(Path("/usr"))
        same = seat.host.exec(["test", "-x", str(Path(sys.executable).resolve())], check=False)
        assert same.status == 0, "the lab's hosts lack this Python: use one outside of /usr, by PYTHON=PATH"
    # What lies in another of them comes behind it.
    for path in sorted(needed):
        client = "client" + str(path).replace("/", "-")
        (seat.shared / client).mkdir(exist_ok=True)
        if seat.shared / client not in mounts_below(seat.shared):
            run(["mount", "--bind", str(path), str(seat.shared / client)])
        # In fstab, so that the timers find it after a reboot.
        bind = f"mountpoint -q {path} || {{ echo {SHARED}/{client} {path} none bind >>/etc/fstab && mount {path}; }}"
        seat.host.exec(["sh", "-c", f"mkdir -p {path} && {{ {bind}; }}"])
    (seat.shared / "url").write_text(seat.receiver.url_for("/hook"))
    (seat.shared / "url").chmod(0o600)
    place, drop_in = "/etc/systemd/system/scaler-.service.d", f"[Service]\nEnvironment={' '.join(seat.environment)}"
    seat.host.exec(["sh", "-c", f'mkdir -p {place} && echo "$1" >{place}/test.conf', "sh", drop_in])


def at(moment: datetime) -> str:
    return f"{moment:%H:%M:%S}"


def scale(workers: int, schedule: str, **more: Any) -> dict[str, Any]:
    return {"schedule": schedule, "action": {"do": "scale", "workers": workers}, **more}


def test_timers_grow_the_cluster_and_after_a_reboot_apply_only_the_latest_size(
    controller: Controller,
) -> None:
    code, envelope = controller.scaler("scale", "--workers", "2", "--yes")
    assert (code, len(controller.workers())) == (0, 2), envelope
    first = controller.workers()
    began = time.monotonic()
    controller.install()
    # To install the jobs takes as long as now.
    lead = timedelta(seconds=3 * (time.monotonic() - began) + 15)
    guards = {"max_change": 3, "min_ready": 2}
    morning = datetime.now(UTC).replace(microsecond=0) + lead
    grow = scale(4, at(morning), guards=guards)
    controller.install(up=grow)
    (up,) = controller.ended("up", 1, timeout=400)
    assert (up["result"], up["exit_code"]) == ("done", 0), (up, controller.log("up"))
    assert abs(datetime.fromisoformat(up["began"]) - morning) < timedelta(seconds=30)
    assert within(30, lambda: "Finished scaler-job" in controller.log("up"), every=0.5), controller.log("up")
    assert "Killing process" not in controller.log("up")
    # Two jobs become due while the controller is off, and systemd starts both at its boot.
    noon = datetime.now(UTC) + lead
    evening = noon + timedelta(seconds=2)
    controller.install(up=grow, stale=scale(1, at(noon)), down=scale(2, at(evening), guards=guards))
    controller.host.stop()
    assert datetime.now(UTC) < noon
    assert within(120, lambda: datetime.now(UTC) > evening, every=0.5)
    controller.host.power_on()
    (down,) = controller.ended("down", 1, timeout=400)
    assert (down["result"], down["exit_code"]) == ("done", 0), (down, controller.log("down"))
    (stale,) = controller.ended("stale", 1, timeout=60)
    assert (stale["result"], stale["ran"]) == ("skipped", []), stale
    assert {each["timer"] for each in controller.scaler("job", "list")[1]["data"]["jobs"]} == {"installed"}
    assert up["scheduled"]
    assert down["scheduled"]
    # History, webhook, metrics, inventory and the cluster say the same.
    assert (set(up["added"]), len(down["removed"])) == (WORKERS - first, 2)
    left = WORKERS - set(down["removed"])
    assert controller.workers() == left
    assert controller.in_inventory() == left
    for job, record in (("up", up), ("down", down)):
        (posted,) = controller.notifications(job)
        assert {key: posted[key] for key in ("id", "result", "added", "removed", "health")} == {
            key: record[key] for key in ("id", "result", "added", "removed", "health")
        }
    samples = controller.metrics()
    assert samples["scaler_cluster_nodes_ready", "", ""] == 3
    assert samples["scaler_cluster_etcd_healthy", "", ""] == 1
    assert samples["scaler_cluster_certificate_days_left", "", ""] > 0
    for job, record in (("up", up), ("down", down)):
        success = datetime.fromisoformat(record["last_success"]).timestamp()
        assert samples["scaler_job_last_success_timestamp_seconds", job, ""] == pytest.approx(success, abs=0.01)
        assert samples["scaler_job_changes_total", job, ""] == 2
        assert samples["scaler_job_failures_total", job, ""] == 0
    runs = {record["ran"][-1]["run"] for record in (up, down)}
    assert runs <= {found.name for found in _runs(controller)}
    assert_cluster_works(controller.cluster)


def _runs(controller: Controller) -> list[Run]:
    place = controller.shared / "state" / NAME / "runs"
    return [history.read(path) for path in sorted(place.glob("*.jsonl"))]


def test_what_was_killed_in_the_middle_is_finished_by_the_next_timer(controller: Controller) -> None:
    code, envelope = controller.scaler("scale", "--workers", "2", "--yes")
    assert code == 0, envelope
    before = {found.name for found in _runs(controller)}
    controller.install(kill=scale(3, "*:*:0/15"))
    killed: list[Run] = []

    def in_the_middle() -> bool:
        new = [found for found in _runs(controller) if found.name not in before]
        killed[:] = [found for found in new if any("kubelet_joined" in steps for steps in found.begun.values())]
        return bool(killed)

    assert within(300, in_the_middle, every=0.05), controller.log("kill")
    controller.kill("kill")
    ran = controller.ended("kill", 1, timeout=300)
    assert [record["result"] for record in ran[:2]] == ["interrupted", "done"], (ran, controller.log("kill"))
    assert ran[1]["resumed"] == killed[0].name
    assert killed[0].job == "kill"
    assert ran[1]["added"] == list(killed[0].hosts)
    assert len(controller.workers()) == 3
    assert controller.in_inventory() == controller.workers()
    assert [each["result"] for each in controller.notifications("kill")][:2] == ["interrupted", "done"]
    controller.without()
    code, left = controller.scaler("runs", "list", "--unfinished")
    assert (code, left["data"]["runs"]) == (0, [])


def test_the_next_job_returns_the_nodes_of_a_killed_shrink_to_service(controller: Controller) -> None:
    code, envelope = controller.scaler("scale", "--workers", "3", "--yes")
    assert code == 0, envelope
    controller.install(night=scale(1, "*:*:0/15"))

    def one_is_half_removed() -> bool:
        last = _runs(controller)[-1]
        return last.job == "night" and any("hosts_wiped" in steps for steps in last.begun.values())

    assert within(300, one_is_half_removed, every=0.05), controller.log("night")
    controller.host.exec(["systemctl", "stop", f"scaler-job-{NAME}_night.timer"])
    controller.kill("night")
    killed = _runs(controller)[-1]
    controller.install(night=scale(1, "yearly"), morning=scale(3, "*:*:0/15", guards={"max_change": 1}))
    morning = controller.ended("morning", 1, timeout=400)[0]
    controller.without()
    assert (morning["result"], morning.get("closed"), len(morning["added"])) == ("done", [killed.name], 1), morning
    assert [each["result"] for each in controller.notifications("night")] == ["interrupted"]
    assert len(controller.workers()) == 3
    assert_cluster_works(controller.cluster)


def test_a_lock_that_an_operator_holds_is_waited_for_and_then_left_with_a_code_of_its_own(
    controller: Controller,
) -> None:
    code, envelope = controller.scaler("scale", "--workers", "3", "--yes")
    assert code == 0, envelope
    here = controller.workers()
    with controller.operator("remove-node", min(here)):
        controller.install(busy=scale(2, "*:*:0/10", wait_lock="6s"))
        busy = controller.ended("busy", 1, timeout=120)[0]
        controller.without()
    assert (busy["result"], busy["exit_code"]) == ("busy", 30), (busy, controller.log("busy"))
    assert "remove-node" in busy["message"]
    assert datetime.fromisoformat(busy["ended"]) - datetime.fromisoformat(busy["began"]) >= timedelta(seconds=6)
    assert "Main process exited, code=exited, status=30" in controller.log("busy")
    assert controller.notifications("busy")[0]["exit_code"] == 30
    assert controller.workers() == here
