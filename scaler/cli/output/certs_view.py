"""Format the certificates of a cluster, and what a renewal does with them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.cli.output.console import lines, out, paragraph
from scaler.model.certificates import HERE
from scaler.model.summaries import by_host, by_named_host, host_list, shown

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from datetime import datetime

    from scaler.engine.run import Outcome
    from scaler.model.certificates import CertificateList, ClusterCertificate, Renewal
    from scaler.plan.plan import Plan

_ROWS = 30


def data(found: CertificateList) -> dict[str, Any]:
    """Return the certificates for programs."""
    earliest = {host: each.model_dump(mode="json")["ends"] for host, each in sorted(found.earliest().items())}
    return {**found.model_dump(mode="json"), "earliest": earliest}


def show(found: CertificateList, *, verbose: bool = False) -> None:
    """Print a row for each certificate; without ``verbose``, hosts whose rows are equal share one."""
    served = {(each.host, each.fingerprint) for each in found.certificates if each.source == "served"}
    hosts = dict[tuple[str, ...], list[str]]()
    for each in found.certificates:
        # A served certificate that its file has is a note in the row of the file.
        if verbose or each.source == "file" or each.kind == "loopback" or each.stale:
            note = _note(each, served=(each.host, each.fingerprint) in served)
            details = (each.host, each.serial, each.subject) if verbose else ()
            row = (f"{each.ends:%Y-%m-%d}", _left(each.ends, found.at), each.what, note, *details)
            hosts.setdefault(row, []).append(each.host)
    rows = [("ENDS", "LEFT", "HOSTS", "CERTIFICATE", "NOTE", *(("SERIAL", "SUBJECT") if verbose else ()))]
    rows += [(*row[:2], shown(host_list(names)), *row[2:4], *row[5:]) for row, names in hosts.items()]
    console = out()
    for row, line in zip(rows, lines(rows), strict=True):
        console.out(line, style="red" if row[1] == "expired" else None)
    if found.away:
        away = by_host((name, f"not read: {why}") for name, why in found.away.items())
        paragraph(console, shown(away, verbose=verbose), "yellow")


def _left(ends: datetime, now: datetime) -> str:
    return "expired" if ends < now else f"{(ends - now).days}d"


def _note(each: ClusterCertificate, *, served: bool) -> str:
    if each.kind == "loopback":
        return "loopback certificate, in the API server's memory"
    if each.stale:
        why = "served, but its file has another" if each.source == "served" else "newer than the process"
        return f"{why}: restart {', '.join(each.stale)}"
    return "CA" if each.kind == "ca" else "served" if served else ""


def show_plan(plan: Plan, renewal: Renewal, steps: Iterable[str] | None, balancers: Iterable[str]) -> None:
    """Print what a renewal does, also to ``balancers``; with ``steps``, each step and each certificate."""
    console, verbose = out(), steps is not None
    named = {*renewal.away, *renewal.runtime_restarts, *(each.host for each in renewal.left)}
    warnings = shown(by_named_host((f"warning: {each}" for each in plan.warnings), named), verbose=verbose)
    if plan.empty:
        console.print("no certificate is renewed" if named else "no certificate is due: nothing to do")
    else:
        resumes = f", the rest of run {plan.resumes}" if plan.resumes else ""
        console.print(f"Plan: {plan.change} on cluster {plan.cluster}{resumes}", style="bold")
        for line in _certificates(renewal, verbose=verbose):
            paragraph(console, line)
    for line in warnings.splitlines():
        paragraph(console, line, "yellow")
    for line in [] if plan.empty else [*(steps or _phases(plan)), *_effects(plan, renewal, balancers, verbose=verbose)]:
        paragraph(console, line)


def _certificates(renewal: Renewal, *, verbose: bool) -> Iterator[str]:
    """Yield the certificates by their place and end; hosts that have the same share a line."""
    hosts = dict[tuple[str, str], list[str]]()
    for each in sorted(renewal.due, key=lambda each: (each.ends.date(), each.host != HERE)):
        what = {"loopback": "the API server's loopback certificate", "ca": f"the CA in {each.what}"}
        ends = f"{each.ends:%Y-%m-%d}  {each.new_ends.date() if each.new_ends else '-'}"
        hosts.setdefault((ends, what.get(each.kind, each.what)), []).append(each.host)
    yield f"Certificates ({len(renewal.due)}), present and new end:" if hosts else "Certificates: all are in place"
    rows = [(f"  {ends}", shown(host_list(names), verbose=verbose), what) for (ends, what), names in hosts.items()]
    yield from lines(rows if verbose else rows[:_ROWS])
    if rows[_ROWS:] and not verbose:
        yield f"  and {len(rows) - _ROWS} more lines; --verbose lists them"


def _phases(plan: Plan) -> Iterator[str]:
    hosts = dict[str, list[str]]()
    for spec in plan.steps:
        hosts.setdefault(spec.step, []).extend(spec.hosts)
    yield "Phases:"
    for number, step in enumerate(filter(plan.kind.words_for, hosts), 1):
        yield f"{number:3}. " + plan.kind.words_for(step).format(hosts=shown(host_list(hosts[step])))


def _effects(plan: Plan, renewal: Renewal, balancers: Iterable[str], *, verbose: bool) -> Iterator[str]:
    hosts = dict[tuple[str, ...], list[str]]()
    for name, services in renewal.restarts.items():
        hosts.setdefault(services, []).append(name)
    yield from ["Restarts:"] if hosts else []
    yield from (f"  {shown(host_list(names), verbose=verbose)}: {', '.join(each)}" for each, names in hosts.items())
    yield from (f"Load balancers: {line}" for line in balancers)
    yield f"Not changed: {plan.untouched}"
    yield "Rollback: " + (
        "none to expired certificates; after a failure, run the same command again"
        if plan.batches("replaces-expired")
        else "not automatic, use runs rollback; none once the run has ended"
    )


def renewal_data(renewal: Renewal, outcome: Outcome | None) -> dict[str, Any]:
    """Return what a run has renewed and what it has left, for programs."""
    done = {HERE, *outcome.succeeded} - outcome.later.keys() if outcome and outcome.succeeded else set()
    return {
        "renewed": [each.model_dump(mode="json", exclude={"reason"}) for each in renewal.due if each.host in done],
        "not_renewed": [each.model_dump(mode="json") for each in renewal.left],
        "away": renewal.away,
    }
