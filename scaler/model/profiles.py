"""The two sets of paths, modes and flags that scaler's roles install. A cluster keeps the one that it began with."""

from __future__ import annotations

# The name of the profile in the inventory, in the roles and in the templates.
VARIABLE = "scaler_profile"
CIS, LEGACY = "cis", "legacy"
KUBELET_KUBECONFIGS = {CIS: "/var/lib/kubelet/kubeconfig", LEGACY: "/var/lib/kubelet/kubelet.kubeconfig"}
# Prints the profile of the host's own units; a host without any gets CIS.
OF_HOST = f"""
cd /etc/systemd/system 2> /dev/null
grep -qsE '/(kubelet|scheduler)[.]kubeconfig|=/etc/etcd/etcd[.]yaml' kubelet.service kube-scheduler.service \\
  etcd.service && echo {LEGACY} || echo {CIS}
"""
