"""Certificates are renewed on real hosts: on scaler's own cluster, on one of the release 6564a39, and on adopted ones.

Each cluster has two masters, and is built once; its tests run in the order of this file.
"""

from __future__ import annotations

import json
import os
import signal
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.local.process import run
from scaler.lab import lab
from scaler.lab.layout import Lab
from scaler.lab.layouts import LabLayout
from scaler.lab.tools import wait_until
from tests.lab import foreign
from tests.lab.certificates import DATA, Site, decoded, must_be_renewed
from tests.lab.conftest import SCALER, create_hosts, keep_labs
from tests.lab.writing import FULL, writing

if TYPE_CHECKING:
    from collections.abc import Iterator


pytestmark = [pytest.mark.lab, pytest.mark.alone, pytest.mark.rotating("site")]

NAME = os.environ.get("SCALER_TEST_LAB", "") + "renewal"
RELEASE = "6564a39"
UNITS = "etcd kube-apiserver kube-controller-manager kube-scheduler kubelet kube-proxy pod-routes"


@pytest.fixture(scope="module", params=["own", RELEASE, "kubeasz", "hard-way"])
def site(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    home, kind = tmp_path_factory.mktemp("home"), request.param
    if kind in {"kubeasz", "hard-way"}:
        # The masters of hard-way are no nodes. A new worker copies the routes between nodes, so there have to be two.
        workers, front = ("3", ["--loadbalancer", "haproxy"]) if kind == "hard-way" else ("2", [])
        shape = ["--masters", "2", "--workers", workers, *front]
        with foreign.adopted(LabLayout(kind), home, shape, ["--masters", "3"]) as found:
            found.put_on_standby("m3", f"n{workers}")
            yield Site(kind, Lab(foreign.NAME), found.hosts, home / "prod", found.environment)
        return
    if not keep_labs():
        lab.down(NAME)
    try:
        cluster = create_hosts(NAME, home, "--masters", "3", "--workers", "2")
        program, environment = [SCALER], cluster.environment
        if kind == RELEASE:
            run(["git", "-C", str(Path(__file__).parents[2]), "archive", "--output", f"{home}/old.tar", RELEASE])
            run(["tar", "-xf", f"{home}/old.tar", "-C", str(home)])
            program = [sys.executable, "-P", "-c", "from scaler.cli.main import main; main()"]
            environment = {**environment, "PYTHONPATH": str(home)}
        built = (cluster.where.inventory / "admin.kubeconfig").exists()
        for argv in [] if built else (["init"], ["add-master", "m2", "--allow-even"], ["add-node", "n1"]):
            run([*program, *argv, "--cluster", NAME, "--yes"], timeout=900, env=environment)
        yield Site(kind, cluster.where, cluster.hosts, cluster.where.inventory, cluster.environment)
    finally:
        if not keep_labs():
            lab.down(NAME)


def test_certificates_that_end_in_a_week_are_renewed_and_no_write_is_lost(site: Site) -> None:
    site.end_in(7)
    before, listed = site.certificates(), site.does("certs", "list")["certificates"]
    assert {each["host"] for each in listed if each["kind"] == "loopback"} == {"m1", "m2"}
    assert {f"{each.serial_number:X}" for each in before.values()} <= {each["serial"] for each in listed}
    # The load balancers of kubeasz are on its nodes.
    local = {"on": site.hosts["n1"], "endpoint": "127.0.0.1:6443"} if site.kind == "kubeasz" else dict[str, Any]()
    with writing(site.lab, "renewal", pace=FULL, inventory=site.inventory, **local) as written:
        warnings = site.does("certs", "renew", "--yes")["warnings"]
    # The inventory of the earlier release gets the variables that it lacks.
    assert [warning for warning in warnings if "gets the values of the cluster's nodes" not in warning] == []
    assert (written.figures["lost"], written.figures["failures"]) == ([], []), written.figures
    assert written.figures["written"] > written.figures["seconds"]
    must_be_renewed(site, before)


def test_one_command_recovers_the_cluster_when_all_have_expired_and_all_connections_are_cut(site: Site) -> None:
    site.end_in(-1)
    before = site.certificates()
    for name in site.members:
        cut = f"for unit in {UNITS}; do systemctl kill -s KILL $unit; systemctl try-restart --no-block $unit; done; :"
        site.hosts[name].exec(["sh", "-c", cut])
    site.does("certs", "list", code=4)
    data = site.does("certs", "renew", "--yes")
    assert (data["plan"]["without_api"], data["warnings"]) == (True, [])
    must_be_renewed(site, before)
    site.does("verify", "n1", "--checks", "join")


def test_killed_at_each_event_the_renewal_is_resumed_to_the_same_end(site: Site) -> None:
    """Each resumed run is killed at the first event that no run before it has had.

    On kubeasz, whose masters are disabled in files, only the event at which the first one is disabled counts.
    """
    if site.kind not in {"own", "kubeasz"}:
        pytest.skip("one cluster for each way to disable a master")
    site.end_in(7)
    before, seen, argv = site.certificates(), set[str](), ["certs", "renew"]
    while True:
        with site.start(*argv, "--yes", output="jsonl") as process:
            assert process.stdout
            for event in map(json.loads, process.stdout):
                assert event.get("ok", True), event
                host = event.get("hosts") if event.get("step") == "control_plane_certs_renewed" else ""
                key = str([host, *(event.get(name) for name in ("kind", "step", "message"))])
                counts = site.kind == "own" or ("kube-apiserver" in key and not seen)
                if event.get("step") and key not in seen and counts:
                    seen.add(key)
                    process.send_signal(signal.SIGKILL)
                    break
        if not site.does("runs", "list", "--unfinished")["runs"]:
            break
        argv = ["runs", "resume"]
    assert len(seen) > (20 if site.kind == "own" else 0)
    must_be_renewed(site, before)


def test_a_ca_is_signed_again_and_hosts_join_and_leave_afterwards(site: Site) -> None:
    site.end_in(20, cas=True)
    before = site.certificates()
    assert site.does("certs", "renew", "--plan")["plan"]["renewal"]["due"] == []
    site.does("certs", "renew", "--ca", "--yes")
    must_be_renewed(site, before)
    ca = site.files()[""][str(site.inventory / "admin.kubeconfig")]
    published = ["kubectl", "--cluster", str(site.inventory), "--", "get", "cm", "kube-root-ca.crt", "-o", "yaml"]
    line = decoded(DATA.findall(ca)[0][1]).splitlines()[-2]
    wait_until(lambda: line in run([SCALER, *published], env=site.environment).out, "pods get the new CA", timeout=60)
    warnings = [site.does(*argv, "--yes")["warnings"] for argv in (("add-master", "m3"), ("add-node", site.spare))]
    warnings.append(site.does("remove-node", "n1", "--yes", "--allow-volume-loss")["warnings"])
    assert [each for some in warnings for each in some if "changed" in each] == []
