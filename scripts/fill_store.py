"""Put the tests' components into the store. Unlike the tests, this downloads them unless SCALER_OFFLINE is set."""

from __future__ import annotations

import os
import sys

import typer

from scaler.clients.local.places import cache_dir
from scaler.errors import ScalerError
from scaler.lab.components import store
from tests.components import chosen_versions


def main() -> int:
    """Return the exit code. Without a lab, only an API server is needed, and its tests can be skipped."""
    has_lab = not os.environ.get("NO_LAB")
    try:
        wanted = chosen_versions()
        if not has_lab:
            wanted = {name: wanted[name] for name in ("kubernetes", "etcd")}
        typer.echo("The tests run " + ", ".join(f"{name} {version}" for name, version in wanted.items()))
        store.fill(cache_dir() / "store", wanted, progress=typer.echo)
    except ScalerError as e:
        typer.echo(f"{e.message}\n{e.hint}", err=True)
        return 1 if has_lab else 0
    return 0


if __name__ == "__main__":
    sys.exit(main())
