"""Check the settings that are meant for a single start of etcd."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.lint.rules import LintCheck, LintFinding, LintSubject, defect

if TYPE_CHECKING:
    from collections.abc import Iterator


def _check_bootstrap(subject: LintSubject) -> Iterator[LintFinding]:
    """Find installed members that found a cluster of their own when they start."""
    etcd = subject.component
    if etcd.name != "etcd" or subject.machine is None:
        return
    state, members = etcd.etcd_setting("initial-cluster-state"), etcd.etcd_setting("initial-cluster")
    if state and state.value == "new" and members and "," not in members.value:
        yield defect(
            f"{state.display_name}: if this member loses its data, it founds an empty cluster, and API servers use it",
            state.place,
            instead="existing; no restart is needed",
            warning=True,
        )


CHECKS = (LintCheck("bootstrap", _check_bootstrap),)
