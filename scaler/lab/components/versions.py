"""The versions that a lab runs. New inventories get newer patches, which the lab cannot always build."""

from __future__ import annotations

from functools import partial

from scaler.model import component_versions

table = partial(component_versions.table, package="scaler.lab.components")
choose = partial(component_versions.choose, table=table)
newest = partial(component_versions.newest, table=table)
