"""What scaler takes out of the way on a new host that has an earlier installation."""

from __future__ import annotations

from scaler.model.base import Value

# On the host. Files of another file system stay on it, in .scaler-aside at its mount point.
DIRECTORY = "/var/lib/scaler/aside"


class Aside(Value):
    """The ``paths`` to move aside, the ``units`` to stop and disable, and the ``routes`` to remove.

    ``rule_deletions`` are the commands that delete stale NAT rules.
    ``is_requested`` means that the user has passed --prepare; otherwise scaler has removed the host itself.
    """

    paths: tuple[str, ...] = ()
    units: tuple[str, ...] = ()
    routes: tuple[str, ...] = ()
    rule_deletions: tuple[tuple[str, ...], ...] = ()
    is_requested: bool = False

    @property
    def actions(self) -> list[str]:
        """Return the changes as a plan lists them."""
        actions = []
        if self.units:
            actions.append(f"stop and disable {', '.join(self.units)}")
        if self.paths:
            actions.append(f"move {', '.join(self.paths)} aside (listed in {DIRECTORY})")
        if self.routes:
            actions.append(f"remove the routes to {', '.join(self.routes)}")
        if self.rule_deletions:
            actions.append("delete the NAT rules of its former node")
        return actions
