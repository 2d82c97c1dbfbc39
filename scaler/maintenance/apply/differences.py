"""Compare the hosts that run with the hosts that the inventory lists, and order the rounds that make them equal."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal, NamedTuple

from scaler.applied.groups import ACTIVE_GROUPS, names_by_group, names_of
from scaler.errors import GuardError, InputError, PreflightError
from scaler.model import quorum
from scaler.model.findings import Finding
from scaler.model.plans.changes import REMOVE_COMMANDS
from scaler.model.rejoin import RUN_ANNOTATION
from scaler.model.summaries import host_list
from scaler.workers.scale.standby import check_limits

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.applied.running import RunningCluster
    from scaler.model.status import ReturnedHost

ROLES = {"loadbalancers": "a load balancer", "etcd": "a member of etcd", "masters": "a master", "workers": "a worker"}


class RoundRequest(NamedTuple):
    """What one round does with the hosts ``names`` of ``group``; a round for settings finds its own hosts."""

    action: Literal["backends", "configure", "repair", "add", "remove"]
    group: str = ""
    names: tuple[str, ...] = ()
    was_interrupted: bool = False


BACKENDS = RoundRequest("backends")
SETTINGS = RoundRequest("configure")
# New settings for the services that keep the API endpoint from answering.
ENDPOINT = RoundRequest("repair")


class HostDifferences:
    """The hosts that are ``missing`` or ``surplus``, by group.

    ``blocked`` has the reason for each host that differs in a way that apply does not correct. Raises InputError if the
    inventory's groups contradict each other.
    """

    def __init__(self, running: RunningCluster, returned: Sequence[ReturnedHost]) -> None:
        self._returned = returned
        self.running = running
        self._wanted = names_by_group(running.listed)
        self._actual = names_by_group(running.cluster)
        self.missing = {group: self._wanted[group] - self._actual[group] for group in ACTIVE_GROUPS}
        self.surplus = {group: self._actual[group] - self._wanted[group] for group in ACTIVE_GROUPS}
        self.blocked = dict(running.unverified)
        self._merge_roles_of_masters()
        self._block_changed_roles()
        self._block_other_runs()
        self._block_changed_addresses()
        # The kubelet of a fenced master can register a Node, which looks like a worker's.
        self.blocked |= {host.name: f"{host.message}; {host.advice}" for host in returned}

    def rounds(self, *, prune: bool) -> list[RoundRequest]:
        """Return the rounds in their order: interrupted ones, repairs, settings, additions, removals if ``prune``."""
        to_repair = self._in_order(self._masters_without_node())
        if self.running.stale_balancers and not to_repair:
            # The repair of any master corrects the backends of all load balancers.
            to_repair = self._in_order(self._actual["masters"])[:1]
        repair = RoundRequest("repair", "masters", to_repair)
        requests = [RoundRequest("add", group, self._in_order(self.missing[group])) for group in ACTIVE_GROUPS]
        if prune:
            groups = reversed(ACTIVE_GROUPS)
            requests += [RoundRequest("remove", group, self._in_order(self.surplus[group])) for group in groups]
        first = []
        later = []
        for request in requests:
            begun = tuple(name for name in request.names if self._is_begun(name, request))
            first.append(request._replace(names=begun, was_interrupted=True))
            later.append(request._replace(names=tuple(name for name in request.names if name not in begun)))
        backends = [BACKENDS] if self.running.cluster.settings.managed_backends else []
        endpoint = [ENDPOINT] if self.running.is_endpoint_down and not self.running.listed.settings.adopted else []
        in_order = (*endpoint, *first, repair, *backends, SETTINGS, *later)
        return [request for request in in_order if request.names or not request.group]

    def without_settings(self) -> tuple[str, ...]:
        """Return the hosts that get no settings, because they leave, change their role, or belong to another run."""
        names = set(self.running.open_changes) | (self._actual["workers"] - self._wanted["workers"])
        names |= self.surplus["masters"] | self.surplus["etcd"]
        names |= self.surplus["loadbalancers"] - self._wanted["masters"] - self._wanted["workers"]
        return tuple(sorted(names))

    def describe(self) -> dict[str, str]:
        """Return how each host differs from the inventory, apart from its settings."""
        reasons = dict.fromkeys(self._masters_without_node(), "its Node is missing or has not finished joining")
        reasons |= dict.fromkeys(self.running.stale_balancers, "its backends are not the masters")
        for group in ACTIVE_GROUPS:
            reasons |= dict.fromkeys(self.missing[group], f"it is not {ROLES[group]} yet")
            reasons |= dict.fromkeys(self.surplus[group], f"it is still {ROLES[group]}")
        for name, kind in self.running.unknown.items():
            reasons[name] = f"it is {kind} that the inventory does not have"
        return reasons | self.blocked

    def warnings(self, *, prune: bool) -> list[Finding]:
        """Return the hosts that stay in the cluster, although no group of the inventory has them."""
        warnings = []
        for group in () if prune else ACTIVE_GROUPS:
            warnings += [
                Finding.action(
                    "not-pruned", f"still {ROLES[group]}", fix="to remove: scaler apply --prune", subject=name
                )
                for name in self._in_order(self.surplus[group])
            ]
        message = "in the cluster, but not in the inventory, so never removed"
        fix = "list each host in its group, or under 'standby' for --prune"
        warnings += [Finding.action("unlisted-host", message, fix=fix, subject=name) for name in self.running.unknown]
        return warnings

    def must_list_no_returned_host(self) -> None:
        """Raise PreflightError if the inventory gives a role to a fenced host that runs with its old data."""
        for host in self._returned:
            if any(host.name in names for names in self._wanted.values()):
                raise PreflightError(host.message, hint=host.advice)

    def must_end_odd(self, requests: Sequence[RoundRequest]) -> None:
        """Raise GuardError if ``requests`` change the number of etcd's voting members to an even one."""
        group = "masters" if self.running.cluster.has_stacked_etcd else "etcd"
        before = self._actual["etcd"]
        after = _names_after(before, group, requests)
        why = quorum.why_even(len(after))
        if not why or len(after) == len(before):
            return
        remedy = "use --prune" if after & self.surplus[group] else f"list an odd number of hosts under '{group}'"
        raise GuardError(
            f"etcd would end with an even number of voting members: {why}", hint=f"{remedy}, or use --allow-even"
        )

    def must_keep_pool_limits(self, requests: Sequence[RoundRequest]) -> None:
        """Raise GuardError if ``requests`` take a pool below its min, or above its max."""
        listed = self.running.listed
        before = self._actual["workers"]
        after = _names_after(before, "workers", requests) - _names_after(set(), "masters", requests)
        for pool in listed.settings.pools:
            in_pool = {name for name, host in listed.hosts().items() if host.pool == pool}
            try:
                check_limits(listed.settings.pools, pool, len(after & in_pool), len(before & in_pool))
            except GuardError as e:
                e.hint = f"change the workers of pool {pool} or its limits in the inventory; nothing was changed"
                raise

    def _in_order(self, names: set[str]) -> tuple[str, ...]:
        """Return those of ``names`` that are not blocked, in the order of the inventory."""
        return tuple(name for name in self.running.listed.hosts() if name in names and name not in self.blocked)

    def _is_begun(self, name: str, request: RoundRequest) -> bool:
        change = self.running.open_changes.get(name)
        return change is not None and change.group == request.group

    def _masters_without_node(self) -> set[str]:
        if not self.running.listed.settings.masters_are_nodes:
            return set()
        joined = {node.name for node in self.running.state.nodes if RUN_ANNOTATION not in node.metadata.annotations}
        return (self._actual["masters"] & self._wanted["masters"]) - joined

    def _merge_roles_of_masters(self) -> None:
        """Leave a master's etcd member, load balancer and former role to the round that adds or removes the master."""
        listed = self.running.listed
        if self.running.cluster.has_stacked_etcd and listed.etcd:
            apart = self.missing["etcd"] ^ self.missing["masters"]
            apart |= self.surplus["etcd"] ^ (self.surplus["masters"] & self._actual["etcd"])
            self._refuse(apart, "etcd runs on the masters", "list each in both 'masters' and 'etcd', or in neither")
            self.missing["etcd"] = set()
            self.surplus["etcd"] = set()
        else:
            new = self.missing["etcd"] | self.missing["masters"]
            both = new & self._wanted["etcd"] & self._wanted["masters"]
            self._refuse(both, "etcd runs on its own hosts", "list each in only one of 'masters' and 'etcd'")
        if listed.settings.masters_are_loadbalancers:
            unlisted = self.missing["masters"] - self._wanted["loadbalancers"]
            self._refuse(unlisted, "masters_are_loadbalancers is set", "list each under 'loadbalancers' too")
            self.missing["loadbalancers"] -= self.missing["masters"]
        if listed.settings.api_port == listed.settings.api_server_port:
            both = self.missing["masters"] & self.missing["loadbalancers"]
            reason = f"a load balancer and an API server cannot share port {listed.settings.api_port}"
            self._refuse(both, reason, "list each in only one of 'masters' and 'loadbalancers'")
        self.surplus["loadbalancers"] -= self.surplus["masters"]
        self.surplus["workers"] -= self.missing["masters"]

    def _refuse(self, names: set[str], reason: str, remedy: str) -> None:
        if names:
            raise InputError(
                f"{self.running.listed.hosts_file}: the groups of {host_list(sorted(names))} do not fit: {reason}",
                hint=f"{remedy}; nothing was changed",
            )

    def _block_changed_roles(self) -> None:
        """Block the hosts that have left a group for another one than standby: a removal resets the whole host."""
        on_standby = names_of(self.running.listed.waiting())
        for group in ACTIVE_GROUPS:
            moved = self.surplus[group] - on_standby
            if group == "loadbalancers":
                # A master can give up its load balancer.
                moved -= self._actual["masters"]
            for name in moved:
                self.blocked[name] = (
                    f"it is {ROLES[group]}, and cannot change its role in one step; "
                    "first list it only under 'standby', and run: scaler apply --prune"
                )

    def _block_other_runs(self) -> None:
        """Block the hosts of unfinished runs whose goal is not that of the inventory."""
        for name, change in self.running.open_changes.items():
            same_goal = self.missing if change.joins else self.surplus
            if name not in same_goal[change.group]:
                self.blocked[name] = f"run {change.run} is unfinished: {change.advice}"

    def _block_changed_addresses(self) -> None:
        """Block the nodes whose name the inventory has given to another address, as after a machine was replaced."""
        hosts = self.running.listed.hosts()
        for group in ("masters", "workers"):
            for name in self._actual[group] & self._wanted[group]:
                node = self.running.state.node(name)
                if node and not node.ready and node.internal_ip not in {"", *hosts[name].aliases}:
                    self.blocked[name] = (
                        f"the inventory has {hosts[name].address}, its Node has {node.internal_ip} and is not Ready; "
                        f"if the old machine is permanently lost: {lost_host_command(group, name)}"
                    )


def lost_host_command(group: str, name: str) -> str:
    """Return the command that removes the permanently lost host ``name`` from ``group``."""
    command = f"scaler {REMOVE_COMMANDS[group]} {name} --dead"
    return f"{command} --allow-even" if group in {"masters", "etcd"} else command


def _names_after(before: set[str], group: str, requests: Iterable[RoundRequest]) -> set[str]:
    """Return the hosts ``before`` with those that ``requests`` add to ``group``, and without those that they remove."""
    names = set(before)
    for request in requests:
        if request.group == group and request.action == "add":
            names.update(request.names)
        elif request.group == group and request.action == "remove":
            names.difference_update(request.names)
    return names
