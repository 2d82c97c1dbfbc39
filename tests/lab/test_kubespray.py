"""On a cluster that kubeadm built, with what kubespray leaves on hosts, scaler keeps kubespray's inventory right."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.lab.layouts import LabLayout
from tests.lab.foreign import adopted

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.lab


def test_workers_join_and_leave_kubesprays_inventory_too(tmp_path: Path) -> None:
    with adopted(LabLayout.kubeadm, tmp_path, [], ["--workers", "3"]) as cluster:
        cluster.put_on_standby("n3")
        assert "kubeadm upgrade node" in cluster.does("add-node", "n3", "--plan")["later"]["kubeadm"]

        def inventory(*workers: str) -> str:
            addresses = {name: cluster.hosts[name].address for name in ("m1", *workers)}
            return (
                "all:\n  hosts:\n"
                + "".join(f"    {name}: {{ansible_host: {ip}, ip: {ip}}}\n" for name, ip in addresses.items())
                + "  children:\n    kube_control_plane:\n      hosts:\n        m1:\n"
                + "    etcd:\n      hosts:\n        m1:\n    kube_node:\n      hosts:\n        # rack 1\n"
                + "".join(f"        {name}:\n" for name in workers)
            )

        cluster.shell("m1", "mkdir /usr/local/bin/kubernetes-scripts")
        variables, path = tmp_path / "prod" / "group_vars" / "all.yml", tmp_path / "hosts.yaml"
        variables.write_text(variables.read_text().replace("installer: kubeadm\n", ""))
        assert cluster.json("adopt", "--refresh", "--name", "prod")[0] == 0
        assert "\ninstaller: kubespray\n" in variables.read_text()

        path.write_text(inventory("n1"))
        code, result = cluster.adopt("other", "--installer-inventory", str(path))
        assert (code, result["data"]["variables"]["installer_inventory"]["value"]) == (0, str(path))
        assert "add to [kube_node]: n2: " in "".join(result["data"]["warnings"])
        assert cluster.json("adopt", "--refresh", "--name", "prod", "--installer-inventory", str(path))[0] == 0
        assert "add to [kube_node]: n2: " in cluster.does("status")["installer"]["next"]

        path.write_text(inventory("n1", "n2"))
        cluster.does("add-node", "n3", "--yes")
        cluster.does("remove-node", "n1", "--yes")
        assert path.read_text() == inventory("n2", "n3")
        assert cluster.does("status")["installer"] is None
