"""The change that restores a control plane."""

from scaler.model.plans.changes import ChangeKind, steps_of
lazy from scaler.drain import recipe as drain_recipe
lazy from scaler.maintenance.restore import planning, recipe, view
lazy from scaler.nodes.join import recipe as join_node

CHANGES = (
    ChangeKind(
        "restore",
        "maintenance",
        replan=lambda: planning.replan,
        view=lambda: view.RestoreView,
        fields={"endpoint_moves", "entries"},
        steps=lambda: [*steps_of(recipe, join_node), *drain_recipe.PUT_BACK],
        abandon_advice=("to finish it: scaler restore",),
    ),
)
