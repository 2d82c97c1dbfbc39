"""Choose the variables that scaler uses, and find the typos among the others."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.gateways.inventory import hosts, power, variables
from scaler.gateways.inventory.groups import STANDBY_FROM
from scaler.gateways.inventory.ignored import some
from scaler.gateways.inventory.layout import NAMES as LAYOUT_NAMES
from scaler.gateways.local.places import HOSTS_FILE
from scaler.model.findings import Finding
from scaler.model.inventory import Settings

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from scaler.errors import InputError
    from scaler.gateways.ansible_reader.evaluated import Evaluated
    from scaler.gateways.inventory.sources import Sources

PATHS = {
    "pki_dir": "pki",
    "admin_kubeconfig": "admin.kubeconfig",
    "binaries_manifest": "binaries.sha256",
    "known_hosts": "known_hosts",
}
REQUIRED = tuple(name for name, field in Settings.model_fields.items() if field.is_required() and name not in PATHS)


class Selection(NamedTuple):
    """The ``wanted`` variables of the inventory, and those of scaler's ``own`` file.

    ``places`` has all variables of the inventory, each with a host that has it, and its place. An inventory that
    ``is_shared`` serves other playbooks too; if it lacks the cluster's variables, they are ``missing``.
    """

    wanted: set[str]
    own: list[str]
    places: Mapping[str, tuple[str, str]]
    is_shared: bool
    missing: list[str]
    mistakes: list[InputError]
    warnings: list[Finding]


def choose(files: Sources, evaluated: Evaluated, names: Sequence[str], group_names: Mapping[str, str]) -> Selection:
    """Return what to evaluate for the hosts ``names``."""
    places = evaluated.places(names)
    of_cluster = {*Settings.model_fields, *variables.types(), *power.NAMES}
    written = places.keys() if names else {name for name in REQUIRED if files.shared_place(name, "")}
    missing = [name for name in REQUIRED if name not in written] if files.own is None else []
    # Other tools have a few variables with the same names, like cluster_name.
    is_of_other_tool = group_names["masters"] != "masters" or len(missing) > len(REQUIRED) / 2
    missing = missing if is_of_other_tool else []
    only_hosts = bool(missing) or files.own is not None
    wanted = {*hosts.NAMES, *(() if only_hosts else of_cluster)}
    is_shared = only_hosts or is_of_other_tool or files.path.name != HOSTS_FILE
    own = [name for name in files.own or () if name in of_cluster]
    chosen = Selection(wanted, own, places, is_shared, missing, [], [])

    known = wanted | {"kind", STANDBY_FROM}
    wrong = variables.typos(places, known - power.NAMES - (places.keys() if is_shared else set()))
    wrong += () if is_shared else variables.unknown(places, known)
    wrong_own = variables.unknown(files.own or (), of_cluster | LAYOUT_NAMES)
    referenced = evaluated.referenced(names) if wrong or wrong_own or (is_shared and not only_hosts) else set()
    if unknown := {name: files.own_places[name] for name in wrong_own if name not in referenced}:
        chosen.mistakes.append(variables.unknown_error(unknown, of_cluster, files.own_file))
    if unknown := {name: _place(files, name, *places[name]) for name in wrong if name not in referenced}:
        error = variables.unknown_error(unknown, known, files.own_file)
        if only_hosts:
            chosen.warnings.append(Finding.action("variable-unknown", error.message, fix=error.hint))
        else:
            chosen.mistakes.append(error)
    if is_shared and not only_hosts and (unused := sorted(set(variables.unknown(places, known)) - referenced)):
        chosen.warnings.append(Finding.note("variable-ignored", f"scaler does not use {some(unused)}"))
    if files.own is not None:
        chosen.warnings.extend(_without_effect(files, sorted((places.keys() & of_cluster) - wanted - set(own))))
    return chosen


def _place(files: Sources, variable: str, host: str, by_ansible: str) -> str:
    return files.place(variable, host) or by_ansible or str(files.path)


def _without_effect(files: Sources, names: Sequence[str]) -> Iterator[Finding]:
    if names:
        yield Finding.note(
            "variable-ignored",
            f"{some(names)}: ignored, since scaler takes the cluster's variables from {files.own_file}. "
            f'To use one, add a line like this there: {names[0]}: "{{{{ {names[0]} }}}}"',
        )
