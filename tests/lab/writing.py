"""A writer that works while something is done to the cluster."""

from __future__ import annotations

import base64
import json
import os
import subprocess
import sys
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from ruamel.yaml import YAML

from scaler.clients.trust import find_fault
from scaler.host.common import CERTIFICATE
from scaler.lab import cgroups
from tests.figures import FIGURES

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.lab.layout import Lab
    from scaler.lab.machine import LabMachine

SCRIPT = Path(__file__).with_name("writer_script.py")


class Pace(NamedTuple):
    """Seconds between writes, and those that one may take."""

    every: float
    patience: float
    # A handshake for each write takes a whole processor at 50 writes a second.
    per_connection: int = 1


# What "no write lost" means: 50 writes a second, each answered within a second.
FULL = Pace(every=0.02, patience=1, per_connection=10)
# The processors are those of the cluster too.
OFTEN = Pace(0.04, 1)
# Where how long a write took does not count: leaves the processors to what is tried.
SELDOM = Pace(0.1, 10)


@dataclass
class Written:
    """What a writer did."""

    figures: dict[str, Any] = field(default_factory=dict)

    @property
    def clean(self) -> bool:
        """Return whether every write was answered within a second, none was lost, and there were really many."""
        found = self.figures
        enough = found["written"] >= 12 * found["seconds"]
        return not found["failures"] and not found["lost"] and found["slowest"] <= OFTEN.patience and enough


@contextmanager
def writing(
    lab: Lab,
    prefix: str,
    *,
    on: LabMachine | None = None,
    endpoint: str = "",
    pace: Pace = OFTEN,
    inventory: Path | None = None,
) -> Iterator[Written]:
    """Write at ``pace`` through ``endpoint`` (the kubeconfig's) from here, or from ``on``, until left."""
    yaml = YAML(typ="safe", pure=True).load(((inventory or lab.inventory) / "admin.kubeconfig").read_text())
    server, user = yaml["clusters"][0]["cluster"], yaml["users"][0]["user"]
    host, _, port = (endpoint or server["server"].removeprefix("https://")).rpartition(":")
    settings = {
        "host": host,
        "port": int(port),
        "certificate": base64.b64decode(user["client-certificate-data"]).decode(),
        "key": base64.b64decode(user["client-key-data"]).decode(),
        "namespace": "default",
        "prefix": prefix,
        **pace._asdict(),
    }
    argv = [sys.executable, "-c", SCRIPT.read_text()]
    if on is not None:
        quoted = SCRIPT.read_text().replace("'", "'\"'\"'")
        argv = ["ssh", "-i", str(lab.client_key), "-o", f"UserKnownHostsFile={lab.known_hosts}"]
        argv += [f"root@{on.address}", f"python3 -c '{quoted}'"]
    process = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    assert process.stdin is not None
    # It is a client with a processor of its own, as the hosts are: what it waits for is the cluster.
    cgroup = lab.host_cgroup(prefix)
    for entry in cgroups.make(cgroup):
        entry.write_text(str(process.pid))
    process.stdin.write(json.dumps(settings) + "\n")
    process.stdin.flush()
    written = Written()
    try:
        yield written
    finally:
        out, _ = process.communicate(timeout=120)
        cgroups.remove(cgroup)
        if out:
            written.figures = json.loads(out)
            cas = CERTIFICATE.findall(base64.b64decode(server["certificate-authority-data"]).decode())
            faults = (find_fault([each], cas, host, datetime.now(UTC)) for each in written.figures.pop("certificates"))
            written.figures["failures"] += [fault.cause for fault in faults if fault]
            found = {
                **written.figures,
                **{name: len(written.figures[name]) for name in ("retried", "failures", "lost")},
            }
            with Path(os.environ.get(FIGURES, os.devnull)).open("a") as file:
                file.write(f"{lab.name} {prefix}: {json.dumps(found)}\n")
    assert out, f"the writer {prefix} ended with exit code {process.returncode}: see the captured stderr"
