from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.errors import InputError
from scaler.inventory import fenced
from tests.fakes import context
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

NAMES = {"10.0.0.2": "m2", "fd00::3": "m3"}


def test_the_file_exists_only_once_a_host_is_fenced(tmp_path: Path) -> None:
    cluster = context.cluster(tmp_path)
    fenced.write(cluster, {})
    assert (fenced.read(cluster), fenced.path_of(cluster).exists()) == ({}, False)
    fenced.write(cluster, NAMES)
    assert fenced.read(cluster) == NAMES


def test_a_file_that_was_edited_on_windows_is_read(tmp_path: Path) -> None:
    cluster = context.cluster(tmp_path)
    fenced.path_of(cluster).write_bytes(b"\xef\xbb\xbf10.0.0.2 m2 # lost\r\n\r\n# note\r\n\tFD00::3\tM3")
    assert fenced.read(cluster) == NAMES


@pytest.mark.parametrize(
    "line", ["10.0.0.3", "m3 10.0.0.3", "10.0.0.3 m3 m4", "10.0.0.0/24 net", "fe80::1%eth0 m3", "10.0.0.3 m_3"]
)
def test_a_bad_line_is_refused_with_its_number(tmp_path: Path, line: str) -> None:
    cluster = context.cluster(tmp_path)
    fenced.path_of(cluster).write_text(f"10.0.0.2 m2\n{line}\n")
    with pytest.raises(InputError) as refused:
        fenced.read(cluster)
    assert refused.value.message == naming("fenced.txt:2")
