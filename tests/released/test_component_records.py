"""An upgrade that 801aff39 left unfinished on a host is resumed, or rolled back.

In the example, etcd and the kubelet have their new files, and kube-proxy does not. A file contains its version.
"""

from __future__ import annotations

import hashlib
import shutil
from itertools import count
from pathlib import Path

import pytest

from scaler.host import disk
from scaler.host.change import files, settings, written
from scaler.host.read import records
from scaler.host.read.upgrade import installed
from tests.fakes.controllers import PowerCutError
from tests.released.shape import RELEASES

EXAMPLE = RELEASES / "801aff39" / "upgrading"
RECORDS = "records"
NODE = ["programs/kubelet", "etc/kubelet.service", "programs/kube-proxy"]
UNITS = ["kubelet.service", "kube-proxy.service"]


@pytest.fixture(autouse=True)
def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(shutil.copytree(EXAMPLE, tmp_path / "host"))
    monkeypatch.setattr(settings, "systemctl", lambda *_: None)
    monkeypatch.setattr(settings, "is_active", lambda _: True)
    monkeypatch.setattr(installed, "read_components", lambda: {"units": [], "machine": {}})


def versions(paths: list[str]) -> set[str]:
    return {Path(path).read_text().strip() for path in paths}


def unfinished() -> list[str]:
    paths = {name: [f"programs/{name}"] for name in ("etcd", "containerd", "kubelet", "kube-proxy")}
    state = installed.read(paths, [], "", RECORDS)
    assert state["edited"] == []
    return list(state["unfinished"])


def test_each_group_gets_its_previous_files_back() -> None:
    assert unfinished() == ["etcd", "kubelet", "kube-proxy"]
    assert settings.restore("upgrade", "node", RECORDS) == {
        "units": UNITS,
        "reload": [],
        "saved": {},
        "superseded": False,
    }
    settings.forget("upgrade", "node", RECORDS)
    assert (versions(NODE), versions(["programs/etcd"]), unfinished()) == ({"1.26.3"}, {"3.6.12"}, ["etcd"])

    assert settings.restore("upgrade", "etcd", RECORDS)["units"] == ["etcd.service"]
    settings.forget("upgrade", "etcd", RECORDS)
    assert (versions(["programs/etcd"]), Path("programs/etcdutl").exists()) == ({"3.5.26"}, False)
    assert records.listed_files(RECORDS).keys() == {*NODE, "programs/etcd"}
    assert (unfinished(), list(Path(RECORDS).glob("*.kept"))) == ([], [])


def test_a_resumed_upgrade_that_fails_leads_back_to_the_files_from_before_the_release() -> None:
    content = b"1.27.4\n"
    settings.keep(
        change="upgrade",
        group="node",
        digests=dict.fromkeys(NODE, hashlib.sha256(content).hexdigest()),
        units=UNITS,
        versions=dict.fromkeys(NODE, "1.27.4"),
        records=RECORDS,
    )
    files.write("programs/kube-proxy", content)
    written.record_contents(NODE, RECORDS)
    assert (settings.activate("upgrade", "node", [], RECORDS)["units"], versions(NODE)) == (UNITS, {"1.27.4"})
    settings.restore("upgrade", "node", RECORDS)
    assert versions(NODE) == {"1.26.3"}


def test_the_migration_survives_a_crash_after_each_change(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    left = 0

    def count_down(_: object) -> None:
        nonlocal left
        left -= 1
        if left == 0:
            raise PowerCutError

    monkeypatch.setattr(disk, "flush_parent", count_down)
    for number in count(1):
        monkeypatch.chdir(shutil.copytree(EXAMPLE, tmp_path / str(number)))
        left = number
        try:
            settings.activate("upgrade", "etcd", [], RECORDS)
        except PowerCutError:
            assert unfinished() == ["etcd", "kubelet", "kube-proxy"]
        else:
            break
        assert settings.restore("upgrade", "node", RECORDS)["units"] == UNITS
        settings.restore("upgrade", "etcd", RECORDS)
        assert (versions(NODE), versions(["programs/etcd"])) == ({"1.26.3"}, {"3.5.26"})
    assert number > 8
