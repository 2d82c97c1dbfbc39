"""Verify that pods run on nodes: read the facts, test one batch after the other, and always delete the objects."""

from __future__ import annotations

import json
import os
import re
import socket
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, NamedTuple

from pydantic import ValidationError

from scaler import assets
from scaler.app import networks
from scaler.cloud.session import CloudSession, api_version
from scaler.drivers import cni
from scaler.engine.interrupts import Interrupts
from scaler.engine.runner import new_run_id
from scaler.errors import InputError, PreflightError, ScalerError
from scaler.gateways.kube import KubeError, nodes
from scaler.gateways.local.process import alive
from scaler.model.base import Value
from scaler.model.verification import NodeResult, Result
from scaler.model.verify_pods import NAMESPACE_PREFIX, RUN_LABEL, VerifyPods
from scaler.verify import checks as join
from scaler.verify import facts as verification_facts
from scaler.verify.namespace import HOLDER_ANNOTATION, ScratchNamespace
from scaler.verify.peers import peers_of
from scaler.verify.verification import Verification, reasons

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from scaler.app.session import Session
    from scaler.model.state import Node
    from scaler.verify.checks import Check, Facts

# Nodes to verify at once. Each gets about ten pods, and the kubectl processes for them use this machine's CPUs.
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
    seconds: float = 180.0


class Holder(Value):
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
    warnings: list[str] = field(default_factory=list)

    @property
    def failed(self) -> tuple[NodeResult, ...]:
        """Return the nodes on which a check failed."""
        return tuple(result for result in self.results if result.failed)


def verify(session: Session | CloudSession, wanted: Wanted, say: Callable[[str], None]) -> Verified:
    """Verify the ``wanted`` nodes; raises ScalerError if no check can run at all."""
    chosen = join.chosen(wanted.checks, wanted.skip)
    if not chosen:
        raise InputError("no check is left to run", hint="skip fewer with --skip")
    wrong = [name for name in wanted.outside if not _NAME.fullmatch(name)]
    if wrong:
        raise InputError(f"--outside {wrong[0]}: not a domain name", hint="use a name like example.com")
    clock, kube, settings = session.clock, session.kube, session.cluster.settings
    there = {node.name: node for node in nodes(kube)}
    names = _names(session, wanted.names, there)
    _must_be_there(wanted.peers, there, ready=True)
    began, run = clock.monotonic(), new_run_id(clock.now())
    done = Verified(run, settings.verify_image)
    where = ScratchNamespace(kube, clock, run, settings.verify_pods)
    facts = _facts(session, where.namespace, there, wanted.outside)
    ready = [name for name in names if there[name].ready]
    done.results = [_not_ready(there[name], chosen) for name in names if name not in ready]
    batches = [ready[at : at + BATCH] for at in range(0, len(ready), BATCH)]
    _remove_leftovers(session, say)
    verification = Verification(
        where, facts, chosen, image=done.image, seconds=wanted.seconds, all_peers=bool(wanted.peers)
    )
    with _cleaned(where, done, say):
        if batches:
            until = clock.now() + timedelta(seconds=wanted.seconds * len(batches)) + SLACK
            holder = Holder(host=socket.gethostname(), pid=os.getpid(), until=until)
            verification.begin(holder.model_dump_json())
        for batch in batches:
            say(f"verifying {', '.join(batch)}: {len(chosen)} checks")
            others = list(wanted.peers) or _peers(session, batch, there, done, say)
            done.results += verification.verify(batch, [name for name in others if name not in batch], _reporter(say))
            if batch is not batches[-1]:
                verification.end(batch)
    done.results.sort(key=lambda result: names.index(result.node))
    if skipped := sorted({each.check for node in done.results for each in node.checks if each.outcome == "not run"}):
        _warn(done, say, f"not run, since the cluster refuses what they need: {', '.join(skipped)}")
    done.seconds = round(clock.monotonic() - began, 2)
    return done


def error(done: Verified) -> ScalerError | None:
    """Return the error with which the command ends; None if every check on every node passed or does not apply."""
    if done.failed:
        text = "".join(f"\n{result.node}: {reasons(result)}" for result in done.failed)
        return PreflightError(
            f"{len(done.failed)} of {len(done.results)} nodes failed{text}",
            hint=f"see {assets.page('reference/checks.md')}; repeat one check: scaler verify NODE --checks NAME",
        )
    if done.left:
        return ScalerError(
            f"all checks passed, but the test objects could not be deleted: {done.left}",
            hint="the next run deletes them: scaler verify",
        )
    return None


def _reporter(say: Callable[[str], None]) -> Callable[[NodeResult], None]:
    def report(result: NodeResult) -> None:
        counts = {outcome: sum(each.outcome == outcome for each in result.checks) for outcome in ("passed", "failed")}
        say(f"{result.node}: {counts['passed']} passed, {counts['failed']} failed ({result.seconds:.0f} s)")

    return report


def _names(session: Session | CloudSession, wanted: Sequence[str], there: dict[str, Node]) -> list[str]:
    """Return the nodes to verify: those in ``wanted``, or every worker."""
    if wanted:
        _must_be_there(wanted, there, ready=False)
        return list(dict.fromkeys(wanted))
    if isinstance(session, CloudSession):
        names = [name for name, node in there.items() if node.takes_pods]
    else:
        names = [host.name for host in session.cluster.workers]
        _must_be_there(names, there, ready=False)
    if not names:
        raise InputError(f"cluster {session.name} has no workers", hint="name the nodes to verify")
    return names


def _must_be_there(names: Sequence[str], there: dict[str, Node], *, ready: bool) -> None:
    missing = [name for name in names if name not in there]
    if missing:
        raise InputError(f"there is no Node {', '.join(missing)}", hint=f"there are {', '.join(there)}")
    away = [name for name in names if ready and not there[name].ready]
    if away:
        raise InputError(f"{', '.join(away)} is not Ready and cannot serve as a peer", hint="name another --peer")


def _peers(
    session: Session | CloudSession,
    batch: Sequence[str],
    there: dict[str, Node],
    done: Verified,
    say: Callable[[str], None],
) -> list[str]:
    hosts = {} if isinstance(session, CloudSession) else session.cluster.hosts()
    found = peers_of(session.kube, batch, there.values(), last=_last(session, there), hosts=hosts)
    for fault in found.faulty.values():
        _warn(done, say, fault)
    return found.names


def _warn(done: Verified, say: Callable[[str], None], message: str) -> None:
    if message and message not in done.warnings:
        done.warnings.append(message)
        say(f"warning: {message}")


def _last(session: Session | CloudSession, there: dict[str, Node]) -> list[str]:
    if isinstance(session, CloudSession):
        return [node.name for node in there.values() if not node.takes_pods]
    return [master.name for master in session.cluster.masters]


def _facts(session: Session | CloudSession, namespace: str, there: dict[str, Node], outside: Sequence[str]) -> Facts:
    kube = session.kube
    version = api_version(kube)
    if isinstance(session, CloudSession):
        return verification_facts.read(
            kube, version=version, namespace=namespace, domain="cluster.local", dns_ip="", outside=outside
        )
    settings = session.cluster.settings
    facts = verification_facts.read(
        kube,
        version=version,
        namespace=namespace,
        domain=settings.cluster_domain,
        dns_ip=settings.cluster_dns,
        outside=outside,
    )
    if cni.of(settings.cni).needs_pod_cidr:
        own = {name: (node.spec.pod_cidr,) for name, node in there.items() if node.spec.pod_cidr}
        return facts._replace(pod_networks=own)
    # Use the address pools of the network itself, which may differ from the inventory.
    return facts._replace(pod_networks=dict.fromkeys(there, networks.network(session).cidrs))


def _not_ready(node: Node, chosen: Sequence[Check]) -> NodeResult:
    why = f"the Node is not Ready: {node.why_not_ready}"
    result = tuple(Result(check=each.name, group=each.group, outcome="failed", reason=why) for each in chosen[:1])
    return NodeResult(node=node.name, checks=result)


@contextmanager
def _cleaned(where: ScratchNamespace, done: Verified, say: Callable[[str], None]) -> Iterator[None]:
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
            say("deleting the test objects")
            try:
                _warn(done, say, where.clean_up(full=True))
            except ScalerError as e:
                done.left = e.message
                say(f"warning: the test objects in namespace {where.namespace} are left: {e.message}")


def _remove_leftovers(session: Session | CloudSession, say: Callable[[str], None]) -> None:
    """Delete the objects of verifications that were killed; those that are in use stay."""
    site, now = session.cluster.settings.verify_pods, session.clock.now()
    left: list[tuple[str, VerifyPods]] = [
        (meta["name"].removeprefix(NAMESPACE_PREFIX), VerifyPods())
        for meta in _labelled(session, "namespaces")
        if meta["name"].startswith(NAMESPACE_PREFIX) and _is_left(meta, now)
    ]
    if site.namespace:
        found = _labelled(session, "pods,services", "-n", site.namespace)
        # One Service of a verification names its holder, and decides for all of its objects.
        found.sort(key=lambda meta: HOLDER_ANNOTATION in meta.get("annotations", {}))
        runs = {meta["labels"].get(RUN_LABEL): meta for meta in found}
        left += [(run, site) for run, meta in runs.items() if run and _is_left(meta, now)]
    for run, settings in left:
        where = ScratchNamespace(session.kube, session.clock, run, settings)
        what = where.namespace if where.temporary else f"{where.namespace}/{where.prefix}*"
        say(f"deleting {what}, left by a verification that was killed")
        with suppress(ScalerError):
            where.clean_up(full=True)


def _labelled(session: Session | CloudSession, kinds: str, *scope: str) -> list[dict[str, Any]]:
    """Return the metadata of test objects that are not being deleted; none if the kubeconfig may not list them."""
    try:
        items = json.loads(session.kube.call(["get", kinds, *scope, "-l", _VERIFIED, "-o", "json"]))["items"]
    except KubeError:
        return []
    return [each["metadata"] for each in items if each["metadata"].get("deletionTimestamp") is None]


def _is_left(metadata: dict[str, Any], now: datetime) -> bool:
    try:
        holder = Holder.model_validate_json(metadata.get("annotations", {})[HOLDER_ANNOTATION])
    except (KeyError, ValidationError):
        return now - datetime.fromisoformat(metadata["creationTimestamp"]) > ORPHANED
    return now > holder.until or (holder.host == socket.gethostname() and not alive(holder.pid))
