"""The change that defragments etcd."""

from scaler.model.plans.changes import ChangeKind, steps_of
lazy from scaler.maintenance.certs.steps.control_plane import TAKE_LEASE
lazy from scaler.maintenance.defrag import planning, recipe, view

CHANGES = (
    ChangeKind(
        "defrag",
        "in-place",
        replan=lambda: planning.replan,
        view=lambda: view.DefragView,
        steps=lambda: steps_of(recipe),
        job_actions={"defrag"},
        result="defragmented",
        words=lambda: {TAKE_LEASE: "take the Lease"},
    ),
)
