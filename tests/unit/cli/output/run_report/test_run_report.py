"""The HTML report of a run: of journals that runs on the fakes and released versions wrote, and in a browser."""

from __future__ import annotations

import getpass
import json
import os
import shutil
import socket
import stat
from datetime import UTC, datetime, timedelta
from html.parser import HTMLParser
from typing import TYPE_CHECKING, Any, cast
from xml.etree.ElementTree import Element, TreeBuilder

import pytest
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.cli.output import run_report
from scaler.cli.output.run_report import membership, timeline
from scaler.clients.local.process import run as run_program
from scaler.clients.local.scaler_process import JOB_VARIABLE, CommandResult, Commands, envelope
from scaler.engine import history
from scaler.engine.host_context import StepContext
from scaler.jobs import service
from scaler.jobs.model import Jobs
from scaler.model.findings import Finding
from scaler.model.plans.pods import Fate
from tests.messages import naming
from tests.released.shape import RELEASES
from tests.unit.cli.commands import invoke_cli
from tests.unit.cli.runs import envelope_of, killed, live

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scaler.engine.run_summary import Run
    from scaler.jobs.history import JobRecord
    from tests.fakes.session import FakeSession

__all__ = ["live"]

BEGIN = datetime(2026, 3, 1, 2, tzinfo=UTC)
RELEASED = sorted(RELEASES.glob("*/state/*/runs/*.jsonl"))
HOSTILE = (
    "<script>document.title='attacked'</script>",
    '"><img src=x onerror="document.title=\'attacked\'">',
    "</title></style></pre><meta http-equiv=refresh content='0;url=elsewhere.html'>",
    "' onmouseover='x' {{ 7 * 7 }} &lt; <!--",
    "<a href=elsewhere.html>" + "W" * 300,
)
ACTIVE = {"script", "img", "a", "link", "iframe", "form", "object"}


class Page(HTMLParser):
    """A page as a tree."""

    def __init__(self, html: str) -> None:
        super().__init__()
        self._tree = TreeBuilder()
        self.feed(html)
        self.root = self._tree.close()

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self._tree.start(tag, {name: value or "" for name, value in attrs})
        if tag in {"meta", "img"}:
            self._tree.end(tag)

    def handle_endtag(self, tag: str) -> None:
        self._tree.end(tag)

    def handle_data(self, data: str) -> None:
        self._tree.data(data)

    def part(self, name: str) -> Element:
        (found,) = self.root.iterfind(f".//*[@id='{name}']")
        return found

    def text(self, name: str) -> str:
        return " ".join(" ".join(self.part(name).itertext()).split())

    @property
    def commands(self) -> list[str]:
        return ["".join(code.itertext()) for code in self.part("next").iter("code")]

    @property
    def lanes(self) -> list[str]:
        return [lane.attrib["data-state"] for lane in self.part("timeline").iterfind("details")]

    @property
    def rows(self) -> dict[str, list[str]]:
        cells = ([cell.text or "" for cell in row] for row in self.part("membership").iterfind("table/tbody/tr"))
        return {subject: states for subject, *states in cells}


def report(run: str, directory: Path) -> Page:
    assert envelope_of("runs", "show", run, "--html", str(directory / "run.html"))["ok"]
    return Page((directory / "run.html").read_text())


def rendered(run: Run) -> str:
    return run_report.render("prod", run, history.History([run]), BEGIN)


def journal(directory: Path, plan: dict[str, Any], *events: tuple[str, str, Sequence[str], str]) -> Run:
    """Write a journal with an event each second; the last one has a status in place of a step."""
    names = [host["name"] for host in plan["hosts"]]
    lines = [{"kind": "run-started", "hosts": names, "data": {"cluster": "prod", **plan}, "version": 1}]
    for kind, step, hosts, message in events:
        own = {"data": {"status": step}} if kind == "run-ended" else {"step": step}
        lines.append({"kind": kind, "hosts": hosts, "message": message, **own})
    path = directory / "20260301-020000-1f3c.jsonl"
    timed = ({**line, "run": path.stem, "at": str(BEGIN + timedelta(seconds=n))} for n, line in enumerate(lines))
    path.write_text("".join(json.dumps(line) + "\n" for line in timed))
    return history.read(path)


def joining(names: Sequence[str], *steps: str) -> dict[str, Any]:
    hosts = [{"name": name, "connection": {"address": f"{name}.test"}} for name in names]
    return {"change": "add-node", "hosts": hosts, "steps": [{"step": step, "hosts": names} for step in steps]}


def test_a_killed_run_has_its_result_and_the_next_commands_first(live: FakeSession, tmp_path: Path) -> None:
    run = killed(live, 3, "n1", "n2")
    page = report(run.name, tmp_path)
    order = [each.attrib["id"] for each in page.root.iterfind("body/main/*[@id]")]
    assert order == ["result", "failures", "origin", "timeline", "rollback", "membership"]
    assert page.part("result").attrib["data-status"] == "interrupted"
    assert page.commands == [f"scaler runs {verb} {run.name} --cluster prod" for verb in ("resume", "rollback")]
    assert page.lanes == ["incomplete"]
    assert (page.rows["Workers"], page.rows["n1, n2"]) == (["1", "1"], ["not a member", "incomplete"])
    assert stat.S_IMODE((tmp_path / "run.html").stat().st_mode) == 0o600


def test_a_resumed_run_leads_to_the_run_that_finished_it(live: FakeSession, tmp_path: Path) -> None:
    run = killed(live, 3, "n1", "n2")
    later = envelope_of("runs", "resume", "--yes")["data"]["run"]
    assert report(run.name, tmp_path).commands == [f"scaler runs show {later} --cluster prod"]
    page = report(later, tmp_path)
    assert (page.commands, page.lanes) == ([], ["done"])
    assert page.text("origin") == naming(getpass.getuser(), socket.gethostname(), run.name)
    assert (page.rows["Workers"], page.rows["n1, n2"]) == (["1", "3"], ["incomplete", "worker"])
    assert page.rows["Masters"] == ["1 (m1)", "1 (m1)"]


def test_a_rollback_shows_the_steps_that_it_undid(live: FakeSession, tmp_path: Path) -> None:
    run = killed(live, 3, "n1")
    page = report(envelope_of("runs", "rollback", run.name, "--yes")["data"]["run"], tmp_path)
    assert (page.lanes, page.rows["n1"]) == (["rolled-back"], ["incomplete", "not a member"])
    assert page.text("rollback") == naming("n1", "Register")


def test_a_successful_run_names_what_it_left_for_later(
    live: FakeSession, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    del live
    down = Finding.action("load-balancer-down", "it does not answer", fix="start it")
    monkeypatch.setattr(StepContext, "finish", lambda context: context.postpone("lb1", down))
    page = report(envelope_of("add-node", "n1", "--yes")["data"]["run"], tmp_path)
    assert page.text("next") == naming("lb1", "it does not answer")


def test_a_file_that_cannot_be_written_is_an_error_of_input(live: FakeSession, tmp_path: Path) -> None:
    error = envelope_of("runs", "show", killed(live, 1, "n1").name, "--html", str(tmp_path))["error"]
    assert (error["kind"], error["message"]) == ("input", naming(str(tmp_path)))


def test_an_unreadable_journal_has_a_report(live: FakeSession, tmp_path: Path) -> None:
    run = killed(live, 1, "n1")
    run.path.write_text("not JSON\n")
    assert invoke_cli("runs", "show", run.name, "--local", "--html", str(tmp_path / "run.html")).exit_code == 0
    assert Page((tmp_path / "run.html").read_text()).text("failures") == naming(str(run.path))


class InProcess:
    """Run the commands of a job in this process, on the fakes."""

    def run(self, argv: Sequence[str], *, seconds: float) -> CommandResult:
        del seconds
        done = CliRunner().invoke(app, argv, env={JOB_VARIABLE: "grow"})
        return CommandResult(done.exit_code, envelope(done.stdout))


def test_a_job_keeps_the_reports_of_its_own_runs_as_long_as_their_record(live: FakeSession, tmp_path: Path) -> None:
    def run_job(host: str) -> JobRecord:
        live.clock.sleep(1)
        job = {"schedule": "daily", "action": {"do": "add-node", "hosts": [host]}, "report": True, "keep": 1}
        known = service.ClusterJobs("prod", tmp_path, Jobs.model_validate({"jobs": {"grow": job}}))
        return service.run(known, "grow", live.clock, cast("Commands", InProcess()), lambda _: None)

    first, second = run_job("n1"), run_job("n2")
    assert [len(record.reports) for record in (first, second)] == [1, 1]
    (kept,) = (tmp_path / "state/prod/jobs/grow").glob("*.html")
    assert (str(kept),) == second.reports
    assert Page(kept.read_text()).text("origin") == naming(second.ran[0].run, "grow")


@pytest.mark.parametrize("path", RELEASED, ids=lambda path: path.stem)
def test_every_run_of_a_release_has_all_its_steps_in_order(path: Path) -> None:
    run = history.read(path)
    assert Page(rendered(run)).part("result").attrib["data-status"] == run.status
    lanes = timeline.lanes(run, run.events)
    steps = {host: [span.step for span in lane.spans if not span.undo] for lane in lanes for host in lane.hosts}
    # A host that the run never reached has a lane without steps.
    assert {host: names for host, names in steps.items() if names} == run.begun
    assert all(0 <= span.begin <= span.end <= run.seconds for lane in lanes for span in lane.spans)
    assert all(lane.state == "done" for lane in lanes) == (run.status == "done")
    # The run that abandons another has no hosts.
    assert (lanes and membership.rows(run, run.events)) or run.change == "abandon"


def test_the_size_of_a_pool_is_not_claimed_after_a_failure() -> None:
    done, failed = (history.read(path) for path in RELEASED if path.stem.endswith(("1b27", "f88c")))
    assert [row.after.isdigit() for run in (done, failed) for row in membership.rows(run, ())] == [True, False]


def test_200_hosts_have_a_lane_for_each_history_and_each_reason_once(tmp_path: Path) -> None:
    names = [f"w{number:03}" for number in range(200)]
    full, stuck, good, step = names[:50], names[50], names[51:], "worker_installed"
    run = journal(
        tmp_path,
        joining(names, step, "a_step_of_a_later_release"),
        ("step-intent", step, names, ""),
        *(("host-failed", step, [name], f"{name}: no space left") for name in full),
        ("host-failed", step, [stuck], "the host was lost"),
        *((kind, step, [name], "") for name in full for kind in ("undo-intent", "host-undone")),
        ("undo-intent", step, [stuck], ""),
        ("host-left", step, [stuck], "it does not answer"),
        ("step-done", step, good, ""),
        ("step-intent", "a_step_of_a_later_release", good, ""),
        ("step-done", "a_step_of_a_later_release", good, ""),
        ("run-ended", "failed", good, "some hosts failed"),
    )
    left, undone, done = timeline.lanes(run, run.events)
    assert [lane.hosts for lane in (left, undone, done)] == [[stuck], full, good]
    assert [(span.state, span.begin, span.end) for span in undone.spans] == [("failed", 1, 2), ("undone", 53, 152)]
    assert ([span.state for span in left.spans], done.spans[0].end) == (["failed", "failed"], 2)
    page = Page(rendered(run))
    assert page.lanes == ["left", "rolled-back", "done"]
    assert len(page.part("failures").findall("article")) == 2
    assert page.text("failures") == naming("w[000:049]", "w049: no space left", "the host was lost")
    assert page.text("rollback") == naming(stuck, "it does not answer")


def hostile(directory: Path) -> str:
    """Return the report of a run that has markup wherever a cloud, a host or another controller can put text."""
    every = " ".join(HOSTILE)
    plan = {
        "change": every,
        "hosts": [{"name": name, "what": "pool"} for name in HOSTILE],
        "steps": [{"step": every, "hosts": HOSTILE}],
        "warnings": HOSTILE,
        "resumes": every,
        "wants": {"size": 2, "before": 1},
    }
    failures = [(kind, every, [name], f"{name}\x1b\u202e") for kind in ("host-failed", "host-left") for name in HOSTILE]
    return rendered(
        journal(directory, plan, ("step-intent", every, HOSTILE, ""), *failures, ("run-ended", every, [], every))
    )


def assert_is_text(page: Page) -> None:
    assert ACTIVE.isdisjoint(each.tag for each in page.root.iter())
    assert [name for each in page.root.iter() for name in each.attrib if name.startswith(("on", "src", "href"))] == []
    for section in ("result", "failures", "origin", "timeline", "rollback", "membership"):
        assert [name for name in HOSTILE if name not in page.text(section)] == []
    assert "\\x1b\\u202e" in page.text("failures")


def removal(directory: Path, *names: str) -> Run:
    """Return a removal that has drained w1, has begun to drain w2, and has not reached w3."""
    nodes = ["w1", "w2", "w3"]
    pods = [{"node": "w1", "name": name, "owner": f"ReplicaSet/{name}", "fate": Fate.moves} for name in names]
    pods += [{"node": "w1", "name": "agent", "fate": Fate.daemon}]
    pods += [{"node": node, "name": f"on-{node}", "fate": Fate.bare} for node in nodes[1:]]
    plan = joining(nodes, "nodes_drained") | {"change": "remove-node"}
    plan["pods"] = [{"namespace": "shop", "uid": "1", **pod} for pod in pods]
    events = [("step-intent", "w1"), ("step-done", "w1"), ("step-intent", "w2")]
    return journal(directory, plan, *((kind, "nodes_drained", [node], "") for kind, node in events))


def test_a_removal_names_the_pods_of_the_drains_that_it_has_begun(tmp_path: Path) -> None:
    evictions = Page(rendered(removal(tmp_path, "web-1"))).part("evictions")
    assert ["".join(item.itertext()).split()[0] for item in evictions.iter("li")] == ["shop/web-1", "shop/on-w2"]
    assert [each.text for each in evictions.iter("summary")] == ["w1 (1)", naming("w2", "has not finished")]


def test_the_report_from_a_shared_journal_says_that_it_lacks_the_pods(tmp_path: Path) -> None:
    events = [("step-intent", "nodes_drained", ["w1"], "")]
    run = journal(tmp_path, joining(["w1"], "nodes_drained"), *events)
    assert 'id="evictions"' not in rendered(run)
    run.is_copy = True
    assert Page(rendered(run)).text("evictions") == naming("names no pods")


def test_hostile_names_of_pods_stay_text(tmp_path: Path) -> None:
    page = Page(rendered(removal(tmp_path, *HOSTILE)))
    assert ACTIVE.isdisjoint(each.tag for each in page.root.iter())
    assert [name for name in HOSTILE if page.text("evictions").count(name) != 2] == []


def test_hostile_names_stay_text(tmp_path: Path) -> None:
    assert_is_text(Page(hostile(tmp_path)))


@pytest.mark.long
def test_a_browser_shows_hostile_names_as_text_within_the_width_of_a_phone(tmp_path: Path) -> None:
    """Without the page's Content Security Policy, which would hide a lack of escaping."""
    lines = hostile(tmp_path).splitlines(keepends=True)
    (tmp_path / "run.html").write_text("".join(line for line in lines if "Content-Security-Policy" not in line))
    (tmp_path / "phone.html").write_text(
        '<body><iframe src="run.html" width="360" height="700" '
        'onload="const page = this.contentDocument.documentElement;'
        'document.body.textContent = JSON.stringify([page.scrollWidth - page.clientWidth, page.outerHTML])"></iframe>'
    )
    browser = shutil.which("chromium") or shutil.which("chromium-browser") or "google-chrome"
    offline = ("--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync")
    flags = ["--headless", "--disable-gpu", "--no-first-run", *offline, "--host-resolver-rules=MAP * ~NOTFOUND"]
    flags += [f"--user-data-dir={tmp_path / 'profile'}", *(["--no-sandbox"] if os.geteuid() == 0 else [])]
    flags += ["--allow-file-access-from-files", "--dump-dom"]
    dom = run_program([browser, *flags, (tmp_path / "phone.html").as_uri()], timeout=300).out
    overflow, html = json.loads(Page(dom).root.findtext("body") or "")
    assert overflow == 0
    assert_is_text(Page(html))
