"""A host that does not return from its reboot stops neither backups nor repairs."""

from __future__ import annotations

import json
import shlex
from typing import TYPE_CHECKING, Any

import pytest

from scaler.lab.tools import wait_until
from tests.lab.reboots import cordoned, is_ready

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

# With this drop-in, a reboot ends with the host switched off.
DROP_INS = "/run/systemd/system/systemd-reboot.service.d"
STAY_OFF = (
    f"mkdir {DROP_INS}; printf '[Unit]\\nSuccessAction=poweroff-force\\n' > {DROP_INS}/off.conf; "
    "systemctl daemon-reload"
)
ACTIONS = {
    "backup": {"do": "snapshot"},
    "repair": {"do": "repair", "after": "1s"},
    "shrink": {"do": "remove-node", "hosts": ["n2"]},
}


def test_jobs_go_on_beside_a_host_that_stays_off_and_its_run_is_given_up(cluster: Cluster) -> None:
    cluster.have_workers("n1", "n2")
    jobs = cluster.where.inventory / "jobs.yaml"
    jobs.write_text(json.dumps({"jobs": {name: {"schedule": "daily", "action": a} for name, a in ACTIONS.items()}}))

    def scaler(*argv: str) -> Any:
        return json.loads(cluster.scaler(*argv, "--cluster", cluster.where.name, "--output", "json").out)

    try:
        code, failed = cluster.change("reboot", "n2", "--run", STAY_OFF, "--allow-pending", "--boot-timeout", "10s")
        assert code == 9, failed
        assert scaler("job", "run", "backup")["exit_code"] == 0
        assert scaler("job", "run", "shrink")["exit_code"] == 5
        cluster.hosts["n1"].exec(["systemctl", "stop", "kubelet"])
        wait_until(lambda: not (is_ready(cluster, "n1") or is_ready(cluster, "n2")), "both are not Ready", timeout=120)
        wait_until(
            lambda: bool(scaler("repair", "--after", "1s", "--plan")["data"]["plan"]["steps"]), "n1 is due", timeout=30
        )
        record = scaler("job", "run", "repair")
        # The unfinished run still holds n2, which needs an operator.
        assert (record["exit_code"], record["data"]["rebooted"], is_ready(cluster, "n1")) == (2, ["n1"], True), record

        hint = cluster.change("runs", "rollback", failed["data"]["run"])[1]["error"]["hint"]
        assert cluster.scaler(*shlex.split(hint.rpartition("scaler ")[2]), "--yes").status == 0, hint
        assert (scaler("runs", "list", "--unfinished")["data"]["runs"], cordoned(cluster)) == ([], ["n2"])
    finally:
        jobs.unlink()
        cluster.hosts["n2"].power_on()
        cluster.kubectl("uncordon", "n2")
        cluster.kubectl("annotate", "node", "n1", "scaler.dev/rebooted-for-repair-")
        wait_until(lambda: is_ready(cluster, "n2"), "n2 is Ready", timeout=120)
