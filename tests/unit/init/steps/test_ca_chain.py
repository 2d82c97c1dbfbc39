"""A cluster accepts the client certificates of every CA in its files."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.init import planning as init
from scaler.install.credentials import CA_NAMES
from tests.certificates import create_ca
from tests.fakes.control_plane import FakeControlPlane
from tests.messages import naming
from tests.unit.cli.commands import opened, run_json

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize("name", CA_NAMES)
def test_init_refuses_a_ca_with_its_chain(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    cluster = opened(FakeControlPlane(tmp_path, masters=1), monkeypatch, tmp_path).session().cluster
    monkeypatch.setattr(init, "must_be_new", lambda *_, **__: ())
    monkeypatch.setattr(init, "_run_preflight", lambda *_: [])
    root = create_ca("company root")
    own = create_ca(name, root)
    path = cluster.settings.pki_dir / f"{name}.crt"

    path.write_bytes(own.certificate + root.certificate)
    result = run_json("init", "--yes")
    assert (result["exit_code"], result["error"]["message"]) == (4, naming(f"{name}.crt", "CN=company root"))

    path.write_bytes(own.certificate)
    assert run_json("init", "--plan")["exit_code"] == 0
