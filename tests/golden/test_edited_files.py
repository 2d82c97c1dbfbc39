"""Files that were changed by hand, with both halves of the bundle as Ansible runs them on this machine."""

from __future__ import annotations

import json
import os
import shutil
from typing import TYPE_CHECKING, Any

import pytest

from tests.golden.played import play

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = [
    pytest.mark.ansible,
    pytest.mark.skipif(os.geteuid() != 0, reason="what is placed belongs to root"),
]

INGRESS = "\nlisten ingress\n    bind :8080\n    stats auth admin:hunter2\n"


def haproxy(*masters: int, maxconn: int = 100) -> str:
    servers = "".join(f"    server m{n} 127.0.0.{n}:6443 tcp-ut 5s\n" for n in masters)
    return f"# Written by scaler.\nglobal\n    maxconn {maxconn}\n\nbackend masters\n{servers}"


class Host:
    """A directory with a host's files and scaler's records."""

    def __init__(self, root: Path) -> None:
        self.root, self.records = root, root / "records"
        self.balancer, self.config, self.key = root / "haproxy.cfg", root / "config.yaml", root / "key"

    def place(self, texts: dict[Path, str], *options: str, receipt: str = "worker") -> dict[str, Any]:
        kinds: dict[Path, dict[str, Any]] = {
            self.balancer: {"members": "backends"},
            self.key: {"secret": True, "mode": "0600"},
        }
        files = [{"dest": str(path), "content": text, **kinds.get(path, {})} for path, text in texts.items()]
        return play(self.root, {"receipt": str(self.records / f"{receipt}.json"), "files": files}, *options)

    def remove(self, receipt: str = "worker") -> dict[str, Any]:
        return play(self.root, {"receipt": str(self.records / f"{receipt}.json"), "state": "absent", "pods": False})

    def installed_by_an_earlier_version(self, texts: dict[Path, str]) -> None:
        self.records.mkdir()
        for path, text in texts.items():
            path.write_text(text)
        receipt = {"files": dict.fromkeys(map(str, texts)), "units": [], "directories": [], "users": [], "claim": {}}
        (self.records / "worker.json").write_text(json.dumps(receipt))

    def copies(self, result: dict[str, Any]) -> list[str]:
        """Return the content of the files below the records that the notices name."""
        notices = " ".join(result.get("notices", ())).split()
        return sorted(path.read_text() for path in self.records.rglob("*") if str(path) in notices)


def edit(path: Path, text: str) -> None:
    """Write the file a moment later than everything before it."""
    path.write_text(text)
    later = path.stat().st_mtime + 1
    os.utime(path, (later, later))


@pytest.fixture
def host(tmp_path: Path) -> Host:
    return Host(tmp_path)


def test_a_sites_section_stays_while_masters_come_and_go(host: Host) -> None:
    host.place({host.balancer: haproxy(1, 2)})
    edited = haproxy(1, 2).replace("2:6443", "2:6443 backup") + INGRESS
    edit(host.balancer, edited)
    host.balancer.chmod(0o600)
    result = host.place({host.balancer: haproxy(1, 3)}, "--diff")
    assert host.balancer.read_text() == haproxy(1, 3) + INGRESS
    assert host.balancer.stat().st_mode & 0o777 == 0o600
    assert host.copies(result) == [edited]
    assert "hunter2" not in json.dumps(result)
    refusal = host.place({host.balancer: haproxy(1, 3, maxconn=5)})["msg"]
    assert ("-listen ingress" in refusal, "backup" in refusal) == (True, False)
    # A rollback, by another bundle that has the same file.
    assert host.place({host.balancer: haproxy(1, 2)}, receipt="local-balancer")["notices"] == []
    assert host.balancer.read_text() == edited


def test_a_conflict_is_refused_with_the_difference_until_it_is_resolved(host: Host) -> None:
    host.place({host.balancer: haproxy(1), host.config: "a: 1\n", host.key: "first"})
    edit(host.balancer, haproxy(1) + INGRESS)
    edit(host.key, "rotated")
    new = {host.balancer: haproxy(1, 2, maxconn=200), host.config: "a: 2\n", host.key: "second"}
    for options in (["--check"], []):
        message = host.place(new, *options).get("msg", "")
        assert "-listen ingress" in message
        assert "+    maxconn 200" in message
        assert f"overwrite_files: [{host.key}]" in message
        assert not any(secret in message for secret in ("hunter2", "rotated", "second"))
    assert (host.balancer.read_text(), host.config.read_text()) == (haproxy(1) + INGRESS, "a: 1\n")

    edit(host.balancer, haproxy(1, maxconn=200) + INGRESS)
    result = host.place(new, "-e", f"overwrite_files={host.key}")
    assert (host.balancer.read_text(), host.key.read_text()) == (haproxy(1, 2, maxconn=200) + INGRESS, "second")
    assert "rotated" in host.copies(result)
    host.remove()
    assert [path for path in host.records.rglob("*") if path.is_file() and "rotated" in path.read_text()] == []


def test_an_edit_stays_if_scaler_has_nothing_new_and_is_copied_at_the_removal(host: Host) -> None:
    texts = {host.config: "a: 1\n", host.key: "first"}
    host.place(texts)
    edit(host.config, "a: 1\nb: 2\n")
    edit(host.key, "rotated")
    assert host.place(texts)["changed"] is False
    assert (host.config.read_text(), host.key.read_text()) == ("a: 1\nb: 2\n", "rotated")
    result = host.remove()
    assert host.copies(result) == ["a: 1\nb: 2\n"]
    assert f"{host.key} was changed" in result["notices"][1]
    assert [path.name for path in host.records.iterdir()] == ["saved"]


def test_untouched_files_of_two_bundles_leave_nothing(host: Host) -> None:
    host.place({host.balancer: haproxy(1)})
    assert host.place({host.balancer: haproxy(1, 2, maxconn=5)}, receipt="local-balancer").get("notices") == []
    assert [host.remove("local-balancer")["notices"], host.remove()["notices"]] == [[], []]
    assert not host.records.exists()


def test_on_a_host_of_an_earlier_version_only_untouched_files_are_replaced(host: Host) -> None:
    other = host.root / "kubelet.service"
    host.installed_by_an_earlier_version({host.balancer: haproxy(1), host.config: "a: 1\n", other: "old\n"})
    edit(host.balancer, haproxy(1) + INGRESS)
    edit(other, "edited\n")
    result = host.place({host.balancer: haproxy(1, 2), host.config: "a: 2\n"})
    assert (host.balancer.read_text(), host.config.read_text()) == (haproxy(1, 2) + INGRESS, "a: 2\n")
    assert str(host.config) not in str(result["notices"])
    # The receipt is newer than this edit by now.
    os.utime(other, (0, 0))
    assert "-edited" in host.place({other: "new\n"})["notices"][0]
    assert other.read_text() == "edited\n"


def test_a_backup_that_was_restored_with_its_time_counts_as_an_edit(host: Host) -> None:
    host.installed_by_an_earlier_version({host.balancer: haproxy(1)})
    backup = host.root / "backup"
    backup.write_text(haproxy(1) + INGRESS)
    os.utime(backup, (1000, 1000))
    os.utime(host.records / "worker.json", (2000, 2000))
    shutil.copy2(backup, host.balancer)
    host.place({host.balancer: haproxy(1, 2)})
    assert host.balancer.read_text() == haproxy(1, 2) + INGRESS


def test_a_link_in_the_files_place_stays(host: Host) -> None:
    host.place({host.balancer: haproxy(1)})
    real = host.balancer.rename(host.root / "in-git.cfg")
    host.balancer.symlink_to(real)
    edit(real, haproxy(1) + INGRESS)
    host.place({host.balancer: haproxy(1, 2)})
    assert (host.balancer.is_symlink(), real.read_text()) == (True, haproxy(1, 2) + INGRESS)


def test_a_load_balancer_that_was_there_before_is_refused_and_other_files_are_copied(host: Host) -> None:
    host.balancer.write_text(INGRESS)
    host.config.write_text("mirror: near\n")
    assert "loadbalancer: existing" in host.place({host.balancer: haproxy(1)}).get("msg", "")
    assert host.balancer.read_text() == INGRESS
    assert host.copies(host.place({host.config: "a: 1\n"})) == ["mirror: near\n"]
