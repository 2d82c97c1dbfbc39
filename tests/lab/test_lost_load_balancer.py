"""A master and the load balancer with the VIP are lost together; the load balancer returns after the repair."""

from __future__ import annotations

import json
import re
import shlex
from typing import TYPE_CHECKING

import pytest

from scaler.lab.tools import wait_until
from tests.lab.conftest import FRONTED
from tests.lab.masters import Masters, equal, holds_vip, must_have_written, settled, voters
from tests.lab.writing import SELDOM, writing
from tests.messages import naming

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

pytestmark = [pytest.mark.lab, pytest.mark.alone]


def problems_of_lb1(cluster: Cluster) -> list[str]:
    status = json.loads(cluster.scaler("status", "--cluster", FRONTED, "--output", "json").out)
    return [each["message"] for each in status["data"]["problems"] if "lb1" in each["message"]]


def test_the_control_plane_is_repaired_without_a_lost_load_balancer(fronted: Cluster) -> None:
    cluster = fronted
    Masters(cluster).at(3)
    for name in ("m3", "lb1"):
        cluster.hosts[name].kill()
    try:
        wait_until(lambda: holds_vip(cluster, "lb2"), "lb2 has the VIP", timeout=30)
        settled(cluster)
        not_ready = ("kubectl", "--cluster", FRONTED, "--", "wait", "--for=condition=Ready=Unknown", "node/m3")
        wait_until(lambda: cluster.scaler(*not_ready).status == 0, "the node of m3 is not Ready", timeout=180)
        with writing(cluster.where, "without-lb1", pace=SELDOM) as written:
            for command in (("certs", "renew", "m2", "--all"), ("replace-master", "m3", "m4", "--dead")):
                code, envelope = cluster.change(*command)
                assert code == 0, json.dumps(envelope["error"])
                advice = envelope["data"]["later"]["lb1"]
                planned = [each for each in envelope["data"]["plan"]["warnings"] if each.startswith("lb1: ")]
                assert advice == "; ".join(each.removeprefix("lb1: ") for each in planned)
    finally:
        cluster.hosts["lb1"].power_on()
        cluster.reset_host("m3")
    assert (voters(cluster), equal(envelope)) == ({"m1", "m2", "m4"}, True)

    wait_until(lambda: holds_vip(cluster, "lb1"), "the VIP returns to lb1", timeout=60)
    assert naming("m4", "not in", "lb1") in problems_of_lb1(cluster)
    with writing(cluster.where, "with-lb1", pace=SELDOM) as written_later:
        done = cluster.scaler(*shlex.split(re.findall(r"scaler (add-master [^;]+)", advice)[0]), "--yes")
    assert done.status == 0, done.err
    assert problems_of_lb1(cluster) == []
    must_have_written(written)
    must_have_written(written_later)
