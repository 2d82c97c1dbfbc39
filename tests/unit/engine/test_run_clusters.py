from __future__ import annotations

import pytest

from scaler.engine import run_clusters


def test_reads_no_record_before_the_command_knows_a_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(run_clusters, "read", lambda *_: pytest.fail("the record was read"))
    assert not run_clusters.was_rebuilt("lab", "20260301-000000-aaaa")
