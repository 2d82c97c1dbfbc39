"""Inventories with many hosts: what an edit parses, and how many lines a mistake of all hosts takes."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest
import yaml

from scaler.errors import InputError
from scaler.inventory import reading, writing
from scaler.inventory.editing import folding
from tests.unit.inventory.files import VARIABLES, write

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path


def in_yaml(groups: dict[str, Iterable[int]], more: str = "") -> str:
    def entry(number: int) -> str:
        anchor = {4: " &four", 30: "\n      <<: *four"}.get(number, "")
        own = f"      ansible_host: 10.0.{number // 250}.{number % 250 + 1}  # rack\n      {more.format(number)}\n"
        return f"    # above {number}\n    w{number}:{anchor}\n{own.rstrip(' ')}"

    return "".join(f"{group}:\n  hosts:\n{''.join(map(entry, numbers))}" for group, numbers in groups.items())


def in_ini(groups: dict[str, Iterable[int]]) -> str:
    def entry(number: int) -> str:
        return f"# this is above {number}\nw{number} ansible_host=10.0.0.{number + 1}  # rack\n"

    return "".join(f"[{group}]\n{''.join(map(entry, numbers))}" for group, numbers in groups.items())


def written(directory: Path, hosts: str) -> Path:
    return write(directory, {"hosts": hosts, "group_vars/all.yml": VARIABLES})


@pytest.mark.parametrize("line_break", ["\n", "\r\n"])
@pytest.mark.parametrize("standby", [range(1, 80, 2), [*range(1, 40, 2), *range(79, 40, -2)]], ids=["sorted", "not"])
@pytest.mark.parametrize("render", [in_yaml, in_ini])
def test_folding_does_not_change_the_result_of_an_edit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, render: Any, standby: Iterable[int], line_break: str
) -> None:
    before = render({"masters": [0], "workers": range(2, 80, 2), "standby": standby}).replace("\n", line_break)

    def edit() -> bytes:
        path = written(tmp_path, before)
        cluster = reading.read(path)
        known = cluster.hosts()
        writing.leave(cluster, [known["w20"], known["w22"], known["w60"]], [known["w44"]], ["workers"])
        writing.move(reading.read(path), [known["w1"], known["w31"], known["w79"]], "workers")
        return path.read_bytes()

    folded = edit()
    monkeypatch.setattr(folding, "_runs", lambda *_: ())
    assert folded == edit() != before.encode()


def test_checking_and_moving_many_hosts_parses_the_whole_file_twice(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = in_yaml({"masters": [0], "workers": range(1, 480), "standby": range(480, 500)})
    cluster, compose, sizes = reading.read(written(tmp_path, before)), yaml.compose, list[int]()

    def counting(text: str, **how: Any) -> Any:
        sizes.append(len(text))
        return compose(text, **how)

    monkeypatch.setattr(yaml, "compose", counting)
    for write_file in (False, False, True):
        writing.move(cluster, cluster.standby[:10], "workers", write=write_file)
    assert sum(size > len(before) / 10 for size in sizes) == 2
    after = in_yaml({"masters": [0], "workers": range(1, 490), "standby": range(490, 500)})
    assert cluster.hosts_file.read_text().split() == after.split()


def test_a_checked_edit_is_not_written_in_place_of_another_edit_of_the_same_host(tmp_path: Path) -> None:
    cluster = reading.read(written(tmp_path, in_yaml({"masters": [0], "workers": range(1, 20), "standby": [20]})))
    writing.move(cluster, cluster.standby, "workers", write=False)
    writing.leave(cluster, [], cluster.standby, ["standby"])
    assert "w20" not in reading.read(cluster.hosts_file).hosts()


@pytest.mark.parametrize(
    "mistake",
    [
        "ansible_port: 70000",
        "ansible_port: 7{:04}",
        "node_ip: 10.0.0.{}.1",
        "node_ip: 127.0.0.{}",
        "kubelet_max_pods: many{}",
        "pool: absent{}",
        "ansible_ssh_common_args: -p {}",
        "node_ip: 10.1.0.{0}\n      ip: 10.2.0.{0}",
        "kubelet_max_pod: {}",
    ],
)
def test_one_mistake_of_all_hosts_takes_one_short_line(tmp_path: Path, mistake: str) -> None:
    hosts = in_yaml({"masters": [0]}) + in_yaml({"workers": range(1, 200)}, mistake)
    with pytest.raises(InputError) as refused:
        reading.read(written(tmp_path, hosts))
    (line,) = refused.value.message.splitlines()
    assert len(line.removeprefix(str(tmp_path)) + refused.value.hint) < 400


def test_workers_that_are_all_on_standby_too_take_one_short_line(tmp_path: Path) -> None:
    with pytest.raises(InputError, match="199 hosts") as refused:
        reading.read(written(tmp_path, in_ini({"masters": [0], "workers": range(1, 200), "standby": range(1, 200)})))
    assert len(refused.value.message.removeprefix(str(tmp_path))) < 200
