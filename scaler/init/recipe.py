"""Create a cluster's first master, its etcd and its load balancers, with the roles that add-master uses."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.control_plane.load_balancers.steps.update import UPDATE_LOAD_BALANCERS
from scaler.errors import InputError
from scaler.init.steps.first_hosts import INSTALL_ETCD, INSTALL_MASTER, WAIT_FOR_API
from scaler.init.steps.objects import CREATE_CLUSTER_OBJECTS, INSTALL_NETWORK
from scaler.init.steps.pki import CREATE_PKI
from scaler.model.findings import Finding
from scaler.model.plans.plan import Plan
from scaler.model.plans.recipe import only_if, together
from scaler.nodes.join import recipe as join_node

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster

_NO_DNS = Finding.action(
    "no-dns",
    "coredns_image is not set, so the cluster gets no DNS and pods cannot resolve names",
    fix="set it in the inventory before scaler init, or deploy a DNS yourself with a Service at cluster_dns",
)


def plan(cluster: Cluster, *, network: bool = False) -> Plan:
    """Return the plan that creates the first master of ``cluster``.

    ``network`` is True if scaler installs the CNI's daemons; it adds the step that joins the node to the CNI.
    """
    if len(cluster.masters) != 1 or len(cluster.etcd) != 1:
        raise InputError(
            f"{cluster.hosts_file}: init makes one master and one member of etcd, on the same host or on two; "
            f"groups 'masters' and 'etcd' have {len(cluster.masters)} and {len(cluster.etcd)} hosts",
            hint="list at least one host in each of the two groups",
        )
    master, member = (cluster.masters[0].name,), (cluster.etcd[0].name,)
    steps = (
        *together(master, CREATE_PKI),
        *together(member, *only_if(not cluster.has_stacked_etcd, INSTALL_ETCD)),
        *together(master, INSTALL_MASTER, UPDATE_LOAD_BALANCERS, WAIT_FOR_API, CREATE_CLUSTER_OBJECTS),
        *together(master, *only_if(cluster.settings.network_manifests, INSTALL_NETWORK)),
        *join_node.join_steps(master, with_cni_step=network),
    )
    return Plan(
        change="init",
        cluster=cluster.name,
        hosts=tuple(cluster.control_plane.values()),
        steps=steps,
        warnings=() if cluster.settings.coredns_image else (_NO_DNS,),
        untouched="no other host is contacted",
        on_failure="stop",
        adds_to="masters",
        without_api=True,
    )
