"""Change the routes to the pods of other nodes."""

import os

from scaler.host.change import files, written
from scaler.host.common import RECORDS, digest
from scaler.host.programs import error_of, exit_on, run_checked, systemctl
from scaler.host.read.units import is_enabled
from scaler.host.static_routes import UNIT, UNIT_PATH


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


def _change_route(via: str, *words: str) -> None:
    family = ["-6"] if ":" in via else []
    run_checked("ip", *family, "route", *words, "via", via)
