from __future__ import annotations

import json
from datetime import timedelta
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from typer.testing import CliRunner

from scaler.cli import run_change
from scaler.cli.main import app
from scaler.cli.options import NewHostFlags
from scaler.engine.lease import Lease
from scaler.engine.lock import locked
from scaler.errors import InputError
from scaler.model.holder import Holder
from scaler.session import session as sessions
from tests.fakes import context
from tests.fakes.session import Opened, facts, session
from tests.messages import naming

if TYPE_CHECKING:
    from typer.testing import Result

    from tests.fakes.session import FakeSession

pytestmark = pytest.mark.quick


@pytest.fixture(autouse=True)
def live(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeSession:
    live = session(
        tmp_path, context.hosts("n1", "n2"), standby=context.hosts("n1", "n2"), workers=(context.host("w1", 2),)
    )
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setattr(sessions, "read_cluster", lambda _: live.cluster)
    monkeypatch.setattr(sessions, "opened", lambda _: Opened(live))
    return live


def invoke_cli(*argv: str) -> Result:
    return CliRunner().invoke(app, ["add-node", *argv, "--cluster", "prod"])


def untouched(live: FakeSession) -> bool:
    return live.fakes.kube.of("Node").keys() == {"m1", "w1"} and not live.fakes.playbooks.hosts


@pytest.mark.parametrize(
    ("argv", "expected"),
    [
        (["999.1.1.1", "--name", "n7"], "HOST: is not an IP address"),
        (["10.0.0.017", "--name", "n7"], "HOST: is not an IP address"),
        (["10.0.0", "--name", "n7"], "HOST: is not an IP address"),
        (["fe80::1%eth0", "--name", "n7"], "zone"),
        (["127.0.0.1", "--name", "n7"], "is not the address of a host"),
        (["0.0.0.0", "--name", "n7"], "is not the address of a host"),
        (["224.0.0.1", "--name", "n7"], "is not the address of a host"),
        (["10.0.0.11", "--name", "n7"], "address 10.0.0.11 is n1's"),
        (["10.0.0.2", "--name", "n7"], "address 10.0.0.2 is w1's"),
        (["10.0.0.77", "--name", "n1"], "n1 is in"),
        (["n1", "n1"], "name n1 is given twice"),
        (["10.0.0.17", "10.0.0.17", "--name", "n7"], "one address at a time"),
        (["10.0.0.17", "10.0.0.18", "--name", "n7"], "one address at a time"),
        (["10.0.0.17", "n1", "--name", "n7"], "one address at a time"),
        (["10.0.0.17"], "the node needs a name"),
        (["n1", "--name", "n7"], "--name goes with an address"),
        (["n9"], "n9 is not in"),
        (["m1"], "it cannot become a worker"),
        (["10.0.0.17", "--name", "n7", "--key", "/nowhere/key"], "--key /nowhere/key: no such file"),
        (["10.0.0.17", "--name", "n7", "--port", "0"], "port"),
        (["10.0.0.17", "--name", "n7", "--port", "65536"], "port"),
        (["10.0.0.17", "--name", "n7", "--user", "-oProxyCommand=x"], "user: is not a user's name"),
        (["10.0.0.17", "--name", "n7", "--user", "root; reboot"], "user: is not a user's name"),
    ],
)
def test_a_wrong_host_is_refused_and_nothing_is_touched(live: FakeSession, argv: list[str], expected: str) -> None:
    result = invoke_cli(*argv, "--yes")
    assert result.exit_code == 3, result.output
    assert expected in result.stderr
    assert "Traceback" not in result.stderr
    assert untouched(live)


_RUNS = ["{{ 7 * 7 }}", "{{ lookup('pipe', 'touch canary') }}", "$(touch canary)", "`touch canary`", "a;touch canary"]
_NO_NAMES = ["a\nb", "../a", "a/b", "n7..", ".n7", "-n7", "n_7", "n" * 64, "n7 ", "ñ7"]


@pytest.mark.parametrize("name", [*_RUNS, *_NO_NAMES])
def test_a_name_that_is_not_a_host_name_is_refused_and_never_run(
    live: FakeSession, name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    result = invoke_cli("10.0.0.17", f"--name={name}", "--yes")
    assert result.exit_code == 3
    assert "name:" in result.stderr
    assert untouched(live)
    assert not (tmp_path / "canary").exists()


def test_all_mistakes_of_a_host_are_reported_together() -> None:
    with pytest.raises(InputError) as refused:
        NewHostFlags(name="n_7", user="-R", port=0, key=None).parse_hosts(["999.1.1.1"])
    for field in ("HOST:", "name:", "user:", "port:"):
        assert f"the command line: {field}" in refused.value.message


def test_a_key_in_the_home_directory_is_found(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / "ops").touch()
    (host,) = NewHostFlags(name="n7", user="ops", port=2222, key=Path("~/ops")).parse_hosts(["10.0.0.17"])
    assert not isinstance(host, str)
    assert host.connection.key == tmp_path / "ops"
    assert (host.connection.user, host.connection.port) == ("ops", 2222)


def test_an_ipv6_address_is_an_address() -> None:
    (host,) = NewHostFlags(name="n7", user="root", port=22, key=None).parse_hosts(["2001:db8:0::17"])
    assert not isinstance(host, str)
    assert host.address == "2001:db8::17"


def test_without_a_terminal_only_the_option_yes_confirms(live: FakeSession) -> None:
    result = invoke_cli("n1")
    assert result.exit_code == 3
    assert result.stderr == naming("terminal", "--yes")
    assert untouched(live)


@pytest.mark.parametrize(("answer", "code"), [("y\n", 0), ("n\n", 10), ("", 10)])
def test_at_a_terminal_the_operator_decides(
    live: FakeSession, monkeypatch: pytest.MonkeyPatch, answer: str, code: int
) -> None:
    class Terminal:
        """Standard input as a terminal's."""

        @staticmethod
        def isatty() -> bool:
            return True

    class Sys:
        """What the question looks at."""

        stdin = Terminal()

    monkeypatch.setattr(run_change, "sys", Sys)
    result = CliRunner().invoke(app, ["add-node", "n1", "--cluster", "prod"], input=answer)
    assert result.exit_code == code, result.output
    assert untouched(live) == (code != 0)


def test_output_for_programs_never_prompts(live: FakeSession) -> None:
    result = invoke_cli("n1", "--output", "json")
    assert result.exit_code == 3
    assert untouched(live)


def test_a_cluster_that_has_all_its_workers_is_not_changed(live: FakeSession) -> None:
    result = invoke_cli("w1", "--yes")
    assert result.exit_code == 0, result.output
    assert untouched(live)


def test_keep_going_adds_the_hosts_that_pass_and_ends_as_partial(live: FakeSession) -> None:
    live.fakes.ssh.machines["n1"].facts = facts(live.fakes.hosts[0], swaps=["/dev/sda2"])
    result = invoke_cli("n1", "n2", "--yes", "--keep-going")
    assert result.exit_code == 2, result.output
    assert result.stderr == naming("n1: swap:")
    assert live.fakes.kube.of("Node").keys() == {"m1", "w1", "n2"}


def test_a_second_operator_is_refused_while_the_first_one_works(live: FakeSession) -> None:
    with locked("prod", "add-node n2"):
        result = invoke_cli("n1", "--yes")
    assert result.exit_code == 6
    assert "add-node n2" in result.stderr
    assert untouched(live)


def test_without_a_cluster_the_command_line_is_wrong() -> None:
    assert CliRunner().invoke(app, ["add-node", "n1"], env={"SCALER_CLUSTER": ""}).exit_code == 3


def test_without_a_writable_state_directory_there_is_a_plan_but_no_change(
    live: FakeSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", "/proc/nope")
    assert invoke_cli("n1", "--plan").exit_code == 0
    result = invoke_cli("n1", "--yes")
    assert result.exit_code == 3
    assert result.stderr == naming("state directory", "/proc/nope")
    assert untouched(live)


def test_a_user_without_an_entry_in_passwd_is_refused_before_ssh_refuses_them(
    live: FakeSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("os.getuid", lambda: 4_000_000_000)
    result = invoke_cli("n1", "--yes")
    assert result.exit_code == 3
    assert result.stderr == naming("ssh", 4000000000)
    assert untouched(live)


def test_a_plan_mentions_the_run_that_changes_the_cluster_now(live: FakeSession) -> None:
    holder = Holder(user="ops", host="ctl2", pid=7, since=live.clock.now(), doing="add-node n2", run="run-2")
    Lease(live.fakes.kube, live.fakes.clock, "prod", holder, 60).take(lambda _: False)
    result = invoke_cli("n1", "--plan")
    assert result.exit_code == 0
    assert result.stdout == naming("later:", "prod", "ops", "ctl2")
    [warning] = json.loads(invoke_cli("n1", "--plan", "--output", "json").stdout)["data"]["warnings"]
    assert "add-node n2" in warning


@pytest.mark.parametrize(
    ("job", "noted"),
    [
        ("", True),
        ("action: {do: certs}", True),
        ("action: {do: certs, renew: true}, enabled: false", True),
        ("action: {do: certs, renew: true}", False),
    ],
)
def test_says_when_the_first_certificate_ends_unless_a_job_renews(live: FakeSession, job: str, *, noted: bool) -> None:
    if job:
        (live.cluster.directory / "jobs.yaml").write_text(f"jobs: {{certs: {{schedule: daily, {job}}}}}")
    end = f"{live.fakes.clock.now() + timedelta(days=365):%Y-%m-%d}"
    output = " ".join(invoke_cli("n1", "--yes").output.split())
    assert (output == naming(end, "renew: true", "scaler certs renew")) is noted


def test_programs_get_the_first_end_of_a_certificate(live: FakeSession) -> None:
    data = json.loads(invoke_cli("n1", "--yes", "--output", "json").stdout)["data"]
    assert data["renew_before"].startswith(f"{live.fakes.clock.now() + timedelta(days=365):%Y-%m-%d}")
