"""Decide whether the earlier installation of a new host is moved aside; nothing is changed.

That needs --prepare, unless scaler has removed this machine from this cluster, and no file was written since.
An installation that runs is never moved.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import PurePosixPath
from typing import TYPE_CHECKING, Literal
lazy from collections.abc import Sequence

from scaler import preflight
from scaler.clients import kube
from scaler.clients.probes import node_parts
from scaler.clients.ssh import Ssh, host_script
from scaler.engine import history, host_identity, same_cluster
from scaler.errors import PreflightError, ScalerError
from scaler.host.common import COMPONENTS
from scaler.migrations import removals
from scaler.model.aside import Aside
from scaler.model.base import Value
from scaler.model.findings import Finding
from scaler.model.rejoin import RUN_ANNOTATION
from scaler.nodes import local_balancer
from scaler.nodes.credentials import is_below
from scaler.preflight import HostFinding, leftovers, nat_rules, routes
lazy from scaler.model.inventory import Host

if TYPE_CHECKING:
    from scaler.nodes.local_balancer import LocalBalancer
    from scaler.preflight import NewHost
    from scaler.session.session import Session

_CHECK = "leftovers"
_OFFER = "check them; with --prepare, scaler moves them aside, and a rollback restores them"


def examine(session: Session, new: NewHost) -> list[HostFinding]:
    """Return the findings of preflight about ``new``, as it will be once its earlier installation is aside."""
    if not _has_foreign_installation(new):
        return preflight.examine(new, prepare=session.may_prepare)
    try:
        return _examine_foreign(session, new)
    except ScalerError as error:
        return [preflight.of_error(new.host.name, _CHECK, error), *preflight.examine(new, prepare=session.may_prepare)]


def _has_foreign_installation(new: NewHost) -> bool:
    """Return whether the host has something in the way that neither scaler nor a Node accounts for."""
    node = new.state.node(new.host.name)
    is_node = node is not None and RUN_ANNOTATION not in node.metadata.annotations
    # init and restore have no running cluster, and their plans move nothing aside.
    joins_running_cluster = bool(new.state.server_version)
    # A service of the site may have added routes or rules again, long after the files were moved aside.
    is_in_kernel = bool(routes.of_former_node(new) or nat_rules.of_former_node(new))
    is_in_the_way = bool(new.facts.leftovers or leftovers.taken_balancer_port(new)) or is_in_kernel
    return joins_running_cluster and is_in_the_way and not new.facts.receipt and not is_node


def _examine_foreign(session: Session, new: NewHost) -> list[HostFinding]:
    found = read_installation(session.ssh, new.host, new.facts.leftovers)
    if found.running:
        fix = f"it runs {', '.join(found.running)}: remove the host from its cluster first, or reinstall it"
        return _refusals(session, new, fix)
    was_removed = _was_removed(session, new, found)
    if not (was_removed or (session.may_move_aside and new.facts.leftovers)):
        return _refusals(session, new, _OFFER)

    balancer = _find_balancer(session, new)
    aside = _plan_aside(session, new, balancer, was_removed=was_removed)
    # A load balancer of the model is reconfigured by the join.
    frees_port = balancer is not None and balancer.unit in {*aside.units, *(new.model.units if new.model else ())}
    cleared = _after(new, aside, frees_port=frees_port)
    needless_checks = ["nat_rules"] if aside.rule_deletions else []
    findings = preflight.examine(cleared, prepare=session.may_prepare, without=needless_checks)
    if aside.actions:
        message = f"it has an earlier installation: {'; '.join(aside.actions)}; a rollback restores files and services"
        impact = preflight.on_host(new.host.name, _CHECK, Finding.impact("moved-aside", message))
        findings.append(replace(impact, aside=aside))
    return findings


def _refusals(session: Session, new: NewHost, fix: str) -> list[HostFinding]:
    """Return the findings about ``new`` as it is, with ``fix`` as the remedy for its files."""
    findings = preflight.examine(new, prepare=session.may_prepare)
    return [replace(each, fix=fix) if each.cause in {"leftovers", "other-cluster"} else each for each in findings]


def _was_removed(session: Session, new: NewHost, found: EarlierInstallation) -> bool:
    """Return whether scaler has removed this machine from this cluster, after its last file was written."""
    removal = found.removal
    if removal is None:
        return found.written_at < _removal_time_in_journals(session, new)
    is_same_machine = removal.machine_id == new.facts.machine_id
    is_same_cluster = removal.cluster_uid == kube.cluster_uid(session.kube)
    return is_same_machine and is_same_cluster and found.written_at <= removal.at


def _removal_time_in_journals(session: Session, new: NewHost) -> float:
    """Return when a run last reset the machine as a member of this cluster, by the host's clock; 0 if none did."""
    clock_offset, _ = new.clock
    for run in reversed(history.runs(session.name)):
        is_removal = removals.has_removed(run.plan, run.completed, new.facts.machine_id)
        if is_removal and run.last and same_cluster.began_in(session.cluster, run):
            return run.last.at.timestamp() + clock_offset
    return 0


def _find_balancer(session: Session, new: NewHost) -> LocalBalancer | None:
    """Return the service that has the port of the host's future local load balancer or API server."""
    port = leftovers.taken_balancer_port(new)
    return local_balancer.find(session.ssh, new.host, f"https://127.0.0.1:{port}") if port else None


def _plan_aside(session: Session, new: NewHost, balancer: LocalBalancer | None, *, was_removed: bool) -> Aside:
    """Return what to take out of the way; raises PreflightError if scaler itself needs one of the files."""
    settings = session.cluster.settings
    paths = _outermost([*new.facts.leftovers, *_blocking_drop_ins(new)])
    is_here = host_identity.is_here(new.facts.machine_id)
    for own in (settings.admin_kubeconfig, settings.pki_dir, session.cluster.directory) if is_here else ():
        if is_below(str(own), paths):
            raise PreflightError(
                f"it is this machine, where scaler needs {own}", hint=f"move that out of {', '.join(paths)}"
            )

    parts = node_parts.inspect(session.ssh, new.host)
    services = [*parts.units, *parts.stopped]
    # scaler may reach the API through the load balancer of its own machine.
    if balancer and balancer.dedicated and not is_here:
        services.append(balancer.unit)
    return Aside(
        paths=paths,
        units=active_units(session.ssh, new.host, services),
        # A removal deletes these too, but a service of the installation or a reboot can bring them back.
        routes=routes.of_former_node(new) if was_removed else (),
        rule_deletions=nat_rules.of_former_node(new) if was_removed else (),
        is_requested=not was_removed,
    )


def _blocking_drop_ins(new: NewHost) -> list[str]:
    """Return the drop-ins in /etc that would replace the command of a new component."""
    installed = new.model.files if new.model else {}
    paths = []
    for unit in new.facts.units:
        if unit.name.removesuffix(".service") in COMPONENTS:
            blocking = [each.path for each in unit.drop_ins if "ExecStart" in each.keys]
            paths += [path for path in blocking if is_below(path, [f"/etc/systemd/system/{unit.name}.d"])]
    return [path for path in paths if path not in installed]


def _outermost(paths: list[str]) -> tuple[str, ...]:
    """Return ``paths`` without those that are below another one."""
    every = dict.fromkeys(paths)
    return tuple(path for path in every if every.keys().isdisjoint(map(str, PurePosixPath(path).parents)))


def _after(new: NewHost, aside: Aside, *, frees_port: bool) -> NewHost:
    """Return ``new`` with the facts that it has after ``aside``."""
    facts = new.facts
    freed_port = leftovers.taken_balancer_port(new) if frees_port else None
    unit_facts = []
    for unit in facts.units:
        drop_ins = tuple(each for each in unit.drop_ins if each.path not in aside.paths)
        unit_facts.append(unit.model_copy(update={"drop_ins": drop_ins}))
    changes = {
        "leftovers": (),
        "ca_digest": "",
        "units": tuple(unit_facts),
        "files": tuple(path for path in facts.files if not is_below(path, aside.paths)),
        "listeners": tuple(each for each in facts.listeners if each.port != freed_port),
        "routes": tuple(route for route in facts.routes if route not in aside.routes),
    }
    return new._replace(facts=facts.model_copy(update=changes))


class RemovalRecord(Value):
    """From which cluster scaler has removed which machine, and when by the host's clock."""

    version: Literal[1]
    cluster_uid: str | None
    machine_id: str
    at: float


class EarlierInstallation(Value):
    """The components that are ``running``, when a file was last written, and the host's record of a ``removal``."""

    running: tuple[str, ...] = ()
    written_at: float = 0
    removal: RemovalRecord | None = None


class _ActiveUnits(Value):
    units: tuple[str, ...]


def read_installation(ssh: Ssh, host: Host, paths: Sequence[str]) -> EarlierInstallation:
    """Return the installation whose files are at ``paths`` on ``host``."""
    failed = "its earlier installation cannot be read"
    return host_script.read(ssh, host, "node.earlier.read", {"paths": paths}, EarlierInstallation, failed=failed)


def active_units(ssh: Ssh, host: Host, units: Sequence[str]) -> tuple[str, ...]:
    """Return the ``units`` that run or are enabled."""
    failed = "the state of its units cannot be read"
    return host_script.read(ssh, host, "units.read_active", {"units": units}, _ActiveUnits, failed=failed).units
