"""The change that prepares a running control plane for new masters."""

from scaler.model.plans.changes import ChangeKind, steps_of
lazy from scaler.maintenance.growth import inventory, planning, recipe, view

CHANGES = (
    ChangeKind(
        "prepare-control-plane",
        "membership",
        replan=lambda: planning.replan,
        view=lambda: view.PreparationView,
        inventory_edits=lambda: inventory.edits,
        rollback_by="undo",
        fields={"allow_even", "drain", "final_endpoint"},
        group="masters",
        join_steps=lambda: steps_of(recipe),
        precedes_join=True,
    ),
)
