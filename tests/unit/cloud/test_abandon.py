"""An unfinished run on a managed cluster blocks its own pool, until it is given up."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, cast

from scaler.engine import history
from scaler.jobs import service
from scaler.jobs.model import Jobs
from tests.unit.cli.runs import InProcess, killed_before

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.managed import Managed


def test_an_unfinished_removal_blocks_only_its_pool_until_it_is_given_up(managed: Managed, tmp_path: Path) -> None:
    def scale(pool: str) -> int | None:
        action = {"do": "scale", "pool": pool, "to": 3}
        jobs = Jobs.model_validate({"jobs": {"night": {"schedule": "daily", "action": action}}})
        known = service.ClusterJobs("prod", tmp_path, jobs)
        return service.run(known, "night", managed.clock, cast("Any", InProcess()), lambda _: None).exit_code

    managed.cloud.add("web", 2)
    managed.cloud.add("db", 2)
    run = killed_before("nodes_drained", "remove-node", "web-1", cluster=str(tmp_path))
    assert (scale("web"), scale("db")) == (5, 0)
    assert "uncordon web-1" in managed.text("runs", "abandon", run, "--yes")
    assert (history.unfinished(history.runs("prod")), scale("web")) == ([], 0)
