"""The change that moves a cluster to another API endpoint."""

from scaler.model.plans.changes import ChangeKind, steps_of
lazy from scaler.maintenance.endpoint import inventory, planning, recipe, view
lazy from scaler.nodes.join.steps.prepare_hosts import PREPARE_HOSTS

CHANGES = (
    ChangeKind(
        "set-endpoint",
        "maintenance",
        replan=lambda: planning.replan,
        view=lambda: view.EndpointView,
        inventory_edits=lambda: inventory.edits,
        rollback_by="undo",
        fields={"endpoint", "final_endpoint"},
        steps=lambda: [PREPARE_HOSTS, *steps_of(recipe)],
        abandon_advice=("it may use another endpoint than the inventory has: run set-endpoint again",),
    ),
)
