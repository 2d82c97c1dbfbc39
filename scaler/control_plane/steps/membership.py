"""Read control-plane membership from etcd, API servers, load balancers and Nodes, and verify that it is consistent."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.probes import running
from scaler.clients.timeouts import limit_text
from scaler.control_plane.load_balancers.steps.backends import driver_of, read_backends
from scaler.engine.host_context import hosts_except
from scaler.errors import StepError
from scaler.model import membership
from scaler.model.etcd import client_url
from scaler.model.plans.step import NoUndo, Tag

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.etcd import Member
    from scaler.model.inventory import Host
    from scaler.model.membership import MembershipRow, MembershipTable
    from scaler.model.plans.step import Failures


def inspect(
    context: StepContext,
    *,
    query_workers: bool = True,
    include_down_backends: bool = False,
    removed: Collection[Host] = (),
) -> MembershipTable:
    """Return a table of the members according to the inventory, etcd, API servers, load balancers and Nodes.

    * ``query_workers``: also query load balancers that run on every worker.
    * ``include_down_backends``: also list the backends that are down, except for former masters.
    * ``removed``: hosts that are neither queried nor expected to be members.
    """
    removed_names = {host.name for host in removed}
    known_hosts = [*context.cluster.hosts().values(), *context.plan.hosts]
    name_by_address = {host.address: host.name for host in known_hosts}
    name_by_url = {client_url(host): host.name for host in known_hosts}

    etcd_members = context.etcd.members()
    expected_etcd_hosts = [*context.cluster.etcd, *_new_voting_hosts(context, etcd_members, name_by_url)]
    expected_masters = [*context.cluster.masters, *_new_serving_masters(context)]
    # cluster.masters are the inventory's masters; context.masters are the masters that are in service now.
    serving_masters = hosts_except(context.masters, removed_names)
    etcd_servers_by_master = _read_etcd_servers(context, serving_masters)

    backend_rows: list[MembershipRow] = []
    balancers_run_on_workers = driver_of(context).everywhere
    if query_workers or not balancers_run_on_workers:
        backend_rows = _read_backend_rows(
            context, name_by_address, removed_names, include_down_backends=include_down_backends
        )

    return membership.table(
        etcd=_names_except(expected_etcd_hosts, removed_names),
        masters=_names_except(expected_masters, removed_names),
        members=etcd_members,
        etcd_lists=etcd_servers_by_master,
        by_url=name_by_url,
        backends=backend_rows,
        nodes=context.installer.masters.master_nodes(context.kube),
        serving=[master.name for master in serving_masters],
    )


def _read_etcd_servers(context: StepContext, masters: Iterable[Host]) -> Mapping[str, Iterable[str]]:
    """Return the ``--etcd-servers`` of each master by name, except for masters whose work the run has postponed."""
    # A master whose restart is left to the operator still runs with its old list; that is not an inconsistency.
    postponed_names = context.postponed
    masters_to_query = hosts_except(masters, postponed_names)
    return {master.name: running.read_flags(context.ssh, master).etcd_servers for master in masters_to_query}


def _new_serving_masters(context: StepContext) -> list[Host]:
    """Return the plan's hosts that already serve as masters; the inventory may not have them yet."""
    if context.plan.adds_to != "masters":
        return []
    serving_masters = context.masters
    return [host for host in context.plan.hosts if host in serving_masters]


def _new_voting_hosts(context: StepContext, members: Iterable[Member], name_by_url: dict[str, str]) -> list[Host]:
    """Return the plan's hosts that are voting members of etcd; the inventory may not have them yet."""
    hosts_can_be_members = context.plan.adds_to == "etcd" or context.cluster.has_stacked_etcd
    if not hosts_can_be_members:
        return []
    voting_urls = [member.client_urls[0] for member in members if member.client_urls and not member.learner]
    voting_names = {name_by_url.get(url) for url in voting_urls}
    return [host for host in context.plan.hosts if host.name in voting_names]


def _names_except(hosts: Iterable[Host], excluded: Collection[str]) -> list[str]:
    return [host.name for host in hosts if host.name not in excluded]


def _read_backend_rows(
    context: StepContext,
    name_by_address: dict[str, str],
    skipped_hosts: Collection[str],
    *,
    include_down_backends: bool,
) -> list[MembershipRow]:
    """Return one row per load balancer, with the names of its backends that are up.

    With ``include_down_backends``, a backend that is down is listed too, unless it is unknown or a former master. Load
    balancers on ``skipped_hosts`` are not queried.
    """
    listed_even_if_down: set[str] = set()
    if include_down_backends:
        # The addresses of all known hosts, except former masters.
        listed_even_if_down = name_by_address.keys() - _former_master_addresses(context)
    rows = []
    for balancer, backends in read_backends(context, skipped_hosts).items():
        addresses = [backend.address for backend in backends if backend.up or backend.address in listed_even_if_down]
        names = [name_by_address.get(address, address) for address in addresses]
        row = membership.backends(balancer, names)
        rows.append(row)
    return rows


def _former_master_addresses(context: StepContext) -> set[str]:
    """Return the addresses of the standby hosts outside the plan; empty if the plan has no hosts.

    These hosts may be former masters: a removed master moves to the standby group, and a load balancer that was down
    during the removal still lists it.
    """
    names_in_plan = {host.name for host in context.plan.hosts}
    # A repair is planned without hosts. It must see the backends of former masters, in order to remove them.
    if not names_in_plan:
        return set()
    return {host.address for host in context.cluster.standby if host.name not in names_in_plan}


# The key of the membership table in a run's measures.
_MEMBERSHIP_TABLE_KEY = "sets"
# A backend may fail one health check of its load balancer.
TIMEOUT_SECONDS = 20.0


class MembershipConsistent(NoUndo):
    """Ensure that control-plane membership is consistent, and that etcd has no learner."""

    name = "sets_equal"
    title = "Verify control-plane membership"
    phase = "Finish"
    words = "verify control-plane membership"
    tags = (Tag.ACTS_ELSEWHERE,)
    description = (
        (
            "Verify that etcd's voting members, the masters, the load balancer backends and --etcd-servers "
            "match the inventory, and that etcd has no learner."
        ),
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Wait until all sources agree on the control plane's members; raises StepError after the timeout."""
        leaving = [host for host in hosts if context.plan.removes(host)]
        # A new master that has failed in this run has its Node already.
        not_serving = hosts_except(context.plan.joining, {master.name for master in context.masters})
        optional_nodes = {*context.cluster.surplus_masters(), *(host.name for host in not_serving)}
        if context.plan.dead and not context.plan.joining:
            # A master's Node can be repaired only after a lost host is removed; the plan has named the missing ones.
            optional_nodes.update(master.name for master in hosts_except(context.masters, context.plan.dead))

        def read_differences() -> list[str]:
            """Read the membership, keep it for the run's result, and return the differences between its sources."""
            table = inspect(context, removed=leaving)
            context.measures[_MEMBERSHIP_TABLE_KEY] = table.model_dump(mode="json")
            return table.differences(optional_nodes=optional_nodes)

        # wait_while polls until there are no differences; after the timeout it returns the remaining ones.
        if differences := wait_while(context.clock, read_differences, timeout=TIMEOUT_SECONDS, every=1.0):
            why = "; ".join(differences)
            raise StepError(f"control-plane membership is not consistent: {why}; waited {limit_text(TIMEOUT_SECONDS)}")
        return {}


VERIFY_MEMBERSHIP = MembershipConsistent()
