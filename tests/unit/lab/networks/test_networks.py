"""The manifest of a lab's network: its project's own, with the lab's images and addresses."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest
import yaml

from scaler.clients.kube import manifests
from scaler.lab.components.versions import choose
from scaler.lab.layout import place
from scaler.lab.networks import LabNetwork, manifest
from scaler.lab.record import LabRecord

if TYPE_CHECKING:
    from pathlib import Path

CALICO = """
kind: ConfigMap
apiVersion: v1
metadata: {name: calico-config, namespace: kube-system}
data:
  calico_backend: bird
  cni_network_config: '{"ipam": {"type": "calico-ipam"}}'
---
kind: DaemonSet
apiVersion: apps/v1
metadata: {name: calico-node, namespace: kube-system}
spec:
  template:
    spec:
      initContainers:
        - {name: upgrade-ipam, image: 'quay.io/calico/cni:v3.31.0'}
        - {name: install-cni, image: 'quay.io/calico/cni:v3.31.0'}
        - {name: ebpf-bootstrap, image: 'quay.io/calico/node:v3.31.0'}
      containers:
        - name: calico-node
          image: quay.io/calico/node:v3.31.0
          env: [{name: CALICO_IPV4POOL_IPIP, value: Always}, {name: IP, value: autodetect}]
          livenessProbe: {exec: {command: [/bin/calico-node, -felix-live, -bird-live]}}
          readinessProbe: {exec: {command: [/bin/calico-node, -felix-ready, -bird-ready]}}
          volumeMounts: [{name: bpffs, mountPath: /sys/fs/bpf}, {name: cni-net-dir, mountPath: /host/etc/cni/net.d}]
      volumes: [{name: bpffs}, {name: cni-net-dir}]
"""
FLANNEL = """
kind: ConfigMap
apiVersion: v1
metadata: {name: kube-flannel-cfg, namespace: kube-flannel}
data:
  net-conf.json: '{"Network": "10.9.0.0/16", "Backend": {"Type": "vxlan"}}'
  cni-conf.json: '{"cniVersion": "1.0.0"}'
---
kind: DaemonSet
apiVersion: apps/v1
metadata: {name: kube-flannel-ds, namespace: kube-flannel}
spec: {template: {spec: {containers: [{name: kube-flannel, image: 'ghcr.io/flannel-io/flannel:v0.28.11'}]}}}
"""


def written(network: LabNetwork, tmp_path: Path) -> dict[str, Any]:
    """Return the objects of a lab's manifest by name."""
    versions = choose({network.component: ""})
    source = (
        tmp_path / network.component / f"v{versions[network.component]}" / "linux-amd64" / f"{network.component}.yaml"
    )
    source.parent.mkdir(parents=True)
    source.write_text(CALICO if network.component == "calico" else FLANNEL)
    manifest.write(network, tmp_path, tmp_path, versions, "10.244.0.0/16")
    (name,) = yaml.safe_load(network.variables()["network_manifests"])
    return {each["metadata"]["name"]: each for each in manifests.read(tmp_path / name)}


@pytest.mark.parametrize(
    ("network", "backend", "vxlan", "bird"),
    [
        (LabNetwork.calico_vxlan, "vxlan", "CrossSubnet", False),
        (LabNetwork.calico_bgp, "bird", "Never", True),
    ],
)
def test_calico_is_set_up_by_what_its_own_manifest_reads(
    network: LabNetwork, backend: str, vxlan: str, *, bird: bool, tmp_path: Path
) -> None:
    found = written(network, tmp_path)
    assert found["calico-config"]["data"]["calico_backend"] == backend
    pod = found["calico-node"]["spec"]["template"]["spec"]
    assert {each["image"] for each in pod["initContainers"]} == {"scaler.local/lab/calico-cni:v3.31.0"}
    (node,) = pod["containers"]
    env = {each["name"]: each["value"] for each in node["env"]}
    assert (env["CALICO_IPV4POOL_IPIP"], env["CALICO_IPV4POOL_VXLAN"]) == ("Never", vxlan)
    assert env["CALICO_IPV4POOL_CIDR"] == "10.244.0.0/16"
    assert ("-bird-ready" in node["readinessProbe"]["exec"]["command"]) is bird
    assert [each["name"] for each in pod["volumes"]] == ["cni-net-dir"]


def test_with_reflectors_the_mesh_is_off_and_two_hosts_reflect(tmp_path: Path) -> None:
    found = written(LabNetwork.calico_reflectors, tmp_path)
    assert found["default"]["spec"] == {"nodeToNodeMeshEnabled": False}
    assert found["to-reflectors"]["spec"]["peerSelector"] == "has(route-reflector)"
    assert LabNetwork.calico_reflectors.reflectors == ("m1", "n1")


def test_policies_are_enforced_over_scalers_own_network(tmp_path: Path) -> None:
    found = written(LabNetwork.calico_policy, tmp_path)
    assert '"subnet": "usePodCidr"' in found["calico-config"]["data"]["cni_network_config"]
    assert LabNetwork.calico_policy.variables()["cni"] == "routed"
    env = {each["name"] for each in found["calico-node"]["spec"]["template"]["spec"]["containers"][0]["env"]}
    assert {"NO_DEFAULT_POOLS", "CALICO_IPV4POOL_CIDR"} & env == {"NO_DEFAULT_POOLS"}


def test_flannel_has_the_labs_network_and_the_wanted_backend(tmp_path: Path) -> None:
    found = written(LabNetwork.flannel_host_gw, tmp_path)
    assert yaml.safe_load(found["kube-flannel-cfg"]["data"]["net-conf.json"]) == {
        "Network": "10.244.0.0/16",
        "Backend": {"Type": "host-gw"},
    }
    containers = found["kube-flannel-ds"]["spec"]["template"]["spec"]["containers"]
    assert containers[0]["image"] == "scaler.local/lab/flannel:1"


def test_only_a_lab_with_such_a_network_takes_its_component() -> None:
    assert not {"calico", "flannel"} & set(choose({}))
    assert {"calico", "flannel"} & set(choose({LabNetwork.calico_bgp.component: ""})) == {"calico"}


def test_with_two_subnets_workers_with_even_numbers_are_in_the_second(tmp_path: Path) -> None:
    record = LabRecord(subnet="10.213.4.0/24", base=tmp_path, disk_bytes=1, subnets=2).with_hosts(
        ["m1", "n1", "n2", "m2"]
    )
    assert [str(part) for part in record.parts] == ["10.213.4.0/25", "10.213.4.128/25"]
    assert [str(host.address) for host in record.hosts] == ["10.213.4.2", "10.213.4.3", "10.213.4.132", "10.213.4.5"]
    assert place("n9", record.parts[1], 0).address in record.parts[1]
