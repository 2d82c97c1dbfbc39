"""Jobs on a machine whose systemd lacks directives of later versions."""

from __future__ import annotations

import os
import pwd
import shutil
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

import pytest

from scaler.access.service_user import ServiceUser, find_user
from scaler.clients.local import units
from scaler.errors import InputError
from scaler.jobs import service
from scaler.jobs.model import Jobs
from scaler.jobs.timers import install

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

pytestmark = pytest.mark.system

OLD = """#!/bin/sh
case "$*" in
--version) echo "systemd {version} ({version}-82.el8)";;
*) exec {real} "$@";;
esac
"""


@pytest.fixture
def downgrade(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[int], None]]:
    def to(version: int) -> None:
        program = tmp_path / "systemd-analyze"
        program.write_text(OLD.format(version=version, real=shutil.which("systemd-analyze")))
        program.chmod(0o755)
        monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
        units.systemd_version.cache_clear()

    yield to
    units.systemd_version.cache_clear()


def known(directory: Path, **more: Any) -> service.ClusterJobs:
    job = {"schedule": "daily", "action": {"do": "status"}, "time_zone": "Europe/Berlin", **more}
    return service.ClusterJobs("prod", directory, Jobs.model_validate({"jobs": {"status": job}}))


def test_an_older_systemd_is_refused_with_its_version(tmp_path: Path, downgrade: Callable[[int], None]) -> None:
    downgrade(219)
    with pytest.raises(InputError, match=r"systemd 219.* 239"):
        install.changes(known(tmp_path), find_user(""), tmp_path, datetime.now(UTC))


def test_a_credential_needs_a_readable_file_before_247(tmp_path: Path, downgrade: Callable[[int], None]) -> None:
    def check(user: str = "", **url: str) -> None:
        install.check_credentials(known(tmp_path, notify=[{"webhook": "slack", "url": url}]), find_user(user))

    file = tmp_path / "url"
    file.touch(mode=0o600)
    check(credential="slack")
    downgrade(243)
    check(credential="slack", file=str(file))
    with pytest.raises(InputError, match=r"slack .*247.* 243"):
        check(credential="slack")
    other = next(each.pw_name for each in pwd.getpwall() if each.pw_uid not in {0, os.getuid()})
    with pytest.raises(InputError, match="needs systemd 247"):
        check(other, credential="slack", file=str(file))


def test_a_user_name_with_a_dot_is_written_as_its_number(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pwd, "getpwnam", lambda name: pwd.struct_passwd((name, "x", 4711, 4711, "", "/", "/bin/sh")))
    doer = ServiceUser("jane.doe", tmp_path, tmp_path, own_manager=False)
    assert "\nUser=4711\n" in install.changes(known(tmp_path), doer, tmp_path, datetime.now(UTC))[0].text
