"""Print a plan: its result, warnings, phases, the changes on existing hosts, and until when it is rolled back."""

from __future__ import annotations

from collections import defaultdict
from functools import partial
from itertools import groupby
from typing import TYPE_CHECKING

from scaler import steps
from scaler.cli.output import certs_view, replacement_view
from scaler.cli.output.console import out, paragraph
from scaler.engine.undo import has_undo
from scaler.maintenance.endpoint import view as endpoint_view
from scaler.maintenance.restore import view as restore_view
from scaler.maintenance.upgrade import view as upgrade_view
from scaler.model.inventory import Cluster
from scaler.model.node_marks import Marks
from scaler.model.summaries import FEW, by_host, by_named_host, host_list, shown
from scaler.plan import candidates, pods
from scaler.plan.catalog.steps import SERIAL_PHASES, STEPS
from scaler.plan.plan import Plan
from scaler.plan.pool_plan import PoolPlan
from scaler.plan.recipes import prepare_hosts

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from scaler.app.runs.rollback import PreparedRollback
    from scaler.model.clouds import CloudCluster
    from scaler.plan.plan import AnyPlan, StepSpec
    from scaler.plan.standby import Sizing

# A reviewer must see these options, even if no pod needs them yet.
_RISKY_OPTIONS = ("force", "delete_emptydir_data", "allow_pending", "keep_cordon", "allow_untested")


def show(plan: AnyPlan, cluster: Cluster | CloudCluster, *, verbose: bool = False) -> None:
    """Print ``plan`` to standard output; with ``verbose``, each step in place of the phases, and every host."""
    if isinstance(plan, Plan) and plan.renewal and isinstance(cluster, Cluster):
        others = list(_changes(plan, plan.steps, cluster, verbose=verbose))
        certs_view.show_plan(plan, plan.renewal, _steps(plan, cluster) if verbose else None, others)
        return
    console, planned = out(), {host.name for host in plan.hosts}
    state = "absent" if plan.removes_from else plan.kind.result or "there"
    state = "up to date" if isinstance(plan, Plan) and plan.upgrade else state
    reboots = plan.reboot if isinstance(plan, Plan) else None
    _print(["no host needs a reboot: nothing to do"] if reboots and plan.empty and not plan.present else [])
    for ending, names in groupby(plan.present, lambda name: "" if name in planned else ": nothing to do"):
        present = list(names)
        console.print(f"{_names(present, verbose=verbose)} {'are' if present[1:] else 'is'} {state} already{ending}")
    if not plan.empty:
        resumes = f", the rest of run {plan.resumes}" if plan.resumes else ""
        resumes += f", of run {plan.rolls_back}" if plan.rolls_back else ""
        console.print(f"Plan: {plan.change} on cluster {plan.cluster}{resumes}", style="bold")
        if not isinstance(cluster, Cluster):
            _print([f"Cloud: {cluster.location}"])
        arrow = "->" if console.options.ascii_only else "→"
        own = restore_view.result(plan, cluster, arrow) or [*upgrade_view.result(plan, arrow)]
        result = ", ".join(own or _result(plan, cluster, arrow))
        _print([f"Result: {result}"] if result else [], "bold")
        _print(_hosts(plan, verbose=verbose))
    if isinstance(plan, Plan) and plan.databases:
        _print(["no member is defragmented: nothing to do"] if plan.empty else [])
        _section("Databases:", (each.description for each in plan.databases))
    warnings = by_named_host((f"warning: {warning}" for warning in plan.warnings), planned)
    _print(shown(warnings, verbose=verbose).splitlines(), "yellow")
    if plan.empty:
        return
    _print(_notes(plan), "yellow")
    _section("Inherited labels and taints:", _inherited(plan, verbose=verbose))
    summary = _host_order if isinstance(plan, Plan) and plan.is_rolling else _phases
    _print(_steps(plan, cluster) if verbose else summary(plan))
    _section("Preparation, which is not rolled back:", _preparations(plan, verbose=verbose))
    _print([f"Command: {reboots.command}"] if reboots and reboots.command else [])
    if isinstance(plan, Plan) and isinstance(cluster, Cluster) and not plan.creates_cluster:
        _section("Changes on existing hosts:", _changes(plan, plan.steps, cluster, verbose=verbose))
        _print(_transfer(plan, cluster))
    later = plan.candidates if isinstance(plan, Plan) else {}
    _print([f"Not changed{' by this run' if later else ''}: {plan.untouched}"] if plan.untouched else [])
    _section("This command may make these changes in further runs, without a prompt:", candidates.describe(later))
    replacement = plan.wants.replacement if isinstance(plan, PoolPlan) else None
    _print([replacement_view.rollback(plan, replacement)] if replacement else _rollback(plan))


def show_rollback(prepared: PreparedRollback, cluster: Cluster, *, verbose: bool = False) -> None:
    """Print what a rollback will undo, in order, and which hosts it will not change."""
    out().print(f"Plan: roll back run {prepared.run.name} on cluster {prepared.plan.cluster}", style="bold")
    _print(f"  also roll back run {run}, which this run continued" for run in prepared.earlier)
    hosts = dict[tuple[str, ...], list[str]]()
    for host in prepared.rolled_back:
        begun = [step for step in reversed(prepared.begun[host.name]) if verbose or has_undo([step])]
        hosts.setdefault(tuple(begun), []).append(host.display_name)
    for undone, names in hosts.items():
        titles = "; ".join(steps.find(step).title for step in undone) or "nothing: no step changed it"
        _print([f"  {_names(names, verbose=verbose)}: roll back {titles}"])
    kept = by_host((name, f"host {name} is not changed: {why}") for name, why in prepared.keeps.items())
    _print((f"  {line}" for line in shown(kept, verbose=verbose).splitlines()), "yellow")
    _print((f"warning: {each}" for each in prepared.plan.warnings), "yellow")
    plan, changed = prepared.undone_plan, {step for undone in hosts for step in undone if has_undo([step])}
    specs = [spec for spec in plan.steps if spec.step in changed and not spec.has("restarts-api-servers")]
    _section("Changes on existing hosts that are undone:", _changes(plan, specs, cluster, verbose=verbose))


def _print(lines: Iterable[str], style: str = "") -> None:
    console = out()
    for line in lines:
        paragraph(console, line, style)


def _section(title: str, lines: Iterable[str]) -> None:
    indented = [f"  {line}" for line in lines]
    _print([title, *indented] if indented else [])


def _names(names: Iterable[str], *, verbose: bool = False) -> str:
    return shown(host_list(names), verbose=verbose)


def _leaves(plan: AnyPlan, *names: str) -> bool:
    return bool(plan.removes_from) and set(plan.joins).isdisjoint(names)


def _result(plan: AnyPlan, cluster: Cluster | CloudCluster, arrow: str) -> Iterator[str]:
    """Yield each number that the plan changes, before and after."""
    if isinstance(plan, PoolPlan):
        yield from _pool_result(plan, arrow)
    elif isinstance(plan, Plan) and isinstance(cluster, Cluster):
        leaving = {host.name for host in plan.leaving}
        joining = {host.name for host in plan.hosts} - leaving
        if plan.creates_cluster:
            yield f"masters 0 {arrow} 1, etcd members 0 {arrow} 1"
        elif plan.endpoint:
            yield "API endpoint " + f" {arrow} ".join(dict.fromkeys((plan.endpoint.old, plan.endpoint.new)))
        elif plan.sizing:
            pool = f" of pool {plan.sizing.pool}" if plan.sizing.pool else ""
            yield f"workers{pool} {plan.sizing.before} {arrow} {plan.sizing.before + len(joining) - len(leaving)}"
        elif plan.kind.group == "loadbalancers":
            yield _balancer_count(plan, cluster, arrow)
        elif group := plan.removes_from or plan.adds_to:
            groups = {"workers": cluster.working(), "masters": cluster.masters, "etcd": cluster.etcd}
            # Without the API only etcd is changed.
            changed = ["etcd"] if plan.without_api else [group, *["etcd"] * (group == "masters" and cluster.own_etcd)]
            for name in changed:
                before = {host.name for host in groups[name]} - joining | (leaving if name == group else set())
                after = before - leaving | joining
                yield f"{'etcd members' if name == 'etcd' else name} {len(before)} {arrow} {len(after)}"
            yield from _promoted_workers(plan, cluster, arrow)
            leaves_too = group == "masters" and any(host.name in leaving for host in cluster.loadbalancers)
            if plan.batches("adds-balancer") or (leaves_too and not plan.without_api):
                yield _balancer_count(plan, cluster, arrow)
        else:
            yield (
                f"{_count(len(plan.hosts), 'host')} {plan.result or 'changed'}"
                if plan.is_rolling or plan.databases
                else "no host joins or leaves"
            )


def _promoted_workers(plan: Plan, cluster: Cluster, arrow: str) -> Iterator[str]:
    workers = {host.name for host in cluster.working()}
    staying = workers - {host.name for host in plan.joining}
    if plan.adds_to == "masters" and staying != workers:
        yield f"workers {len(workers)} {arrow} {len(staying)}"


def _balancer_count(plan: Plan, cluster: Cluster, arrow: str) -> str:
    before = {host.name for host in cluster.loadbalancers}
    after = before.union(plan.hosts_of("adds-balancer")) - {host.name for host in plan.leaving}
    return f"load balancers {len(before)} {arrow} {len(after)}"


def _pool_result(plan: PoolPlan, arrow: str) -> Iterator[str]:
    wants = plan.wants
    if wants.replacement:
        yield replacement_view.result(plan, wants.replacement, arrow)
        return
    if wants.masters is not None:
        yield f"masters {wants.before} {arrow} {wants.masters}"
    if wants.size is not None:
        yield from (
            f"nodes of pool {u.name} {wants.before} {arrow} {wants.size}" for u in plan.hosts if u.what == "pool"
        )
    for pool, size in wants.sizes.items():
        yield f"nodes of pool {wants.name_of(pool)} {wants.size_before_removal(pool)} {arrow} {size}"
    if limits := wants.autoscaling:
        yield "autoscaling off" if wants.autoscaler == "disable" else f"autoscaling {limits.min} to {limits.max} nodes"


def _hosts(plan: AnyPlan, *, verbose: bool) -> Iterator[str]:
    """Yield the hosts, each with the reason why it was chosen, and those that were passed over."""
    sizing: Sizing | None = getattr(plan, "sizing", None)
    reasons = sizing.chosen if sizing else {}
    if isinstance(plan, Plan) and plan.restore:
        reasons = restore_view.roles(plan, plan.restore)
    elif plan.joins:
        reasons = {host.name: "leaves" if _leaves(plan, host.name) else "joins" for host in plan.hosts}
    named = plan.hosts if verbose else plan.hosts[:FEW]
    yield from (
        f"  {host.display_name}" + (f": {reasons[host.name]}" if host.name in reasons else "") for host in named
    )
    if more := plan.hosts[len(named) :]:
        yield f"  and {_names(host.name for host in more)}; --verbose lists them"
    if sizing and reasons:
        yield from [f"  {sizing.short} more should leave, and cannot"] if sizing.short else []
        yield from (f"  {line}" for line in sizing.staying)


def _transfer(plan: Plan, cluster: Cluster) -> Iterator[str]:
    """Yield which hosts serve binaries and images to others."""
    new = [name for name in plan.hosts_of("adds-node", "installs-member", "prefetches") if not plan.keeps_files(name)]
    sources = [*plan.file_sources.values(), *(["each other"] if new[1:] else [])]
    if sources and cluster.settings.peer_transfer:
        port = cluster.settings.peer_transfer_port
        yield f"New hosts download missing binaries and images from {' and '.join(sources)} (port {port})"


def _preparations(plan: AnyPlan, *, verbose: bool) -> Iterator[str]:
    """Yield a line for the hosts that get the same preparation."""
    hosts = dict[str, list[str]]()
    for name, preparation in prepare_hosts.planned(plan).items():
        text = preparation.text if preparation else "after its boot, turn swap off and install packages, if needed"
        hosts.setdefault(text, []).append(name)
    yield from (f"{_names(names, verbose=verbose)}: {text}" for text, names in hosts.items())


def _inherited(plan: AnyPlan, *, verbose: bool) -> Iterator[str]:
    """Yield what joining nodes get from the node that they replace, or have kept on standby."""
    if not isinstance(plan, Plan):
        return
    hosts = dict[str, list[str]]()
    for host in plan.joining:
        marks = plan.marks.get(host.name, Marks())
        for kind, part in (("labels", Marks(labels=marks.labels)), ("taints", Marks(taints=marks.taints))):
            if part.words:
                hosts.setdefault(f"{kind} {', '.join(part.words)}", []).append(host.name)
    yield from (f"{_names(names, verbose=verbose)}: {text}" for text, names in hosts.items())


def _notes(plan: AnyPlan) -> Iterator[str]:
    """Yield what is lost or may surprise; unlike lists of hosts, this is never shortened."""
    allowed = {**(plan.drain.model_dump() if plan.drain else {}), "allow_untested": plan.allow_untested}
    if options := [f"--{name.replace('_', '-')}" for name in _RISKY_OPTIONS if allowed.get(name)]:
        yield f"Options: {', '.join(options)}"
    if isinstance(plan, Plan) and plan.restore:
        yield from restore_view.notes(plan.restore)
    at_risk = [pod for pod in plan.pods if not pod.stays and _is_at_risk(pod)]
    if at_risk:
        yield "Pods that are lost, lose data, or may not start again:"
        yield from (f"  {line}" for line in pods.as_lines(at_risk))
    if isinstance(plan, PoolPlan) and plan.wants.replacement:
        yield from replacement_view.notes(plan, plan.wants.replacement)
    if isinstance(plan, PoolPlan) and plan.wants.spec and plan.wants.spec.differences:
        yield f"note: the new pool gets {plan.wants.spec.differences}"
    if isinstance(plan, PoolPlan) and plan.wants.provider_picks:
        yield "note: the cloud chooses which nodes it terminates, and scaler does not drain them"
    if isinstance(plan, Plan) and (built := plan.from_model):
        if built.model.kubelet.serving or built.model.kube_proxy:
            yield f"note: not all certificates of new nodes rotate; before {built.expires}, run: scaler certs renew"
        if built.cordoned:
            yield f"note: new nodes stay cordoned, as {built.compared} is"


def _is_at_risk(pod: pods.Leaving) -> bool:
    doubts = (pod.loses, pod.on_host, pod.tight, pod.reason, pod.tolerates_cordon, pod.owner.startswith("Job/"))
    return not pod.starts_elsewhere or any(doubts)


def _steps(plan: AnyPlan, cluster: Cluster | CloudCluster) -> Iterator[str]:
    described = set()
    for number, spec in enumerate(plan.steps, 1):
        step = steps.find(spec.step)
        yield f"{number:3}. {step.title}: {', '.join(spec.hosts)}"
        # The second master has the same steps as the first one, so they are only described once.
        if spec.step not in described:
            yield from (f"       {line}" for line in step.describe(plan, cluster.settings))
        described.add(spec.step)


def _phases(plan: AnyPlan) -> Iterator[str]:
    """Yield a line for each phase; one that is repeated for other hosts appears once."""
    phases, last = dict[tuple[bool, str, tuple[str, ...]], list[str]](), plan.steps[0].step
    for (leaves, phase), group in groupby(plan.steps, lambda s: (_leaves(plan, *s.hosts), STEPS[s.step].phase)):
        specs = list(group)
        words = tuple(dict.fromkeys(filter(None, (_words(plan, spec) for spec in specs))))
        # The wait for etcd after a change of its members is no phase of its own.
        after_change = STEPS[last].phase in SERIAL_PHASES and all(spec.has("guards-etcd") for spec in specs)
        last = specs[-1].step
        if words and not after_change:
            phases.setdefault((leaves, phase, words), []).extend(name for spec in specs for name in spec.hosts)
    planned = {name for spec in plan.steps for name in spec.hosts}
    final = next((spec.step for spec in reversed(plan.steps) if not spec.has("leaves-no-trace")), "")
    batches = {spec.hosts for spec in plan.steps if spec.step == final}
    if isinstance(plan, PoolPlan) and plan.wants.sizes and not plan.wants.replacement:
        # Their machines are terminated together.
        batches = set(plan.batches("drains"))
    batched = len(batches) > 1 and not plan.joins
    yield f"Phases, for {_count(max(map(len, batches)), 'host')} at a time:" if batched else "Phases:"
    for number, ((_, phase, words), names) in enumerate(phases.items(), 1):
        only = f" ({_names(names)})" if set(names) != planned else ""
        serial = ", one at a time" if phase in SERIAL_PHASES and len(set(names)) > 1 else ""
        yield f"{number:3}. {phase}{only}{serial}: {', '.join(words)}"


def _host_order(plan: AnyPlan) -> Iterator[str]:
    """Yield a line for the hosts that follow each other with the same steps, and in batches of the same size."""
    first = max((n for n, spec in enumerate(plan.steps, 1) if STEPS[spec.step].phase == "Upgrade"), default=0)
    lines = [*upgrade_view.order(plan, plan.steps[:first])]
    words, size = defaultdict[str, list[str]](list), dict[str, int]()
    for spec in filter(partial(_words, plan), plan.steps[first:]):
        for name in spec.hosts:
            words[name].append(_words(plan, spec))
            size[name] = len(spec.hosts)
    for (done, at_once), hosts in groupby(words, lambda name: (words[name], size[name])):
        names = list(hosts)
        lines.append(f"{_names(names)}{f', {at_once} at a time' if names[1:] else ''}: {', '.join(done)}")
    yield from ["Order:", *(f"{number:3}. {line}" for number, line in enumerate(lines, 1))] if lines else []


def _words(plan: AnyPlan, spec: StepSpec) -> str:
    words, dead = plan.kind.words_for(spec.step), set(spec.hosts) <= set(plan.dead)
    if spec.has("runs-hooks"):
        return f"{words} ({', '.join(spec.hooks)})" if spec.hooks else ""
    if spec.has("drains") and spec.step not in plan.kind.words:
        evicted = sum(not pod.stays and pod.node not in plan.dead for pod in plan.pods)
        return "delete pods" if dead else f"evict {_count(evicted, 'pod')}" if evicted else "no pods to evict"
    if spec.has("uncordons-new-node") and isinstance(plan, Plan) and plan.from_model and plan.from_model.cordoned:
        return ""
    return "" if (dead and spec.has("skips-lost-hosts")) or (spec.has("sets-backends") and _adds_etcd(plan)) else words


def _adds_etcd(plan: AnyPlan) -> bool:
    """Return whether ``plan`` adds etcd members; its step for the load balancers changes no file."""
    return isinstance(plan, Plan) and plan.adds_to == "etcd"


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}{'s' * (number != 1)}"


def _changes(plan: Plan, specs: Sequence[StepSpec], cluster: Cluster, *, verbose: bool) -> Iterator[str]:
    """Yield what the steps ``specs`` change on hosts that are in the cluster already, and in scaler's own settings."""
    for names, change in changed_hosts(plan, specs, cluster):
        yield f"{_names(names, verbose=verbose)}: {change}"


def changed_hosts(plan: Plan, specs: Sequence[StepSpec], cluster: Cluster) -> list[tuple[Sequence[str], str]]:
    """Return each change of existing hosts, after the names of these hosts."""
    part = plan.model_copy(update={"steps": tuple(specs)})
    changes = (
        *restore_view.changes(part, cluster),
        *(upgrade_view.changes(plan, plan.upgrade, cluster) if plan.upgrade else ()),
        *_control_plane_changes(part, cluster),
        *_balancer_changes(part, cluster),
        *_node_changes(part, cluster),
        (plan.dns_nodes if part.batches("evicts-dns") else (), "evict CoreDNS pods one at a time, to spread them"),
        *endpoint_view.changes(part, cluster),
    )
    return [(names, change) for names, change in changes if names]


def _control_plane_changes(plan: Plan, cluster: Cluster) -> Iterator[tuple[Sequence[str], str]]:
    from scaler.drivers import lb

    settings, driver = cluster.settings, lb.driver_for(cluster.settings.loadbalancer)
    leaving = {host.name for host in plan.leaving}
    staying = [master.name for master in cluster.masters if master.name not in leaving]
    balancers = [each.name for each in driver.balancers(cluster) if each.name not in {*plan.dead, *plan.skipped}]
    restarts = len(plan.batches("restarts-api-servers"))
    if plan.batches("sets-backends") and (plan.restore or not _adds_etcd(plan)):
        files = ", ".join(plan.balancer_files) or driver.configuration
        change = f"set the backends in {files}, reload" if files else "set the load balancer's backends"
        yield balancers, change
    elif restarts or not set(staying).isdisjoint(plan.hosts_of("disables-backend")):
        yield balancers, "disable each master as a backend for its restart, then enable it"
    if restarts:
        changes_etcd = "etcd" in {plan.adds_to, plan.removes_from} or (
            cluster.own_etcd and (plan.adds_to or plan.removes_from)
        )
        times = f" ({restarts} times)" if restarts > 1 else ""
        why = f"with the new --etcd-servers{times}" if changes_etcd else "if its --etcd-servers is wrong"
        yield staying, f"restart the API server {why}" + (", one at a time" if staying[1:] else "")
    if plan.batches("pauses-api-servers"):
        yield staying, "pause the API server for less than a second, if etcd's leader moves"
    yield plan.hosts_of("blocks-member"), "etcd answers no request while its database is rewritten"
    if settings.vip:
        moving = plan.hosts_of("moves-vip")
        holders = [host.name for host in cluster.loadbalancers if host.name in moving]
        yield holders, f"stop Keepalived; VIP {settings.vip} moves to another load balancer"
        yield [name for name in balancers if holders and name not in holders], "take over the VIP and its connections"
        # A run that is resumed may have only the second half of the move.
        returning = {host.name for host in cluster.loadbalancers}.intersection(plan.hosts_of("returns-vip"))
        if returning and not holders:
            yield [name for name in balancers if name not in returning], "hand the VIP's connections back"
    for move in plan.endpoint_moves if plan.batches("moves-endpoint") else ():
        yield ["this machine"], f"change {move.setting} from {move.old} to {move.new}"


def _balancer_changes(plan: Plan, cluster: Cluster) -> Iterator[tuple[Sequence[str], str]]:
    vip, added = cluster.settings.vip, plan.hosts_of("adds-balancer")
    programs = "the load balancer and Keepalived" if vip else "the load balancer"
    yield [name for name in added if name in cluster.control_plane], f"configure and start {programs}"
    if changing := plan.hosts_of("sets-peers"):
        others = [
            host.name for host in cluster.loadbalancers if host.name not in {*changing, *plan.dead, *plan.skipped}
        ]
        yield others, "set Keepalived's peers and priority, reload" if vip else "reload, if its configuration is stale"
    reset = [name for name in plan.hosts_of("resets-balancer") if name not in plan.dead]
    yield reset, f"stop {programs}, restore the previous files; its clients connect again"


def _node_changes(plan: Plan, cluster: Cluster) -> Iterator[tuple[Sequence[str], str]]:
    edits = (
        (plan.hosts_of("adds-entries"), "add", "to /etc/hosts"),
        (plan.hosts_of("removes-entries"), "delete", "from /etc/hosts, except in lines written by hand"),
    )
    for nodes, verb, where in edits:
        if plan.entries and nodes:
            yield plan.entries.names_on, f"{verb} {_names(nodes)} {where}"
            yield (
                plan.entries.routes_on,
                f"{verb} the route to the pods of {_names(nodes)}, also in {plan.entries.file}",
            )
    if plan.batches("restarts-cni"):
        hosts = (*(cluster.masters if cluster.settings.masters_are_nodes else ()), *cluster.workers)
        running = list(dict.fromkeys(host.name for host in plan.reachable(hosts)))
        yield running, f"restart the pods of {cluster.settings.cni} with the new list of etcd members"
    resets = dict[str, list[str]]()
    for name in plan.hosts_of("resets"):
        resets.setdefault(_reset(plan, name, cluster), []).append(name)
    yield from ((names, change) for change, names in resets.items())
    yield plan.hosts_of("powers-off"), "shut down"


def _reset(plan: Plan, name: str, cluster: Cluster) -> str:
    from scaler.install import installer
    from scaler.steps.host_identity import is_detached

    if name in plan.dead:
        return "not contacted; its credentials stay valid, so keep it off the network or reinstall it"
    if is_detached(installer.choose(cluster.settings).workers, plan, name):
        deleted = f"; delete {', '.join(paths)}" if (paths := plan.identities[name].credentials) else ""
        return f"set up by another installer: stop Kubernetes' services and containers{deleted}; other files stay"
    return "reset: stop services and containers, delete scaler's files and data" + (
        "; binaries and images stay" if plan.to_standby else ""
    )


def _rollback(plan: AnyPlan) -> Iterator[str]:
    """Yield until when a failure is rolled back; a plan that adds and removes hosts has a line for each direction."""
    if isinstance(plan, Plan) and plan.restore:
        yield "Rollback: none; after a failure, run the same command again"
        return
    if isinstance(plan, Plan) and plan.upgrade:
        yield upgrade_view.rollback(plan, plan.upgrade)
        return
    for leaves, hosts in groupby(plan.hosts, lambda host: _leaves(plan, host.name)):
        names = {host.name: None for host in hosts}
        own = list(dict.fromkeys(spec.step for spec in plan.steps if not names.keys().isdisjoint(spec.hosts)))
        last = next((step for step in own if steps.find(step).commits), "")
        # For a host that joins, the last step is undone too, unless it is done.
        before = own[: own.index(last) + (not leaves)] if last else own
        # A new master or member that needs no files was promoted by an earlier run.
        promoted = isinstance(plan, Plan) and not leaves and plan.adds_to in {"masters", "etcd"}
        promoted = promoted and names.keys().isdisjoint(plan.hosts_of("installs-member"))
        stops = plan.on_failure == "stop"
        if promoted or not has_undo(before) or (stops and not plan.kind.rollback_by):
            how = "none; after a failure, run the same command again"
        else:
            how = "not automatic, use runs rollback" if stops else "automatic after a failure"
            how += f'; none once "{steps.find(last).title}" {"has begun" if leaves else "is done"}' if last else ""
        yield f"Rollback{f' of {_names(names)}' if plan.joins else ''}: {how}"
