"""The steps by which members join and leave etcd, one at a time."""

from typing import TYPE_CHECKING

from scaler.control_plane.etcd.health import WAIT_FOR_ETCD
from scaler.control_plane.etcd.leader import MOVE_ETCD_LEADER
from scaler.control_plane.etcd.learner import ADD_LEARNER, START_LEARNER
from scaler.control_plane.etcd.promote import PROMOTE_MEMBER, WAIT_FOR_LEARNER
from scaler.control_plane.etcd.remove_member import REMOVE_MEMBER, STOP_MEMBER
from scaler.control_plane.etcd.snapshot import SNAPSHOT_ETCD
from scaler.model.plans.recipe import together
lazy from scaler.model.plans.plan import StepSpec
lazy from scaler.model.plans.step import Step

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

JOIN = (ADD_LEARNER, START_LEARNER, WAIT_FOR_LEARNER, PROMOTE_MEMBER)
LEAVE = (MOVE_ETCD_LEADER, REMOVE_MEMBER, STOP_MEMBER)


def join(names: Sequence[str]) -> tuple[StepSpec, ...]:
    """Return the steps by which the hosts ``names`` become voting members."""
    return _member_by_member(names, *JOIN)


def leave(names: Sequence[str], voters: Collection[str]) -> tuple[StepSpec, ...]:
    """Return the steps by which the running hosts ``names`` leave etcd; only ``voters`` are still members."""
    return (
        *together([name for name in names if name not in voters], STOP_MEMBER),
        *_member_by_member([name for name in names if name in voters], *LEAVE),
        *together(names, WAIT_FOR_ETCD),
    )


def _member_by_member(names: Sequence[str], *steps: Step) -> tuple[StepSpec, ...]:
    """Return all ``steps`` for the first host, then for the next host, and so on; they change etcd's members.

    Between two hosts, the plan waits until etcd is stable and takes a snapshot. The caller plans that wait and that
    snapshot for the first host.
    """
    specs: list[StepSpec] = []
    for index, name in enumerate(names):
        if index > 0:
            specs += together([name], WAIT_FOR_ETCD, SNAPSHOT_ETCD)
        specs += together([name], *steps)
    return tuple(specs)
