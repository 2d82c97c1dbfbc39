"""Create a cluster's first master, its etcd and its load balancers, with the roles that add-master uses, too.

create CA and certificates → install etcd and the control plane → update the load balancers → wait for the API
→ create cluster-wide objects → join the kubelet of the master
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import InputError
from scaler.plan.plan import Plan, StepSpec
from scaler.plan.recipes import add_node

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster

CHANGE = "init"
_NO_DNS = (
    "coredns_image is not set, so the cluster gets no DNS and pods cannot resolve names: set it in the inventory, "
    "or deploy a DNS yourself with a Service at cluster_dns"
)
BEFORE_NODES = (
    "pki_made",
    "etcd_installed",
    "master_installed",
    "balancers_updated",
    "api_answers",
    "cluster_objects",
    "network_applied",
)


def plan(cluster: Cluster, *, network: bool = False) -> Plan:
    """Return the plan that creates the first master of ``cluster``.

    ``network`` is True if scaler installs the CNI's daemons; it adds the step that joins the node to the CNI.
    """
    if len(cluster.masters) != 1 or len(cluster.etcd) != 1:
        raise InputError(
            f"{cluster.hosts_file}: init makes one master and one member of etcd, on the same host or on two; "
            f"groups 'masters' and 'etcd' have {len(cluster.masters)} and {len(cluster.etcd)} hosts",
            hint="if this cluster exists, do not run init: see scaler status. For a new cluster put one host in each "
            "group and the others in standby, run init, then add them with add-master and add-etcd",
        )
    master, member = (cluster.masters[0].name,), (cluster.etcd[0].name,)
    skipped = {"etcd_installed"} if cluster.own_etcd else set()
    skipped |= set() if cluster.settings.network_manifests else {"network_applied"}
    names = [name for name in BEFORE_NODES if name not in skipped]
    steps = [StepSpec(step=name, hosts=member if name == "etcd_installed" else master) for name in names]
    steps += [
        StepSpec(step=name, hosts=master) for name in add_node.steps(network=network) if name != "inventory_written"
    ]
    return Plan(
        change=CHANGE,
        cluster=cluster.name,
        hosts=tuple({h.name: h for h in (*cluster.masters, *cluster.etcd, *cluster.loadbalancers)}.values()),
        steps=tuple(steps),
        warnings=() if cluster.settings.coredns_image else (_NO_DNS,),
        untouched="no other host is contacted",
        on_failure="stop",
        makes="masters",
        without_api=True,
    )
