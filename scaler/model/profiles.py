"""The two sets of paths, modes and flags that scaler's roles install. A cluster keeps the one that it began with."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

# The name of the profile in ``Plan.inherited_variables``, in the roles and in the templates.
VARIABLE = "scaler_profile"
CIS, LEGACY = "cis", "legacy"
KUBELET_KUBECONFIGS = {CIS: "/var/lib/kubelet/kubeconfig", LEGACY: "/var/lib/kubelet/kubelet.kubeconfig"}
# Flags that a component has only with CIS.
_SIGNS = {
    "etcd": {"--data-dir=/var/lib/etcd/data"},
    "kube-scheduler": {"--authentication-kubeconfig=/etc/kubernetes/scheduler.conf"},
    "kubelet": {
        f"--kubeconfig={KUBELET_KUBECONFIGS[CIS]}",
        "--bootstrap-kubeconfig=/var/lib/kubelet/bootstrap.kubeconfig",
    },
}
# Prints the profile of the host's own units; a host without any gets CIS.
OF_HOST = f"""
cd /etc/systemd/system 2> /dev/null
grep -qsE '/(kubelet|scheduler)[.]kubeconfig|=/etc/etcd/etcd[.]yaml' kubelet.service kube-scheduler.service \\
  etcd.service && echo {LEGACY} || echo {CIS}
"""


def of_commands(component: str, commands: Iterable[Sequence[str]]) -> str:
    """Return the profile for a new host, from the ``commands`` with which ``component`` runs on existing ones.

    In doubt it is LEGACY, which restricts no workload that runs on the other nodes.
    """
    found = [_SIGNS[component] <= set(argv) for argv in commands]
    return CIS if found and all(found) else LEGACY
