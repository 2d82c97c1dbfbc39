"""The part of the site that depends on the control plane: webhooks, an aggregated API, logins and names."""

from __future__ import annotations

import base64
import json
import os
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import yaml

from tests.figures import FIGURES
from tests.lab.judge import Judge
from tests.lab.site.api import extensions, names
from tests.lab.site.api.clients import Settings
from tests.lab.site.api.hosts import FRONT, SiteHosts
from tests.lab.site.api.server import MUTATION
from tests.lab.site.api.traffic import ApiTraffic, sending

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from contextlib import AbstractContextManager

    from tests.lab.judge import LabCluster
    from tests.lab.site.applications import Json

# The worker on whose network the clients run. No command may change it.
CLIENT_HOST = "n1"
# Requests a second for each target.
RATE = float(os.environ.get("SCALER_TEST_RATE", "1"))
NAMESPACE = f"--namespace={names.NAMESPACE}"
DEPLOYMENT = f"deployment/{extensions.APP}"
PATHS = {
    "aggregated": f"/apis/{names.GROUP}/v1/greetings/hello",
    # The API server connects to one of the pods itself.
    "proxy": f"/api/v1/namespaces/{names.NAMESPACE}/services/https:greetings:443/proxy/",
}


class ApiSite:
    """The site on a cluster with two workers, whose hosts ``SiteHosts`` has set up.

    ``balancers`` has the ADDRESS:PORT of each load balancer, and ``front`` is the host of the site's servers.
    """

    def __init__(self, cluster: LabCluster, balancers: Mapping[str, str], front: str = FRONT) -> None:
        self.hosts = SiteHosts(cluster.hosts, front)
        self.judge = Judge(cluster)
        self.balancers = balancers

    def install(self) -> None:
        self._send("apply", extensions.backends(self.hosts.directory), NAMESPACE)
        self._wait_for_backends()
        self._send("apply", extensions.registrations(self.hosts.directory))

    @contextmanager
    def unregistered(self) -> Iterator[None]:
        """Do without the webhooks and the aggregated API for the block."""
        registrations = extensions.registrations(self.hosts.directory)
        self._send("delete", registrations, "--ignore-not-found")
        try:
            yield
        finally:
            self._send("apply", registrations)

    @contextmanager
    def backend_on(self, node: str) -> Iterator[None]:
        """Run a third backend for the block, which must start on ``node``."""
        self.judge.kubectl(NAMESPACE, "scale", DEPLOYMENT, f"--replicas={extensions.REPLICAS + 1}")
        try:
            self._wait_for_backends()
            assert self.judge.get("pods", NAMESPACE, f"--field-selector=spec.nodeName={node}")
            yield
        finally:
            self.judge.kubectl(NAMESPACE, "scale", DEPLOYMENT, f"--replicas={extensions.REPLICAS}")

    @contextmanager
    def undisturbed(self, title: str) -> Iterator[ApiTraffic]:
        """Fail if, during the block, a write, login, lookup or proxy request fails, or a pod is not mutated."""
        traffic = ApiTraffic()
        try:
            with self.traffic() as traffic:
                yield traffic
        finally:
            report = f"{title}\n{traffic.report()}"
            with Path(os.environ.get(FIGURES, os.devnull)).open("a") as file:
                file.write(f"{report}\n\n")
        assert not traffic.failures(), report
        assert all(counts.requests for counts in traffic.values()), report

    def traffic(self, node: str = CLIENT_HOST) -> AbstractContextManager[ApiTraffic]:
        """Send requests from ``node`` through the load balancers, the Service kubernetes and the cluster's DNS."""
        services = self.judge.get("services", "--all-namespaces")
        settings = Settings(
            servers={**self.balancers, "service": f"{services['kubernetes']['spec']['clusterIP']}:443"},
            credential_file=str(self._write_credential()),
            token=(self.hosts.directory / "token").read_text(),
            mutation=MUTATION,
            paths=PATHS,
            name_server=services["kube-dns"]["spec"]["clusterIP"],
            domain=names.APPS_DOMAIN,
            domain_address=self.hosts.address,
            rate=RATE,
        )
        return sending(settings, ["nsenter", "--net", f"--target={self.hosts.hosts[node].leader}"])

    def _write_credential(self) -> Path:
        user = yaml.safe_load((self.judge.inventory / "admin.kubeconfig").read_text())["users"][0]["user"]
        path = self.hosts.directory / "admin.pem"
        path.touch(mode=0o600)
        path.write_bytes(b"".join(base64.b64decode(user[f"client-{part}-data"]) for part in ("certificate", "key")))
        return path

    def _wait_for_backends(self) -> None:
        self.judge.kubectl(NAMESPACE, "rollout", "status", DEPLOYMENT, "--timeout=180s")

    def _send(self, verb: str, objects: list[Json], *options: str) -> None:
        manifest = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        self.judge.kubectl(verb, "--filename=-", *options, stdin=manifest)
