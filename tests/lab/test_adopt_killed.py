"""Changes of an adopted control plane are rolled back before the promotion, and can be resumed after a kill."""

from __future__ import annotations

import json
import os
import subprocess
from typing import TYPE_CHECKING, Any

import pytest

from scaler.lab.layouts import LabLayout
from scaler.lab.tools import wait_until
from scaler.model.real_servers import ASIDE
from tests.lab.adopted import flags, members, other_lines
from tests.lab.conftest import SCALER
from tests.lab.foreign import Foreign, adopted, changed

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

pytestmark = pytest.mark.lab

ADD, RESUME = ("add-master", "m2", "--allow-even"), ("runs", "resume")
BALANCER = "/etc/kube-lb/conf/kube-lb.conf"
DROP_IN = "/run/systemd/system/etcd.service.d"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
    with adopted(LabLayout.kubeasz, tmp_path_factory.mktemp("home"), ["--workers", "2"], ["--masters", "2"]) as found:
        found.put_on_standby("m2")
        yield found


def after(cluster: Foreign, argv: tuple[str, ...], step: str, do: Callable[[subprocess.Popen[str]], object]) -> Any:
    """Run scaler, and ``do`` something when ``step`` is done; return its last line."""
    command, reached, event = [str(SCALER), *argv, "--cluster", "prod", "--yes", "--output", "jsonl"], False, {}
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=os.environ | cluster.environment) as process:
        for event in map(json.loads, process.stdout or ()):
            if (event.get("kind"), event.get("step")) == ("step-done", step):
                reached = True
                do(process)
    assert reached, (step, event.get("error"))
    return event


def killed(cluster: Foreign, argv: tuple[str, ...], first: str, *later: str) -> None:
    after(cluster, argv, first, subprocess.Popen.kill)
    for step in later:
        after(cluster, RESUME, step, subprocess.Popen.kill)


def test_a_learner_that_cannot_start_is_rolled_back(cluster: Foreign) -> None:
    before = cluster.files()
    fault = f"mkdir {DROP_IN}; printf '[Service]\\nExecStartPre=false' > {DROP_IN}/x.conf; systemctl daemon-reload"
    result = after(cluster, ADD, "master_staged", lambda _: cluster.shell("m2", fault))
    cluster.shell("m2", f"rm -r {DROP_IN}; systemctl daemon-reload")
    assert (result["exit_code"], "etcd.service" in result["error"]["message"]) == (9, True), result["error"]
    assert len(cluster.does("status")["etcd"]["members"]) == 1
    assert {name: changed(before[name], files) for name, files in cluster.files().items()} == {n: {} for n in before}


def test_a_master_joins_although_its_run_is_killed_again_and_again(cluster: Foreign) -> None:
    def while_m1_is_set_aside(process: subprocess.Popen[str]) -> None:
        wait_until(lambda: ASIDE in cluster.shell("n1", f"cat {BALANCER}"), "m1 is set aside", timeout=60)
        process.kill()

    before = cluster.files()
    killed(cluster, ADD, "model_installed", "learner_added", "learner_started", "member_promoted", "nodes_opened")
    after(cluster, RESUME, "balancers_updated", while_m1_is_set_aside)
    cluster.does(*RESUME, "--yes")
    assert members(cluster)[0] == ["m1", "m2"]
    assert other_lines(before, cluster.files(), "m2") == []
    assert flags(cluster, "m2") == flags(cluster, "m1")
    assert cluster.shell("m2", f"cat {BALANCER}") == cluster.shell("n1", f"cat {BALANCER}")


def test_the_installers_master_leaves_although_its_run_is_killed_again_and_again(cluster: Foreign) -> None:
    steps = ("balancers_without", "control_plane_stopped", "member_removed", "nodes_deleted", "hosts_wiped")
    killed(cluster, ("remove-master", "m1"), *steps)
    cluster.does(*RESUME, "--yes")
    assert members(cluster) == (["m2"], "m2")
    assert "kube-apiserver" not in cluster.shell("m1", "systemctl list-units --state=failed,running")
    left = cluster.shell("n1", f"ip route; cat {BALANCER} /etc/systemd/system/node-routes.service")
    assert str(cluster.hosts["m1"].address) not in left.replace(":", " ").split()
