from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.model.plans.plan import NodeEntries
from scaler.nodes.join.steps.entries import ADD_ENTRIES
from tests.fakes.context import Fakes, host
from tests.fakes.ssh import FakeMachine, request_of, returned

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.clients.ssh import SshResult
    from scaler.model.inventory import Host

M2, M3 = host("m2", 2), host("m3", 3)


@pytest.mark.parametrize("batches", [[[M2, M3]], [[M2], [M3]]], ids=["together", "resumed"])
def test_new_masters_resolve_each_other_and_the_old_one_resolves_them(
    tmp_path: Path, batches: list[list[Host]]
) -> None:
    fakes = Fakes(tmp_path, [M2, M3])
    fakes.ssh.machines["m1"] = FakeMachine({})
    fakes.context.plan = fakes.context.plan.model_copy(
        update={"adds_to": "masters", "entries": NodeEntries(names_on=("m1",))}
    )
    files = dict.fromkeys(("m1", "m2", "m3"), b"127.0.0.1 localhost\n")

    def hosts_file(on: Host, argv: list[str], stdin: str) -> SshResult:
        if "configuration.replace" in argv:
            files[on.name] = request_of(stdin)["text"].encode()
            return returned()
        if "node.cloud_init.read" in argv:
            return returned(rewrites=False)
        return returned(text=files[on.name].decode())

    fakes.ssh.programs.append(hosts_file)
    for batch in batches:
        assert ADD_ENTRIES.apply(fakes.context, batch) == {}
    for text in files.values():
        names = {tuple(line.split()[:2]) for line in text.decode().splitlines() if line.startswith("10.")}
        assert names == {("10.0.0.2", "m2"), ("10.0.0.3", "m3")}
