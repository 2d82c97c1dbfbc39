"""Connect the clients that a change of one cluster needs, and close them."""

from __future__ import annotations

import copy
import shlex
import tempfile
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Literal

from scaler.clients import dns, tls
from scaler.clients.ansible.playbooks import RunnerPlaybooks
from scaler.clients.clock import SystemClock
from scaler.clients.etcd import Etcdctl
from scaler.clients.kube import Kube, SilentServerError, kubeconfig
from scaler.clients.local.files import private_directory
from scaler.clients.local.store import Store
from scaler.clients.routes import Routes
from scaler.clients.ssh import ParamikoSsh, RetryingSsh
from scaler.clients.timeouts import scaled
from scaler.clients.tunnel.choice import TunnelChoice
from scaler.clients.tunnel.relay import as_socket
from scaler.engine.host_context import StepContext, hosts_except
from scaler.engine.journal import state_dir
from scaler.engine.lease import StalePlanError
from scaler.engine.own_members import member_ids_added_by_scaler
from scaler.engine.runner import Runner, new_run_id
from scaler.errors import InputError, NotOfferedError, ScalerError
from scaler.install.installer import choose as choose_installer
from scaler.inventory import api_endpoint, sources
from scaler.inventory import reading as inventory_reading
from scaler.migrations.node_variables import NodeReading
from scaler.model.endpoints import join_host_port
from scaler.model.findings import Finding
from scaler.model.plans.plan import Plan
from scaler.network import cni, load_balancers
from scaler.session import addresses, failover
from scaler.session.earlier_rounds import EarlierRounds
from scaler.session.inventories import argument, place_of, read_managed
from scaler.session.planning_state import PlanningState

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

    from scaler.clients.etcd import Etcd
    from scaler.engine.events import Observer
    from scaler.engine.run import Outcome
    from scaler.install.masters import Group
    from scaler.model.clouds import CloudCluster
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import AnyPlan


@dataclass
class Session(Runner):
    """Hold the clients of one cluster, its ``installer``, and the ``planning`` state of the current plan.

    Other modules change a session only through its methods.
    """

    cluster: Cluster
    ssh: ParamikoSsh
    playbooks: RunnerPlaybooks
    store: Store
    clock: SystemClock
    scratch: Path
    routes: Routes = field(default_factory=Routes)
    planning: PlanningState = field(default_factory=PlanningState)
    # About the inventory's hosts, for every command.
    warnings: tuple[Finding, ...] = ()
    # HOST:PORT of the API server that is used in place of the kubeconfig's.
    server: str = ""
    has_failed_over: bool = False
    # What the nodes have shown of the variables that the inventory does not set.
    node_reading: NodeReading = field(default_factory=NodeReading)
    # Returns the obstacles that a command has on an adopted cluster now.
    current_obstacles: Callable[..., Sequence[Finding] | None] | None = field(default=None, init=False)
    _allows_preparation: bool = field(default=False, init=False)
    may_move_aside: bool = field(default=False, init=False)

    def __post_init__(self) -> None:
        """Choose the installer; the plan, its steps and copies of this session all use the same one."""
        self.installer = choose_installer(self.cluster.settings)

    def for_next_plan(self, cluster: Cluster, earlier_plans: Sequence[Plan] = ()) -> Session:
        """Return a session for ``cluster`` that shares the connections, and has a new planning state.

        ``earlier_plans`` have not run yet, but will before the next plan does.
        """
        session = copy.copy(self)
        session.use(cluster)
        session.installer = choose_installer(cluster.settings)
        session.scratch = Path(tempfile.mkdtemp(dir=self.scratch))
        session.planning = PlanningState(EarlierRounds(tuple(earlier_plans)))
        return session

    def without(self, hosts: Iterable[Host]) -> Session:
        """Return a session for the same plan whose cluster lacks ``hosts``, so that none of them is contacted."""
        names = {host.name for host in hosts}
        groups = ("masters", "etcd", "workers", "loadbalancers")
        remaining = {group: tuple(hosts_except(getattr(self.cluster, group), names)) for group in groups}
        session = copy.copy(self)
        session.cluster = self.cluster.model_copy(update=remaining)
        return session

    def load(self, cluster: Cluster) -> None:
        """Work on a ``cluster`` that was just read; members with only a DNS name get the addresses of their Nodes."""
        api_endpoint.pin_cluster(cluster)
        self.use(cluster)
        if addresses.nodes_without_ip(cluster):
            # Without the API, the answers of DNS stay; every change compares them with etcd's members or the Nodes.
            with suppress(ScalerError):
                self.use(addresses.from_nodes(cluster, self.kube))
        self.warnings = tuple(addresses.warnings(cluster, self.cluster))

    def use(self, cluster: Cluster) -> None:
        """Work on ``cluster`` from now on: the loaded one with other groups, or with another API endpoint."""
        self.cluster = cluster
        self.routes.use(cluster)

    def use_node_reading(self, reading: NodeReading) -> None:
        """Keep ``reading`` for the checks of the plan."""
        self.node_reading = reading

    def use_server(self, server: str) -> None:
        """Send API requests to HOST:PORT from now on; if ``server`` is empty, to the kubeconfig's server again."""
        self.server = server

    def fail_over(self) -> None:
        """Use another API server from now on, if the one in the kubeconfig does not answer; no file is changed."""
        if server := failover.other_server(self.kube, self.cluster):
            self.use_server(server)
            self.has_failed_over = True
            self.load(self.cluster)
            failed = api_endpoint.server_of(self.cluster.settings.admin_kubeconfig)
            message = f"the API does not answer at {failed}; using {server}"
            self.warnings += (Finding.action("endpoint-down", message, fix="see scaler status"),)

    def recheck_refusals_with(self, current_obstacles: Callable[..., Sequence[Finding] | None]) -> None:
        """Let the commands in ``refused_commands`` call ``current_obstacles``, in place of trusting the inventory."""
        self.current_obstacles = current_obstacles

    def allow_preparation(self) -> None:
        """Let scaler turn swap off and install packages on new hosts, as with --prepare."""
        self._allows_preparation = True

    def allow_moving_aside(self) -> None:
        """Let scaler move aside the installations of hosts that it has not removed; no setting allows that."""
        self.may_move_aside = True

    @property
    def may_prepare(self) -> bool:
        """Return whether scaler may prepare new hosts, by ``allow_preparation`` or a setting."""
        return self._allows_preparation or self.cluster.settings.prepare_hosts

    @property
    def kube(self) -> Kube:
        """Return the client of the API; it reads the kubeconfig at its first request."""
        return Kube.connect(self.cluster.settings.admin_kubeconfig, server=self.server, routes=self.routes)

    @property
    def etcd(self) -> Etcdctl:
        """Return the client of etcd, which runs etcdctl on one of the members."""
        settings = self.cluster.settings
        return Etcdctl(
            self.ssh,
            self.cluster.etcd,
            settings.bin_dir,
            settings.etcd_version,
            clock=self.clock,
            retry_seconds=settings.reconnect_seconds,
            client=settings.etcd_client,
        )

    def require_local_files(self) -> None:
        """Raise an error that names the first missing file on this machine; no host is contacted."""
        # The kubeconfig is read only to raise its error early.
        kubeconfig.read(self.cluster.settings.admin_kubeconfig)
        self.require_known_hosts()

    def require_known_hosts(self) -> None:
        """Raise an error if the file with the hosts' SSH keys is missing."""
        path = self.cluster.settings.known_hosts
        if not path.is_file():
            cluster_name_or_path = argument(self.cluster)
            raise InputError(
                f"{path}: no such file",
                hint="it has the SSH keys of the hosts: copy it from another administrator, or create it with: "
                f"scaler trust --cluster {shlex.quote(cluster_name_or_path)}",
            )

    def etcd_on(self, host: Host) -> Etcd:
        """Return a client of etcd that queries only the member on ``host``, with a timeout of 3 s."""
        settings = self.cluster.settings
        return Etcdctl(
            self.ssh, (host,), settings.bin_dir, settings.etcd_version, seconds=3, client=settings.etcd_client
        )

    def certificate_at(self, address: str, port: int) -> str:
        """Return the certificate (PEM) that a server presents in the TLS handshake."""
        if tunnel := self.kube.connection.tunnel_to(join_host_port(address, port), tls.SECONDS):
            forwarded = tunnel.connect(address, port, scaled(tls.SECONDS))
            return tls.fetch_certificate(address, port, as_socket(forwarded.channel))
        return tls.fetch_certificate(self.routes.to(address, port), port)

    def context(self, plan: AnyPlan, run: str = "") -> StepContext:
        """Return the context for the steps of ``plan``.

        ``run`` is the name of the run. Planning omits it, and uses the context only to read the cluster.
        """
        if not isinstance(plan, Plan):
            raise InputError(f"{plan.change} is a change of a managed cluster")
        # Register each host's SSH address, as a fallback if this machine cannot reach its address in the cluster.
        hosts_to_reach = [*self.cluster.hosts().values(), *plan.hosts]
        self.routes.add(hosts_to_reach)
        if self.routes.choice and plan.adds_to == "masters":
            self.routes.choice.add_masters(plan.hosts)
        # plan.dead names the permanently lost hosts; leave them out of the etcd client and the masters.
        etcd = self.etcd
        if plan.dead:
            etcd = etcd.without(host for host in plan.hosts if host.name in plan.dead)
        masters = [master for master in self.cluster.masters if master.name not in plan.dead]
        context = StepContext(
            run=run,
            cluster=self.cluster,
            plan=plan,
            kube=self.kube,
            ssh=RetryingSsh(self.ssh, self.clock, self.cluster.settings.reconnect_seconds),
            playbooks=self.playbooks,
            installer=self.installer,
            store=self.store,
            clock=self.clock,
            scratch=self.scratch,
            snapshots=state_dir() / self.cluster.name / "snapshots",
            etcd=etcd,
            masters=masters,
            own_members=member_ids_added_by_scaler(self.cluster.name, self.etcd),
            # The hosts that have answered over SSH so far.
            answered=self.ssh.answered,
            balancers_down=self.planning.balancers_down,
            preflight=self.planning.postponed_preflight,
            rechecks=self.planning.rechecks,
            without_dns=self.planning.without_dns,
        )
        self.planning.pass_on_to(context)
        return context

    def context_for_planning(
        self, change: str, hosts: Sequence[Host] = (), *, adds_to: Group | Literal[""] = "", dead: tuple[str, ...] = ()
    ) -> StepContext:
        """Return a step context around a plan without steps, so that planning can read the cluster as steps do."""
        plan = Plan(change=change, cluster=self.cluster.name, hosts=tuple(hosts), steps=(), adds_to=adds_to, dead=dead)
        return self.context(plan)

    def with_skipped_balancers(self, plan: Plan, warnings: Sequence[Finding] = ()) -> Plan:
        """Return a copy of ``plan`` that skips the load balancers that are down, and has further ``warnings``."""
        skipped = self.planning.skipped_balancers
        return plan.model_copy(update={"warnings": (*plan.warnings, *warnings), "skipped": skipped})

    def roll_back(
        self,
        context: StepContext,
        plan: Plan,
        begun: Mapping[str, Sequence[str]],
        keeps: Mapping[str, str],
        observers: Iterable[Observer],
    ) -> Outcome:
        """Undo the steps that the run of ``context`` has ``begun``, as a new run of ``plan`` with its own journal.

        ``begun`` has the steps of each host; ``keeps`` has the reason for each host that is not rolled back.
        """
        run = new_run_id(self.clock.now())
        return self.run_with_journal(plan, run, context, observers, lambda engine: engine.roll_back(plan, begun, keeps))


def read_any(name: str) -> Cluster | CloudCluster:
    """Read the inventory of cluster ``name``, which can be of any kind."""
    return read_managed(name) or read_cluster(name)


def read_cluster(name: str) -> Cluster:
    """Read the inventory of cluster ``name``; raises NotOfferedError if it is a managed one."""
    managed = read_managed(name)
    if managed is not None:
        raise NotOfferedError(
            f"cluster {managed.name} is of kind {managed.settings.kind}: its machines are the cloud's",
            hint="its nodes change by scale, remove-node and pool",
        )
    cluster = inventory_reading.read(place_of(name))
    _must_have_drivers(cluster)
    return cluster


def _must_have_drivers(cluster: Cluster) -> None:
    """Raise an error if the inventory names a CNI or a load balancer for which scaler has no driver."""
    cni.driver_for(cluster.settings.cni)
    load_balancers.driver_for(cluster.settings.loadbalancer)


def store_of(cluster: Cluster) -> Store:
    """Return the store of the binaries of ``cluster``."""
    return Store(cluster.settings, argument(cluster))


@contextmanager
def opened(cluster: Cluster) -> Iterator[Session]:
    """Connect the clients of ``cluster``; the directory with private files is deleted afterwards."""
    ssh = ParamikoSsh(cluster.settings.known_hosts, cluster.ssh_hosts())
    with (
        closing(ssh),
        closing(TunnelChoice(cluster.settings.known_hosts)) as choice,
        dns.site_resolver(choice.lookup),
        private_directory() as private,
        closing(RunnerPlaybooks(cluster.settings.known_hosts, private)) as playbooks,
    ):
        scratch = private / "credentials"
        scratch.mkdir(mode=0o700)
        session = Session(cluster, ssh, playbooks, store_of(cluster), SystemClock(), scratch, routes=Routes(choice))
        session.load(cluster)
        yield session


@contextmanager
def opened_with_failover(cluster: Cluster) -> Iterator[Session]:
    """Connect the clients of ``cluster``, to another API server if the one in the kubeconfig does not answer."""
    with opened(cluster) as session:
        session.fail_over()
        yield session


def must_be_current(cluster: Cluster) -> None:
    """Raise StalePlanError if the inventory's file of hosts has changed since ``cluster`` was read."""
    if sources.digest(cluster.hosts_file) != cluster.hosts_digest:
        raise StalePlanError(f"{cluster.hosts_file} was changed after it was read", hint="run the same command again")


@contextmanager
def changing(cluster: Cluster) -> Iterator[Session]:
    """Connect the clients of ``cluster``, whose lock the caller holds, to plan a change and run it.

    Raises StalePlanError if another command changed the inventory after it was read.
    """
    with opened(cluster) as session:
        must_be_current(session.cluster)
        session.require_known_hosts()
        # Load Ansible in the background during planning; no playbook runs yet.
        session.playbooks.start()
        session.fail_over()
        session.begin_planning()
        try:
            yield session
        except SilentServerError as e:
            if not session.has_api:
                e.hint = failover.lost_endpoint_hint(session.kube, session.cluster) or e.hint
            raise
