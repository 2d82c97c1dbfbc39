"""Fake clusters whose installer has an inventory of its own."""

from __future__ import annotations

import json
from contextlib import contextmanager, nullcontext
from typing import TYPE_CHECKING, Any

import pytest

from scaler.change import host_plans
from scaler.engine import history
from scaler.inventory import sources
from scaler.session import session as sessions
from scaler.workers.add import planning as add_node
from tests.fakes import context
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.session import session
from tests.unit.cli.commands import invoke_cli
from tests.unit.engine.faults import KilledError

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.engine.events import Event
    from scaler.model.inventory import Cluster
    from tests.fakes.session import FakeSession

NEW = context.hosts("n1", "n2")
KUBEASZ = """\
[etcd]
10.0.0.1

# masters
[kube_master]
10.0.0.1 k8s_nodename='m1'

[kube_node]
# rack 1
10.0.0.2 k8s_nodename='w1' ansible_ssh_pass=hunter2

[harbor]
#10.0.0.8 NEW_INSTALL=false

[all:vars]
k8s_nodename=''
"""


def with_settings(cluster: Cluster, **settings: Any) -> Cluster:
    return cluster.model_copy(update={"settings": cluster.settings.model_copy(update=settings)})


def use(live: FakeSession, installer: str, path: Path | None = None) -> None:
    live.cluster = with_settings(live.cluster, installer=installer, installer_inventory=path)


@pytest.fixture
def live(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeSession:
    fake = session(tmp_path, NEW, standby=NEW, workers=(context.host("w1", 2),))
    hosts = fake.cluster.hosts()

    @contextmanager
    def opened(_cluster: Cluster) -> Iterator[FakeSession]:
        fake.clock.sleep(1)
        path = fake.cluster.hosts_file
        before, _, after = path.read_text().partition("standby")
        workers = tuple(host for name, host in hosts.items() if name != "m1" and name in before)
        standby = tuple(host for name, host in hosts.items() if name in after)
        update = {"hosts_digest": sources.digest(path), "workers": workers, "standby": standby}
        fake.cluster = fake.cluster.model_copy(update=update)
        yield fake

    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setattr(sessions, "read_cluster", lambda _: fake.cluster)
    monkeypatch.setattr(sessions, "opened", opened)
    use(fake, "kubeasz")
    return fake


@pytest.fixture
def file(tmp_path: Path) -> Path:
    path = tmp_path / "kubeasz" / "clusters" / "prod" / "hosts"
    path.parent.mkdir(parents=True)
    path.write_text(KUBEASZ)
    return path


def data(*argv: str, exit_code: int = 0) -> dict[str, Any]:
    result = invoke_cli(*argv, "--output", "json")
    assert result.exit_code == exit_code, result.output[-2000:]
    found: dict[str, Any] = json.loads(result.stdout)["data"]
    return found


class KillAfter:
    """Ends the process when ``step`` is done, as kill -9 does."""

    def __init__(self, step: str) -> None:
        self._step = step

    def on_event(self, event: Event) -> None:
        if (event.kind, event.step) == ("step-done", self._step):
            raise KilledError


def killed(live: FakeSession, step: str) -> str:
    plan = add_node.prepare(live, NEW[:1], keep_going=False, progress=lambda _: None).plan
    with pytest.raises(KilledError):
        host_plans.run(live, plan, [KillAfter(step)])
    return history.runs("prod")[-1].name


class Masters:
    """A control plane whose installer has an inventory."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch, *new: str, **more: Any) -> None:
        self.plane = FakeControlPlane(directory, *new, **more)
        self.settings: dict[str, Any] = {"installer": "kubeasz", "installer_inventory": None}
        monkeypatch.setenv("SCALER_STATE_DIR", str(directory / "state"))
        monkeypatch.setattr(sessions, "read_cluster", lambda _: self._session().cluster)
        monkeypatch.setattr(sessions, "opened", lambda _: nullcontext(self._session()))

    def _session(self) -> FakeSession:
        fake = self.plane.session()
        fake.cluster = with_settings(fake.cluster, **self.settings)
        return fake
