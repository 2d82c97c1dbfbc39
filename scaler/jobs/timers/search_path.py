"""Build the PATH of a timer: the system's directories, and those of the programs that its job needs."""

from __future__ import annotations

import os
import pwd
import shutil
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.clients.local import units
from scaler.jobs.readiness import files

if TYPE_CHECKING:
    from scaler.jobs.model import NamedJob
    from scaler.jobs.service import ClusterJobs

# SDKs and credential plugins start these.
_CLOUD_PROGRAMS = {"ack": "aliyun", "aks": "az", "eks": "aws", "gke": "gcloud", "tke": "tccli"}


def of(known: ClusterJobs, named: NamedJob, user: str) -> str:
    """Return the PATH. It is not the whole one of this shell, which would change the units with each shell."""
    home = pwd.getpwnam(user).pw_dir
    # sudo takes these out of the PATH.
    searched = [*os.get_exec_path(), f"{home}/.local/bin", f"{home}/bin", "/snap/bin"]
    needed = [program for program in files.programs(known, [named]) if "/" not in program]
    if known.inventory:
        settings = known.inventory.settings
        needed += filter(None, [_CLOUD_PROGRAMS.get(getattr(settings, "kind", ""))])
        needed += ["kubectl"] if settings.hooks else []
    path = os.pathsep.join(place for place in searched if place.startswith("/") and place.isprintable())
    found = filter(None, (shutil.which(program, path=path) for program in needed))
    directories = dict.fromkeys(str(Path(program).parent) for program in found)
    system = units.DEFAULT_PATH.split(os.pathsep)
    return os.pathsep.join([*(place for place in directories if place not in system), *system])
