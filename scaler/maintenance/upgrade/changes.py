"""The change that upgrades a cluster, and the one that brings its API back after an interruption."""

from scaler.model.plans.changes import ChangeKind, steps_of
lazy from scaler.control_plane.etcd.snapshot import SNAPSHOT_ETCD
lazy from scaler.drain.steps.drain_nodes import DRAIN_NODES
lazy from scaler.maintenance.rolling.recipe import AROUND_NODE
lazy from scaler.maintenance.upgrade import inventory, planning, recipe, recovery, view
lazy from scaler.maintenance.upgrade.steps import snapshot
lazy from scaler.maintenance.upgrade.steps.services import RECOVER_UPGRADE
lazy from scaler.nodes.dns.steps import SPREAD_DNS
lazy from scaler.nodes.hooks.steps import UNDO_DRAIN

CHANGES = (
    ChangeKind(
        "upgrade",
        "maintenance",
        replan=lambda: planning.replan,
        view=lambda: view.UpgradeView,
        inventory_edits=lambda: inventory.edits,
        snapshot_versions=lambda: snapshot.minors_before_upgrade,
        fields={"drain", "seen", "upgrade"},
        steps=lambda: [*steps_of(recipe), *AROUND_NODE, UNDO_DRAIN, SPREAD_DNS],
        result="upgraded",
        recovers_api=lambda: recovery.prepare,
        words=lambda: {DRAIN_NODES: "drain", SNAPSHOT_ETCD: "take a snapshot of etcd"},
        abandon_advice=("it may be cordoned, or have components of two versions: run the upgrade again",),
    ),
    ChangeKind(
        "recover-upgrade",
        "in-place",
        view=lambda: view.RecoveryView,
        inventory_edits=lambda: inventory.edits,
        fields={"upgrade"},
        steps=lambda: [RECOVER_UPGRADE],
        result="recovered",
        recovers_api=lambda: recovery.prepare,
    ),
)
