from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.fakes.managed import Managed

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture
def managed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Managed:
    return Managed(tmp_path, monkeypatch)
