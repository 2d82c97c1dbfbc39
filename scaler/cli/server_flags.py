"""The options for existing servers that a cloud reinstalls as nodes."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Annotated
lazy from collections.abc import Sequence

lazy from pydantic import SecretStr

from scaler.cli.help_page import Heading
from scaler.errors import InputError
lazy from scaler.clients.local import user_files
lazy from scaler.cloud.servers.planning import AddServerOptions
lazy from scaler.model.redaction.known import SECRETS
lazy from scaler.model.servers import ServerSetup


@dataclass(frozen=True)
class ServerFlags:
    """The options of add-node and add-master for the IDs of existing servers."""

    password_file: Annotated[
        Path | None,
        Heading.CLOUDS.option(
            metavar="FILE", help="ACK, TKE: a file with the servers' new password, plain or Ansible Vault."
        ),
    ] = None
    key_pair: Annotated[
        str, Heading.CLOUDS.option(metavar="ID", help="TKE: the key pair for logins to the servers.")
    ] = ""
    security_group: Annotated[
        list[str] | None,
        Heading.CLOUDS.option(metavar="ID", help="TKE: the servers' security group; masters can have several."),
    ] = None
    hostname: Annotated[
        list[str] | None,
        Heading.CLOUDS.option(metavar="NAME", help="TKE: the new host name; once for each server, in order."),
    ] = None
    resend: Annotated[
        bool,
        Heading.CLOUDS.option(
            "--resend", help="ACK, TKE: repeat a request whose result is unknown; it may erase a disk again."
        ),
    ] = False

    def must_be_unset(self) -> None:
        """Refuse these options in a command that names no servers of a cloud."""
        for name, value in vars(self).items():
            if value:
                option = name.replace("_", "-")
                raise InputError(f"--{option} is for existing servers of ACK and TKE", hint="leave it out")

    def to_options(self, servers: Sequence[str]) -> AddServerOptions:
        """Return the options for ``servers``; raises InputError for those that no cloud accepts."""
        hostnames = self.hostname or []
        for names in (servers, hostnames):
            if twice := [name for name in names if names.count(name) > 1]:
                raise InputError(f"{twice[0]} is given twice")
        if hostnames and len(hostnames) != len(servers):
            raise InputError(
                f"the number of host names is {len(hostnames)}, and that of servers {len(servers)}",
                hint="give --hostname for each server, in the same order",
            )
        if self.password_file and self.key_pair:
            raise InputError("--password-file cannot be combined with --key-pair", hint="use one of them")
        setup = ServerSetup(
            login="key-pair" if self.key_pair else "default",
            key_pair=self.key_pair,
            security_groups=tuple(dict.fromkeys(self.security_group or ())),
            hostnames=dict(zip(servers, hostnames, strict=False)),
        )
        if self.password_file:
            setup = setup.model_copy(update={"login": "password", "password": _read_password(self.password_file)})
        return AddServerOptions(setup, resend=self.resend)


def _read_password(path: Path) -> SecretStr:
    try:
        password = user_files.read_text(path.expanduser()).strip()
    except OSError as e:
        # Without the path: it may be the password itself.
        raise InputError(f"--password-file: {e.strerror}", hint="name a file that contains the password") from None
    SECRETS.add(password, "password")
    return SecretStr(password)
