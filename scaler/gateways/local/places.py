"""Find inventories and the cache directory."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import TYPE_CHECKING

import platformdirs

from scaler.errors import InputError
from scaler.gateways.local import cloud_inventory

if TYPE_CHECKING:
    from collections.abc import Iterable

HOSTS_FILE = "hosts.yml"
CACHE_VARIABLE = "SCALER_CACHE_DIR"
# The usual names of inventories, here and in other tools.
_NAMES = (
    HOSTS_FILE,
    *("hosts.yaml", "hosts.ini", "hosts"),
    *("inventory.yml", "inventory.yaml", "inventory.ini", "inventory"),
)
# Other files in an inventory's directory; Ansible gets the same list.
IGNORED = (
    *(r"^\.", r"^known_hosts", r"^jobs\.ya?ml$", r"^scaler\.ya?ml$", r"^(pki|layout)$"),
    r"\.(sha256|kubeconfig|crt|key|pub|pem)$",
    *(r"\.(py[co]|swp|bak|rpm|md|txt|rst|orig|cfg|retry|j2|sample)$", r"~$"),
)


def cache_dir() -> Path:
    """Return the directory for files that scaler can create or download again ($SCALER_CACHE_DIR)."""
    return Path(os.environ.get(CACHE_VARIABLE) or platformdirs.user_cache_path("scaler"))


def roots() -> list[Path]:
    """Return the directories with inventories by name, in the order in which they are searched."""
    return [*(Path(p) for p in os.environ.get("SCALER_INVENTORIES", "").split(os.pathsep) if p), Path("inventories")]


def find(cluster: str, extra: Iterable[Path] = ()) -> Path:
    """Return the inventory of ``cluster``, which is a path or a name: a directory, or a file if the path is one.

    A name is searched in the directories of $SCALER_INVENTORIES (separated by ':') and in ./inventories. After that,
    the inventory directories in ``extra`` are tried.
    """
    here = Path(cluster)
    is_path = "/" in cluster or cluster in {".", ".."}
    places = [here] if is_path else [*(root / cluster for root in roots()), *extra]
    for place in places:
        if _has_inventory(place):
            return place.resolve()
    if here.is_file():
        # Keep a symbolic link: group_vars are next to it.
        return here.parent.resolve() / here.name
    searched = ", ".join(str(place / HOSTS_FILE) for place in places)
    hint = f"did you mean --cluster ./{cluster}?" if here not in places and _has_inventory(here) else ""
    raise InputError(
        f"no inventory for cluster {cluster!r}: searched {searched}",
        hint=hint or "name its directory with --cluster PATH, or set SCALER_INVENTORIES",
    )


def _has_inventory(directory: Path) -> bool:
    return directory.is_dir() and (bool(inventory_files(directory)) or cloud_inventory.is_managed(directory))


def playbook_directory() -> Path | None:
    """Return the working directory, whose group_vars and host_vars Ansible adds to an inventory's own.

    Return None if they belong to an inventory there: they would override the variables of another cluster.
    """
    try:
        here = Path.cwd()
        return None if any((here / name).is_file() for name in _NAMES) or cloud_inventory.is_managed(here) else here
    except OSError:
        # After sudo -u, the user may not be allowed to read it.
        return None


def inventory_files(directory: Path) -> list[Path]:
    """Return the inventory files in ``directory``: those with a usual name, otherwise all that Ansible would read.

    The latter only if there are ``group_vars`` too: any directory has files.
    """
    usual = [directory / name for name in _NAMES if (directory / name).is_file()]
    if usual or not (directory / "group_vars").is_dir():
        return usual[:1] if HOSTS_FILE in {path.name for path in usual} else usual
    ignored = re.compile("|".join(IGNORED))
    return sorted(path for path in directory.iterdir() if path.is_file() and not ignored.search(path.name))


def passed_over(place: Path) -> list[Path]:
    """Return the inventory files in the directory ``place`` that are not read, because it has hosts.yml."""
    usual = [place / name for name in _NAMES if (place / name).is_file()]
    return [path for path in usual if not path.samefile(usual[0])] if place / HOSTS_FILE in usual else []


def inventory_of(place: Path) -> Path:
    """Return what Ansible has to read: the inventory file of a directory, or the directory if it has several."""
    files = inventory_files(place) if place.is_dir() else [place]
    if not files:
        raise InputError(f"{place} has no inventory", hint=f"scaler needs {place / HOSTS_FILE}")
    if len(files) > 1 and files[0].name in _NAMES:
        names = " and ".join(file.name for file in files)
        raise InputError(f"{place} has several inventories: {names}", hint=f"name one: --cluster {files[0]}")
    return files[0] if len(files) == 1 else place
