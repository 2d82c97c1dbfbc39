"""Run the installer's playbook on new masters or etcd hosts, with what the run knows of etcd by now."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

from scaler.clients.local.files import sha256
from scaler.control_plane.etcd.health import client_urls
from scaler.control_plane.steps import inherited
from scaler.engine.host_context import failures_on, hosts_except, run_playbook
from scaler.errors import StepError
from scaler.install.masters import Group, Installation, TemplateMasters
from scaler.model.etcd import peer_url
from scaler.model.run_state import RunState
from scaler.nodes import send_ahead
from scaler.preflight.parity import sources

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures

ETCD_UNIT = "etcd.service"
APISERVER = "kube-apiserver.service"
CONTROLLERS = ("kube-controller-manager.service", "kube-scheduler.service")
REMOVALS = {"masters": "master_remove.yml", "etcd": "etcd_remove.yml"}
_PKI_DIRECTORY_VARIABLES = ("etcd_pki", "kube_apiserver_pki", "kube_controller_manager_pki", "kube_scheduler_pki")
# The --etcd-servers that each API server got last in this run.
ETCD_SERVERS = RunState[dict[str, tuple[str, ...]]](lambda _: {})
# etcd's initial-cluster for each host, once the host's learner is added.
INITIAL_CLUSTER = RunState[dict[str, str]](lambda _: {})


def install_hosts(
    context: StepContext,
    hosts: Sequence[Host],
    units_to_start: Sequence[str] | None,
    *,
    etcd_servers: Mapping[str, Sequence[str]] | None = None,
    group: Group | None = None,
    first: bool = False,
    start_seconds: int = 0,
    send_binaries_ahead: bool = False,
) -> Failures:
    """Install the missing files on ``hosts`` and start units; return each host's failure, with the unit's log.

    * ``units_to_start``: None starts all units.
    * ``etcd_servers``: the ``--etcd-servers`` of each host's API server. By default a host keeps the list that it got
      last in this run, or else gets all voting members on other hosts.
    * ``group``: the group of the hosts; by default the group to which the plan adds hosts.
    * ``first``: the host is the first of a new cluster, so its etcd member starts alone. Any other host gets etcd's
      configuration only once ``INITIAL_CLUSTER`` has an entry for it.
    * ``start_seconds``: unless 0, the longest wait for etcd's start, which then continues by itself.
    * ``send_binaries_ahead``: send the binaries in the background, as is always done for the ``first`` host.
    """
    group = group or joined_group(context)
    # The first host of a cluster has no running host to copy, so it is built from scaler's templates.
    installer = TemplateMasters() if first else context.installer.masters
    if etcd_servers:
        # Store the lists in the run's state, from which this call and later calls read them.
        context[ETCD_SERVERS] |= {name: tuple(urls) for name, urls in etcd_servers.items()}
    sends_in_background = first or send_binaries_ahead
    if sends_in_background:
        list_binaries = partial(installer.binaries, context, group=group)
        # Unlike a worker's files, the control plane's binaries cannot be copied from a running worker.
        send_ahead.start(context, hosts, list_binaries, are_node_files=False)

    variables: dict[str, dict[str, Any]] = {}

    def collect_variables(host: Host) -> None:
        """Collect the playbook's variables for ``host``."""
        if group == "masters" and not first:
            _record_default_etcd_servers(context, host)
        installation = _plan_installation(context, host, group, first=first, start_seconds=start_seconds)
        installer_variables = installer.variables(context.cluster, installation, context.clock.now())
        common_variables = _common_variables(context, installation, units_to_start, first=first)
        variables[host.name] = installer_variables | common_variables

    failures = failures_on(hosts, collect_variables)
    prepared_hosts = hosts_except(hosts, failures)
    if not prepared_hosts:
        return failures
    playbook = installer.playbooks[group]
    if sends_in_background:
        # This runs the playbook too, and also waits for the background transfers.
        return failures | send_ahead.install(context, playbook, group, prepared_hosts, variables)
    return failures | run_playbook(context, playbook, group, prepared_hosts, variables)


def joined_group(context: StepContext) -> Group:
    """Return the group for which the plan's hosts are installed: "etcd" or "masters"."""
    return "etcd" if context.plan.adds_to == "etcd" else "masters"


def _record_default_etcd_servers(context: StepContext, master: Host) -> None:
    """Record the members on the other hosts as the ``--etcd-servers`` of ``master``, unless it has a list already."""
    etcd_servers_by_master = context[ETCD_SERVERS]
    if master.name not in etcd_servers_by_master:
        etcd_servers_by_master[master.name] = tuple(other_member_urls(context, master))


def _plan_installation(
    context: StepContext, host: Host, group: Group, *, first: bool, start_seconds: int
) -> Installation:
    """Return the installer's input for ``host``; the ``first`` host of a cluster inherits nothing from others."""

    def read_certificate_names() -> dict[str, Sequence[str]]:
        """Return the names that the certificates of the running hosts share, and the host's source addresses."""
        shared = {} if first else inherited.read_names(context, host, etcd_only=group == "etcd")
        return sources.add_to(shared, sources.read(context.ssh, context.cluster, host, context.plan.joining))

    credentials_directory = context.secrets(f"{host.name}-{group}")
    return Installation(
        host=host,
        group=group,
        directory=credentials_directory,
        # The run's state has these two values by host; they are empty until a step records them.
        initial_cluster=context[INITIAL_CLUSTER].get(host.name, ""),
        etcd_servers=context[ETCD_SERVERS].get(host.name, ()),
        start_seconds=start_seconds,
        # These two query the running hosts, so the installer calls them only if it needs the value.
        read_names=read_certificate_names,
        read_quota=lambda: inherited.read_quota(context),
    )


def _common_variables(
    context: StepContext, installation: Installation, units_to_start: Sequence[str] | None, *, first: bool
) -> dict[str, Any]:
    """Return the playbook variables for one host that do not depend on the installer.

    ``first`` means that the host is the first of a new cluster. If ``units_to_start`` is None, all units start.
    """
    host = installation.host
    pki_directory = installation.directory
    variables: dict[str, Any] = {
        "node_name": host.name,
        "node_ip": host.address,
        # Each component has its own variable for its certificates; all get the same directory.
        **dict.fromkeys(_PKI_DIRECTORY_VARIABLES, pki_directory),
        "etcd_wanted": installation.group == "etcd" or context.has_stacked_etcd,
        # The claim marks the host as belonging to this cluster.
        "scaler_claim": {
            "cluster": context.cluster.name,
            "node": host.name,
            "run": context.run,
            "ca": sha256(pki_directory / "ca.crt"),
        },
    }
    if not first:
        variables |= {"etcd_initial_cluster": installation.initial_cluster, "etcd_initial_cluster_state": "existing"}
    if installation.start_seconds:
        variables["etcd_start_seconds"] = installation.start_seconds
    if units_to_start is not None:
        # scaler_run lists the systemd units that the playbook starts.
        variables["scaler_run"] = list(units_to_start)
    if installation.etcd_servers:
        variables["kube_apiserver_etcd_servers"] = list(installation.etcd_servers)
    return variables


def other_member_urls(context: StepContext, host: Host) -> list[str]:
    """Return the client URLs of the voting etcd members on all hosts except ``host``.

    The API server of a new master uses these members until the member on its own host is promoted.
    """
    members = [member for member in context.etcd.members() if peer_url(host) not in member.peer_urls]
    return client_urls(members)


def reset_host(context: StepContext, host: Host) -> None:
    """Stop the units of ``host`` and restore its previous state; raises StepError if that fails."""
    group = context.plan.adds_to
    variables = {host.name: {"scaler_rollback": True}}
    failures = run_playbook(context, REMOVALS[group], group, [host], variables)
    if failure := failures.get(host.name):
        raise StepError(f"{host.name} could not be reset: {failure}")
