"""The changes that reboot hosts, and that repair workers."""

from scaler.plan.changes import ChangeKind, steps_of
lazy from scaler.maintenance.reboot import planning, recipe, repair_recipe, view
lazy from scaler.maintenance.rolling.recipe import AROUND_NODE
lazy from scaler.plan.recipes.service import PUT_BACK
lazy from scaler.steps.cluster.dns import SPREAD_DNS
lazy from scaler.steps.cluster.hooks import AFTER_REBOOT
lazy from scaler.steps.drain.drain_nodes import DRAIN_NODES
lazy from scaler.steps.etcd.leader import MOVE_ETCD_LEADER
lazy from scaler.steps.service.traffic import STOP_TRAFFIC
lazy from scaler.steps.workers.smoke_tests import RUN_SMOKE_TESTS

CHANGES = (
    ChangeKind(
        "reboot",
        "maintenance",
        replan=lambda: planning.replan,
        allows_settings_repair=True,
        view=lambda: view.RebootView,
        rollback_by="undo",
        fields={"drain", "seen", "reboot"},
        steps=lambda: [*steps_of(recipe), *AROUND_NODE, SPREAD_DNS, AFTER_REBOOT],
        job_actions={"reboot"},
        result="rebooted",
        words=lambda: {DRAIN_NODES: "drain", MOVE_ETCD_LEADER: "move etcd's leader"},
        abandon_advice=(
            "if the host is lost: scaler replace-node {host} --dead",
            "it may be out of service; a complete reboot puts it back: scaler reboot {host}",
        ),
    ),
    ChangeKind(
        "repair",
        "in-place",
        rollback_by="undo",
        fields={"seen", "reboot", "candidates"},
        steps=lambda: [*steps_of(repair_recipe), STOP_TRAFFIC, *PUT_BACK],
        phases=lambda: {STOP_TRAFFIC: "Reboot", **dict.fromkeys((RUN_SMOKE_TESTS, *PUT_BACK), "Serve")},
        job_actions={"repair"},
        repairs_nodes=True,
    ),
)
