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
    """Return ``plan`` with an update of the CNI's list of etcd members, if the CNI keeps its data in this etcd."""
    cluster = session.cluster
    changed_group = plan.removes_from or plan.adds_to
    # A repair neither adds nor removes hosts. It checks the CNI's list even if its plan is empty.
    is_repair = not changed_group
    if plan.without_api or (plan.empty and not is_repair):
        return plan
    if changed_group == "masters" and not cluster.own_etcd:
        # etcd runs on separate hosts, so its members stay the same.
        return plan
    driver = cni.driver_for(cluster.settings.cni)
    etcd_list = driver.etcd_list(networks.clients(session, plan.joining))
    if etcd_list is None:
        return plan
    leaving = {host.name for host in plan.leaving}
    staying_urls = [client_url(host) for host in without(cluster.etcd, leaving)]
    joining_urls = [client_url(host) for host in plan.joining]
    new_or_lost = [*plan.hosts_of("adds-node"), *plan.dead]
    nodes = kube.nodes(session.kube, new_or_lost) if new_or_lost else ()
    new_or_lost_with_node = {node.name for node in nodes}
    return etcd_clients.add_to(plan, etcd_list, staying_urls, joining_urls, new_or_lost_with_node)
