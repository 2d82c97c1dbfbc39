"""The provider for the Cluster Autoscaler, running for a lab."""

from __future__ import annotations

import json
import os
import subprocess
import urllib.error
import urllib.request
from typing import TYPE_CHECKING, Any

from ruamel.yaml import YAML

from scaler.engine import history
from scaler.lab.tools import wait_until
from tests.fakes.autoscaler import Client, channel
from tests.lab.conftest import SCALER

if TYPE_CHECKING:
    from pathlib import Path

    from tests.lab.conftest import Cluster

ADDRESS, METRICS = "127.0.0.1:18086", "127.0.0.1:18087"


class Driven:
    """The cluster, its server as a process, and the autoscaler that calls it."""

    def __init__(self, cluster: Cluster, pki: Path) -> None:
        self.cluster = cluster
        self.pki = pki
        self.process: subprocess.Popen[bytes] | None = None
        self.call = Client(channel(int(ADDRESS.rpartition(":")[2]), pki))

    def start(self) -> None:
        """Start the server as its unit does, and wait until it has seen the cluster."""
        files = (self.pki / name for name in ("server.crt", "server.key", "ca.crt"))
        options = zip(("--cert", "--key", "--client-ca"), map(str, files), strict=True)
        argv = [SCALER, "autoscaler", "serve", "--cluster", self.cluster.where.name, "--listen", ADDRESS]
        argv += [*(word for pair in options for word in pair), "--metrics-listen", METRICS]
        with (self.cluster.where.root / "autoscaler.log").open("ab") as log:
            self.process = subprocess.Popen(
                ["nice", "-n", "10", *argv], stderr=log, env={**os.environ, **self.cluster.environment}
            )
        wait_until(lambda: self.page("/readyz")[0] == 200, "the server has seen the cluster", timeout=60)

    def page(self, path: str) -> tuple[int, str]:
        try:
            with urllib.request.urlopen(f"http://{METRICS}{path}", timeout=5) as output:
                return output.status, output.read().decode()
        except urllib.error.HTTPError as e:
            return e.code, e.read().decode()
        except OSError:
            return 0, ""

    def end(self, number: int) -> int:
        """Send the server a signal; return its exit status."""
        assert self.process
        self.process.send_signal(number)
        return self.process.wait(timeout=180)

    def machines(self) -> dict[str, int]:
        """Return each machine's state by its host: 1 running, 2 creating, 3 deleting."""
        output = self.call("NodeGroupNodes", id="web").instances
        assert [each.status.errorInfo for each in output if each.status.errorInfo.errorCode] == []
        return {each.id.rpartition("/")[2]: each.status.instanceState for each in output}

    def serves(self) -> None:
        """Let the server run."""
        if self.process is None or self.process.poll() is not None:
            self.start()

    def begins_with(self, count: int) -> list[str]:
        """Let the server and so many machines run; return the machines' names."""
        self.serves()
        running = sorted(self.machines())
        if len(running) > count:
            leave = ("remove-node", *running[count:], "--keep-binaries")
            code, envelope = self.cluster.change(*leave)
            assert code == 0, envelope
            self.call("Refresh")
        elif len(running) < count:
            self.call("NodeGroupIncreaseSize", id="web", delta=count - len(running))
        wait_until(lambda: list(self.machines().values()) == [1] * count, f"{count} machines run", timeout=150)
        return sorted(self.machines())

    def ledger(self) -> dict[str, Any]:
        data: dict[str, Any] = json.loads((self.state / "autoscaler.json").read_text())
        return data

    @property
    def state(self) -> Path:
        return self.cluster.state / self.cluster.where.name

    def has_begun(self, change: str, step: str) -> bool:
        """Return whether a run of that change is running, and has begun that step."""
        on = [run for run in history.runs(self.cluster.where.name) if run.running]
        return any(run.change == change and step in steps for run in on for steps in run.begun.values())

    def group(self, name: str) -> list[str]:
        document = YAML(typ="safe").load(self.cluster.inventory.read_text())
        groups = document.get("all", {}).get("children") or document
        return sorted((groups.get(name) or {}).get("hosts") or {})
