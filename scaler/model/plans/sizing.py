"""Describe a requested number of workers, as a plan records it."""

from __future__ import annotations

from pydantic import Field

from scaler.model.base import Value

_MAX_LISTED = 20


class Sizing(Value):
    """A requested number of workers, for a plan in which no hosts were named.

    ``pool`` is None for all workers. ``before`` is the number of workers before the change, ``wanted`` the requested
    number, and ``short`` the number of workers by which the plan misses ``wanted``. ``passed_over`` has the reason for
    each standby host that cannot be used, or each node that must stay. ``chosen`` has the reason for each node that
    leaves.
    """

    pool: str | None = None
    before: int
    wanted: int
    short: int = 0
    passed_over: dict[str, str] = Field(default={})
    chosen: dict[str, str] = Field(default={})
    # The command-line options with which more nodes could leave.
    options: str = Field(default="", exclude=True)

    @property
    def staying(self) -> list[str]:
        """Return a line with the reason for each node that cannot be removed; a long list is shortened."""
        lines = [f"{name} stays: {why}" for name, why in self.passed_over.items()]
        if len(lines) > _MAX_LISTED:
            lines[_MAX_LISTED:] = [f"and {len(lines) - _MAX_LISTED} more stay"]
        return lines

    @property
    def way_to_remove_more(self) -> str:
        """Return the options with which more nodes could leave, also as a job's keys; empty if there are none."""
        keys = ", ".join(f"{option[2:].replace('-', '_')}: true" for option in self.options.split())
        return self.options and f"to accept this, use {self.options} (in a job: {keys})"

    @property
    def display_name(self) -> str:
        """Return the name of the pool, or of the cluster, for messages."""
        return pool_title(self.pool)


def pool_title(pool: str | None) -> str:
    """Return the name of the pool, or of the cluster if ``pool`` is None, for messages."""
    return f"pool {pool}" if pool else "the cluster"
