"""A setting makes a unit exit: the error names the unit and the cause, and the corrected setting is applied."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.lab import lab
from scaler.lab.tools import wait_until
from tests.lab.conftest import NAME, create_hosts

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.lab


def test_init_names_a_failing_kube_proxy_and_applies_its_corrected_setting(tmp_path: Path) -> None:
    name = f"{NAME}units"
    lab.down(name)
    try:
        cluster = create_hosts(name, tmp_path, "--workers", "1", "--loadbalancers", "0")
        right = cluster.variables.read_text()
        cluster.variables.write_text(f"{right}kube_proxy_config: {{nodePortAddresses: [nonsense]}}\n")
        code, result = cluster.change("init")
        assert code != 0
        assert "kube-proxy.service fails on m1" in str(result)
        assert "nonsense" in str(result["error"])

        cluster.variables.write_text(right)
        code, result = cluster.change("init")
        assert code == 0, result["error"]
        assert "nonsense" not in cluster.hosts["m1"].exec(["cat", "/var/lib/kube-proxy/config.yaml"]).out

        cluster.hosts["m1"].exec(["sh", "-c", "echo nonsense: [ >> /var/lib/kube-proxy/config.yaml"])
        cluster.hosts["m1"].exec(["systemctl", "restart", "kube-proxy"])
        wait_until(
            lambda: cluster.hosts["m1"].exec(["systemctl", "is-active", "kube-proxy"], check=False).status != 0,
            "kube-proxy exits",
            timeout=30,
        )
        _, result = cluster.change("add-node", "n1", "--plan")
        assert result["data"]["plan"]["follows"] == {"kube_proxy_mode": "iptables"}
        assert "scaler_profile: cis" in cluster.variables.read_text()

        flags = "image-credential-provider-config: /etc/hostname, image-credential-provider-bin-dir: /no/such/directory"
        cluster.variables.write_text(f"{right}kubelet_extra_args: {{{flags}}}\n")
        code, result = cluster.change("add-node", "n1")
        assert code != 0
        assert "kubelet.service fails on n1" in str(result)
        assert "/no/such/directory did not exist" in str(result["error"])
    finally:
        lab.down(name)
