"""Find inventories and the cache directory."""

from __future__ import annotations

import os
import re
import stat
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

import platformdirs

from scaler.clients.local import cloud_variables, safe_yaml, text
from scaler.errors import InputError

if TYPE_CHECKING:
    from collections.abc import Iterable

HOSTS_FILE = "hosts.yml"
# scaler's variables beside an inventory whose group_vars belong to other playbooks.
OWN_FILE = "scaler.yml"
# scaler's other files beside such an inventory; Ansible ignores a hidden directory.
OWN_DIRECTORY = ".scaler"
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
    return directory.is_dir() and (bool(inventory_files(directory)) or cloud_variables.is_managed(directory))


def own_file(directory: Path) -> Path:
    """Return the place of scaler.yml; it is hidden where Ansible would take it for an inventory."""
    hidden = directory / OWN_DIRECTORY / OWN_FILE
    return hidden if hidden.is_file() else directory / OWN_FILE


def project_directory(directory: Path) -> Path | None:
    """Return where Ansible reads the inventory in ``directory``: at its ansible.cfg, or None for the working directory.

    A job runs in another directory than the operator's shell, and must get the same values.
    """
    with suppress(OSError):
        if Path("ansible.cfg").is_file():
            return None
    with suppress(OSError):
        owners = {0, directory.stat().st_uid}
        for above in (directory.absolute(), *directory.absolute().parents):
            file = above / "ansible.cfg"
            if file.is_file() and file.stat().st_uid in owners and not _is_public(above):
                return above
    return None


def playbook_directory(directory: Path) -> Path | None:
    """Return the directory whose group_vars and host_vars Ansible adds to those of the inventory in ``directory``.

    Return None if they belong to an inventory there: they would override the variables of another cluster.
    """
    # After sudo -u, the user may not be allowed to read the working directory.
    with suppress(OSError):
        here = Path.cwd()
        has_variables = (here / "group_vars").is_dir() or (here / "host_vars").is_dir()
        if has_variables and _is_for_playbooks(here):
            return here
    with suppress(OSError):
        project = project_directory(directory) or Path.cwd()
        return project if _is_for_playbooks(project) else None
    return None


def portable(path: Path, directory: Path | None = None) -> str:
    """Return ``path`` in a form that holds in the checkouts and homes of colleagues: from ``directory``, or from ~."""
    if directory and path.is_relative_to(directory.resolve()):
        return str(path.relative_to(directory.resolve()))
    home = Path.home().resolve()
    return str("~" / path.relative_to(home)) if path.is_relative_to(home) and home.name else str(path)


def _is_for_playbooks(directory: Path) -> bool:
    has_inventory = any((directory / name).is_file() for name in _NAMES) or cloud_variables.is_managed(directory)
    return not has_inventory and not _is_public(directory)


def _is_public(directory: Path) -> bool:
    """Return whether every user can put files there; Ansible then ignores an ansible.cfg too."""
    return bool(directory.stat().st_mode & stat.S_IWOTH)


def _adopted_file(directory: Path) -> str:
    """Return the name of the inventory to which scaler.yml belongs, if it names one; the reader reports mistakes."""
    with suppress(OSError, InputError):
        if line := re.search(r"^inventory_file_name:(.*)", text.read(own_file(directory)), re.MULTILINE):
            return str(safe_yaml.load(directory, line[1]))
    return ""


def inventory_files(directory: Path) -> list[Path]:
    """Return the inventory files in ``directory``: those with a usual name, otherwise all that Ansible would read.

    The latter only if there are ``group_vars`` too: any directory has files.
    """
    adopted = _adopted_file(directory)
    if adopted not in {"", "."}:
        return [directory / adopted]
    usual = [] if adopted else [directory / name for name in _NAMES if (directory / name).is_file()]
    if usual or not (adopted or (directory / "group_vars").is_dir()):
        return usual[:1] if HOSTS_FILE in {path.name for path in usual} else usual
    ignored = re.compile("|".join(IGNORED))
    return sorted(path for path in directory.iterdir() if path.is_file() and not ignored.search(path.name))


def passed_over(place: Path) -> list[Path]:
    """Return the inventory files in the directory ``place`` that are not read, because it has hosts.yml."""
    usual = [place / name for name in _NAMES if (place / name).is_file() and not _adopted_file(place)]
    return [path for path in usual if not path.samefile(usual[0])] if place / HOSTS_FILE in usual else []


def inventory_of(place: Path) -> Path:
    """Return what Ansible has to read: the inventory file of a directory, or the directory if it has several."""
    if _adopted_file(place) == ".":
        return place
    files = inventory_files(place) if place.is_dir() else [place]
    if not files:
        raise InputError(f"{place} has no inventory", hint=f"scaler needs {place / HOSTS_FILE}")
    if len(files) > 1 and files[0].name in _NAMES:
        names = " and ".join(file.name for file in files)
        raise InputError(f"{place} has several inventories: {names}", hint=f"name one: --cluster {files[0]}")
    return files[0] if len(files) == 1 else place
