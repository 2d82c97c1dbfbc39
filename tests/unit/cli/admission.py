"""A fake cluster whose API server may refuse pods."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest
from typer.testing import CliRunner

from scaler.access import any_session
from scaler.cli.main import app
from scaler.clients.kube import resources
from scaler.session import session as sessions
from tests.fakes import context
from tests.fakes.kube import Status
from tests.fakes.leaving import inhabit
from tests.fakes.session import FakeSession, Opened, session

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

JsonObject = dict[str, Any]
ADD, REMOVE, VERIFY = ("add-node", "n3", "--yes"), ("remove-node", "n2", "--yes"), ("verify", "n1", "--checks", "join")
NOSPACE = Status(500, "", "etcdserver: mvcc: database space exceeded")


class Site:
    """A cluster with the workers n1 and n2, a pod on n2, and n3 on standby."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        hosts = context.hosts("n1", "n2", "n3")
        self.live: FakeSession = session(directory, hosts, workers=hosts[:2], standby=hosts[2:])
        self.kube = self.live.fakes.kube
        self.kube.delete(resources.NODES, ["w1"])
        inhabit(self.live.fakes, directory, "n1", "n2")
        self.kube.add_pod("web", "n2", "ReplicaSet/web")
        self.kube.add("Namespace", "kube-public")
        monkeypatch.setenv("SCALER_STATE_DIR", str(directory / "state"))
        monkeypatch.setattr(sessions, "read_cluster", lambda _: self.live.cluster)
        monkeypatch.setattr(sessions, "read_any", lambda _: self.live.cluster)
        monkeypatch.setattr(sessions, "opened", lambda _: Opened(self.live))
        monkeypatch.setattr(any_session, "any_opened", lambda _: Opened(self.live))

    def configure(self, **values: object) -> None:
        cluster = self.live.cluster
        settings = cluster.settings.model_validate({**cluster.settings.model_dump(), "verify_pods": values})
        self.live.cluster = self.live.fakes.context.cluster = cluster.model_copy(update={"settings": settings})

    def require(self, kind: str, rule: Callable[[JsonObject], object], message: str = "denied by the site") -> None:
        self.kube.policy = lambda item: "" if item["kind"] != kind or rule(item) else message

    def run(self, *argv: str) -> tuple[int, JsonObject]:
        done = CliRunner().invoke(app, [*argv, "--cluster", "prod", "--output", "json"])
        return done.exit_code, json.loads(done.stdout)

    def must_pass(self, *argv: str) -> JsonObject:
        code, envelope = self.run(*argv)
        assert code == 0, envelope["error"]
        return envelope

    def created_pods(self) -> list[JsonObject]:
        found = [each for each in self.kube.ever if each["metadata"].get("labels", {}).get("app") == "scaler-verify"]
        return [each for each in found if each["kind"] == "Pod"]


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Site:
    return Site(tmp_path, monkeypatch)
