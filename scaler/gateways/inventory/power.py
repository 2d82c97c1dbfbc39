"""Read the power settings of hosts, from their variables and from their pools."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any

from pydantic import ValidationError

from scaler.errors import InputError
from scaler.model.base import input_error
from scaler.model.power import Power

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

NAMES = frozenset(Power.model_fields)


def from_pools(hosts: Mapping[str, dict[str, Any]]) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield each host's variables with the power settings of its pool, where it has none of its own.

    The pools lose theirs: the cluster's settings are printed and sent to playbooks, and must have no password.
    """
    # Mostly all hosts share one value.
    shared = {id(pools): pools for each in hosts.values() if isinstance(pools := each.get("pools"), dict)}
    stripped = {key: {name: _without_power(pool) for name, pool in pools.items()} for key, pools in shared.items()}
    stripped = {key: pools for key, pools in stripped.items() if pools != shared[key]}
    for host, values in hosts.items():
        if pools := stripped.get(id(values.get("pools"))):
            pool = values["pools"].get(str(values.get("pool")))
            inherited = {name: pool[name] for name in NAMES if isinstance(pool, dict) and name in pool}
            values = {**inherited, **values, "pools": pools}  # noqa: PLW2901
        # Other tools have variables like power_password too, which need not be decrypted.
        unused = values.get("power", "none") == "none" and not NAMES.isdisjoint(values)
        yield host, _without_power(values) if unused else values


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
                hint="put the value itself there, in quotes; encrypt a password with ansible-vault encrypt_string",
            )
        # As from echo | ansible-vault encrypt_string.
        given[name] = text.removesuffix("\n")
    if isinstance(given.get("power_ca"), str):
        given["power_ca"] = directory / Path(given["power_ca"]).expanduser()
    try:
        return Power.model_validate(given)
    except ValidationError as e:
        raise input_error(where, e) from e
