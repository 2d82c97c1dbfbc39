"""The parts of a node are found whatever its installer called them."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.clients.probes import node_parts
from tests.fakes.context import host
from tests.fakes.ssh import ThisMachine

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.system


BIN = "/opt/node/bin"


def inspect(root: Path, files: dict[str, str]) -> node_parts.Parts:
    for path, text in files.items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_text(text.replace("ROOT", str(root)))
    places = ("/etc/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system")
    ssh = ThisMachine((), {f'"{place}",': f'"{root}{place}",' for place in places})
    return node_parts.inspect(ssh, host("n1", 1))


def test_flags_in_a_unit_and_fields_of_the_configuration(tmp_path: Path) -> None:
    parts = inspect(
        tmp_path,
        {
            "etc/systemd/system/kubelet.service": f"[Service]\nExecStart={BIN}/kubelet --config=ROOT/kubelet.yaml \\\n"
            "  --kubeconfig=/etc/kubernetes/kubelet.kubeconfig --root-dir=/data/k8s/kubelet\n",
            "kubelet.yaml": "kind: KubeletConfiguration\ntlsPrivateKeyFile: /etc/kubernetes/ssl/kubelet-key.pem\n"
            "containerRuntimeEndpoint: unix:///run/cri-dockerd.sock\n",
            "etc/systemd/system/kube-proxy.service": f"[Service]\nExecStart={BIN}/kube-proxy --config=ROOT/p.yaml\n",
            "p.yaml": "clientConnection:\n  kubeconfig: /etc/kubernetes/kube-proxy.kubeconfig\n",
        },
    )
    assert parts == node_parts.Parts(
        units=("kubelet.service", "kube-proxy.service"),
        programs=(BIN,),
        runtime="unix:///run/cri-dockerd.sock",
        directory="/data/k8s/kubelet",
        certificates="/var/lib/kubelet/pki",
        kubeconfigs=("/etc/kubernetes/kubelet.kubeconfig", "/etc/kubernetes/kube-proxy.kubeconfig"),
        key="/etc/kubernetes/ssl/kubelet-key.pem",
        control_plane=(),
    )


@pytest.mark.parametrize("prefix", ["", "-", "/bin/sh -c 'exec "])
def test_units_with_names_of_their_own_and_flags_in_a_file(tmp_path: Path, prefix: str) -> None:
    end = "'" if "'" in prefix else ""
    parts = inspect(
        tmp_path,
        {
            "usr/lib/systemd/system/k8s-node.service": "[Service]\nEnvironmentFile=-ROOT/kubelet.conf\n"
            f"ExecStart={prefix}/opt/kubernetes/bin/kubelet $KUBELET_OPTS{end}\n",
            "usr/lib/systemd/system/clean.service": "[Service]\nExecStart=/bin/rm -r /var/lib/kubelet\n",
            "kubelet.conf": 'KUBELET_OPTS="--cert-dir=/opt/kubernetes/ssl \\\n'
            '--bootstrap-kubeconfig=/opt/kubernetes/cfg/bootstrap.kubeconfig"\n',
        },
    )
    assert parts.units == ("k8s-node.service",)
    if not end:
        assert parts.certificates == "/opt/kubernetes/ssl"
        assert parts.kubeconfigs == ("/opt/kubernetes/cfg/bootstrap.kubeconfig",)


def test_a_host_without_a_node_has_no_parts(tmp_path: Path) -> None:
    parts = inspect(tmp_path, {})
    assert (parts.units, parts.kubeconfigs, parts.directory) == ((), (), "/var/lib/kubelet")
