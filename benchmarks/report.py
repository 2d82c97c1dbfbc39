"""The results of a part as Markdown tables and as bars, and their place in the page."""

from __future__ import annotations

from statistics import median
from typing import TYPE_CHECKING, NamedTuple

from benchmarks import chart
from benchmarks.chart import Bar, Bars
from benchmarks.samples import BASTION, DIRECT, FLOOR, SCALER, SLOW

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence
    from pathlib import Path

    from benchmarks.samples import Results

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
    loads = [sample.load for case in results.samples.values() for samples in case.values() for sample in samples]
    conditions = [
        *([f"Kubernetes {results.kubernetes}"] if results.kubernetes else ()),
        results.machine,
        _counted(results.rounds, "round"),
        f"load average {min(loads):.1f} to {max(loads):.1f}",
    ]
    return "\n".join([f"{'; '.join(conditions)}.\n", *map(_table, (report.rows, *report.more_tables))])


def _table(rows: Sequence[Sequence[str]]) -> str:
    header, *body = rows
    return "".join(f"| {' | '.join(row)} |\n" for row in (header, ["---", *["---:"] * (len(header) - 1)], *body))


def publish(page: Path, results: Results) -> None:
    """Replace the figures of this part in ``page`` and in the chart beside it; those of other parts stay."""
    text = _replace(page.read_text(encoding="utf-8"), results.part, markdown(results))
    if bars := _REPORTS[results.part](results).bars:
        image = page.with_suffix(".svg")
        shown = chart.read(image.read_text(encoding="utf-8")) if image.exists() else {}
        shown[results.part] = list(bars)
        image.write_text(chart.draw({part: shown[part] for part in _REPORTS if part in shown}), encoding="utf-8")
        text = _replace(text, "chart", f"![The medians of the tables below, as bars]({image.name})\n")
    page.write_text(text, encoding="utf-8")


def _replace(page: str, name: str, text: str) -> str:
    begin, end = f"<!-- {name} begin -->", f"<!-- {name} end -->"
    return f"{page[: page.index(begin)]}{begin}\n\n{text}\n{page[page.index(end) :]}"


def _workers(results: Results) -> Report:
    def column(count: str) -> dict[str, str]:
        ssh, scaler, plain, again = (results.median(case, count) for case in ("ssh", "scaler", "plain", "again"))
        before_join, sent = (results.median("scaler", count, figure) for figure in ("before_join", "bytes"))
        imported, join = (results.median("scaler", count, figure) for figure in ("import", "join"))
        return {
            "": _counted(int(count), "worker"),
            "raw ssh": _seconds(ssh),
            "`add-node`": _seconds(scaler),
            "`add-node` without the join": _seconds(before_join),
            "in `add-node`: containerd imports the images": _seconds(imported),
            "in `add-node`: the join": _seconds(join),
            "`add-node` again, nothing to change": _seconds(again),
            "plain playbook": _seconds(plain),
            "plain playbook without the join": _seconds(results.median("plain", count, "before_join")),
            "sent by raw ssh": _megabytes(results.median("ssh", count, "bytes")),
            "sent by `add-node`": _megabytes(sent),
            "**`add-node` ÷ plain playbook**": _ratio(scaler, plain),
            "**`add-node` without the join ÷ raw ssh**": _ratio(before_join, ssh),
        }

    counts = _sizes(results)
    columns = [column(count) for count in counts]
    labels = {"plain": "plain playbook", "scaler": "scaler", "ssh": "raw ssh, files only"}
    return Report(
        [[title, *(each[title] for each in columns)] for title in columns[0]],
        _groups(
            (f"Add {_counted(int(n), 'worker')}", [(labels[c], results.median(c, n), c == "scaler") for c in labels])
            for n in counts
        ),
    )


def _large(results: Results) -> Report:
    counts = _sizes(results)
    few, many = counts[0], counts[-1]

    def times(title: str, case: str) -> list[str]:
        small, large = results.median(case, few), results.median(case, many)
        return [title, _seconds(small), _seconds(large), _ratio(large, small)]

    def complete(count: str) -> str:
        runs = [value for case in results.samples for value in results.values(case, count, "complete")]
        return f"{sum(runs):.0f} of {len(runs)}"

    def packets(count: str) -> str:
        return _total([value for case in results.samples for value in results.values(case, count, "packets")])

    return Report(
        [
            ["", f"{few} Nodes", f"{many} Nodes", "ratio"],
            times("`add-node`", "add-node"),
            times("`status`", "status"),
            times("`status`, first after an edit of the inventory", "first status"),
            ["runs of `status` that were complete", complete(few), complete(many), ""],
            ["packets from scaler to the other hosts", packets(few), packets(many), ""],
        ],
        _groups(
            (f"{case} in a large cluster", [(f"{n} Nodes", results.median(case, n), n == many) for n in counts])
            for case in ("add-node", "status")
        ),
    )


def _masters(results: Results) -> Report:
    variants = (FLOOR, SCALER)

    def times(title: str, case: str, figure: str = "") -> list[str]:
        floor, scaler = (results.median(case, variant, figure) for variant in variants)
        return [title, _seconds(floor), _seconds(scaler), _ratio(scaler, floor)]

    def writes(case: str) -> list[list[str]]:
        cells: list[tuple[str, str, Callable[[list[float]], str]]] = [
            ("writes", "written", _total),
            ("lost", "lost", _total),
            ("not answered within 1 s", "failures", _total),
            ("failed first tries", "retried", _total),
            ("longest gap", "gap", _longest_gap),
        ]
        return [
            [title, *(show(results.values(case, variant, figure)) for variant in variants), ""]
            for title, figure, show in cells
        ]

    charted = {
        "From one master to three": ("add-master", ""),
        "Time with two voting members of etcd": ("add-master", "two_members"),
        "Remove a master": ("remove-master", ""),
    }
    return Report(
        [
            ["", *variants, "ratio"],
            times("**`add-master m2 m3`**", "add-master"),
            times("time with two voting members", "add-master", "two_members"),
            *writes("add-master"),
            times("**`remove-master m1`**", "remove-master"),
            *writes("remove-master"),
        ],
        _groups(
            (title, [(v, results.median(case, v, figure), v == SCALER) for v in variants])
            for title, (case, figure) in charted.items()
        ),
    )


def _network(results: Results) -> Report:
    def times(title: str, case: str, variant: str, base_case: str, base_variant: str) -> list[str]:
        value, base = results.median(case, variant), results.median(base_case, base_variant)
        return [title, _seconds(value), _seconds(base), _ratio(value, base)]

    sent, one = (results.median("8 workers", SLOW, figure) for figure in ("sent", "one_worker"))
    return Report(
        [
            ["A ÷ B", "A", "B", "ratio"],
            ["bytes sent for 8 workers ÷ the files of one", _megabytes(sent), _megabytes(one), _ratio(sent, one)],
            times("4 workers beside one: slow link ÷ no limit", "4 more workers", SLOW, "4 more workers", DIRECT),
            times("the first 4 workers: slow link ÷ no limit", "4 workers", SLOW, "4 workers", DIRECT),
            times("`status`: slow link ÷ no limit", "status", SLOW, "status", DIRECT),
            times("`add-master m2 m3`: slow link ÷ no limit", "add-master", SLOW, "add-master", DIRECT),
            times("a second worker, no limit: adopted ÷ own cluster", "adopted", DIRECT, "own", DIRECT),
            times("a second worker, slow link: adopted ÷ own cluster", "adopted", SLOW, "own", SLOW),
        ],
        more_tables=[_steps(results, "4 workers")],
    )


def _steps(results: Results, case: str) -> list[list[str]]:
    """Return the time and the traffic of each step."""
    slow, direct = (results.variants(case).get(variant, []) for variant in (SLOW, DIRECT))

    def row(step: str) -> list[str]:
        times = [median(each.steps[step] for each in samples) if samples else None for samples in (direct, slow)]
        sent, received, trips = (
            median(s.traffic[step][name] for s in slow) for name in ("sent", "received", "round_trips")
        )
        return [f"`{step}`", *map(_seconds, times), _megabytes(sent), _megabytes(received), f"{trips:.0f}"]

    header = [f"steps for the first {case}", "no limit", "slow link", "sent", "received", "round trips"]
    return [header, *map(row, slow[0].traffic if slow else ())]


def _bastion(results: Results) -> Report:
    rows = [["", "direct", "through a bastion", "ratio"]]
    for command in results.samples:
        direct = results.median(command, DIRECT)
        tunnelled = results.median(command, BASTION)
        rows.append([f"`{command}`", _seconds(direct), _seconds(tunnelled), _ratio(tunnelled, direct)])
    return Report(rows)


def _database(results: Results) -> Report:
    sizes = _sizes(results)
    smallest, largest = sizes[0], sizes[-1]
    small = results.median("snapshot", smallest, "database")
    large = results.median("snapshot", largest, "database")
    times = [["", "small", "large", "ratio"], ["database", _megabytes(small), _megabytes(large), _ratio(large, small)]]
    memory = [["peak memory", "small", "large"]]
    for command in results.samples:
        small, large = results.median(command, smallest), results.median(command, largest)
        times.append([f"`{command}`", _seconds(small), _seconds(large), _ratio(large, small)])
        peaks = [max(results.values(command, size, "memory"), default=None) for size in (smallest, largest)]
        memory.append([f"`{command}`", *map(_megabytes, peaks)])
    return Report(times, more_tables=[memory])


def _start(results: Results) -> Report:
    python, scaler = results.median("python", ""), results.median("help", "")
    times = [_MISSING if each is None else f"{each * 1000:.0f} ms" for each in (python, scaler)]
    return Report([["", "`python -c pass`", "`scaler --help`", "ratio"], ["start", *times, _ratio(scaler, python)]])


_REPORTS = {
    "workers": _workers,
    "large": _large,
    "masters": _masters,
    "network": _network,
    "bastion": _bastion,
    "database": _database,
    "start": _start,
}


def _groups(groups: Iterable[tuple[str, list[tuple[str, float | None, bool]]]]) -> list[Bars]:
    """Return the groups of bars without what was not measured."""
    measured = (
        Bars(title, [Bar(label, seconds, main) for label, seconds, main in bars if seconds is not None])
        for title, bars in groups
    )
    return [group for group in measured if group.bars]


def _sizes(results: Results) -> list[str]:
    return sorted({variant for case in results.samples.values() for variant in case}, key=int)


def _counted(count: int, noun: str) -> str:
    return f"{count} {noun}{'s' * (count != 1)}"


def _seconds(value: float | None) -> str:
    return _MISSING if value is None else f"{value:.1f} s"


def _megabytes(value: float | None) -> str:
    return _MISSING if value is None else f"{value / 1e6:.1f} MB"


def _ratio(value: float | None, base: float | None) -> str:
    return f"**{value / base:.2f}**" if value is not None and base else ""


def _total(values: list[float]) -> str:
    return f"{sum(values):,.0f}" if values else _MISSING


def _longest_gap(values: list[float]) -> str:
    if not values:
        return _MISSING
    return f"{max(values):.2f} s" if max(values) else f"at most {_SHORTEST_GAP} s"
