"""Text files are read in every Unicode encoding in which editors save them."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.errors import InputError
from scaler.gateways.local import text
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"])
def test_a_file_of_any_unicode_encoding_is_read(tmp_path: Path, encoding: str) -> None:
    path = tmp_path / "jobs.yaml"
    path.write_bytes("cluster: prod # 主节点\r\n".encode(encoding))
    assert text.read(path) == "cluster: prod # 主节点\r\n"


def test_a_file_past_the_limit_is_refused(tmp_path: Path) -> None:
    path = tmp_path / "hosts.yml"
    with path.open("wb") as file:
        file.truncate(text.MAX_BYTES + 1)
    with pytest.raises(InputError, match=r"hosts\.yml: .*32 MB"):
        text.read(path)


def test_a_mistyped_line_is_quoted_without_its_secret() -> None:
    error = text.not_yaml("admin", "user:\n  client-key-data:LS0tLS1C\n", 1, "")
    assert error.message == naming("admin:2", "'client-key-data:***'")
    assert "LS0t" not in error.message
