from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.cloud.remove_nodes import read_state
from scaler.drain.check import check_drain
from scaler.model.drain import Drain
from tests.fakes.managed import Managed

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize("nodes", [3, 101])
def test_the_drain_of_an_empty_node_reads_no_other_pods(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, nodes: int
) -> None:
    session = Managed(tmp_path, monkeypatch)
    session.cloud.add("web", nodes)
    assert check_drain(session, read_state(session), ["web-1"], Drain()).fits
    assert [request.verb for request in session.api.requests if request.kind == "Pod"] == ["list"]
