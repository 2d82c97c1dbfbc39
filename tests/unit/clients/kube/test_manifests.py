"""Files with objects of Kubernetes, as people save them."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import TYPE_CHECKING

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from scaler.clients.kube import manifests
from scaler.clients.local.text import MAX_BYTES
from scaler.errors import InputError

if TYPE_CHECKING:
    from pathlib import Path

ONE = "apiVersion: v1\nkind: Namespace\nmetadata: {name: kube-flannel}\n"
TWO = f"# the network\n---\n{ONE}---\n---\napiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: é\n"
LIST = json.dumps(
    {"apiVersion": "v1", "kind": "List", "items": [{"apiVersion": "v1", "kind": "X", "metadata": {"name": "a"}}]}
)


@pytest.mark.parametrize(
    ("content", "names"),
    [
        (ONE.encode(), ["kube-flannel"]),
        (TWO.encode(), ["kube-flannel", "é"]),
        (TWO.replace("\n", "\r\n").encode("utf-8-sig"), ["kube-flannel", "é"]),
        (TWO.encode("utf-16"), ["kube-flannel", "é"]),
        (LIST.encode(), ["a"]),
    ],
)
def test_objects_are_read(tmp_path: Path, content: bytes, names: list[str]) -> None:
    path = tmp_path / "network.yaml"
    path.write_bytes(content)
    assert [each["metadata"]["name"] for each in manifests.read(path)] == names


def test_a_date_is_text(tmp_path: Path) -> None:
    path = tmp_path / "network.yaml"
    path.write_text(f"{ONE}  # none in quotes\nspec: {{since: 2024-01-01}}\n")
    assert json.dumps(manifests.read(path)[0]["spec"]) == '{"since": "2024-01-01"}'


@pytest.mark.parametrize(
    ("content", "why"),
    [
        (b"", "no object of Kubernetes is in it"),
        (b"---\n# nothing\n", "no object of Kubernetes is in it"),
        (b"kind: [", ":2: not YAML"),
        (b"<html>not found</html>", "not an object of Kubernetes: <html>"),
        (b"apiVersion: v1\nkind: Namespace\n", "not an object of Kubernetes"),
        ("name: \xe9".encode("latin-1"), ":1: is not UTF-8"),
        (b"a: !!python/object/apply:os.getcwd []", "not YAML"),
    ],
)
def test_what_is_no_manifest_is_refused_with_its_path(tmp_path: Path, content: bytes, why: str) -> None:
    path = tmp_path / "network.yaml"
    path.write_bytes(content)
    with pytest.raises(InputError, match=why) as refused:
        manifests.read(path)
    assert refused.value.message.startswith(str(path))


def test_a_file_that_is_not_there_is_refused(tmp_path: Path) -> None:
    for path in (tmp_path / "no", tmp_path):
        with pytest.raises(InputError, match=str(path)):
            manifests.read(path)


def test_a_file_past_the_limit_is_not_read(tmp_path: Path) -> None:
    path = tmp_path / "large.yaml"
    with path.open("wb") as file:
        file.truncate(MAX_BYTES + 1)
    with pytest.raises(InputError, match="larger than 32 MB"):
        manifests.read(path)


@settings(max_examples=200, derandomize=True, deadline=None)
@given(st.one_of(st.binary(max_size=60), st.text("{}[]:-&*!|>#'\"\n kinda0", max_size=60).map(str.encode)))
def test_any_file_is_read_or_refused(tmp_path_factory: pytest.TempPathFactory, content: bytes) -> None:
    path = tmp_path_factory.getbasetemp() / "any.yaml"
    path.write_bytes(content)
    with suppress(InputError):
        assert manifests.read(path)
