"""Certificates are renewed on the shared cluster; test_certs.py has the long scenarios."""

from __future__ import annotations

import shlex
import ssl
from typing import TYPE_CHECKING

import pytest

from tests.lab.judge import assert_cluster_works
from tests.messages import naming

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab


def test_a_master_and_a_worker_serve_new_certificates_and_keep_etcd_and_their_runtime(cluster: Cluster) -> None:
    def served() -> set[str]:
        ports = (("m1", 2379), ("m1", 6443), ("m1", 10250), ("n1", 10250))
        return {ssl.get_server_certificate((str(cluster.hosts[name].address), port)) for name, port in ports}

    def processes() -> list[str]:
        return [cluster.hosts[name].exec(["pidof", "etcd", "containerd"]).out for name in ("m1", "n1")]

    cluster.have_workers("n1")
    certificates, running = served(), processes()
    code, envelope = cluster.change("certs", "renew", "m1", "n1", "--all")
    assert code == 0, envelope
    assert (served() & certificates, processes()) == (set(), running)
    status = cluster.scaler("status", "--cluster", cluster.where.name, "--wait", "2m")
    assert status.status == 0, status.out + status.err
    assert_cluster_works(cluster)


def test_a_restart_that_systemd_would_pass_on_to_a_runtime_needs_permission(cluster: Cluster) -> None:
    cluster.have_workers("n1")
    host = cluster.hosts["n1"]
    chain = {"first": "Requires=kube-proxy", "second": "PartOf=first", "docker": "BindsTo=second"}
    paths, main_pid = [f"/run/systemd/system/{name}.service" for name in chain], ["systemctl", "show", "-PMainPID"]
    try:
        for path, dependency in zip(paths, chain.values(), strict=True):
            host.exec(["tee", path], stdin=f"[Unit]\n{dependency}.service\n[Service]\nExecStart=sleep infinity\n")
        host.exec(["systemctl", "start", *chain])
        before = host.exec([*main_pid, "docker"]).out
        code, envelope = cluster.change("certs", "renew", "n1", "--all")
        assert (code, host.exec([*main_pid, "docker"]).out) == (5, before), envelope
        assert envelope["error"]["message"] == naming("n1", "docker.service", "kube-proxy.service")
        code, envelope = cluster.change(*shlex.split(envelope["error"]["hint"].rpartition(": scaler ")[2]))
        assert code == 0, envelope
        assert host.exec([*main_pid, "docker"]).out != before
    finally:
        host.exec(["systemctl", "stop", *chain], check=False)
        host.exec(["rm", "-f", *paths])
        host.exec(["systemctl", "daemon-reload"])
