"""Run a command while clients use the ingress of the tests' site on a lab, and print their counts: ``LAB COMMAND…``."""

from __future__ import annotations

import subprocess
import sys
from types import SimpleNamespace

from scaler.access.kubectl import binary_of
from scaler.lab import lab
from scaler.session.session import read_cluster
from tests.lab.site import applications, running_site
from tests.lab.site.balancers import HAPROXY, INGRESS


def main(name: str, *command: str) -> int:
    """Return the exit code of the command, or 1 if a request has failed."""
    known = read_cluster(name)
    cluster = SimpleNamespace(
        hosts={host.name: host for host in lab.find_hosts(name)},
        kubectl_command=(str(binary_of(known)), f"--kubeconfig={known.settings.admin_kubeconfig}"),
    )
    balancer = HAPROXY._replace(sections=(INGRESS,))
    with running_site(cluster, balancer, only=applications.ingress()) as site, site.traffic() as traffic:
        code = subprocess.call(command)
    sys.stdout.write(f"\nWhat the clients saw meanwhile:\n{traffic.report()}\n")
    return code or int(bool(traffic.failures()))


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
