"""Start a service that an interrupted ``scaler apply`` may have left with settings that do not work."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError, StepError
from scaler.maintenance.settings.steps.files import SETTINGS
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.settings_change import ServiceGroup


def start_or_revert(context: StepContext, host: Host, group: ServiceGroup, start: Callable[[], None]) -> None:
    """Call ``start``; if that fails and the host has kept previous files of ``group``, try again with those.

    Nothing else can put these files back: apply starts no service while a restore is unfinished.
    """
    try:
        start()
    except StepError:
        if not _revert(context, host, group):
            raise
        start()
        message = f"{group} did not start with the settings of an interrupted run, and has its previous files back"
        context.warn(Finding.action("settings-reverted", message, fix=SETTINGS.advice, subject=host.name))


def _revert(context: StepContext, host: Host, group: ServiceGroup) -> bool:
    """Return whether previous files were put back; an error here must not hide why the service does not start."""
    if context.cluster.settings.adopted:
        return False
    try:
        return SETTINGS.restore(context, host, group, must_start=False)
    except ScalerError:
        return False
