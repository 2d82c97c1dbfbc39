"""Run earlier releases of scaler from the history."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.clients.local.process import run

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

_ADDED_VARIABLES = re.compile(r"(?m)^(scaler_profile|cni_masquerade|reserve_resources):.*\n")


def extract(commit: str, directory: Path) -> Path:
    """Return ``directory`` with the files of ``commit``, from the repository's history."""
    archive = str(directory / "release.tar")
    run(["git", "-C", str(Path(__file__).parents[2]), "archive", "--output", archive, commit])
    run(["tar", "-xf", archive, "-C", str(directory)])
    return directory


def start(cluster: Cluster, release: Path, *argv: str) -> subprocess.Popen[str]:
    """Start a change with the release, on an inventory without the variables that today's scaler has added."""
    cluster.variables.write_text(_ADDED_VARIABLES.sub("", cluster.variables.read_text()))
    main = "from scaler.cli.main import main; main()"
    return subprocess.Popen(
        [sys.executable, "-c", main, *argv, "--cluster", cluster.where.name, "--yes", "--output", "jsonl"],
        cwd=release,
        stdout=subprocess.PIPE,
        text=True,
        env={**os.environ, **cluster.environment, "PYTHONPATH": str(release)},
    )


def unfinished(cluster: Cluster) -> list[str]:
    output = cluster.scaler("runs", "list", "--unfinished", "--cluster", cluster.where.name, "--output", "json")
    return [each["run"] for each in json.loads(output.out)["data"]["runs"]]
