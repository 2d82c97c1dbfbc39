"""Text files are read in every Unicode encoding in which editors save them."""

from __future__ import annotations

import codecs
from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from scaler.clients.local import text
from scaler.errors import InputError
from tests.messages import naming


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


@pytest.mark.parametrize("mark", [b"", codecs.BOM_UTF8])
def test_another_encoding_is_refused_with_its_line(mark: bytes) -> None:
    with pytest.raises(InputError) as refused:
        text.decode(Path("jobs.yaml"), mark + "a: b\n\xfcber: c\n".encode("cp1252"))
    assert refused.value.message == naming("jobs.yaml:2", "UTF-8", "0xfc")


@settings(derandomize=True)
@given(st.sampled_from([b"", codecs.BOM_UTF8, codecs.BOM_UTF16_LE, codecs.BOM_UTF32_BE]), st.binary())
def test_any_bytes_are_text_or_an_input_error(mark: bytes, data: bytes) -> None:
    with suppress(InputError):
        text.decode(Path("f"), mark + data).encode()
