"""Add a host to etcd as a learner, and start it.

etcd reports that it is ready only when it has the leader's data, and gigabytes take longer than systemd's 90 s. The
timeout is disabled in /run, for this start only: when a master boots, its API server waits for the end of etcd's start.

A learner does not count for quorum, so writes continue whether it starts or not.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import GuardError, ScalerError, StepError
from scaler.gateways.clock import wait_until
from scaler.steps.base import Irreversible
from scaler.steps.control_plane.place_files import ETCD_UNIT, place
from scaler.steps.etcd.health import peer_url
from scaler.steps.units import log

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.etcd import Member
    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext


_DIRECTORY = "/run/systemd/system/etcd.service.d"
_UNLIMITED = f"""
mkdir -p {_DIRECTORY} && printf '[Service]\\nTimeoutStartSec=0\\n' > {_DIRECTORY}/scaler-learner.conf &&
systemctl daemon-reload
"""
# daemon-reload would restore the timeout of a start in progress, so run this only after the start has ended.
_FILE = f"{_DIRECTORY}/scaler-learner.conf"
_LIMITED = f"[ ! -e {_FILE} ] || {{ rm {_FILE} && systemctl daemon-reload; }}"


def unlimited(context: StepContext, host: Host) -> None:
    """Disable the timeout of etcd's next start on ``host``; raises StepError if that fails."""
    _run(context, host, _UNLIMITED)


def limited(context: StepContext, host: Host) -> None:
    """Restore the timeout of etcd's starts on ``host``; raises StepError if that fails."""
    _run(context, host, _LIMITED)


def _run(context: StepContext, host: Host, script: str) -> None:
    result = context.ssh.run(host, ["sh", "-c", script], timeout=60)
    if result.status != 0:
        raise StepError(f"{host.name}: the limit of etcd's start cannot be set: {result.err.strip()}")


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


ADD_LEARNER = LearnerAdded()


START_SECONDS = 30.0
# How many seconds scaler waits for the unit; after that the start continues by itself.
UNIT_SECONDS = 5


class LearnerStarted(Irreversible):
    """Ensure that the member list has the member's name, which etcd gets from the member itself.

    The member answers only when it has caught up; the next step waits for that.
    """

    title = "Start the learner"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan, settings
        return [f"start etcd with what the cluster answered; its name in the list within {START_SECONDS:g} s"]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Write etcd's configuration, start the unit, and wait for the member's name."""
        for host in hosts:
            unlimited(context, host)
            place(context, host, [ETCD_UNIT], start_seconds=UNIT_SECONDS)
            self._wait_for_name(context, host)
        return {}

    def _wait_for_name(self, context: StepContext, host: Host) -> None:
        why = ""

        def started() -> bool:
            nonlocal why
            try:
                why = _what_is_missing(context, peer_url(host))
            except ScalerError as e:
                why = e.message
            return not why

        if not wait_until(context.clock, started, timeout=START_SECONDS, every=0.5):
            raise StepError(
                f"{host.name}: its member of etcd has not started after {START_SECONDS:g} s: {why}"
                + log(context, host, ETCD_UNIT)
            )


def _what_is_missing(context: StepContext, url: str) -> str:
    found = [m for m in context.etcd.members() if url in m.peer_urls]
    if not found:
        return "it is no longer in etcd's list"
    return "" if found[0].name else "the list has no name for it"


START_LEARNER = LearnerStarted()
