"""Renew the certificates of a fake cluster."""

from __future__ import annotations

import json
from datetime import timedelta
from typing import TYPE_CHECKING, Any

import pytest

from tests.fakes.certificates import CertifiedCluster
from tests.unit.cli.commands import invoke_cli, opened

if TYPE_CHECKING:
    from pathlib import Path


def run(*argv: str) -> dict[str, Any]:
    return dict(json.loads(invoke_cli(*argv, "--output", "json").stdout))


def renew(*argv: str, code: int = 0) -> dict[str, Any]:
    result = run("certs", "renew", *argv, "--yes")
    assert result["exit_code"] == code, result.get("error")
    return dict(result["data"] or result["error"])


def must_be_renewed(cluster: CertifiedCluster, days: int = 360) -> None:
    assert min(each.not_valid_after_utc for each in cluster.in_use()) > cluster.now + timedelta(days=days)
    assert cluster.outages == []
    assert all(len(each.sends_to) == len(cluster.context.cluster.masters) for each in cluster.balancers.values())
    assert list(cluster.directory.rglob("renewal")) == []
    # Masters are compared by their files.
    for name in ("shared.crt", "ca.crt", "etcd-ca.crt"):
        assert len({content for path, content in cluster.files().items() if path.name == name}) == 1
    assert run("runs", "list", "--unfinished")["data"]["runs"] == []


class DockerCluster(CertifiedCluster):
    """Docker depends on the services in ``required``, each with its host."""

    required: tuple[tuple[str, str], ...] = ()
    of_network: tuple[str, ...] = ()

    def _read_host(self, host: str, records: str) -> dict[str, Any]:
        found = super()._read_host(host, records)
        for name in (name for on, name in self.required if on == host):
            found["services"][name]["runtimes"] = ["docker.service"]
        return {**found, "of_network": self.of_network}


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> DockerCluster:
    cluster = DockerCluster(tmp_path, masters=3, balancers=1, workers=3)
    opened(cluster, monkeypatch, tmp_path)
    return cluster
