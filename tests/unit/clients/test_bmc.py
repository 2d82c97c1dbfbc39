"""BMCs that belong to another machine, are busy, or have a plain CA."""

from __future__ import annotations

import ssl
import sys
from types import SimpleNamespace
from typing import TYPE_CHECKING
from uuid import NAMESPACE_DNS, UUID, uuid5

import pytest
from pyghmi.ipmi.bmc import Bmc
from sushy_tools.error import FishyError

from scaler.clients import power
from scaler.clients.local.process import run
from scaler.maintenance.reboot.steps.hosts import FENCE_HOSTS, REPAIRED_ANNOTATION, REQUEST_REBOOT
from tests.fakes import context
from tests.fakes.session import facts
from tests.messages import naming
from tests.servers import bmc, tls
from tests.unit.clients.powered import LOGIN, host, needs_ipmitool
from tests.unit.engine.faults import before
from tests.unit.workers.powered import Site, scaler, site, steps

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_httpserver import HTTPServer

__all__ = ["site"]
# As the Redfish emulator reports them.
OWN, OTHER = uuid5(NAMESPACE_DNS, "n1"), uuid5(NAMESPACE_DNS, "w1")


def set_uuid(site: Site, uuid: object) -> None:
    site.live.fakes.kube.of("Node")["n1"]["status"]["nodeInfo"]["systemUUID"] = str(uuid)


def hang(site: Site, uuid: object, *, rebooted: bool = False, running: bool = True) -> None:
    kube, clock = site.live.fakes.kube, site.live.fakes.clock
    site.lose("n1", running=running)
    set_uuid(site, uuid)
    kube.of("Node")["n1"]["status"]["conditions"][0]["lastTransitionTime"] = clock.now().isoformat()
    if rebooted:
        kube.annotate(["n1"], {REPAIRED_ANNOTATION: clock.now().isoformat()})
    clock.sleep(1000)


@pytest.mark.parametrize(("rebooted", "running"), [(False, True), (True, True), (True, False)])
def test_the_plan_of_a_repair_refuses_the_bmc_of_another_machine(site: Site, *, rebooted: bool, running: bool) -> None:
    hang(site, OTHER, rebooted=rebooted, running=running)
    code, data = scaler("repair --plan")
    assert (code, data["error"]) == (4, naming("n1", str(OWN), str(OTHER)))
    assert data["hint"] == naming("power_address")


@pytest.mark.parametrize("rebooted", [False, True])
def test_the_uuids_are_compared_again_before_the_power_is_cut(
    site: Site, monkeypatch: pytest.MonkeyPatch, *, rebooted: bool
) -> None:
    hang(site, OWN, rebooted=rebooted)
    before(monkeypatch, FENCE_HOSTS if rebooted else REQUEST_REBOOT, lambda: set_uuid(site, OTHER))
    data = scaler("repair --yes")[1]
    assert (site.servers["n1"].requests, data["error"]) == ([], naming(str(OTHER)))


@pytest.mark.parametrize(
    "uuid", [str(OWN).upper(), UUID(bytes=OWN.bytes_le), "", UUID(int=0), "03000200-0400-0500-0006-000700080009"]
)
def test_another_spelling_or_a_placeholder_is_no_other_machine(site: Site, uuid: object) -> None:
    hang(site, uuid)
    assert steps(scaler("repair --plan")[1])[:2] == ["traffic_stopped", "reboot_requested"]


@needs_ipmitool
@pytest.mark.parametrize(
    ("sent", "code"),
    [(OTHER.bytes_le, 4), (OWN.bytes_le, 0), (OWN.bytes, 0), (OWN.bytes[::-1], 0), (b"\xff" * 16, 0), (None, 0)],
    ids=["other", "SMBIOS", "RFC 4122", "IPMI", "placeholder", "unsupported"],
)
def test_the_guid_of_ipmi_is_compared_in_each_byte_order(
    site: Site, monkeypatch: pytest.MonkeyPatch, sent: bytes | None, code: int
) -> None:
    hang(site, OWN)
    if sent:
        monkeypatch.setattr(Bmc, "get_system_guid", lambda _: UUID(bytes_le=sent))
    with bmc.ipmi(site.servers["n1"]) as variables:
        site.change("n1", **variables)
        assert scaler("repair --plan")[0] == code


@pytest.mark.parametrize(("option", "step"), [("", "hosts_powered_off"), ("--dead", "volumes_released")])
def test_a_removal_does_not_rely_on_the_bmc_of_another_machine(site: Site, option: str, step: str) -> None:
    set_uuid(site, OTHER)
    if option:
        site.lose("n1", running=False)
    code, data = scaler(f"remove-node n1 --yes {option}")
    assert (code, step in steps(data)) == (0 if option else 2, False)
    assert data["later"]["n1"] == naming(str(OTHER))


def test_a_rollback_shuts_down_no_host_with_the_bmc_of_another_machine(site: Site) -> None:
    machine = site.live.fakes.ssh.machines["s1"]
    machine.facts = facts(site.live.cluster.hosts()["s1"], swaps=["/dev/sda2"])
    machine.files["/sys/class/dmi/id/product_uuid"] = f"{OTHER}\n"
    assert (scaler("add-node s1 --yes")[0], site.shut_down) == (9, [])


@pytest.mark.parametrize(("status", "message"), [(400, "iLO.2.15.InvalidOperationForSystemState"), (500, "SYS518")])
def test_a_request_is_repeated_while_the_bmc_is_busy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, status: int, message: str
) -> None:
    pauses: list[float] = []
    monkeypatch.setattr("sushy.connector.time", SimpleNamespace(sleep=pauses.append))

    class Busy(bmc.Box):
        def switch(self, *, on: bool) -> None:
            if sum(pauses) < 10:
                raise FishyError(message, code=status)
            super().switch(on=on)

    with bmc.redfish(tmp_path, {"n1": (box := Busy())}) as found:
        power.switch(context.cluster(tmp_path), host(found["n1"]), "on")
    assert box.running


def test_an_error_has_the_message_id_of_the_bmc(tmp_path: Path, httpserver: HTTPServer) -> None:
    error = {"message": "See ExtendedInfo", "@Message.ExtendedInfo": [{"MessageId": "iLO.2.15.ResourceNotReady"}]}
    httpserver.expect_request("/redfish/v1/").respond_with_json({"error": error}, status=400)
    machine = host({"power": "redfish", "power_address": httpserver.url_for("/"), **LOGIN})
    assert power.read(context.cluster(tmp_path), machine).why == naming("iLO.2.15.ResourceNotReady")


@pytest.mark.parametrize(("address", "state"), [("127.0.0.1", "off"), ("127.0.0.2", "unknown")])
def test_a_ca_without_key_usage_verifies_the_bmc_on_python_3_13(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, address: str, state: str
) -> None:
    # urllib3 turns strict X.509 on by the version of Python.
    monkeypatch.setattr("urllib3.util.ssl_.sys", SimpleNamespace(**vars(sys) | {"version_info": (3, 13, 0)}))
    ca, leaf = tmp_path / "ca", tmp_path / "leaf"
    signed = ["-CA", f"{ca}.crt", "-CAkey", f"{ca}.key", "-addext", f"subjectAltName=IP:{address}"]
    for path, more in ((ca, []), (leaf, signed)):
        files = ["-keyout", f"{path}.key", "-out", f"{path}.crt"]
        run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", f"/CN={path.name}", *files, *more])
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(f"{leaf}.crt", f"{leaf}.key")
    monkeypatch.setattr(tls, "server_tls", lambda: server)
    with bmc.redfish(tmp_path, {"n1": bmc.Box()}) as found:
        cluster = context.cluster(tmp_path)
        reading = power.read(cluster, host(found["n1"], power_ca=f"{ca}.crt"))
        with_other_ca = power.read(cluster, host(found["n1"]))
    assert (reading.state, with_other_ca.state) == (state, "unknown"), reading.why
