"""``scaler apply --check``: find each host that differs from the inventory; no new host is examined."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.maintenance.apply.inventory import read_differences
from scaler.maintenance.settings import planning as settings
from scaler.plan.plan import Drain

if TYPE_CHECKING:
    from scaler.app.change import ChangeReport
    from scaler.app.session import Session

# No node is drained, so pods are no reason to refuse.
_ANY_DRAIN = Drain(force=True, delete_emptydir_data=True, allow_pending=True)


def compare(session: Session, report: ChangeReport) -> dict[str, str]:
    """Return the hosts that differ or could not be compared, each with the reason, sorted by name."""
    differences = read_differences(session, report)
    session.cluster = differences.running.cluster
    request = settings.SettingsRequest(_ANY_DRAIN, 1, leaving=differences.without_settings())
    plan = settings.prepare(session, request, progress=report.say)
    reasons = dict.fromkeys(plan.marks_changes, "its labels or taints differ")
    if plan.settings_change:
        for name, change in plan.settings_change.hosts.items():
            paths = ", ".join(file.path for file in change.files)
            reasons[name] = f"its settings differ: {paths}" if paths else "its last change of settings is unfinished"
    reasons |= plan.skipped | differences.describe()
    return dict(sorted(reasons.items()))
