"""Change the routes to the pods of other nodes."""

from scaler.host.programs import run_checked


def replace(cidr: str, via: str) -> None:
    """Route ``cidr`` via the address of its node."""
    _change_route(via, "replace", cidr)


def delete(cidr: str, via: str) -> None:
    """Delete all routes within ``cidr`` via the address of a node."""
    _change_route(via, "flush", "root", cidr)


def _change_route(via: str, *words: str) -> None:
    family = ["-6"] if ":" in via else []
    run_checked("ip", *family, "route", *words, "via", via)
