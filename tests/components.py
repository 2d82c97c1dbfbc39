"""The versions of Kubernetes and the other components that the tests run."""

from __future__ import annotations

import os
from functools import cache
from typing import TYPE_CHECKING

from scaler.gateways.local.places import cache_dir
from scaler.lab.components import conda, store, versions

if TYPE_CHECKING:
    from collections.abc import Sequence

NEWEST = versions.choose({})


@cache
def chosen_versions() -> dict[str, str]:
    """Return the newest versions, but conda-forge's Kubernetes if the newest would have to be compiled.

    Inside pytest nothing can be downloaded, so there the store decides.
    """
    kubernetes = NEWEST["kubernetes"]
    if requested := os.environ.get("SCALER_TEST_KUBERNETES"):
        kubernetes = versions.newest("kubernetes", requested.replace("newest", ""))
    elif conda.is_installed() and not store.needs_no_build(cache_dir() / "store", "kubernetes", kubernetes):
        kubernetes = conda.NEWEST
    return NEWEST | {"kubernetes": kubernetes}


def with_versions(options: Sequence[str]) -> list[str]:
    """Return the ``options`` of lab up with the tested versions, unless they name a release of Kubernetes."""
    if any(option.startswith("--kubernetes") for option in options):
        return list(options)
    # Of two versions of a component, the later one counts.
    return [*(f"--with={name}={version}" for name, version in chosen_versions().items()), *options]
