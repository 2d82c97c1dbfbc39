"""init writes how the nodes of its cluster are set up."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.init import planning as init
from scaler.nodes import node_variables
from tests.fakes.context import NODE_VARIABLES
from tests.fakes.control_plane import FakeControlPlane

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize(
    ("given", "written"),
    [
        ({}, "scaler_profile: cis\ncni_masquerade: true\nreserve_resources: true\n"),
        ({"cni": "calico", "reserve_resources": False}, "scaler_profile: cis\n"),
    ],
)
def test_a_new_cluster_gets_the_defaults_that_apply_and_are_not_set(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, given: dict[str, Any], written: str
) -> None:
    variables: dict[str, Any] = dict.fromkeys(NODE_VARIABLES) | given
    session = FakeControlPlane(tmp_path, masters=1, **variables).session()
    # The fake master runs already.
    monkeypatch.setattr(init, "must_be_new", lambda *_, **__: ())
    monkeypatch.setattr(init, "_run_preflight", lambda *_: [])
    file = tmp_path / "group_vars/all.yml"
    file.parent.mkdir()
    file.write_text("cluster_name: prod  # ours\n")
    node_variables.write(session, init.prepare(session, progress=print))
    assert file.read_text() == f"cluster_name: prod  # ours\n{written}"
