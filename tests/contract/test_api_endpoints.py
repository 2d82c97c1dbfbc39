"""A running API server, real or fake, stays out of the Service ``kubernetes`` long enough for its stop."""

from __future__ import annotations

from contextlib import ExitStack
from dataclasses import replace

import pytest

from scaler.clients.clock import SystemClock, wait_while
from scaler.clients.etcd import Etcdctl
from scaler.clients.kube import Kube, resources
from scaler.model.inventory import EtcdClient
from scaler.session.units import api_endpoints
from tests.components import chosen_versions
from tests.fakes.api_service import FakeApiService
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.ssh import ThisMachine
from tests.servers import kubernetes

pytestmark = [pytest.mark.cloud, pytest.mark.api_server, pytest.mark.long]

BOTH = {"10.0.0.1", "10.0.0.2"}
STOP_SECONDS = 3


class EtcdHost(ThisMachine):
    """This machine, whose member of etcd has a random port."""

    def __init__(self, url, pid):
        super().__init__([pid])
        self._url = url

    def run(self, host, argv, **more):
        return super().run(host, [word.replace("http://127.0.0.1:2379", self._url) for word in argv], **more)


@pytest.fixture(params=["real", "fake"])
def context(request, tmp_path):
    plane = FakeControlPlane(tmp_path, masters=2)
    if request.param == "fake":
        FakeApiService(plane)
        yield plane.context
        return
    with ExitStack() as stack:
        url = stack.enter_context(kubernetes.etcd_member(tmp_path))
        servers = []
        for address in sorted(BOTH):
            (directory := tmp_path / address).mkdir()
            # They listen on loopback, and only publish these addresses.
            options = (f"--advertise-address={address}", "--endpoint-reconciler-type=lease", "--etcd-prefix=/site")
            servers.append(stack.enter_context(kubernetes.api_server(directory, url, *options)))
        ssh = EtcdHost(url, servers[0].pid)
        programs = str(kubernetes.programs_of("etcd"))
        client = EtcdClient(plain_http=True)
        etcd = Etcdctl(ssh, [plane.host("m1")], programs, chosen_versions()["etcd"], client=client)
        yield replace(plane.context, ssh=ssh, etcd=etcd, kube=Kube.connect(servers[1].kubeconfig), clock=SystemClock())


def test_a_withdrawn_api_server_stays_away_for_its_stop_and_returns_if_it_keeps_running(context):
    def listed():
        endpoints = context.kube.find(resources.ENDPOINT_SLICES, "kubernetes", namespace="default")["endpoints"]
        return {each["addresses"][0] for each in endpoints}

    def wait_for_both():
        assert not wait_while(context.clock, lambda: listed() != BOTH, timeout=30, every=0.1)

    wait_for_both()
    api_endpoints.must_be_allowed(context, FakeControlPlane.host("m1"))
    assert listed() == BOTH
    api_endpoints.withdraw(context, FakeControlPlane.host("m1"))
    withdrawn = context.clock.monotonic()
    assert listed() == api_endpoints.read_addresses(context.kube) == {"10.0.0.2"}
    wait_for_both()
    assert context.clock.monotonic() - withdrawn > STOP_SECONDS
