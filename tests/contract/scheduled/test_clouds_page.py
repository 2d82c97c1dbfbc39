"""The reference page on clouds has what a user needs for each of them."""

from __future__ import annotations

import re
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from scaler.cloud import providers

if TYPE_CHECKING:
    from tests.fakes.scheduled import CloudCluster

PAGE = Path(__file__).parents[3] / "docs" / "reference" / "clouds.md"


def section_of(kind: str) -> str:
    sections = re.split(r"(?m)^## ", PAGE.read_text("utf-8"))
    (section,) = (each for each in sections if each.startswith(kind.upper()))
    return section


@pytest.mark.parametrize("kind", providers.kinds())
def test_each_cloud_has_its_permissions_sizes_and_limits(kind: str) -> None:
    headings = set(re.findall(r"(?m)^### (.+)$", section_of(kind)))
    assert {"Credentials and permissions", "What a size means", "Limits"} <= headings


def test_the_page_names_each_permission_that_pool_check_lists(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    checks = cloud.scaler("pool", "check", exit_code=None)["data"]["checks"]
    permissions = [check["subject"] for check in checks if check["group"] == "permission"]
    section = section_of(cloud.server.kind)
    assert permissions
    assert [name for name in permissions if f"`{name}`" not in section] == []
