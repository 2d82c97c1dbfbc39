"""New inventories get maintained patches, whatever the lab can build."""

from __future__ import annotations

import pytest

from scaler.model.component_versions import choose
from scaler.model.versions import LAST, containerd_bounds, facts, newest_row, reached


@pytest.mark.parametrize("release", [f"1.{minor}" for minor in range(20, LAST[1] + 1)])
def test_every_release_gets_a_maintained_runc_and_a_containerd_that_it_supports(release: str) -> None:
    chosen = choose({"kubernetes": release})
    assert reached(chosen["runc"], "1.4")
    assert reached(chosen["containerd"], str(newest_row(facts().containerd_tested, release)))
    _, below = containerd_bounds(chosen["kubernetes"])
    assert not (below and reached(chosen["containerd"], below))


@pytest.mark.parametrize("patch", ["1.20.15", "1.29.15", "1.34.13"])
def test_a_release_means_its_newest_patch(patch: str) -> None:
    assert choose({"kubernetes": patch.rpartition(".")[0]})["kubernetes"] == patch
