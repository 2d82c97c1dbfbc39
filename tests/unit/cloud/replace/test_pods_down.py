"""The replacement of a pool whose evicted pods do not become Ready."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.unit.cloud.replace.pools import REPLACE, with_pods

if TYPE_CHECKING:
    from tests.fakes.managed import Managed


def test_a_repeated_replacement_waits_for_the_pod_that_is_down(managed: Managed) -> None:
    api = with_pods(managed).api
    api.add("ReplicaSet", "shop", "default", apiVersion="apps/v1", spec={})["metadata"]["uid"] = "uid-shop"

    def unschedule() -> None:
        if pod := api.of("Pod").get("shop-1x"):
            pod["spec"]["nodeName"] = ""

    api.before_get.append(unschedule)
    for _ in range(2):
        data = managed.scaler(*REPLACE, "--timeout", "10", exit_code=9)["data"]
    assert (api.evicted, "default/shop-1x" in data["later"]["web-1"]) == (["shop-1"], True)
    api.before_get.remove(unschedule)
    api.of("Pod")["shop-1x"]["spec"]["nodeName"] = "web2-1"
    assert managed.scaler(*REPLACE)["data"]["removed"] == ["web-1", "web-2", "web-3"]
