"""Samples become the tables and the chart of the page."""

from __future__ import annotations

import shutil
import xml.etree.ElementTree as ET
from typing import TYPE_CHECKING, Any

import pytest

from benchmarks import __main__ as benchmark
from benchmarks import chart, large, report
from benchmarks.samples import DIRECT, FLOOR, SCALER, SLOW, Recorder, Results, Sample

if TYPE_CHECKING:
    from pathlib import Path


def runs(*seconds: float, first_round: int = 1, **figures: float) -> list[Sample]:
    rounds = enumerate(seconds, first_round)
    return [Sample(seconds=value, load=value / 100, round=number, figures=figures) for number, value in rounds]


def thrice(seconds: float, **figures: Any) -> list[Sample]:
    return runs(seconds, seconds, seconds, **figures)


def results(part: str, samples: dict[str, dict[str, list[Sample]]]) -> Results:
    return Results(part=part, machine="2 cores", kubernetes="1.37.3", finished=True, samples=samples)


def medians(measured: Results) -> list[list[str]]:
    def without_ranges(row: list[str]) -> list[str]:
        return [cell.partition(" (")[0] for cell in row]

    return [without_ranges(row) for row in rows(measured)]


def rows(measured: Results) -> list[list[str]]:
    lines = [line for line in report.markdown(measured).splitlines() if line.startswith("|")]
    return [[cell.strip().replace("*", "").replace("`", "") for cell in line.split("|")[1:-1]] for line in lines]


WORKERS = results(
    "workers",
    {
        "ssh": {"4": thrice(8, bytes=2e8), "1": thrice(4, bytes=5e7)},
        "scaler": {"1": runs(20, 90, 10, before_join=10, bytes=5e7), "4": thrice(30, before_join=12, bytes=2e8)},
        "plain": {"1": runs(80, 100, 20, before_join=40), "4": thrice(200, before_join=90)},
    },
)
WRITES: dict[str, Any] = {"written": 5000, "lost": 0, "failures": 0, "retried": 2}
MASTERS = results(
    "masters",
    {
        "add-master": {
            FLOOR: thrice(30, two_members=6, gap=0, **WRITES),
            SCALER: [
                *runs(100, 120, two_members=30, gap=0.2, **WRITES),
                *runs(140, first_round=3, two_members=30, gap=0.9, **WRITES | {"lost": 1}),
            ],
        },
        "remove-master": {SCALER: thrice(90, gap=0, **WRITES)},
    },
)


@pytest.fixture
def page(tmp_path: Path) -> Path:
    copy = tmp_path / "benchmarks.md"
    shutil.copy(benchmark.PAGE, copy)
    return copy


def test_the_database_has_ratios_of_sizes_and_times_and_the_highest_memory() -> None:
    small = thrice(10, database=250e6, memory=80e6)
    large_ones = [*runs(40, 50, database=2e9, memory=90e6), *runs(60, first_round=3, database=2e9, memory=400e6)]
    measured = results("database", {"snapshot": {"2000": large_ones, "250": small}})
    assert ["database", "250.0 MB", "2,000.0 MB", "8.00"] in medians(measured)
    assert ["snapshot", "10.0 s", "50.0 s", "5.00"] in medians(measured)
    assert rows(measured)[-1][:3] == ["snapshot", "80.0 MB (80.0 to 80.0)", "90.0 MB (90.0 to 400.0)"]
    assert ["snapshot", "50.0 s"] in medians(results("database", {"snapshot": {"2000": large_ones}}))


def test_figures_and_ratios_are_medians_of_the_rounds_with_their_range() -> None:
    assert rows(WORKERS)[0] == ["", "1 worker", "4 workers"]
    assert ["add-node", "20.0 s (10.0 to 90.0)", "30.0 s (30.0 to 30.0)"] in rows(WORKERS)
    assert ["add-node ÷ plain playbook", "0.50 (0.25 to 0.90)", "0.15 (0.15 to 0.15)"] in rows(WORKERS)
    assert ["add-node without the join ÷ raw ssh", "2.50", "1.50"] in medians(WORKERS)


def test_a_round_with_several_samples_counts_once() -> None:
    samples = [*runs(1, 2, 3), *runs(1), *runs(50)]
    assert rows(results("bastion", {"status": {DIRECT: samples}}))[-1][1] == "2.0 s (1.0 to 3.0)"


def test_the_large_cluster_shows_how_much_each_step_grows() -> None:
    few = Sample(seconds=9, load=1, steps={"join_verified": 3, "planning": 2})
    many = Sample(seconds=20, load=1, steps={"join_verified": 9, "planning": 4})
    table = medians(results("large", {"add-node": {"5": [few], "5000": [many]}}))
    assert table[-2:] == [["planning", "2.0 s", "4.0 s", "2.0 s"], ["join_verified", "3.0 s", "9.0 s", "6.0 s"]]


def test_the_time_of_containerd_and_kubernetes_is_shown() -> None:
    measured = results("workers", {"scaler": {"4": thrice(30, **{"import": 4, "join": 9})}})
    assert ["in add-node: containerd imports the images", "4.0 s"] in medians(measured)
    assert ["in add-node: the join", "9.0 s"] in medians(measured)


def test_the_figures_come_with_their_conditions() -> None:
    assert report.markdown(WORKERS).startswith("Kubernetes 1.37.3; 2 cores; 3 rounds; load average 0.0 to 2.0.")


def test_no_median_hides_a_lost_write_or_a_long_gap() -> None:
    assert ["lost", "0 (0 to 0)", "0 (0 to 1)", ""] in rows(MASTERS)
    assert ["longest gap", "0.10 s (0.10 to 0.10)", "0.20 s (0.20 to 0.90)", ""] in rows(MASTERS)
    assert ["time with two voting members", "6.0 s", "30.0 s", "5.00"] in medians(MASTERS)


def test_the_slow_link_is_compared_with_no_limit_also_for_each_step() -> None:
    traffic = {"worker_installed": {"sent": 92e6, "received": 1e6, "round_trips": 40}}
    slow = Sample(seconds=45, load=1, steps={"worker_installed": 25}, traffic=traffic)
    direct = Sample(seconds=30, load=1, steps={"worker_installed": 12})
    eight = thrice(70, sent=99e6, one_worker=90e6)
    table = medians(results("network", {"4 workers": {SLOW: [slow], DIRECT: [direct]}, "8 workers": {SLOW: eight}}))
    assert ["add the first 8 workers", "90.0 MB", "99.0 MB", "1.10"] in table
    assert ["add the first 4 workers", "30.0 s", "45.0 s", "1.50"] in table
    assert ["worker_installed", "12.0 s", "25.0 s", "92.0 MB", "1.0 MB", "40"] in table


def test_what_was_not_measured_has_no_ratio() -> None:
    assert ["remove-master m1", "not measured", "90.0 s", ""] in medians(MASTERS)


def test_a_status_that_gave_up_is_counted() -> None:
    status = {"5000": [*runs(6, complete=True), *runs(3, complete=False)], "5": thrice(3, complete=True)}
    table = medians(results("large", {"status": status}))
    assert ["status", "3.0 s", "4.5 s", "1.50"] in table
    assert ["runs of status that were complete", "3 of 3", "1 of 2", ""] in table


@pytest.mark.parametrize(
    ("ready", "unknown", "complete"),
    [
        ([True, True], [], True),
        ([True], [], False),
        ([True, False], [], False),
        ([True, True], [{"what": "certificates of n1"}], False),
        ([True, True], [{"what": "certificates of other-0001"}], True),
    ],
)
def test_a_status_is_complete_with_all_nodes_ready_and_nothing_unknown(
    ready: list[bool], unknown: list[object], *, complete: bool
) -> None:
    assert large.is_complete({"nodes": [{"ready": each} for each in ready], "unknown": unknown}, 2) is complete


def test_a_part_replaces_only_its_own_figures(page: Path) -> None:
    faster = results("workers", {"scaler": {"1": thrice(7)}})
    for each in (MASTERS, WORKERS, faster, results("start", {"help": {"": thrice(0.2)}, "python": {"": thrice(0.02)}})):
        report.publish(page, each)
    text = page.read_text()
    assert [report.markdown(each) in text for each in (MASTERS, WORKERS, faster)] == [True, False, True]
    assert "| 20 ms (20 to 20) | 200 ms (200 to 200) | **10.00** (10.00 to 10.00) |" in text
    assert text.count("(benchmarks.svg)") == 1
    shown = chart.read(page.with_suffix(".svg").read_text())
    seconds = [[bar.seconds for bar in group.bars] for groups in shown.values() for group in groups]
    assert seconds == [[7], [30, 120], [6, 30], [90]]


def test_rolling_changes_have_their_place_on_the_page(page: Path) -> None:
    measured = results("rolling", {"reboot": {"500": thrice(22, bytes=9e7), "50": thrice(2, bytes=1e7)}})
    report.publish(page, measured)
    assert report.markdown(measured) in page.read_text()
    assert ["reboot: processor time", "2.0 s", "22.0 s", "11.00"] in medians(measured)
    assert ["reboot: bytes", "10.0 MB", "90.0 MB", "9.00"] in medians(measured)


def test_bars_are_as_long_as_their_seconds() -> None:
    bars = chart.Bars("a < b & c", [chart.Bar("slow", 100, main=False), chart.Bar("fast", 20, main=True)])
    svg = chart.draw({"workers": [bars]})
    _, slow, fast = (int(each.attrib["width"]) for each in ET.fromstring(svg).findall("{*}rect"))  # noqa: S314
    assert slow == 5 * fast
    assert chart.read(svg) == {"workers": [bars]}


def test_variants_take_turns_at_being_first_and_each_sample_is_saved_at_once(tmp_path: Path) -> None:
    recorder = Recorder("large", tmp_path)
    order = []
    for variant in recorder.turns(3, (5, 5000)):
        order.append(variant)
        recorder.add("status", variant, *runs(1))
        assert Results.model_validate_json(recorder.path.read_bytes()) == recorder.results
    assert (order, recorder.results.count_rounds()) == ([5, 5000, 5000, 5, 5, 5000], 3)


@pytest.mark.parametrize(
    "argv",
    [["worker"], ["--rounds", "0"], ["--workers", "0"], ["--nodes", "5"], ["--plain", "3"], ["--megabytes", "9"]],
)
def test_wrong_options_are_refused(argv: list[str]) -> None:
    with pytest.raises(SystemExit) as raised:
        benchmark.parse(argv)
    assert raised.value.code == 2
