"""The change that restores a control plane."""

from scaler.plan.changes import ChangeKind, steps_of
lazy from scaler.maintenance.restore import planning, recipe, view
lazy from scaler.plan.recipes import join_node, service

CHANGES = (
    ChangeKind(
        "restore",
        "maintenance",
        replan=lambda: planning.replan,
        view=lambda: view.RestoreView,
        fields={"endpoint_moves", "entries"},
        steps=lambda: [*steps_of(recipe, join_node), *service.PUT_BACK],
        abandon_advice=("to finish it: scaler restore",),
    ),
)
