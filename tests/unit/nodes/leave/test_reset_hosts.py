from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from scaler.clients.ansible.payload import SENT_AHEAD
from scaler.clients.ssh import SshResult
from scaler.model.findings import later_of
from scaler.nodes.leave.reset_hosts import RESET_HOSTS as STEP
from tests.fakes.leaving import leaving
from tests.fakes.playbooks import Placed
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.context import Fakes


def installed(fakes: Fakes) -> Fakes:
    for name in ("n1", "n2"):
        fakes.playbooks.hosts[name] = Placed()
    return fakes


def claim(fakes: Fakes, name: str, **claimed: str) -> None:
    fakes.ssh.machines[name].files["/var/lib/scaler/worker.json"] = json.dumps({"claim": claimed})


def test_only_the_leaving_hosts_are_reset(tmp_path: Path) -> None:
    fakes = installed(leaving(tmp_path, "n1"))
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert fakes.playbooks.hosts.keys() == {"n2"}


def test_binaries_that_an_unfinished_join_has_sent_are_deleted(tmp_path: Path) -> None:
    fakes = installed(leaving(tmp_path, "n1"))
    files = fakes.ssh.machines["n1"].files
    files[f"{SENT_AHEAD}/payload.tar"] = ""
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert f"{SENT_AHEAD}/payload.tar" not in files


def test_the_playbook_gets_the_claim_of_the_host(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    given = {}

    def program(_host: object, variables: dict[str, object], _check: bool) -> str:  # noqa: FBT001
        given.update(variables)
        return ""

    fakes.playbooks.programs["worker_remove.yml"] = program
    STEP.apply(fakes.context, fakes.hosts)
    assert given["scaler_claim"] == {"cluster": "prod", "node": "n1"}


def test_another_machine_at_the_address_is_left_alone(tmp_path: Path) -> None:
    fakes = installed(leaving(tmp_path, "n1", "n2"))
    fakes.ssh.machines["n1"].files["/etc/machine-id"] = "another\n"
    assert "another machine than was planned for" in STEP.apply(fakes.context, fakes.hosts)["n1"]
    assert fakes.playbooks.hosts.keys() == {"n1"}


def test_a_host_of_another_cluster_is_left_alone(tmp_path: Path) -> None:
    fakes = installed(leaving(tmp_path, "n1"))
    claim(fakes, "n1", cluster="other", node="n1")
    assert STEP.apply(fakes.context, fakes.hosts) == {"n1": naming("node n1", "cluster other")}
    assert "n1" in fakes.playbooks.hosts


def test_a_host_that_cannot_be_cleaned_fails_alone(tmp_path: Path) -> None:
    fakes = installed(leaving(tmp_path, "n1", "n2"))
    fakes.playbooks.fails["worker_remove.yml", "n1"] = "/var/lib/kubelet/pods/x cannot be unmounted"
    assert STEP.apply(fakes.context, fakes.hosts) == {"n1": "/var/lib/kubelet/pods/x cannot be unmounted"}
    assert fakes.playbooks.hosts.keys() == {"n1"}


def test_a_host_that_reboots_is_waited_for(tmp_path: Path) -> None:
    fakes = installed(leaving(tmp_path, "n1"))
    machine = fakes.ssh.machines["n1"]
    machine.unreachable = True
    sleep = fakes.clock.sleep

    def later(seconds: float) -> None:
        sleep(seconds)
        machine.unreachable = fakes.clock.monotonic() < 10

    fakes.clock.sleep = later  # type: ignore[method-assign]
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert "n1" not in fakes.playbooks.hosts


def test_a_lost_host_is_not_contacted_and_its_credentials_are_reported(tmp_path: Path) -> None:
    fakes = installed(leaving(tmp_path, "n1", dead=("n1",)))
    del fakes.ssh.machines["n1"]
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert "client certificate" in later_of(fakes.context.findings)["n1"]
    assert "n1" in fakes.playbooks.hosts


def test_a_host_that_scaler_did_not_install_keeps_its_files_which_is_reported(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    del fakes.ssh.machines["n1"].files["/var/lib/scaler/worker.json"]
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert "did not install it" in later_of(fakes.context.findings)["n1"]


@pytest.mark.parametrize("more", [[], ["loadbalancer"]])
def test_a_master_loses_its_workers_files_first(tmp_path: Path, more: list[str]) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.ssh.machines["n1"].files |= {f"/var/lib/scaler/{name}.json": "{}" for name in more}
    fakes.context.plan = fakes.context.plan.model_copy(update={"removes_from": "masters"})
    ran: list[str] = []

    def failing(playbook: str, _host: str) -> str:
        ran.append(playbook)
        return ""

    fakes.playbooks.fail = failing
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert ran == [f"{name}_remove.yml" for name in ("worker", "master", *more)]


def test_a_host_that_goes_on_standby_fills_its_cache_before_the_reset(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1", to_standby=True)
    ran: list[str] = []

    def noted(playbook: str, _host: str) -> str:
        ran.append(playbook)
        return ""

    fakes.playbooks.fail = noted
    fakes.playbooks.programs["prefetch.yml"] = lambda _host, _variables, _check: ""
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert ran == ["prefetch.yml", "worker_remove.yml"]
    # What it keeps already is not looked for once more.
    ran.clear()
    names = ("kubelet", "kube-proxy")
    kept = "".join(f"sha-of-{name}  /var/cache/scaler/sha-of-{name}\n" for name in names)
    fakes.ssh.programs.append(lambda _host, argv, _stdin: SshResult(0, kept, "") if argv[0] == "find" else None)
    fakes.ssh.programs.append(lambda _host, argv, _stdin: SshResult(0, "", "") if argv[0] == "containerd" else None)
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert ran == ["worker_remove.yml"]
    assert "/var/cache/scaler" in STEP.describe(fakes.context.plan, fakes.context.cluster.settings)[1]


def test_a_host_whose_cache_cannot_be_filled_is_reset_and_reported(tmp_path: Path) -> None:
    fakes = installed(leaving(tmp_path, "n1", to_standby=True))
    fakes.playbooks.fails["prefetch.yml", "n1"] = "no space left"
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert "n1" not in fakes.playbooks.hosts
    assert later_of(fakes.context.findings) == {"n1": naming("no space left")}
