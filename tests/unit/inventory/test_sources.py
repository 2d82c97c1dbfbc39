"""Mistakes in the files of an inventory that are found before Ansible reads it."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.errors import InputError
from scaler.inventory import reading
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

HOSTS = """\
all:
  children:
    masters:
      hosts:
        # 主节点
        m1:
          ansible_host: 192.0.2.11
"""


def refused(directory: Path) -> str:
    with pytest.raises(InputError) as caught:
        reading.read(directory)
    return f"{caught.value.message} {caught.value.hint}"


@pytest.mark.parametrize(
    ("encoding", "expected"),
    [
        ("utf-16", "hosts.yml: is UTF-16, and Ansible reads only UTF-8 save it as UTF-8, for example: iconv -f UTF-16"),
        ("utf-16-le", "hosts.yml: is UTF-16-LE, and Ansible reads only UTF-8"),
        ("gb18030", "hosts.yml:5: is not UTF-8 (byte 0xd6) save it as UTF-8; iconv -f ENCODING -t UTF-8 converts it"),
    ],
)
def test_a_file_in_another_encoding_is_refused_with_the_way_to_convert_it(
    tmp_path: Path, encoding: str, expected: str
) -> None:
    (tmp_path / "hosts.yml").write_bytes(HOSTS.encode(encoding))
    assert expected in refused(tmp_path)


def test_a_letter_of_an_old_code_page_is_reported_with_its_line(tmp_path: Path) -> None:
    (tmp_path / "hosts.yml").write_bytes(HOSTS.replace("主节点", "für später").encode("cp1252"))
    assert refused(tmp_path) == naming("hosts.yml:5", "0xfc", "UTF-8")


@pytest.mark.parametrize("colon", [":", "\uff1a", ":\xa0"])
@pytest.mark.parametrize("where", ["hosts.yml", "group_vars/all.yml"])
def test_a_mistyped_colon_is_reported_with_its_line(tmp_path: Path, where: str, colon: str) -> None:
    (tmp_path / "group_vars").mkdir()
    (tmp_path / "group_vars" / "all.yml").write_text("# All.\ncluster_name: prod\netcd_version: 3.5.9\n")
    (tmp_path / "hosts.yml").write_text(HOSTS)
    path = tmp_path / where
    last = path.read_text().splitlines()[-1]
    path.write_text(path.read_text().replace(last, last.replace(": ", colon)))
    line = len(path.read_text().splitlines())
    message = refused(tmp_path)
    assert where in message
    assert f":{line}: " in message or f"begins in line {line})" in message
    assert "ASCII colon and space" in message


def test_a_copied_code_fence_or_an_empty_file_is_reported(tmp_path: Path) -> None:
    (tmp_path / "hosts.yml").write_text(f"```yaml\n{HOSTS}```\n")
    assert refused(tmp_path) == naming("hosts.yml:1", "not YAML")
    (tmp_path / "hosts.yml").write_text("\n")
    assert "hosts.yml is empty" in refused(tmp_path)


def test_tabs_are_reported_with_their_line(tmp_path: Path) -> None:
    (tmp_path / "hosts.yml").write_text(HOSTS.replace("    masters", "\tmasters"))
    assert refused(tmp_path) == naming("hosts.yml:3", "indent with spaces")


@pytest.mark.parametrize("text", ["- m1\n- m2\n", "all:\n  children: [masters]\n"])
def test_a_list_in_place_of_groups_is_reported_with_its_line(tmp_path: Path, text: str) -> None:
    (tmp_path / "hosts.yml").write_text(text)
    assert "as 'name: value', found 'a list'" in refused(tmp_path)


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("pools: {a: {labels: {cuda: 1.30}}}", "label cuda: is read as a number: put it in quotes"),
        ("failure_domain: 010", "failure_domain: is read as a number: put it in quotes"),
        ("ansible_password: yes", "ansible_password: is read as a boolean: put it in quotes"),
    ],
)
def test_text_that_yaml_would_change_needs_quotes(tmp_path: Path, line: str, message: str) -> None:
    (tmp_path / "hosts.yml").write_text(f"{HOSTS}          {line}\n")
    assert refused(tmp_path) == f"{tmp_path}/hosts.yml:8: {message} "
