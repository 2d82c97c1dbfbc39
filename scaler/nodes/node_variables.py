"""Complete an inventory with the variables that say how its nodes are set up: their profile and their features."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.errors import GuardError, InputError, ScalerError
from scaler.install import settings_record
from scaler.inventory import api_endpoint, sources
from scaler.inventory.editing import variable_edits
from scaler.migrations import node_variables as migration
from scaler.model import node_features, profiles
from scaler.model.findings import Finding
from scaler.model.plans.step import Tag

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping
    from pathlib import Path

    from scaler.migrations.node_variables import Values
    from scaler.model.inventory import Cluster, Settings
    from scaler.model.plans.plan import Plan
    from scaler.session.session import Session

_OF_NEW_CLUSTER: Values = {profiles.VARIABLE: profiles.CIS, **dict.fromkeys(node_features.FILES, True)}
# These restrict no workload that runs on the nodes of another installer.
_OF_ADOPTED_CLUSTER: Values = {
    profiles.VARIABLE: profiles.LEGACY,
    **dict.fromkeys(node_features.FILES, False),
}


def _unset(settings: Settings) -> list[str]:
    """Return the variables that scaler's roles need, and that are not set."""
    if settings.worker_model and (settings.masters_from_reference or settings.refused_commands):
        return []
    unused = () if settings.cni == "routed" else (node_features.MASQUERADE,)
    return [name for name in _OF_NEW_CLUSTER if name not in unused and getattr(settings, name) is None]


def take_from_nodes(session: Session) -> None:
    """Give the session's cluster the values of its running nodes for the variables that are not set."""
    names = _unset(session.cluster.settings)
    if names and session.cluster.settings.masters_from_reference:
        _take(session, migration.NodeReading({name: _OF_ADOPTED_CLUSTER[name] for name in names}))
    elif names:
        _take(session, migration.read(session.ssh, session.cluster, names))


def take_defaults(session: Session) -> None:
    """Give the session's cluster, which is new, the defaults for the variables that are not set."""
    _take(session, migration.NodeReading({name: _OF_NEW_CLUSTER[name] for name in _unset(session.cluster.settings)}))


def _take(session: Session, reading: migration.NodeReading) -> None:
    cluster = session.cluster
    settings = cluster.settings.model_copy(update=reading.values)
    unwritten = (*cluster.unwritten_variables, *reading.values)
    session.use_node_reading(reading)
    session.use(cluster.model_copy(update={"settings": settings, "unwritten_variables": unwritten}))


def must_be_known(session: Session, plan: Plan) -> None:
    """Raise GuardError if ``plan`` installs a host, and no node has shown a variable that is not set."""
    names, errors = _unset(session.cluster.settings), session.node_reading.errors
    installs = plan.has_step(Tag.INSTALLS_TEMPLATES)
    # Only joins are refused: a new cluster has no nodes, and a restore may have lost them all.
    if names and errors and installs and plan.kind.effect == "membership":
        raise GuardError(
            "\n".join([f"the inventory does not set {', '.join(names)}, and no node can be read:", *errors]),
            hint="run the command again when one of these hosts answers, or set the values that the nodes have; "
            "nothing was changed",
        )


def describe(session: Session) -> list[Finding]:
    """Return what a run will write into the inventory, or why it will not."""
    cluster, disputed = session.cluster, session.node_reading.disputed
    findings = []
    for name in sorted(disputed):
        message = f"the nodes differ in {name}; new hosts get {_lines(_values(cluster, [name]))}"
        findings.append(Finding.action("nodes-differ", message, fix=f"set {name} in the inventory"))
    values = _values_to_write(session)
    if not values:
        return findings
    try:
        files = ", ".join(map(str, _write(cluster, values, write=False)))
    except InputError as e:
        message = f"scaler reads the nodes for each change until the inventory has {_lines(values)}; {e.message}"
        return [*findings, Finding.note("variables-not-written", message)]
    message = f"{files} gets the values of the cluster's nodes: {_lines(values)}"
    if values.get(node_features.MASQUERADE) is False:
        message += f"; pods reach only hosts that have a route to {cluster.settings.pod_cidr}"
    return [*findings, Finding.impact("variables-written", message)]


def files_to_write(cluster: Cluster) -> list[Path]:
    """Return the files that may get variables."""
    if cluster.unwritten_variables:
        with suppress(InputError):
            return _write(cluster, _values(cluster, cluster.unwritten_variables), write=False)
    return []


def write(session: Session, plan: Plan) -> None:
    """Write the variables into the inventory before ``plan`` runs; if that fails, it runs with those in memory."""
    before, values = session.cluster, _values_to_write(session)
    if not values:
        return
    is_current = sources.digest(before.hosts_file) == before.hosts_digest
    try:
        _write(before, values, write=True)
    except InputError:
        return
    # The variables can be in the file with the hosts, whose groups are written only if nobody else has edited it.
    digest = sources.digest(before.hosts_file) if is_current else before.hosts_digest
    unwritten = tuple(name for name in before.unwritten_variables if name not in values)
    session.use(before.model_copy(update={"hosts_digest": digest, "unwritten_variables": unwritten}))
    if session.has_api and not plan.creates_cluster:
        # After a failure, status reports the Nodes as outdated, and apply corrects their records.
        with suppress(ScalerError):
            _update_records(session, before)


def _update_records(session: Session, before: Cluster) -> None:
    """Let each Node that had the settings of the inventory ``before`` still count as up to date."""
    nodes = kube.nodes(session.kube)
    recorded = {node.name: node.metadata.annotations.get(settings_record.ANNOTATION) for node in nodes}
    names_by_digest: dict[str, list[str]] = {}
    for hosts, master in ((before.masters, True), (before.working(), False)):
        old = settings_record.digests(before, hosts, master=master)
        for name, new in settings_record.digests(session.cluster, hosts, master=master).items():
            if recorded.get(name) == old[name] != new:
                names_by_digest.setdefault(new, []).append(name)
    for digest, names in names_by_digest.items():
        session.kube.annotate(names, {settings_record.ANNOTATION: digest})


def _values_to_write(session: Session) -> Values:
    cluster = session.cluster
    if cluster.settings.adopted:
        return {}
    return _values(cluster, [name for name in cluster.unwritten_variables if name not in session.node_reading.disputed])


def _values(cluster: Cluster, names: Collection[str]) -> Values:
    return {name: getattr(cluster.settings, name) for name in names}


def _write(cluster: Cluster, values: Mapping[str, str | bool], *, write: bool) -> list[Path]:
    """Write ``values``, and return the files; without ``write``, only raise the InputError that this would."""
    if cluster.listed:
        raise InputError("apply does not edit the inventory")
    with api_endpoint.reporting_file_errors():
        contents = variable_edits.with_unset(cluster, values)
        api_endpoint.write_files(contents, write=write)
    return list(contents)


def _lines(values: Mapping[str, str | bool]) -> str:
    return ", ".join(f"{name}: {str(value).lower()}" for name, value in values.items())
