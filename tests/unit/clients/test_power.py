"""The drivers for power against real BMC software and real programs, on loopback."""

from __future__ import annotations

import json
import socket
from typing import TYPE_CHECKING

import pytest

from scaler.clients import power
from scaler.errors import ScalerError, StepError, UnreachableError
from tests.fakes import context
from tests.fakes.clock import FakeClock
from tests.messages import naming
from tests.servers import bmc
from tests.servers.bmc import PASSWORD, Box
from tests.unit.clients.powered import LOGIN, Variables, host, needs_ipmitool

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from pytest_httpserver import HTTPServer

    from scaler.model.inventory import Cluster, Host


def program(script: str) -> Host:
    return host({"power": "command", "power_command": ["sh", "-c", script], "power_address": "pdu-4", **LOGIN})


@pytest.fixture
def cluster(tmp_path: Path) -> Cluster:
    return context.cluster(tmp_path)


@pytest.fixture
def box() -> Box:
    return Box()


@pytest.fixture
def redfish(tmp_path: Path, box: Box) -> Iterator[Variables]:
    with bmc.redfish(tmp_path, {"n1": box}) as found:
        yield found["n1"]


@pytest.fixture
def ipmi(box: Box) -> Iterator[Variables]:
    with bmc.ipmi(box) as found:
        yield found


@pytest.fixture(params=["redfish", pytest.param("ipmi", marks=needs_ipmitool)])
def wired(request: pytest.FixtureRequest) -> Variables:
    return dict(request.getfixturevalue(request.param))


def failure(cluster: Cluster, machine: Host, seconds: float | None = None) -> ScalerError:
    with pytest.raises(ScalerError) as raised:
        power.state(cluster, machine, seconds)
    assert raised.value.hint
    assert PASSWORD not in raised.value.with_hint
    return raised.value


def test_a_machine_is_switched_on_and_off_and_not_off_twice(cluster: Cluster, wired: Variables, box: Box) -> None:
    assert power.state(cluster, host(wired)) == "off"
    power.switch(cluster, host(wired), "on")
    assert (box.running, power.state(cluster, host(wired))) == (True, "on")
    for _ in range(2):
        power.switch_off(cluster, host(wired), FakeClock())
    assert (box.running, box.requests) == (False, [True, False])


def test_a_bmc_that_refuses_the_password_is_named(cluster: Cluster, wired: Variables) -> None:
    error = failure(cluster, host(wired, power_password="wrong-password"))
    assert (error.message, error.hint) == (naming(wired["power_address"]), naming("power_password"))
    assert "wrong-password" not in error.with_hint


def test_a_bmc_that_refuses_the_request_is_named_with_its_reason(cluster: Cluster, wired: Variables, box: Box) -> None:
    box.refuses = True
    with pytest.raises(StepError) as raised:
        power.switch(cluster, host(wired), "on")
    assert raised.value.message == naming(wired["power_address"], "on", "state")


def test_a_bmc_that_accepts_and_does_nothing_is_an_error(
    cluster: Cluster, wired: Variables, box: Box, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(power, "EVERY", power.SECONDS)
    box.running = box.ignores = True
    with pytest.raises(StepError) as raised:
        power.switch_off(cluster, host(wired), FakeClock())
    assert raised.value.message == naming(wired["power_address"], "off", "60 s")


@pytest.mark.parametrize("driver", ["redfish", pytest.param("ipmi", marks=needs_ipmitool)])
def test_a_bmc_that_does_not_answer_is_unknown_and_never_off(cluster: Cluster, driver: str) -> None:
    with socket.socket(type=socket.SOCK_STREAM if driver == "redfish" else socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", 0))
        if driver == "redfish":
            silent.listen()
        address = f"127.0.0.1:{silent.getsockname()[1]}"
        reading = power.read(cluster, host({"power": driver, "power_address": address, **LOGIN}), 0.5)
    assert (reading.state, reading.why, reading.next) == ("unknown", naming(address, "0.5 s"), naming("power_address"))


def test_an_unknown_certificate_is_refused_unless_it_is_allowed(cluster: Cluster, redfish: Variables) -> None:
    error = failure(cluster, host(redfish, power_ca=None))
    assert (type(error), error.hint) == (UnreachableError, naming("power_ca", "power_insecure"))
    assert power.state(cluster, host(redfish, power_ca=None, power_insecure=True)) == "off"


def test_the_only_system_needs_no_path_and_no_proxy_is_used(
    cluster: Cluster, redfish: Variables, httpserver: HTTPServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in {"https_proxy": httpserver.url_for("/"), "no_proxy": "", "NO_PROXY": ""}.items():
        monkeypatch.setenv(name, value)
    assert power.state(cluster, host(redfish, power_address=redfish["power_address"].split("/")[2])) == "off"


def test_one_of_several_systems_is_never_guessed(cluster: Cluster, tmp_path: Path) -> None:
    with bmc.redfish(tmp_path, {"n1": Box(), "n2": Box()}) as found:
        error = failure(cluster, host(found["n1"], power_address=found["n1"]["power_address"].split("/")[2]))
    assert error.hint == naming("power_address", "Systems")


@pytest.mark.parametrize("body", ["<html>login</html>", "[]", '{"Id": "1", "Name": "n", "PowerState": "Asleep"}', "{}"])
def test_a_server_that_is_no_bmc_has_no_power_state(cluster: Cluster, httpserver: HTTPServer, body: str) -> None:
    for path in ("/redfish/v1/", "/system"):
        httpserver.expect_request(path).respond_with_data(body)
    address = httpserver.url_for("/system")
    assert failure(cluster, host({"power": "redfish", "power_address": address, **LOGIN})).message == naming(address)


def test_ipmitool_gets_the_password_only_in_its_environment(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "ipmitool").write_text('#!/bin/sh\necho "$@" > argv; printf %s "$IPMITOOL_PASSWORD" > env\n')
    (tmp_path / "ipmitool").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    power.switch(cluster, host({"power": "ipmi", "power_address": "[::1]", **LOGIN}), "on")
    argv = (tmp_path / "argv").read_text()
    assert (argv, PASSWORD in argv, (tmp_path / "env").read_text()) == (naming("::1", 623, "on"), False, PASSWORD)


def test_a_program_gets_json_and_the_password_only_in_its_environment(cluster: Cluster, tmp_path: Path) -> None:
    machine = program("""cat > request; printf %s "$SCALER_POWER_PASSWORD" > env; echo '{"power": "off"}'""")
    assert power.state(cluster, machine) == "off"
    assert (tmp_path / "env").read_text() == PASSWORD
    assert json.loads((tmp_path / "request").read_text()) == {
        "action": "state",
        "cluster": "prod",
        "host": {"name": "n1", "pool": None, "failure_domain": None, "address": "10.0.0.11"},
        "power_address": "pdu-4",
        "power_user": bmc.USER,
    }


@pytest.mark.parametrize(
    "script", ["true", "echo off", "echo []", """echo '{"power": false}'""", 'echo "$SCALER_POWER_PASSWORD"; exit 1']
)
def test_a_program_without_a_clear_answer_is_an_error(cluster: Cluster, script: str) -> None:
    assert failure(cluster, program(script)).message == naming("power_command")


def test_many_silent_bmcs_share_one_deadline(cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(power, "_AT_ONCE", 2)
    hanging = program("echo >> started; exec sleep 600")
    readings = power.read_all(cluster, [hanging.model_copy(update={"name": f"n{n}"}) for n in range(9)], 0.5)
    assert [each.state for each in readings.values()] == ["unknown"] * 9
    assert len((tmp_path / "started").read_text()) <= 2
