# SPDX-License-Identifier: GPL-3.0-or-later
"""Load an inventory, and evaluate the variables of its hosts that scaler requests."""

from __future__ import annotations

import json
import os
import re
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any, NoReturn

from ansible import constants
from ansible.errors import AnsibleError
from ansible.inventory import manager
from ansible.inventory.host import Host
from ansible.plugins.loader import add_all_plugin_dirs
from ansible.utils.collection_loader import AnsibleCollectionConfig
from ansible.vars.hostvars import HostVars
from ansible.vars.manager import VariableManager

from scaler.clients.ansible_reader.files import place_of
from scaler.clients.ansible_reader.templates import OMITTED, Evaluator, as_written, templates_in

if TYPE_CHECKING:
    from scaler.clients.ansible_reader.files import Files
    from scaler.clients.ansible_reader.templates import Evaluation

# Variables that Ansible sets itself.
_MAGIC = {"groups", "group_names", "hostvars", "playbook_dir", "omit", "inventory_dir", "inventory_file"}
_MAGIC |= {"inventory_hostname", "inventory_hostname_short"}


class _Parser(manager.InventoryManager):  # type: ignore[misc]
    """Ansible's inventory, which raises the error of a file instead of a warning; ``plugins`` are by file."""

    def __init__(self, files: Files, source: str, plugins: dict[str, str], ignored: list[str]) -> None:
        self._plugins = {os.path.normpath(name): each for name, each in plugins.items()}
        self._enabled = constants.INVENTORY_ENABLED
        self._top = source
        manager.display.error_as_warning = lambda msg, exception: self._fail(exception)  # noqa: ARG005
        manager.IGNORED = re.compile("|".join([manager.IGNORED.pattern.decode(), *ignored]).encode())
        constants.INVENTORY_ANY_UNPARSED_IS_FAILED = constants.INVENTORY_UNPARSED_IS_FAILED = True
        super().__init__(loader=files, sources=[source])

    def parse_source(self, source: str, cache: bool = False) -> object:  # noqa: FBT001, FBT002 - Ansible's signature
        """Parse a file only with its own plugin: that for INI would accept a YAML file with a mistake."""
        self._current = source
        constants.INVENTORY_ENABLED = [self._plugins[source]] if source in self._plugins else self._enabled
        return super().parse_source(source, cache=cache)

    def _fail(self, error: AnsibleError) -> NoReturn:
        file = "" if self._current == self._top else f"{Path(self._current).name}: "
        # That has what a program has printed.
        output = error._help_text if self._plugins.get(self._current) == "script" else ""  # noqa: SLF001
        raise AnsibleError(f"{file}{error} {output or ''}")


class LoadedInventory:
    """One inventory; call ``load`` first."""

    def __init__(self, files: Files) -> None:
        self._files = files
        self._evaluator = Evaluator(files)
        self._by_host: dict[str, dict[str, Any]] = {}
        self._own: dict[str, Any] = {}

    def load(self, source: str, options: dict[str, Any]) -> dict[str, Any]:
        """Parse ``source``; return the hosts and children of its groups, and the addresses beside the hosts."""
        self._files.texts = options["texts"]
        self._files.skipped = set() if options["without_vault"] else None
        self._files.set_basedir(options["playbook_directory"])
        self._evaluator.literal = re.compile(options["literal"], re.DOTALL)
        add_all_plugin_dirs(options["playbook_directory"])
        AnsibleCollectionConfig.playbook_paths = [options["playbook_directory"]]
        self._inventory = _Parser(self._files, source, options["plugins"], options["ignored"])
        self._variables = VariableManager(loader=self._files, inventory=self._inventory)
        # Beside the inventory, Ansible would read the same files twice.
        self._variables.safe_basedir = options["playbook_directory"] not in {source, str(Path(source).parent)}
        others = HostVars(self._inventory, self._variables, self._files)
        # Ansible would combine a host's variables again for each access.
        others.raw_get = cache(others.raw_get)
        if options["own_file"]:
            self._own = self._files.load_from_file(options["own_file"], unsafe=True, trusted_as_template=True) or {}
        groups = {
            name: {"hosts": [host.name for host in group.hosts], "children": [each.name for each in group.child_groups]}
            for name, group in self._inventory.groups.items()
        }
        # Each host is also in another group, if only in 'ungrouped'.
        groups["all"]["hosts"] = []
        written = {name: host.vars.get("ansible_host") for name, host in self._inventory.hosts.items()}
        addresses = {name: address for name, address in written.items() if isinstance(address, str)}
        return {"groups": groups, "addresses": addresses}

    def _of_host(self, name: str) -> dict[str, Any]:
        if name not in self._by_host:
            self._by_host[name] = self._variables.get_vars(host=self._inventory.get_host(name))
        return self._by_host[name]

    def names(self, hosts: list[str]) -> dict[str, list[str]]:
        """Return each variable of ``hosts``, with one host that has it, and its place."""
        users: dict[str, str] = {}
        for host in hosts:
            users |= dict.fromkeys(self._of_host(host).keys() - users.keys() - _MAGIC, host)
        return {name: [host, place_of(self._of_host(host)[name])] for name, host in users.items()}

    def referenced(self, hosts: list[str]) -> list[str]:
        """Return each word in the templates of ``hosts``."""
        layers = (self._own, *map(self._of_host, hosts))
        values = {id(value): value for layer in layers for name, value in layer.items() if name not in _MAGIC}
        return sorted({word for text in templates_in(list(values.values())) for word in re.findall(r"\w+", text)})

    def values(
        self, hosts: list[str], names: list[list[str]], own: list[str], joining: dict[str, list[str]]
    ) -> dict[str, Any]:
        """Evaluate the variables ``names`` of ``hosts``, and those of scaler's ``own`` file for each of them.

        Each item of ``names`` has synonyms, of which only the last one with a value is evaluated. The hosts of
        ``joining`` are evaluated as if they were in its groups too, below their own groups.
        """
        table = _Table(self._evaluator)
        synonyms = {name: each for each in names for name in each}
        found = {}
        for host in hosts:
            written = self._in_groups(host, joining[host]) if host in joining else self._of_host(host)
            variables = {**written, "vars": written}
            indexes = []
            for name in synonyms.keys() & written.keys():
                later = synonyms[name][synonyms[name].index(name) + 1 :]
                if all(written.get(other) is None for other in later):
                    indexes.append(table.index(name, written[name], variables, sort_keys=True))
            with_own = variables | self._own if own else variables
            for name in own:
                # The value may refer to the inventory's variable of the same name.
                del with_own[name]
                with_own |= {name: written[name]} if name in written else {}
                indexes.append(table.index(name, self._own[name], with_own, sort_keys=False))
                with_own[name] = self._own[name]
            found[host] = [index for index in indexes if index is not None]
        return {"hosts": found, **table.as_json(), "skipped": sorted(self._files.skipped or ())}

    def encrypted_variables(self) -> list[dict[str, Any]]:
        """Return the content of each encrypted file of variables that was read."""
        return list(map(as_written, self._files.encrypted_variables.values()))

    def _in_groups(self, name: str, groups: list[str]) -> dict[str, Any]:
        """Return the variables of a host with those of ``groups``, where it has none or only those of 'all'."""
        host, own = self._inventory.get_host(name), self._of_host(name)
        member = Host(name)
        member.vars = host.vars
        member.add_group(self._inventory.groups["all"])
        of_all = self._variables.get_vars(host=member)
        for group in (*host.groups, *filter(None, map(self._inventory.groups.get, groups))):
            member.add_group(group)
        specific = {key: value for key, value in own.items() if value is not of_all.get(key) and key not in _MAGIC}
        return {**self._variables.get_vars(host=member), **specific}


class _Table:
    """Each distinct result once: thousands of hosts share the values of their groups."""

    def __init__(self, evaluator: Evaluator) -> None:
        self._evaluator = evaluator
        self._indexes: dict[str, int] = {}
        self._has_templates = False
        # By the name and the identity of what is written. That is kept too, so that no other value gets its identity.
        self._last: dict[tuple[str, int], tuple[object, Evaluation, int | None]] = {}

    def index(self, name: str, written: object, variables: dict[str, Any], *, sort_keys: bool) -> int | None:
        """Return the index of the result for variable ``name``; None if it is omitted.

        The order of keys is that of flags and fields in the files of hosts, so it must not change.
        """
        _, result, index = self._last.get((name, id(written)), (None, None, None))
        if result and (not result.read or all(variables.get(other) is value for other, value in result.read.items())):
            return index
        result, index = self._evaluator.evaluate(name, written, variables), None
        self._has_templates |= result.has_templates
        if result.value is not OMITTED:
            row = json.dumps([name, result.value, result.error, result.secrets], sort_keys=sort_keys)
            index = self._indexes.setdefault(row, len(self._indexes))
        self._last[name, id(written)] = written, result, index
        return index

    def as_json(self) -> dict[str, Any]:
        """Return the results, each with name, value, error and secrets."""
        return {"results": list(map(json.loads, self._indexes)), "has_templates": self._has_templates}
