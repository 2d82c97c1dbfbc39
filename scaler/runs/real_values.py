"""Put the inventory's secrets in place of a journal's placeholders, which must never reach a host."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.inventory import preview
from scaler.model.redaction.known import HIDDEN_USER, SECRETS, USER_VARIABLES, has_placeholder
from scaler.nodes import logins

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan


def restore(cluster: Cluster, plan: Plan) -> Plan:
    """Return the ``plan`` of a local journal with real values; a secret that the inventory lacks is left out."""
    SECRETS.learn_plan(plan.to_json(), is_recorded=True)
    sources = cluster.hosts()
    hosts = [_with_login(cluster, host, sources.get(host.name)) for host in plan.hosts]
    # The inventory gets a joining host, and so gives it the variables of its group, only in the last step.
    names = {host.name for host in plan.joining if has_placeholder(host.variables)}
    joining = [sources.get(host.name) or _without_variables(host) for host in hosts if host.name in names]
    if joining:
        sources |= {host.name: host for host in preview.as_members(cluster, joining, plan.adds_to)}
    return plan.model_copy(update={"hosts": tuple(_with_variables(host, sources.get(host.name)) for host in hosts)})


def _without_variables(host: Host) -> Host:
    """Return ``host`` as the command line gave it."""
    return host.model_copy(update={"variables": {}, "arch": None})


def _with_login(cluster: Cluster, host: Host, listed: Host | None) -> Host:
    hidden = [field for field in USER_VARIABLES if getattr(host.connection, field) == HIDDEN_USER]
    if not hidden:
        return host
    login = dict((listed or cluster.masters[0]).connection)
    if listed is None:
        login |= logins.usual(cluster.nodes)
    connection = host.connection.model_copy(update={field: login[field] for field in hidden})
    return host.model_copy(update={"connection": connection})


def _with_variables(host: Host, source: Host | None) -> Host:
    variables = {}
    for name, value in host.variables.items():
        if not has_placeholder(value):
            variables[name] = value
        elif source and name in source.variables:
            variables[name] = source.variables[name]
    return host.model_copy(update={"variables": variables})
