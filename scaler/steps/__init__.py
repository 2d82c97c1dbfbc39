"""Find the steps of a plan by name; each step describes, applies and undoes one change."""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING, cast

if TYPE_CHECKING:
    from scaler.steps.context import Step

# Journals, plans and the documentation contain these names: do not change them when you rename a module.
MODULES = {
    "api_answers": "steps.wait_for_api",
    "apiserver_rehearsed": "steps.validate_apiserver",
    "balancers_rehearsed": "steps.validate_load_balancers",
    "balancers_updated": "steps.update_load_balancers",
    "balancers_without": "steps.remove_from_load_balancers",
    "certificates_issued": "steps.issue_certificates",
    "cloud_masters_added": "cloud.steps.add_masters",
    "cluster_objects": "steps.create_cluster_objects",
    "control_plane_started": "steps.start_control_plane",
    "control_plane_stopped": "steps.stop_control_plane",
    "credentials_issued": "steps.issue_credentials",
    "endpoint_moved": "steps.move_endpoint",
    "entries_added": "steps.add_entries",
    "entries_removed": "steps.remove_entries",
    "etcd_installed": "steps.install_etcd",
    "etcd_lists_rolled": "steps.restart_api_servers",
    "etcd_snapshot": "steps.snapshot_etcd",
    "etcd_steady": "steps.wait_for_etcd",
    "hosts_prefetched": "steps.prefetch_hosts",
    "hosts_wiped": "steps.reset_hosts",
    "inventory_pruned": "steps.remove_from_inventory",
    "inventory_written": "steps.write_inventory",
    "join_verified": "steps.run_smoke_tests",
    "kubelet_joined": "steps.join_kubelets",
    "kubelet_stopped": "steps.stop_kubelets",
    "leader_moved": "steps.move_etcd_leader",
    "learner_added": "steps.add_learner",
    "learner_caught_up": "steps.wait_for_learner",
    "learner_started": "steps.start_learner",
    "master_installed": "steps.install_master",
    "master_staged": "steps.stage_master",
    "member_promoted": "steps.promote_member",
    "member_removed": "steps.remove_member",
    "member_stopped": "steps.stop_member",
    "model_installed": "steps.install_model",
    "network_applied": "steps.install_network",
    "network_joined": "steps.join_network",
    "network_left": "steps.leave_network",
    "nodes_cordoned": "steps.cordon_nodes",
    "nodes_deleted": "steps.delete_nodes",
    "nodes_drained": "steps.drain_nodes",
    "nodes_opened": "steps.uncordon_nodes",
    "nodes_registered": "steps.register_nodes",
    "pki_made": "steps.create_pki",
    "pods_start": "steps.check_pod_start",
    "pool_autoscaling_set": "cloud.steps.set_autoscaling",
    "pool_created": "cloud.steps.create_pool",
    "pool_deleted": "cloud.steps.delete_pool",
    "pool_instances_removed": "cloud.steps.remove_instances",
    "pool_nodes_ready": "cloud.steps.wait_for_nodes",
    "pool_nodes_verified": "cloud.steps.verify_nodes",
    "pool_sized": "cloud.steps.resize_pool",
    "rest_left": "steps.defer_rest",
    "sets_equal": "steps.verify_membership",
    "vip_let_go": "steps.release_vip",
    "vip_moved": "steps.move_vip",
    "worker_installed": "steps.install_worker",
}


def find(name: str) -> Step:
    """Return the step called ``name``."""
    return cast("Step", importlib.import_module(f"scaler.{MODULES[name]}").STEP)
