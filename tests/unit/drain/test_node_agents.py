"""The roles of DaemonSets, by the shapes of common ones."""

import pytest

from scaler.drain.node_agents import role_of
from scaler.model.pods import Pod

ON_HOST = {"hostNetwork": True}
CRITICAL = {"priorityClassName": "system-node-critical"}
PRIVILEGED = {"containers": [{"securityContext": {"privileged": True}}]}


def mounting(path):
    return {"volumes": [{"name": "host", "hostPath": {"path": path}}]}


SHAPES = {
    "CNI": ("network", mounting("/opt/cni/bin")),
    "service proxy": ("network", ON_HOST | PRIVILEGED),
    "speaker": ("network", ON_HOST | {"containers": [{"securityContext": {"capabilities": {"add": ["NET_RAW"]}}}]}),
    "CSI plugin": ("agent", ON_HOST | PRIVILEGED | mounting("/var/lib/kubelet/plugins/disk")),
    "storage manager": (
        "agent",
        {"containers": [{"volumeMounts": [{"name": "data", "mountPropagation": "Bidirectional"}]}]},
    ),
    "device plugin": ("agent", CRITICAL),
    "critical ingress": ("workload", ON_HOST | CRITICAL | {"containers": [{"ports": [{"containerPort": 443}]}]}),
    "exporter": ("workload", ON_HOST | mounting("/proc")),
    "log shipper": ("workload", PRIVILEGED | mounting("/var/log")),
}


@pytest.mark.parametrize(("role", "spec"), SHAPES.values(), ids=SHAPES)
def test_the_role_follows_from_the_spec(role, spec):
    pod = Pod.model_validate({"metadata": {"name": "daemon"}, "spec": spec})
    assert role_of(pod, has_external_service=False).name == role


@pytest.mark.parametrize(("value", "role"), [("Network", "network"), ("workload", "workload"), ("other", "agent")])
def test_an_annotation_overrides_the_spec(value, role):
    metadata = {"name": "daemon", "annotations": {"scaler.dev/daemon-role": value}}
    assert (
        role_of(Pod.model_validate({"metadata": metadata, "spec": CRITICAL}), has_external_service=False).name == role
    )
