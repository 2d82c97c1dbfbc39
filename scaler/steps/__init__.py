"""Find the steps of a plan by name; each step describes, applies and undoes one change."""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING, cast

if TYPE_CHECKING:
    from scaler.steps.context import Step

# Journals, plans and the documentation contain these names: do not change them when you rename a module.
MODULES = {
    "api_answers": "steps.cluster.first_hosts:WAIT_FOR_API",
    "apiserver_rehearsed": "steps.control_plane.validate_apiserver:VALIDATE_APISERVER",
    "balancers_rehearsed": "steps.load_balancers.update:VALIDATE_LOAD_BALANCERS",
    "balancers_updated": "steps.load_balancers.update:UPDATE_LOAD_BALANCERS",
    "balancers_without": "steps.load_balancers.update:REMOVE_FROM_LOAD_BALANCERS",
    "certificates_issued": "steps.workers.issue_credentials:ISSUE_CERTIFICATES",
    "cloud_masters_added": "cloud.steps.add_masters:ADD_MASTERS",
    "cluster_objects": "steps.cluster.objects:CREATE_CLUSTER_OBJECTS",
    "control_plane_started": "steps.control_plane.start_control_plane:START_CONTROL_PLANE",
    "control_plane_stopped": "steps.control_plane.stop_control_plane:STOP_CONTROL_PLANE",
    "credentials_issued": "steps.workers.issue_credentials:ISSUE_CREDENTIALS",
    "endpoint_moved": "steps.control_plane.move_endpoint:MOVE_ENDPOINT",
    "entries_added": "steps.workers.entries:ADD_ENTRIES",
    "entries_removed": "steps.workers.entries:REMOVE_ENTRIES",
    "etcd_installed": "steps.cluster.first_hosts:INSTALL_ETCD",
    "etcd_lists_rolled": "steps.control_plane.restart_api_servers:RESTART_API_SERVERS",
    "etcd_snapshot": "steps.etcd.snapshot:SNAPSHOT_ETCD",
    "etcd_steady": "steps.etcd.health:WAIT_FOR_ETCD",
    "hooks_after_add": "steps.cluster.hooks:AFTER_ADD",
    "hooks_after_drain": "steps.cluster.hooks:AFTER_DRAIN",
    "hooks_after_reboot": "steps.cluster.hooks:AFTER_REBOOT",
    "hooks_after_remove": "steps.cluster.hooks:AFTER_REMOVE",
    "hooks_before_add": "steps.cluster.hooks:BEFORE_ADD",
    "hooks_before_drain": "steps.cluster.hooks:BEFORE_DRAIN",
    "hooks_before_remove": "steps.cluster.hooks:BEFORE_REMOVE",
    "hosts_powered_off": "steps.power.standby:POWER_OFF_HOSTS",
    "hosts_powered_on": "steps.power.standby:POWER_ON_HOSTS",
    "hosts_prefetched": "steps.workers.prefetch_hosts:PREFETCH_HOSTS",
    "hosts_wiped": "steps.workers.reset_hosts:RESET_HOSTS",
    "inventory_pruned": "steps.cluster.inventory:REMOVE_FROM_INVENTORY",
    "inventory_written": "steps.cluster.inventory:WRITE_INVENTORY",
    "join_verified": "steps.workers.smoke_tests:RUN_SMOKE_TESTS",
    "kubelet_joined": "steps.workers.join_kubelets:JOIN_KUBELETS",
    "kubelet_stopped": "steps.workers.stop_kubelets:STOP_KUBELETS",
    "leader_moved": "steps.etcd.leader:MOVE_ETCD_LEADER",
    "learner_added": "steps.etcd.learner:ADD_LEARNER",
    "learner_caught_up": "steps.etcd.promote:WAIT_FOR_LEARNER",
    "learner_started": "steps.etcd.learner:START_LEARNER",
    "master_installed": "steps.cluster.first_hosts:INSTALL_MASTER",
    "master_staged": "steps.control_plane.stage_master:STAGE_MASTER",
    "member_promoted": "steps.etcd.promote:PROMOTE_MEMBER",
    "member_removed": "steps.etcd.remove_member:REMOVE_MEMBER",
    "member_stopped": "steps.etcd.remove_member:STOP_MEMBER",
    "model_installed": "steps.workers.install_worker:INSTALL_MODEL",
    "network_applied": "steps.cluster.objects:INSTALL_NETWORK",
    "network_joined": "steps.workers.network:JOIN_NETWORK",
    "network_left": "steps.workers.network:LEAVE_NETWORK",
    "nodes_cordoned": "steps.drain.cordon:CORDON_NODES",
    "nodes_deleted": "steps.workers.delete_nodes:DELETE_NODES",
    "nodes_drained": "steps.drain.drain_nodes:DRAIN_NODES",
    "nodes_opened": "steps.drain.cordon:UNCORDON_NODES",
    "nodes_registered": "steps.workers.register_nodes:REGISTER_NODES",
    "pki_made": "steps.cluster.pki:CREATE_PKI",
    "pods_fit": "cloud.steps.check_capacity:CHECK_CAPACITY",
    "pods_start": "steps.drain.check_pod_start:CHECK_POD_START",
    "pool_autoscaling_set": "cloud.steps.pools:SET_AUTOSCALING",
    "pool_created": "cloud.steps.pools:CREATE_POOL",
    "pool_deleted": "cloud.steps.pools:DELETE_POOL",
    "pool_grown": "cloud.steps.grow_pool:GROW_POOL",
    "pool_instances_removed": "cloud.steps.remove_instances:REMOVE_INSTANCES",
    "pool_limits_lifted": "cloud.steps.replacement:LIFT_LIMITS",
    "pool_limits_restored": "cloud.steps.replacement:RESTORE_LIMITS",
    "pool_nodes_ready": "cloud.steps.wait_for_nodes:WAIT_FOR_NODES",
    "pool_nodes_uncordoned": "cloud.steps.replacement:UNCORDON_NODES",
    "pool_nodes_verified": "cloud.steps.verify_nodes:VERIFY_NODES",
    "pool_rebalancing_suspended": "cloud.steps.suspend_rebalancing:SUSPEND_REBALANCING",
    "pool_sized": "cloud.steps.resize_pool:RESIZE_POOL",
    "pool_trimmed": "cloud.steps.grow_pool:TRIM_POOL",
    "pools_idle": "cloud.steps.replacement:WAIT_FOR_POOLS",
    "preflight_passed": "steps.power.standby:RUN_PREFLIGHT",
    "replacements_verified": "cloud.steps.grow_pool:VERIFY_REPLACEMENTS",
    "rest_left": "steps.cluster.defer_rest:DEFER_REST",
    "sets_equal": "steps.control_plane.membership:VERIFY_MEMBERSHIP",
    "vip_let_go": "steps.load_balancers.vip:RELEASE_VIP",
    "vip_moved": "steps.load_balancers.vip:MOVE_VIP",
    "volumes_released": "steps.power.volumes:RELEASE_VOLUMES",
    "worker_installed": "steps.workers.install_worker:INSTALL_WORKER",
}


def find(name: str) -> Step:
    """Return the step called ``name``."""
    module, _, attribute = MODULES[name].partition(":")
    return cast("Step", getattr(importlib.import_module(f"scaler.{module}"), attribute))
