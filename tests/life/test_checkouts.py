"""Lives with two checkouts of the inventory. A failure prints the story of its life."""

from __future__ import annotations

import re

import pytest

from tests.fakes.team import Team
from tests.life.checkouts import TwoCheckouts

SEEDS = range(1, 61)


@pytest.fixture
def live(tmp_path_factory, httpserver):
    def live(seed):
        with pytest.MonkeyPatch.context() as patched:
            TwoCheckouts(Team(tmp_path_factory.mktemp("life"), patched, httpserver), seed).live()

    return live


@pytest.mark.sampled(every=20)
@pytest.mark.parametrize("seed", SEEDS)
def test_no_job_undoes_a_later_change(live, seed):
    live(seed)


def is_found(live, fault):
    for seed in SEEDS:
        try:
            live(seed)
        except AssertionError as error:
            if re.search(fault, str(error)):
                return True
    return False


@pytest.mark.long
def test_a_life_finds_a_job_that_trusts_the_commit_before_the_applied_edit(live, monkeypatch):
    def contains_commit(history, applied, *_, **__):
        return history._copy.git.contains(applied.origin.commit)

    monkeypatch.setattr("scaler.app.applied.settings_history.SettingsHistory._had", contains_commit)
    assert is_found(live, r"undone the change of kubelet_\w+ by: apply --prune --commit")


@pytest.mark.long
def test_a_life_finds_evidence_that_expires_with_the_journals(live, monkeypatch):
    monkeypatch.setattr("scaler.gateways.kube.applied.update", lambda *_: None)
    monkeypatch.setattr("scaler.gateways.kube.applied.AppliedRecord.with_gap", lambda record: record)
    assert is_found(live, r"undone the change of w\d by: .* 50 runs ago")
