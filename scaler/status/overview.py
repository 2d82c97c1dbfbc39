"""What ``scaler status`` shows beside the health of a self-managed cluster."""

from pydantic import Field

from scaler.model.machine_pools import PoolStatus  # noqa: TC001 - pydantic reads the annotation
from scaler.model.status import Status


class Overview(Status):
    """The status with the inventory's ``pools``, its hosts on ``standby``, and the ``taints`` of each Node."""

    # The result has them as `scaler pool list` has.
    pools: tuple[PoolStatus, ...] = Field(default=(), exclude=True)
    standby: tuple[str, ...] = Field(default=(), exclude_if=lambda names: not names)
    taints: dict[str, tuple[str, ...]] = Field(default={}, exclude_if=lambda taints: not taints)
