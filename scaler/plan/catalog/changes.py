"""The catalog of changes. Journals and plans contain their names, so a name never changes."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal, NamedTuple

from scaler.plan.catalog.steps import STEPS

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping


class ChangeEntry(NamedTuple):
    """One kind of change. Its recipe has the order of its steps."""

    effect: Literal[
        "membership",  # Hosts or machines join or leave.
        "new-cluster",
        "maintenance",  # Hosts stay in their groups. An interrupted run blocks its hosts until the change is finished.
        "in-place",  # Hosts stay in their groups. An interrupted run blocks no host.
        "undoes-run",
        "ends-run",
    ]
    # The function that plans the rest of an unfinished run, as MODULE:NAME below scaler; None if there is no resume.
    replan: str | None
    # How `runs rollback` works: it undoes the steps of the run, runs a plan of its own, or is refused.
    rollback_by: Literal["undo", "plan"] | None
    # The keys of its plan that are shared, beside the keys that shared.py lists for all plans.
    fields: Collection[str]
    # The group of the inventory that its hosts join or leave.
    group: str = ""
    # The steps for a host that joins, for a host that leaves, and for any other host or pool.
    # A journal from the cluster cannot make scaler run or undo any other step.
    join_steps: Collection[str] = ()
    leave_steps: Collection[str] = ()
    steps: Collection[str] = ()
    # The actions of jobs that make this change: they may resume it, and their CronJobs get the rights of its steps.
    job_actions: Collection[str] = ()
    # The state of a host after the change, in text and as a key of the JSON result.
    result: str = ""
    # Words in the plan that differ from the words in the catalog of steps.
    words: Mapping[str, str] = {}
    # Likewise for the phases of steps.
    phases: Mapping[str, str] = {}
    # The next three name code, as ``replan`` does. The class with the change's own parts of the plan and the result:
    view: str = "app.change_view:ChangeView"
    # The function that returns the InventoryEdits for --commit, if the change edits more than the groups of hosts.
    inventory_edits: str | None = None
    # If only the run's snapshot of etcd leads back: the function that returns the versions that this snapshot needs.
    snapshot_versions: str | None = None
    # For maintenance: what a host needs if the run is given up. A second text is for hosts of the control plane.
    abandon_advice: tuple[str, ...] = ()
    # Its hosts get new certificates. That cannot wait, so stale backends of a load balancer only cause a warning.
    renews_certificates: bool = False
    # It cannot finish while a service is broken, and changes no settings. So while it is unfinished on a host, apply
    # may still repair the services that an earlier rollout has left unverified there.
    allows_settings_repair: bool = False
    # It acts on nodes because they are not Ready, and replaces those that a reboot does not bring back.
    repairs_nodes: bool = False
    # If an interrupted run can leave the API down: the function that plans how it comes back, before a resume.
    recovers_api: str | None = None
    # A host works after each of its steps that has no undo. So it is not incomplete if another host stops the run.
    may_stop_between_steps: bool = False

    @property
    def all_steps(self) -> set[str]:
        """Return the steps that the change may have on any host."""
        return {*self.join_steps, *self.leave_steps, *self.steps}

    def words_for(self, step: str) -> str:
        """Return the words that name ``step`` in the plan of this change; empty if the short plan leaves it out."""
        return self.words.get(step, STEPS[step].words)

    def phase_of(self, step: str) -> str:
        """Return the phase of ``step`` in the plan of this change."""
        return self.phases.get(step, STEPS[step].phase)


_DRAIN = {"pods_start", "hooks_before_drain", "traffic_stopped", "nodes_drained", "hooks_after_drain"}
_PUT_BACK = {"daemon_pods_started", "traffic_started"}
_GUARD_ETCD = {"etcd_steady", "etcd_snapshot"}
_UPDATE_ETCD_LISTS = {"etcd_clients_updated", "etcd_lists_rolled", "sets_equal"}
_REPAIR_LISTS = {*_UPDATE_ETCD_LISTS, "balancers_updated"}
_PREPARE_HOST = {"installations_moved_aside", "hosts_prepared", "fence_updated"}
_ADD_HOST = {"hooks_before_add", *_PREPARE_HOST, "inventory_written", "hooks_after_add"}
_INSTALL_NODE = {"credentials_issued", "worker_installed", "certificates_issued", "entries_added", "model_installed"}
_JOIN_NODE = {
    "nodes_registered",
    *_INSTALL_NODE,
    "kubelet_joined",
    "network_joined",
    "join_verified",
    *_PUT_BACK,
    "nodes_opened",
}
_REJOIN_NODE = {*_JOIN_NODE, "kubelet_moved", "kubelet_restarted", "daemon_pods_deleted", "pod_network_reset"}
_JOIN_ETCD = {"learner_added", "learner_started", "learner_caught_up", "member_promoted"}
_DNS = {"dns_spread", "dns_checked"}
_ADD_WORKER = {*_ADD_HOST, "hosts_powered_on", "preflight_passed", *_REJOIN_NODE, *_DNS}
_ADD_MEMBER = {*_ADD_HOST, *_GUARD_ETCD, "master_staged", *_JOIN_ETCD, *_REPAIR_LISTS}
_ADD_MASTER = {
    *_ADD_MEMBER,
    "balancers_rehearsed",
    "apiserver_rehearsed",
    "detour_begun",
    "detour_ended",
    "control_plane_started",
    *_DNS,
    "nodes_cordoned",
    *_DRAIN,
    "hooks_undo_drain",
    "worker_backends_deleted",
    "local_balancer_stopped",
    *_REJOIN_NODE,
    "balancers_added",
}
_REMOVE_HOST = {"hooks_before_remove", "hosts_wiped", "inventory_pruned", "hooks_after_remove"}
_DELETE_NODE = {
    "nodes_cordoned",
    *_DRAIN,
    "daemon_pods_ended",
    "kubelet_stopped",
    "nodes_deleted",
    "worker_backends_deleted",
    "entries_removed",
    "network_left",
}
_REMOVE_WORKER = {*_REMOVE_HOST, *_DELETE_NODE, "routes_moved", "volumes_released", "hosts_powered_off"}
_REMOVE_MEMBER = {
    *_REMOVE_HOST,
    *_GUARD_ETCD,
    *_UPDATE_ETCD_LISTS,
    "leader_moved",
    "member_removed",
    "member_stopped",
    "rest_left",
}
_REMOVE_MASTER = {
    *_REMOVE_MEMBER,
    *_DELETE_NODE,
    "endpoint_moved",
    "vip_moved",
    "balancers_without",
    "control_plane_stopped",
    "vip_let_go",
}
_POOL_HOOKS = {"pool_hooks_before_drain", "pool_hooks_after_drain", "pool_hooks_after_remove"}
_DRAIN_POOL = {"pods_start", "nodes_cordoned", "traffic_stopped", "nodes_drained", "daemon_pods_ended", *_POOL_HOOKS}
_TERMINATE = {*_DRAIN_POOL, "pool_rebalancing_suspended", "pool_instances_removed"}
_AWAIT_POOL = {"pool_autoscaling_set", "pool_nodes_ready", "pool_nodes_verified"}
_REPLACE_MACHINES = {
    "pools_idle",
    "pool_limits_lifted",
    "pool_nodes_uncordoned",
    "pool_grown",
    "pool_trimmed",
    "replacements_verified",
    "pods_fit",
    *_TERMINATE,
    "pool_limits_restored",
    "pool_deleted",
}

ROLLBACK, ABANDON = "rollback", "abandon"
HOST_CHANGES = {
    "init": ChangeEntry(
        "new-cluster",
        replan="app.init:replan",
        rollback_by=None,
        fields=(),
        group="masters",
        join_steps={
            "hosts_prepared",
            "pki_made",
            "etcd_installed",
            "master_installed",
            "balancers_updated",
            "api_answers",
            "cluster_objects",
            "network_applied",
            *_JOIN_NODE,
        },
    ),
    "add-node": ChangeEntry(
        "membership",
        replan="app.workers.add:replan",
        rollback_by="undo",
        fields={"entries", "marks", "sizing", "candidates", "rejoins"},
        group="workers",
        join_steps=_ADD_WORKER,
        job_actions={"add-node", "scale", "apply"},
    ),
    "remove-node": ChangeEntry(
        "membership",
        replan="app.workers.remove:replan",
        rollback_by="undo",
        fields={"drain", "seen", "entries", "marks", "sizing", "to_standby"},
        group="workers",
        leave_steps=_REMOVE_WORKER,
        job_actions={"remove-node", "scale", "apply"},
    ),
    "replace-node": ChangeEntry(
        "membership",
        replan="app.workers.replace:replan",
        rollback_by="undo",
        fields={"drain", "seen", "entries", "marks", "to_standby", "candidates", "rejoins"},
        group="workers",
        join_steps=_ADD_WORKER,
        leave_steps=_REMOVE_WORKER,
        job_actions={"repair"},
    ),
    "prefetch": ChangeEntry(
        "in-place",
        replan="app.workers.prefetch:replan",
        rollback_by="undo",
        fields=(),
        steps={"hosts_prepared", "hosts_prefetched"},
        result="prefetched",
    ),
    "add-master": ChangeEntry(
        "membership",
        replan="app.control_plane.add:replan_masters",
        rollback_by="undo",
        fields={"allow_even", "entries", "drain", "seen", "marks", "rejoins"},
        group="masters",
        join_steps=_ADD_MASTER,
        steps={*_REPAIR_LISTS, *_REJOIN_NODE, "routes_repaired"},
        words={"balancers_added": "set up the load balancer"},
        phases={"balancers_added": "Finish", "worker_backends_deleted": "Drain"},
    ),
    "remove-master": ChangeEntry(
        "membership",
        replan="app.control_plane.remove:replan_masters",
        rollback_by="undo",
        fields={"allow_even", "drain", "seen", "entries", "endpoint_moves"},
        group="masters",
        leave_steps=_REMOVE_MASTER,
    ),
    "replace-master": ChangeEntry(
        "membership",
        replan="app.control_plane.replace:replan",
        rollback_by="undo",
        fields={"drain", "seen", "entries", "endpoint_moves", "rejoins"},
        group="masters",
        join_steps=_ADD_MASTER,
        leave_steps=_REMOVE_MASTER,
        words={"balancers_added": "set up the load balancer"},
        phases={"balancers_added": "Finish"},
    ),
    "add-etcd": ChangeEntry(
        "membership",
        replan="app.control_plane.add:replan_members",
        rollback_by="undo",
        fields={"allow_even"},
        group="etcd",
        join_steps=_ADD_MEMBER,
        steps=_REPAIR_LISTS,
    ),
    "remove-etcd": ChangeEntry(
        "membership",
        replan="app.control_plane.remove:replan_members",
        rollback_by="undo",
        fields={"allow_even", "seen"},
        group="etcd",
        leave_steps=_REMOVE_MEMBER,
    ),
    "add-loadbalancer": ChangeEntry(
        "membership",
        replan="app.load_balancers.add:replan",
        rollback_by="undo",
        fields=(),
        group="loadbalancers",
        join_steps={"hosts_prepared", "fence_updated", "balancers_added", "inventory_written"},
    ),
    "remove-loadbalancer": ChangeEntry(
        "membership",
        replan="app.load_balancers.remove:replan",
        rollback_by="undo",
        fields=(),
        group="loadbalancers",
        leave_steps={"vip_moved", "balancers_reset", "vip_let_go", "peers_removed", "inventory_pruned"},
        words={"vip_moved": "move the VIP, if the host has it"},
    ),
    "reboot": ChangeEntry(
        "maintenance",
        replan="maintenance.reboot.planning:replan",
        allows_settings_repair=True,
        view="maintenance.reboot.view:RebootView",
        rollback_by="undo",
        fields={"drain", "seen", "reboot"},
        steps={
            "nodes_cordoned_for_reboot",
            *_DRAIN,
            "hosts_out_of_service",
            "command_run",
            "daemon_pods_ended",
            "leader_moved",
            "reboot_requested",
            "hosts_booted",
            "hosts_in_service",
            "join_verified",
            *_PUT_BACK,
            "nodes_uncordoned",
            "dns_spread",
            "hooks_after_reboot",
        },
        job_actions={"reboot"},
        result="rebooted",
        words={"nodes_drained": "drain", "leader_moved": "move etcd's leader"},
        abandon_advice=(
            "if the host is lost: scaler replace-node {host} --dead",
            "it may be out of service; a complete reboot puts it back: scaler reboot {host}",
        ),
    ),
    "upgrade": ChangeEntry(
        "maintenance",
        replan="maintenance.upgrade.planning:replan",
        view="maintenance.upgrade.view:UpgradeView",
        inventory_edits="maintenance.upgrade.inventory:edits",
        snapshot_versions="maintenance.upgrade.steps.snapshot:minors_before_upgrade",
        rollback_by=None,
        fields={"drain", "seen", "upgrade"},
        steps={
            "binaries_staged",
            "etcd_snapshot",
            "member_upgraded",
            "etcd_version_written",
            "apiserver_upgraded",
            "controllers_upgraded",
            "versions_written",
            "dns_upgraded",
            "nodes_cordoned_for_reboot",
            *_DRAIN,
            "node_upgraded",
            "join_verified",
            "upgrade_finished",
            *_PUT_BACK,
            "nodes_uncordoned",
            "hooks_undo_drain",
            "dns_spread",
        },
        result="upgraded",
        recovers_api="maintenance.upgrade.recovery:prepare",
        words={"nodes_drained": "drain", "etcd_snapshot": "take a snapshot of etcd"},
        abandon_advice=("it may be cordoned, or have components of two versions: run the upgrade again",),
    ),
    "recover-upgrade": ChangeEntry(
        "in-place",
        replan=None,
        rollback_by=None,
        view="maintenance.upgrade.view:RecoveryView",
        inventory_edits="maintenance.upgrade.inventory:edits",
        fields={"upgrade"},
        steps={"upgrade_recovered"},
        result="recovered",
        recovers_api="maintenance.upgrade.recovery:prepare",
    ),
    "apply": ChangeEntry(
        "maintenance",
        replan="maintenance.settings.planning:replan",
        view="maintenance.settings.view:SettingsView",
        rollback_by=None,
        fields={"drain", "seen", "settings_change", "candidates"},
        steps={
            "unhealthy_configured",
            "balancer_configured",
            "member_configured",
            "apiserver_configured",
            "controllers_configured",
            "dns_configured",
            "nodes_cordoned_for_reboot",
            *_DRAIN,
            "node_configured",
            "join_verified",
            "marks_updated",
            *_PUT_BACK,
            "nodes_uncordoned",
            "hooks_undo_drain",
            "dns_spread",
            "settings_recorded",
        },
        job_actions={"apply"},
        result="configured",
        inventory_edits="maintenance.apply.inventory:edits",
        recovers_api="maintenance.settings.recovery:prepare",
        may_stop_between_steps=True,
        words={"nodes_drained": "drain"},
        abandon_advice=("it may have settings that are not verified; to finish them: scaler apply",),
    ),
    "recover-apply": ChangeEntry(
        "in-place",
        replan=None,
        rollback_by=None,
        view="maintenance.settings.view:SettingsRecoveryView",
        fields={"settings_change"},
        steps={"settings_recovered", "settings_repaired"},
        result="recovered",
        recovers_api="maintenance.settings.recovery:prepare",
    ),
    "worker-backends": ChangeEntry(
        "in-place",
        replan="maintenance.worker_backends.planning:replan",
        view="maintenance.worker_backends.view:WorkerBackendsView",
        rollback_by=None,
        fields=(),
        steps={"worker_backends_updated"},
        job_actions={"apply"},
        result="configured",
    ),
    "repair": ChangeEntry(
        "in-place",
        replan=None,
        rollback_by="undo",
        fields={"seen", "reboot", "candidates"},
        steps={"traffic_stopped", "reboot_requested", "hosts_booted", "join_verified", *_PUT_BACK, "hosts_fenced"},
        phases={"traffic_stopped": "Reboot", **dict.fromkeys(("join_verified", *_PUT_BACK), "Serve")},
        job_actions={"repair"},
        repairs_nodes=True,
    ),
    "certs renew": ChangeEntry(
        "maintenance",
        replan="maintenance.certs.planning:replan",
        view="maintenance.certs.view:RenewalView",
        rollback_by="undo",
        fields={"renewal"},
        steps={
            "local_certs_renewed",
            "control_plane_recovered",
            "lease_taken",
            "etcd_snapshot",
            "control_plane_certs_renewed",
            "worker_certs_renewed",
            "renewal_verified",
            "previous_certs_deleted",
        },
        job_actions={"certs"},
        renews_certificates=True,
        allows_settings_repair=True,
        words={"etcd_snapshot": "Snapshot of etcd"},
        abandon_advice=("its services may still use their old certificates: scaler certs renew {host}",),
    ),
    "defrag": ChangeEntry(
        "in-place",
        replan="maintenance.defrag.planning:replan",
        view="maintenance.defrag.view:DefragView",
        rollback_by=None,
        fields=(),
        steps={"etcd_snapshot", "etcd_compacted", "member_defragmented", "alarm_disarmed", "lease_taken"},
        job_actions={"defrag"},
        result="defragmented",
        words={"lease_taken": "take the Lease"},
    ),
    "set-endpoint": ChangeEntry(
        "maintenance",
        replan="maintenance.endpoint.planning:replan",
        view="maintenance.endpoint.view:EndpointView",
        inventory_edits="maintenance.endpoint.inventory:edits",
        rollback_by="undo",
        fields={"endpoint"},
        steps={
            "hosts_prepared",
            "endpoint_name_added",
            "endpoint_balancers_installed",
            "endpoint_answers",
            "kubeconfigs_moved",
            "endpoint_confirmed",
            "balancers_updated",
            "endpoint_objects_moved",
            "endpoint_written",
            "endpoint_finished",
        },
        abandon_advice=("it may use another endpoint than the inventory has: run set-endpoint again",),
    ),
    "restore": ChangeEntry(
        "maintenance",
        replan="maintenance.restore.planning:replan",
        view="maintenance.restore.view:RestoreView",
        rollback_by=None,
        fields={"endpoint_moves", "entries"},
        steps={
            "control_plane_installed",
            "data_proven",
            "data_staged",
            "control_plane_halted",
            "lost_hosts_fenced",
            "data_swapped",
            "members_started",
            "api_servers_started",
            "nodes_repaired",
            "pod_addresses_renewed",
            "masters_started",
            "lease_taken_over",
            "old_journals_deleted",
            "vip_rebuilt",
            "rebuilt_hosts_written",
            "endpoint_moved",
            "inventory_pruned",
            "lost_nodes_deleted",
            "entries_removed",
            "restored_objects_moved",
            "nodes_reconnected",
            "etcd_clients_updated",
            *_JOIN_NODE,
            "restore_verified",
            "restore_finished",
        },
        abandon_advice=("to finish it: scaler restore",),
    ),
    ROLLBACK: ChangeEntry("undoes-run", replan=None, rollback_by=None, fields=()),
    ABANDON: ChangeEntry("ends-run", replan=None, rollback_by=None, fields=()),
}
# No step on a pool is undone by a later run: terminated machines cannot be restored, and new ones may run workloads.
POOL_CHANGES = {
    "scale": ChangeEntry(
        "membership",
        replan="cloud.resume:replan_size",
        rollback_by=None,
        fields={"drain"},
        steps={"pool_limits_prepared", "pool_sized", *_AWAIT_POOL},
        job_actions={"scale"},
    ),
    "remove-node": ChangeEntry(
        "membership",
        replan="cloud.resume:replan_removal",
        rollback_by="plan",
        fields={"drain", "seen", "sizing"},
        steps={*_TERMINATE, "pool_limits_prepared", "pool_requests_withdrawn", "pool_autoscaling_set"},
        job_actions={"remove-node", "scale"},
    ),
    "replace-node": ChangeEntry(
        "membership",
        replan="cloud.resume:replan_replacement",
        rollback_by="plan",
        fields={"drain", "seen"},
        steps=_REPLACE_MACHINES,
    ),
    "pool-replace": ChangeEntry(
        "membership",
        replan="cloud.resume:replan_replacement",
        rollback_by="plan",
        fields={"drain", "seen"},
        steps=_REPLACE_MACHINES,
    ),
    "pool-create": ChangeEntry(
        "membership",
        replan="cloud.resume:replan_creation",
        rollback_by=None,
        fields=(),
        steps={"pool_created", *_AWAIT_POOL},
    ),
    "pool-delete": ChangeEntry(
        "membership",
        replan="cloud.resume:replan_deletion",
        rollback_by=None,
        fields={"drain", "seen"},
        steps={*_DRAIN_POOL, "pool_deleted"},
    ),
    "pool-autoscale": ChangeEntry(
        "membership",
        replan="cloud.resume:replan_autoscaling",
        rollback_by=None,
        fields=(),
        steps={"pool_autoscaling_set"},
    ),
    "add-node": ChangeEntry(
        "membership",
        replan="cloud.servers.planning:replan_workers",
        rollback_by=None,
        fields=(),
        steps={"servers_added", "servers_verified"},
    ),
    "add-master": ChangeEntry(
        "membership",
        replan="cloud.servers.planning:replan_masters",
        rollback_by=None,
        fields=(),
        steps={"cloud_masters_added"},
    ),
    ROLLBACK: ChangeEntry(
        "undoes-run",
        replan=None,
        rollback_by=None,
        fields={"drain", "seen"},
        steps={*_REPLACE_MACHINES, "pool_nodes_kept"},
    ),
    ABANDON: HOST_CHANGES[ABANDON],
}
# The commands that add hosts to a group, and that remove them from it.
ADD_COMMANDS = {"workers": "add-node", "masters": "add-master", "etcd": "add-etcd", "loadbalancers": "add-loadbalancer"}
REMOVE_COMMANDS = {
    "workers": "remove-node",
    "masters": "remove-master",
    "etcd": "remove-etcd",
    "loadbalancers": "remove-loadbalancer",
}
# A change in a later release's journal: nothing of it is resumed or undone.
UNKNOWN = ChangeEntry("membership", replan=None, rollback_by=None, fields=())


def find_change(name: str, *, of_pools: bool) -> ChangeEntry:
    """Return the change called ``name``, of a managed cluster's pools or of hosts."""
    return (POOL_CHANGES if of_pools else HOST_CHANGES).get(name, UNKNOWN)
