"""The changes that add, remove and replace workers."""

from scaler.plan.changes import ChangeKind, steps_of
lazy from scaler.app.workers import add, prefetch, remove, replace
lazy from scaler.plan.recipes import add_node, dns, join_node, prepare_hosts, remove_node, service
lazy from scaler.plan.recipes import prefetch as prefetch_recipe
lazy from scaler.plan.recipes.hooks import DRAIN_WITH_HOOKS
lazy from scaler.plan.step import Step
lazy from scaler.steps.cluster import hooks
lazy from scaler.steps.service.backends import DELETE_BACKENDS
lazy from scaler.steps.service.end_daemons import END_DAEMON_PODS
lazy from scaler.steps.workers.prepare_hosts import PREPARE_HOSTS


def _join_steps() -> list[Step]:
    return [
        *steps_of(add_node, join_node, dns),
        *prepare_hosts.STEPS,
        *service.PUT_BACK,
        hooks.BEFORE_ADD,
        hooks.AFTER_ADD,
    ]


def _leave_steps() -> list[Step]:
    return [
        *steps_of(remove_node),
        *DRAIN_WITH_HOOKS,
        END_DAEMON_PODS,
        DELETE_BACKENDS,
        hooks.BEFORE_REMOVE,
        hooks.AFTER_REMOVE,
    ]


CHANGES = (
    ChangeKind(
        "add-node",
        "membership",
        replan=lambda: add.replan,
        rollback_by="undo",
        fields={"entries", "marks", "sizing", "candidates", "rejoins"},
        group="workers",
        join_steps=_join_steps,
        job_actions={"add-node", "scale", "apply"},
    ),
    ChangeKind(
        "remove-node",
        "membership",
        replan=lambda: remove.replan,
        rollback_by="undo",
        fields={"drain", "seen", "entries", "marks", "sizing", "to_standby"},
        group="workers",
        leave_steps=_leave_steps,
        job_actions={"remove-node", "scale", "apply"},
    ),
    ChangeKind(
        "replace-node",
        "membership",
        replan=lambda: replace.replan,
        rollback_by="undo",
        fields={"drain", "seen", "entries", "marks", "to_standby", "candidates", "rejoins"},
        group="workers",
        join_steps=_join_steps,
        leave_steps=_leave_steps,
        job_actions={"repair"},
    ),
    ChangeKind(
        "prefetch",
        "in-place",
        replan=lambda: prefetch.replan,
        rollback_by="undo",
        steps=lambda: [*steps_of(prefetch_recipe), PREPARE_HOSTS],
        result="prefetched",
    ),
)
