"""Workloads that are tied to their nodes, during a rolling reboot and a removal."""

from __future__ import annotations

import re
import shlex
from typing import TYPE_CHECKING

import pytest

from scaler.lab.tools import wait_until
from tests.lab.workloads import create, create_volume, deployment, manifest, places, template, two
from tests.messages import naming
from tests.unit.workloads import HOSTNAME

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

__all__ = ["two"]
pytestmark = pytest.mark.lab


def follow(cluster: Cluster, hint: str) -> None:
    """Run the first command of ``hint``."""
    done = cluster.scaler(*shlex.split(re.findall(r"scaler (kubectl [^;)]+)", hint)[0]))
    assert done.status == 0, done.err


def test_a_reboot_takes_down_one_replica_at_a_time_and_ends_with_both(two: Cluster) -> None:
    reboot = ("reboot", "n1", "n2", "--allow-pending")
    create_volume(two, "data-db-0", HOSTNAME, "n1")
    create_volume(two, "data-db-1", HOSTNAME, "n2")
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
    pod = template("db")
    pod["spec"]["containers"][0] |= {
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
        "readinessProbe": {"exec": {"command": ["sh", "-c", "test ! -e /data/broken"]}, "timeoutSeconds": 30},
    }
    db = manifest("apps/v1", "StatefulSet", "db", replicas=2, podManagementPolicy="Parallel", template=pod)
    db["spec"] |= {
        "selector": {"matchLabels": {"app": "db"}},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
    }
    # The reboot begins with the emptiest worker, and n1 may run CoreDNS.
    ballast = deployment("ballast", nodeSelector={HOSTNAME: "n2"})
    ballast["spec"]["replicas"] = 2
    create(two, db, ballast)
    try:
        wait_until(lambda: places(two, "db") == ["n1", "n2"], "db runs", timeout=180)
        two.kubectl("cordon", "n1")
        code, result = two.change(*reboot)
        assert (code, places(two, "db")) == (4, ["n1", "n2"]), result
        follow(two, result["error"]["hint"])

        breaking = (*reboot, "--run", "[ ! -d /srv/data-db-0 ] || touch /srv/data-db-0/broken")
        uid = ("get", "pod", "db-1", "-o", "jsonpath={.metadata.uid}")
        before = two.kubectl(*uid)
        for _ in range(2):
            code, result = two.change(*breaking, "--timeout", "20")
            assert (code, result["data"]["later"], two.kubectl(*uid)) == (9, {"n1": naming("default/db-0")}, before)
        follow(two, result["data"]["later"]["n1"])

        two.hosts["n1"].exec(["rm", "/srv/data-db-0/broken"])
        code, result = two.change(*breaking)
        assert (code, result["data"]["rebooted"], places(two, "db")) == (0, ["n1", "n2"], ["n1", "n2"]), result
    finally:
        two.kubectl("delete", "statefulset/db", "deployment/ballast")
        two.kubectl("uncordon", "n1")


def test_a_deployment_that_names_its_node_is_in_the_plan_and_the_result(two: Cluster) -> None:
    create(two, deployment("pinned", nodeName="n2"))
    wait_until(lambda: places(two, "pinned") == ["n2"], "pinned runs", timeout=180)
    code, result = two.change("remove-node", "n2", "--plan")
    assert (code, "nodeName" in str(result)) == (4, True), result
    code, result = two.change("remove-node", "n2", "--allow-pending")
    assert (code, "default/pinned-" in result["data"]["later"]["n2"]) == (0, True), result
