"""Run checks on nodes: create all objects at once, then run all checks on all nodes in parallel."""

from __future__ import annotations

from copy import copy
from typing import TYPE_CHECKING, Any

from scaler.clients.kube import ForbiddenError, SilentServerError, WebhookError, nodes, resources
from scaler.clients.parallel import Threads, run_each
from scaler.clients.timeouts import factor, limit_text, scaled
from scaler.errors import ScalerError
from scaler.model.verify_pods import RUN_LABEL
from scaler.smoke_tests import checks
from scaler.smoke_tests.admission import Admission
from scaler.smoke_tests.checks import SIDES, Absent, ApiCheck, CheckTarget, Peer, ShellCheck
from scaler.smoke_tests.context import NamespaceSnapshot, NodeTestContext
from scaler.smoke_tests.manifests import taints_of
from scaler.smoke_tests.namespace import HOLDER_ANNOTATION, RefusedError
from scaler.smoke_tests.objects import (
    allow_all_policy,
    main_service,
    optional_services,
    smoke_test_pods,
    volume_content,
)
from scaler.smoke_tests.old_peer import require_old_peer
from scaler.smoke_tests.parts import PARTS
from scaler.smoke_tests.results import NodeResult, Result

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from scaler.smoke_tests.checks import Check, ClusterFeatures, Side
    from scaler.smoke_tests.manifests import PodPlace
    from scaler.smoke_tests.namespace import ScratchNamespace

START_SECONDS = 60.0
BATCH_SECONDS = 180.0
# Longer intervals would only delay the checks.
_MAX_SLOWDOWN = 10
NO_PEER = "no pod starts on any other node to test the network with"
_NOT_TRIED = "not tried: no pod runs"
# The number of threads for the checks of one node: enough for all of them.
_AT_ONCE = 64
# Each check of a node may hold a connection to the API server.
_NODES_AT_ONCE = 12
# The parts that peers get too, besides the main pod.
_PARTS_ON_PEERS = {"port", "ping", "host"}


class Verification:
    """One run of the chosen checks, in one namespace, on one batch of nodes after the other.

    With ``quick``, for the smoke tests of a join, each node gets one small pod that bypasses the scheduler. A check
    whose objects the cluster refuses is not run. ``unusable`` has the reason for each peer that could not be used.
    """

    _admission: Admission

    def __init__(
        self,
        scratch: ScratchNamespace,
        facts: ClusterFeatures,
        chosen: Sequence[Check],
        *,
        image: str,
        seconds: float = BATCH_SECONDS,
        all_peers: bool = False,
        quick: bool = False,
    ) -> None:
        self._namespace = scratch
        self._facts = facts
        self._requested_checks = chosen
        # The checks that run on this batch, and the reason for each part or shared Service that the cluster refuses.
        self._admitted_checks = chosen
        self._refused: dict[str, str] = {}
        self._refused_services: dict[str, str] = {}
        self._image = image
        self._seconds = scaled(seconds)
        self._all_peers = all_peers
        self._quick = quick
        # The peers whose test pod is Ready, and the spec of each test Service by name.
        self._ready_peers: list[str] = []
        self._services: dict[str, dict[str, Any]] = {}
        self._places: dict[str, PodPlace] = {}
        self._snapshot = NamespaceSnapshot(scratch)
        self._created_at = 0.0
        self._deadline = 0.0
        self.unusable: dict[str, str] = {}

    @property
    def second_service_ip(self) -> str:
        """Return the second ClusterIP of the main Service; empty unless the API server is dual-stack."""
        return "".join(self._services.get("verify", {}).get("clusterIPs", ())[1:])

    def begin(self, holder: str = "") -> None:
        """Create the namespace and the shared objects."""
        hosts = any("host" in _parts_of(check) or "ping" in _parts_of(check) for check in self._requested_checks)
        self._namespace.open(holder if self._namespace.temporary else "", privileged=hosts)
        self._admission = Admission(self._namespace, self._image, _slowdown(self._seconds))
        place = self._admission.place()
        # PreferDualStack gives the Service two ClusterIPs in a dual-stack cluster, and is also valid with a single
        # stack.
        (service,) = main_service(place, ipFamilyPolicy="PreferDualStack")
        if holder:
            service["metadata"]["annotations"][HOLDER_ANNOTATION] = holder
        self._namespace.create([service, *([] if self._quick else volume_content(place))])
        self._namespace.create_optional(allow_all_policy(place))
        needed = {
            name
            for check in self._requested_checks
            for name in check.needs
            if name != "balanced" or self._facts.balancer
        }
        for name, objects in optional_services(place, self._facts.domain).items():
            if name in needed and (why := self._namespace.create_optional(objects)):
                self._refused_services[name] = why
        if self._admission.quotas and not self._quick:
            # Read the quotas again, since the shared objects now use some of them.
            self._admission = Admission(self._namespace, self._image, _slowdown(self._seconds))

    def start(self, names: Sequence[str], peers: Sequence[str], *, every_peer: bool = False) -> dict[str, Peer]:
        """Create the missing test objects on the nodes ``names`` and ``peers``, and wait for the main pods.

        One Ready peer is enough, unless ``every_peer`` is set or all peers are tested. Return the addresses of each
        node whose main pod is Ready.
        """
        self._deadline = self._namespace.clock.monotonic() + self._seconds
        self._snapshot = NamespaceSnapshot(self._namespace)
        self._admission.quotas.release()
        self._place_nodes([*names, *peers])
        pods, peers = self._main_pods(names, peers)
        others = self._other_parts(names, peers)
        self._created_at = self._namespace.clock.monotonic()
        self._namespace.create(pods)
        with Threads(1) as pool:
            creation = pool.submit(self._namespace.create, others)
            self._wait_for_pods(names, peers, all if every_peer or self._all_peers else any)
            creation.result()
        services = self._namespace.kube.get(resources.SERVICES, namespace=self._namespace.namespace)
        self._services = {
            each["metadata"]["name"].removeprefix(self._namespace.prefix): each["spec"]
            for each in services
            if each["metadata"]["name"].startswith(self._namespace.prefix)
        }
        if self.second_service_ip and not any(self._is_ready(name) and self._peer(name).second_ip for name in peers):
            # Wait for the other peers too: the first Ready peer may be the only peer without the second IP family.
            self._wait_for_pods([], peers if any(map(self._is_ready, peers)) and not every_peer else [], all)
        addresses = {name: self._peer(name) for name in (*names, *peers) if self._is_ready(name)}
        self._ready_peers = sorted(
            filter(addresses.__contains__, peers), key=lambda name: not addresses[name].second_ip
        )
        for name in peers if every_peer or not self._ready_peers else ():
            if name not in addresses:
                self.unusable[name] = self._why_not_ready(name)
        return addresses

    def verify(
        self,
        names: Sequence[str],
        peers: Sequence[str],
        report: Callable[[NodeResult], None],
        spare: Sequence[str] = (),
    ) -> list[NodeResult]:
        """Run all checks on each of ``names``; each result is also passed to ``report``.

        Network checks use ``peers``, the ``spare`` nodes if no peer runs a pod, or else the other nodes in ``names``.
        """
        addresses = self.start(names, peers)
        if spare and addresses and not self._ready_peers:
            self.delete_pods(peers)
            addresses = self.start(names, spare)
        if peers and not self._ready_peers and self._all_peers:
            why = "; ".join(f"{name}: {why}" for name, why in self.unusable.items())
            raise ScalerError(f"{NO_PEER}: {why}", hint="name other nodes with --peer, or leave the option out")

        def verify_node(name: str) -> NodeResult:
            partners = self._ready_peers or _rotated_without(name, [each for each in names if each in addresses])
            result = self._verify_node(
                name, [addresses[each] for each in partners][: None if self._all_peers else 1], addresses
            )
            if peers and not self._quick:
                # Outside a join, the verified nodes are old nodes too.
                result = require_old_peer(result, {*names, *peers, *spare}, NO_PEER)
            report(result)
            return result

        results = []
        for result in run_each(names, verify_node, at_once=_NODES_AT_ONCE).values():
            if isinstance(result, ScalerError):
                raise result
            results.append(result)
        return results

    def run_shell_check(self, check: ShellCheck, name: str, peer: str) -> Result:
        """Run one shell check for the node ``name`` against ``peer``; raises ScalerError if the check cannot run."""
        if not (self._is_ready(name) and self._is_ready(peer)):
            raise ScalerError(f"the pod on {name} or on {peer} no longer runs")
        self._deadline = self._namespace.clock.monotonic() + self._seconds
        context = self._context(name, [self._peer(peer)], self._peer(name), {})
        part, on_peer = SIDES[check.side]
        return self._run_script(context, [check], self._places[peer if on_peer else name].name(part))[0]

    def delete_pods(self, names: Sequence[str]) -> None:
        """Delete the main pods of ``names`` at once, which frees their quota and takes them out of the Service."""
        pods = [self._places[name].name("main") for name in names]
        self._namespace.kube.delete(resources.PODS, pods, namespace=self._namespace.namespace, grace_seconds=0)

    def delete_batch(self, names: Sequence[str]) -> None:
        """Delete the workloads and Services of the nodes ``names``, to free resources for the next batch."""
        numbers = ",".join(str(self._places[name].number) for name in names)
        self._namespace.kube.within(checks.DELETION_SECONDS).delete_all(
            (resources.DEPLOYMENTS, resources.STATEFUL_SETS, resources.PODS, resources.SERVICES),
            namespace=self._namespace.namespace,
            labels=f"{RUN_LABEL}={self._namespace.run},number in ({numbers})",
            # A quota counts a pod until it has terminated.
            wait=bool(self._admission.quotas),
        )

    def _place_nodes(self, names: Sequence[str]) -> None:
        """Assign a number to each node that is new to this verification, and read the node's taints."""
        new = [name for name in names if name not in self._places]
        taints = {node.name: taints_of(node) for node in nodes(self._namespace.kube, new)} if new else {}
        for name in new:
            self._places[name] = self._admission.place(
                name, len(self._places), taints.get(name, ()), use_node_name=self._quick
            )

    def _main_pods(self, names: Sequence[str], peers: Sequence[str]) -> tuple[list[dict[str, Any]], list[str]]:
        """Return the main part's objects for all nodes, and the peers whose main pod is admitted.

        Raises RefusedError if the pod of a verified node, or of a required peer, is refused.
        """
        build = smoke_test_pods if self._quick else PARTS["main"].objects
        pods = [item for name in names for item in self._admission.admit(build, self._places[name])]
        admitted: list[str] = []
        for name in peers:
            try:
                pods += self._admission.admit(build, self._places[name])
                admitted.append(name)
            except RefusedError as e:
                if self._all_peers or (name == peers[-1] and not admitted and not self._quick):
                    raise
                if not admitted:
                    self.unusable[name] = e.why
        return pods, admitted

    def _other_parts(self, names: Sequence[str], peers: Sequence[str]) -> list[dict[str, Any]]:
        """Choose the checks whose parts are admitted on all nodes; return the objects of these parts, except "main"."""
        self._refused = dict(self._refused_services)
        needed = {part for check in self._requested_checks for part in _parts_of(check)} - {"main"}
        objects = {}
        for part in (part for part in PARTS.values() if part.name in needed):
            on = [
                name
                for name in (*names, *(peers if part.name in _PARTS_ON_PEERS else ()))
                if part.supported(self._facts, name)
            ]
            try:
                objects[part.name] = [i for name in on for i in self._admission.admit(part.objects, self._places[name])]
            except RefusedError as e:
                self._refused[part.name] = e.why
        self._admitted_checks = [
            check for check in self._requested_checks if not _parts_of(check) & self._refused.keys()
        ]
        used = {part for check in self._admitted_checks for part in _parts_of(check)}
        return [item for part, items in objects.items() if part in used for item in items]

    def _refused_results(self) -> list[Result]:
        return [
            Result(check=check.name, group=check.group, outcome="not run", reason=self._refused[min(refused)])
            for check in self._requested_checks
            if (refused := _parts_of(check) & self._refused.keys())
        ]

    def _wait_for_pods(
        self, names: Sequence[str], peers: Sequence[str], enough: Callable[[Iterable[bool]], bool]
    ) -> None:
        """Wait until the test pods are Ready on all of ``names``, and on ``enough`` (any or all) of ``peers``.

        A node whose main pod has failed is not waited for.
        """
        hosts = any("host" in _parts_of(check) for check in self._admitted_checks)

        def states(on: Sequence[str]) -> list[bool]:
            alive = (name for name in on if self._status(name).get("phase") != "Failed")
            return [self._is_ready(name) and (not hosts or self._is_ready(name, "host")) for name in alive] or [True]

        self._snapshot.watch_pods(
            lambda: all(states(names)) and enough(states(peers)), min(scaled(START_SECONDS), self._seconds)
        )

    def _status(self, name: str) -> dict[str, Any]:
        return dict((self._snapshot.pod(self._places[name].name("main")) or {}).get("status", {}))

    def _is_full(self, name: str) -> bool:
        """Return whether the kubelet rejected the test pod because other workloads have filled the node.

        Pending pods can fill a node that joins without a cordon. DaemonSet pods alone do not make a node full.
        """
        if not self._status(name).get("reason", "").startswith("OutOf"):
            return False
        try:
            found = self._namespace.kube.get(resources.PODS, fields=f"spec.nodeName={name}")
        except ForbiddenError:
            return True
        others = [pod["metadata"] for pod in found if RUN_LABEL not in pod["metadata"].get("labels", {})]
        return any(all(owner["kind"] != "DaemonSet" for owner in meta.get("ownerReferences", ())) for meta in others)

    def _is_ready(self, name: str, part: str = "main") -> bool:
        pod = self._snapshot.pod(self._places[name].name(part))
        return pod is not None and checks.is_ready(pod)

    def _why_not_ready(self, name: str) -> str:
        pod = self._snapshot.pod(self._places[name].name("main"))
        return self._namespace.why(pod) if pod else "the pod was deleted"

    def _peer(self, name: str) -> Peer:
        """Return the addresses of a node's pod, and of the Service for this pod."""
        number = self._places[name].number
        status = self._status(name)
        service_ip = self._services.get(f"on-{number}", {}).get("clusterIP", "")
        ports = self._services.get(f"port-{number}", {"ports": [{}]})["ports"]
        second_ip = "".join(each["ip"] for each in status.get("podIPs", ())[1:])
        return Peer(name, status["podIP"], status.get("hostIP", ""), service_ip, ports[0].get("nodePort", 0), second_ip)

    def _verify_node(self, name: str, peers: Sequence[Peer], addresses: dict[str, Peer]) -> NodeResult:
        began = self._namespace.clock.monotonic()
        main = self._places[name].name("main")
        stages = {stage: round(at - self._created_at, 2) for stage, at in self._snapshot.stages(main).items()}
        if name in addresses:
            results = self._run_checks(self._context(name, peers, addresses[name], stages))
        elif self._quick and self._is_full(name):
            results = _all_not_run(self._admitted_checks, f"the node is full: {self._why_not_ready(name)}")
        else:
            results = _results_without_pod(self._admitted_checks, self._why_not_ready(name), self._seconds)
        seconds = self._namespace.clock.monotonic() - (self._created_at if name in addresses else began)
        return NodeResult(
            node=name,
            peers=tuple(peer.name for peer in peers),
            seconds=round(seconds, 2),
            stages=stages,
            checks=tuple(sorted([*results, *self._refused_results()], key=lambda each: (each.group, each.check))),
        )

    def _context(self, name: str, peers: Sequence[Peer], own: Peer, stages: dict[str, float]) -> NodeTestContext:
        main = self._snapshot.pod(self._places[name].name("main")) or {"spec": {"containers": []}}
        target = CheckTarget(
            own=own,
            service_ip=self._services["verify"]["clusterIP"],
            second_service_ip=self.second_service_ip,
            peers=tuple(peers),
            affine_ip=self._services.get("affine", {}).get("clusterIP", ""),
            facts=self._facts,
            number=self._places[name].number,
            prefix=self._namespace.prefix,
            resources=next((c.get("resources", {}) for c in main["spec"]["containers"] if c["name"] == "main"), {}),
        )
        return NodeTestContext(self._namespace, self._snapshot, target, stages, self._deadline)

    def _run_checks(self, context: NodeTestContext) -> list[Result]:
        results: list[Result] = []
        # The MTU checks run first: after other traffic, the kernel knows the path MTU, which would hide a mismatch.
        for first in (True, False):
            with Threads(_AT_ONCE) as pool:
                shell_checks = [pool.submit(self._run_side, copy(context), side, first=first) for side in SIDES]
                by_api = [
                    each for each in self._admitted_checks if isinstance(each, ApiCheck) and not each.last and not first
                ]
                api_checks = [pool.submit(_run_api_check, each, context) for each in by_api]
                results += [result for each in shell_checks for result in each.result()]
                results += [each.result() for each in api_checks]
        last = [each for each in self._admitted_checks if isinstance(each, ApiCheck) and each.last]
        return results + [_run_api_check(each, context) for each in last]

    def _run_side(self, context: NodeTestContext, side: Side, *, first: bool) -> list[Result]:
        """Run the shell checks of one side: on the verified node, or on its peers."""
        lines = checks.shell_checks_for(self._admitted_checks, side, first=first)
        if not lines:
            return []
        part, on_peers = SIDES[side]
        if not on_peers:
            return self._run_lines(context, lines, context.target.name(part))
        peers = [peer.name for peer in context.target.peers]
        if self._ready_peers and not self._all_peers:
            return self._run_on_any(context, lines, part, dict.fromkeys([*peers, *self._ready_peers]))
        by_peer = [self._run_lines(context, lines, self._places[name].name(part), name) for name in peers]
        # Without a peer, each check reports that it does not apply.
        return _worst(by_peer) if by_peer else checks.results(lines, "", context.target)

    def _run_on_any(
        self, context: NodeTestContext, lines: Sequence[ShellCheck], part: str, peers: Iterable[str]
    ) -> list[Result]:
        """Run shell checks on the first of ``peers`` where exec works, so that a faulty peer does not fail the node."""
        failures = []
        for name in peers:
            try:
                return self._run_script(context, lines, self._places[name].name(part))
            except ScalerError as e:
                failures.append(f"{name}: {e.message}")
                self.unusable[name] = f"kubectl exec fails: {e.message}"
        why = context.explain(f"kubectl exec works on no other node to test the network with: {'; '.join(failures)}")
        if not self._quick:
            raise ScalerError(why)
        return _all_not_run(lines, why)

    def _run_lines(
        self, context: NodeTestContext, lines: Sequence[ShellCheck], pod: str, peer: str = ""
    ) -> list[Result]:
        """Run shell checks in ``pod``; if exec fails, report them as failed, and name the ``peer`` in the reason."""
        try:
            return self._run_script(context, lines, pod)
        except ScalerError as e:
            if self._quick and isinstance(e, WebhookError):
                return _all_not_run(lines, e.message)
            why = f"the checks do not run on {peer}: {e.message}" if peer else e.message
            results = checks.results(lines, "", context.target)
            failure = {"reason": context.explain(why), "lost_api": isinstance(e, SilentServerError)}
            return [result.model_copy(update=failure) if result.outcome == "failed" else result for result in results]

    def _run_script(self, context: NodeTestContext, lines: Sequence[ShellCheck], pod: str) -> list[Result]:
        """Run shell checks in ``pod`` and return their results; raises ScalerError if they cannot run there."""
        script = checks.script(lines, context.target)
        if script == "true":
            return checks.results(lines, "", context.target)
        if why := context.ready(pod):
            raise ScalerError(why)
        return checks.results(
            lines, context.run(pod, script, "exec" if pod == context.target.name("ready") else ""), context.target
        )


def reasons(result: NodeResult) -> str:
    """Return why a node failed, without the checks that were not tried."""
    checks_of: dict[str, list[str]] = {}
    for each in result.failed:
        checks_of.setdefault(each.reason, []).append(each.check)
    return "; ".join(f"{', '.join(names)}: {why}" for why, names in checks_of.items() if why != _NOT_TRIED)


def _slowdown(seconds: float) -> int:
    """Return by how much the test pods run exec probes and loops less often; at full rate, they saturate a slow node.

    The checks then take longer, so a batch with a timeout of ``seconds`` needs the time for it.
    """
    return max(1, int(min(factor(), seconds / BATCH_SECONDS, _MAX_SLOWDOWN)))


def _parts_of(check: Check) -> set[str]:
    """Return the names of the parts and shared Services that a check needs."""
    part = {SIDES[check.side][0]} if isinstance(check, ShellCheck) else set()
    return {*check.needs, *part}


def _rotated_without(name: str, names: Sequence[str]) -> list[str]:
    """Return ``names`` without ``name``, rotated to begin after it, so that each node gets a different first peer."""
    at = names.index(name) if name in names else 0
    return [each for each in (*names[at:], *names[:at]) if each != name]


def _run_api_check(check: ApiCheck, context: NodeTestContext) -> Result:
    # Checks run in parallel, so each gets a copy of the context to record its own timeout.
    context, began = copy(context), context.clock.monotonic()
    lost_api = False
    try:
        result = check.inspect(context)
    except ScalerError as e:
        result = e.message
        lost_api = isinstance(e, SilentServerError)
    except (LookupError, TypeError, ValueError) as e:
        # For example an evicted pod, or an incomplete response: only this check fails.
        result = f"unexpected response: {type(e).__name__}: {e}"
    seconds = round(context.clock.monotonic() - began, 2)
    if isinstance(result, Absent):
        return Result(check=check.name, group=check.group, outcome="not there", reason=result.reason, seconds=seconds)
    outcome = "failed" if result else "passed"
    reason = context.explain(result) if result else ""
    return Result(
        check=check.name, group=check.group, outcome=outcome, reason=reason, seconds=seconds, lost_api=lost_api
    )


def _results_without_pod(chosen: Sequence[Check], why: str, seconds: float) -> list[Result]:
    """Return a failure for each check of a node whose main pod does not run; the most basic check has the reason."""
    explained = checks.most_basic_check(chosen)
    text = f"the pod does not run after {limit_text(min(scaled(START_SECONDS), seconds))}: {why}"
    return [
        Result(check=each.name, group=each.group, outcome="failed", reason=text if each is explained else _NOT_TRIED)
        for each in chosen
    ]


def _all_not_run(chosen: Sequence[Check], why: str) -> list[Result]:
    return [Result(check=each.name, group=each.group, outcome="not run", reason=why) for each in chosen]


def _worst(by_peer: Sequence[Sequence[Result]]) -> list[Result]:
    """Return the worst result of each check over all peers."""
    order = {"failed": 0, "not there": 1, "passed": 2}
    return [min(each, key=lambda result: order[result.outcome]) for each in zip(*by_peer, strict=True)]
