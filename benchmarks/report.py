"""The results of a part as Markdown tables and as bars, and their place in the page."""

from __future__ import annotations

from statistics import median
from typing import TYPE_CHECKING, NamedTuple

from benchmarks import chart, journals
from benchmarks.chart import Bar, Bars
from benchmarks.samples import ADOPTED, BASTION, DIRECT, FLOOR, KUBECTL, OWN, SCALER, SLOW
from scaler.errors import LabError

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from pathlib import Path

    from benchmarks.samples import Results, Rounds

_MISSING = "not measured"
# The writer reports no shorter gap.
_SHORTEST_GAP = 0.1


class Report(NamedTuple):
    """The rows of a table, of which the first is its header, and what the chart shows of it."""

    rows: Sequence[Sequence[str]]
    bars: Sequence[Bars] = ()
    more_tables: Sequence[Sequence[Sequence[str]]] = ()


def markdown(results: Results) -> str:
    """Return the conditions of the run, and its tables."""
    report = _REPORTS[results.part](results)
    loads = []
    for _, _, samples in results.series():
        loads += [sample.load for sample in samples]
    conditions = [
        *([f"Kubernetes {results.kubernetes}"] if results.kubernetes else ()),
        results.machine,
        _counted(results.count_rounds(), "round"),
        f"load average {min(loads):.1f} to {max(loads):.1f}",
    ]
    return "\n".join([f"{'; '.join(conditions)}.\n", *map(_table, (report.rows, *report.more_tables))])


def _table(rows: Sequence[Sequence[str]]) -> str:
    header, *body = rows
    return "".join(f"| {' | '.join(row)} |\n" for row in (header, ["---", *["---:"] * (len(header) - 1)], *body))


def publish(page: Path, results: Results) -> None:
    """Replace the figures of this part in ``page`` and in the chart beside it; those of other parts stay."""
    if reason := results.why_not_publishable():
        raise LabError(f"part {results.part} is not published: {reason}")
    text = _replace(page.read_text(encoding="utf-8"), results.part, markdown(results))
    if bars := [group for group in _REPORTS[results.part](results).bars if group.bars]:
        image = page.with_suffix(".svg")
        shown = chart.read(image.read_text(encoding="utf-8")) if image.exists() else {}
        shown[results.part] = bars
        image.write_text(chart.draw({part: shown[part] for part in _REPORTS if part in shown}), encoding="utf-8")
        text = _replace(text, "chart", f"![The medians of the tables below, as bars]({image.name})\n")
    page.write_text(text, encoding="utf-8")


def _replace(page: str, name: str, text: str) -> str:
    begin, end = f"<!-- {name} begin -->", f"<!-- {name} end -->"
    return f"{page[: page.index(begin)]}{begin}\n\n{text}\n{page[page.index(end) :]}"


def _workers(results: Results) -> Report:
    columns = []
    bars = []
    for count in _sizes(results):
        ssh = results.figure("ssh", count)
        scaler = results.figure("scaler", count)
        plain = results.figure("plain", count)
        before_join = results.figure("scaler", count, "before_join")
        workers = _counted(int(count), "worker")
        column = {
            "": workers,
            "raw ssh": _seconds(ssh),
            "`add-node`": _seconds(scaler),
            "`add-node` without the join": _seconds(before_join),
            "in `add-node`: containerd imports the images": _seconds(results.figure("scaler", count, "import")),
            "in `add-node`: the join": _seconds(results.figure("scaler", count, "join")),
            "`add-node` again, nothing to change": _seconds(results.figure("again", count)),
            "plain playbook": _seconds(plain),
            "plain playbook without the join": _seconds(results.figure("plain", count, "before_join")),
            "sent by raw ssh": _megabytes(results.figure("ssh", count, "bytes")),
            "sent by `add-node`": _megabytes(results.figure("scaler", count, "bytes")),
            "**`add-node` ÷ plain playbook**": _ratio(scaler, plain),
            "**`add-node` without the join ÷ raw ssh**": _ratio(before_join, ssh),
        }
        columns.append(column)
        times = {"plain playbook": plain, SCALER: scaler, "raw ssh, files only": ssh}
        bars.append(_bars(f"Add {workers}", times, main=SCALER))
    rows = []
    for title in columns[0]:
        cells = [column[title] for column in columns]
        rows.append([title, *cells])
    return Report(rows, bars)


def _large(results: Results) -> Report:
    counts = _sizes(results)
    few = counts[0]
    many = counts[-1]
    sizes = [f"{few} Nodes", f"{many} Nodes"]

    def times(title: str, case: str) -> list[str]:
        return _compare(title, _seconds, results.figure(case, few), results.figure(case, many))

    def of_all_runs(count: str, name: str) -> list[float]:
        values = []
        for case in results.samples:
            values += results.values(case, count, name)
        return values

    def complete(count: str) -> str:
        runs = of_all_runs(count, "complete")
        return f"{sum(runs):.0f} of {len(runs)}"

    def packets(count: str) -> str:
        return f"{sum(of_all_runs(count, 'packets')):,.0f}"

    rows = [
        ["", *sizes, "ratio"],
        times("`add-node`", "add-node"),
        times("`status`", "status"),
        times("`status`, first after an edit of the inventory", "first status"),
        ["runs of `status` that were complete", complete(few), complete(many), ""],
        ["packets from scaler to the other hosts, in all runs", packets(few), packets(many), ""],
    ]
    steps = [["steps of `add-node`", *sizes, "difference"]]
    for step in _step_names(results, "add-node"):
        small = _step_seconds(results, "add-node", few, step)
        large = _step_seconds(results, "add-node", many, step)
        difference = {number: large[number] - small[number] for number in large.keys() & small.keys()}
        steps.append([f"`{step}`", *map(_seconds, (small, large, difference))])
    bars = []
    for case in ("add-node", "status"):
        by_size = {f"{count} Nodes": results.figure(case, count) for count in counts}
        bars.append(_bars(f"{case} in a large cluster", by_size, main=sizes[-1]))
    return Report(rows, bars, [steps])


def _rolling(results: Results) -> Report:
    counts = _sizes(results)
    few = counts[0]
    many = counts[-1]
    figures = [
        ("processor time", "", _seconds),
        ("bytes", "bytes", _megabytes),
        ("bytes for the shared journal", "journal_bytes", _megabytes),
    ]
    rows = [["", f"{few} workers", f"{many} workers", "ratio"]]
    for command in results.samples:
        for title, name, show in figures:
            small = results.figure(command, few, name)
            rows.append(_compare(f"`{command}`: {title}", show, small, results.figure(command, many, name)))
    return Report(rows)


def _shrink(results: Results) -> Report:
    few, many = _sizes(results)
    rows = [["", f"{few} workers", f"{many} workers", "ratio"]]
    for title, name, show in (("processor time", "", _seconds), ("bytes", "bytes", _megabytes)):
        small, large = (results.figure("scale", size, name) for size in (few, many))
        rows.append(_compare(f"`scale --plan`: {title}", show, small, large))
    ratios = [_ratio(results.figure("scale", size), results.figure("scale", size, FLOOR)) for size in (few, many)]
    rows.append(["processor time ÷ parsing the objects' JSON", *ratios, ""])
    return Report(rows)


def _drain(results: Results) -> Report:
    rows = [["", "`kubectl drain`, then wait", SCALER, "ratio"]]
    for count in results.samples:

        def both(name: str, case: str = count) -> list[Rounds]:
            return [results.figure(case, variant, name) for variant in (KUBECTL, SCALER)]

        rows += [
            _compare(f"**{_counted(int(count), 'Deployment')}**: empty the node", _seconds, *both("emptying")),
            ["the whole `remove-node`", "", _seconds(results.figure(count, SCALER)), ""],
            ["requests", *map(_count, both("requests")), ""],
            ["failed requests", *map(_count, both("failed")), ""],
            ["longest gap", *map(_gap, both("gap")), ""],
        ]
    return Report(rows)


def _masters(results: Results) -> Report:
    def both(case: str, name: str = "") -> dict[str, Rounds]:
        return {variant: results.figure(case, variant, name) for variant in (FLOOR, SCALER)}

    added = both("add-master")
    two_members = both("add-master", "two_members")
    removed = both("remove-master")
    rows = [
        ["", FLOOR, SCALER, "ratio"],
        _compare("**`add-master m2 m3`**", _seconds, *added.values()),
        _compare("time with two voting members", _seconds, *two_members.values()),
        *_writes(results, "add-master", FLOOR, SCALER),
        _compare("**`remove-master m1`**", _seconds, *removed.values()),
        *_writes(results, "remove-master", FLOOR, SCALER),
    ]
    slow_link = [
        ["", "no limit, as above", "slow link", "ratio"],
        _compare("`add-master m2 m3`", _seconds, added[SCALER], results.figure("add-master", SLOW)),
    ]
    bars = [
        _bars("From one master to three", added, main=SCALER),
        _bars("Time with two voting members of etcd", two_members, main=SCALER),
        _bars("Remove a master", removed, main=SCALER),
    ]
    return Report(rows, bars, [slow_link])


def _adopted(results: Results) -> Report:
    def row(title: str, name: str = "") -> list[str]:
        return _compare(title, _seconds, *(results.figure("add-master", variant, name) for variant in (OWN, ADOPTED)))

    planning = [_step_seconds(results, "add-master", variant, journals.PLANNING) for variant in (OWN, ADOPTED)]
    rows = [
        ["", "cluster built by scaler", "adopted cluster", "ratio"],
        row("**`add-master`, from one to three**"),
        _compare("planning", _seconds, *planning),
        row("time with two voting members", "two_members"),
        *_writes(results, "add-master", OWN, ADOPTED),
    ]
    return Report(rows)


def _writes(results: Results, case: str, *variants: str) -> list[list[str]]:
    """Return the rows with the figures of the writing client."""
    cells = [
        ("writes", "written", _count),
        ("lost", "lost", _count),
        ("not answered within 1 s", "failures", _count),
        ("failed first tries", "retried", _count),
        ("longest gap", "gap", _gap),
    ]
    rows = []
    for title, name, show in cells:
        figures = [show(results.figure(case, variant, name)) for variant in variants]
        rows.append([title, *figures, ""])
    return rows


def _network(results: Results) -> Report:
    def by_link(title: str, case: str) -> list[str]:
        return _compare(title, _seconds, results.figure(case, DIRECT), results.figure(case, SLOW))

    def by_cluster(title: str, variant: str) -> list[str]:
        return _compare(title, _seconds, results.figure("own", variant), results.figure("adopted", variant))

    def traffic(step: str, name: str) -> Rounds:
        return results.by_round("4 workers", SLOW, lambda sample: sample.traffic.get(step, {}).get(name, 0))

    times = [
        ["", "no limit", "slow link", "ratio"],
        by_link("add the first 4 workers", "4 workers"),
        by_link("add 4 workers beside a running one", "4 more workers"),
        by_link("`status`", "status"),
    ]
    one_worker = results.figure("8 workers", SLOW, "one_worker")
    sent = [
        ["", "files of one worker", "sent over the link", "ratio"],
        _compare("add the first 8 workers", _megabytes, one_worker, results.figure("8 workers", SLOW, "sent")),
    ]
    clusters = [
        ["add a second worker", "cluster built by scaler", "adopted cluster", "ratio"],
        by_cluster("no limit", DIRECT),
        by_cluster("slow link", SLOW),
    ]
    steps = [["steps for the first 4 workers", "no limit", "slow link", "sent", "received", "round trips"]]
    for step in _step_names(results, "4 workers"):
        seconds = [_seconds(_step_seconds(results, "4 workers", variant, step)) for variant in (DIRECT, SLOW)]
        megabytes = [_megabytes(traffic(step, direction)) for direction in ("sent", "received")]
        steps.append([f"`{step}`", *seconds, *megabytes, _count(traffic(step, "round_trips"))])
    return Report(times, more_tables=[sent, clusters, steps])


def _bastion(results: Results) -> Report:
    rows = [["", "direct", "through a bastion", "ratio"]]
    for command in results.samples:
        direct = results.figure(command, DIRECT)
        rows.append(_compare(f"`{command}`", _seconds, direct, results.figure(command, BASTION)))
    return Report(rows)


def _database(results: Results) -> Report:
    sizes = _sizes(results)

    def row(title: str, show: Callable[[Rounds], str], command: str, name: str = "") -> list[str]:
        figures = [results.figure(command, size, name) for size in sizes]
        return _compare(title, show, *figures) if len(sizes) > 1 else [title, show(*figures)]

    header = [f"with {size} MB of data" for size in sizes]
    if len(sizes) > 1:
        header.append("ratio")
    times = [["", *header], row("database", _megabytes, "snapshot", "database")]
    memory = [["peak memory", *header]]
    for command in results.samples:
        times.append(row(f"`{command}`", _seconds, command))
        memory.append(row(f"`{command}`", _megabytes, command, "memory"))
    return Report(times, more_tables=[memory])


def _floors(results: Results) -> Report:
    cases = [
        ("`kubectl`", _milliseconds, "kubectl"),
        ("`job next`", _milliseconds, "job next"),
        ("`snapshot`", _seconds, "snapshot"),
        ("`restore`, until the data is staged", _seconds, "restore"),
    ]
    times = [["", FLOOR, SCALER, "ratio"]]
    processor = [["processor time, also of etcd and sshd", FLOOR, SCALER, "ratio"]]
    for title, show, case in cases:
        for table, name in ((times, ""), (processor, "processor")):
            table.append(_compare(title, show, results.figure(case, FLOOR, name), results.figure(case, SCALER, name)))
    times.append(["database", "", _megabytes(results.figure("snapshot", SCALER, "database")), ""])
    return Report(times, more_tables=[processor])


def _start(results: Results) -> Report:
    row = _compare("start", _milliseconds, results.figure("python", ""), results.figure("help", ""))
    return Report([["", "`python -c pass`", "`scaler --help`", "ratio"], row])


_REPORTS = {
    "workers": _workers,
    "large": _large,
    "drain": _drain,
    "rolling": _rolling,
    "shrink": _shrink,
    "masters": _masters,
    "adopted": _adopted,
    "network": _network,
    "bastion": _bastion,
    "database": _database,
    "floors": _floors,
    "start": _start,
}


def _bars(title: str, times: Mapping[str, Rounds], *, main: str) -> Bars:
    """Return a bar for each of ``times`` that was measured."""
    bars = []
    for label, rounds in times.items():
        if rounds:
            bars.append(Bar(label, median(rounds.values()), label == main, _seconds(rounds)))
    return Bars(title, bars)


def _step_names(results: Results, case: str) -> list[str]:
    """Return the steps that any sample of ``case`` has, in the order of the run."""
    steps: dict[str, float] = {}
    for samples in results.variants(case).values():
        for sample in samples:
            steps |= sample.steps
    return sorted(steps, key=lambda step: step != journals.PLANNING)


def _step_seconds(results: Results, case: str, variant: str, step: str) -> Rounds:
    return results.by_round(case, variant, lambda sample: sample.steps.get(step, 0))


def _sizes(results: Results) -> list[str]:
    return sorted({variant for _, variant, _ in results.series()}, key=int)


def _counted(count: int, noun: str) -> str:
    return f"{count} {noun}{'s' * (count != 1)}"


def _compare(title: str, show: Callable[[Rounds], str], base: Rounds, other: Rounds) -> list[str]:
    """Return a row with both figures, and the ratio of the second to the first."""
    return [title, show(base), show(other), _ratio(other, base)]


def _ratio(rounds: Rounds, base: Rounds) -> str:
    """Divide within each round, so that the ratio has a range of its own."""
    ratios = {number: value / base[number] for number, value in rounds.items() if base.get(number)}
    return _median_and_range(ratios, "**{}**", digits=2) if ratios else ""


def _seconds(rounds: Rounds) -> str:
    return _median_and_range(rounds, "{} s", digits=1)


def _milliseconds(rounds: Rounds) -> str:
    return _median_and_range(rounds, "{} ms", digits=0, unit=1e-3)


def _megabytes(rounds: Rounds) -> str:
    return _median_and_range(rounds, "{} MB", digits=1, unit=1e6)


def _count(rounds: Rounds) -> str:
    return _median_and_range(rounds, "{}", digits=0)


def _gap(rounds: Rounds) -> str:
    gaps = {number: max(gap, _SHORTEST_GAP) for number, gap in rounds.items()}
    return _median_and_range(gaps, "{} s", digits=2)


def _median_and_range(rounds: Rounds, template: str, *, digits: int, unit: float = 1) -> str:
    """Return the median in ``template``, followed by the lowest and the highest value."""
    if not rounds:
        return _MISSING

    def show(value: float) -> str:
        return f"{value / unit:z,.{digits}f}"

    values = rounds.values()
    return f"{template.format(show(median(values)))} ({show(min(values))} to {show(max(values))})"
