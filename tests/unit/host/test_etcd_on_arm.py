"""On arm64, etcd 3.4 exits without ETCD_UNSUPPORTED_ARCH, even for --version."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.host.change.etcd import restore
from scaler.host.read import components
from tests.golden.templates import rendered

if TYPE_CHECKING:
    from pathlib import Path

SETTING = "ETCD_UNSUPPORTED_ARCH=arm64"


@pytest.mark.parametrize(
    ("minor", "variables", "count"),
    [
        ("3.4", {}, 1),
        ("3.4", {"scaler_profile": "legacy"}, 1),
        ("3.4", {"etcd_environment": [SETTING]}, 1),
        ("3.4", {"kubernetes_arch": "amd64"}, 0),
        ("3.5", {}, 0),
    ],
)
def test_only_the_unit_that_needs_the_variable_gets_it(minor: str, variables: dict[str, object], count: int) -> None:
    assert rendered("etcd/etcd.service", minor, **{"kubernetes_arch": "arm64", **variables}).count(SETTING) == count


def test_the_version_is_read_and_a_restore_runs_it(tmp_path: Path) -> None:
    etcd = tmp_path / "etcd"
    etcd.write_text('#!/bin/sh\ntest "$ETCD_UNSUPPORTED_ARCH" = arm64 && echo etcd Version: 3.4.45\n')
    etcd.chmod(0o755)
    assert components.version(str(etcd)) == "3.4.45"
    assert "3.4.45" in restore._run(str(etcd))
