"""kubeadm, which has no inventory."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.drivers.installer.base import Installer, hosts, names

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from scaler.drivers.installer.base import Change


class Kubeadm(Installer):
    """kubeadm, run by hand or by a tool that scaler does not know."""

    name = "kubeadm"
    uses_kubeadm = True
    control_plane = (
        "kubeadm set up the control plane: use kubeadm join --control-plane and kubeadm reset; a master prints the "
        "join command with: kubeadm token create --print-join-command "
        "--certificate-key $(kubeadm init phase upload-certs --upload-certs | tail -n 1)"
    )

    def notes(self, changes: Sequence[Change], path: Path | None) -> Iterator[str]:
        """Yield which commands of kubeadm the hosts need later."""
        del path
        if joined := hosts(changes, "masters", "workers", joins=True):
            yield f"do not run kubeadm join on {names(joined)}; at the next upgrade, run kubeadm upgrade node there too"
        if left := hosts((each for each in changes if not each.dead), "masters", "workers", joins=False):
            yield f"before you run kubeadm join on {names(left)} again, run kubeadm reset there"
        if any({"masters", "etcd"} & set(each.roles) for each in changes):
            yield (
                "before kubeadm upgrade, correct controlPlaneEndpoint, certSANs and etcd.external.endpoints: "
                "scaler kubectl -- -n kube-system edit configmap kubeadm-config"
            )
