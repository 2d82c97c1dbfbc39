"""One contract for the fake API server and a real one; tests/lab/test_kube.py runs it against the lab's cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.clients.clock import SystemClock
from scaler.clients.kube import Kube, KubeError, manifests
from scaler.clients.kube.resources import CONFIG_MAPS
from scaler.clients.kube.watch import Watcher
from tests.contract.kube_cases import Contract, document, names
from tests.fakes.clock import FakeClock
from tests.fakes.kube import FakeKube

if TYPE_CHECKING:
    from tests.servers.kubernetes import ApiServer


class TestFake(Contract):
    @pytest.fixture(params=["1.20.2", "1.34.0"])
    def kube(self, request: pytest.FixtureRequest) -> Kube:
        fake = FakeKube(FakeClock(), version=request.param)
        fake.watches = True
        fake.authorizes = lambda spec: "system:masters" in spec["groups"]
        return fake


@pytest.mark.cloud
@pytest.mark.gate
class TestServer(Contract):
    @pytest.fixture
    def kube(self, api_server: ApiServer) -> Kube:
        return Kube.connect(api_server.kubeconfig)

    def test_a_watcher_follows_changes_without_reading_again(
        self, kube: Kube, namespace: str, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr("scaler.clients.kube.watch.RELIST_SECONDS", 30)
        watcher, writer = Watcher(kube, SystemClock()), kube.within(20)

        def found() -> list[str]:
            return names(watcher.get(CONFIG_MAPS, ["a", "b"], namespace=namespace))

        assert found() == []
        monkeypatch.setattr(kube, "get", None)
        writer.create(document(CONFIG_MAPS, name, namespace) for name in "abc")
        assert not watcher.wait_while(lambda: found() != ["a", "b"], timeout=20)
        writer.delete(CONFIG_MAPS, ["a"], namespace=namespace)
        assert not watcher.wait_while(lambda: found() != ["b"], timeout=20)
        monkeypatch.undo()

    def test_kubectl_applies_manifests(self, kube: Kube, api_server: ApiServer, namespace: str) -> None:
        manifests.apply(api_server.kubectl, kube, [document(CONFIG_MAPS, "a", namespace)])
        assert kube.find(CONFIG_MAPS, "a", namespace=namespace)
        with pytest.raises(KubeError, match="No_Name"):
            manifests.apply(api_server.kubectl, kube, [document(CONFIG_MAPS, "No_Name", namespace)])
