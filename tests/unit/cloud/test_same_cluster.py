"""A command stays with the cluster that it began with: two API servers on loopback, and one kubeconfig for both."""

from __future__ import annotations

import base64
import json
import os
import shlex
import ssl
import subprocess
from http.server import BaseHTTPRequestHandler
from typing import TYPE_CHECKING, Any

import httpx2 as httpx
import pytest
import trustme
import yaml
from cryptography import x509

from scaler.autoscaler import poller
from scaler.cli.output.report import Output, reporting
from scaler.clients.kube import kubeconfig, lease, manifests, nodes, resources
from scaler.clients.local.scaler_process import ScalerProcess
from scaler.cloud import session as cloud_session
from scaler.cloud.session import CloudSession
from scaler.inventory import api_endpoint
from scaler.session.session import opened
from tests.fakes.kube import FakeKube, Request, Status
from tests.messages import naming
from tests.servers.loopback import LoopbackServer
from tests.unit import examples
from tests.unit.engine.faults import KilledError
from tests.unit.workers.hooks import cluster_with, hook, removal

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from scaler.model.clouds import CloudCluster
    from scaler.model.inventory import Cluster
    from tests.fakes.managed import Managed

REMOVE = ("remove-node", "web-1", "--yes")


class Server(LoopbackServer):
    def __init__(self, api: FakeKube, ca: trustme.CA) -> None:
        self.api = api
        self.ca = ca
        self.token = ""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        ca.issue_cert("127.0.0.1").configure_cert(context)
        super().__init__(Handler, context)


class Handler(BaseHTTPRequestHandler):
    server: Server
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.token = self.headers["Authorization"].split()[1]
        request = httpx.Request(self.command, self.path, headers=dict(self.headers), content=body)
        with self.server.api.connection.open("", request, 0) as response:
            self.send_response_only(response.status_code)
            self.send_header("Content-Length", str(len(response.content)))
            self.end_headers()
            self.wfile.write(response.content)

    do_POST = do_PUT = do_PATCH = do_DELETE = do_GET  # noqa: N815 - the names in http.server


class Two:
    """The clusters ``prod`` and ``test``, which even have the same CA."""

    def __init__(self, path: Path, prod: Server, test: Server) -> None:
        self.path, self.prod, self.test = path, prod, test
        self.write(prod=prod, test=test)

    def write(self, *more_cas: trustme.CA, login: str = "first", **servers: Server) -> None:
        """Write a context for each server; the first is the current one."""
        config: dict[str, Any] = {"current-context": next(iter(servers)), "clusters": [], "users": [], "contexts": []}
        for name, server in servers.items():
            data = base64.b64encode(b"".join(ca.cert_pem.bytes() for ca in (*more_cas, server.ca))).decode()
            cluster = {"server": f"https://{server.address}", "certificate-authority-data": data}
            config["clusters"].append({"name": name, "cluster": cluster})
            config["users"].append({"name": name, "user": {"token": login}})
            config["contexts"].append({"name": name, "context": {"cluster": name, "user": name}})
        self.path.write_text(yaml.safe_dump(config))

    def switch(self) -> None:
        self.write(test=self.test, prod=self.prod)

    def overwrite(self) -> None:
        self.write(prod=self.test)

    def replace_ca(self) -> None:
        self.prod.ca = trustme.CA()
        self.write(prod=self.prod)

    def delete_context(self) -> None:
        self.write(test=self.test)

    def truncate(self) -> None:
        self.path.write_text("")

    def at_first(self, verb: str, kind: str, act: Callable[[], None]) -> None:
        def hear(request: Request) -> None:
            if request[:2] == (verb, kind):
                self.prod.api.refuse = lambda _: None
                act()

        self.prod.api.refuse = hear

    def self_managed(self, **settings: Any) -> Cluster:
        known = examples.cluster(settings=examples.settings(admin_kubeconfig=self.path).model_copy(update=settings))
        return known.model_copy(update={"directory": self.path.parent})


@pytest.fixture
def two(managed: Managed, monkeypatch: pytest.MonkeyPatch) -> Iterator[Two]:
    def connect(cluster: CloudCluster) -> CloudSession:
        session = CloudSession(cluster)
        vars(session).update(cloud=managed.cloud, clock=managed.clock)
        return session

    monkeypatch.setattr(cloud_session, "CloudSession", connect)
    managed.cloud.add("web", 2)
    managed.api.add_pod("shop", "web-1", "ReplicaSet/shop")
    ca = trustme.CA()
    with Server(managed.api, ca) as prod, Server(FakeKube(managed.api.clock), ca) as test:
        yield Two(managed.cluster.settings.admin_kubeconfig, prod, test)


@pytest.mark.parametrize("change", [Two.switch, Two.overwrite, Two.replace_ca, Two.delete_context, Two.truncate])
def test_a_node_is_drained_in_the_first_cluster(managed: Managed, two: Two, change: Callable[[Two], None]) -> None:
    def block_once(request: Request) -> Status | None:
        if request.subresource != "eviction":
            return None
        managed.api.refuse = lambda _: None
        change(two)
        return Status(429, "TooManyRequests", "a budget forbids it", {"causes": [{"reason": "DisruptionBudget"}]})

    managed.api.refuse = block_once
    managed.scaler(*REMOVE)
    assert (managed.api.evicted, lease.inspect(managed.api), two.test.api.requests) == (["shop"], None, [])


@pytest.mark.long
def test_a_replacement_that_plans_again_keeps_its_cluster(managed: Managed, two: Two) -> None:
    def run_another_change() -> None:
        managed.api.add("Lease", "scaler", "kube-system", spec={})
        two.switch()

    two.at_first("list", "Node", run_another_change)
    managed.scaler("pool", "replace", "web", "web2", "--yes")
    assert (list(managed.layout()), two.test.api.requests) == (["web2"], [])


def test_new_credentials_and_a_further_ca_are_used_after_a_switch(managed: Managed, two: Two) -> None:
    two.at_first("patch", "Node", lambda: two.write(trustme.CA(), login="second", test=two.test, prod=two.prod))
    managed.scaler(*REMOVE)
    assert two.prod.token == "second"


def test_a_renewed_ca_is_the_same_cluster(managed: Managed, two: Two) -> None:
    old, key = x509.load_pem_x509_certificate(two.prod.ca.cert_pem.bytes()), two.prod.ca._private_key
    times = (old.not_valid_before_utc, old.not_valid_after_utc)
    builder = x509.CertificateBuilder(old.issuer, old.subject, key.public_key(), 2, *times, list(old.extensions))
    two.prod.ca._certificate = builder.sign(key, old.signature_hash_algorithm)  # type: ignore[arg-type]
    two.at_first("patch", "Node", lambda: two.write(login="second", test=two.test, prod=two.prod))
    managed.scaler(*REMOVE)
    assert two.prod.token == "second"


def interrupt(managed: Managed) -> None:
    def kill(*_: object) -> None:
        raise KilledError

    with pytest.MonkeyPatch.context() as patched:
        patched.setattr("scaler.clients.kube.Kube.cordon", kill)
        with pytest.raises(KilledError):
            managed.scaler(*REMOVE)


@pytest.mark.parametrize("argv", [("runs", "resume", "--yes"), ("runs", "resume", "--plan"), REMOVE], ids=" ".join)
def test_a_run_is_not_continued_in_another_cluster(managed: Managed, two: Two, argv: tuple[str, ...]) -> None:
    interrupt(managed)
    # With the same Nodes in both, only the record of the run shows the difference.
    two.test.api = managed.api
    two.switch()
    error = managed.scaler(*argv, exit_code=3)["error"]
    assert (error["message"], error["hint"]) == (naming(two.prod.address), naming("use-context prod"))
    assert managed.cloud.writes == []
    two.write(renamed=two.prod)
    managed.scaler("runs", "resume", "--yes")
    assert managed.api.evicted == ["shop"]


@pytest.mark.parametrize("other_nodes", [0, 1])
@pytest.mark.parametrize("command", ["remove-node {machine}", "scale --pool web --to 1", "pool delete web"])
def test_a_command_that_begins_in_another_context_terminates_nothing(
    managed: Managed, two: Two, command: str, other_nodes: int
) -> None:
    managed.cloud.add("db", 1)
    for number in range(other_nodes):
        two.test.api.add_node(f"other-{number}")
    two.switch()
    argv = command.format(machine=managed.cloud.instances(managed.cloud.pools()[0])[0].id).split()
    assert managed.scaler(*argv, "--yes", exit_code=5)["error"]["message"] == naming("context test")
    assert managed.cloud.writes == []


@pytest.mark.long
@pytest.mark.parametrize("command", ["pool replace web web2", "replace-node i-web-1"])
def test_a_replacement_that_begins_in_another_context_keeps_the_old_machines(
    managed: Managed, two: Two, command: str
) -> None:
    two.switch()
    managed.scaler(*command.split(), "--yes", exit_code=21)
    assert {"web-1", "web-2"} <= managed.schedulable()


def test_a_pool_whose_machines_never_joined_can_be_deleted(managed: Managed) -> None:
    managed.cloud.add("web", 1)
    managed.cloud.add("broken", 1)
    managed.api.delete(resources.NODES, [next(name for name in managed.api.of("Node") if "broken" in name)])
    managed.scaler("pool", "delete", "broken", "--yes")
    assert list(managed.layout()) == ["web"]


def test_the_hint_lets_a_cluster_without_any_node_shrink(managed: Managed) -> None:
    managed.cloud.add("web", 2)
    managed.api.delete(resources.NODES, list(managed.api.of("Node")))
    argv = ("scale", "--pool", "web", "--to", "0", "--plan")
    option = managed.scaler(*argv, exit_code=5)["error"]["hint"].split()[-1]
    assert managed.scaler(*argv, option)["data"]["plan"]["wants"]["size"] == 0


@pytest.mark.long
def test_the_hint_lets_a_run_continue_at_a_new_address(managed: Managed, two: Two) -> None:
    interrupt(managed)
    two.test.api = managed.api
    two.overwrite()
    hint = managed.scaler(*REMOVE, exit_code=3)["error"]["hint"]
    subprocess.run(shlex.split(hint.rpartition(": ")[2]), check=True)
    managed.scaler(*REMOVE)


@pytest.mark.long
def test_the_commands_of_a_job_or_server_get_its_cluster(managed: Managed, two: Two, tmp_path: Path) -> None:
    argv = ["kubeconfig", "--cluster", str(tmp_path), "--output", "json"]
    with reporting("job run", Output.text):
        CloudSession(managed.cluster).download_journals()
        two.switch()
        switched = ScalerProcess(argv, job="nightly").wait()
        two.overwrite()
        overwritten = ScalerProcess(argv).wait()
    assert two.prod.address in json.dumps(switched.data)
    assert (overwritten.exit_code, overwritten.message) == (3, naming("prod", two.prod.address))


def test_the_autoscaler_follows_only_a_server_of_the_inventory(two: Two, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = two.self_managed()
    monkeypatch.setattr(poller, "read_cluster", lambda _: cluster)
    with reporting("autoscaler serve", Output.text):
        polling = poller.Poller("prod", cluster, two.prod.api.clock)
        counts = [len(polling.inspect().nodes)]
        for change in (two.switch, two.overwrite):
            change()
            counts.append(len(polling.inspect().nodes))
        cluster = two.self_managed(api_endpoint=two.test.address)
        (cluster.directory / "hosts.yml").touch()
        counts.append(len(polling.inspect().nodes))
    assert counts == [2, 2, 2, 0]


def test_later_sessions_and_a_moved_endpoint_keep_the_context(two: Two) -> None:
    cluster = two.self_managed()
    with Server(two.prod.api, two.prod.ca) as other_master, reporting("remove-master", Output.text):
        with opened(cluster) as session:
            session.begin_planning()
        two.switch()
        api_endpoint.change(cluster, "admin_kubeconfig", two.prod.address, other_master.address)
        with opened(cluster) as session:
            found = nodes(session.kube)
    assert (len(found), other_master.token) == (2, "first")
    assert kubeconfig.read(two.path).server == f"https://{two.test.address}"


@pytest.mark.long
def test_kubectl_gets_the_first_context(managed: Managed, two: Two, monkeypatch: pytest.MonkeyPatch) -> None:
    kubectl = two.path.with_name("kubectl")
    kubectl.write_text('#!/bin/sh\necho "$@" >> "$0.calls"\n')
    kubectl.chmod(0o755)
    monkeypatch.setenv("PATH", str(kubectl.parent), prepend=os.pathsep)
    with reporting("init", Output.text):
        kube = CloudSession(managed.cluster).kube
        kube.version()
        two.switch()
        manifests.apply(kubectl, kube, [])
        ScalerProcess(["kubectl", "--cluster", str(kubectl.parent), "--", "get", "nodes"]).wait()
    assert kubectl.with_suffix(".calls").read_text().split().count("--context=prod") == 2


def test_a_hook_that_shares_the_kubeconfig_gets_the_first_cluster(two: Two, monkeypatch: pytest.MonkeyPatch) -> None:
    live = cluster_with(two.path.parent, hook('cp "$KUBECONFIG" seen', "before-drain"))
    two.write(prod=two.prod)
    monkeypatch.setenv("KUBECONFIG", str(two.path))
    with reporting("remove-node", Output.text):
        live.load(live.cluster)
        kubeconfig.read(two.path)
        two.write(test=two.test, prod=two.test)
        live.run(removal(live, "n1"), [])
    assert kubeconfig.read(two.path.with_name("seen")).server == f"https://{two.prod.address}"
    assert [each["name"] for each in kubeconfig.document(two.path.with_name("seen"))["contexts"]] == ["prod", "test"]
