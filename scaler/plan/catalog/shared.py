"""The keys of plans and facts that are stored in the cluster, and accepted from there.

Both tables have the keys of a JSON object, separated by spaces, by the object's path; * stands for any name. The value
of a key that is in neither table is replaced by a placeholder, like the command of a reboot. Share no secret, and no
command or path that scaler would use: anyone who may write Secrets can edit a shared journal.
"""

_OPERATION = "change id pool target instances started request troubles more"
_NEW_POOL = "name size autoscaling machine version image"
_CERTIFICATE = "host what kind fingerprint ends new_ends reason"

SHARED_KEYS = {
    # Each change adds its own ``fields``.
    "plan": "change cluster hosts steps present warnings untouched on_failure makes leaves joins dead without_api "
    "resumes rolls_back allow_untested wants",
    "plan.hosts": "name listed_as connection pool failure_domain node_ip node_ip6 resolved_ip arch what id",
    "plan.hosts.connection": "address",
    "plan.steps": "step hosts hooks preparations",
    "plan.steps.preparations.*": "packages swap_off",
    "plan.drain": "timeout force delete_emptydir_data ignore_daemonsets keep_cordon allow_pending respect_annotations "
    "nodes_return",
    "plan.seen.*": "uid machine_id receipt",
    "plan.sizing": "pool before wanted short passed_over chosen",
    "plan.marks.*": "labels taints annotations",
    "plan.marks.*.taints": "key value effect",
    "plan.entries": "names_on",
    "plan.endpoint_moves": "setting master old new",
    "plan.reboot": "command_timeout boot_timeout max_unavailable boot_ids by_power",
    "plan.renewal": "due restarts left away runtime_restarts",
    "plan.renewal.due": _CERTIFICATE,
    "plan.renewal.left": _CERTIFICATE,
    "plan.wants": "pool size before had autoscaling autoscaler spec masters begun there verify provider_picks machines "
    "sizes replacement growth",
    "plan.wants.autoscaling": "on min max",
    "plan.wants.spec": _NEW_POOL,
    "plan.wants.spec.autoscaling": "on min max",
    "plan.wants.begun": _OPERATION,
    "plan.wants.begun.troubles": "what code message",
    "plan.wants.verify": "which before",
    "plan.wants.machines.*": "pool instance attached prepaid",
    "plan.wants.replacement": "pool size limits machines new node instance surge max_unavailable",
    "plan.wants.replacement.pool": "name what id",
    "plan.wants.replacement.limits": "on min max",
    "plan.wants.replacement.new": _NEW_POOL,
    "plan.wants.replacement.new.autoscaling": "on min max",
    "plan.wants.growth": "pool sizes lifted uncordon",
    "plan.wants.growth.pool": "name what id",
    "plan.wants.growth.lifted.*": "on min max",
    "fact": "intent host tokens powered_on boot_id hook action status key member id peer_url voter removed voters "
    "quorum leader term from to snapshot revision hash etcd_endpoints etcd_endpoints_before operation there "
    "suspended_rebalancing",
    "fact.operation": _OPERATION,
    "fact.operation.troubles": "what code message",
}
# These keys are left out: a run that resumes another reads them again, from the inventory and the cluster.
LOCAL_KEYS = {
    "plan": "pods from_model from_master balancer_files follows",
    "plan.hosts": "variables",
    "plan.hosts.connection": "user port key jump jump_user python",
    "plan.seen.*": "credentials",
    "plan.entries": "hosts routes_on file route after addresses6",
}
