"""Plan an upgrade from the version of each component on each host, so the same command continues an earlier one."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients import kube
from scaler.clients.ssh import on_each
from scaler.drain.forecast import obstacles
from scaler.drain.recipe import pod_start_steps
from scaler.engine import history
from scaler.errors import PreflightError, ScalerError
from scaler.install import component_files
from scaler.maintenance.rolling import standby_nodes, workloads
from scaler.maintenance.rolling.batches import in_batches
from scaler.maintenance.rolling.binaries import NewBinaries
from scaler.maintenance.rolling.checks import why_not_joined
from scaler.maintenance.rolling.cordon import CORDON_FOR_REBOOT
from scaler.maintenance.rolling.dns import read_own
from scaler.maintenance.rolling.unfinished_runs import UnfinishedRuns
from scaler.maintenance.upgrade import checks, dns, offline, recipe
from scaler.maintenance.upgrade.hosts import HostCheck, components_of, read_components
from scaler.maintenance.upgrade.steps.files import write_versions
from scaler.maintenance.upgrade.steps.rollout import upgrade_in
from scaler.maintenance.upgrade.steps.services import UPGRADE_NODE
from scaler.maintenance.upgrade.versions import Patches, choose
from scaler.model import versions
from scaler.model.drain import Drain
from scaler.model.findings import Finding
from scaler.model.plans.plan import UNHEALTHY_SKIPPED, Plan
from scaler.model.plans.step import Tag
from scaler.model.plans.untouched import spare
from scaler.model.summaries import by_host, host_list
from scaler.model.upgrade import (
    API_SERVER,
    COMPONENTS,
    CONTROL_PLANE,
    MEMBER,
    NODE,
    RUNTIME,
    HostUpgrade,
    Upgrade,
    project_of,
)
from scaler.nodes.dns import planning as dns_spread
from scaler.nodes.running_pods import KubeletRestarts, gpu_drain_warnings, gpu_nodes_to_drain
from scaler.offline.needs import is_offline
from scaler.workers.scale.planning import find_pool

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Mapping, Sequence

    from scaler.maintenance.upgrade.facts import HostComponents
    from scaler.model.inventory import Host
    from scaler.model.upgrade import Project
    from scaler.session.session import Session

    Progress = Callable[[str], None]

# Beside the new binaries and their copies in the cache.
_SPARE_BYTES = 512 << 20


class UpgradeRequest(NamedTuple):
    """The requested ``versions`` or releases; ``workers`` are the names of the workers, None for those of ``pool``."""

    versions: Mapping[Project, str]
    drain: Drain
    max_unavailable: int = 1
    pool: str | None = None
    workers: Collection[str] | None = None
    skip_unhealthy: bool = False
    allow_removed_apis: bool = False
    dns: str = ""


def replan(session: Session, plan: Plan, *, progress: Progress) -> Plan:
    """Inspect the cluster again, and return a plan for what an earlier run's ``plan`` has not completed."""
    upgrade, names = upgrade_in(plan), {host.name for host in plan.hosts}
    how = UpgradeRequest(upgrade.versions, plan.drain or Drain(), upgrade.max_unavailable, workers=names)
    return prepare(session, how._replace(allow_removed_apis=True, dns=upgrade.requested_dns), progress=progress)


def prepare(session: Session, request: UpgradeRequest, *, progress: Progress) -> Plan:
    """Inspect the control plane and the requested workers, and return the plan; nothing is changed."""
    checks.must_be_own(session.cluster)
    find_pool(session.cluster, request.pool)
    progress(f"reading cluster {session.name}")
    return _Planner(session, request, progress).plan()


class _Planner:
    def __init__(self, session: Session, request: UpgradeRequest, progress: Progress) -> None:
        self.session, self.cluster, self.request, self.progress = session, session.cluster, request, progress
        self.state = kube.inspect(session.kube)
        self.runs = UnfinishedRuns(session, recipe.CHANGE)
        cluster = self.cluster
        workers = [h for h in cluster.working(request.pool) if request.workers is None or h.name in request.workers]
        self.nodes = {host.name for host in (*cluster.masters, *workers)}
        self.serving = {host.name for host in (*cluster.etcd, *cluster.masters)}
        self.hosts = {host.name: host for host in (*cluster.etcd, *cluster.masters, *workers)}
        progress("reading " + host_list(self.hosts))
        read = on_each(self.hosts.values(), self._read)
        self.found = {name: each for name, each in read.items() if not isinstance(each, ScalerError)}
        # The hosts that cannot be upgraded now, with the reasons.
        self.refused = {name: [each.with_hint] for name, each in read.items() if isinstance(each, ScalerError)}

    def _read(self, host: Host) -> HostComponents:
        return read_components(self.session.ssh, self.cluster, host, node=host.name in self.nodes)

    def plan(self) -> Plan:
        cluster, upgrade = self.cluster, self._choose_versions()
        binaries = NewBinaries(self.session.store)
        # A component that an earlier run has left may be down, so its host is the first.
        order = sorted(self.found, key=lambda name: not self.found[name].unfinished)
        host_checks = {
            name: HostCheck(cluster, self.hosts[name], self.found[name], upgrade, binaries) for name in order
        }
        upgrade = self._with_pending(upgrade, host_checks)
        self._refuse_unfinished_joins(upgrade)
        self._skip_or_refuse(upgrade)
        on_standby = standby_nodes.find(cluster, self.state.nodes)
        checks.must_keep_skew(self.state, self.found, upgrade, on_standby)
        write_versions(cluster, upgrade.applied_to(cluster.settings), write=False)
        upgrade, dns_warnings = self._with_dns(upgrade)
        # Only before an upgrade begins: apply, which brings the images, would wait for its end.
        if (upgrade.dns or upgrade.with_any(CONTROL_PLANE)) and not any(map(self.runs.own, self.runs.by_host)):
            offline.must_have_images(self.session, self.state, upgrade)
        upgrade, host_warnings = self._with_files(self._with_binaries(upgrade), host_checks)
        self._skip_or_refuse(upgrade)
        upgrade = self._without_refused(upgrade)
        allow = self.request.allow_removed_apis
        warnings = [*checks.inspect_control_plane(self.session, upgrade, allow_removed_apis=allow)]
        warnings += [*host_warnings, *dns_warnings, *standby_nodes.warnings(on_standby)]
        warnings += offline.dns_warnings(cluster.settings, upgrade)
        warnings += self._skipped_on_request(upgrade)
        return self._with_steps(upgrade, [*warnings, *self._etcd_advice(upgrade)])

    def _skipped_on_request(self, upgrade: Upgrade) -> Iterator[Finding]:
        """Yield how to upgrade each host that --skip-unhealthy leaves out."""
        fix = f"repair that, then run: scaler upgrade --to {upgrade.versions['kubernetes']}"
        for name, reasons in self.refused.items():
            state = "not upgraded" if name in self.found else "its versions are unknown"
            for why in reasons:
                yield Finding.action(UNHEALTHY_SKIPPED, f"{state}: {why}", fix=fix, subject=name)

    def _choose_versions(self) -> Upgrade:
        settings = self.cluster.settings
        store = self.session.store
        patches = Patches(store.manifest, own_store=is_offline(settings) or not store.from_releases)
        running = {project_of(name): checks.found_versions(self.found, name) for name in (*MEMBER, *API_SERVER)}
        chosen = choose(self.request.versions, settings, running, patches)
        before = {
            project: min(present, key=versions.parts)
            for project in chosen
            if (present := checks.found_versions(self.found, *(c for c in COMPONENTS if project_of(c) == project)))
        }
        if "etcd" in before:
            before["etcd"] = checks.etcd_before(self.found, before["etcd"])
        return Upgrade(versions=chosen, before=before, max_unavailable=self.request.max_unavailable)

    def _components(self, name: str) -> list[str]:
        return components_of(self.cluster, self.hosts[name], node=name in self.nodes)

    def _with_pending(self, upgrade: Upgrade, host_checks: Mapping[str, HostCheck]) -> Upgrade:
        """Add the components to upgrade on each host, and refuse the hosts whose state forbids that."""
        hosts = {}
        for name, check in host_checks.items():
            hosts[name] = HostUpgrade(components=check.pending(self._components(name)))
            if hosts[name].components and (reasons := list(self._obstacles(name, hosts[name]))):
                self.refused[name] = reasons
        return upgrade.model_copy(update={"hosts": hosts})

    def _with_files(self, upgrade: Upgrade, host_checks: Mapping[str, HostCheck]) -> tuple[Upgrade, list[Finding]]:
        """Add the files to write, with their warnings; refuse the hosts whose files the new versions do not accept."""
        hosts, warnings = dict(upgrade.hosts), []
        for name, check in host_checks.items():
            if name in self.refused:
                continue
            checked = check.check(self._components(name))
            hosts[name] = checked.change
            if checked.errors:
                self.refused[name] = checked.errors
            else:
                warnings += [each.about(name) for each in checked.warnings]
        return upgrade.model_copy(update={"hosts": hosts}), warnings

    def _with_dns(self, upgrade: Upgrade) -> tuple[Upgrade, Sequence[Finding]]:
        """Add the new image of CoreDNS, with the warnings about it."""
        settings, requested = self.cluster.settings, self.request.dns
        deployment = read_own(self.session.kube, settings)
        change, warnings = dns.choose(deployment, settings.coredns_image, upgrade.versions["kubernetes"], requested)
        if change:
            write_versions(self.cluster, settings.model_copy(update={"coredns_image": change.image}), write=False)
        return upgrade.model_copy(update={"dns": change, "requested_dns": requested}), warnings

    def _obstacles(self, name: str, change: HostUpgrade) -> Iterator[str]:
        if foreign := change.among(self.found[name].foreign):
            yield f"scaler did not install its {foreign[0]}; replace the host"
            return
        for run in self.runs.others(name)[-1:]:
            yield f"run {run.name} ({run.change}) has not finished with it"
        if change.among(NODE):
            yield from self._why_node_is_unhealthy(name)

    def _why_node_is_unhealthy(self, name: str) -> Iterator[str]:
        node, found = self.state.node(name), self.found[name]
        if node is None:
            command = "add-master" if name in self.serving else "add-node"
            yield f"its Node is not found; to create it: scaler {command} {name}"
        elif why := why_not_joined(node, found.machine_id):
            yield why
        elif not node.ready and not set(found.unfinished) & set(NODE):
            yield f"it is not Ready ({node.why_not_ready})"

    def _refuse_unfinished_joins(self, upgrade: Upgrade) -> None:
        """Refuse to begin on the control plane while a master or member is half added: it would keep its versions."""
        if not upgrade.with_any(CONTROL_PLANE) or any(map(self.runs.own, self.serving)):
            return
        for name in sorted(self.runs.by_host.keys() - self.serving):
            for run in self.runs.others(name)[-1:]:
                plan = run.plan
                if isinstance(plan, Plan) and plan.adds_to in {"masters", "etcd"} and not plan.is_leaving(name):
                    raise PreflightError(
                        f"run {run.name} has not finished adding {name}; the control plane is upgraded only as a whole",
                        hint=f"{history.finish_or_abandon_hint(run.name)}; nothing was changed",
                    )

    def _skip_or_refuse(self, upgrade: Upgrade) -> None:
        """Refuse the hosts that cannot be upgraded, unless they are to be skipped, and the others can do without them.

        The inventory gets the new versions only once all API servers and members have them.
        """
        complete = upgrade.applied_to(self.cluster.settings) == self.cluster.settings
        complete &= versions.reached(self.state.server_version, upgrade.versions["kubernetes"])
        needed = set() if complete and not upgrade.with_any(CONTROL_PLANE) else self.serving & self.refused.keys()
        if needed or (self.refused and not self.request.skip_unhealthy):
            lines = ((n, f"{n} cannot be upgraded: {why}") for n, reasons in self.refused.items() for why in reasons)
            advice = ": the control plane is upgraded only as a whole" if needed else ", or add --skip-unhealthy"
            runs = sorted({run.name for name in self.refused for run in self.runs.others(name)[-1:]})
            resume = "".join(f"; to finish the run: scaler runs resume {run}" for run in runs)
            raise PreflightError(by_host(lines), hint=f"repair that first{advice}{resume}; nothing was changed")

    def _without_refused(self, upgrade: Upgrade) -> Upgrade:
        """Return ``upgrade`` with the hosts that change, or that an earlier run has not finished."""
        hosts = {n: each for n, each in upgrade.hosts.items() if each.components or self.runs.own(n)}
        return upgrade.model_copy(update={"hosts": {n: each for n, each in hosts.items() if n not in self.refused}})

    def _with_binaries(self, upgrade: Upgrade) -> Upgrade:
        """Fetch the binaries, and refuse the hosts that have no room for them."""
        settings, store = upgrade.applied_to(self.cluster.settings), self.session.store
        files = {
            name: component_files.binaries(settings.for_host(self.hosts[name]), each.components)
            for name, each in upgrade.hosts.items()
            if each.components and name not in self.refused
        }
        every = [binary for own in files.values() for binary in own]
        digests = checks.fetch_binaries(self.session, upgrade, every, self.progress) if every else {}
        for name, own in files.items():
            needed = 2 * sum(store.path(binary).stat().st_size for binary in own) + _SPARE_BYTES
            for place, free in self.found[name].free.items():
                if free < needed:
                    self.refused[name] = [f"{place} has {free >> 20} MiB free, and needs {needed >> 20} MiB"]
        return upgrade.model_copy(update={"digests": digests})

    def _etcd_advice(self, upgrade: Upgrade) -> Iterator[Finding]:
        target, etcd = upgrade.versions["kubernetes"], upgrade.versions["etcd"]
        usual = versions.newest_row(versions.facts().etcd_default, target) or ""
        if upgrade.with_any(API_SERVER) and not versions.reached(etcd, usual):
            yield Finding.note(
                "newer-etcd-exists",
                f"etcd {etcd} is enough for Kubernetes {versions.release(target)}, which is tested with {usual}; "
                f"to upgrade etcd too, add --with etcd={versions.next_minor(etcd)}",
            )

    def _needs_drain(self, name: str, upgrade: Upgrade) -> bool:
        """Return whether the node gets a new minor or runtime, or an earlier run has cordoned it."""
        oldest = next(iter(self.found[name].versions_of("kubelet")), "")
        new_minor = not versions.reached(oldest, upgrade.versions["kubernetes"])
        return new_minor or bool(upgrade.on(name).among(RUNTIME)) or self.runs.has_begun(name, CORDON_FOR_REBOOT)

    def _needs_snapshot(self, upgrade: Upgrade) -> bool:
        """Return whether etcd or the API servers change, and none has yet: only such a snapshot leads back."""
        members, masters = upgrade.with_any(MEMBER), upgrade.with_any(API_SERVER)
        alike = all(len({*checks.found_versions(self.found, name)}) == 1 for name in (*MEMBER, *API_SERVER))
        earlier = any(self.runs.has_begun(name, Tag.DISABLES_BACKEND) for name in self.serving)
        return bool(members or masters) and (alike or not earlier)

    def _resumed_run(self) -> str:
        """Return the last unfinished upgrade, if this plan leaves none of its hosts out."""
        last = max((run for name in self.found for run in self.runs.own(name)), key=lambda r: r.order, default=None)
        return last.name if last and not self.refused and self.nodes >= set(last.hosts) - self.serving else ""

    def _with_steps(self, upgrade: Upgrade, warnings: Sequence[Finding]) -> Plan:
        cluster, drain = self.cluster, replace(self.request.drain, nodes_return=True)
        begun = {n for n in upgrade.hosts if self.runs.has_begun(n, CORDON_FOR_REBOOT, UPGRADE_NODE)}
        names = [name for name, each in upgrade.hosts.items() if each.among(NODE) or name in begun]
        drained = {name for name in upgrade.with_any(NODE) if self._needs_drain(name, upgrade)}
        new_files = {name: upgrade.on(name).files for name in upgrade.with_any(NODE) if name not in drained}
        with_gpus = gpu_nodes_to_drain(self.session, self.state.nodes, new_files)
        drained.update(with_gpus)
        undrained = set(upgrade.with_any(["kubelet"])) - drained
        ready_nodes = [node for node in self.state.nodes if node.ready and node.name in undrained]
        restarts = KubeletRestarts(self.session.kube, ready_nodes)
        drained.update(restarts.rejected)
        masters = [host.name for host in cluster.masters if host.name in names]
        control_plane = cluster.control_plane
        others = sorted((name for name in names if name not in masters), key=lambda name: name in control_plane)
        batching = partial(in_batches, size=upgrade.max_unavailable, begun=begun, alone=control_plane)
        forecast = workloads.predict_batches(
            self.session,
            self.state,
            [*masters, *others],
            drain,
            batching=batching,
            begun=begun,
            drained=drained,
            returning=drained,
        )
        with restarts.explaining_drains(with_gpus):
            obstacles.refuse(forecast.obstacles)
        batches = forecast.batches
        first = recipe.control_plane_steps(cluster, upgrade, snapshot=self._needs_snapshot(upgrade))
        first += recipe.dns_steps(upgrade, [host.name for host in cluster.masters if host.name not in self.refused])
        planned = {*upgrade.hosts, *(name for spec in first for name in spec.hosts)}
        states = recipe.UpgradeStates(drained, begun)
        add_ons = "the CNI and other add-ons" if upgrade.dns else "the CNI, CoreDNS and other add-ons"
        drain_reasons = [*restarts.drain_warnings(), *gpu_drain_warnings(with_gpus)]
        plan = Plan(
            change=recipe.CHANGE,
            cluster=cluster.name,
            hosts=tuple(host for name, host in self.hosts.items() if name in planned),
            steps=(
                *first,
                *recipe.last_steps([name for name in self.found if name in planned and name not in names]),
                *(pod_start_steps(batches[0], forecast.pods) if batches and not begun else ()),
                *(spec for batch in batches for spec in recipe.node_steps(cluster, upgrade, batch, states)),
            ),
            present=tuple(name for name in self.found if name not in planned and name not in self.refused),
            warnings=tuple(dict.fromkeys((*warnings, *drain_reasons, *forecast.warnings))),
            spared=spare(cluster, "workers"),
            untouched=f"the versions of {add_ons}",
            on_failure="undo",
            adds_to="",
            drain=drain,
            identities=workloads.node_identities(self.state, names),
            pods=tuple(forecast.pods),
            upgrade=upgrade,
            resumes=self._resumed_run(),
            skipped=self.session.planning.skipped_balancers,
        )
        plan = dns_spread.add_to_maintenance(self.session, self.state, plan)
        return dns_spread.add_to_new_image(self.session, self.state, plan) if upgrade.dns else plan
