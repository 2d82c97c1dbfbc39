"""Machines that run scaler against one fake cluster, each with its own state directory and copy of the inventory."""

from __future__ import annotations

import base64
import gzip
import json
from contextlib import contextmanager, suppress
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest
from typer.testing import CliRunner

from scaler.applied import working_copy
from scaler.cli.main import app
from scaler.cli.output.progress import ProgressPrinter
from scaler.session import session as sessions
from tests.fakes import context
from tests.fakes.session import FakeSession, session

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from scaler.engine.events import Event
    from tests.fakes.kube import FakeKube, JsonObject

KEY = "journal.jsonl.gz"


class PowerCutError(BaseException):
    """The machine has stopped."""


class Controllers:
    """Run commands on the machine that is in use; ``connect`` returns a session with the inventory on the disk."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch, connect: Callable[[], FakeSession]) -> None:
        self.directory, self._monkeypatch, self.connect = directory, monkeypatch, connect
        self.fakes = connect().fakes
        self.fakes.kube.add_dns()
        self.inventory = directory / "hosts.yml"
        self._cloned, self._checkouts, self._current = self.inventory.read_bytes(), dict[str, bytes](), ""

        @contextmanager
        def opened(_: object) -> Iterator[FakeSession]:
            yield connect()

        monkeypatch.setattr(sessions, "read_cluster", lambda _: connect().cluster)
        monkeypatch.setattr(sessions, "opened", opened)
        self.use("first")

    @classmethod
    def of_workers(cls, directory: Path, monkeypatch: pytest.MonkeyPatch, *names: str) -> Controllers:
        new = context.hosts(*names)
        live = session(directory, new, standby=new, workers=(context.host("w1", 2),))

        def connect() -> FakeSession:
            live.read_inventory()
            return live

        return cls(directory, monkeypatch, connect)

    @property
    def kube(self) -> FakeKube:
        return self.fakes.kube

    @property
    def state(self) -> Path:
        """The state of the cluster on the machine in use."""
        return self.directory / f"state-{self._current}" / "prod"

    def allow_removal(self, name: str) -> None:
        """Give a host on standby the files by which a removal recognizes it after its join."""
        machine = self.fakes.ssh.machines[name]
        machine.files["/etc/machine-id"] = f"{machine.facts['machine_id']}\n"
        machine.files["/var/lib/scaler/worker.json"] = json.dumps({"claim": {"cluster": "prod", "node": name}})

    def use(self, name: str, *, pull: bool = False) -> None:
        """Change to the machine ``name``; a new one has the first inventory, unless it pulls the present one."""
        self._checkouts[self._current], self._current = self.inventory.read_bytes(), name
        if not pull:
            self.inventory.write_bytes(self._checkouts.get(name, self._cloned))
        self._monkeypatch.setenv("SCALER_STATE_DIR", str(self.state.parent))
        self._monkeypatch.setattr(working_copy, "socket", SimpleNamespace(gethostname=lambda: name))

    def scaler(self, *argv: str, exit_code: int | None = 0) -> dict[str, Any]:
        """Run a command, and return its envelope."""
        self.fakes.clock.sleep(1)
        result = CliRunner().invoke(app, [*argv, "--cluster", "prod", "--output", "json"])
        assert exit_code in {None, result.exit_code}, result.output
        envelope: dict[str, Any] = json.loads(result.stdout)
        return envelope

    def runs(self, *options: str) -> list[dict[str, Any]]:
        """Return the listed runs, the newest first."""
        return list(self.scaler("runs", "list", *options)["data"]["runs"])

    @contextmanager
    def observing(self, on_event: Callable[[Event], None]) -> Iterator[None]:
        """Call ``on_event`` in place of the display of progress."""
        with pytest.MonkeyPatch.context() as patched:
            patched.setattr(ProgressPrinter, "on_event", lambda _, event: on_event(event))
            yield

    def kill(self, when: Callable[[Event], bool], *argv: str) -> str:
        """Stop the machine at an event of a command, so that nothing more reaches the API; return the run."""
        killed = []

        def cut(event: Event) -> None:
            if when(event):
                killed.append(event.run)
                self.kube.down = "this machine has stopped"
                raise PowerCutError

        with self.observing(cut), suppress(PowerCutError):
            self.scaler(*argv, "--yes")
        self.kube.down = ""
        return killed[0]

    def take_over(self, name: str, *, pull: bool = False) -> None:
        """Change to the machine ``name``, and release the Lease of a killed run there."""
        self.use(name, pull=pull)
        self.fakes.clock.sleep(61)
        self.scaler("unlock", "--i-checked")

    def secret(self, run: str) -> JsonObject:
        return self.kube.of("Secret")[f"scaler-run-{run}"]

    def shared_runs(self) -> list[str]:
        names = sorted(name for name in self.kube.of("Secret") if name.startswith("scaler-run-"))
        return [name.removeprefix("scaler-run-") for name in names]

    def events(self, run: str) -> list[JsonObject]:
        """Return the events that the cluster has of ``run``."""
        return [
            json.loads(line) for line in gzip.decompress(base64.b64decode(self.secret(run)["data"][KEY])).splitlines()
        ]

    def overwrite(self, run: str, content: bytes | list[JsonObject]) -> None:
        """Edit the Secret of ``run``: give it these events, or these bytes in place of the gzip file."""
        if isinstance(content, list):
            content = gzip.compress("".join(f"{json.dumps(event)}\n" for event in content).encode())
        secret = self.secret(run)
        secret["data"][KEY] = base64.b64encode(content).decode()
        secret["metadata"]["resourceVersion"] += "0"


def before(step: str) -> Callable[[Event], bool]:
    """Return whether an event is the start of ``step``."""
    return lambda event: (event.kind, event.step) == ("step-intent", step)
