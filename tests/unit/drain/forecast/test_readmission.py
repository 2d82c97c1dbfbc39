from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.drain.forecast.readmission import rejected_pods
from tests.unit.workloads import node, pod

if TYPE_CHECKING:
    from scaler.model.pods import Pod

GPU = "nvidia.com/gpu"


@pytest.mark.parametrize(
    ("running", "is_rejected"),
    [
        (pod("fits", cpu="2", nodeSelector={"tier": "web"}), False),
        (pod("other-label", nodeSelector={"tier": "db"}), True),
        (pod("finished", phase="Succeeded", nodeSelector={"tier": "db"}), False),
        (pod("daemon", "DaemonSet/logs", nodeSelector={"tier": "db"}), False),
        (pod("too-large", cpu="3"), True),
        (pod("unhealthy-device", wants={GPU: "1"}), True),
        (pod("resource-of-the-cluster", wants={"example.com/licence": "1"}), False),
        (pod("other-system", metadata={"labels": {"kubernetes.io/os": "windows"}}), True),
    ],
)
def test_follows_the_admission_rules_of_the_kubelet(running: Pod, *, is_rejected: bool) -> None:
    assert bool(rejected_pods(node("n1", {GPU: "0"}, {"tier": "web"}), [running])) == is_rejected
