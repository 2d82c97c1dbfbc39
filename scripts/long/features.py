"""The features that each part of the long tests runs. Any other folder of ``scaler/`` is shared by all parts."""

from __future__ import annotations

from pathlib import Path

# Each part builds a cluster, changes it and inspects it. These are listed for the features that they import.
BASIC = ("access", "control_plane", "init", "lab", "runs", "setup", "status", "verify", "workers")
# The parts that run the commands of each other feature, by its folder in scaler/.
PARTS = {
    "adopt": "adopt adopt_equal adopt_etcd adopt_faults adopt_killed adopt_masters adopt_own apply_adopted "
    "bastion_adopted certs "
    "endpoint_faults first_master_off grown_kubeasz growth guides host_kinds in_use ipvs_and_ipip kubeasz_ex_lb "
    "kubespray master_clients master_routes masters_with_users old_python own_ca rejoin_adopted restore restore_calico "
    "restore_etcd_hosts restore_nodes restore_snapshot set_endpoint team_inventory traffic_adopted two_networks "
    "workers_only",
    "autoscaler": "automation",
    "cloud": "automation",
    "jobs": "automation failures jobs main_flows second_lab single_replicas team_inventory timer_sandbox traffic_flows",
    "lint": "adopt joining maintenance masters old_python restore_etcd_hosts second_lab",
    "maintenance/apply": "applications apply apply_adopted apply_builds bad_settings joining kubelet_restarts "
    "maintenance offline team_inventory traffic_flows used_hosts",
    "maintenance/certs": "automation certs guides kubelet_restarts maintenance masters released_maintenance used_hosts "
    "masters_with_users workers_only",
    "maintenance/defrag": "defrag masters replaced_hosts",
    "maintenance/endpoint": "bastion_life endpoint_faults first_master_off growth masters_with_users "
    "released_maintenance set_endpoint",
    "maintenance/growth": "growth masters_with_users",
    "maintenance/reboot": "bastion_life failures host_kinds in_use leaving machines maintenance master_routes "
    "power_cuts released_maintenance second_lab single_replicas traffic_adopted traffic_flows workers_only",
    "maintenance/restore": "bastion_life masters restore restore_calico restore_etcd_hosts restore_nodes "
    "masters_with_users restore_snapshot",
    "maintenance/upgrade": "maintenance offline released_maintenance",
    # These have no command: only the features that import them run them.
    "maintenance/rolling": "",
    "maintenance/settings": "",
    "maintenance/worker_backends": "",
}
WITH_ONLY_BASIC = (
    "calico_and_flannel cilium digest_images distributions drain_faults dual_stack edited_files edited_workers "
    "etcd_grows failing_units image inspection keepalived_check kernel_modules killed lab_hosts load_balancers "
    "masquerade masters_equal masters_leave networks no_load_balancer own_hosts rejoin released_runs site_names "
    "versions"
)
WITH_ALL = "contract golden life unit"
# The parts that run the commands of a page, as they are printed there.
PAGES = {"docs/how-to/start-with-your-own-hosts.md": "own_hosts", "docs/how-to/work-without-internet.md": "offline"}
# These import every feature, and call only that of the command or of the resumed run.
DISPATCHERS = (Path("scaler/cli"), Path("scaler/runs"))

FOLDERS = {name: Path("scaler", name) for name in (*BASIC, *PARTS)}


def containing(file: Path) -> Path | None:
    """Return the folder of the feature that ``file`` belongs to, if any."""
    return next(filter(file.is_relative_to, FOLDERS.values()), None)


def of_part(part: str) -> list[Path]:
    """Return the folders of the features that ``part`` runs; all of them for a part without an entry."""
    own = [name for name, parts in PARTS.items() if part in parts.split()]
    if own or part in WITH_ONLY_BASIC.split():
        return [FOLDERS[name] for name in (*BASIC, *own)]
    return list(FOLDERS.values())
