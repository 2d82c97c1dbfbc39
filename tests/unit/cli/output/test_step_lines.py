"""A step's line names the hosts that it really changes, and a plan's "Not changed" is true, for each command."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

import pytest

from scaler.cli.output import runs_view
from scaler.cli.output.progress import ProgressPrinter
from scaler.engine import history
from scaler.engine.events import Event
from scaler.maintenance.endpoint.steps.certificates import ADD_NAME
from scaler.model.plans import known_steps
from scaler.model.plans.known_steps import step_matches
from scaler.model.plans.step import DrainStep, StepFilter, Tag
from tests.fakes.clock import BEGIN
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.coredns import FakeCoreDns
from tests.fakes.endpoint import MovingCluster
from tests.fakes.ingress import FakeIngress
from tests.fakes.upgrades import UpgradingCluster
from tests.fakes.whole_cluster import WholeCluster
from tests.unit.cli.commands import invoke_cli, opened, run_json

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from scaler.model.inventory import Cluster
    from tests.named_hosts import NamedHosts


class WithKubeconfigs(WholeCluster, MovingCluster):
    """Has real kubeconfigs too."""


def with_dns_on_m1(directory: Path) -> FakeControlPlane:
    plane = FakeControlPlane(directory, "w1", "m2", "m3", workers=0, coredns_image="coredns:1")
    FakeCoreDns(plane.fakes.kube, "m1", "m1")
    return plane


def with_dns_on_w1(directory: Path) -> FakeControlPlane:
    plane = WholeCluster(directory, coredns_image="coredns:1")
    FakeCoreDns(plane.kube, "w1", "w1")
    return plane


def with_ingress(directory: Path) -> FakeControlPlane:
    plane = WholeCluster(directory, worker_backends=[{"section": "ingress"}])
    FakeIngress(plane, "w1", "w2", "w3")
    return plane


CLUSTERS: dict[str, Callable[[Path], Any]] = {
    "usual": WholeCluster,
    "one master": with_dns_on_m1,
    "DNS on w1": with_dns_on_w1,
    "ingress": with_ingress,
    "own etcd": lambda directory: WholeCluster(directory, etcd=3),
    "kubeconfigs": WithKubeconfigs,
    "binaries": UpgradingCluster,
}
CHANGES = [
    ("one master", "add-node w1"),
    ("one master", "add-master m2 m3"),
    ("usual", "add-node w4"),
    ("usual", "remove-node w1"),
    ("usual", "remove-master m1 --allow-even"),
    ("usual", "replace-master m2 m6"),
    ("usual", "add-loadbalancer w4"),
    ("usual", "remove-loadbalancer lb1"),
    ("usual", "prefetch w4"),
    ("usual", "reboot m2"),
    ("binaries", "upgrade --to 1.27"),
    ("usual", "certs renew m2 w2 --all"),
    ("DNS on w1", "add-master m6 --allow-even"),
    ("DNS on w1", "replace-node w2 w4"),
    ("ingress", "replace-node w2 w4"),
    ("own etcd", "add-etcd e6 --allow-even"),
    ("own etcd", "remove-etcd e2 --allow-even"),
    ("kubeconfigs", "set-endpoint --address 10.0.0.2:6443"),
]
# These steps leave the other hosts as they found them: they pause an API server, or disable a backend for a while.
TEMPORARY: tuple[StepFilter, ...] = (
    Tag.DISABLES_BACKEND,
    Tag.RESTARTS_API_SERVERS,
    Tag.PAUSES_API_SERVERS,
    ADD_NAME,
)


def words_in(text: str) -> set[str]:
    return set(re.findall(r"[\w-]+", text))


def claimed_hosts(plan: str, cluster: Cluster) -> tuple[set[str], list[tuple[set[str], int]]]:
    """Return the hosts that "Not changed" names as whole groups, and the nodes with their number if it has "other"."""
    claim = next(iter(re.findall(r"(?m)^Not changed.*?: ([^;\n]*)", plan)), "")
    groups = {
        "the existing nodes": cluster.nodes,
        "the workers": cluster.working(),
        "the load balancers": cluster.loadbalancers,
        "(^|and )etcd$": cluster.etcd,
    }
    whole = {host.name for words, hosts in groups.items() if re.search(words, claim) for host in hosts}
    nodes = {host.name for host in cluster.nodes}
    return whole, [(nodes, int(count)) for count in re.findall(r"the other nodes \((\d+)\)", claim)]


@pytest.mark.parametrize(("shape", "command"), CHANGES)
def test_the_printed_hosts_are_those_that_change(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, named_hosts: NamedHosts, shape: str, command: str
) -> None:
    cluster = opened(CLUSTERS[shape](tmp_path), monkeypatch, tmp_path).session().cluster
    done: list[tuple[Event, set[str]]] = []
    print_event = ProgressPrinter.on_event

    def record(printer: ProgressPrinter, event: Event) -> None:
        print_event(printer, event)
        if event.kind == "step-intent":
            named_hosts.changed.clear()
        elif event.kind == "step-done":
            done.append((event, set(named_hosts.changed)))

    monkeypatch.setattr(ProgressPrinter, "on_event", record)
    result = invoke_cli(*command.split(), "--yes")
    assert result.exit_code == 0, result.output

    lines = [line for line in result.stderr.splitlines() if line.startswith("✓")]
    all_changed: set[str] = set()
    drained = {name for event, _ in done if step_matches(event.step, DrainStep) for name in event.hosts}
    wrong = []
    for line, (event, changed) in zip(lines, done, strict=True):
        named = words_in(line) & cluster.hosts().keys()
        # The plan of a reboot names the pause at the step that moves etcd's leader.
        if step_matches(event.step, *TEMPORARY) or event.step == "reboot_requested":
            changed.intersection_update(named)
        if step_matches(event.step, DrainStep):
            # Until their own drain, the other nodes of the run have a taint that keeps evicted pods away.
            changed.difference_update(drained - named)
        all_changed |= changed
        unchanged = (
            named - changed if step_matches(event.step, Tag.ACTS_ELSEWHERE) else named - changed - set(event.hosts)
        )
        if unchanged or changed - named:
            wrong.append((line, sorted(changed)))
    assert wrong == []

    listed = re.search(r"Changes on existing hosts:\n((?:  .*\n)+)", result.stdout)
    for line in listed[1].splitlines() if listed else ():
        all_changed |= words_in(line.partition(":")[0])
    whole_groups, counted = claimed_hosts(result.stdout, cluster)
    assert whole_groups.isdisjoint(all_changed)
    assert all(count == len(nodes - all_changed) for nodes, count in counted)


def test_the_first_worker_changes_the_only_node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    opened(with_dns_on_m1(tmp_path), monkeypatch, tmp_path)
    assert "m1: evict CoreDNS pods one at a time, if all run on one node\nNot changed: the load balancers\n" in (
        invoke_cli("add-node", "w1", "--plan").stdout
    )
    assert run_json("add-node", "w1", "--plan")["data"]["plan"]["untouched"] == "the load balancers"


def test_the_restarted_master_is_named_in_each_view(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    opened(with_dns_on_m1(tmp_path), monkeypatch, tmp_path)
    title = known_steps.title_of("etcd_lists_rolled")
    assert f"✓ {title}: m1 (" in invoke_cli("add-master", "m2", "m3", "--yes").stderr
    (run,) = history.runs("prod")
    shown = invoke_cli("runs", "show", run.name).stdout
    assert f". {title}\n" in shown
    assert "step-done  etcd_lists_rolled  changed: m1\n" in shown
    invoke_cli("runs", "show", run.name, "--html", str(tmp_path / "run.html"))
    assert f">{title}: m1<" in (tmp_path / "run.html").read_text()


def test_nested_facts_are_printed_as_words(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    fact = {"operation": {"pool": "web", "instances": ["i-1", "i-2"], "troubles": [{"code": "Quota"}], "more": {}}}
    path = tmp_path / "20260301-020000-1f3c.jsonl"
    path.write_text(Event(kind="step-fact", at=BEGIN, run=path.stem, data=fact).model_dump_json() + "\n")
    run = history.read(path)
    runs_view.show(run, history.History([run]))
    words = "operation.pool=web operation.instances=i-1,i-2 operation.troubles.1.code=Quota\n"
    assert words in capsys.readouterr().out


@pytest.mark.parametrize(("hosts", "ending"), [(["w4"], "  rolled back"), (["w4", "w5"], "  w4 rolled back")])
def test_the_list_of_runs_has_a_join_that_was_rolled_back(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, hosts: list[str], ending: str
) -> None:
    plane = opened(WholeCluster(tmp_path), monkeypatch, tmp_path)
    plane.fakes.playbooks.fails["worker_install.yml", "w4"] = "the disk is read-only"
    invoke_cli("add-node", *hosts, "--yes")
    line = invoke_cli("runs", "list").stdout.splitlines()[1]
    assert ("failed" in line, line.endswith(ending)) == (True, True)


def test_a_reboot_names_the_load_balancers_that_lose_and_regain_a_master(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    opened(WholeCluster(tmp_path), monkeypatch, tmp_path)
    progress = invoke_cli("reboot", "m2", "--yes").stderr
    assert "✓ Take the host out of service: m2; also changed: lb1, lb2 (" in progress
    assert "✓ Put the host in service: m2; also changed: lb1, lb2 (" in progress
