"""Build the cluster under test with scaler's commands, and give its hosts the suite's images."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.errors import LabError
from scaler.lab import cgroups
from scaler.lab.lab import down, find_hosts
from scaler.lab.layout import Lab
from scaler.lab.tools import do
from scripts.conformance.images import REGISTRY

if TYPE_CHECKING:
    from collections.abc import Callable

LAB = Lab("conformance")
# One directory, as this machine and as the hosts see it.
SHARED = LAB.root / "shared"
SHARED_ON_HOSTS = Path("/srv/shared")
# Exists if the cluster is complete, and no interrupted test has left its webhooks or taints there.
REUSABLE = LAB.root / "reusable"
# The journals and snapshots are removed with the lab.
_SCALER = ("env", f"SCALER_STATE_DIR={LAB.root}/state", str(Path(sys.executable).with_name("scaler")))
_NGINX = f"""\
user root;
daemon off;
pid /run/registry.pid;
events {{}}
http {{
    server {{
        listen {REGISTRY};
        root {SHARED_ON_HOSTS}/registry;
        location ~ /manifests/ {{ default_type application/vnd.oci.image.manifest.v1+json; }}
    }}
}}
"""


def build(registry: Path, progress: Callable[[str], None]) -> None:
    """Create a new lab with two workers, grow it from one master to three, and restore it from a snapshot."""

    def scaler(*arguments: str) -> None:
        command = " ".join(["scaler", *arguments])
        progress(f"\n$ {command}")
        if status := subprocess.run([*_SCALER, *arguments], check=False).returncode:
            raise LabError(f"{command} ended with exit code {status}", hint="to inspect the lab, repeat with KEEP=1")

    cluster = f"--cluster={LAB.name}"
    down(LAB.name)
    scaler("lab", "up", f"--name={LAB.name}", "--masters=3", "--workers=2")
    scaler("init", cluster, "--yes")
    scaler("add-node", "n1", "n2", cluster, "--yes")
    scaler("add-master", "m2", "m3", cluster, "--yes")
    saved = json.loads(do([*_SCALER, "snapshot", cluster, "--output=json"], timeout=600).out)
    scaler("restore", f"--snapshot={saved['data']['snapshot']}", cluster, "--yes")
    scaler("kubeconfig", cluster, f"--file={SHARED}/kubeconfig")
    _serve(registry)
    # Some pods of the suite have a limit of 1.25 processors, which is more than a host of a small machine has.
    for worker in ("n1", "n2"):
        cgroups.remove_cpu_limit(LAB.host_cgroup(worker))


def _serve(registry: Path) -> None:
    """Serve the images on each host's loopback address. Importing them would not do: some tests always pull."""
    shutil.copytree(registry, SHARED / "registry")
    (SHARED / "registry.conf").write_text(_NGINX)
    for host in find_hosts(LAB.name):
        host.exec(["systemd-run", "--unit=registry", "nginx", "-c", f"{SHARED_ON_HOSTS}/registry.conf"])
