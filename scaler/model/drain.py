"""The options of a drain. Commands, jobs, the autoscaler and plans all take them from here.

``scaler --help`` imports this module, so it must not import pydantic.
"""

from __future__ import annotations

from dataclasses import dataclass, field, fields, replace
from typing import TYPE_CHECKING, Annotated, Any, NamedTuple, Self, get_type_hints

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping


class Offered(NamedTuple):
    """Marks a field of ``Drain`` that users set; it ``is_risky`` if it accepts a loss or a risk."""

    help: str
    is_risky: bool = False
    is_only_for_removals: bool = False


@dataclass(frozen=True)
class Drain:
    """How nodes are drained; ``timeout`` is in seconds."""

    timeout: Annotated[int, Offered("Timeout for each turn of evictions on a node: 300, 5m, 1h30m.")] = field(
        default=300, metadata={"ge": 1}
    )
    force: Annotated[
        bool,
        Offered(
            'Also delete pods without a controller and those that run once; pass "do not evict" annotations.',
            is_risky=True,
        ),
    ] = False
    allow_emptydir_loss: Annotated[
        bool, Offered("Accept the loss of emptyDirs, but of no PersistentVolume.", is_risky=True)
    ] = False
    allow_volume_loss: Annotated[
        bool, Offered("Accept the loss of emptyDirs, local PersistentVolumes and hostPath data.", is_risky=True)
    ] = field(default=False, metadata={"alias": "delete_emptydir_data"})
    allow_pending: Annotated[
        bool, Offered("Also evict pods that fit on no other node; they stay Pending.", is_risky=True)
    ] = False
    no_outage: Annotated[bool, Offered("Drain no node if a workload would have no Ready pod meanwhile.")] = False
    surge_for_budgets: Annotated[
        bool,
        Offered(
            "Meet a budget that needs all replicas of a Deployment, like minAvailable: 1, with one more pod.",
            is_risky=True,
        ),
    ] = False
    ignore_budgets: Annotated[
        bool,
        Offered(
            "Delete pods despite their PodDisruptionBudgets, as for a pool at zero; includes --allow-pending.",
            is_risky=True,
        ),
    ] = False
    ignore_daemonsets: Annotated[bool, Offered("Ignore pods managed by a DaemonSet.", is_only_for_removals=True)] = True
    keep_cordon: Annotated[
        bool, Offered("Leave a node cordoned that could not be drained.", is_risky=True, is_only_for_removals=True)
    ] = False
    # The nodes return, as after a reboot, so their local volumes are not lost.
    nodes_return: bool = False

    @classmethod
    def of_options(cls, values: Mapping[str, Any], spell: Callable[[str], str] = str) -> Self:
        """Return the drain that a user has requested; a ValueError has the options as ``spell`` writes them."""
        drain = cls(**values)
        if drain.no_outage and drain.ignore_budgets:
            raise ValueError(f"{spell('no_outage')} cannot be combined with {spell('ignore_budgets')}")
        return replace(drain, allow_pending=drain.allow_pending or drain.ignore_budgets)

    @property
    def may_lose_empty_dirs(self) -> bool:
        """Return whether an option accepts the loss of emptyDirs."""
        return self.allow_emptydir_loss or self.allow_volume_loss

    @property
    def risky_options(self) -> list[str]:
        """Return the names of the options that are set, and accept a loss or a risk."""
        return [option.name for option in OPTIONS if option.offered.is_risky and getattr(self, option.name)]

    def arguments(self) -> Iterator[str]:
        """Yield the options that differ from their defaults, for a command line."""
        for option in OPTIONS:
            value = getattr(self, option.name)
            if value != option.default:
                yield argument(option.name, value)


class Option(NamedTuple):
    """An option of a drain; its ``name`` is its key in jobs."""

    name: str
    default: int | bool
    offered: Offered

    @property
    def flag(self) -> str:
        """The option on the command line."""
        return flag(self.name)

    @property
    def is_duration(self) -> bool:
        """Whether it takes a duration; all others are switches."""
        return not isinstance(self.default, bool)


def flag(name: str) -> str:
    """Return the option of the command line for the key ``name``."""
    return "--" + name.replace("_", "-")


def argument(name: str, value: object) -> str:
    """Return the word of a command line that sets the key ``name`` to ``value``."""
    if isinstance(value, bool):
        return flag(name if value else f"no_{name}")
    return f"{flag(name)}={value}"


def _declared_options() -> Iterator[Option]:
    types = get_type_hints(Drain, include_extras=True)
    defaults = Drain()
    for each in fields(Drain):
        for offered in getattr(types[each.name], "__metadata__", ()):
            yield Option(each.name, getattr(defaults, each.name), offered)


OPTIONS = tuple(_declared_options())
