"""Verify a restored control plane, and list where the cluster and the inventory now differ."""

from __future__ import annotations

import shlex
from dataclasses import replace
from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.clients.clock import wait_while
from scaler.clients.kube import KubeError, resources
from scaler.engine.host_context import failures_on, hosts_except
from scaler.engine.host_identity import LEAVING_ANNOTATION
from scaler.errors import StepError
from scaler.maintenance.restore.steps import addresses, traffic
from scaler.maintenance.restore.steps.addresses import RENEW_POD_ADDRESSES
from scaler.maintenance.restore.steps.data import Paths, restore_of, run_script
from scaler.maintenance.restore.steps.nodes import REPAIR_NODES, REPAIRED, join_command, leave_cordoned
from scaler.maintenance.restore.steps.observe import READ_HOSTS, member_hosts
from scaler.maintenance.rolling import dns
from scaler.model.findings import Finding
from scaler.model.plans.changes import ADD_COMMANDS, REMOVE_COMMANDS
from scaler.model.plans.endpoint import find_owner
from scaler.model.plans.step import NoUndo, Tag
from scaler.model.quorum import tolerance
from scaler.model.rejoin import RUN_ANNOTATION
from scaler.nodes.join.steps.one_pod import start_pod

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures

ENDPOINT_SECONDS = 30.0


class VerifyRestore(NoUndo):
    """Ensure that the API server decrypts the restored Secrets, and that pods start and reach each other."""

    name = "restore_verified"
    title = "Read a Secret and run smoke tests"
    phase = "Verify"
    words = "read a Secret, smoke test"
    tags = (Tag.ACTS_ELSEWHERE, Tag.EVICTS_DNS)
    description = (
        "Read Secrets of the restored data, which verifies the encryption key.",
        "Wait for the API at its endpoint, start a pod on a worker or else on a master, and read its logs.",
        "Send traffic from pods on that node and on each repaired node. Uncordon the repaired nodes that pass.",
        "Replace the pods of scaler's CoreDNS one at a time, so that they answer from the restored data.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Read Secrets, and run the pod; on a master if the workers have no endpoint."""
        try:
            context.kube.get(resources.SECRETS, limit=10)
        except KubeError as e:
            raise StepError(
                f"the restored Secrets cannot be read: {e.message}",
                hint="give the API servers the --encryption-provider-config with the keys from the time of the data",
            ) from e
        masters = [host.name for host in context.masters]
        workers = [host.name for host in context.cluster.working()]
        if endpoint_down := _if_endpoint_is_down(context):
            context.warn(endpoint_down)
            leave_cordoned(context, {name: "it has no API endpoint" for name in workers if name in context[REPAIRED]})
            workers = []
        traffic.wait_for_repaired(context)
        # An unchanged node shows whether a failure is that of the whole cluster.
        suspect = {*context[REPAIRED], *context.postponed}
        workers = [name for name in workers if name not in suspect]
        # The namespace of a rebuilt master's smoke tests may still be terminating.
        own = replace(context, run=f"{context.run}-pod")
        node, failure = start_pod(own, workers or masters, "the restore")
        if node and not endpoint_down:
            failure = traffic.send_traffic(context, node)
        if failure:
            return {hosts[0].name: failure}
        traffic.uncordon_repaired(context)
        # Only the smoke tests show that new pods start and are reached.
        if node and not endpoint_down:
            traffic.renew_dns(context)
        return {}


def _if_endpoint_is_down(context: StepContext) -> Finding | None:
    """Return what to do if the API does not answer through the endpoint of the workers."""
    cluster, settings = context.cluster, context.cluster.settings
    lost = find_owner(context.plan.leaving, settings.api_host, ()) or (settings.vip and not cluster.loadbalancers)
    probe = context.kube.at(settings.api_endpoint).within(5).why_not_ready
    why = "it is lost" if lost else wait_while(context.clock, probe, timeout=ENDPOINT_SECONDS, every=0.5)
    if not why or settings.balancer_on_each_node:
        return None
    direct = settings.endpoint_for(context.masters[0], master=True)
    balancer = "set up a load balancer: scaler add-loadbalancer HOST; or " if settings.vip else ""
    return Finding.unmet(
        "endpoint-down",
        f"workers have no API, since {settings.api_endpoint} does not answer: {why}",
        fix=f"{balancer}move the endpoint: scaler set-endpoint --address {direct}",
        subject="api_endpoint",
    )


class FinishRestore(NoUndo):
    """Ensure that the members have no temporary copies, and report what is left to do."""

    name = "restore_finished"
    title = "List the differences from the inventory"
    phase = "Verify"
    words = "list what differs"
    tags = (Tag.ACTS_ELSEWHERE,)
    description = (
        "Delete the temporary copies. List each Node that is missing, or should not exist, with its command.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Compare the Nodes with the inventory, then record the end of the restore on each member."""
        restore = restore_of(context)
        context.warn(*_missing_nodes(context), *_unexpected_nodes(context))
        context.warn(*_member_differences(context), *_dns_differences(context))
        if context.plan.has_step(RENEW_POD_ADDRESSES):
            context.warn(*addresses.unrecorded_pods(context))

        def finish(host: Host) -> None:
            found = run_script(context, host, "finish", Paths, "the copies cannot be deleted", suffix=restore.suffix)
            old_data.update({host.name: found.paths} if found.paths else {})

        old_data = context.measures["old_data"] = dict[str, tuple[str, ...]]()
        failures = failures_on([host for host in hosts if host.name in restore.members], finish)
        for name, paths in sorted(old_data.items()):
            message = "it keeps etcd's old data, with all Secrets"
            fix = f"once you no longer need it, run there as root: {shlex.join(['rm', '-r', *paths])}"
            context.warn(Finding.action("old-etcd-data", message, fix=fix, subject=name))
        return failures


def _missing_nodes(context: StepContext) -> Iterator[Finding]:
    """Yield the hosts without a Node; the restore owes one only to a host that it could not compare."""
    names = {node.name for node in kube.node_metadata(context.kube)}
    for host in hosts_except(member_hosts(context.cluster), {*names, *context.postponed}):
        name, fix = host.name, join_command(context, host.name)
        is_unread = name not in context[READ_HOSTS] and name not in context.plan.dead
        if is_unread and context.plan.has_step(REPAIR_NODES):
            message = "the data has no Node for it, and its host cannot be read"
            yield Finding.unmet("node-not-created", message, fix=f"once it answers: {fix}", subject=name)
        else:
            yield Finding.action("node-missing", "the data has no Node for it", fix=fix, subject=name)


def _unexpected_nodes(context: StepContext) -> Iterator[Finding]:
    listed = {host.name for host in (*context.cluster.masters, *context.cluster.workers)}
    for node in kube.node_metadata(context.kube):
        name = node.name
        if name in context.postponed:
            continue
        if name not in listed:
            message = "the data has its Node, but it is not in the cluster"
            yield Finding.action("node-of-no-host", message, fix=f"scaler kubectl -- delete node {name}", subject=name)
        elif RUN_ANNOTATION in node.metadata.annotations:
            message = "the data has its Node cordoned by an unfinished join"
            yield Finding.action("join-unfinished", message, fix=join_command(context, name), subject=name)
        elif LEAVING_ANNOTATION in node.metadata.annotations:
            message = "the data has its Node cordoned by an unfinished run"
            yield Finding.action("node-cordoned", message, fix=f"scaler kubectl -- uncordon {name}", subject=name)


def _dns_differences(context: StepContext) -> Iterator[Finding]:
    settings = context.cluster.settings
    deployment = dns.read_own(context.kube, settings)
    if deployment and (why := deployment.why_behind(settings.coredns_image)):
        fix = f"scaler upgrade --to {settings.kubernetes_version} --control-plane-only"
        yield Finding.action("coredns-behind", why, fix=fix, subject="CoreDNS")


def _member_differences(context: StepContext) -> Iterator[Finding]:
    cluster, restore = context.cluster, restore_of(context)
    group = "masters" if cluster.has_stacked_etcd else "etcd"
    for name in restore.fenced.values():
        message = "it is fenced, and still has the old data and its keys"
        yield Finding.action("host-fenced", message, fix="reinstall it before it is switched on", subject=name)
    for host in hosts_except((*cluster.masters, *hosts_except(cluster.etcd, restore.masters)), restore.members):
        remove = f"scaler {REMOVE_COMMANDS['masters' if host in cluster.masters else 'etcd']} {host.name} --allow-even"
        if host.name in context.plan.dead:
            message = "it is lost, and still in the cluster"
            yield Finding.action("lost-host-listed", message, fix=f"{remove} --dead", subject=host.name)
        elif host in cluster.etcd:
            fix = f"remove it, then add it again: {remove}"
            yield Finding.unmet("member-not-started", "its member has no data", fix=fix, subject=host.name)
    if restore.fenced and not tolerance(count := len(cluster.etcd)):
        hosts = " ".join(["HOST"] * (3 - count))
        fix = f"put new hosts on standby, then: scaler {ADD_COMMANDS[group]} {hosts}"
        yield Finding.action("no-fault-tolerance", "it tolerates no failure", fix=fix, subject="etcd")


VERIFY_RESTORE, FINISH_RESTORE = VerifyRestore(), FinishRestore()
