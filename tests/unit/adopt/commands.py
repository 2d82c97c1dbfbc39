"""Run ``scaler adopt`` on the cluster of a guide."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest
from typer.testing import CliRunner

from scaler.adopt import hosts, service
from scaler.cli.main import app
from scaler.clients.kube import Kube
from scaler.session import session
from tests.unit.adopt.guides import M1, Guide, Hosts

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

WORKERS, CALICO, FLANNEL = ("n1", "n2"), "calico-node", "kube-flannel-ds"
KUBEASZ_OLD = Guide("1.22.2", "ipvs", f"{FLANNEL}-amd64", "172.20.0.0/16", "10.68.0.0/16", docker=True)
KUBEASZ = replace(KUBEASZ_OLD, version="1.30.1", network=CALICO, docker=False, cni_key="key")


@pytest.fixture
def start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[[Guide], None]:
    """Put a guide's cluster in the place of SSH and the API: nothing is contacted."""

    def trust(_: object, tried: dict[str, list[str]], target: Path, __: object) -> Any:
        target.touch()
        return {name: addresses[0] for name, addresses in tried.items()}, {}

    def replace_clients(guide: Guide) -> None:
        ssh, api = Hosts(guide), guide.api()
        for module in (service, session):
            monkeypatch.setattr(module, "ParamikoSsh", lambda *_: ssh)
        monkeypatch.setattr(Kube, "connect", lambda *_, **__: api)

    monkeypatch.setenv("SCALER_INVENTORIES", str(tmp_path))
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setenv("SCALER_CACHE_DIR", str(tmp_path / "cache"))
    monkeypatch.setattr(hosts, "trust", trust)
    return replace_clients


def scaler(*argv: str, exit_code: int = 0) -> Any:
    done = CliRunner().invoke(app, [*argv, "--output", "json"])
    assert done.exit_code == exit_code, done.output
    return json.loads(done.stdout)["error" if exit_code else "data"]


def adopt(*options: str, exit_code: int = 0) -> Any:
    return scaler("adopt", M1, "--name=prod", *options, exit_code=exit_code)
