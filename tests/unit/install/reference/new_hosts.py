"""New hosts beside a reference node."""

from __future__ import annotations

import json
from datetime import date
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.clients.ssh import SshResult
from scaler.host.read import identity
from scaler.install.reference import system
from scaler.model.plans.plan import FromModel
from tests.fakes.context import Fakes, host, hosts
from tests.fakes.ssh import FakeMachine, FakeSsh, request_of
from tests.unit.install.reference.workers import model_of, worker

if TYPE_CHECKING:
    from scaler.model.findings import Finding
    from scaler.model.inventory import Host

N1, NEW = host("n1", 1), host("new", 9)


def source(**fields: object) -> FromModel:
    model = model_of(worker(1)).model_copy(update={"labels": {"rack": "a"}, "units": ("kube-nginx.service",)})
    return FromModel.model_validate({"model": model, "expires": date(2030, 1, 1), "compared": "w1", **fields})


def joining(directory: Path, **fields: object) -> Fakes:
    fakes = Fakes(directory, hosts("n1"))
    fakes.context.plan = fakes.context.plan.model_copy(update={"from_model": source(**fields)})
    return fakes


def compared(directory: Path, *known: str) -> list[Finding]:
    """Return the warnings for the hosts whose files are in ``directory``; the real script reads them."""

    def run(on: Host, _argv: list[str], stdin: str) -> SshResult:
        root = str(directory / on.name)
        found = identity.read([root + place for place in request_of(stdin)["places"]])
        found["hostname"] = Path(root, "etc/hostname").read_text()
        return SshResult(0, json.dumps(found).replace(root, ""), "")

    ssh = FakeSsh({"n1": FakeMachine({}), "new": FakeMachine({})})
    ssh.programs.append(run)
    return list(system.warnings(ssh, N1, [NEW], known, update="scaler adopt --refresh --reference n1"))


def write(directory: Path, files: dict[str, str]) -> None:
    for path, text in files.items():
        (directory / path).parent.mkdir(parents=True, exist_ok=True)
        (directory / path).write_text(text)
        (directory / path).chmod(0o644)
