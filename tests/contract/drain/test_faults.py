"""Whole commands that drain nodes, each under one fault, on the real API server, scheduler and controllers."""

from __future__ import annotations

import pytest

from tests.contract.drain.faults.draw import draw
from tests.contract.drain.faults.processes import play_all

pytestmark = [pytest.mark.cloud, pytest.mark.api_server]

# A DaemonSet that adopts a released pod, an uncordon with a bare pod, and a crashing replacement.
IN_THE_GATE = {18, 23, 31}
SEEDS = [pytest.param(seed, marks=[pytest.mark.gate] if seed in IN_THE_GATE else []) for seed in range(200)]


@pytest.fixture(scope="module")
def verdicts(request, tmp_path_factory):
    """Play the seeds of all selected tests together."""
    seeds = [item.callspec.params["seed"] for item in request.session.items if item.path == request.path]
    return play_all(list(map(draw, seeds)), tmp_path_factory.mktemp("faults"))


@pytest.mark.parametrize("seed", SEEDS)
def test_exit_code_0_means_that_no_workload_suffered(request, verdicts, seed):
    _, wrong, log = verdicts[seed]
    story = "\n".join([str(draw(seed)), *log])
    print(story)  # noqa: T201 - pytest -rP shows it for a seed that passes
    if wrong:
        repeat = f"repeat it: .venv/bin/python -m pytest '{request.node.nodeid}'"
        pytest.fail("\n".join([*wrong, str(draw(seed)), repeat]), pytrace=False)
