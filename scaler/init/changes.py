"""The change that creates a cluster."""

from scaler.model.plans.changes import ChangeKind, steps_of
lazy from scaler.drain.recipe import PUT_BACK
lazy from scaler.init import planning, recipe
lazy from scaler.nodes.join import recipe as join_node
lazy from scaler.nodes.join.steps.prepare_hosts import PREPARE_HOSTS

CHANGES = (
    ChangeKind(
        "init",
        "new-cluster",
        replan=lambda: planning.replan,
        group="masters",
        join_steps=lambda: [PREPARE_HOSTS, *steps_of(recipe, join_node), *PUT_BACK],
    ),
)
