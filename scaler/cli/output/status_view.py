"""Format a cluster's status as text: one screen for a cluster of usual size, with the problems at the end."""

from __future__ import annotations

from collections import Counter, defaultdict
from datetime import timedelta
from typing import TYPE_CHECKING

from rich.console import group as render_group
from rich.measure import Measurement
from rich.table import Table
from rich.text import Text

from scaler.cli.output import machine_pools_view
from scaler.cli.output.hints import add_cluster_option
from scaler.engine.change_view import format_count
from scaler.model.certificates import URGENT, WARN
from scaler.model.findings import Finding, FindingKind, of_kind
from scaler.model.quorum import quorum
from scaler.model.status import APPLY_ADVICE, MemberState
from scaler.model.summaries import FEW, host_list, shown
from scaler.status.health import FULL, group_by_cause

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from datetime import datetime

    from rich.console import Console, ConsoleOptions, RenderableType, RenderResult

    from scaler.model.status import BalancerSnapshot, MasterSnapshot, MemberSnapshot, NodeSnapshot, Status
    from scaler.status.overview import Overview

GOOD, BAD, DOUBT = "green", "red", "yellow"
# With more nodes than this, those that are alike are only counted.
MANY = 24
_MIB = 1 << 20
_WIDE = 10_000
_UNITS = ((86400, "d"), (3600, "h"), (60, "m"), (1, "s"))


def further_data(status: Overview) -> dict[str, object]:
    """Return the keys ``installer``, ``cni_etcd_list`` and ``pools`` of the JSON result."""
    installer, etcd_list = status.installer_mismatch, status.cni_etcd_mismatch
    data: dict[str, object] = {
        "installer": {"message": installer.message, "next": installer.fix} if installer else None
    }
    if etcd_list:
        works = etcd_list.kind is not FindingKind.unmet
        data["cni_etcd_list"] = {"message": etcd_list.message, "next": etcd_list.fix, "works": works}
    if status.pools:
        unknown = {"ready": None} if status.nodes is None else {}
        data["pools"] = [machine_pools_view.row(pool) | unknown for pool in status.pools]
    return data


@render_group()
def view(status: Overview, problems: Sequence[Finding], *, next_jobs: str = "") -> Iterator[RenderableType]:
    """Yield the parts of the screen."""
    yield _head(status)
    tables = [_nodes(status, status.nodes)] if status.nodes is not None else []
    tables += [_pools(status)] if status.pools else []
    tables.append(_control_plane(status))
    tables += [_balancers(status)] if status.balancers else []
    for title, table in tables:
        yield Text(f"\n{title}", "bold")
        yield table
    yield Text("")
    yield from _lines(status)
    yield from _taints(status)
    if status.standby:
        yield _line("standby", shown(host_list(status.standby)))
    if next_jobs:
        yield _line("next jobs", next_jobs)
    yield from _problems(problems)


def _head(status: Status) -> Text:
    return Text.assemble(
        (f"cluster {status.cluster}", "bold"),
        f"  {status.at:%Y-%m-%d %H:%M:%S} UTC  API {status.endpoint} ",
        ("answers", GOOD) if status.api else ("does not answer", BAD),
        (f" (queried {status.answered_by} instead)", DOUBT) if status.answered_by else "",
        f"  Kubernetes {status.version}" if status.version else "",
    )


class _Grid:
    """A table that leaves out ``optional`` columns, the last one first, where the terminal is too narrow for them."""

    def __init__(self, *columns: str, optional: tuple[str, ...] = (), hidden: tuple[str, ...] = ()) -> None:
        self._columns, self._optional, self._hidden = columns, optional, hidden
        self._rows: list[tuple[Text | str, ...]] = []

    def add_row(self, *cells: Text | str) -> None:
        """Add a row, which may have fewer cells than there are columns."""
        self._rows.append(cells)

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        """Yield the table with the columns for which there is room."""
        without = list(self._optional)
        left_out = set(self._hidden)
        while not self._fits(table := self._table(left_out), console, options) and without:
            left_out.add(without.pop())
        yield table

    def _table(self, left_out: set[str]) -> Table:
        table = Table(box=None, padding=(0, 2, 0, 0), pad_edge=False)
        shown = [number for number, column in enumerate(self._columns) if column not in left_out]
        for number in shown:
            table.add_column(self._columns[number], header_style="dim", overflow="fold")
        for row in self._rows:
            table.add_row(*(row[number] for number in shown if number < len(row)))
        return table

    @staticmethod
    def _fits(table: Table, console: Console, options: ConsoleOptions) -> bool:
        return Measurement.get(console, options.update(max_width=_WIDE), table).maximum <= options.max_width


def _nodes(status: Status, nodes: tuple[NodeSnapshot, ...]) -> tuple[str, _Grid]:
    ready = sum(node.ready for node in nodes)
    table = _Grid(
        "node",
        "state",
        "roles",
        "kubelet",
        "runtime",
        "pod CIDR",
        "age",
        optional=("pod CIDR", "runtime"),
        hidden=() if status.uses_node_cidrs else ("pod CIDR",),
    )
    rows = [[node] for node in sorted(nodes, key=lambda node: node.name)] if len(nodes) <= MANY else _alike(nodes)
    for node, *others in rows[:MANY]:
        state = Text("Ready", GOOD) if node.ready else Text("not Ready", BAD)
        if node.cordoned:
            state.append(", cordoned", DOUBT)
        # "master" is the old name of the role "control-plane".
        roles = ",".join(role for role in node.roles if role != "master" or "control-plane" not in node.roles) or "-"
        own = () if others else (node.pod_cidr, _span(status.at - node.created) if node.created else "")
        table.add_row(
            f"{len(others) + 1} nodes" if others else node.name, state, roles, node.version, node.runtime, *own
        )
    if rows[MANY:]:
        table.add_row(f"… and {sum(map(len, rows[MANY:]))} more")
    return f"nodes: {ready} of {len(nodes)} Ready", table


def _alike(nodes: Sequence[NodeSnapshot]) -> list[list[NodeSnapshot]]:
    """Return the nodes by row: one for each set of many that are alike, then one for each other, unhealthy first."""
    groups: dict[object, list[NodeSnapshot]] = {}
    for node in nodes:
        groups.setdefault((node.ready, node.cordoned, node.roles, node.version, node.runtime), []).append(node)
    many = sorted((group for group in groups.values() if len(group) > FEW), key=len, reverse=True)
    single = [node for group in groups.values() if len(group) <= FEW for node in group]
    return [*many, *([node] for node in sorted(single, key=lambda node: (node.ready, not node.cordoned, node.name)))]


def _pools(status: Overview) -> tuple[str, _Grid]:
    table = _Grid("pool", "workers", "ready", "standby", "min", "max")
    for pool in status.pools[:MANY]:
        ready = "unknown" if status.nodes is None else sum(bool(machine.ready) for machine in pool.workers)
        cells = (
            pool.name,
            len(pool.workers),
            ready,
            len(pool.standby),
            pool.min,
            "-" if pool.max is None else pool.max,
        )
        table.add_row(*map(str, cells))
    if others := status.pools[MANY:]:
        table.add_row(f"… and {len(others)} more")
    return "pools", table


def _control_plane(status: Status) -> tuple[str, _Grid]:
    """Return a table of the masters, each with its member of etcd; members on other hosts follow below."""
    voting = status.etcd.voting_members
    silent = all(m.no_answer for m in status.masters if m.ready is None)
    title = f"masters {_count([m.ready for m in status.masters], 'ready', 'no answer' if silent else 'unknown')}; "
    # While etcd is full, every member reports itself as unhealthy.
    read_only = {m.name for m in voting if status.etcd.is_full and m.state is MemberState.HAS_LEADER}
    states, word = [m.name in read_only or m.healthy for m in voting], "read-only" if read_only else "healthy"
    title += f"etcd {_count(states, f'voting members {word}')}, quorum {quorum(len(voting))}"
    if status.etcd.leader:
        title += f", leader {status.etcd.leader}"
    elif any(state is not None for state in states):
        title += ", no leader known"
    table = _Grid(
        "host",
        "API server",
        "--etcd-servers",
        "etcd",
        "version",
        "db",
        "term",
        "raft lag",
        optional=("version", "db", "term"),
    )
    members = {member.name: member for member in status.etcd.members}
    named = {member.url: member.name for member in status.etcd.members}
    for master in status.masters:
        table.add_row(master.name, *_master(master, named), *_member(members.pop(master.name, None), read_only))
    for name, member in members.items():
        table.add_row(name, "", "", *_member(member, read_only))
    return title, table


def _count(states: Sequence[bool | None], what: str, neither: str = "unknown") -> str:
    """Return how many of ``states`` are True, and how many are None; never "0 of 3" while some may be True."""
    unknown = states.count(None)
    if unknown and True not in states:
        return f"{states.count(False)} failing, {unknown} {neither}" if False in states else neither
    return f"{states.count(True)} of {len(states)} {what}" + (f", {unknown} {neither}" if unknown else "")


def _master(master: MasterSnapshot, named: dict[str, str]) -> tuple[Text, str]:
    state = {
        True: Text(f"ready {master.version}", GOOD),
        False: Text("not ready", BAD),
        None: Text("no answer" if master.no_answer else "unknown", DOUBT),
    }[master.ready]
    servers = master.etcd_servers
    listed = "unknown" if servers is None else ",".join(named.get(url, url) for url in servers)
    return state, listed


def _member(member: MemberSnapshot | None, read_only: set[str]) -> tuple[Text | str, ...]:
    if member is None:
        return ()
    state = {True: Text("healthy", GOOD), False: Text("not healthy", BAD), None: Text("unknown", DOUBT)}[member.healthy]
    if member.name in read_only:
        state = Text("read-only", BAD)
    for word in ("leader" if member.leader else "", "learner" if member.learner else "", *member.alarms):
        if word:
            state.append(f", {word}", BAD if word in member.alarms else "bold")
    if not member.db_bytes:
        return state, member.version
    size = Text(f"{member.db_bytes / _MIB:.0f} MiB ({member.full:.0%})", BAD if member.full > FULL else "")
    return state, member.version, size, str(member.term), str(member.lag)


def _balancers(status: Status) -> tuple[str, _Grid]:
    table = _Grid("balancer", "backends", *(["VIP"] if status.vip else []))
    for balancer in status.balancers:
        vip = {True: "active", False: "", None: "unknown"}[balancer.vip]
        table.add_row(balancer.name, _backends(balancer), *([vip] if status.vip else []))
    if status.balancers_left:
        table.add_row(f"… {status.balancers_left} more were not queried")
    return "load balancers" + (f", VIP {status.vip}" if status.vip else ""), table


def _backends(balancer: BalancerSnapshot) -> Text:
    if balancer.backends is None:
        return Text(f"unknown: {balancer.why}", DOUBT)
    cell = Text()
    for backend in balancer.backends:
        state = "up" if backend.up else "no answer" if backend.no_answer else "down"
        if backend.disabled:
            state = "disabled"
        cell.append(f"{backend.name} {state}  ", GOOD if backend.up else BAD)
    return cell if balancer.backends else Text("none", BAD)


def _lines(status: Status) -> Iterator[Text]:
    # An endpoint that is down is among the problems, with another next step.
    if status.api and (single := status.single_point_of_failure):
        yield _line("endpoint", single.message, DOUBT)
        # An unfinished run comes first, and may be the remedy.
        if not status.runs:
            yield _line("", add_cluster_option(single.next))
    yield _line("network", f"CNI {status.cni}; kube-proxy {_proxy(status)}")
    if status.pods_truncated:
        yield _line("", "the cluster has too many pods to compare the addresses of all", DOUBT)
    yield _line("DNS", _dns(status))
    if status.workloads:
        yield _line("kube-system", ", ".join(f"{w.name} {w.ready}/{w.wanted}" for w in status.workloads))
    yield _certificates(status)
    yield from _worker_certificates(status)
    if status.settings and status.settings.not_compared:
        names = shown(host_list(status.settings.not_compared))
        yield _line("settings", add_cluster_option(f"not compared yet on {names}; {APPLY_ADVICE}"))
    if status.power:
        by_state = {
            state: [name for name, each in status.power.items() if each.state == state]
            for state in ("on", "off", "unknown")
        }
        yield _line("power", "; ".join(f"{s}: {shown(host_list(names))}" for s, names in by_state.items() if names))
    for run in status.runs:
        what = "is running" if run.running else "is unfinished"
        yield _line("run", f"{run.run} {run.change} {' '.join(run.hosts)} {what}", "" if run.running else BAD)
    if status.lock is not None:
        yield _line("lock", status.lock.sentence)
    if status.lease is not None and status.lease.holder:
        over = status.lease.expired(status.at)
        words = f"{status.lease.holder}{_since(status.lease.acquired)}{', expired' if over else ''}"
        yield _line("lease", words, DOUBT if over else "")


def _taints(status: Overview) -> Iterator[Text]:
    """Yield a line for each taint, with its nodes."""
    nodes_by_taint = defaultdict(list)
    for name, taints in status.taints.items():
        for taint in taints:
            nodes_by_taint[taint].append(name)
    lines = [
        f"{taint} on {shown(host_list(sorted(names), 'nodes'))}" for taint, names in sorted(nodes_by_taint.items())
    ]
    if others := lines[FEW:]:
        lines[FEW:] = [f"… and {len(others)} more"]
    for number, line in enumerate(lines):
        yield _line("" if number else "taints", line)


def _line(what: str, words: str, style: str = "") -> Text:
    return Text.assemble((f"{what:<13}", "bold"), (words, style))


def _proxy(status: Status) -> str:
    modes: dict[str, list[str]] = {}
    for host, mode in status.proxy.items():
        modes.setdefault(mode, []).append(host)
    return "; ".join(f"{mode} ({', '.join(hosts)})" for mode, hosts in modes.items()) or "unknown"


def _dns(status: Status) -> str:
    if status.dns is None:
        return "unknown"
    if not status.dns.service:
        return "no Service at cluster_dns"
    return f"Service {status.dns.service}, {format_count(status.dns.endpoints, 'ready endpoint')}"


def _certificates(status: Status) -> Text:
    if not status.certificates:
        return _line("certificates", "unknown", DOUBT)
    first = status.certificates[0]
    left = first.left(status.at)
    soon = sum(each.left(status.at) < WARN for each in status.certificates)
    style = BAD if left < URGENT else DOUBT if left < WARN else ""
    count = f"{len(status.certificates)} checked; {soon or 'none'} expire within {WARN.days} days; "
    end = "has expired" if left < timedelta(0) else f"expires in {left.days} days"
    return _line("certificates", count + f"earliest: {first.what} on {first.host} {end}", style)


def _worker_certificates(status: Status) -> Iterator[Text]:
    """Yield when the certificates of workers were read: status contacts only some of them."""
    unread = len(status.unchecked_workers)
    times = [each.read_at for each in status.certificates if each.read_at]
    parts = [f"{len(times)} last checked on {min(times):%Y-%m-%d %H:%M} UTC"] if times else []
    parts += [add_cluster_option(f"{unread} not checked; to check them: scaler certs list")] if unread else []
    if parts:
        yield _line("", f"workers: {'; '.join(parts)}")


def _problems(problems: Sequence[Finding]) -> Iterator[Text]:
    yield Text("")
    if not of_kind(problems, FindingKind.unmet):
        yield Text("healthy", f"bold {GOOD}")
    related = {cause: effects for cause, *effects in group_by_cause(problems)}
    for problem, *others in _similar(list(related)):
        mark, style = ("✗ ", BAD) if problem.kind is FindingKind.unmet else ("! ", DOUBT)
        yield Text.assemble((mark, style), (add_cluster_option(problem.message), style))
        yield from (Text(f"  related: {add_cluster_option(each.message)}") for each in related[problem])
        yield Text(f"  next: {add_cluster_option(problem.fix)}")
        if others:
            yield Text(f"  likewise: {shown(host_list(other.subject for other in others))}", style)


def _similar(problems: Sequence[Finding]) -> list[list[Finding]]:
    """Return each problem alone, or with those of many other hosts that have its cause and its reason."""
    reasons = defaultdict[str, Counter[str]](Counter)
    for problem in problems:
        reasons[problem.cause][_reason(problem)] += 1
    groups: dict[object, list[Finding]] = {}
    for number, problem in enumerate(problems):
        counts = reasons[problem.cause]
        # Reasons can have times or sizes in them, and then differ for each host.
        rare = counts[_reason(problem)] <= FEW
        alone = not problem.subject or (rare and len(counts) <= FEW)
        key = (problem.kind, problem.cause, None if rare else _reason(problem))
        groups.setdefault(number if alone else key, []).append(problem)
    return list(groups.values())


def _reason(problem: Finding) -> str:
    """Return the text of ``problem`` without the name of its host."""
    return f"{problem.message} {problem.fix}".replace(problem.subject, "")


def _since(then: datetime | None) -> str:
    return f", since {then:%Y-%m-%d %H:%M:%S} UTC" if then else ""


def _span(span: timedelta) -> str:
    seconds = max(0, int(span.total_seconds()))
    size, unit = next(((size, unit) for size, unit in _UNITS if seconds >= size), (1, "s"))
    return f"{seconds // size}{unit}"
