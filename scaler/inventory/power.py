"""Read the power settings of hosts, from their variables and from their pools."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any

from pydantic import ValidationError

from scaler.errors import InputError
from scaler.model.base import input_error
from scaler.model.power import Power

if TYPE_CHECKING:
    from collections.abc import Mapping

NAMES = frozenset(Power.model_fields)
DETAILS = NAMES - {"power"}


def has_driver(values: Mapping[str, Any], pools: object) -> bool:
    """Return whether the host with ``values`` can be powered on and off."""
    return bool({**_of_pool(values, pools), **values}.get("power", "none") != "none")


def with_pool(values: dict[str, Any], pools: object) -> dict[str, Any]:
    """Return a host's variables with the power settings of its pool, where it has none of its own."""
    if has_driver(values, pools):
        return {**_of_pool(values, pools), **values}
    return values if NAMES.isdisjoint(values) else dict(_without_power(values))


def without_settings(pools: object) -> object:
    """Return the variable ``pools`` without power settings."""
    return {name: _without_power(pool) for name, pool in pools.items()} if isinstance(pools, dict) else pools


def _of_pool(values: Mapping[str, Any], pools: object) -> dict[str, Any]:
    pool = pools.get(str(values.get("pool"))) if isinstance(pools, dict) else None
    return {name: pool[name] for name in NAMES & pool.keys()} if isinstance(pool, dict) else {}


def _without_power(values: Any) -> Any:  # noqa: ANN401 - not validated yet
    return {name: value for name, value in values.items() if name not in NAMES} if isinstance(values, dict) else values


def build(where: str, values: Mapping[str, Any], directory: Path) -> Power:
    """Return the power settings in the variables ``values``; no error shows the password."""
    given = {name: values[name] for name in values.keys() & NAMES}
    for name in ("power_address", "power_user", "power_password"):
        text = given.setdefault(name, "")
        if not isinstance(text, str) or "\0" in text:
            raise InputError(
                f"{where}: {name} is no text",
                hint="put it in quotes",
            )
        # As from echo | ansible-vault encrypt_string.
        given[name] = text.removesuffix("\n")
    if isinstance(given.get("power_ca"), str):
        given["power_ca"] = directory / Path(given["power_ca"]).expanduser()
    try:
        return Power.model_validate(given)
    except ValidationError as e:
        raise input_error(where, e) from e
