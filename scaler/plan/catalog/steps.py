"""The catalog of steps. Journals and plans contain their names, so a name never changes."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Collection

# The properties of a step that matter outside the step.
Tag = Literal[
    # Effects on the step's own hosts.
    "adds-node",
    "uncordons-new-node",
    "installs-member",
    "installs-worker",  # From scaler's own templates.
    "prefetches",
    "stages-binaries",  # The host runs as before, so an unfinished run does not block it.
    "ends-membership",  # The host has left the cluster for good, even if a later step fails.
    "adds-to-inventory",
    "removes-from-inventory",
    "cordons-for-maintenance",
    "drains",
    "stops-service",  # Its undo gives the node its traffic back.
    "starts-service",
    "reboots",
    "upgrades-node",
    "configures-node",
    "configures-unhealthy",
    "undo-restarts-kubelet",  # On those of its hosts that are among the plan's restarted_kubelets.
    "restarts-dns",
    "sets-marks",
    "resets",
    "moves-aside",
    "powers-on",
    "powers-off",
    "fences",
    "replaces-expired",  # A rollback would restore expired certificates.
    "adds-certificate-name",
    "serves-endpoint",
    "adds-balancer",
    "resets-balancer",
    "moves-kubeconfigs",
    "halts-control-plane",
    "fences-lost-hosts",
    "swaps-data",
    "updates-fence",
    # Effects on other hosts. Each has a line under "Changes on existing hosts" in the plan.
    "sets-backends",
    "deletes-worker-backends",
    "updates-worker-backends",
    "sets-peers",
    "disables-backend",
    "restarts-api-servers",
    "pauses-api-servers",
    "blocks-member",
    "moves-vip",
    "returns-vip",
    "moves-endpoint",
    "adds-entries",
    "removes-entries",
    "restarts-cni",
    "evicts-dns",
    "repairs-nodes",
    "renews-pod-addresses",
    "moves-restored-objects",
    # Effects on a cloud's pools.
    "trims-pool",
    "restores-limits",
    "withdraws-requests",
    "terminates",
    "deletes-pool",
    # Checks and waits.
    "smoke-tests",
    "checks-pod-start",
    "checks-capacity",
    "validates-backends",
    "guards-etcd",  # The step runs between any two changes of etcd's members.
    "awaits-first-api",
    "awaits-evicted-pods",
    # How the step runs.
    "acts-elsewhere",  # It changes other hosts, a pool, the cluster or this machine: its line omits its own hosts.
    "depends-on-pods",  # Whether a plan has the step depends on where pods run, so it does not count in the digest.
    "needs-drain",  # It stops a node or its pods, so the engine first checks that the node's drain still holds.
    "needs-only-api",  # A failure is no fault of the host.
    "runs-hooks",
    "skips-lost-hosts",
    "leaves-no-trace",  # The step follows a complete change, and only the journal shows whether it ran.
]
# Sets of API requests that not every run makes; jobs/cronjob/rbac.py has their rules.
Right = Literal[
    "drain",
    "join",
    "deny-removed-nodes",
    "read-api-endpoints",
    "withdraw-api-endpoint",
    "evict-dns",
    "probe-api-servers",
]


class StepEntry(NamedTuple):
    """One step. Its ``code``, as MODULE:NAME below ``scaler``, has the title, the undo and the point of no return.

    A plan prints ``words`` in the line of the ``phase``; a step without words appears only with --verbose. After the
    step, a host that joins one of the groups in ``completes_join`` is a member for good, even if a later step fails.
    """

    code: str
    phase: str
    words: str
    tags: Collection[Tag] = ()
    completes_join: Collection[str] = ()
    rights: Collection[Right] = ()


# The phases that change one host at a time.
SERIAL_PHASES = {"Join etcd", "Leave etcd", "Certificates", "Defragment"}
STEPS = {
    "pki_made": StepEntry("steps.cluster.pki:CREATE_PKI", "Create", "CAs and keys", {"acts-elsewhere"}),
    "etcd_installed": StepEntry("steps.cluster.first_hosts:INSTALL_ETCD", "Create", "etcd"),
    "master_installed": StepEntry("steps.cluster.first_hosts:INSTALL_MASTER", "Create", "the control plane"),
    "pool_created": StepEntry("cloud.steps.pools:CREATE_POOL", "Create", "the pool"),
    "cloud_masters_added": StepEntry("cloud.steps.add_masters:ADD_MASTERS", "Create", "the masters"),
    "api_answers": StepEntry(
        "steps.cluster.first_hosts:WAIT_FOR_API", "Set up", "wait for the API", {"awaits-first-api"}
    ),
    "cluster_objects": StepEntry(
        "steps.cluster.objects:CREATE_CLUSTER_OBJECTS", "Set up", "create RBAC and DNS", {"acts-elsewhere"}
    ),
    "network_applied": StepEntry("steps.cluster.objects:INSTALL_NETWORK", "Set up", "CNI", {"acts-elsewhere"}),
    "pool_grown": StepEntry(
        "cloud.steps.grow_pool:GROW_POOL", "Add nodes", "request them, wait until they are Ready", {"acts-elsewhere"}
    ),
    "pool_trimmed": StepEntry(
        "cloud.steps.grow_pool:TRIM_POOL", "Add nodes", "remove those that are not needed", {"trims-pool"}
    ),
    "replacements_verified": StepEntry(
        "cloud.steps.grow_pool:VERIFY_REPLACEMENTS", "Add nodes", "smoke test", {"smoke-tests"}
    ),
    "pods_fit": StepEntry(
        "cloud.steps.check_capacity:CHECK_CAPACITY", "Add nodes", "check that the pods fit", {"checks-capacity"}
    ),
    "hosts_powered_on": StepEntry(
        "steps.power.standby:POWER_ON_HOSTS", "Boot", "power on, wait for SSH", {"powers-on"}
    ),
    "preflight_passed": StepEntry("steps.power.standby:RUN_PREFLIGHT", "Boot", "run preflight"),
    "installations_moved_aside": StepEntry(
        "steps.rejoin.aside:MOVE_ASIDE", "Prepare", "move an earlier installation aside", {"moves-aside"}
    ),
    "hosts_prepared": StepEntry("steps.workers.prepare_hosts:PREPARE_HOSTS", "Prepare", "prepare the host"),
    "fence_updated": StepEntry(
        "steps.etcd.fence:UPDATE_FENCE", "Prepare", "update the fence", {"updates-fence", "acts-elsewhere"}
    ),
    "pools_idle": StepEntry(
        "cloud.steps.replacement:WAIT_FOR_POOLS", "Prepare", "wait until the cloud has ended its change"
    ),
    "pool_limits_lifted": StepEntry("cloud.steps.replacement:LIFT_LIMITS", "Prepare", "suspend autoscaling and limits"),
    "pool_limits_prepared": StepEntry(
        "cloud.steps.pools:PREPARE_LIMITS", "Prepare", "let min and max allow the new size", {"acts-elsewhere"}
    ),
    "pool_requests_withdrawn": StepEntry(
        "cloud.steps.resize_pool:WITHDRAW_REQUESTS",
        "Prepare",
        "give up the machines that never arrived",
        {"withdraws-requests", "acts-elsewhere"},
    ),
    "pool_nodes_uncordoned": StepEntry("cloud.steps.replacement:UNCORDON_NODES", "Prepare", "uncordon its nodes"),
    "pods_start": StepEntry(
        "steps.drain.check_pod_start:CHECK_POD_START",
        "Prepare",
        "check that pods start elsewhere",
        {"checks-pod-start", "depends-on-pods"},
    ),
    "pool_rebalancing_suspended": StepEntry(
        "cloud.steps.suspend_rebalancing:SUSPEND_REBALANCING",
        "Prepare",
        "suspend zone rebalancing until the run ends",
        {"acts-elsewhere"},
    ),
    "etcd_steady": StepEntry(
        "steps.etcd.health:WAIT_FOR_ETCD", "Prepare", "check etcd", {"guards-etcd", "acts-elsewhere"}
    ),
    "etcd_snapshot": StepEntry(
        "steps.etcd.snapshot:SNAPSHOT_ETCD", "Prepare", "snapshot", {"guards-etcd", "acts-elsewhere"}
    ),
    "master_staged": StepEntry(
        "steps.control_plane.stage_master:STAGE_MASTER", "Prepare", "install files", {"needs-drain", "installs-member"}
    ),
    "balancers_rehearsed": StepEntry(
        "steps.load_balancers.update:VALIDATE_LOAD_BALANCERS",
        "Prepare",
        "validate load balancers",
        {"validates-backends", "acts-elsewhere"},
    ),
    "local_balancer_stopped": StepEntry(
        "steps.rejoin.local_balancer:STOP_LOCAL_BALANCER", "Prepare", "stop the local load balancer", {"needs-drain"}
    ),
    "apiserver_rehearsed": StepEntry(
        "steps.control_plane.validate_apiserver:VALIDATE_APISERVER", "Prepare", "test-start the API server"
    ),
    "hosts_prefetched": StepEntry(
        "steps.workers.prefetch_hosts:PREFETCH_HOSTS", "Prepare", "copy binaries and images", {"prefetches"}
    ),
    "learner_added": StepEntry("steps.etcd.learner:ADD_LEARNER", "Join etcd", "add as a learner"),
    "learner_started": StepEntry("steps.etcd.learner:START_LEARNER", "Join etcd", "start"),
    "learner_caught_up": StepEntry("steps.etcd.promote:WAIT_FOR_LEARNER", "Join etcd", "catch up"),
    "member_promoted": StepEntry(
        "steps.etcd.promote:PROMOTE_MEMBER", "Join etcd", "promote to voting member", completes_join={"etcd"}
    ),
    "control_plane_started": StepEntry(
        "steps.control_plane.start_control_plane:START_CONTROL_PLANE", "Serve", "start the control plane"
    ),
    "balancers_updated": StepEntry(
        "steps.load_balancers.update:UPDATE_LOAD_BALANCERS",
        "Serve",
        "update load balancers",
        {"sets-backends", "acts-elsewhere"},
        completes_join={"masters"},
    ),
    "detour_ended": StepEntry("steps.control_plane.detour:END_DETOUR", "Serve", "let the node use its own API server"),
    "nodes_registered": StepEntry(
        "steps.workers.register_nodes:REGISTER_NODES",
        "Join the node",
        "register",
        {"adds-node", "needs-only-api"},
        rights={"join"},
    ),
    "credentials_issued": StepEntry(
        "steps.workers.issue_credentials:ISSUE_CREDENTIALS", "Join the node", "issue credentials"
    ),
    "certificates_issued": StepEntry(
        "steps.workers.issue_credentials:ISSUE_CERTIFICATES",
        "Join the node",
        "issue certificates, allow their renewal if the cluster signs them",
    ),
    "entries_added": StepEntry(
        "steps.workers.entries:ADD_ENTRIES", "Join the node", "add names and routes", {"adds-entries"}
    ),
    "worker_installed": StepEntry(
        "steps.workers.install_worker:INSTALL_WORKER", "Join the node", "install", {"installs-worker"}
    ),
    "model_installed": StepEntry("steps.workers.install_worker:INSTALL_MODEL", "Join the node", "install"),
    "detour_begun": StepEntry("steps.control_plane.detour:BEGIN_DETOUR", "Join the node", "use a running master"),
    "kubelet_joined": StepEntry(
        "steps.workers.join_kubelets:JOIN_KUBELETS", "Join the node", "wait until Ready", {"adds-node"}
    ),
    "kubelet_moved": StepEntry("steps.rejoin.kubelets:MOVE_KUBELETS", "Join the node", "set the API endpoint"),
    "kubelet_restarted": StepEntry("steps.rejoin.kubelets:RESTART_KUBELETS", "Join the node", "restart the kubelet"),
    "daemon_pods_deleted": StepEntry(
        "steps.rejoin.pods:DELETE_DAEMON_PODS", "Join the node", "delete outdated pods of DaemonSets"
    ),
    "pod_network_reset": StepEntry("steps.rejoin.pods:RESET_POD_NETWORK", "Join the node", "clear old pod addresses"),
    "network_joined": StepEntry("steps.workers.network:JOIN_NETWORK", "Join the node", "join the CNI"),
    "join_verified": StepEntry(
        "steps.workers.smoke_tests:RUN_SMOKE_TESTS", "Join the node", "smoke test", {"smoke-tests"}
    ),
    "daemon_pods_started": StepEntry(
        "steps.service.start_daemons:START_DAEMON_PODS", "Join the node", "", {"starts-service"}
    ),
    "traffic_started": StepEntry(
        "steps.service.traffic:START_TRAFFIC", "Join the node", "send traffic", {"starts-service"}
    ),
    "nodes_opened": StepEntry(
        "steps.drain.cordon:UNCORDON_NODES",
        "Join the node",
        "uncordon",
        {"uncordons-new-node"},
        completes_join={"workers"},
    ),
    "dns_spread": StepEntry(
        "steps.cluster.dns:SPREAD_DNS",
        "DNS",
        "spread CoreDNS over nodes",
        {"evicts-dns", "depends-on-pods", "acts-elsewhere"},
        rights={"evict-dns"},
    ),
    "dns_checked": StepEntry(
        "steps.cluster.dns:CHECK_DNS", "DNS", "check where it runs", {"depends-on-pods", "acts-elsewhere"}
    ),
    "etcd_clients_updated": StepEntry(
        "steps.etcd.clients:UPDATE_ETCD_CLIENTS",
        "Reconfigure",
        "update the CNI's list of etcd members",
        {"restarts-cni", "acts-elsewhere"},
    ),
    "etcd_lists_rolled": StepEntry(
        "steps.control_plane.restart_api_servers:RESTART_API_SERVERS",
        "Reconfigure",
        "update --etcd-servers",
        {"restarts-api-servers", "acts-elsewhere"},
    ),
    "endpoint_moved": StepEntry(
        "steps.control_plane.move_endpoint:MOVE_ENDPOINT",
        "Reconfigure",
        "move scaler's API endpoint",
        {"moves-endpoint", "acts-elsewhere"},
    ),
    "vip_moved": StepEntry("steps.load_balancers.vip:MOVE_VIP", "Reconfigure", "", {"moves-vip"}),
    "balancers_without": StepEntry(
        "steps.load_balancers.update:REMOVE_FROM_LOAD_BALANCERS",
        "Reconfigure",
        "update load balancers",
        {"sets-backends", "acts-elsewhere"},
    ),
    "pool_autoscaling_set": StepEntry(
        "cloud.steps.pools:SET_AUTOSCALING", "Reconfigure", "set autoscaling", {"acts-elsewhere"}
    ),
    "pool_nodes_kept": StepEntry("cloud.steps.keep_nodes:KEEP_NODES", "Reconfigure", "uncordon"),
    "pool_limits_restored": StepEntry(
        "cloud.steps.replacement:RESTORE_LIMITS", "Reconfigure", "restore autoscaling and limits", {"restores-limits"}
    ),
    "local_certs_renewed": StepEntry(
        "maintenance.certs.steps.renew:RENEW_LOCAL_FILES", "Renew", "This machine: replace files", {"acts-elsewhere"}
    ),
    "control_plane_recovered": StepEntry(
        "maintenance.certs.steps.control_plane:RECOVER_CONTROL_PLANE",
        "Renew",
        "Recover ({hosts}), all at once: replace files, restart the masters that are not ready",
        {"replaces-expired"},
    ),
    "lease_taken": StepEntry(
        "maintenance.certs.steps.control_plane:TAKE_LEASE",
        "Finish",
        "Wait for the API, and take the Lease",
        {"acts-elsewhere"},
    ),
    "control_plane_certs_renewed": StepEntry(
        "maintenance.certs.steps.control_plane:RENEW_CONTROL_PLANE",
        "Renew",
        "Control plane ({hosts}), one at a time: replace files, disable, restart, enable",
        {"disables-backend", "pauses-api-servers", "undo-restarts-kubelet"},
        rights={"withdraw-api-endpoint"},
    ),
    "worker_certs_renewed": StepEntry(
        "maintenance.certs.steps.renew:RENEW_WORKERS",
        "Renew",
        "Workers ({hosts}), in batches: replace files, restart",
        {"undo-restarts-kubelet"},
    ),
    "renewal_verified": StepEntry(
        "maintenance.certs.steps.verify:VERIFY_RENEWAL", "Renew", "Verify: start a pod, read its logs"
    ),
    "previous_certs_deleted": StepEntry("maintenance.certs.steps.renew:DELETE_PREVIOUS", "Renew", ""),
    "endpoint_name_added": StepEntry(
        "maintenance.endpoint.steps.certificates:ADD_NAME",
        "Certificates",
        "add the new name",
        {"adds-certificate-name"},
    ),
    "endpoint_balancers_installed": StepEntry(
        "maintenance.endpoint.steps.balancers:SET_UP_BALANCERS",
        "Load balancers",
        "configure, start",
        {"serves-endpoint"},
    ),
    "balancers_added": StepEntry(
        "steps.load_balancers.members:ADD_BALANCERS",
        "Load balancers",
        "configure, start, test",
        {"adds-balancer", "sets-peers"},
    ),
    "endpoint_answers": StepEntry(
        "maintenance.endpoint.steps.verify:WAIT_FOR_ENDPOINT",
        "Test",
        "use the new endpoint from this machine",
        {"acts-elsewhere"},
    ),
    "kubeconfigs_moved": StepEntry(
        "maintenance.endpoint.steps.kubeconfigs:MOVE_KUBECONFIGS",
        "Move hosts",
        "one first, then batches: test the connection, change kubeconfigs, restart, verify",
        {"moves-kubeconfigs", "undo-restarts-kubelet"},
    ),
    "endpoint_confirmed": StepEntry(
        "maintenance.endpoint.steps.verify:CONFIRM_ENDPOINT", "Finish", "confirm the endpoint", {"acts-elsewhere"}
    ),
    "endpoint_objects_moved": StepEntry(
        "maintenance.endpoint.steps.objects:MOVE_OBJECTS", "Finish", "update objects in the cluster", {"acts-elsewhere"}
    ),
    "endpoint_written": StepEntry(
        "maintenance.endpoint.steps.local_files:WRITE_ENDPOINT",
        "Finish",
        "write this machine's files",
        {"acts-elsewhere"},
    ),
    "endpoint_finished": StepEntry("maintenance.endpoint.steps.finish:FINISH_MOVE", "Finish", "list what is left"),
    "nodes_cordoned": StepEntry("steps.drain.cordon:CORDON_NODES", "Cordon", "stop scheduling pods"),
    "traffic_stopped": StepEntry("steps.service.traffic:STOP_TRAFFIC", "Drain", "stop traffic", {"stops-service"}),
    "nodes_drained": StepEntry(
        "steps.drain.drain_nodes:DRAIN_NODES",
        "Drain",
        "evict pods",
        {"drains", "awaits-evicted-pods"},
        rights={"drain"},
    ),
    "daemon_pods_ended": StepEntry(
        "steps.service.end_daemons:END_DAEMON_PODS",
        "Drain",
        "end DaemonSet pods",
        {"needs-drain", "stops-service", "skips-lost-hosts"},
    ),
    "volumes_released": StepEntry("steps.power.volumes:RELEASE_VOLUMES", "Drain", "release volumes"),
    "kubelet_stopped": StepEntry(
        "steps.workers.stop_kubelets:STOP_KUBELETS", "Stop", "kubelet", {"needs-drain", "skips-lost-hosts"}
    ),
    "control_plane_stopped": StepEntry(
        "steps.control_plane.stop_control_plane:STOP_CONTROL_PLANE", "Stop", "control plane", {"needs-drain"}
    ),
    "leader_moved": StepEntry(
        "steps.etcd.leader:MOVE_ETCD_LEADER", "Leave etcd", "hand over if it leads", {"pauses-api-servers"}
    ),
    "member_removed": StepEntry(
        "steps.etcd.remove_member:REMOVE_MEMBER", "Leave etcd", "remove the member", {"needs-drain", "ends-membership"}
    ),
    "member_stopped": StepEntry("steps.etcd.remove_member:STOP_MEMBER", "Leave etcd", "stop etcd"),
    "nodes_deleted": StepEntry(
        "steps.workers.delete_nodes:DELETE_NODES",
        "Remove",
        "delete the Node",
        {"needs-drain", "ends-membership"},
        rights={"deny-removed-nodes"},
    ),
    "worker_backends_deleted": StepEntry(
        "steps.service.backends:DELETE_BACKENDS",
        "Remove",
        "delete its backends",
        {"deletes-worker-backends", "acts-elsewhere"},
    ),
    "worker_backends_updated": StepEntry(
        "maintenance.worker_backends.steps:UPDATE_WORKER_BACKENDS",
        "Finish",
        "update the worker backends",
        {"updates-worker-backends"},
    ),
    "hosts_wiped": StepEntry(
        "steps.workers.reset_hosts:RESET_HOSTS", "Remove", "reset the host", {"resets", "skips-lost-hosts"}
    ),
    "routes_moved": StepEntry(
        "steps.control_plane.routed_masters:MOVE_ROUTES", "Drain", "move the masters' routes", {"acts-elsewhere"}
    ),
    "routes_repaired": StepEntry("steps.control_plane.routed_masters:REPAIR_ROUTES", "Finish", "repair the routes"),
    "entries_removed": StepEntry(
        "steps.workers.entries:REMOVE_ENTRIES", "Remove", "delete names and routes", {"removes-entries"}
    ),
    "network_left": StepEntry("steps.workers.network:LEAVE_NETWORK", "Remove", "leave the CNI"),
    "balancers_reset": StepEntry(
        "steps.load_balancers.members:RESET_BALANCERS",
        "Remove",
        "reset the load balancer",
        {"resets-balancer", "skips-lost-hosts"},
    ),
    "peers_removed": StepEntry(
        "steps.load_balancers.members:REMOVE_PEERS",
        "Remove",
        "update Keepalived's peers",
        {"sets-peers", "acts-elsewhere"},
    ),
    "vip_let_go": StepEntry("steps.load_balancers.vip:RELEASE_VIP", "Remove", ""),
    "pool_instances_removed": StepEntry(
        "cloud.steps.remove_instances:REMOVE_INSTANCES", "Remove", "terminate the instance", {"terminates"}
    ),
    "pool_deleted": StepEntry(
        "cloud.steps.pools:DELETE_POOL", "Remove", "delete the pool with its machines", {"deletes-pool"}
    ),
    "nodes_cordoned_for_reboot": StepEntry(
        "maintenance.reboot.steps.nodes:CORDON_FOR_REBOOT", "Reboot", "cordon", {"cordons-for-maintenance"}
    ),
    "hosts_out_of_service": StepEntry(
        "maintenance.reboot.steps.service:TAKE_OUT_OF_SERVICE",
        "Reboot",
        "take out of service",
        {"disables-backend", "moves-vip"},
        rights={"read-api-endpoints", "withdraw-api-endpoint", "probe-api-servers"},
    ),
    "command_run": StepEntry(
        "maintenance.reboot.steps.hosts:RUN_COMMAND", "Reboot", "run the command", {"needs-drain"}
    ),
    "reboot_requested": StepEntry("maintenance.reboot.steps.hosts:REQUEST_REBOOT", "Reboot", "reboot", {"needs-drain"}),
    "hosts_booted": StepEntry(
        "maintenance.reboot.steps.hosts:WAIT_FOR_BOOT", "Reboot", "wait for a new boot ID", {"reboots"}
    ),
    "hosts_in_service": StepEntry(
        "maintenance.reboot.steps.service:PUT_IN_SERVICE",
        "Reboot",
        "put in service",
        {"disables-backend", "returns-vip"},
    ),
    "nodes_uncordoned": StepEntry(
        "maintenance.reboot.steps.nodes:UNCORDON_AFTER_REBOOT", "Reboot", "uncordon", {"awaits-evicted-pods"}
    ),
    "binaries_staged": StepEntry(
        "maintenance.upgrade.steps.files:STAGE_BINARIES", "Upgrade", "copy the new binaries", {"stages-binaries"}
    ),
    "member_upgraded": StepEntry(
        "maintenance.upgrade.steps.rollout:UPGRADE_MEMBER",
        "Upgrade",
        "upgrade etcd",
        {"disables-backend", "pauses-api-servers"},
    ),
    "etcd_version_written": StepEntry(
        "maintenance.upgrade.steps.files:WRITE_ETCD_VERSION",
        "Upgrade",
        "write etcd's version to the inventory",
        {"acts-elsewhere"},
    ),
    "apiserver_upgraded": StepEntry(
        "maintenance.upgrade.steps.rollout:UPGRADE_API_SERVER",
        "Upgrade",
        "upgrade the API server",
        {"disables-backend"},
    ),
    "controllers_upgraded": StepEntry(
        "maintenance.upgrade.steps.rollout:UPGRADE_CONTROLLERS",
        "Upgrade",
        "upgrade the controller manager and the scheduler",
    ),
    "versions_written": StepEntry(
        "maintenance.upgrade.steps.files:WRITE_VERSIONS",
        "Upgrade",
        "write the new versions to the inventory",
        {"acts-elsewhere"},
    ),
    "dns_upgraded": StepEntry(
        "maintenance.upgrade.steps.dns:UPGRADE_DNS",
        "Upgrade",
        "upgrade CoreDNS",
        {"restarts-dns", "acts-elsewhere"},
    ),
    "upgrade_recovered": StepEntry(
        "maintenance.upgrade.steps.rollout:RECOVER_UPGRADE", "Recover", "bring the API back"
    ),
    "node_upgraded": StepEntry(
        "maintenance.upgrade.steps.rollout:UPGRADE_NODE",
        "Upgrade nodes",
        "upgrade the node",
        {"needs-drain", "upgrades-node"},
    ),
    "upgrade_finished": StepEntry("maintenance.upgrade.steps.files:FINISH_UPGRADE", "Upgrade nodes", ""),
    "unhealthy_configured": StepEntry(
        "maintenance.settings.steps.unhealthy:CONFIGURE_UNHEALTHY_HOSTS",
        "Configure",
        "configure the services that are down, without a drain",
        {"configures-unhealthy"},
    ),
    "balancer_configured": StepEntry(
        "maintenance.settings.steps.control_plane:CONFIGURE_BALANCER", "Configure", "configure the load balancer"
    ),
    "member_configured": StepEntry(
        "maintenance.settings.steps.control_plane:CONFIGURE_MEMBER",
        "Configure",
        "configure etcd",
        {"disables-backend", "pauses-api-servers"},
    ),
    "apiserver_configured": StepEntry(
        "maintenance.settings.steps.control_plane:CONFIGURE_API_SERVER",
        "Configure",
        "configure the API server",
        {"disables-backend"},
        rights={"withdraw-api-endpoint", "probe-api-servers"},
    ),
    "controllers_configured": StepEntry(
        "maintenance.settings.steps.control_plane:CONFIGURE_CONTROLLERS",
        "Configure",
        "configure the controller manager or the scheduler",
    ),
    "dns_configured": StepEntry(
        "maintenance.settings.steps.dns:CONFIGURE_DNS",
        "Configure",
        "configure CoreDNS",
        {"restarts-dns", "acts-elsewhere"},
    ),
    "settings_recovered": StepEntry(
        "maintenance.settings.steps.control_plane:RECOVER_SETTINGS", "Recover", "bring the API back"
    ),
    "settings_repaired": StepEntry(
        "maintenance.settings.steps.unhealthy:REPAIR_API",
        "Recover",
        "configure the services that are down",
        {"configures-unhealthy"},
    ),
    "node_configured": StepEntry(
        "maintenance.settings.steps.nodes:CONFIGURE_NODES",
        "Configure nodes",
        "configure the node",
        {"needs-drain", "configures-node"},
    ),
    "marks_updated": StepEntry(
        "maintenance.settings.steps.nodes:UPDATE_MARKS", "Configure nodes", "set labels and taints", {"sets-marks"}
    ),
    "settings_recorded": StepEntry("maintenance.settings.steps.nodes:FINISH_SETTINGS", "Configure nodes", ""),
    "hosts_fenced": StepEntry("maintenance.reboot.steps.hosts:FENCE_HOSTS", "Fence", "cut the power", {"fences"}),
    "etcd_compacted": StepEntry("maintenance.defrag.steps:COMPACT_ETCD", "Prepare", "compact", {"acts-elsewhere"}),
    "member_defragmented": StepEntry(
        "maintenance.defrag.steps:DEFRAGMENT_MEMBER", "Defragment", "rewrite the database, catch up", {"blocks-member"}
    ),
    "alarm_disarmed": StepEntry(
        "maintenance.defrag.steps:DISARM_ALARM", "Finish", "disarm the alarm NOSPACE", {"acts-elsewhere"}
    ),
    "control_plane_installed": StepEntry(
        "maintenance.restore.steps.services:INSTALL_CONTROL_PLANE", "Prepare", "install files"
    ),
    "data_proven": StepEntry(
        "maintenance.restore.steps.data:PROVE_DATA", "Prepare", "start etcd on a copy of the data"
    ),
    "data_staged": StepEntry("maintenance.restore.steps.data:STAGE_DATA", "Prepare", "restore it into a new directory"),
    "control_plane_halted": StepEntry(
        "maintenance.restore.steps.services:HALT_CONTROL_PLANE",
        "Replace",
        "stop the control plane",
        {"halts-control-plane"},
    ),
    "lost_hosts_fenced": StepEntry(
        "maintenance.restore.steps.fence:FENCE_LOST_HOSTS",
        "Replace",
        "fence the lost hosts",
        {"fences-lost-hosts", "sets-backends"},
    ),
    "data_swapped": StepEntry("maintenance.restore.steps.data:SWAP_DATA", "Replace", "swap the data", {"swaps-data"}),
    "members_started": StepEntry("maintenance.restore.steps.services:START_MEMBERS", "Start", "etcd"),
    "api_servers_started": StepEntry("maintenance.restore.steps.api_servers:START_API_SERVERS", "Start", "API servers"),
    "nodes_repaired": StepEntry(
        "maintenance.restore.steps.nodes:REPAIR_NODES", "Start", "repair Nodes", {"repairs-nodes", "acts-elsewhere"}
    ),
    "pod_addresses_renewed": StepEntry(
        "maintenance.restore.steps.addresses:RENEW_POD_ADDRESSES",
        "Start",
        "check pod addresses",
        {"renews-pod-addresses", "acts-elsewhere"},
    ),
    "masters_started": StepEntry("maintenance.restore.steps.services:START_MASTERS", "Start", "controllers"),
    "lease_taken_over": StepEntry(
        "maintenance.restore.steps.records:TAKE_OVER_LEASE", "Start", "take the Lease", {"acts-elsewhere"}
    ),
    "old_journals_deleted": StepEntry(
        "maintenance.restore.steps.records:DELETE_OLD_JOURNALS", "Start", "delete outdated journals", {"acts-elsewhere"}
    ),
    "vip_rebuilt": StepEntry("maintenance.restore.steps.fence:REBUILD_VIP", "Start", "load balancer and VIP"),
    "rebuilt_hosts_written": StepEntry(
        "maintenance.restore.steps.records:WRITE_REBUILT_HOSTS", "Finish", "write the inventory", {"adds-to-inventory"}
    ),
    "lost_nodes_deleted": StepEntry(
        "maintenance.restore.steps.records:DELETE_LOST_NODES", "Finish", "delete the lost Nodes"
    ),
    "restored_objects_moved": StepEntry(
        "maintenance.restore.steps.endpoint:MOVE_RESTORED_OBJECTS",
        "Reconfigure",
        "replace former endpoints",
        {"moves-restored-objects", "acts-elsewhere"},
    ),
    "nodes_reconnected": StepEntry(
        "maintenance.restore.steps.kubelets:RECONNECT_NODES",
        "Reconfigure",
        "reconnect repaired nodes",
        {"acts-elsewhere"},
    ),
    "restore_verified": StepEntry(
        "maintenance.restore.steps.finish:VERIFY_RESTORE",
        "Verify",
        "read a Secret, smoke test",
        {"evicts-dns", "acts-elsewhere"},
    ),
    "restore_finished": StepEntry(
        "maintenance.restore.steps.finish:FINISH_RESTORE", "Verify", "list what differs", {"acts-elsewhere"}
    ),
    "pool_sized": StepEntry("cloud.steps.resize_pool:RESIZE_POOL", "Scale", "resize the pool"),
    "pool_nodes_ready": StepEntry(
        "cloud.steps.wait_for_nodes:WAIT_FOR_NODES", "Scale", "wait until the nodes are Ready"
    ),
    "pool_nodes_verified": StepEntry("cloud.steps.verify_nodes:VERIFY_NODES", "Scale", "smoke test", {"smoke-tests"}),
    "servers_added": StepEntry(
        "cloud.steps.add_servers:ADD_SERVERS", "Add nodes", "reinstall each server once, wait until it is Ready"
    ),
    "servers_verified": StepEntry("cloud.steps.add_servers:VERIFY_SERVERS", "Add nodes", "smoke test", {"smoke-tests"}),
    "hosts_powered_off": StepEntry(
        "steps.power.standby:POWER_OFF_HOSTS", "Power off", "shut down", {"powers-off", "leaves-no-trace"}
    ),
    "hooks_after_add": StepEntry(
        "steps.cluster.hooks:AFTER_ADD", "Hooks", "after-add", {"leaves-no-trace", "runs-hooks"}
    ),
    "hooks_after_drain": StepEntry("steps.cluster.hooks:AFTER_DRAIN", "Hooks", "after-drain", {"runs-hooks"}),
    "hooks_after_reboot": StepEntry(
        "steps.cluster.hooks:AFTER_REBOOT", "Hooks", "after-reboot", {"leaves-no-trace", "runs-hooks"}
    ),
    "hooks_after_remove": StepEntry(
        "steps.cluster.hooks:AFTER_REMOVE", "Hooks", "after-remove", {"leaves-no-trace", "runs-hooks"}
    ),
    "hooks_before_add": StepEntry("steps.cluster.hooks:BEFORE_ADD", "Hooks", "before-add", {"runs-hooks"}),
    "hooks_before_drain": StepEntry(
        "steps.cluster.hooks:BEFORE_DRAIN", "Hooks", "before-drain", {"runs-hooks", "stops-service"}
    ),
    "hooks_before_remove": StepEntry("steps.cluster.hooks:BEFORE_REMOVE", "Hooks", "before-remove", {"runs-hooks"}),
    "hooks_undo_drain": StepEntry(
        "steps.cluster.hooks:UNDO_DRAIN", "Hooks", "undo-drain", {"leaves-no-trace", "runs-hooks"}
    ),
    "pool_hooks_before_drain": StepEntry(
        "cloud.steps.drains:BEFORE_DRAIN", "Hooks", "before-drain", {"runs-hooks", "stops-service"}
    ),
    "pool_hooks_after_drain": StepEntry("cloud.steps.drains:AFTER_DRAIN", "Hooks", "after-drain", {"runs-hooks"}),
    "pool_hooks_after_remove": StepEntry(
        "cloud.steps.drains:AFTER_REMOVE", "Hooks", "after-remove", {"leaves-no-trace", "runs-hooks"}
    ),
    "sets_equal": StepEntry(
        "steps.control_plane.membership:VERIFY_MEMBERSHIP",
        "Finish",
        "verify control-plane membership",
        {"acts-elsewhere"},
    ),
    "inventory_written": StepEntry(
        "steps.cluster.inventory:WRITE_INVENTORY",
        "Finish",
        "write the inventory",
        {"adds-to-inventory"},
        completes_join={"workers", "masters", "etcd"},
    ),
    "inventory_pruned": StepEntry(
        "steps.cluster.inventory:REMOVE_FROM_INVENTORY",
        "Finish",
        "write the inventory",
        {"ends-membership", "removes-from-inventory"},
    ),
    "rest_left": StepEntry(
        "steps.cluster.defer_rest:DEFER_REST",
        "Finish",
        "end unfinished; run the command again once the API answers",
        {"acts-elsewhere"},
    ),
}


def has_tag(step: str, *tags: Tag) -> bool:
    """Return whether the step has one of ``tags``; an unknown step in a later release's journal has none."""
    return step in STEPS and any(tag in STEPS[step].tags for tag in tags)
