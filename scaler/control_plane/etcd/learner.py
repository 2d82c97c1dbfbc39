"""Add a host to etcd as a learner, and start it.

etcd reports that it is ready only when it has the leader's data, and gigabytes take longer than systemd's 90 s. The
timeout is disabled in /run, for this start only: when a master boots, its API server waits for the end of etcd's start.

A learner does not count for quorum, so writes continue whether it starts or not.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.clients.ssh import host_script
from scaler.clients.timeouts import limit_text, scaled
from scaler.control_plane.etcd.health import retry_until_done
from scaler.control_plane.steps.place_files import ETCD_UNIT, INITIAL_CLUSTER, install_hosts
from scaler.errors import GuardError, ScalerError, StepError
from scaler.model.etcd import peer_url
from scaler.model.journal_facts import AddLearnerIntent, MemberAdded, RemoveLearnerIntent, RemoveMemberIntent
from scaler.model.plans.step import NoUndo, Step
from scaler.model.run_state import RunState
from scaler.session.units.control import log_excerpt

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.etcd import Member
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures


# etcd refuses a membership change for 5 s after a member was restarted. After each refusal scaler reads the member list
# and tries again; it never bypasses a refusal.
ADD_SECONDS = 20.0
REMOVE_SECONDS = 30.0
START_SECONDS = 30.0
# How many seconds scaler waits for the unit; after that the start continues by itself. Even a small learner can need
# 7 s: if the leader's snapshot already contains the learner's announcement, etcd waits for that request's timeout.
# systemd reports the end of that wait at once, while a request to the learner may hang until its own timeout.
UNIT_WAIT_SECONDS = 8


def _earlier_peer_urls(context: StepContext) -> set[str]:
    """Return the peer URLs of the members that the continued runs may have added or removed."""
    facts_with_url = (AddLearnerIntent, MemberAdded, RemoveMemberIntent)
    return {fact.peer_url for fact in context.earlier_facts if isinstance(fact, facts_with_url) and fact.peer_url}


# The peer URLs of the members that this run, or a run that it continues, may have added.
_REQUESTED_PEER_URLS = RunState[set[str]](_earlier_peer_urls)


def has_lost_its_member(context: StepContext, host: Host) -> bool:
    """Return whether an unfinished run has added a member for ``host`` that etcd no longer has."""
    url = peer_url(host)
    return url in context[_REQUESTED_PEER_URLS] and _find_member(context, url) is None


def restore_start_timeout(context: StepContext, host: Host) -> None:
    """Restore the timeout of etcd's starts on ``host``; raises StepError if that fails.

    systemd's timeout is disabled for a learner's first start. Call this only after that start has ended: the restored
    timeout would also apply to a start in progress.
    """
    _set_start_timeout(context, host, unlimited=False)


def _set_start_timeout(context: StepContext, host: Host, *, unlimited: bool) -> None:
    """Disable or restore systemd's timeout for the start of etcd on ``host``."""
    request = {"unit": ETCD_UNIT, "unlimited": unlimited}
    error_text = f"{host.name}: cannot set the start timeout of {ETCD_UNIT}"
    host_script.must_change(context.ssh, host, "etcd.start.set_unlimited", request, failed=error_text)


class AddLearner(Step):
    """Ensure that the member list has exactly one learner, with the host's peer URL, and the journal has its ID."""

    name = "learner_added"
    title = "Add the member to etcd as a learner"
    phase = "Join etcd"
    words = "add as a learner"
    description = ("Add the host to etcd as a learner, and record its ID in the journal.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Add each host to etcd as a learner unless it is a member already, and record its ``initial-cluster``.

        Raises GuardError if the host has a learner that scaler did not add.
        """
        for host in hosts:
            url = peer_url(host)
            member = _find_or_add_member(context, host)
            context.own_members.add(member.id)
            context.note(MemberAdded(member=member.hex, peer_url=url))
            name = context.installer.masters.member_name(host)
            context[INITIAL_CLUSTER][host.name] = initial_cluster(context.etcd.members(), name, url)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Stop etcd on the host, if it is reachable, and remove the learner; a voting member is not removed."""
        url = peer_url(host)
        if url not in context[_REQUESTED_PEER_URLS]:
            return
        _must_not_vote(_find_member(context, url))
        try:
            host_script.run_change(context.ssh, host, "units.stop", {"units": [ETCD_UNIT]}, timeout=120)
            restore_start_timeout(context, host)
        except ScalerError as e:
            context.say(f"{host.name} is unreachable ({e.message}); removing its learner anyway")
        if why := retry_until_done(context.clock, partial(_remove_learner, context, url), timeout=REMOVE_SECONDS):
            why += f"; waited {limit_text(REMOVE_SECONDS)}"
            raise StepError(f"the learner at {url} is still in etcd's list: {why}; etcdctl member remove removes it")


def initial_cluster(members: tuple[Member, ...], name: str, peer_url: str) -> str:
    """Return etcd's ``initial-cluster`` setting for the new member with ``name`` and ``peer_url``.

    The setting lists the members that have started, and then the new member. In ``members``, only a member that has
    started has a name.
    """
    entries = []
    for member in members:
        has_started = bool(member.name)
        is_new_member = peer_url in member.peer_urls
        if has_started and not is_new_member:
            entries += [f"{member.name}={url}" for url in member.peer_urls]
    return ",".join([*entries, f"{name}={peer_url}"])


def _must_not_be_foreign_learner(context: StepContext, host: Host, member: Member) -> None:
    """Raise GuardError if the ``member`` on ``host`` is a learner that scaler did not add."""
    if member.learner and member.id not in context.own_members:
        raise GuardError(f"{host.name}: etcd has a learner that scaler did not add: {member.hex} at {peer_url(host)}")


def _must_not_vote(member: Member | None) -> None:
    """Raise StepError if ``member`` is a voting member."""
    if member and not member.learner:
        raise StepError(f"{member.called} is a voting member; no change of etcd is rolled back")


def _remove_learner(context: StepContext, url: str) -> str:
    """Request the removal of our learner at ``url``; return an empty string once the member list lacks it."""
    member = _find_member(context, url)
    if member is None:
        return ""
    _must_not_vote(member)
    context.note(RemoveLearnerIntent(removed=member.hex))
    context.etcd.remove(member)
    return "etcd accepted the request"


def _find_member(context: StepContext, url: str) -> Member | None:
    """Return etcd's member with the peer URL ``url``, if there is one."""
    return next((member for member in context.etcd.members() if url in member.peer_urls), None)


def _find_or_add_member(context: StepContext, host: Host) -> Member:
    """Return the member of ``host``, added as a learner if etcd has none; record its peer URL for a rollback."""
    url = peer_url(host)
    existing_member = _find_member(context, url)
    if existing_member is not None:
        # An earlier run may have added the member. Refuse a learner that scaler did not add.
        _must_not_be_foreign_learner(context, host, existing_member)
        context[_REQUESTED_PEER_URLS].add(url)
        return existing_member
    context.note(AddLearnerIntent(peer_url=url))
    # Record the URL before the request, which may take effect even if it fails.
    context[_REQUESTED_PEER_URLS].add(url)
    return _add_learner(context, url)


def _add_learner(context: StepContext, url: str) -> Member:
    """Request a learner with the peer URL ``url`` until etcd lists it; return the new member."""

    def attempt() -> str:
        try:
            context.etcd.add_learner(url)
        except ScalerError as e:
            reason_if_missing = e.message or e.kind
        else:
            reason_if_missing = "etcd accepted the request, but does not list it"
        # The member list decides: a request whose response was lost may have succeeded.
        return "" if _find_member(context, url) else reason_if_missing

    if why := retry_until_done(context.clock, attempt, timeout=ADD_SECONDS):
        raise StepError(f"cannot add the learner to etcd: {why}; waited {limit_text(ADD_SECONDS)}")
    member = _find_member(context, url)
    if member is None or not member.learner:
        raise StepError(f"etcd's list has no learner at {url}, although it was added")
    return member


ADD_LEARNER = AddLearner()


class StartLearner(NoUndo):
    """Ensure that the member list has the member's name, which etcd gets from the member itself.

    The member answers only when it has caught up; the next step waits for that.
    """

    name = "learner_started"
    title = "Start the learner"
    phase = "Join etcd"
    words = "start"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan, settings
        return [f"Start etcd, and wait up to {scaled(START_SECONDS):g} s until the learner is listed as started."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Configure and start etcd on each host, and wait until etcd lists the member as started."""
        for host in hosts:
            # etcd is ready only once it has the leader's data, which can take longer than systemd's start timeout.
            # A later step restores the timeout.
            _set_start_timeout(context, host, unlimited=True)
            # install_hosts waits only briefly for the unit; the start then continues in the background.
            if failures := install_hosts(context, [host], [ETCD_UNIT], start_seconds=UNIT_WAIT_SECONDS):
                raise StepError(f"{host.name}: {failures[host.name]}")
            why_unstarted = partial(_why_unstarted, context, host)
            if why := retry_until_done(context.clock, why_unstarted, timeout=START_SECONDS):
                raise StepError(
                    f"{host.name}: its etcd member has not started after {limit_text(START_SECONDS)}: {why}"
                    + log_excerpt(context, host, ETCD_UNIT)
                )
        return {}


def _why_unstarted(context: StepContext, host: Host) -> str:
    """Return why the member of ``host`` does not count as started; empty once etcd lists its name."""
    member = _find_member(context, peer_url(host))
    if member is None:
        return "it is no longer in etcd's list"
    # etcd lists a member without a name until the member has started.
    has_started = bool(member.name)
    return "" if has_started else "etcd lists it as unstarted"


START_LEARNER = StartLearner()
