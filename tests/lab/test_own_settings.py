"""Settings that scaler has no variable for reach the programs, on the first master and on those after it."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from scaler.lab import lab
from tests.lab.conftest import NAME, create_hosts

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = [pytest.mark.lab, pytest.mark.long]

AUTHORIZATION = """\
apiVersion: apiserver.config.k8s.io/v1
kind: AuthorizationConfiguration
authorizers:
  - {type: Node, name: node}
  - {type: RBAC, name: rbac}
"""
SETTINGS = """
kube_apiserver_extra_args:
  authorization-mode: null
  authorization-config: /etc/kubernetes/authorization.yaml
kube_apiserver_files:
  /etc/kubernetes/authorization.yaml: files/authorization.yaml
kubelet_config:
  failCgroupV1: false
  kubeReserved: {memory: 100Mi}
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    name = f"{NAME}-own"
    try:
        cluster = create_hosts(name, tmp_path_factory.mktemp("state"), "--masters", "2", "--workers", "0")
        files = cluster.where.inventory / "files"
        files.mkdir()
        (files / "authorization.yaml").write_text(AUTHORIZATION)
        lines = [each for each in cluster.variables.read_text().splitlines() if not each.startswith("kubelet_config")]
        cluster.variables.write_text("\n".join(lines) + SETTINGS)
        yield cluster
    finally:
        lab.down(name)


def test_every_master_runs_with_the_settings_of_the_inventory(cluster: Cluster) -> None:
    for argv in (("init",), ("add-master", "m2", "--allow-even")):
        code, envelope = cluster.change(*argv)
        assert code == 0, envelope["error"]
    for name in ("m1", "m2"):
        command = cluster.hosts[name].exec(["sh", "-c", "tr '\\0' ' ' < /proc/$(pidof kube-apiserver)/cmdline"]).out
        assert "--authorization-config=/etc/kubernetes/authorization.yaml" in command
        assert "--authorization-mode" not in command
        configuration = json.loads(cluster.kubectl("get", "--raw", f"/api/v1/nodes/{name}/proxy/configz"))
        assert configuration["kubeletconfig"]["kubeReserved"] == {"memory": "100Mi"}
