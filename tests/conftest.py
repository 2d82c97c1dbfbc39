"""What holds for all tests."""

from __future__ import annotations

import gc
import os
from functools import cache
from typing import TYPE_CHECKING

import pytest
import typer.testing
from hypothesis import settings

from scaler.clients.ansible_reader.client import READERS
from scaler.clients.local import user_files
from scaler.clients.ssh.typed_passwords import TYPED
from scaler.model.redaction.known import SECRETS

if TYPE_CHECKING:
    from collections.abc import Iterator

pytest_plugins = ["tests.declared_plans", "tests.figures", "tests.kinds", "tests.named_hosts", "tests.scheduling"]
# A failed assertion shows its values also in the modules that tests share.
pytest.register_assert_rewrite(
    "tests.contract", "tests.golden", "tests.interface", "tests.lab", "tests.released", "tests.unit"
)

# A busy machine is no reason for a property to fail.
settings.register_profile("same", deadline=None, derandomize=True)
# SCALER_TEST_EXAMPLES=new looks for what no example has shown yet.
settings.register_profile("new", deadline=None)
settings.load_profile(os.environ.get("SCALER_TEST_EXAMPLES", "same"))

# No test asks a download site: make fills the store first, and what it still lacks is built.
os.environ["SCALER_OFFLINE"] = "1"

# CliRunner would build all commands again for each call, which takes as long as most commands do.
vars(typer.testing)["_get_command"] = cache(typer.main.get_command)

# By default the garbage collector runs after every 700 new objects.
gc.set_threshold(50_000)


def pytest_collection_finish() -> None:
    """Keep the garbage collector from reading the modules and tests again and again: they stay until the end."""
    gc.collect()
    gc.freeze()


@pytest.fixture(autouse=True)
def _no_secrets_of_other_tests() -> None:
    """A process remembers each secret that it has read."""
    SECRETS.forget()
    user_files.forget()
    READERS.forget()
    TYPED.forget()


@pytest.fixture(autouse=True)
def _no_tunnel_to_made_up_hosts(request: pytest.FixtureRequest) -> Iterator[None]:
    """Outside the lab, an API server that is down must not make scaler log in to the hosts of a test's inventory."""
    with pytest.MonkeyPatch.context() as patched:
        if not request.node.get_closest_marker("lab"):
            patched.setenv("SCALER_API_TUNNEL", "never")
        yield
