"""A new node lacks what people added to an old one: a registry, a mount helper, a place on an allow-list."""

from __future__ import annotations

import json
import re
import shlex
from contextlib import ExitStack
from typing import TYPE_CHECKING, Any

import pytest

from scaler.session.session import read_cluster
from tests.lab.judge import assert_cluster_works
from tests.lab.workloads import existing
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

# No registry listens there, so only a node that has the image can run it.
IMAGE = "127.0.0.1:5000/agent:1"
BY_HAND = """
mkdir -p /srv/site /etc/containerd/certs.d/127.0.0.1:5000
echo 'server = "http://127.0.0.1:5000"' > /etc/containerd/certs.d/127.0.0.1:5000/hosts.toml
echo '[plugins."io.containerd.grpc.v1.cri".registry.configs."127.0.0.1:5000".auth]
password = "hunter2"' >> /etc/containerd/config.toml
cp /bin/true /sbin/mount.nfs
ctr -n k8s.io images tag "$1" "$2"
"""


def daemonset(name: str, image: str, path: str) -> dict[str, Any]:
    mounts = [{"name": "site", "mountPath": "/site"}]
    spec = {
        "containers": [{"name": "main", "image": image, "command": ["sleep", "3600"], "volumeMounts": mounts}],
        "volumes": [{"name": "site", "hostPath": {"path": path, "type": "Directory"}}],
        "terminationGracePeriodSeconds": 1,
    }
    template = {"metadata": {"labels": {"app": name}}, "spec": spec}
    own = {"selector": {"matchLabels": {"app": name}}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": name}, "spec": own}


@pytest.fixture
def cleanup(cluster: Cluster) -> Iterator[ExitStack]:
    with ExitStack() as stack:
        stack.callback(cluster.pristine)
        stack.callback(cluster.variables.write_text, cluster.variables.read_text())
        yield stack


def test_a_new_node_is_compared_with_an_old_one(cluster: Cluster, cleanup: ExitStack) -> None:
    cluster.have_workers("n1")
    known, variables = read_cluster(cluster.where.name), cluster.variables.read_text()
    assert naming("will lack") not in cluster.add("n2", "--plan")[1]["data"]["plan"]["warnings"]
    by_hand = ["sh", "-ec", BY_HAND, "sh", known.settings.verify_image, IMAGE]
    cluster.hosts["n1"].exec(by_hand)
    agents = daemonset("pulls", IMAGE, "/srv"), daemonset("mounts", known.settings.verify_image, "/srv/site")
    cleanup.enter_context(existing(cluster, *agents))
    for name in ("pulls", "mounts"):
        cluster.kubectl("rollout", "status", f"daemonset/{name}", "--timeout=90s")

    # No node reaches the closed port, and only the pods of n3 do not reach the open one.
    server, closed = (f"{known.masters[0].address}:{port}" for port in (22, 9))
    variables += f"\nverify_addresses: {json.dumps([server, closed])}\n"
    cluster.variables.write_text(variables)
    cluster.hosts["n3"].exec(["iptables", "-t", "mangle", "-I", "FORWARD", "-p", "tcp", "--dport", "22", "-j", "DROP"])
    cleanup.callback(cluster.reset_host, "n3")
    code, envelope = cluster.add("n2", "n3")
    data = envelope["data"]
    assert (code, data["added"], data["failed"]) == (2, ["n2"], {"n3": naming(f"reaches {server}")}), envelope
    for lacking in ("mount.nfs", "hosts.toml", "auth.password"):
        assert naming("n2", "n1", lacking) in data["plan"]["warnings"]
    assert "hunter2" not in json.dumps(envelope)
    assert data["later"]["n2"] == naming(closed)
    assert data["later"]["n2"] == naming("default/pulls", IMAGE)
    assert data["later"]["n2"] == naming("default/mounts", "FailedMount")

    variables = variables.replace(f', "{closed}"', "")
    cluster.variables.write_text(f"{variables}verify_daemonsets: require\n")
    code, envelope = cluster.add("n4")
    assert (code, cluster.nodes()["n4"]["spec"].get("unschedulable")) == (9, True), envelope
    cluster.hosts["n4"].exec(by_hand)
    for command in re.findall(r"(?m): scaler (.*)$", envelope["error"]["message"]):
        done = cluster.scaler(*shlex.split(command), *(["--yes"] if "resume" in command else []))
        assert done.status == 0, done.err
    assert not cluster.nodes()["n4"]["spec"].get("unschedulable")
    assert_cluster_works(cluster)
