"""Read a host from the command line: an address and the options for its connection."""

from __future__ import annotations

import ipaddress
import re
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.errors import InputError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host


def host_by_address(hosts: Sequence[str], *, name: str, user: str, port: int, key: Path | None) -> Host | None:
    """Return the host that an address and its options describe; None if ``hosts`` are names in the inventory."""
    addresses = [host for host in hosts if _is_address(host)]
    if not addresses:
        if name:
            raise InputError("--name goes with an address", hint="leave it out, or give the host's address as HOST")
        return None
    if len(hosts) > 1:
        raise InputError("one address at a time", hint="put several hosts under 'standby' in the inventory, name them")
    if not name:
        raise InputError(f"{hosts[0]} is an address, the node needs a name", hint="use --name NAME")
    if key is not None and not key.expanduser().is_file():
        raise InputError(f"--key {key}: no such file")
    path = key.expanduser().resolve() if key else None
    # main imports every module here, and --help must be fast.
    from pydantic import ValidationError

    from scaler.model.base import input_error
    from scaler.model.inventory import Host

    connection = {"address": hosts[0], "user": user, "port": port, "key": path}
    try:
        return Host.model_validate({"name": name, "connection": connection})
    except ValidationError as e:
        raise input_error("the command line", e, names={"connection": "", "address": "HOST"}) from e


def _is_address(text: str) -> bool:
    """Return whether ``text`` is an address, even a wrong one like 999.1.1.1, and not a name."""
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return bool(re.fullmatch(r"[\d.]+", text)) or ":" in text
    return True
