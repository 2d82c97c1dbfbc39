"""Clusters that are in use by the site. Each begins with the master m1 and the workers n1 and n2.

Usage: python -m tests.lab.in_use VARIANT [ARGUMENT...]

That builds the lab or takes the existing one, runs scaler with the arguments, and prints the counts of the clients.
"""

from __future__ import annotations

import json
import os
import sys
import time
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from scaler.lab import lab
from scaler.lab.layout import Lab
from scaler.lab.layouts import LabLayout
from scaler.lab.tools import wait_until
from tests.lab import foreign
from tests.lab.conftest import Cluster, create_hosts
from tests.lab.foreign import Foreign
from tests.lab.inventory_edits import set_variables
from tests.lab.judge import Judge
from tests.lab.site.api import ApiSite
from tests.lab.site.api.hosts import FRONT, SiteHosts

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.clients.local.process import Completed

OWN = {"own": (), "calico": ("--network=calico-vxlan",)}
ADOPTED = {
    "kubeasz": (LabLayout.kubeasz, ("--vip", "--loadbalancers=1")),
    "hard_way": (LabLayout.hard_way, ("--loadbalancer=haproxy",)),
}
VARIANTS = (*OWN, *ADOPTED)
# m1 comes last: on an adopted cluster, another installer has set it up.
MASTERS = ("m2", "m3", "m4", "m1")
WORKERS, SPARE_WORKER = ("n1", "n2"), "n3"
# How long the clients go on after a command, since its harm may last.
AFTER_SECONDS = 5
ROUTES_UNIT = "/etc/systemd/system/node-routes.service"


class ClusterInUse:
    """A variant's lab, with all its state in the lab's directory, so that a later run can continue on it."""

    def __init__(self, variant: str) -> None:
        self.variant = variant
        self.lab = lab_of(variant)
        self.hosts = {host.name: host for host in lab.find_hosts(self.lab.name)}
        home = self.lab.root / "home"
        self.name = "prod" if variant in ADOPTED else self.lab.name
        self.cluster: Cluster | Foreign = Cluster(
            self.lab, home, self.hosts, environment={"SCALER_STATE_DIR": str(home)}
        )
        if variant in ADOPTED:
            self.cluster = Foreign(ADOPTED[variant][0], self.hosts, home)

    @property
    def kubectl_command(self) -> tuple[str, str]:
        return self.cluster.kubectl_command

    def site(self) -> ApiSite:
        front = self.hosts[FRONT]
        if self.variant == "kubeasz":
            return ApiSite(self, {"kube-lb": "127.0.0.1:6443", "ex-lb": f"{front.subnet[-2]}:8443"})
        return ApiSite(self, {"balancer": f"{front.address}:6443"})

    def scaler(self, *argv: str) -> Completed:
        return self.cluster.scaler(*argv, "--cluster", self.name)

    def result(self, *argv: str) -> tuple[int, dict[str, Any]]:
        """Run scaler; return its exit code and its envelope."""
        done = self.scaler(*argv, "--output=json")
        assert done.out, done.err
        return done.status, json.loads(done.out)

    def does(self, *argv: str) -> None:
        """Make a change that must succeed, and add its output to that of the test."""
        done = self.scaler(*argv, "--yes")
        sys.stdout.write(f"$ scaler {' '.join(argv)}\n{done.out}{done.err}")
        assert done.status == 0, done.err

    def group(self, name: str) -> list[str]:
        return sorted(Judge(self).group(name))

    def spare_masters(self) -> list[str]:
        masters = self.group("masters")
        return [name for name in MASTERS if name not in masters]

    def have(self, masters: int | None = None) -> None:
        """Bring the cluster to two workers and that many masters, without the webhooks, which may be in the way."""
        present = self.group("masters")
        wanted = masters or len(present)
        commands = []
        if SPARE_WORKER in self.group("workers"):
            commands.append(["remove-node", SPARE_WORKER])
        if len(present) < wanted:
            commands.append(["add-master", *self.spare_masters()[: wanted - len(present)]])
        if len(present) > wanted:
            commands.append(["remove-master", *present[:-wanted]])
        for command in commands:
            with self.site().unregistered():
                self.does(*command)


def lab_of(variant: str) -> Lab:
    return Lab(foreign.NAME if variant in ADOPTED else os.environ.get("SCALER_TEST_LAB", "") + "own")


def build_own(variant: str) -> None:
    where = lab_of(variant)
    cluster = create_hosts(where.name, where.root / "home", "--masters=4", "--workers=3", *OWN[variant])
    hosts = SiteHosts(cluster.hosts)
    hosts.set_up()
    set_variables(cluster, **hosts.variables())
    cluster.does("init")
    cluster.does("add-node", *WORKERS)
    cluster.wait_for_dns()


def build_adopted(variant: str) -> None:
    where = lab_of(variant)
    layout, options = ADOPTED[variant]
    for masters in (1, 4):
        shape = (f"--layout={layout.value}", f"--masters={masters}", "--workers=3", *options)
        cluster = Foreign(layout, create_hosts(where.name, where.root, *shape).hosts, where.root / "home")
    cluster.home.mkdir()
    configure_by_hand(cluster)
    code, result = cluster.adopt("prod", "--with-keys", f"--loadbalancer={cluster.hosts[FRONT].address}")
    assert code == 0, result
    cluster.put_on_standby("m2", "m3", "m4", SPARE_WORKER)
    forward_dns(Judge(cluster))
    cluster.spread_dns()


def configure_by_hand(cluster: Foreign) -> None:
    """Make the cluster use the site's servers, as its administrator would."""
    hosts = SiteHosts(cluster.hosts)
    hosts.set_up()
    cluster.move_registry(FRONT)
    if cluster.layout is LabLayout.hard_way:
        route_from_master(cluster)
    for name in WORKERS if cluster.layout is LabLayout.hard_way else ("m1", *WORKERS):
        hosts.use_mirrors(name)
    hosts.trust_issuer("m1")
    kubeconfig = "/root/admin.kubeconfig" if cluster.layout is LabLayout.hard_way else "/root/.kube/config"
    ready = ["sh", "-c", f"PATH=$PATH:/opt/kube/bin kubectl --kubeconfig={kubeconfig} get --raw=/readyz"]
    wait_until(lambda: cluster.hosts["m1"].exec(ready, check=False).status == 0, "m1 is ready", timeout=120, every=1)


def route_from_master(cluster: Foreign) -> None:
    """Give a master that is no Node the workers' unit with routes, and let its API server call pods directly."""
    first, second = (cluster.shell(name, f"cat {ROUTES_UNIT}").splitlines(keepends=True) for name in WORKERS)
    (missing,) = set(second) - set(first)
    first.insert(second.index(missing), missing)
    cluster.hosts["m1"].exec(["tee", ROUTES_UNIT], stdin="".join(line for line in first if "iptables" not in line))
    script = """
    systemctl enable --now node-routes
    cd /etc/systemd/system
    sed -i '/^ExecStart=/s/kube-apiserver/& --enable-aggregator-routing=true/' kube-apiserver.service
    """
    cluster.shell("m1", script)


def forward_dns(judge: Judge) -> None:
    """Let CoreDNS forward to the name servers of its node, as installers do by default."""
    corefile = judge.get("configmaps", "--namespace=kube-system")["coredns"]["data"]["Corefile"]
    patch = {"data": {"Corefile": corefile.replace("    cache", "    forward . /etc/resolv.conf\n    cache")}}
    judge.kubectl("--namespace=kube-system", "patch", "configmap/coredns", f"--patch={yaml.safe_dump(patch)}")
    judge.kubectl("--namespace=kube-system", "rollout", "restart", "deployment/coredns")


@contextmanager
def cluster_in_use(variant: str, *, keep: bool) -> Iterator[ClusterInUse]:
    """Build the cluster with its site. With ``keep``, take the lab of an earlier run, and leave it up."""
    if os.geteuid() != 0:
        pytest.fail("the lab takes root")
    where = lab_of(variant)
    built = where.root / f"{variant}.built"
    try:
        if not (keep and built.exists()):
            lab.down(where.name)
            (build_adopted if variant in ADOPTED else build_own)(variant)
            built.touch()
        cluster = ClusterInUse(variant)
        cluster.site().install()
        yield cluster
    finally:
        if not keep:
            lab.down(where.name)


def main(variant: str, *argv: str) -> int:
    with cluster_in_use(variant, keep=True) as cluster:
        with cluster.site().traffic() as traffic:
            done = cluster.scaler(*argv) if argv else cluster.scaler("status")
            time.sleep(AFTER_SECONDS)
        sys.stdout.write(f"{done.out}{done.err}exit code {done.status}\n{traffic.report()}\n")
    return done.status or len(traffic.failures()) > 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
