"""No change of workers fails a request to the site. SCALER_TEST_ROUNDS=3 repeats all flows on the same cluster.

Each test begins with as many workers as the one before it leaves.
"""

from __future__ import annotations

import json
import os
import sys
import time
from typing import TYPE_CHECKING

import pytest
import yaml

from tests.lab.inventory_edits import set_variables
from tests.lab.judge import assert_cluster_works
from tests.lab.reboots import boots, count_boots
from tests.lab.site import NAMESPACE, Site, applications, running_site
from tests.lab.worker_counts import resize, spares, workers

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from tests.lab.conftest import Cluster

pytestmark = [pytest.mark.lab, pytest.mark.usefixtures("round_number")]

ROUNDS = int(os.environ.get("SCALER_TEST_ROUNDS", "1"))
CONTROL_SECONDS = 10
# Longer than a replacement takes from the new node's tests to the end of the old node's pods, if it does not wait.
EDGE_START_SECONDS = 45
# Disables a worker in HAProxy while it is drained. Its arguments are a log, and the command that reaches HAProxy.
HOOK = """
import json, subprocess, sys
event = json.load(sys.stdin)
verb = "disable" if event["action"] == "before-drain" else "enable"
print(verb, event["host"]["name"], file=open(sys.argv[1], "a"))
subprocess.run(sys.argv[2:], input=f"{verb} server checked-nodeport/{event['host']['name']}\\n", text=True, check=True)
"""


@pytest.fixture(scope="module", params=range(1, ROUNDS + 1))
def round_number(request: pytest.FixtureRequest) -> int:
    return int(request.param)


@pytest.fixture(scope="module")
def site(cluster: Cluster) -> Iterator[Site]:
    before = workers(cluster)
    resize(cluster, 2)
    with running_site(cluster) as running:
        yield running
    (cluster.variables.parent / "workers.yml").unlink(missing_ok=True)
    cluster.have_workers(*before)
    cluster.does("apply")


def busiest(cluster: Cluster) -> str:
    """Return the worker with the most pods of the site."""
    nodes = cluster.kubectl(NAMESPACE, "get", "pods", "--output=jsonpath={.items[*].spec.nodeName}").split()
    return max(workers(cluster), key=nodes.count)


def test_no_request_fails_without_a_change(site: Site) -> None:
    with site.undisturbed("control") as traffic:
        time.sleep(CONTROL_SECONDS)
    assert min(counts.requests for counts in traffic.values()) > CONTROL_SECONDS * site.rate / 2


def test_a_faulty_spare_gets_no_request(cluster: Cluster, site: Site) -> None:
    before = resize(cluster, 2)
    spare = spares(cluster)[0]
    rule = ["FORWARD", "-t", "mangle", "-j", "DROP"]
    cluster.hosts[spare].exec(["iptables", "-I", *rule])
    try:
        with site.undisturbed(f"add-node {spare}, which drops the packets of pods"):
            code, envelope = cluster.add(spare)
            assert (code, list(envelope["data"]["failed"]), workers(cluster)) == (9, [spare], before), envelope
    finally:
        cluster.hosts[spare].exec(["iptables", "-D", *rule])


def test_an_added_worker_gets_requests(cluster: Cluster, site: Site) -> None:
    resize(cluster, 2)
    new = spares(cluster)[0]
    with site.undisturbed(f"add-node {new}"):
        cluster.does("add-node", new)
        site.wait_for_ingress(new)


def test_a_worker_is_removed(cluster: Cluster, site: Site) -> None:
    resize(cluster, 3)
    old = busiest(cluster)
    life = site.lives / site.daemon_pod(old)
    with site.undisturbed(f"remove-node {old}"):
        cluster.does("remove-node", old)
        assert cluster.kubectl("get", "pods", "--all-namespaces", f"--field-selector=spec.nodeName={old}") == ""
        assert life.read_text().split() == applications.CLEAN_LIFE


@pytest.mark.parametrize(("before", "after"), [(2, 3), (3, 2)], ids=["up", "down"])
def test_a_job_scales(cluster: Cluster, site: Site, before: int, after: int) -> None:
    resize(cluster, before)
    jobs = cluster.where.inventory / "jobs.yaml"
    jobs.write_text(json.dumps({"jobs": {"size": {"schedule": "daily", "action": {"do": "scale", "workers": after}}}}))
    try:
        with site.undisturbed(f"a job scales from {before} to {after} workers"):
            done = cluster.scaler("job", "run", "size", "--cluster", cluster.where.name)
            assert (done.status, len(workers(cluster))) == (0, after), done.out + done.err
            site.wait_for_ingress(*workers(cluster))
    finally:
        jobs.unlink()


def test_the_only_node_of_a_slow_ingress_is_replaced(cluster: Cluster, site: Site) -> None:
    resize(cluster, 2)
    old, new = busiest(cluster), spares(cluster)[0]
    # The old node of an earlier round has kept the label on standby.
    cluster.kubectl("label", "nodes", "--all", "edge-")
    cluster.kubectl("label", "node", old, "edge=yes")
    edge = applications.edge(old, EDGE_START_SECONDS)
    try:
        with site.running(edge), site.undisturbed(f"replace-node {old} {new}") as traffic:
            cluster.does("replace-node", old, new)
    finally:
        cluster.kubectl("label", "nodes", "--all", "edge-")
    assert set(traffic["checked-edge"].nodes) == {old, new}


def test_all_workers_reboot(cluster: Cluster, site: Site) -> None:
    names = resize(cluster, 2)
    count_boots(cluster, *names)
    with site.undisturbed(f"reboot {' '.join(names)}"):
        cluster.does("reboot", *names)
        site.wait_for_ingress(*names)
    assert [boots(cluster, name) for name in names] == [1, 1]


def test_apply_ends_each_drain_with_a_hook(cluster: Cluster, site: Site, round_number: int, tmp_path: Path) -> None:
    names = resize(cluster, 2)
    hook, log = tmp_path / "hook.py", tmp_path / "log"
    hook.write_text(HOOK)
    command = [
        sys.executable,
        str(hook),
        str(log),
        *cluster.hosts["lb1"].ssh_command,
        "socat - /run/haproxy/admin.sock",
    ]
    actions = ["before-drain", "after-reboot", "undo-drain"]
    set_variables(cluster, hooks=[{"name": "haproxy", "command": command, "at": actions}])
    policy = "best-effort" if round_number % 2 else "none"
    # A group's mapping replaces that of the cluster, which a lab on cgroup v1 needs.
    config = yaml.safe_load(cluster.variables.read_text()).get("kubelet_config", {}) | {"topologyManagerPolicy": policy}
    (cluster.variables.parent / "workers.yml").write_text(yaml.safe_dump({"kubelet_config": config}))
    try:
        with site.undisturbed("apply of a setting that needs a drain"):
            cluster.does("apply")
            site.wait_for_ingress(*names)
    finally:
        set_variables(cluster, hooks=[])
    calls = log.read_text().splitlines()
    drains = sorted(zip(calls[::2], calls[1::2], strict=True))
    assert drains == [(f"disable {name}", f"enable {name}") for name in names]


@pytest.mark.usefixtures("site")
def test_no_worker_stays_out_of_service(cluster: Cluster) -> None:
    assert_cluster_works(cluster)
