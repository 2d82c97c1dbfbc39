"""Plan the update of the pod network's list of etcd members."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.app import networks
from scaler.drivers import cni
from scaler.gateways import kube
from scaler.plan.recipes import etcd_clients
from scaler.steps.base import without
from scaler.steps.etcd.health import client_url

if TYPE_CHECKING:
    from scaler.app.session import Session
    from scaler.plan.plan import Plan


def add_to_plan(session: Session, plan: Plan) -> Plan:
    """Return ``plan`` with the update, if it changes or repairs the members of an etcd that the network uses."""
    cluster, group = session.cluster, plan.removes_from or plan.adds_to
    if plan.without_api or (group and plan.empty) or (group == "masters" and not cluster.own_etcd):
        return plan
    found = cni.driver_for(cluster.settings.cni).etcd_list(networks.clients(session, plan.joining))
    if found is None:
        return plan
    staying = without(cluster.etcd, {host.name for host in plan.leaving})
    changing = [*plan.hosts_of("adds-node"), *plan.dead]
    nodes = {node.name for node in kube.nodes(session.kube, changing)} if changing else set()
    return etcd_clients.add_to(plan, found, [*map(client_url, staying)], [*map(client_url, plan.joining)], nodes)
