"""The change that applies settings to running hosts, and the one that brings the API back after an interruption."""

from scaler.model.plans.changes import ChangeKind, steps_of
lazy from scaler.drain.steps.drain_nodes import DRAIN_NODES
lazy from scaler.maintenance.apply import inventory
lazy from scaler.maintenance.rolling.recipe import AROUND_NODE
lazy from scaler.maintenance.settings import planning, recipe, recovery, view
lazy from scaler.maintenance.settings.steps.control_plane import RECOVER_SETTINGS
lazy from scaler.maintenance.settings.steps.unhealthy import REPAIR_API
lazy from scaler.nodes.dns.steps import SPREAD_DNS
lazy from scaler.nodes.hooks.steps import UNDO_DRAIN

CHANGES = (
    ChangeKind(
        "apply",
        "maintenance",
        replan=lambda: planning.replan,
        view=lambda: view.SettingsView,
        fields={"drain", "seen", "settings_change", "candidates"},
        steps=lambda: [*steps_of(recipe), *AROUND_NODE, UNDO_DRAIN, SPREAD_DNS],
        job_actions={"apply"},
        result="configured",
        inventory_edits=lambda: inventory.edits,
        recovers_api=lambda: recovery.prepare,
        may_stop_between_steps=True,
        words=lambda: {DRAIN_NODES: "drain"},
        abandon_advice=("it may have settings that are not verified; to finish them: scaler apply",),
    ),
    ChangeKind(
        "recover-apply",
        "in-place",
        view=lambda: view.SettingsRecoveryView,
        fields={"settings_change"},
        steps=lambda: [RECOVER_SETTINGS, REPAIR_API],
        result="recovered",
        recovers_api=lambda: recovery.prepare,
    ),
)
