"""Any command after any other, on the fakes. A failure prints the story of its life."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest

from scaler.maintenance.restore import earlier
from scaler.maintenance.restore.steps import nodes, services, traffic
from scaler.model.plans.changes import changes_of
from tests.fakes.team import Team
from tests.life.checkouts import TwoCheckouts
from tests.life.commands import TABLE
from tests.life.machine import live

if TYPE_CHECKING:
    from scaler.maintenance.restore.survey import HostSurvey
    from scaler.model.etcd_data import Restore
    from scaler.model.inventory import Cluster

SEEDS = range(1, 201)
CHECKOUT_SEEDS = range(1, 61)


def test_each_change_of_a_self_managed_cluster_can_be_drawn() -> None:
    # These are parts of upgrade, apply and add-master, and have no command of their own.
    parts = {"recover-upgrade", "recover-apply", "worker-backends", "prepare-control-plane"}
    assert {row.change for row in TABLE if row.change} == changes_of(of_pools=False).keys() - parts


@pytest.mark.sampled(every=200)
@pytest.mark.parametrize("seed", SEEDS)
def test_a_life_keeps_its_writes_and_ends_healthy(seed: int) -> None:
    assert live(seed).status().code == 0


def live_all() -> None:
    for seed in SEEDS:
        live(seed)


@pytest.mark.long
def test_a_life_finds_a_restore_that_continues_over_newer_data(monkeypatch: pytest.MonkeyPatch) -> None:
    phase = earlier._phase

    def trust_the_records(cluster: Cluster, restore: Restore, found: HostSurvey) -> str:
        members = found.members.values()
        if all(files.has_record_of(restore) for files in members) and any(files.awaits_swap for files in members):
            return "staged"
        return phase(cluster, restore, found)

    monkeypatch.setattr(earlier, "_phase", trust_the_records)
    monkeypatch.setattr(services, "_must_still_be_safe", lambda *_: None)
    with pytest.raises(AssertionError, match=r"no plan said so, but write-\d+ is lost"):
        live_all()


@pytest.mark.long
def test_a_life_finds_a_restore_that_compares_nodes_by_name(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(nodes.RepairNodes, "apply", lambda *_: {})
    monkeypatch.setattr(traffic, "send_traffic", lambda *_: "")
    with pytest.raises(AssertionError, match="is schedulable, and its pods have no network"):
        live_all()


@pytest.fixture
def live_in_checkouts(tmp_path_factory, httpserver):
    def run(seed):
        with pytest.MonkeyPatch.context() as patched:
            TwoCheckouts(Team(tmp_path_factory.mktemp("life"), patched, httpserver), seed).live()

    return run


@pytest.mark.sampled(every=60)
@pytest.mark.parametrize("seed", CHECKOUT_SEEDS)
def test_no_job_undoes_a_later_change(live_in_checkouts, seed):
    live_in_checkouts(seed)


def is_found(live_in_checkouts, fault):
    for seed in CHECKOUT_SEEDS:
        try:
            live_in_checkouts(seed)
        except AssertionError as error:
            if re.search(fault, str(error)):
                return True
    return False


@pytest.mark.long
def test_a_life_finds_a_job_that_trusts_any_clean_checkout(live_in_checkouts, monkeypatch):
    monkeypatch.setattr("scaler.applied.working_copy.WorkingCopy.find_commit", lambda *_: "HEAD")
    assert is_found(live_in_checkouts, r"undone the change of kubelet_\w+ by: apply --prune")


@pytest.mark.long
def test_a_life_finds_evidence_that_expires_with_the_journals(live_in_checkouts, monkeypatch):
    monkeypatch.setattr("scaler.clients.kube.applied.update", lambda *_: None)
    monkeypatch.setattr("scaler.clients.kube.applied.AppliedRecord.with_gap", lambda record: record)
    assert is_found(live_in_checkouts, r"undone the change of w\d by: .* 50 runs ago")
