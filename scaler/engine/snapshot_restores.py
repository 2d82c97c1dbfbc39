"""Name the way to continue a restore from a snapshot.

A resume does not replace data that a quorum serves; only a command that names the snapshot does.
"""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING

from scaler.model.plans import known_steps
from scaler.model.plans.plan import Plan
from scaler.model.plans.step import Tag

if TYPE_CHECKING:
    from collections.abc import Collection

    from scaler.model.etcd_data import Restore
    from scaler.model.plans.plan import AnyPlan


def command(restore: Restore) -> str:
    """Return the command that asks for ``restore``, which has a snapshot."""
    words = ["scaler", "restore", "--snapshot", str(restore.snapshot)]
    if restore.fenced:
        words += ["--dead-hosts", ",".join(restore.fenced.values())]
    if restore.rebuilt:
        words += ["--standby", ",".join(restore.rebuilt)]
    return shlex.join(words)


def next_commands(plan: AnyPlan, run: str, begun: Collection[str]) -> str:
    """Return the hint for a ``run`` whose ``begun`` steps have replaced no data yet; empty for any other run."""
    if not (isinstance(plan, Plan) and plan.restore and plan.restore.snapshot):
        return ""
    steps = [known_steps.find(name) for name in begun]
    if not plan.has_step(Tag.HALTS_CONTROL_PLANE) or any(step.commits for step in steps):
        return ""
    hint = f"restore again, which loses all writes since the snapshot: {command(plan.restore)}"
    if any(Tag.HALTS_CONTROL_PLANE in step.tags for step in steps):
        return hint
    return f"{hint}; or, if etcd serves and is to keep its data: scaler runs abandon {run}"
