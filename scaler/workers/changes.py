"""The changes that add, remove and replace workers."""

from scaler.model.plans.changes import ChangeKind, steps_of
lazy from scaler.drain import recipe as drain_recipe
lazy from scaler.drain.traffic.backends import DELETE_BACKENDS
lazy from scaler.drain.traffic.end_daemons import END_DAEMON_PODS
lazy from scaler.model.plans.step import Step
lazy from scaler.nodes.dns import recipe as dns
lazy from scaler.nodes.hooks import steps as hooks
lazy from scaler.nodes.hooks.recipe import DRAIN_WITH_HOOKS
lazy from scaler.nodes.join import preparation
lazy from scaler.nodes.join import recipe as join_node
lazy from scaler.nodes.join.steps.prepare_hosts import PREPARE_HOSTS
lazy from scaler.workers.add import planning as add
lazy from scaler.workers.add import recipe as add_node
lazy from scaler.workers.prefetch import planning as prefetch
lazy from scaler.workers.prefetch import recipe as prefetch_recipe
lazy from scaler.workers.remove import planning as remove
lazy from scaler.workers.remove import recipe as remove_node
lazy from scaler.workers.replace import planning as replace


def _join_steps() -> list[Step]:
    return [
        *steps_of(add_node, join_node, dns),
        *preparation.STEPS,
        *drain_recipe.PUT_BACK,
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
