"""Plan the rounds of add-master: all in advance, and each again on the cluster that the earlier ones have left.

1. Prepare the running control plane. 2. Add the masters. 3. Move the nodes to the new endpoint. 4. Restart the API
servers that no load balancer could take out of service before.

The nodes are moved last: so all that precedes the first promotion is on the masters, and can be rolled back.
"""

from dataclasses import dataclass, field
from typing import NamedTuple
lazy from collections.abc import Callable, Iterator, Sequence

from scaler.control_plane.add import planning as add
from scaler.control_plane.add import repair_recipe
from scaler.control_plane.add.recipe import command_for
from scaler.control_plane.endpoint import addresses_of
from scaler.control_plane.load_balancers import files as balancer_files
from scaler.control_plane.steps import membership
from scaler.engine import history
from scaler.errors import PreflightError
from scaler.maintenance.endpoint import planning as endpoint
from scaler.maintenance.endpoint import target
from scaler.maintenance.growth import inventory, planning, recipe
from scaler.maintenance.growth.steps.etcd import read_member
from scaler.model import membership as rows
from scaler.model.findings import Finding
from scaler.model.plans.endpoint import find_owner
from scaler.model.plans.plan import CombinedPlan
from scaler.model.plans.step import Tag
from scaler.network import load_balancers
from scaler.session import refusals, refused_commands
lazy from scaler.maintenance.growth.etcd_settings import Member
lazy from scaler.model.drain import Drain
lazy from scaler.model.inventory import Cluster, Host
lazy from scaler.model.plans.endpoint_change import EndpointOptions
lazy from scaler.model.plans.plan import Plan
lazy from scaler.session.session import Session

type Planner = Callable[[Session], Plan]

_COMMAND = "add-master"
_MOVE = "set-endpoint"


class Request(NamedTuple):
    """The ``hosts`` that are to be masters, and the options of add-master."""

    hosts: Sequence[Host]
    allow_even: bool
    drain: Drain | None
    endpoint: EndpointOptions | None


class Round(NamedTuple):
    """A ``plan``, the ``session`` in which it was made, and the function that makes it again."""

    plan: Plan
    session: Session
    planner: Planner


@dataclass
class Growth:
    """The rounds of one ``request``."""

    request: Request
    progress: Callable[[str], None]
    rounds: list[Round] = field(default_factory=list)
    _read_obstacles: Callable[..., Sequence[Finding] | None] | None = None
    # Like that of a host which is down: a round with nothing else to do has left it out.
    _findings_without_round: list[Finding] = field(default_factory=list)
    _member: Member | None = None

    def plan_all(self, session: Session, resumed: Plan | None = None, plan_rest: Planner | None = None) -> None:
        """Plan the rounds that have steps; ``plan_rest`` plans the rest of the run of ``resumed``."""
        planners: dict[str, Planner] = {
            recipe.CHANGE: self._plan_preparation,
            _COMMAND: self._plan_masters,
            _MOVE: self._plan_endpoint,
            "restarts": self._plan_restarts,
        }
        names = list(planners) if self.request.endpoint else list(planners)[:2]
        if resumed and plan_rest:
            self.request = self.request._replace(hosts=resumed.joining)
            names = names[names.index(resumed.change) :]
            planners[resumed.change] = plan_rest
        elif self.request.endpoint and not self._new_hosts(session.cluster) and _is_moving(session.cluster):
            names = names[names.index(_MOVE) :]
        if self.request.endpoint and self.request.endpoint.prepare:
            session.allow_preparation()
        self._read_obstacles = session.current_obstacles
        obstacles = refusals.obstacles_of(session, _COMMAND) if _COMMAND in names else ()
        # They are read once for all rounds.
        session.recheck_refusals_with(lambda *_, **__: obstacles)
        for name in names:
            earlier_plans = [each.plan for each in self.rounds]
            if name == _COMMAND:
                self._must_remove(session.cluster, obstacles, earlier_plans)
                session.recheck_refusals_with(lambda *_, **__: ())
            own_session = self._session_after(session, earlier_plans)
            plan = self.plan_again(planners[name], own_session)
            if name == recipe.CHANGE and resumed:
                self.request = self.request._replace(hosts=plan.hosts)
            # An empty plan records that the resumed run is complete.
            if not plan.empty or (name != recipe.CHANGE and (plan.resumes or not self.request.endpoint)):
                self.rounds.append(Round(plan, own_session, planners[name]))
            else:
                self._findings_without_round += plan.warnings

    def plan_again(self, planner: Planner, session: Session) -> Plan:
        """Return the plan of one round, with what a resume needs for the later ones."""
        request = self.request
        name = target.name_of(session.cluster, request.endpoint, request.hosts) if request.endpoint else ""
        if session.cluster.settings.masters_from_reference:
            # A later change of a certificate that kubelets also get would break a kubectl logs or exec.
            session.planning.expect_endpoint(name)
        plan = planner(session)
        if plan.kind.precedes_join:
            plan = plan.model_copy(update={"allow_even": request.allow_even, "drain": request.drain})
        if request.endpoint is None or planner == self._plan_restarts:
            return plan
        warnings = tuple(each for each in plan.warnings if each.cause != "single-point-of-failure")
        options = request.endpoint.model_copy(update={"prepare": session.may_prepare})
        return plan.model_copy(update={"final_endpoint": options, "warnings": warnings})

    def combined(self, cluster: Cluster) -> CombinedPlan:
        """Return the plan of the whole command."""
        plans = tuple(each.plan for each in self.rounds)
        warnings = tuple(self._findings_without_round)
        return CombinedPlan.of(plans, change=_COMMAND, cluster=cluster.name, adds_to="masters", warnings=warnings)

    def update_inventory(self, session: Session) -> None:
        """After the last round, delete what the inventory has about obstacles that are removed."""
        if not (self._read_obstacles and _COMMAND in session.cluster.settings.refused_commands):
            return
        causes = {each.cause for each in self._read_obstacles(session, _COMMAND, dead=False) or ()}
        # The operator has named the site's load balancer.
        if causes <= ({refused_commands.UNKNOWN_BALANCERS} if self.request.endpoint else set()):
            self.progress("deleting the outdated refused_commands from the inventory")
            inventory.delete_workarounds(session.cluster)

    def _new_hosts(self, cluster: Cluster) -> list[Host]:
        masters = {master.name for master in cluster.masters}
        return [host for host in self.request.hosts if host.name not in masters]

    def _session_after(self, session: Session, earlier_plans: Sequence[Plan]) -> Session:
        if not earlier_plans:
            return session
        if not earlier_plans[0].has_step(Tag.MOVES_ETCD):
            return session.for_next_plan(session.cluster, earlier_plans)
        self._member = self._member or read_member(session.ssh, session.cluster.etcd[0])
        return planning.session_before_move(session, self._member, earlier_plans)

    def _must_remove(self, cluster: Cluster, obstacles: Sequence[Finding], earlier_plans: Sequence[Plan]) -> None:
        """Raise PreflightError if an obstacle of add-master stays, or the new masters would lack an endpoint."""
        moves_etcd = any(plan.has_step(Tag.MOVES_ETCD) for plan in earlier_plans)
        removed = {refused_commands.ENDPOINT_ON_MASTER}
        if earlier_plans:
            removed.add(refused_commands.LACKS_ADDRESS)
        if moves_etcd:
            removed.add(refused_commands.PLAIN_ETCD)
        if self.request.endpoint:
            removed |= {refused_commands.UNKNOWN_BALANCERS, refused_commands.UNKNOWN_LOCAL_BALANCERS}
        refusals.refuse(cluster, _COMMAND, [each for each in obstacles if each.cause not in removed])
        if self.request.endpoint:
            return
        is_name_of_master = any(each.cause == refused_commands.ENDPOINT_ON_MASTER for each in obstacles)
        # An outage is accepted only for a highly available result.
        if is_name_of_master or (moves_etcd and _is_on_master(cluster)):
            raise self._without_endpoint(cluster)

    def _without_endpoint(self, cluster: Cluster) -> PreflightError:
        command = command_for(cluster, "masters", self.request.hosts)
        if self.request.allow_even:
            command += " --allow-even"
        return PreflightError(
            f"the nodes reach the API at {cluster.settings.api_endpoint}, which is {cluster.masters[0].name} itself",
            hint=f"give them an endpoint that all masters serve, with a free address: {command} --vip ADDRESS; "
            f"or with a load balancer of your site: {command} --address HOST:PORT; nothing was changed",
        )

    def _plan_preparation(self, session: Session) -> Plan:
        return planning.prepare(session, self._new_hosts(session.cluster), progress=self.progress)

    def _plan_masters(self, session: Session) -> Plan:
        request = self.request
        return add.plan_masters(
            session, request.hosts, allow_even=request.allow_even, progress=self.progress, drain=request.drain
        )

    def _plan_endpoint(self, session: Session) -> Plan:
        assert self.request.endpoint  # noqa: S101 - only then is there such a round
        return endpoint.prepare(session, self.request.endpoint, progress=self.progress)

    def _plan_restarts(self, session: Session) -> Plan:
        """Return the plan that gives the first masters all members of etcd, behind the new load balancers."""
        earlier_plans = session.planning.earlier_rounds.plans
        *_, cluster = clusters_after(session.cluster, earlier_plans)
        table = membership.inspect(session.context_for_planning(_COMMAND), query_workers=False)
        has_restarts = any(plan.has_step(Tag.RESTARTS_API_SERVERS) for plan in earlier_plans)
        is_done_earlier = has_restarts and _has_balancers(session.cluster)
        wrong = []
        for row in table.rows if _has_balancers(cluster) and not is_done_earlier else ():
            if row.kind is rows.RowKind.ETCD_LIST:
                running = _as_running(session, row)
                wrong += [running] if repair_recipe.difference(running, cluster) else []
        hosts = [cluster.hosts()[row.owner] for row in wrong]
        plan = repair_recipe.plan(_COMMAND, cluster, hosts, wrong, all_ready=True, later=())
        restart = "its API server restarts; a client that still uses its own address has to wait"
        warnings = tuple(Finding.impact("api-server-restarts", restart, subject=host.name) for host in hosts)
        plan = plan.model_copy(update={"present": (), "warnings": warnings})
        return plan if earlier_plans else balancer_files.add_to_plan(session.context(plan), session.ssh)


def _as_running(session: Session, row: rows.MembershipRow) -> rows.MembershipRow:
    """Return the --etcd-servers of a master once etcd is moved."""
    if session.planning.earlier_rounds.moves_etcd:
        return rows.etcd_list(row.owner, [row.owner])
    return row


def _is_moving(cluster: Cluster) -> bool:
    """Return whether a move of the endpoint is unfinished; the rounds before it have ended then."""
    return any(run.change == _MOVE for run in history.unfinished(history.runs(cluster.name)))


def _has_balancers(cluster: Cluster) -> bool:
    return bool(load_balancers.driver_for(cluster.settings.loadbalancer).balancers(cluster))


def _is_on_master(cluster: Cluster) -> bool:
    """Return whether the nodes reach the API only at a master's own address."""
    name = cluster.settings.api_host
    return not _has_balancers(cluster) and bool(find_owner(cluster.masters, name, addresses_of(name)))


def clusters_after(cluster: Cluster, plans: Sequence[Plan]) -> Iterator[Cluster]:
    """Yield ``cluster``, and then the cluster as each of ``plans`` leaves it."""
    yield cluster
    for plan in plans:
        if plan.endpoint:
            cluster = plan.endpoint.applied_to(cluster, plan.hosts)
        elif not plan.kind.precedes_join:
            etcd = (*cluster.etcd, *plan.joining) if cluster.has_stacked_etcd else cluster.etcd
            cluster = cluster.model_copy(update={"masters": (*cluster.masters, *plan.joining), "etcd": etcd})
        yield cluster
