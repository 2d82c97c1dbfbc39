"""The changes that reboot hosts, and that repair workers."""

from scaler.model.plans.changes import ChangeKind, steps_of
lazy from scaler.control_plane.etcd.leader import MOVE_ETCD_LEADER
lazy from scaler.drain.recipe import PUT_BACK
lazy from scaler.drain.steps.drain_nodes import DRAIN_NODES
lazy from scaler.drain.traffic.traffic import STOP_TRAFFIC
lazy from scaler.maintenance.reboot import planning, recipe, repair_recipe, view
lazy from scaler.maintenance.rolling.recipe import AROUND_NODE
lazy from scaler.nodes.dns.steps import SPREAD_DNS
lazy from scaler.nodes.hooks.steps import AFTER_REBOOT
lazy from scaler.nodes.join.steps.smoke_tests import RUN_SMOKE_TESTS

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
