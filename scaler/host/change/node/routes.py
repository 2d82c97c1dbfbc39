"""Change the routes to the pods of other nodes."""

import os
from typing import Dict, List

from scaler.host.change import files, written
from scaler.host.common import RECORDS, digest
from scaler.host.programs import error_of, exit_on, run_checked, systemctl
from scaler.host.read.units import is_enabled
from scaler.host.static_routes import KEEPER, KEEPER_PATH, KEEPER_SCRIPT, UNIT, UNIT_PATH


def replace(cidr: str, via: str) -> None:
    """Route ``cidr`` via the address of its node."""
    _change_route(via, "replace", cidr)


def delete(cidr: str, via: str) -> None:
    """Delete all routes within ``cidr`` via the address of a node."""
    _change_route(via, "flush", "root", cidr)


def write_unit(text: str) -> None:
    """Write the unit that sets scaler's routes at boot, and enable it."""
    old_sha256 = digest(UNIT_PATH)
    files.write(UNIT_PATH, text.encode("latin-1"), mode=0o644)
    written.replace_digest(UNIT_PATH, old_sha256, digest(UNIT_PATH), RECORDS)
    if digest(UNIT_PATH) != old_sha256 or not is_enabled(UNIT):
        # The unit runs only at boot, and a reload of systemd can take the GPUs from running containers.
        exit_on(error_of(systemctl("enable", "--no-reload", UNIT)))


def delete_unit() -> None:
    """Delete that unit if it exists; its routes stay in the kernel."""
    if os.path.exists(UNIT_PATH):
        exit_on(error_of(systemctl("disable", "--now", "--no-reload", UNIT)))
        files.remove(UNIT_PATH)


def update(unit: str, routes: Dict[str, List[str]]) -> None:
    """Write a master's ``unit``, then set ``routes``; an empty text or an empty list of gateways deletes."""
    # The unit comes first, since the service that keeps the routes restores a deleted route that is still in it.
    if unit:
        write_unit(unit)
    else:
        _delete_keeper()
        delete_unit()
    for destination, gateways in routes.items():
        hops = [word for gateway in gateways for word in ("nexthop", "via", gateway)]
        words = ["replace", destination, *hops] if gateways else ["flush", "exact", destination]
        run_checked("ip", "-6" if ":" in destination else "-4", "route", *words)


def start_keeper(texts: Dict[str, str]) -> None:
    """Write the files of the service that keeps a master's routes, and start it."""
    for path, text in texts.items():
        os.makedirs(os.path.dirname(path), exist_ok=True)
        files.write(path, text.encode(), mode=0o644)
    exit_on(error_of(systemctl("enable", "--now", KEEPER)))


def _delete_keeper() -> None:
    if os.path.exists(KEEPER_PATH):
        exit_on(error_of(systemctl("disable", "--now", KEEPER)))
    files.remove(KEEPER_PATH)
    files.remove(KEEPER_SCRIPT)


def _change_route(via: str, *words: str) -> None:
    family = ["-6"] if ":" in via else []
    run_checked("ip", *family, "route", *words, "via", via)
