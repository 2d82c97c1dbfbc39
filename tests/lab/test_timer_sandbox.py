"""``job install`` checks the jobs in the sandbox of a real systemd. The cluster's API is a closed port."""

from __future__ import annotations

import json
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.local.places import cache_dir
from scaler.clients.local.process import run
from scaler.lab import lab
from scaler.lab.layout import Lab
from tests.lab.conftest import SCALER
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.lab.machine import LabMachine

pytestmark = pytest.mark.long

NAME = "sandbox"
CODE = Path(__file__).parents[2]
UNITS = "/etc/systemd/system"
KUBECONFIG = """
current-context: c
contexts: [{name: c, context: {cluster: c, user: u}}]
clusters: [{name: c, cluster: {server: "https://127.0.0.1:1"}}]
users: [{name: u, user: {exec: {command: get-token}}}]
"""
PLUGIN = """#!/bin/sh -e
test -s "${KEY_FILE:?}"
touch ~/token-cache
echo '{"status": {"token": "t"}}'
"""
VARIABLES = f"PYTHONPATH={CODE} AWS_EC2_METADATA_DISABLED=true SCALER_OFFLINE=1 SCALER_ENDPOINT_EKS=http://127.0.0.1:1"


def shell(host: LabMachine, line: str, *arguments: str) -> str:
    return host.exec(["sh", "-ec", line, "sh", *arguments], timeout=300).out


def write(host: LabMachine, path: str, text: str) -> None:
    shell(host, 'mkdir -p "$(dirname "$1")"; printf %s "$2" >"$1"', path, text)


def scaler(host: LabMachine, command: str, exit_code: int = 0) -> Any:
    envelope = json.loads(shell(host, f"{VARIABLES} {SCALER} {command} --cluster /srv/prod --output json || true"))
    assert envelope["exit_code"] == exit_code, envelope
    return envelope.get("error") or envelope["data"]


@pytest.fixture
def host() -> Iterator[LabMachine]:
    try:
        (machine,) = lab.up(NAME, ["c1"], cache=cache_dir())
        for number, path in enumerate(sorted({Path(sys.base_prefix), Path(sys.prefix), CODE} - {Path("/usr")})):
            shared = Lab(NAME).root / "shared" / f"code{number}"
            shared.mkdir()
            run(["mount", "--bind", "--read-only", str(path), str(shared)])
            shell(machine, 'mkdir -p "$2"; mount --bind "$1" "$2"', f"/srv/shared/{shared.name}", str(path))
        # The timer's user must reach this Python, also if it is in root's home.
        machine.exec(["chmod", "o+x", "/root"])
        yield machine
    finally:
        lab.down(NAME)


def test_each_obstacle_of_a_timer_is_found_before_it_is_installed(host: LabMachine) -> None:
    install = "job install --as ops"
    write(host, "/srv/prod/group_vars/all.yml", "cluster_name: prod\nkind: eks\nregion: eu-central-1\ncluster_id: p\n")
    write(host, "/srv/prod/jobs.yaml", 'jobs: {up: {schedule: "2099-01-01", action: {do: status}}}')
    write(host, "/srv/prod/admin.kubeconfig", KUBECONFIG)
    write(host, f"{UNITS}/scaler-.service.d/test.conf", f"[Service]\nEnvironment={VARIABLES}\n")

    shell(host, "chmod 600 /srv/prod/admin.kubeconfig")
    assert scaler(host, install, 4)["message"] == naming("ops", "admin.kubeconfig", "cannot be read")
    shell(host, "chown ops /srv/prod/admin.kubeconfig")
    assert scaler(host, install, 4)["message"] == naming("get-token", "PATH")
    write(host, "/home/ops/bin/get-token", PLUGIN)
    shell(host, "chmod 755 /home/ops/bin/get-token")
    assert scaler(host, install, 4)["message"] == naming("KEY_FILE")

    drop_ins = f"{UNITS}/scaler-job-prod_up.service.d"
    write(host, f"{drop_ins}/key.conf", "[Service]\nEnvironmentFile=/etc/cloud.env\nExecStopPost=+touch /srv/ran\n")
    assert scaler(host, install, 4)["message"] == naming("does not start")
    write(host, "/etc/cloud.env", "KEY_FILE=/etc/passwd\n")
    error = scaler(host, install, 4)
    assert (error["message"], error["hint"]) == (naming("Read-only"), naming("ReadWritePaths"))
    assert not shell(host, f"find {UNITS} /home/ops -name 'scaler*.timer' -o -name .local")

    write(host, f"{drop_ins}/home.conf", "[Service]\nReadWritePaths=/home/ops\n")
    assert scaler(host, install)["warnings"] == [naming("not checked", "127.0.0.1:1")]
    shell(host, "systemctl is-active scaler-job-prod_up.timer; test ! -e /srv/ran")
    assert shell(host, "stat -c %U /home/ops/.local").strip() == "ops"
    scaler(host, "job check", 7)
    assert not shell(
        host, "find /run/systemd/system -name 'scaler*'; systemctl --all --no-legend list-units 'scaler_*'"
    )


def test_the_user_of_a_self_managed_cluster_needs_the_ssh_key(host: LabMachine) -> None:
    install = "job install --as ops"
    shell(host, f"{VARIABLES} {SCALER} inventory new /srv/prod --masters m1={host.address}")
    write(host, "/srv/prod/jobs.yaml", 'jobs: {save: {schedule: "2099-01-01", action: {do: snapshot}}}')
    write(host, "/srv/prod/admin.kubeconfig", KUBECONFIG.replace("exec: {command: get-token}", "token: t"))
    write(host, f"{UNITS}/scaler-.service.d/test.conf", f"[Service]\nEnvironment={VARIABLES}\n")
    shell(host, f"ssh-keyscan {host.address} >/srv/prod/known_hosts; chown -R ops /srv/prod")
    assert scaler(host, install, 4)["message"] == naming("ops", "m1")
    shell(host, "runuser -u ops -- ssh-keygen -q -t ed25519 -N '' -f /home/ops/.ssh/id_ed25519")
    shell(host, "cat /home/ops/.ssh/id_ed25519.pub >>/root/.ssh/authorized_keys")
    assert scaler(host, install)["changed"]
