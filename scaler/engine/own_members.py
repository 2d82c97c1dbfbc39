"""Find the members of etcd that scaler added: only such a learner may be promoted or removed."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine.journal import read_facts
from scaler.errors import ScalerError
from scaler.model.journal_facts import AddLearnerIntent, MemberAdded, PromoteIntent

if TYPE_CHECKING:
    from scaler.clients.etcd import Etcd


def member_ids_added_by_scaler(cluster: str, etcd: Etcd) -> set[int]:
    """Return the IDs of the members of etcd that runs on ``cluster`` added, according to their journals.

    A run records the peer URL before it adds a member, and the ID afterwards.
    If the run was killed in between, the ID is looked up among etcd's learners by that URL.
    """
    member_ids = set()
    urls_without_id: set[str] = set()
    for fact in read_facts(cluster):
        if isinstance(fact, AddLearnerIntent):
            urls_without_id.add(fact.peer_url)
        elif isinstance(fact, MemberAdded):
            member_ids.add(int(fact.member, 16))
            urls_without_id.discard(fact.peer_url or "")
        elif isinstance(fact, PromoteIntent):
            member_ids.add(int(fact.member, 16))
    if urls_without_id:
        member_ids |= _learners_at(etcd, urls_without_id)
    return member_ids


def _learners_at(etcd: Etcd, peer_urls: set[str]) -> set[int]:
    """Return the IDs of etcd's learners that have one of the ``peer_urls``; none if etcd cannot be read."""
    try:
        learners = [member for member in etcd.members() if member.learner]
    except ScalerError:
        return set()
    return {learner.id for learner in learners if peer_urls.intersection(learner.peer_urls)}
