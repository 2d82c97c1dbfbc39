"""Plan the update of the pod network's list of etcd members."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.control_plane.etcd import clients_recipe
from scaler.model.etcd import client_url
from scaler.model.plans.step import Tag
from scaler.network import cni
from scaler.nodes import networks

if TYPE_CHECKING:
    from scaler.model.plans.plan import Plan
    from scaler.session.session import Session


def add_to_plan(session: Session, plan: Plan) -> Plan:
    """Return ``plan`` with an update of the CNI's list of etcd members, if the CNI keeps its data in this etcd."""
    cluster = session.cluster
    changed_group = plan.removes_from or plan.adds_to
    # A repair neither adds nor removes hosts. It checks the CNI's list even if its plan is empty.
    is_repair = not changed_group
    has_nothing_to_update = plan.empty and not is_repair
    # The update needs the Kubernetes API; a plan ``without_api`` runs while that is down.
    if plan.without_api or has_nothing_to_update:
        return plan
    if changed_group == "masters" and not cluster.has_stacked_etcd:
        # The members of etcd stay the same.
        return plan
    driver = cni.driver_for(cluster.settings.cni)
    # The driver gets access to the cluster, and the joining members, which the inventory does not list yet.
    cni_clients = networks.clients(session, plan.joining)
    etcd_list = driver.etcd_list(cni_clients)
    if etcd_list is None:
        # The CNI does not use this etcd.
        return plan
    leaving = {host.name for host in plan.leaving}
    members = (*cluster.etcd, *session.planning.earlier_rounds.joining(plan.removes_from))
    staying_urls = [client_url(host) for host in members if host.name not in leaving]
    joining_urls = [client_url(host) for host in plan.joining]
    # These Nodes affect how many pods of the CNI the update restarts.
    new_or_lost_nodes = _read_new_or_lost_nodes(session, plan)
    return clients_recipe.add_to(plan, etcd_list, staying_urls, joining_urls, new_or_lost_nodes)


def _read_new_or_lost_nodes(session: Session, plan: Plan) -> set[str]:
    """Return the names of the new and the permanently lost hosts of ``plan`` that have a Node now."""
    new_names = plan.hosts_of(Tag.ADDS_NODE)
    names = [*new_names, *plan.dead]
    if not names:
        return set()
    return {node.name for node in kube.nodes(session.kube, names)}
