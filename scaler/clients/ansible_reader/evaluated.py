"""Request the groups and the evaluated variables of an inventory, and remember the secrets among them."""

from __future__ import annotations

import os
import re
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.clients.local import places
from scaler.errors import InputError
from scaler.model.redaction.forms import HIDDEN, SHORTEST
from scaler.model.redaction.known import SECRETS
from scaler.model.registries import ENVIRONMENT_LOOKUP

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence
    from pathlib import Path

    from scaler.clients.ansible_reader.client import AnsibleFork

# As PATH=TEXT. A registry's password is looked up only by commands that need it, and adopt quotes hosts in its reasons.
_LITERAL = rf"(pools\.[^=]*\.)?registries\.[^=]*\.password={ENVIRONMENT_LOOKUP.pattern}|refused_commands\..*"
_GIVEN = re.compile(r" \(given: .*")


class InventorySource(NamedTuple):
    """What Ansible reads: the inventory ``name``, the variables beside ``playbooks``, and scaler's ``own_file``.

    ``plugins`` has the plugin that parses a file, where that is known. ``texts`` replace the content of files.
    """

    name: str
    playbooks: Path
    plugins: Mapping[str, str]
    own_file: Path | None = None
    texts: Mapping[Path, str] | None = None
    without_vault: bool = False


class HostVariables(NamedTuple):
    """The variables of each host, and why others have no value. Hosts share the values of their groups."""

    by_host: dict[str, dict[str, Any]]
    errors: dict[str, dict[str, str]]


class Evaluated:
    """An inventory in Ansible's process. ``groups`` have their own hosts and children.

    ``addresses`` has each ansible_host as it is written beside a host, and ``skipped`` the files that stayed encrypted.
    """

    def __init__(self, reader: AnsibleFork, source: InventorySource) -> None:
        self._reader = reader
        options = {
            "texts": {os.path.realpath(path): text for path, text in (source.texts or {}).items()},
            "own_file": str(source.own_file.absolute()) if source.own_file else "",
            "playbook_directory": str(source.playbooks.absolute()),
            "plugins": source.plugins,
            "ignored": places.IGNORED,
            "literal": _LITERAL,
            "without_vault": source.without_vault,
        }
        loaded = reader.request("load", source=source.name, options=options)
        self.groups: dict[str, dict[str, list[str]]] = loaded["groups"]
        self.addresses: dict[str, str] = loaded["addresses"]
        self.has_templates = False
        self.skipped: list[str] = []
        self._secrets: set[str] = set()

    def places(self, hosts: Iterable[str]) -> dict[str, tuple[str, str]]:
        """Return each variable of ``hosts`` with a host that has it, and FILE:LINE if Ansible knows that."""
        found = self._reader.request("names", hosts=list(hosts))
        return {name: (host, place) for name, (host, place) in found.items()}

    def referenced(self, hosts: Iterable[str]) -> set[str]:
        """Return the names to which the variables of ``hosts`` may refer."""
        return set(self._reader.request("referenced", hosts=list(hosts)))

    def configured_login(self) -> dict[str, tuple[Any, str]]:
        """Return the variables of the login that ansible.cfg or the environment sets, each with that source."""
        found = self._reader.request("configured_login")
        return {name: (value, source) for name, (value, source) in found.items()}

    def values(
        self,
        hosts: Iterable[str],
        names: Iterable[Sequence[str]],
        own: Iterable[str] = (),
        joining: Mapping[str, Sequence[str]] | None = None,
    ) -> HostVariables:
        """Return the variables ``names`` of ``hosts``, and those of scaler's ``own`` file.

        Each item of ``names`` has synonyms, of which the last one with a value counts. The hosts of ``joining`` also
        get the variables of its groups.
        """
        arguments = {"hosts": list(hosts), "names": list(names), "own": list(own), "joining": joining or {}}
        response = self._reader.request("values", **arguments)
        self.has_templates |= response["has_templates"]
        self.skipped = response["skipped"]
        results = response["results"]
        for name, value, _, secrets in results:
            if secrets:
                SECRETS.learn_encrypted({name: value}, secrets)
                self._secrets.update(secret for secret in secrets if isinstance(secret, str))
        values = HostVariables({}, {})
        for host, indexes in response["hosts"].items():
            values.by_host[host] = {}
            for name, value, error, _ in (results[index] for index in indexes):
                if error:
                    values.errors.setdefault(host, {})[name] = error
                else:
                    values.by_host[host][name] = value
        return values

    def learn_encrypted_files(self) -> None:
        """Remember the values that scaler does not use as secrets too: a hook or a host may quote them."""
        for variables in self._reader.request("encrypted_variables"):
            SECRETS.learn_encrypted(variables)

    def without_secrets(self, error: InputError) -> InputError:
        """Return ``error`` without the values from Vault that it quotes: an invalid version may be a password."""
        for secret in self._secrets:
            error.message = error.message.replace(repr(secret), repr(HIDDEN))
        # A long value is quoted in part.
        error.message = _GIVEN.sub(lambda given: "" if self._has_secret(given[0]) else given[0], error.message)
        return error

    def _has_secret(self, text: str) -> bool:
        return any(len(secret) >= SHORTEST and repr(secret)[1:-1][:20] in text for secret in self._secrets)


def evaluation_error(message: str) -> InputError:
    """Return the error for a variable that Ansible cannot evaluate."""
    return InputError(
        message,
        hint="correct the expression; scaler gathers no facts. If its braces are text, put !unsafe before the value",
    )
