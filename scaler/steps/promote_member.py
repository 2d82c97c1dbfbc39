"""Promote the learner: from then on it counts for quorum, and scaler undoes nothing on its host automatically."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError, StepError
from scaler.gateways.clock import wait_until
from scaler.plan import quorum
from scaler.reference.master import ETCD
from scaler.steps import etcd_health, inherited
from scaler.steps.base import Irreversible
from scaler.steps.etcd_health import peer_url, wait_until_stable

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.etcd import EtcdState, Member
    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

PROMOTE_SECONDS = 60.0
# Here it is enough that all members agree. The next membership change waits for as long as etcd requires.
HOLD_SECONDS = 2.0


class MemberPromoted(Irreversible):
    """Ensure that the member list and the member itself report a voting member."""

    title = "Promote the learner"
    commits = (
        "it is a voting member of etcd, which is never removed automatically; its files and its member stay. "
        "Run the same command again: it continues from the cluster's state"
    )

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan, settings
        return [
            "compare its settings with the voting members, and the size of the database with its own quota",
            "member promote; after an error the member list decides. From here on nothing is rolled back",
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Promote the learner, and wait until etcd is stable."""
        for host in hosts:
            inherited.must_equal_the_others(context, host, [ETCD])
            self._promote(context, peer_url(host))
            state = wait_until_stable(context.etcd, context.clock, context.own_members, hold=HOLD_SECONDS)
            count = len(state.voting_members)
            context.note({"voter": host.name, "voters": count, "quorum": quorum.quorum(count)})
            context.say(f"{count} voting members, quorum {quorum.quorum(count)}: {quorum.tolerance(count)} may fail")
        return {}

    def _promote(self, context: StepContext, url: str) -> None:
        last = ""

        def votes() -> bool:
            nonlocal last
            try:
                state = context.etcd.inspect()
                member = _found(state, url)
                if not member.learner:
                    return not any(s.learner for s in context.etcd.status([member]).values())
                leader = _may_be_promoted(state, member)
                _must_have_room(etcd_health.with_quotas(context.etcd, state), member)
                context.note({"intent": "member promote", "member": member.hex})
                context.etcd.promote(member, leader)
            except StepError:
                raise
            except ScalerError as e:
                # The learner is not in sync yet, or the response was lost: the next read of etcd's state shows which.
                last = e.message
            return False

        if not wait_until(context.clock, votes, timeout=PROMOTE_SECONDS, every=1.0):
            raise StepError(f"etcd does not promote the learner at {url}: {last}")


def _must_have_room(state: EtcdState, learner: Member) -> None:
    """Raise StepError if the database nearly fills the learner's quota: its alarm would stop the cluster's writes."""
    size, quota = max(status.db_size for status in state.status.values()), etcd_health.quota_of(state, learner)
    if etcd_health.is_full(size, quota):
        raise StepError(
            f"{learner.called}: the database has {size >> 20} MiB, more than {etcd_health.FULL:.0%} of the learner's "
            f"quota of {quota >> 20} MiB",
            hint="raise quota-backend-bytes on the members, or compact and defragment: etcdctl compact, etcdctl defrag",
        )


def _found(state: EtcdState, url: str) -> Member:
    member = state.at(url)
    if member is None:
        raise StepError(f"the learner at {url} is no longer in etcd's list")
    return member


def _may_be_promoted(state: EtcdState, learner: Member) -> Member:
    """Return the leader, which gets the request; raises ScalerError if the learner does not answer.

    etcd itself would promote a learner that has failed since it caught up.
    """
    if state.leader is None:
        raise ScalerError("etcd has no leader now")
    if learner.id not in state.status:
        raise ScalerError("the learner does not answer")
    return state.leader


STEP = MemberPromoted()
