"""Plan new settings from the files on each host, so the same command continues an earlier one."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients import kube
from scaler.control_plane.load_balancers import plan_checks
from scaler.control_plane.load_balancers.steps import backends
from scaler.control_plane.steps.api_servers import why_not_ready
from scaler.drain.check import read_workload
from scaler.drain.forecast import new_marks, obstacles
from scaler.drain.recipe import pod_start_steps
from scaler.engine import history
from scaler.errors import ScalerError
from scaler.install import settings_record
from scaler.install.binaries import binaries_for, worker_binaries
from scaler.maintenance.rolling import workloads
from scaler.maintenance.rolling.batches import in_batches
from scaler.maintenance.rolling.checks import why_not_joined
from scaler.maintenance.rolling.cordon import CORDON_FOR_REBOOT
from scaler.maintenance.rolling.unfinished_runs import UnfinishedRuns
from scaler.maintenance.settings import checks, recipe
from scaler.maintenance.settings.compare.hosts import HostComparison, compare_hosts
from scaler.maintenance.settings.steps import unhealthy
from scaler.maintenance.settings.steps.files import settings_in
from scaler.maintenance.settings.steps.nodes import CONFIGURE_NODES, UPDATE_MARKS
from scaler.model.drain import Drain
from scaler.model.findings import Finding
from scaler.model.plans.plan import Plan
from scaler.model.plans.step import DrainStep, Step, Tag
from scaler.model.settings_change import HostChange, ServiceGroup, SettingsChange
from scaler.model.summaries import without_name
from scaler.nodes import marks as pool_marks
from scaler.nodes.dns import planning as dns_spread
from scaler.nodes.running_pods import GPU_DRAIN_REASON, KubeletRestarts, gpu_nodes_to_drain

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Hashable, Mapping

    from scaler.engine.run_summary import Run
    from scaler.model.node_marks import MarksChange
    from scaler.session.session import Session


class SettingsRequest(NamedTuple):
    """The options of a rollout; the ``leaving`` hosts get no settings."""

    drain: Drain
    max_unavailable: int = 1
    leaving: Collection[str] = ()


def prepare(session: Session, request: SettingsRequest, *, progress: Callable[[str], None]) -> Plan:
    """Compare the hosts in the session's groups with the inventory, and return the plan; nothing is changed."""
    planner = _Planner(session, request)
    if not session.cluster.settings.adopted:
        planner.compare_files(progress)
    planner.compare_marks()
    return planner.plan()


def replan(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Compare the hosts of an earlier run's ``plan`` again, with the inventory as it is now."""
    others = session.cluster.hosts().keys() - {host.name for host in plan.hosts}
    request = SettingsRequest(plan.drain or Drain(), settings_in(plan).max_unavailable, leaving=others)
    new_plan = prepare(session, request, progress=progress)
    skipped = dict(new_plan.skipped)
    cluster = session.cluster
    running = {*cluster.control_plane, *(host.name for host in cluster.workers)}
    for host in (cluster.listed or cluster).workers:
        if host.name not in others and host.name not in running:
            skipped[host.name] = "it is no longer a node of the cluster"
    # Only scaler apply reports the skipped hosts itself.
    return new_plan.model_copy(update={"warnings": (*new_plan.warnings, *left_out(skipped)), "skipped": skipped})


def left_out(reasons: Mapping[str, str]) -> list[Finding]:
    """Return the hosts that differ from the inventory and are not changed; ``reasons`` has why, by host."""
    fix = "fix the cause, then run: scaler apply"
    return [
        Finding.unmet("host-left-out", f"left out: {without_name(name, why)}", fix=fix, subject=name)
        for name, why in reasons.items()
    ]


class _Planner:
    def __init__(self, session: Session, request: SettingsRequest) -> None:
        self.session = session
        self.cluster = cluster = session.cluster
        self.request = request
        self.context = session.context_for_planning(recipe.CHANGE)
        self.state = kube.inspect(session.kube)
        self.runs = UnfinishedRuns(session, recipe.CHANGE)
        self.masters = {host.name for host in cluster.masters}
        self.changes: dict[str, HostChange] = {}
        self.marks: dict[str, MarksChange] = {}
        self.annotations: dict[str, str] = {}
        self.warnings: list[Finding] = []
        # The hosts that do not get all of their changes, with the reason. The unavailable ones get none.
        self.skipped: dict[str, str] = {}
        self.unavailable: set[str] = set()
        # The hosts of an unfinished run that cannot finish while a service is broken, like a reboot. They still get
        # the groups that an earlier rollout has left unverified, and nothing else.
        self.only_repaired: set[str] = set()
        self.unfinished_counts = Counter[ServiceGroup]()

        self.hosts = cluster.control_plane | {host.name: host for host in cluster.workers}
        for name in request.leaving:
            # An unfinished rollout would block the host's removal.
            if not self._was_changed_earlier(name):
                self.hosts.pop(name, None)
        for name in self.hosts:
            self._wait_for_other_runs(name)

    def _wait_for_other_runs(self, name: str) -> None:
        """Skip a host that another kind of run has changed and not finished."""
        for run in self.runs.others(name):
            hint = history.finish_or_abandon_hint(run.name)
            self.skipped[name] = f"run {run.name} ({run.change}) has not finished with it; {hint}"
            if run.plan and run.plan.kind.allows_settings_repair and not self.cluster.settings.adopted:
                self.only_repaired.add(name)
            else:
                self.unavailable.add(name)

    def _leave_out(self, name: str, reason: str) -> None:
        self.skipped[name] = reason
        self.unavailable.add(name)

    def _available(self) -> list[str]:
        return [name for name in self.hosts if name not in self.unavailable]

    # Earlier rollouts.

    def _was_changed_earlier(self, name: str) -> bool:
        return any(run.has_changed(name) for run in self.runs.own(name))

    def _begun(self, step: Step) -> set[str]:
        """Return the hosts on which an unfinished rollout has begun ``step``."""
        return {name for name in self._available() if self.runs.has_begun(name, step)}

    def _is_in_rollout(self, name: str) -> bool:
        return self.runs.has_begun(name, CORDON_FOR_REBOOT, CONFIGURE_NODES)

    def _resumed_run(self) -> str:
        """Return the last unfinished rollout, unless this plan leaves out a host that it has changed."""
        runs: list[Run] = []
        for name in self.hosts:
            runs += self.runs.own(name)
        if not runs or any(map(self._was_changed_earlier, self.unavailable)):
            return ""
        return max(runs, key=lambda run: run.order).name

    # Differences.

    def compare_files(self, progress: Callable[[str], None]) -> None:
        """Find the changes of files, and skip those whose restarts are not safe."""
        hosts = [self.hosts[name] for name in self._available()]
        # The first master gets the change of CoreDNS, so it should be one that is not skipped.
        hosts.sort(key=lambda host: host.name in self.only_repaired)
        results = compare_hosts(self.session, self.state, hosts, progress)
        for result in results.values():
            if not isinstance(result, ScalerError):
                self.unfinished_counts.update(result.change.unfinished)
        comparisons = {}
        for host in hosts:
            result = results[host.name]
            node = self.state.node(host.name)
            if isinstance(result, ScalerError):
                self._leave_out(host.name, without_name(host.name, result.with_hint))
            elif node and (why := why_not_joined(node, result.machine_id)):
                self._leave_out(host.name, why)
            elif host.name in self.only_repaired and not result.change.unfinished:
                self.unavailable.add(host.name)
            else:
                change = _only_unfinished(result.change) if host.name in self.only_repaired else result.change
                comparisons[host.name] = result._replace(change=self._with_unhealthy(host.name, change))

        order = list(comparisons)
        if any("loadbalancer" in comparison.change.rolling for comparison in comparisons.values()):
            repaired = [name for name in order if "loadbalancer" in comparisons[name].change.unhealthy]
            with plan_checks.as_preflight_error():
                serving = backends.serving_balancers(self.context, repaired)
            # An error shows first on a load balancer without the VIP.
            last = {balancer.name for balancer in backends.vip_holder_last(self.context, serving)[-1:]}
            order.sort(key=lambda name: name in last)
        unsafe_restarts = checks.unsafe_restarts(self.context, {name: comparisons[name].change for name in order})
        for name in order:
            self._add_comparison(name, comparisons[name], unsafe_restarts)
        self.warnings += checks.inspect_restarts(self.context, self.changes)
        self._fetch_binaries(progress)

    def _fetch_binaries(self, progress: Callable[[str], None]) -> None:
        """Ensure that this machine has the new image archives and CNI plugins, and that they match the manifest."""
        paths: set[str] = set()
        for change in self.changes.values():
            paths.update(file.binary for file in change.files)
        binaries = binaries_for(self.cluster.settings, self.hosts.values(), worker_binaries)
        self.session.store.verify([binary for binary in binaries if binary.path in paths], progress)

    def _with_unhealthy(self, name: str, change: HostChange) -> HostChange:
        down = tuple(group for group in unhealthy.GROUPS if self._is_unhealthy(name, change, group))
        unfinished = tuple(group for group in change.unfinished if group not in down)
        return change.model_copy(update={"unhealthy": down, "unfinished": unfinished})

    def _is_unhealthy(self, name: str, change: HostChange, group: ServiceGroup) -> bool:
        """Return whether a ``group`` that changes is down, and not because a rollout has taken it out of service."""
        if group not in change.restarts:
            return False
        if group == "node":
            node = self.state.node(name)
            return node is not None and not node.ready and not self._is_in_rollout(name)
        was_down_before = self.runs.has_begun(name, Tag.CONFIGURES_UNHEALTHY) and not self.runs.has_begun(
            name, Tag.DISABLES_BACKEND
        )
        # A rollout takes only one host of the control plane out of service, and a repair may have many.
        if change.unfinished and not was_down_before and self.unfinished_counts[group] <= 1:
            return False
        return bool(unhealthy.why_down(self.context, self.hosts[name], group))

    def _add_comparison(self, name: str, comparison: HostComparison, unsafe_restarts: dict[str, str]) -> None:
        change = comparison.change
        self.warnings += [warning.about(name) for warning in comparison.warnings]
        reasons = list(comparison.conflicts)
        if name in self.only_repaired:
            reasons.append(self.skipped[name])
        for group in comparison.change.rolling:
            # An unfinished change may be the cause of a fault. Any other fault would fail the verification.
            fault = "" if change.unfinished else self._fault_of(name, group)
            if reason := fault or unsafe_restarts.get(group):
                reasons.append(reason)
                change = _without_group(change, group)
        if change.restarts or change.dns:
            self.changes[name] = change
        if reasons:
            self.skipped[name] = "; ".join(dict.fromkeys(reasons))
        elif node := self.state.node(name):
            digest = settings_record.digest(self.cluster, self.hosts[name], master=name in self.masters)
            if node.metadata.annotations.get(settings_record.ANNOTATION) != digest:
                self.annotations[name] = digest

    def _fault_of(self, name: str, group: ServiceGroup) -> str:
        """Return why a ``group`` of services does not work now; empty if it does."""
        node = self.state.node(name)
        if group == "loadbalancer":
            return self.session.planning.skipped_balancers.get(name, "")
        if group == "node" and node is None:
            return "its Node is not found; see scaler status"
        if group == "node" and node and not node.ready:
            return f"it is not Ready ({node.why_not_ready}); repair it, then run: scaler apply"
        if name in self.masters and (why := why_not_ready(self.context, self.hosts[name])):
            return f"its API server is not ready ({why}); repair it, then run: scaler apply"
        return ""

    def compare_marks(self) -> None:
        """Find the changes of labels and taints."""
        for name, change in pool_marks.changes(self.cluster, self.state).items():
            if name not in self.hosts:
                continue
            if name in self.unavailable or name in self.only_repaired:
                if not change.is_record_only:
                    self.skipped[name] += f"; still to change: {', '.join(change.lines())}"
                continue
            # The pods of a node that is not Ready do not terminate, so it cannot be drained.
            if change.evicts_pods and not self._is_in_rollout(name) and (fault := self._fault_of(name, "node")):
                self.skipped[name] = fault
            else:
                self.marks[name] = change
        self.warnings += pool_marks.origin_warnings(self.cluster, self.state, self.marks)
        if changing := {name: change for name, change in self.marks.items() if not change.is_record_only}:
            workload = read_workload(self.session, self.state, list(changing))
            self.warnings += new_marks.check(workload, changing, allow_pending=self.request.drain.allow_pending)

    # Steps.

    def _drain_for_gpus(self) -> list[str]:
        """Drain the Ready nodes with GPUs on which systemd is reloaded, and return their names."""
        paths = {
            name: [file.path for file in change.files if file.group == "node"]
            for name, change in self.changes.items()
            if not change.drain_reason
        }
        names = gpu_nodes_to_drain(self.session, self.state.nodes, paths)
        for name in names:
            self.changes[name] = self.changes[name].model_copy(update={"drain_reason": GPU_DRAIN_REASON})
        return names

    def _drain_for_kubelets(self) -> KubeletRestarts:
        """Drain the Ready nodes whose restarted kubelet would kill pods."""
        names = {name for name, change in self.changes.items() if change.restarts_kubelet and not change.drain_reason}
        nodes = [node for node in self.state.nodes if node.ready and node.name in names]
        restarts = KubeletRestarts(self.session.kube, nodes, self.marks)
        for name in restarts.rejected:
            reason = "its restarted kubelet would reject pods"
            self.changes[name] = self.changes[name].model_copy(update={"drain_reason": reason})
        self.warnings += restarts.drain_warnings()
        return restarts

    def _node_work(self) -> recipe.NodeWork:
        """Return what each node gets. It gets the steps of an unfinished rollout again, so that they can be undone."""
        configured = {name for name, change in self.changes.items() if "node" in change.rolling}
        drained = {name for name in configured if self.changes[name].drain_reason}
        drained |= {name for name, change in self.marks.items() if change.evicts_pods}
        cordoned = self._begun(CORDON_FOR_REBOOT)
        drained |= cordoned & configured
        labelled = {name for name, change in self.marks.items() if not change.is_record_only}
        return recipe.NodeWork(
            drained=drained,
            configured=configured | self._begun(CONFIGURE_NODES),
            labelled=labelled | self._begun(UPDATE_MARKS),
            uncordoned=drained | cordoned,
        )

    def _kind_of_change(self, name: str) -> Hashable:
        """Return a value that is equal for the workers of a pool that get the same change."""
        host = self.hosts[name]
        files = self.changes[name].files if name in self.changes else ()
        marks = self.marks[name].lines() if name in self.marks else ()
        return host.pool, tuple((file.path, file.action, file.lines) for file in files), tuple(marks)

    def _forecast(self, work: recipe.NodeWork, begun: set[str], drain: Drain) -> workloads.RollingForecast:
        """Return the batches of nodes with their drains; raises an error if a drain cannot succeed."""
        rolling = work.configured | work.uncordoned
        kinds = {name: self._kind_of_change(name) for name in self.hosts if name in rolling}
        alone = self.cluster.control_plane.keys() - begun
        batching = partial(in_batches, size=self.request.max_unavailable, begun=begun, alone=alone, kind_of=kinds.get)
        # Evicted pods must fit on the nodes as they will be.
        state = self.state.model_copy(update={"nodes": tuple(new_marks.nodes_after(self.state.nodes, self.marks))})
        forecast = workloads.predict_batches(
            self.session,
            state,
            list(kinds),
            drain,
            batching=batching,
            begun=begun,
            drained=work.drained,
            returning=work.uncordoned,
        )
        # Pods are not meant to return to a node whose new taint evicts them.
        tainted = {name for name, change in self.marks.items() if change.evicts_pods and drain.allow_pending}
        obstacles.refuse(
            [
                obstacle
                for obstacle in forecast.obstacles
                if obstacle.cause != obstacles.Cause.no_return or obstacle.subject not in tainted
            ]
        )
        return forecast

    def plan(self) -> Plan:
        """Return the plan for the differences that were found."""
        drain = replace(self.request.drain, nodes_return=True)
        with_gpus = self._drain_for_gpus()
        restarts = self._drain_for_kubelets()
        work = self._node_work()
        begun = set(filter(self._is_in_rollout, self._available()))
        begun |= {name for name, change in self.changes.items() if "node" in change.unfinished}
        with restarts.explaining_drains(with_gpus):
            forecast = self._forecast(work, begun, drain)

        differing = {*self.changes, *self.marks, *self.annotations}
        names = [name for name in self._available() if name in differing or self.runs.own(name)]
        change = SettingsChange(
            hosts=self.changes, annotations=self.annotations, max_unavailable=self.request.max_unavailable
        )
        steps = recipe.steps(self.cluster, names, change, forecast.batches, work)
        drains = [spec.hosts for spec in steps if spec.matches(DrainStep)]
        if drains and not begun:
            # The check follows the control plane, which an earlier run may have left without a service.
            position = len(recipe.steps_before_nodes(self.changes))
            steps = (*steps[:position], *pod_start_steps(drains[0], forecast.pods), *steps[position:])
        plan = Plan(
            change=recipe.CHANGE,
            cluster=self.cluster.name,
            hosts=tuple(self.hosts[name] for name in names),
            steps=steps,
            warnings=tuple(dict.fromkeys((*self.warnings, *forecast.warnings))),
            on_failure="undo",
            adds_to="",
            drain=drain,
            identities=workloads.node_identities(self.state, names),
            pods=tuple(forecast.pods),
            settings_change=change,
            marks_changes=self.marks,
            resumes=self._resumed_run(),
            skipped=self.skipped,
        )
        plan = dns_spread.add_to_maintenance(self.session, self.state, plan)
        return dns_spread.add_to_new_image(self.session, self.state, plan) if plan.has_step(Tag.RESTARTS_DNS) else plan


def _only_unfinished(change: HostChange) -> HostChange:
    for group in change.restarts.keys() - change.unfinished:
        change = _without_group(change, group)
    return change.model_copy(update={"dns": None})


def _without_group(change: HostChange, group: ServiceGroup) -> HostChange:
    files = tuple(file for file in change.files if file.group != group)
    restarts = {other: units for other, units in change.restarts.items() if other != group}
    return change.model_copy(update={"files": files, "restarts": restarts})
