"""``scaler status`` ends with 0 only if it knows that the certificates of the workers are valid."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.clients.ssh.errors import LoginError, SudoError
from scaler.session import session as sessions
from tests.fakes.certificates import CertifiedCluster
from tests.fakes.session import Opened
from tests.messages import naming
from tests.unit.status.collecting import add_dns

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from typer.testing import Result

    from scaler.errors import ScalerError
    from scaler.model.inventory import Host

    Build = Callable[..., CertifiedCluster]

_DAY = 86400


@pytest.fixture
def build(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Build:
    def cluster(workers: int = 2) -> CertifiedCluster:
        monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
        fake = CertifiedCluster(tmp_path, masters=1, workers=workers)
        add_dns(fake)
        opened = fake.session()
        monkeypatch.setattr(sessions, "read_cluster", lambda _: opened.cluster)
        monkeypatch.setattr(sessions, "opened", lambda _: Opened(opened))
        return fake

    return cluster


def status(*argv: str) -> Result:
    return CliRunner().invoke(app, ["status", "--cluster", "prod", *argv])


def envelope() -> Any:
    return json.loads(status("--output", "json").stdout)


def problems(result: Any) -> list[str]:
    return [f"{each['message']}; {each['next']}" for each in result["data"]["problems"] if not each["warning"]]


def refuse(cluster: CertifiedCluster, error: type[ScalerError], *names: str) -> None:
    def login(host: Host, *_: object) -> None:
        if host.name in names:
            raise error(f"{host.name}: ops is refused", hint="set ansible_become_password")

    cluster.fakes.ssh.programs.insert(0, login)


@pytest.mark.parametrize("days", [-1, 3])
def test_an_expiring_worker_is_a_problem_although_nobody_has_listed_certificates(build: Build, days: int) -> None:
    cluster = build()
    assert status().exit_code == 0
    cluster.end_in(days, ["w2"])
    result = envelope()
    assert (result["exit_code"], problems(result)) == (4, [naming("w2", "scaler certs renew")])


def test_a_worker_that_refuses_the_login_is_a_problem(build: Build) -> None:
    refuse(build(), LoginError, "w1")
    result = envelope()
    assert (result["exit_code"], problems(result)) == (4, [naming("w1", "ops is refused")])


def test_a_missing_sudo_password_is_one_problem_with_its_fix(build: Build) -> None:
    refuse(build(), SudoError, "m1", "w1", "w2")
    result = envelope()
    assert problems(result) == [naming("m1", "ops is refused", "w1", "w2", "ansible_become_password")]
    assert (result["exit_code"], result["error"]["message"]) == (4, naming("1 problem"))
    assert "no leader" not in status().stdout


def test_an_action_is_printed_once_and_last_and_is_in_the_envelope(build: Build) -> None:
    build().end_in(20, ["w1"])
    done = status()
    assert (done.exit_code, done.stdout.count("scaler certs renew")) == (0, 1)
    assert done.stdout.splitlines()[-1] == naming("later", "w1", "scaler certs renew")
    found = [(each["kind"], each["cause"], each["subject"]) for each in envelope()["findings"]]
    assert found == [("action", "certificate-expires", "w1")]


def test_a_large_cluster_is_read_in_parts_and_is_unhealthy_until_all_are_known(build: Build) -> None:
    cluster = build(workers=23)
    cluster.fakes.clock.sleep(40 * _DAY)
    first = envelope()
    assert len(cluster.fakes.ssh.answered - {"m1", "lb1", "lb2"}) == 20
    assert (first["exit_code"], problems(first)) == (4, [naming("w21", "w23", "not checked", "scaler certs list")])
    assert envelope()["exit_code"] == 0
