"""Name the files in group_vars and host_vars that belong to no group or host, with the name that may be meant."""

from __future__ import annotations

from difflib import get_close_matches
from typing import TYPE_CHECKING, Any

from scaler.inventory import groups
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from pathlib import Path

    from scaler.inventory.sources import Sources

_SHOWN = 10
_FIX = "rename or delete what is not used"


def check(inventory: Mapping[str, Any], files: Sources) -> Iterator[Finding]:
    """Yield the warnings; raises the mistake in a file whose owner only Ansible's output ``inventory`` shows."""
    owners = {
        "group_vars": {*groups.GROUPS, *inventory},
        "host_vars": {"localhost", *groups.members(inventory, "all")},
    }
    unused = []
    for path, name in files.unmatched.items():
        if name in owners[path.parent.name]:
            if path in files.deferred:
                raise files.deferred[path]
        # The files of the working directory may be for other inventories.
        elif path.parents[1] == files.directories[0]:
            unused.append((path, name))
    for path, name in unused[:_SHOWN]:
        kind = path.parent.name.removesuffix("_vars")
        message = f"{path} is ignored: the inventory has no {kind} '{name}'"
        yield Finding.action("file-without-owner", message, fix=_suggestion(path, name, owners) or _FIX)
    if len(unused) > _SHOWN:
        message = f"{len(unused) - _SHOWN} more files in group_vars and host_vars belong to no group or host"
        yield Finding.action("file-without-owner", message, fix=_FIX)


def _suggestion(path: Path, name: str, owners: Mapping[str, set[str]]) -> str:
    directory = next((each for each, names in owners.items() if name in names), path.parent.name)
    near = get_close_matches(name.lower(), owners[directory], n=1)
    return f"did you mean {directory}/{near[0]}{'' if path.is_dir() else '.yml'}?" if near else ""
