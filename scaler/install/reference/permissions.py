"""Give a copy of a master the accounts of the reference's components, and the owners and modes of their files.

Accounts are copied by name, since a new host may use their numbers for others. What belongs to any other account, such
as that of the person who installed the file, belongs to root in the copy.
"""

from __future__ import annotations

import re
import stat
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.install.reference.component_files import ComponentFiles

_ROOT = {"owner": "root", "group": "root"}
_ACCOUNT_SETTING = re.compile(r"(?m)^([ \t]*(User|Group|SupplementaryGroups)[ \t]*=)(.*)$")


class Permissions:
    """The accounts, owners and modes for a copy of the components in ``setups``."""

    def __init__(self, setups: Sequence[ComponentFiles]) -> None:
        self._setups = setups
        self._accounts = [account for setup in setups for account in setup.accounts.values()]
        self._users = {account.user for account in self._accounts} - {"root"}
        self._groups = {group for account in self._accounts for group in account.groups} - {"root"}
        self._owners = {path: owner for setup in setups for path, owner in setup.owners.items()}
        self._modes = {path: file.mode for setup in setups for path, file in setup.files.items()}

    def of_path(self, path: str) -> dict[str, str]:
        """Return the owner and the group of ``path``."""
        user, group = self._owners.get(path, "root:root").split(":")
        return {"owner": user if user in self._users else "root", "group": group if group in self._groups else "root"}

    def of_file(self, path: str, *, has_key: bool) -> dict[str, str]:
        """Return owner, group and mode of a file; a key that all may read becomes private, if one user needs it."""
        mode = self._modes.get(path, "0644")
        if has_key and not self._users:
            return {**_ROOT, "mode": "0600"}
        if has_key and int(mode, 8) & stat.S_IROTH and len(readers := self._readers(path)) == 1:
            return {**self.of_path(path), "owner": readers.pop(), "mode": "0600"}
        return {**self.of_path(path), "mode": mode}

    def variables(self) -> dict[str, Any]:
        """Return the accounts and the directories' owners for the playbook."""
        modes = {path: mode for setup in self._setups for path, mode in setup.directory_modes.items()}
        # Only the groups that open a file: a person's account may also be in sudo or docker.
        needed = {"root", *(self.of_path(path)["group"] for path in self._owners)}
        memberships = {account.user: sorted(needed.intersection(account.member_of)) for account in self._accounts}
        return {
            "users": [{"name": name, "home": "/", "groups": memberships[name]} for name in sorted(self._users)],
            "groups": sorted(self._groups),
            "owners": {path: {**self.of_path(path), "mode": mode} for path, mode in modes.items()},
        }

    def _readers(self, path: str) -> set[str]:
        """Return the users, except root, of the components that refer to ``path``; all of them if none does."""
        users = {
            account.user
            for setup in self._setups
            for component, account in setup.accounts.items()
            if path in _files_of(setup, component)
        }
        return users - {"root"} or users or set(self._users)


def _files_of(setup: ComponentFiles, component: str) -> set[str]:
    """Return the files that the command line of ``component`` names, directly or through other files."""
    found, texts = set[str](), [" ".join(setup.commands[component])]
    while texts:
        named = setup.files.keys() & set(re.findall(r"/[\w./@+-]+", texts.pop())) - found
        found |= named
        texts += map(setup.text, named)
    return found


def with_account_names(text: str, setup: ComponentFiles) -> str:
    """Return the text of a unit with names in place of the numbers of its users and groups."""
    users = {str(account.uid): account.user for account in setup.accounts.values()}
    groups = {str(gid): name for account in setup.accounts.values() for name, gid in account.groups.items()}

    def with_names(setting: re.Match[str]) -> str:
        names = users if setting[2] == "User" else groups
        return setting[1] + re.sub(r"[\w-]+", lambda word: names.get(word[0], word[0]), setting[3])

    return _ACCOUNT_SETTING.sub(with_names, text)


def obstacles(setup: ComponentFiles) -> Iterator[tuple[str, str]]:
    """Yield each reason why a copy could not read its files, with the remedy."""
    for component, account in setup.accounts.items():
        if not account.user:
            yield (
                f"{component} runs with the ID {account.uid}, which belongs to no permanent user",
                "create a user with useradd --system, and name it in the unit's User=, without DynamicUser=",
            )
    if setup.with_acl and any(account.uid for account in setup.accounts.values()):
        paths = " ".join(setup.with_acl)
        yield (
            f"ACLs, which are not copied, grant access to {paths}",
            f"grant that access with chown and chmod, then run: setfacl -b {paths}",
        )
