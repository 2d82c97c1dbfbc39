"""A removal under traffic meets a fault: it keeps the applications available, or fails and is rolled back."""

from __future__ import annotations

import json
import time
from typing import TYPE_CHECKING

import pytest

from scaler.lab.tools import within
from tests.lab import drain_faults as faults
from tests.lab.drain_faults import LEAVING, STAYING, removing, shop_pods, small_site
from tests.lab.judge import SETTLE_SECONDS, assert_cluster_works
from tests.lab.site import NAMESPACE
from tests.lab.site.traffic import sending
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab


@pytest.fixture(autouse=True)
def two_workers(cluster: Cluster) -> Iterator[None]:
    cluster.have_workers(STAYING, LEAVING)
    yield
    unfinished = faults.unfinished_runs(cluster)
    for run in unfinished:
        cluster.change("runs", "rollback", run)
    # After an outage of the API, this also waits until all components watch again.
    assert_cluster_works(cluster, seconds=2 * SETTLE_SECONDS)
    assert not unfinished


def test_s3_a_replacement_that_crashes_fails_the_removal_and_the_old_pod_serves(cluster: Cluster) -> None:
    with small_site(cluster, *faults.crashing_shop()) as site:
        old = shop_pods(site)[LEAVING]
        # The Service also sends requests to the replacement, since that has no readiness probe.
        target = {"old pod": f"{old['status']['podIP']}:80"}
        on_master = ["nsenter", "--net", f"--target={cluster.hosts['m1'].leader}"]
        with (
            sending(target, site.rate, on_master) as traffic,
            removing(cluster, "--no-outage", "--timeout=45s") as removal,
        ):
            pass
        assert faults.starts_of_shop(site, STAYING) > 1, "the replacement did not crash"
        assert (removal.code, removal.hosts_of("host-undone")) == (9, [LEAVING]), traffic.report()
        assert not traffic.failures()
        assert removal.envelope["data"]["failed"] == {LEAVING: naming("shop")}

        # A Deployment with one replica deletes one of the two pods.
        within(faults.WAIT_SECONDS, lambda: len(shop_pods(site)) == 1, every=0.5)
        assert [pod["metadata"]["uid"] for pod in shop_pods(site).values()] == [old["metadata"]["uid"]]
        with site.traffic() as afterwards:
            pass
        assert (afterwards.failures(), afterwards["service/shop"].nodes) == ([], [LEAVING])


def test_s4_a_new_pod_on_a_node_that_was_uncordoned_fails_the_removal_and_keeps_its_data(cluster: Cluster) -> None:
    with small_site(cluster, *faults.shop(), faults.held_daemon()) as site:
        life = site.lives / site.daemon_pod(LEAVING)
        with (
            site.undisturbed("remove-node, with an uncordon"),
            removing(cluster) as removal,
            faults.holding_daemons(site),
        ):
            removal.wait_until(lambda: "preStop" in life.read_text())
            cluster.kubectl("uncordon", LEAVING)
            cluster.kubectl(NAMESPACE, "create", "--filename=-", stdin=json.dumps(faults.bare_pod("notes")))
            cluster.kubectl(NAMESPACE, "wait", "--for=condition=Ready", "--timeout=120s", "pod/notes")
            cluster.kubectl(NAMESPACE, "exec", "notes", "--", "sh", "-c", "echo kept > /data/file")
        assert (removal.code, removal.hosts_of("host-undone")) == (9, [LEAVING])
        assert removal.envelope["data"]["failed"] == {LEAVING: naming("site/notes")}
        assert "deletionTimestamp" not in site.judge.get("pods", NAMESPACE)["notes"]["metadata"]
        assert cluster.kubectl(NAMESPACE, "exec", "notes", "--", "cat", "/data/file") == "kept\n"
        cluster.kubectl(NAMESPACE, "rollout", "status", "daemonset/daemon", "--timeout=120s")


def test_s1_a_daemonset_with_a_wider_selector_causes_no_outage(cluster: Cluster) -> None:
    with small_site(cluster, *faults.shop(start_seconds=15), faults.wider_daemon()) as site:
        with site.undisturbed("remove-node, with a wider selector"), removing(cluster, "--no-outage") as removal:
            pass
        if removal.code == 0:
            assert (LEAVING in cluster.nodes(), list(shop_pods(site))) == (False, [STAYING])
        else:
            assert (removal.code, removal.hosts_of("step-intent"), list(shop_pods(site))) == (4, [], [LEAVING])
            findings = {each["cause"]: each["message"] for each in removal.envelope["findings"]}
            assert findings["outage-forbidden"] == naming("site/shop", "shop-agent")


def test_s5_a_removal_waits_for_the_api_while_daemons_end(cluster: Cluster) -> None:
    with small_site(cluster, *faults.shop(), faults.held_daemon()) as site:
        life = site.lives / site.daemon_pod(LEAVING)
        with site.undisturbed("remove-node, without the API while daemons end"):
            with removing(cluster) as removal, faults.holding_daemons(site):
                removal.wait_until(lambda: "preStop" in life.read_text())
                with faults.stopped_api(cluster):
                    time.sleep(35)
            assert (removal.code, LEAVING in cluster.nodes()) == (0, False)


def test_s2_the_old_pod_serves_until_its_replacement_gets_traffic_after_an_outage_of_the_api(cluster: Cluster) -> None:
    with small_site(cluster, *faults.shop(start_seconds=15)) as site:

        def replacement_runs() -> bool:
            pods = shop_pods(site)
            return STAYING in pods and pods[STAYING]["status"]["phase"] == "Running"

        title = "remove-node, without the API during a surge"
        with site.undisturbed(title) as traffic, removing(cluster, "--no-outage") as removal:
            removal.wait_until(replacement_runs)
            with faults.stopped_api(cluster):
                time.sleep(40)
        assert (removal.code, LEAVING in cluster.nodes()) == (0, False)
        assert traffic["service/shop"].nodes == [STAYING, LEAVING]
