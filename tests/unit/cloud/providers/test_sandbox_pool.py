from __future__ import annotations

from google.cloud import container_v1 as container

from scaler.cloud.providers.gke.pools import copy_pool, pool_of
from scaler.model.pools import PoolSpec


def test_a_copy_of_a_gke_sandbox_pool_lacks_the_label_and_taint_that_gke_adds() -> None:
    labels = {"sandbox.gke.io/runtime": "gvisor", "team": "web"}
    taints = [{"key": key, "value": value, "effect": "NO_SCHEDULE"} for key, value in labels.items()]
    config = container.NodeConfig(labels=labels, taints=taints, sandbox_config={"type_": "GVISOR"})
    pool = container.NodePool(name="web", config=config)
    copy = copy_pool(pool, pool_of(pool, []), PoolSpec(name="web2", size=1), 1).config
    assert (list(copy.labels), [each.key for each in copy.taints]) == (["team"], ["team"])
    assert copy.sandbox_config == config.sandbox_config
