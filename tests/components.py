"""The versions of Kubernetes and the other components that the tests run."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from scaler.lab.components import versions
from scripts.demo_options import packaged_components, packaged_options

if TYPE_CHECKING:
    from collections.abc import Sequence

NEWEST = versions.choose({})
# A release like 1.35, or "newest". The other components are then the newest; without it, all come from packages.
_VARIABLE = "SCALER_TEST_KUBERNETES"


def chosen_versions() -> dict[str, str]:
    """Return the version of each component that the tests take from the store."""
    if requested := os.environ.get(_VARIABLE):
        return NEWEST | {"kubernetes": versions.newest("kubernetes", requested.replace("newest", ""))}
    return versions.choose(packaged_components())


def with_versions(options: Sequence[str]) -> list[str]:
    """Return the ``options`` of lab up with the tested versions, unless they name a release of Kubernetes."""
    if any(option.startswith("--kubernetes") for option in options):
        return list(options)
    # Of two versions of a component, the later one counts.
    if os.environ.get(_VARIABLE):
        return [*(f"--with={name}={version}" for name, version in chosen_versions().items()), *options]
    return [*packaged_options(), *options]
