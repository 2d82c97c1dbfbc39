"""The commands whose killed runs release 801aff39 has stored, each on a cluster of ``tests/life``."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple
from unittest.mock import patch

from scaler.engine import runner
from tests.life.controller import Moment

if TYPE_CHECKING:
    from tests.life.life import Life


class KilledRun(NamedTuple):
    """A command line that is killed in the step at ``position``, after ``edits`` of the inventory."""

    line: str
    position: int
    edits: tuple[str, ...] = ()
    shape: str = "three masters"
    lost_host: str = ""


KILLED_RUNS = {
    "add-node": KilledRun("add-node w4", 3),
    "remove-node": KilledRun("remove-node w1", 3),
    "remove-dead-node": KilledRun("remove-node w1 --dead", 1, lost_host="w1"),
    "replace-node": KilledRun("replace-node w1 w4", 3),
    "scale": KilledRun("scale --workers 2", 3),
    "add-master": KilledRun("add-master m4 --allow-even", 6),
    "remove-master": KilledRun("remove-master m3 --allow-even", 5),
    "replace-master": KilledRun("replace-master m3 m4", 6),
    "add-etcd": KilledRun("add-etcd e4 --allow-even", 3, shape="two masters and three etcd hosts"),
    "add-loadbalancer": KilledRun("add-loadbalancer lb3", 1),
    "reboot": KilledRun("reboot w1", 3),
    "upgrade": KilledRun("upgrade --to 1.27.4", 4),
    "certs-renew": KilledRun("certs renew w1 --all", 1),
    "set-endpoint": KilledRun("set-endpoint --address 10.0.0.1:6443", 2),
    "apply": KilledRun("apply", 2, edits=("kubelet=new",)),
}


def kill(life: Life, killed: KilledRun, run: str) -> None:
    """Bring the cluster of ``life`` into the state in which the run called ``run`` was killed."""
    life.editor.edit(*killed.edits)
    if killed.lost_host:
        life.power_off(killed.lost_host)
        life.sleep(600)
    with patch.object(runner, "new_run_id", lambda _: run):
        result = life.kill(killed.line, Moment(killed.position, changes=1))
    assert result.code is None, result.describe()
