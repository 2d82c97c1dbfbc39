"""A file that is missing on this machine is one error with the file's name, before any host is contacted."""

from __future__ import annotations

import os
import socket
from typing import TYPE_CHECKING

import pytest
from typer.testing import CliRunner

from scaler.access.kubectl import binary_of
from scaler.cli.main import app
from scaler.clients.local.files import sha256
from scaler.errors import InputError
from scaler.session import session as sessions
from tests.unit import examples
from tests.unit.examples import KUBECONFIG

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Cluster


@pytest.fixture
def known(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Cluster:
    """A cluster with all files on this machine but binaries.sha256, and any kubectl on the PATH."""
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin" / "kubectl").write_text("#!/bin/sh\nexit 1\n")
    (tmp_path / "bin" / "kubectl").chmod(0o755)
    (tmp_path / "admin.kubeconfig").write_text(KUBECONFIG)
    (tmp_path / "known_hosts").touch()
    settings = examples.settings(
        binaries_manifest=tmp_path / "binaries.sha256",
        admin_kubeconfig=tmp_path / "admin.kubeconfig",
        known_hosts=tmp_path / "known_hosts",
    )
    hosts = tmp_path / "hosts.yml"
    hosts.touch()
    cluster = examples.cluster(settings=settings, directory=tmp_path, hosts_file=hosts, hosts_digest=sha256(hosts))
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    monkeypatch.setenv("SCALER_CACHE_DIR", str(tmp_path / "cache"))
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setattr(sessions, "read_cluster", lambda _: cluster)
    monkeypatch.setattr("scaler.access.kubectl.read_without_drivers", lambda _: cluster)

    def no_connection(*_: object, **__: object) -> None:
        pytest.fail("a host was contacted")

    monkeypatch.setattr(socket, "create_connection", no_connection)
    monkeypatch.setattr(os, "execve", no_connection)
    return cluster


def test_takes_kubectl_from_the_path_or_else_only_a_verified_one(known: Cluster) -> None:
    assert binary_of(known) == known.directory / "bin" / "kubectl"
    (known.directory / "bin" / "kubectl").unlink()
    with pytest.raises(InputError, match=r"binaries\.sha256: .*No such") as refused:
        binary_of(known)
    assert refused.value.hint.endswith(f"scaler inventory digests --cluster {known.directory}")


@pytest.mark.parametrize(
    ("command", "missing"),
    [
        ("status", "known_hosts"),
        ("lint", "known_hosts"),
        ("snapshot", "known_hosts"),
        ("init --plan", "known_hosts"),
        ("add-node n1 --plan", "known_hosts"),
        ("status", "admin.kubeconfig"),
        ("unlock", "admin.kubeconfig"),
        ("pool list", "admin.kubeconfig"),
        ("verify", "admin.kubeconfig"),
        ("kubectl", "admin.kubeconfig"),
    ],
)
def test_a_missing_file_is_one_error_with_its_name_and_the_next_step(
    known: Cluster, command: str, missing: str
) -> None:
    (known.directory / missing).unlink()
    done = CliRunner().invoke(app, [*command.split(), "--cluster", "prod"])
    (error,) = [line for line in done.stderr.splitlines() if line.startswith("error: ")]
    assert done.exit_code == 3
    assert error.startswith(f"error: {known.directory / missing}: ")
    assert "scaler trust" in done.stderr if missing == "known_hosts" else "from a master" in done.stderr
