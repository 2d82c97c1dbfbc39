"""Refuse etcd versions that cannot add members safely, and warn of known errors, as listed in etcd's changelogs."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.versions import facts, newest_row, parts

if TYPE_CHECKING:
    from collections.abc import Iterator

FIRST_WITH_LEARNERS = (3, 4, 0)
# Before these releases, a crash, an error or an incoming snapshot during a defragmentation can damage the member.
_DEFRAGMENT_SAFELY = ((3, 4, 38), (3, 5, 23), (3, 6, 5))


def parse(version: str) -> tuple[int, int, int]:
    """Return the three numbers of ``version``, like 3.5.9."""
    major, minor, patch = (int(part) for part in version.split("."))
    return major, minor, patch


def refusal(version: str) -> str:
    """Return why members cannot be added safely with ``version``; empty where they can."""
    if parse(version) < FIRST_WITH_LEARNERS:
        return (
            f"etcd {version} has no learners (added in 3.4): a new member counts towards quorum before it starts, "
            "so adding a second member blocks all writes until that member runs"
        )
    return ""


def needed_to_defragment(version: str) -> str:
    """Return the release that ``version`` needs an upgrade to before it defragments safely; empty if none."""
    found = parts(version)
    first = next((each for each in _DEFRAGMENT_SAFELY if each[:2] >= found[:2]), found)
    return ".".join(map(str, first)) if found < first else ""


def known_issues(version: str) -> tuple[str, ...]:
    """Return warnings about bugs of ``version`` that follow a member change; none if the patch version is unknown."""
    found = parts(version)
    if len(found) < len(FIRST_WITH_LEARNERS):
        return ()
    if (3, 5, 1) <= found < (3, 5, 20):
        warning = (
            f"etcd {version} does not persist a learner's promotion in the v3 store: after an upgrade to 3.6 "
            "voting members come back as learners; upgrade to 3.5.26 or newer before 3.6"
        )
        return (warning,)
    if (3, 5, 20) <= found < (3, 5, 24) or (3, 6, 0) <= found < (3, 6, 4):
        return (f"etcd {version} may carry an unpersisted promotion across an upgrade; newer patches fix it",)
    return ()


def check_kubernetes(version: str, kubernetes: str) -> Iterator[str]:
    """Yield a message if etcd ``version`` is older than the oldest known to work with this version of Kubernetes."""
    least = newest_row(facts().etcd_min, kubernetes)
    if least and parts(version) and parts(version) < parts(least):
        yield f"etcd {version} is older than Kubernetes {kubernetes} is known to run with: {least} or newer"


def bumps_revision(version: str) -> bool:
    """Return whether ``snapshot restore`` of ``version`` has --bump-revision."""
    return parts(version) >= (3, 5, 10) or (3, 4, 27) <= parts(version) < (3, 5, 0)
