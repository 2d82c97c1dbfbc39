"""The change that renews certificates."""

from scaler.model.plans.changes import ChangeKind, steps_of
lazy from scaler.control_plane.etcd.snapshot import SNAPSHOT_ETCD
lazy from scaler.maintenance.certs import planning, recipe, view

CHANGES = (
    ChangeKind(
        "certs renew",
        "maintenance",
        replan=lambda: planning.replan,
        view=lambda: view.RenewalView,
        rollback_by="undo",
        fields={"renewal"},
        steps=lambda: steps_of(recipe),
        job_actions={"certs"},
        renews_certificates=True,
        allows_settings_repair=True,
        words=lambda: {SNAPSHOT_ETCD: "Snapshot of etcd"},
        abandon_advice=("its services may still use their old certificates: scaler certs renew {host}",),
    ),
)
