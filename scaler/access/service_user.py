"""Find the user that a service of scaler runs as, that user's directories, and the settings for the unit."""

from __future__ import annotations

import os
import pwd
import re
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.clients.local import units
from scaler.clients.local.places import CACHE_VARIABLE, cache_dir
from scaler.engine.journal import STATE_VARIABLE, state_dir
from scaler.errors import InputError

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

_TMP = ("/tmp", "/var/tmp")  # noqa: S108 - no file is made there
# Older versions of systemd do not load a unit with another name in User=, like jane.doe.
_PORTABLE_USER = re.compile(r"[A-Za-z_][-\w]{0,30}", re.ASCII)
_PASSED_ON = ("SCALER_INVENTORIES", "SCALER_POLL_SECONDS", "SCALER_LAB_DIR")
_VAULT = "ANSIBLE_VAULT_PASSWORD_FILE"


class ServiceUser(NamedTuple):
    """Describe the user that runs a service; with ``own_manager``, the user's own systemd manages it."""

    user: str
    state: Path
    cache: Path
    own_manager: bool

    @property
    def settings(self) -> dict[str, str]:
        """Return the environment variables that give the service the same directories and clouds as this command."""
        passed = {n: v for n, v in os.environ.items() if n in _PASSED_ON or n.startswith("SCALER_ENDPOINT_")}
        if vault := os.environ.get(_VAULT):
            passed[_VAULT] = str(Path(vault).expanduser().absolute())
        return {STATE_VARIABLE: str(self.state), CACHE_VARIABLE: str(self.cache), **passed}

    def unit(self, *, reads: Iterable[Path], writes: Sequence[Path], optional: Path | None = None) -> dict[str, Any]:
        """Return the variables for a unit's template: its user, environment, and the paths that it reads and writes.

        It writes to ``optional`` too, but also starts if that does not exist.
        """
        others = [optional] if optional else []
        # Ansible keeps files of its own in the home directory, which the unit may only read.
        private = {} if self.own_manager else {"ANSIBLE_HOME": "/tmp/ansible"}  # noqa: S108 - the unit's own /tmp
        variables = {**self.settings, **private}
        return {
            "user": self.user if _PORTABLE_USER.fullmatch(self.user) else pwd.getpwnam(self.user).pw_uid,
            "environment": [units.word(f"{name}={value}") for name, value in variables.items()],
            "writes": [units.word(str(path)) for path in writes] + [units.word(f"-{path}") for path in others],
            "hidden": [units.word(str(path)) for path in _in_tmp(reads)],
            "hidden_writes": [units.word(str(path)) for path in _in_tmp(writes)]
            + [units.word(f"-{path}") for path in _in_tmp(others)],
        }


def find_user(user: str, *, own_manager: bool = False) -> ServiceUser:
    """Return the user that is to run a service: ``user``, or if it is empty, the present one; raises InputError."""
    try:
        current = pwd.getpwuid(os.getuid())
    except KeyError:
        raise InputError(f"user {os.getuid()} has no entry in /etc/passwd", hint="use one who has") from None
    if not user or user == current.pw_name:
        return ServiceUser(current.pw_name, state_dir().absolute(), cache_dir().absolute(), own_manager)
    if own_manager:
        raise InputError("--user installs for yourself; --as is for the machine's own systemd", hint="use one of them")
    try:
        home = Path(pwd.getpwnam(user).pw_dir)
    except KeyError:
        raise InputError(f"there is no user {user} on this machine") from None
    state = Path(os.environ.get(STATE_VARIABLE) or home / ".local/state/scaler")
    cache = Path(os.environ.get(CACHE_VARIABLE) or home / ".cache/scaler")
    return ServiceUser(user, state.absolute(), cache.absolute(), own_manager=False)


def _in_tmp(needed: Iterable[Path]) -> list[Path]:
    """Return the paths that are hidden from a unit with its own /tmp and /var/tmp (PrivateTmp)."""
    hidden = [path for path in needed if any(path.is_relative_to(place) for place in _TMP)]
    return list(dict.fromkeys(hidden))
