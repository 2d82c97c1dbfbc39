"""The changes of a managed cluster's pools.

No step on a pool is undone by a later run: terminated machines cannot be restored, and new ones may run workloads.
"""

from scaler.model.plans.changes import ROLLBACK, ChangeKind, steps_of
lazy from scaler.cloud import resume
lazy from scaler.cloud.recipes import extra_steps, masters, pools, removal, resize
lazy from scaler.cloud.replace import recipe as replacement
lazy from scaler.cloud.servers import planning as servers
lazy from scaler.cloud.servers import recipe as servers_recipe
lazy from scaler.drain import recipe as drain_recipe
lazy from scaler.drain.traffic.end_daemons import END_DAEMON_PODS
lazy from scaler.model.plans.step import Step


def _drain_steps() -> list[Step]:
    return [*steps_of(extra_steps), *drain_recipe.DRAIN, END_DAEMON_PODS]


def _replacement_steps() -> list[Step]:
    return [*steps_of(replacement), *_drain_steps()]


CHANGES = (
    ChangeKind(
        "scale",
        "membership",
        replan=lambda: resume.replan_size,
        fields={"drain"},
        steps=lambda: steps_of(resize),
        job_actions={"scale"},
    ),
    ChangeKind(
        "remove-node",
        "membership",
        replan=lambda: resume.replan_removal,
        rollback_by="plan",
        fields={"drain", "seen", "sizing"},
        steps=lambda: [*steps_of(removal), *_drain_steps()],
        job_actions={"remove-node", "scale"},
    ),
    ChangeKind(
        "replace-node",
        "membership",
        replan=lambda: resume.replan_replacement,
        rollback_by="plan",
        fields={"drain", "seen"},
        steps=_replacement_steps,
    ),
    ChangeKind(
        "pool-replace",
        "membership",
        replan=lambda: resume.replan_replacement,
        rollback_by="plan",
        fields={"drain", "seen"},
        steps=_replacement_steps,
    ),
    ChangeKind("pool-create", "membership", replan=lambda: resume.replan_creation, steps=lambda: steps_of(pools)),
    ChangeKind(
        "pool-delete",
        "membership",
        replan=lambda: resume.replan_deletion,
        fields={"drain", "seen"},
        steps=lambda: [*steps_of(pools), *_drain_steps()],
    ),
    ChangeKind("pool-autoscale", "membership", replan=lambda: resume.replan_autoscaling, steps=lambda: steps_of(pools)),
    ChangeKind("add-node", "membership", replan=lambda: servers.replan_workers, steps=lambda: steps_of(servers_recipe)),
    ChangeKind("add-master", "membership", replan=lambda: servers.replan_masters, steps=lambda: steps_of(masters)),
    ChangeKind(
        ROLLBACK, "undoes-run", fields={"drain", "seen"}, steps=lambda: [*_replacement_steps(), *steps_of(removal)]
    ),
)
