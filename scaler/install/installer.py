"""Choose how the hosts of a cluster are built: from scaler's templates, or after the hosts of an adopted cluster."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from scaler.install.masters import TemplateMasters
from scaler.install.reference.master_installer import ReferenceMasters

if TYPE_CHECKING:
    from scaler.install.masters import Masters
    from scaler.model.inventory import Settings


@dataclass(frozen=True)
class Installer:
    """Build the hosts of one cluster. Its masters and its workers can be built in different ways."""

    masters: Masters


def choose(settings: Settings) -> Installer:
    """Return the installer of the cluster with ``settings``."""
    return Installer(masters=ReferenceMasters() if settings.masters_from_reference else TemplateMasters())
