"""BMCs on loopback: sushy-tools' Redfish emulator and pyghmi's IPMI server, each wired to machines of a test."""

from __future__ import annotations

import socketserver
import threading
import uuid
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Protocol
from unittest import mock

import bcrypt
from pyghmi.ipmi import bmc
from pyghmi.ipmi.private.session import Session
from sushy_tools import error
from sushy_tools.emulator import main as emulator
from sushy_tools.emulator.resources.systems.fakedriver import FakeDriver
from werkzeug.serving import make_server

from tests.servers import tls

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from pathlib import Path

USER, PASSWORD = "operator", "s3cret $(x) 'pw"


class Wired(Protocol):
    """A machine, as its BMC sees it."""

    @property
    def running(self) -> bool: ...

    def switch(self, *, on: bool) -> None:
        """Raise PermissionError to refuse."""


@dataclass
class Box:
    """A machine without an operating system; its BMC ``refuses`` requests, or accepts and ``ignores`` them."""

    running: bool = False
    refuses: bool = False
    ignores: bool = False
    requests: list[bool] = field(default_factory=list)

    def switch(self, *, on: bool) -> None:
        self.requests.append(on)
        if self.refuses or on == self.running:
            raise PermissionError("not in this state")
        self.running = self.running if self.ignores else on


@contextmanager
def redfish(
    directory: Path, machines: Mapping[str, Wired], uuids: Mapping[str, str] | None = None
) -> Iterator[dict[str, dict[str, Any]]]:
    """Serve ``machines`` as the systems of one BMC; yield the variables of each in an inventory."""
    ids = {str(uuid.UUID(uuids[name]) if uuids else uuid.uuid5(uuid.NAMESPACE_DNS, name)): name for name in machines}

    class Systems(FakeDriver):  # type: ignore[misc]
        def get_power_state(self, identity: str) -> str:
            return "On" if machines[ids[identity]].running else "Off"

        def set_power_state(self, identity: str, state: str) -> None:
            try:
                machines[ids[identity]].switch(on={"On": True, "ForceOff": False}[state])
            except PermissionError as e:
                raise error.FishyError(str(e), code=409) from e

    app, users = emulator.app, directory / "bmc-users"
    users.write_text(f"{USER}:{bcrypt.hashpw(PASSWORD.encode(), bcrypt.gensalt(4)).decode()}\n")
    systems = [{"uuid": key, "name": name, "power_state": "Off", "nics": []} for key, name in ids.items()]
    app.config.update(SUSHY_EMULATOR_STATE_DIR=str(directory / "bmc"), SUSHY_EMULATOR_FAKE_SYSTEMS=systems)
    # What the emulator has built for an earlier test.
    vars(app).pop("_cache", None)
    server = make_server(
        "127.0.0.1", 0, emulator.RedfishAuthMiddleware(app, str(users)), threaded=True, ssl_context=tls.server_tls()
    )
    login = {"power_user": USER, "power_password": PASSWORD, "power_ca": str(tls.trusted(directory / "bmc-ca.crt"))}
    url = f"https://127.0.0.1:{server.port}/redfish/v1/Systems"
    with mock.patch.object(emulator.Application, "systems", Systems.initialize(app.config, app.logger)()):
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield {name: {"power": "redfish", "power_address": f"{url}/{key}", **login} for key, name in ids.items()}
        finally:
            server.shutdown()


@contextmanager
def ipmi(machine: Wired) -> Iterator[dict[str, Any]]:
    """Serve ``machine`` by IPMI; yield its variables in an inventory."""

    def switch(*, on: bool) -> int:
        try:
            machine.switch(on=on)
        except PermissionError:
            # Command not supported in present state.
            return 0xD5
        return 0

    class Packets(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            receiver = Session.bmc_handlers.get(self.client_address, {}).get(port, device)
            receiver.pktqueue.append((self.request[0], self.client_address, server.socket))
            receiver.process_pktqueue()

    # Not pyghmi's own loop: its two threads set the socket to blocking and back, and one of them can then wait forever.
    with socketserver.UDPServer(("127.0.0.1", 0), Packets) as server, mock.patch.dict(Session.bmc_handlers):
        port = server.server_address[1]
        with mock.patch.object(Session, "_assignsocket", return_value=server.socket):
            device = bmc.Bmc({USER: PASSWORD}, port=port, address="127.0.0.1")
        device.get_power_state = lambda: int(machine.running)
        device.power_on, device.power_off = lambda: switch(on=True), lambda: switch(on=False)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            login = {"power_user": USER, "power_password": PASSWORD, "power_ipmi_options": ["-C", "3"]}
            yield {"power": "ipmi", "power_address": f"127.0.0.1:{port}", **login}
        finally:
            server.shutdown()
