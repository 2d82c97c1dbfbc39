"""The changes that add and remove masters, etcd members and load balancers."""

from scaler.model.plans.changes import ChangeKind, steps_of
lazy from scaler.control_plane.add import etcd_recipe as add_etcd
lazy from scaler.control_plane.add import planning as add
lazy from scaler.control_plane.add import recipe as add_master
lazy from scaler.control_plane.add import repair_recipe
lazy from scaler.control_plane.etcd import recipe as etcd_members
lazy from scaler.control_plane.etcd.clients import UPDATE_ETCD_CLIENTS
lazy from scaler.control_plane.load_balancers import add as add_balancers
lazy from scaler.control_plane.load_balancers import recipe as load_balancers
lazy from scaler.control_plane.load_balancers import remove as remove_balancers
lazy from scaler.control_plane.load_balancers.steps.members import ADD_BALANCERS
lazy from scaler.control_plane.load_balancers.steps.vip import MOVE_VIP
lazy from scaler.control_plane.remove import etcd_recipe as remove_etcd
lazy from scaler.control_plane.remove import planning as remove
lazy from scaler.control_plane.remove import recipe as remove_master
lazy from scaler.control_plane.replace import planning as replace
lazy from scaler.drain import recipe as drain_recipe
lazy from scaler.drain.traffic.backends import DELETE_BACKENDS
lazy from scaler.drain.traffic.end_daemons import END_DAEMON_PODS
lazy from scaler.model.plans.step import Step
lazy from scaler.nodes.dns import recipe as dns
lazy from scaler.nodes.fence import UPDATE_FENCE
lazy from scaler.nodes.hooks import steps as hooks
lazy from scaler.nodes.hooks.recipe import DRAIN_WITH_HOOKS
lazy from scaler.nodes.join import preparation
lazy from scaler.nodes.join import recipe as join_node
lazy from scaler.nodes.join.steps.prepare_hosts import PREPARE_HOSTS
lazy from scaler.workers.remove import recipe as remove_node


def _node_steps() -> list[Step]:
    return [*steps_of(join_node), *drain_recipe.PUT_BACK]


def _around_addition() -> list[Step]:
    return [hooks.BEFORE_ADD, *preparation.STEPS, *etcd_members.JOIN, UPDATE_ETCD_CLIENTS, hooks.AFTER_ADD]


def _around_removal() -> list[Step]:
    return [
        hooks.BEFORE_REMOVE,
        *etcd_members.LEAVE,
        *remove_master.WITHOUT_API,
        UPDATE_ETCD_CLIENTS,
        hooks.AFTER_REMOVE,
    ]


def _master_joins() -> list[Step]:
    promotion = [*DRAIN_WITH_HOOKS, DELETE_BACKENDS, hooks.UNDO_DRAIN]
    return [*steps_of(add_master, dns), *_around_addition(), *_node_steps(), *promotion]


def _master_leaves() -> list[Step]:
    node_steps = [*DRAIN_WITH_HOOKS, END_DAEMON_PODS, DELETE_BACKENDS, *remove_node.RESET]
    return [*steps_of(remove_master), *_around_removal(), *node_steps]


def _repair_steps() -> list[Step]:
    return [*steps_of(repair_recipe), UPDATE_ETCD_CLIENTS]


CHANGES = (
    ChangeKind(
        "add-master",
        "membership",
        replan=lambda: add.replan_masters,
        rollback_by="undo",
        fields={"allow_even", "entries", "drain", "seen", "marks", "rejoins", "final_endpoint"},
        group="masters",
        join_steps=_master_joins,
        steps=lambda: [*_repair_steps(), *_node_steps()],
        words=lambda: {ADD_BALANCERS: "set up the load balancer"},
        phases=lambda: {ADD_BALANCERS: "Finish", DELETE_BACKENDS: "Drain"},
    ),
    ChangeKind(
        "remove-master",
        "membership",
        replan=lambda: remove.replan_masters,
        rollback_by="undo",
        fields={"allow_even", "drain", "seen", "entries", "endpoint_moves"},
        group="masters",
        leave_steps=_master_leaves,
    ),
    ChangeKind(
        "replace-master",
        "membership",
        replan=lambda: replace.replan,
        rollback_by="undo",
        fields={"drain", "seen", "entries", "endpoint_moves", "rejoins"},
        group="masters",
        join_steps=_master_joins,
        leave_steps=_master_leaves,
        words=lambda: {ADD_BALANCERS: "set up the load balancer"},
        phases=lambda: {ADD_BALANCERS: "Finish"},
    ),
    ChangeKind(
        "add-etcd",
        "membership",
        replan=lambda: add.replan_members,
        rollback_by="undo",
        fields={"allow_even"},
        group="etcd",
        join_steps=lambda: [*steps_of(add_etcd), *_around_addition()],
        steps=_repair_steps,
    ),
    ChangeKind(
        "remove-etcd",
        "membership",
        replan=lambda: remove.replan_members,
        rollback_by="undo",
        fields={"allow_even", "seen"},
        group="etcd",
        leave_steps=lambda: [*steps_of(remove_etcd), *_around_removal()],
    ),
    ChangeKind(
        "add-loadbalancer",
        "membership",
        replan=lambda: add_balancers.replan,
        rollback_by="undo",
        group="loadbalancers",
        join_steps=lambda: [PREPARE_HOSTS, UPDATE_FENCE, *load_balancers.ADD],
    ),
    ChangeKind(
        "remove-loadbalancer",
        "membership",
        replan=lambda: remove_balancers.replan,
        rollback_by="undo",
        group="loadbalancers",
        leave_steps=lambda: load_balancers.REMOVE,
        words=lambda: {MOVE_VIP: "move the VIP, if the host has it"},
    ),
)
