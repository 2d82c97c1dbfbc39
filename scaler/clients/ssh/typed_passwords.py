"""On a terminal, prompt for a sudo password that the inventory lacks, and keep it until the command ends."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING

from pydantic import SecretStr

from scaler.clients.local import terminal
from scaler.clients.ssh.errors import SudoError
from scaler.clients.ssh.sudo import check_sudo_password, needs_password
from scaler.model.redaction.known import SECRETS

if TYPE_CHECKING:
    import paramiko

    from scaler.model.inventory import Connection, Host


class TypedPasswords:
    """The passwords of one command; threads may share them, and only one prompts at a time."""

    def __init__(self) -> None:
        self._prompting = threading.Lock()
        self.forget()

    def forget(self) -> None:
        """Begin without any password."""
        # None where sudo needs no password.
        self._by_login: dict[object, SecretStr | SudoError | None] = {}
        self._by_user: dict[str, SecretStr | SudoError] = {}

    def may_prompt(self, connection: Connection) -> bool:
        """Return whether ``find`` has to be called for ``connection``."""
        is_open = not isinstance(self._by_login.get(_login(connection), self), SecretStr | None)
        return connection.needs_sudo and not connection.sudo_password and is_open and terminal.takes_answers()

    def find(self, host: Host, client: paramiko.SSHClient) -> None:
        """Find the password that sudo needs on ``host``; raises SudoError.

        Several wrong attempts can lock the user, so a host gets each password once, and a mistyped one no second host.
        """
        login = _login(host.connection)
        if login not in self._by_login and not needs_password(host, client):
            self._by_login[login] = None
        with self._prompting:
            if login not in self._by_login:
                self._by_login[login] = self._accepted(host, client)
        if isinstance(error := self._by_login[login], SudoError):
            raise error

    def _accepted(self, host: Host, client: paramiko.SSHClient) -> SecretStr | SudoError:
        user = host.connection.user
        known = self._by_user.get(user)
        if isinstance(known, SudoError):
            return SudoError(f"{host.name}: {user} cannot become root without the sudo password", hint=known.hint)
        if known and not _refusal(host, client, known):
            return known
        typed = SecretStr(terminal.ask_password(f"sudo password of {user} on {host.name}"))
        SECRETS.add(typed.get_secret_value(), "password")
        result = _refusal(host, client, typed) or typed
        self._by_user.setdefault(user, result)
        return result

    def completed(self, connection: Connection) -> Connection:
        """Return ``connection`` with the password that was typed for it, if there is one."""
        typed = self._by_login.get(_login(connection))
        is_used = isinstance(typed, SecretStr) and not connection.sudo_password
        return connection.model_copy(update={"sudo_password": typed}) if is_used else connection


def _login(connection: Connection) -> object:
    return connection.target, connection.user


def _refusal(host: Host, client: paramiko.SSHClient, password: SecretStr) -> SudoError | None:
    hint = "run the same command again, and type the password; or set ansible_become_password"
    if not password.get_secret_value():
        return SudoError(f"{host.name}: {host.connection.user} cannot become root: no password was typed", hint=hint)
    connection = host.connection.model_copy(update={"sudo_password": password})
    try:
        check_sudo_password(host.model_copy(update={"connection": connection}), client)
    except SudoError as e:
        return SudoError(e.message, hint=hint)
    return None


TYPED = TypedPasswords()
