"""Add the host to etcd as a learner.

A learner does not count for quorum, so writes continue whether it starts or not.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import GuardError, ScalerError, StepError
from scaler.gateways.clock import wait_until
from scaler.steps.etcd_health import peer_url
from scaler.steps.first_start import limited

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.etcd import Member
    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

# etcd refuses a membership change for 5 s after a member was restarted. After each refusal scaler reads the member list
# and tries again; it never bypasses a refusal.
TIMEOUT_SECONDS = 20.0
REMOVE_SECONDS = 30.0


class LearnerAdded:
    """Ensure that the member list has exactly one learner, with the host's peer URL, and the journal has its ID."""

    title = "Add the member to etcd as a learner"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan, settings
        return ["member add --learner, its ID into the journal; what it starts with is taken from the answer"]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Add the learner, unless a run of scaler already did; after an error, the member list shows the result."""
        for host in hosts:
            url = peer_url(host)
            member = _found(context, url)
            if member is None:
                context.note({"intent": "member add --learner", "peer_url": url})
                context.asked_for.add(url)
                member = _added(context, url)
            elif member.learner and member.id not in context.own_members:
                raise GuardError(f"{host.name}: a learner that no run of scaler added has its peer URL {url}")
            context.asked_for.add(url)
            context.own_members.add(member.id)
            context.note({"member": member.hex, "peer_url": url})
            name = context.reference.part(etcd=True).member_name(host) if context.reference else host.name
            context.initial_cluster[host.name] = initial_cluster(context.etcd.members(), name, url)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Stop etcd on the host, if it is reachable, and remove the learner; a voting member is not removed."""
        url = peer_url(host)
        if url not in context.asked_for:
            return
        _must_not_vote(_found(context, url))
        try:
            context.ssh.run(host, ["systemctl", "disable", "--now", "etcd.service"], timeout=120)
            limited(context, host)
        except ScalerError as e:
            context.say(f"{host.name} is not reached ({e.message}); its learner is removed all the same")
        _removed(context, url)


def initial_cluster(members: tuple[Member, ...], name: str, peer_url: str) -> str:
    """Return etcd's ``initial-cluster`` for the new member, from the member list after ``member add``.

    It has every peer URL of every member that has started, and that of the new member with its name, which the member
    list does not have yet.
    """
    others = [f"{m.name}={url}" for m in members if m.name and peer_url not in m.peer_urls for url in m.peer_urls]
    return ",".join([*others, f"{name}={peer_url}"])


def _must_not_vote(member: Member | None) -> None:
    if member and not member.learner:
        raise StepError(f"{member.called} is a voting member; no change of etcd is rolled back")


def _removed(context: StepContext, url: str) -> None:
    """Remove our learner with ``url``; check the member list after every attempt."""
    last = ""

    def is_removed() -> bool:
        nonlocal last
        try:
            member = _found(context, url)
            if member is None:
                return True
            if member.learner:
                context.note({"intent": "member remove", "removed": member.hex})
                context.etcd.remove(member)
                return False
        except ScalerError as e:
            last = e.message
            return False
        _must_not_vote(member)
        return False

    if not wait_until(context.clock, is_removed, timeout=REMOVE_SECONDS, every=1.0):
        raise StepError(f"the learner at {url} is still in etcd's list: {last}; etcdctl member remove takes it out")


def _found(context: StepContext, url: str) -> Member | None:
    return next((m for m in context.etcd.members() if url in m.peer_urls), None)


def _added(context: StepContext, url: str) -> Member:
    last = ""

    def added() -> bool:
        nonlocal last
        try:
            context.etcd.add_learner(url)
        except ScalerError as e:
            last = e.message
        try:
            return _found(context, url) is not None
        except ScalerError as e:
            last = e.message
            return False

    if not wait_until(context.clock, added, timeout=TIMEOUT_SECONDS, every=1.0):
        raise StepError(f"etcd does not take the learner: {last}")
    member = _found(context, url)
    if member is None or not member.learner:
        raise StepError(f"etcd's list has no learner at {url} though it was added: {last}")
    return member


STEP = LearnerAdded()
