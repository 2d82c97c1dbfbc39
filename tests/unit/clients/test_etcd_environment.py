"""etcdctl under the environment of a member's login."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING
lazy from concurrent.futures import Future

import pytest

from scaler.clients import snapshot_space
from scaler.clients.etcd import Etcdctl, EtcdError
from scaler.clients.local.process import run
from scaler.clients.ssh import SshResult
from tests.fakes.context import host
from tests.unit.clients.etcd_responses import HEADER, M1, MEMBERS, status

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scaler.model.inventory import Host

# As etcdctl 3.5 and later log it.
FATAL = {
    "level": "fatal",
    "caller": "flags/flag.go:85",
    "msg": "conflicting environment variable is shadowed by corresponding command-line flag",
    "environment-variable": "ETCDCTL_CACERT",
}
PROGRAM = f"""#!/bin/sh
if env | grep -v '^ETCDCTL_API=3$' | grep -qiE '^(ETCD|HTTPS_PROXY)'; then echo '{json.dumps(FATAL)}' >&2; exit 1; fi
case "$*" in
*"member list"*) echo '{json.dumps({"header": HEADER, "members": MEMBERS})}';;
*"endpoint status"*) echo '{json.dumps([status(M1, "https://127.0.0.1:2379")])}';;
*"snapshot status"*) echo '{{"hash": 7, "revision": 419}}';;
esac
"""


class Login:
    """Run the commands on this machine, with the variables that a profile exports."""

    def __init__(self, **variables: str) -> None:
        self.variables = variables

    def run(self, host: Host, argv: Sequence[str], *, stdin: str = "", timeout: float = 60) -> SshResult:
        del host
        if argv[0] in {"mktemp", "rm"}:
            return SshResult(0, "/var/lib/snapshot\n", "")
        if snapshot_space.FREE_SPACE in argv:
            return SshResult(0, "1000000 4096\n", "")
        result = run(argv, stdin=stdin, timeout=timeout, check=False, env=self.variables)
        return SshResult(result.status, result.out, result.err)

    def fetch(self, host: Host, path: str, target: Path, _meter: object = None, *, sha256: str = "") -> None:
        del sha256, host, path, target

    def fetch_snapshot(self, host: Host, path: str, target: Path, _meter: object, saving: Future[str]) -> str:
        saving.result()
        del host, path, target
        return "0" * 64


def client(directory: Path, program: str, login: Login, version: str = "3.6.4") -> Etcdctl:
    for name in ("etcdctl", "etcdutl"):
        (directory / name).write_text(program)
        (directory / name).chmod(0o755)
    return Etcdctl(login, [host("m1", 4)], str(directory), version)


@pytest.mark.parametrize("version", ["3.5.21", "3.6.4"])
@pytest.mark.parametrize("name", ["ETCDCTL_CACERT", "ETCDCTL_WRITE_OUT", "ETCDCTL_API", "https_proxy"])
def test_variables_of_the_login_do_not_reach_the_tools(tmp_path: Path, name: str, version: str) -> None:
    etcd = client(tmp_path, PROGRAM, Login(**{name: "2"}), version)
    assert [member.name for member in etcd.members()] == ["m1", "m2"]
    assert etcd.snapshot(tmp_path / "snapshot.db").revision == 419


def test_the_error_has_the_message_of_a_fatal_log_line(tmp_path: Path) -> None:
    program = f"#!/bin/sh\necho 'mesg: ttyname failed' >&2; echo '{json.dumps(FATAL)}' >&2; exit 1"
    with pytest.raises(EtcdError, match=r"on m1: conflicting environment variable .* flag: ETCDCTL_CACERT$"):
        client(tmp_path, program, Login()).members()
