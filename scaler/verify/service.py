"""Verify that pods run on nodes: read the facts, test one batch after the other, and always delete the objects."""

from __future__ import annotations

import os
import re
import socket
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from pydantic import ValidationError

from scaler import assets
from scaler.clients.kube import KubeError, nodes, resources
from scaler.clients.local.process import alive
from scaler.clients.timeouts import factor, scaled
from scaler.cloud.session import CloudSession
from scaler.engine.interrupts import Interrupts
from scaler.engine.runner import new_run_id
from scaler.errors import InputError, PreflightError, ScalerError
from scaler.model.base import Value
from scaler.model.findings import Finding
from scaler.model.verify_pods import NAMESPACE_PREFIX, RUN_LABEL, VerifyPods
from scaler.network import cni
from scaler.nodes import networks
from scaler.smoke_tests import checks
from scaler.smoke_tests import facts as verification_facts
from scaler.smoke_tests.checks.services import LOAD_BALANCER
from scaler.smoke_tests.namespace import HOLDER_ANNOTATION, ScratchNamespace
from scaler.smoke_tests.peers import PEERS, Peers, choose_peers, unusable_peers
from scaler.smoke_tests.results import NodeResult, Result
from scaler.smoke_tests.verification import BATCH_SECONDS, NO_PEER, Verification, reasons

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from scaler.model.state import Node
    from scaler.session.session import Session
    from scaler.smoke_tests.checks import Check, ClusterFeatures

# Nodes to verify at once. Each gets about ten pods.
BATCH = 8
# When the time of a verification and this margin are over, its namespace is no longer in use.
SLACK = timedelta(minutes=10)
# The namespace of a join's smoke test has no end time: it is no longer in use at this age.
ORPHANED = timedelta(hours=2)
_VERIFIED = "app=scaler-verify"


_NAME = re.compile(r"\w([-.\w]*\w)?\.?", re.ASCII)


class Wanted(NamedTuple):
    """Select what to verify: the nodes (all workers if ``names`` is empty), the checks, and the other nodes to use."""

    names: Sequence[str] = ()
    checks: Sequence[str] = ()
    skip: Sequence[str] = ()
    peers: Sequence[str] = ()
    outside: Sequence[str] = ()
    seconds: float = BATCH_SECONDS
    with_load_balancer: bool = False


class NamespaceHolder(Value):
    """Identify the process that uses a namespace, and the time when it ends at the latest."""

    host: str
    pid: int
    until: datetime


@dataclass
class Verified:
    """Hold the results; ``left`` is the reason if the test objects could not be deleted."""

    run: str
    image: str
    seconds: float = 0.0
    results: list[NodeResult] = field(default_factory=list)
    left: str = ""
    findings: list[Finding] = field(default_factory=list)

    @property
    def failed(self) -> tuple[NodeResult, ...]:
        """Return the nodes on which a check failed."""
        return tuple(result for result in self.results if result.failed)


def verify(session: Session | CloudSession, wanted: Wanted, progress: Callable[[str], None]) -> Verified:
    """Verify the ``wanted`` nodes; raises ScalerError if no check can run at all."""
    chosen = _choose_checks(wanted)
    if not chosen:
        raise InputError("no check is left to run", hint="skip fewer with --skip")
    wrong = [name for name in wanted.outside if not _NAME.fullmatch(name)]
    if wrong:
        raise InputError(f"--outside {wrong[0]}: not a domain name", hint="use a name like example.com")
    clock, kube, settings = session.clock, session.kube, session.cluster.settings
    existing = {node.name: node for node in nodes(kube)}
    names = _choose_nodes(session, wanted.names, existing)
    _require_nodes(wanted.peers, existing, ready=True)
    began, run = clock.monotonic(), new_run_id(clock.now())
    report = Verified(run, settings.verify_image)
    where = ScratchNamespace(kube, clock, run, settings.verify_pods)
    facts = _read_facts(session, where.namespace, existing, wanted.outside)
    facts = facts._replace(addresses=settings.verify_addresses)
    ready = [name for name in names if existing[name].ready]
    report.results = [_not_ready(existing[name], chosen) for name in names if name not in ready]
    batches = [ready[at : at + BATCH] for at in range(0, len(ready), BATCH)]
    _remove_leftovers(session, progress)
    verification = Verification(
        where, facts, chosen, image=report.image, seconds=wanted.seconds, all_peers=bool(wanted.peers)
    )
    with _cleaning_up(where, report, progress):
        if batches:
            until = clock.now() + timedelta(seconds=scaled(wanted.seconds) * len(batches)) + SLACK * factor()
            holder = NamespaceHolder(host=socket.gethostname(), pid=os.getpid(), until=until)
            verification.begin(holder.model_dump_json())
        for batch in batches:
            progress(f"verifying {', '.join(batch)}: {len(chosen)} checks")
            named = Peers(list(wanted.peers), {}, [])
            others = named if wanted.peers else _choose_peers(session, batch, existing, report)
            report.results += verification.verify(
                batch, [name for name in others.names if name not in batch], _reporter(progress), others.spare[:PEERS]
            )
            if batch is not batches[-1]:
                verification.delete_batch(batch)
    report.results.sort(key=lambda result: names.index(result.node))
    report.findings += unusable_peers(verification.unusable)
    if refused := _refused_checks(report.results, wanted):
        report.findings.append(refused)
    report.seconds = round(clock.monotonic() - began, 2)
    return report


def _choose_checks(wanted: Wanted) -> tuple[Check, ...]:
    """Return the ``wanted`` checks; a load balancer can cost money, so only its own name or option selects it."""
    if wanted.with_load_balancer:
        return checks.choose_checks([*wanted.checks, LOAD_BALANCER.name] if wanted.checks else (), wanted.skip)
    unwanted = [] if LOAD_BALANCER.name in wanted.checks else [LOAD_BALANCER.name]
    return checks.choose_checks(wanted.checks, [*wanted.skip, *unwanted])


def _refused_checks(results: Sequence[NodeResult], wanted: Wanted) -> Finding | None:
    """Return the checks that did not run; a cluster's policy may forbid all but smoke tests and named checks."""
    names = {each.check for result in results for each in result.not_run if each.reason != NO_PEER}
    if not names:
        return None
    message = f"not run, since the cluster refuses what they need: {', '.join(sorted(names))}"
    page = assets.page("how-to/add-a-worker.md")
    fix = f"admit their test objects (see Test pods in {page}), or leave them out: --skip {','.join(sorted(names))}"
    if wanted.checks or names & {check.name for check in checks.checks()}:
        return Finding.unmet("checks-not-run", message, fix=fix)
    return Finding.action("checks-not-run", message, fix=fix)


def error(report: Verified) -> ScalerError | None:
    """Return the error with which the command ends; None if every check on every node passed or does not apply."""
    if report.failed:
        text = "".join(f"\n{result.node}: {reasons(result)}" for result in report.failed)
        return PreflightError(
            f"{len(report.failed)} of {len(report.results)} nodes failed{text}",
            hint=f"see {assets.page('reference/checks.md')}; repeat one check: scaler verify NODE --checks NAME",
        )
    if alone := [node.node for node in report.results if any(each.reason == NO_PEER for each in node.checks)]:
        return ScalerError(
            f"no check failed, but {NO_PEER}",
            hint=f"make room on another node, or repair one; then: scaler verify {' '.join(alone)}",
        )
    if report.left:
        return ScalerError(
            f"all checks passed, but the test objects could not be deleted: {report.left}",
            hint="the next run deletes them: scaler verify",
        )
    return None


def _reporter(progress: Callable[[str], None]) -> Callable[[NodeResult], None]:
    def report_node(result: NodeResult) -> None:
        counts = {outcome: sum(each.outcome == outcome for each in result.checks) for outcome in ("passed", "failed")}
        progress(f"{result.node}: {counts['passed']} passed, {counts['failed']} failed ({result.seconds:.0f} s)")

    return report_node


def _choose_nodes(session: Session | CloudSession, wanted: Sequence[str], existing: dict[str, Node]) -> list[str]:
    """Return the nodes to verify: those in ``wanted``, or every worker."""
    if wanted:
        _require_nodes(wanted, existing, ready=False)
        return list(dict.fromkeys(wanted))
    if isinstance(session, CloudSession):
        names = [name for name, node in existing.items() if node.takes_pods]
    else:
        names = [host.name for host in session.cluster.workers]
        _require_nodes(names, existing, ready=False)
    if not names:
        raise InputError(f"cluster {session.name} has no workers", hint="name the nodes to verify")
    return names


def _require_nodes(names: Sequence[str], existing: dict[str, Node], *, ready: bool) -> None:
    missing = [name for name in names if name not in existing]
    if missing:
        raise InputError(f"there is no Node {', '.join(missing)}", hint=f"there are {', '.join(existing)}")
    not_ready = [name for name in names if ready and not existing[name].ready]
    if not_ready:
        raise InputError(f"{', '.join(not_ready)} is not Ready and cannot serve as a peer", hint="name another --peer")


def _choose_peers(
    session: Session | CloudSession, batch: Sequence[str], existing: dict[str, Node], report: Verified
) -> Peers:
    hosts = {} if isinstance(session, CloudSession) else session.cluster.hosts()
    found = choose_peers(
        session.kube, batch, existing.values(), least_preferred=_last_choice_peers(session, existing), hosts=hosts
    )
    report.findings += found.faulty.values()
    return found


def _last_choice_peers(session: Session | CloudSession, existing: dict[str, Node]) -> list[str]:
    if isinstance(session, CloudSession):
        return [node.name for node in existing.values() if not node.takes_pods]
    return [master.name for master in session.cluster.masters]


def _read_facts(
    session: Session | CloudSession, namespace: str, existing: dict[str, Node], outside: Sequence[str]
) -> ClusterFeatures:
    read = partial(verification_facts.read, session.kube, namespace=namespace, outside=outside)
    if isinstance(session, CloudSession):
        return read(domain="cluster.local", dns_ip="")
    settings = session.cluster.settings
    facts = read(domain=settings.cluster_domain, dns_ip=settings.cluster_dns)
    if cni.driver_for(settings.cni).needs_pod_cidr:
        own = {name: node.spec.pod_cidrs for name, node in existing.items()}
        return facts._replace(pod_networks=own)
    # Use the address pools of the network itself, which may differ from the inventory.
    return facts._replace(pod_networks=dict.fromkeys(existing, networks.read_pod_network(session).cidrs))


def _not_ready(node: Node, chosen: Sequence[Check]) -> NodeResult:
    why = f"the Node is not Ready: {node.why_not_ready}"
    check = checks.most_basic_check(chosen)
    results = (Result(check=check.name, group=check.group, outcome="failed", reason=why),) if check else ()
    return NodeResult(node=node.name, checks=results)


@contextmanager
def _cleaning_up(where: ScratchNamespace, report: Verified, progress: Callable[[str], None]) -> Iterator[None]:
    """Delete the namespace at the end, also after a signal; further signals are ignored until it is deleted."""
    working = True

    def stop() -> None:
        if working:
            raise KeyboardInterrupt

    interrupts = Interrupts()
    with interrupts.listening():
        try:
            with interrupts.abortable(stop):
                yield
        finally:
            working = False
            progress("deleting the test objects")
            try:
                if still_terminating := where.clean_up(full=True):
                    report.findings.append(still_terminating)
            except ScalerError as e:
                report.left = e.message
                message = f"the test objects in namespace {where.namespace} are left: {e.message}"
                progress(message)
                fix = "the next run deletes them: scaler verify"
                report.findings.append(Finding.action("test-objects-left", message, fix=fix))


def _remove_leftovers(session: Session | CloudSession, progress: Callable[[str], None]) -> None:
    """Delete the objects of verifications that were killed; those that are in use stay."""
    site, now = session.cluster.settings.verify_pods, session.clock.now()
    left: list[tuple[str, VerifyPods]] = [
        (meta["name"].removeprefix(NAMESPACE_PREFIX), VerifyPods())
        for meta in _list_test_objects(session, (resources.NAMESPACES,))
        if meta["name"].startswith(NAMESPACE_PREFIX) and _is_abandoned(meta, now)
    ]
    if site.namespace:
        found = _list_test_objects(session, (resources.PODS, resources.SERVICES), site.namespace)
        # One Service of a verification names its holder, and decides for all of its objects.
        found.sort(key=lambda meta: HOLDER_ANNOTATION in meta.get("annotations", {}))
        runs = {meta["labels"].get(RUN_LABEL): meta for meta in found}
        left += [(run, site) for run, meta in runs.items() if run and _is_abandoned(meta, now)]
    for run, settings in left:
        where = ScratchNamespace(session.kube, session.clock, run, settings)
        what = where.namespace if where.temporary else f"{where.namespace}/{where.prefix}*"
        progress(f"deleting {what}, left by a verification that was killed")
        with suppress(ScalerError):
            where.clean_up(full=True)


def _list_test_objects(
    session: Session | CloudSession, kinds: tuple[resources.Resource, ...], namespace: str = ""
) -> list[dict[str, Any]]:
    """Return the metadata of test objects that are not being deleted; none if the kubeconfig may not list them."""
    try:
        items = session.kube.get(kinds, namespace=namespace, labels=_VERIFIED, metadata_only=True)
    except KubeError:
        return []
    return [each["metadata"] for each in items if each["metadata"].get("deletionTimestamp") is None]


def _is_abandoned(metadata: dict[str, Any], now: datetime) -> bool:
    try:
        holder = NamespaceHolder.model_validate_json(metadata.get("annotations", {})[HOLDER_ANNOTATION])
    except KeyError, ValidationError:
        return now - datetime.fromisoformat(metadata["creationTimestamp"]) > ORPHANED * factor()
    return now > holder.until or (holder.host == socket.gethostname() and not alive(holder.pid))
