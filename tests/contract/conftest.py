"""A real API server for the tests of this folder that ask for one, and each cloud's server with a cluster there."""

from __future__ import annotations

import importlib
import os
from typing import TYPE_CHECKING, cast

import pytest

from scaler.cloud import providers
from tests.servers import kubernetes
from tests.servers.rig import Rig

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from tests.servers.base import Nodes, Provider
    from tests.servers.kubernetes import ApiServer


@pytest.fixture(scope="session")
def api_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ApiServer]:
    with kubernetes.running(tmp_path_factory.mktemp("api-server")) as server:
        yield server


@pytest.fixture(scope="session")
def cache(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("cache")


@pytest.fixture(scope="session", params=providers.kinds())
def server(request: pytest.FixtureRequest, api_server: ApiServer) -> Iterator[Provider]:
    """Each cloud in turn; a test of one cloud only names it by ``parametrize("server", ["gke"], indirect=True)``."""
    provider: Provider = importlib.import_module(f"tests.servers.{request.param}").SERVER(
        cast("Nodes", api_server.nodes)
    )
    yield provider
    provider.close()


@pytest.fixture
def rig(server: Provider, api_server: ApiServer, cache: Path, tmp_path: Path) -> Iterator[Rig]:
    """A cluster with the pool ``web`` of three nodes."""
    server.clear_record()
    server.fleet.pools.clear()
    server.fleet.seconds, server.fleet.joins = 0.05, True
    api_server.nodes.clear()
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(tmp_path),
        "SCALER_STATE_DIR": str(tmp_path / "state"),
        "SCALER_CACHE_DIR": str(cache),
        "SCALER_INVENTORIES": str(tmp_path / "inventories"),
        "SCALER_POLL_SECONDS": "0.02",
        **server.environment(tmp_path),
    }
    cluster = Rig(server, api_server, tmp_path, environment)
    cluster.write_inventory()
    cluster.pools["web"] = server.add_pool("web", 3, max=12)
    server.clear_record()
    yield cluster
    server.clear_record()
