"""Name the hosts and the become variables of an inventory that scaler does not use, so that no mistake is hidden."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.errors import InputError
from scaler.inventory import connections, groups
from scaler.model.findings import Finding
from scaler.model.inventory import program_or_none

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence

_SHOWN = 10
BECOME_VARIABLES = ("ansible_become", "ansible_become_flags", "ansible_sudo_flags", "ansible_sudo_user")


class IgnoredHost(NamedTuple):
    """A host with its address and its groups as the inventory has them."""

    name: str
    address: str
    groups: list[str]


def hosts(inventory: Mapping[str, Any], addresses: Mapping[str, str], used: Collection[str]) -> list[IgnoredHost]:
    """Return the hosts of the groups ``inventory`` that are not ``used``."""
    found = dict[str, IgnoredHost]()
    for group, names in groups.with_hosts(inventory).items():
        for name in (name for name in names if name not in used):
            host = IgnoredHost(name, addresses.get(name, name), [])
            found.setdefault(name, host).groups.append(group)
    return list(found.values())


def warnings(
    inventory: Mapping[str, Any], names: Mapping[str, str], inside: Mapping[str, Sequence[str]], *, is_mapped: bool
) -> Iterator[Finding]:
    """Yield a warning for each group with hosts that are in no known group, or that seem meant for an empty one.

    ``names`` and ``inside`` have the name in the inventory and the hosts of each known group. In a team's inventory
    that ``is_mapped`` to the cluster, other groups are no mistake.
    """
    known = {name for members in inside.values() for name in members}
    for group, members in groups.with_hosts(inventory).items():
        meant = groups.near(group)
        if is_mapped and not meant:
            continue
        if lost := [name for name in members if name not in known]:
            where = "in no group" if group in {"all", "ungrouped"} else f"in the unknown group '{group}'"
            advice = f"did you mean '{names[meant]}'?" if meant else f"scaler uses {', '.join(names.values())}"
            yield Finding.action("host-ignored", f"{some(lost)}: ignored, {where}", fix=advice)
        elif meant and not inside[meant] and group not in names.values():
            advice = f"did you mean '{names[meant]}', which is empty?"
            yield Finding.action("group-unknown", f"{some(members)}: in the unknown group '{group}'", fix=advice)


def become_warnings(variables_by_host: Mapping[str, Mapping[str, Any]]) -> Iterator[Finding]:
    """Yield a warning for each become variable that scaler ignores."""
    hosts_by_warning: dict[str, list[str]] = {}
    for host, values in variables_by_host.items():
        for variable, value in values.items():
            if variable.startswith(("ansible_become", "ansible_sudo_")) and (why := _why_ignored(variable, value)):
                users = {str(values.get(name) or "root") for name in connections.VARIABLES["user"]}
                if users != {"root"}:
                    hosts_by_warning.setdefault(f"{variable} is ignored: {why}", []).append(host)
    for warning, names in hosts_by_warning.items():
        yield Finding.action("become-ignored", f"{some(names)}: {warning}", fix="correct or delete the variable")


def _why_ignored(variable: str, value: object) -> str:
    """Return why a become variable has no effect; empty if it has, or if it asks for what scaler does anyway."""
    if value is None or value == "":
        return ""
    if variable.endswith("_exe"):
        return "" if program_or_none(value) else "scaler uses sudo; set it to a name or path, without arguments"
    if variable == "ansible_become":
        return "scaler needs root, and uses sudo" if str(value).lower() in {"false", "no", "off", "0"} else ""
    if variable in connections.NAMES or set(str(value).split()) <= {"root", "-H", "-S", "-n"}:
        return ""
    return "scaler uses sudo with its own options"


def no_masters(path: object, inventory: Mapping[str, Any], *, ini: bool) -> InputError:
    """Return the error for an inventory without masters."""
    filled = [name for name in groups.with_hosts(inventory) if name != "ungrouped"]
    near = next((name for name in filled if groups.near(name) == "masters"), None)
    example = "its name below [masters:children]" if ini else "masters: {children: {GROUP: }}"
    return InputError(
        f"{path}: group 'masters' is empty; groups with hosts: {some(filled) or 'none'}",
        hint=f"if '{near}' has the masters, rename it to 'masters'"
        if near
        else f"to use the hosts of another group, write {example}; "
        "for a running cluster: scaler adopt MASTER --cluster PATH",
    )


def some(names: Sequence[str]) -> str:
    """Return the first ``names``, and how many others there are."""
    return ", ".join(names[:_SHOWN]) + (f" and {len(names) - _SHOWN} more" if len(names) > _SHOWN else "")
