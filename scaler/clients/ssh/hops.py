"""The way to a host: each SSH server with its login, and the server before it. paramiko and Ansible both follow it."""

from __future__ import annotations

import getpass
import hashlib
import os
import pwd
import re
import socket
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.local.ssh_arguments import PROXIES, expand_tokens, proxy_way
from scaler.clients.ssh.auth.identities import Identities, without_configuration
from scaler.clients.ssh.config import settings_for
from scaler.clients.ssh.errors import JumpHostError
from scaler.errors import InputError
from scaler.model.endpoints import join_host_port, split_host_port
from scaler.model.ssh_ways import MOST_JUMPS, NO_PROXY, Jump, SshWay

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.model.inventory import Connection, Host

SSH_PORT = 22
_AGENT = "SSH_AUTH_SOCK"


class Hop(NamedTuple):
    """A login to an SSH server, which is reached through the jump host ``via``, by ``proxy_command``, or directly.

    ``alias`` is its name in an SSH configuration. ``identities`` replace ``key``.
    """

    address: str
    port: int
    user: str
    key: Path | None = None
    via: Hop | None = None
    proxy_command: str = ""
    alias: str = ""
    host_key_alias: str = ""
    identities: Identities | None = None

    @property
    def name(self) -> str:
        """The name by which the operator knows the server."""
        return self.alias or self.address

    @property
    def is_direct(self) -> bool:
        """Whether this machine opens the TCP connection to the server itself."""
        return self.via is None and not self.proxy_command

    @property
    def jumps(self) -> list[Hop]:
        """The jump hosts, beginning at this machine."""
        return [*self.via.jumps, self.via] if self.via else []

    @property
    def known_as(self) -> str:
        """The name of the server in known_hosts."""
        return self.host_key_alias or self.entry(self.address)

    def entry(self, name: str) -> str:
        """Return ``name`` with the port, as known_hosts has it."""
        return name if self.port == SSH_PORT else f"[{name}]:{self.port}"

    def __str__(self) -> str:
        """Return the login as messages show it."""
        return f"{self.user}@{join_host_port(self.address, self.port)}"


def hop_of(connection: Connection) -> Hop:
    """Return the last hop of ``connection``, which is the host itself.

    With an SSH configuration, the first call for a host runs ssh, and raises JumpHostError if that fails.
    """
    way = connection.way
    if way is None:
        via = Hop(*split_host_port(connection.jump), connection.jump_user, connection.key) if connection.jump else None
        return Hop(connection.address, connection.port, connection.user, connection.key, via)
    host = Jump.model_construct(
        address=connection.address,
        port=connection.port if connection.sets("port") else None,
        user=connection.user if connection.sets("user") else None,
        config=way.config,
    )
    return _resolve(host, way, connection.key, ())


def real_address(connection: Connection) -> str:
    """Return the address or DNS name for SSH: of an alias, its HostName. Raises InputError."""
    try:
        return hop_of(connection).address if connection.ssh_config else connection.address
    except JumpHostError as e:
        raise InputError(e.message, hint=e.hint) from e


def with_real_login(host: Host) -> Host:
    """Return ``host`` with the user and the port that its SSH configuration has for it."""
    if not host.connection.ssh_config:
        return host
    hop = hop_of(host.connection)
    connection = host.connection.model_copy(update={"user": hop.user, "port": hop.port})
    return host.model_copy(update={"connection": connection})


def _resolve(server: Jump, way: SshWay, usual_key: Path | None, behind: tuple[str, ...]) -> Hop:
    """Return the hop of ``server``. ``way`` wins over its configuration; ``behind`` are the servers after it."""
    behind = (*behind, server.address)
    if len(behind) > MOST_JUMPS + 1:
        raise JumpHostError(
            f"the jump hosts form a loop, or are more than {MOST_JUMPS}: {' through '.join(behind)}",
            hint="at the top of the SSH configuration, set 'ProxyJump none' for the first jump host",
        )
    hop = Hop(server.address, server.port or SSH_PORT, server.user or getpass.getuser(), server.key or usual_key)
    spelling = server.address
    if server.config:
        settings = settings_for(server.config, server.address, server.user, server.port)
        spelling = settings["host"][0]
        hop = _configured_hop(settings, hop.key)
        if not way.jumps and not way.proxy_command:
            way = _configured_way(settings, server.config)
            usual_key = None
    elif server.key:
        hop = hop._replace(identities=without_configuration(server.key))
    if way.jumps:
        before = way.model_copy(update={"jumps": way.jumps[:-1]})
        return hop._replace(via=_resolve(way.jumps[-1], before, usual_key, behind))
    if way.proxy_command == NO_PROXY:
        return hop
    return hop._replace(proxy_command=expand_tokens(way.proxy_command, _tokens(hop, spelling)))


def _configured_way(settings: Mapping[str, list[str]], config: Path) -> SshWay:
    option = next((option for option in PROXIES if option in settings), None)
    if option is None:
        return SshWay()
    where = f"the SSH configuration of {settings['host'][0]}"
    if option == "proxycommand" and settings.get("proxyusefdpass") == ["yes"]:
        raise JumpHostError(f"{where}: ProxyUseFdpass is not supported", hint="use a ProxyCommand that copies the data")
    tokens = {"r": settings["user"][0], "n": settings["host"][0], "%": "%%"}
    if option == "proxyjump":
        tokens |= {"h": settings["hostname"][0], "p": settings["port"][0]}
    try:
        return proxy_way(where, option, expand_tokens(settings[option][0], tokens), config, Path())
    except InputError as e:
        raise JumpHostError(e.message, hint="correct its ProxyJump or ProxyCommand") from e


def _configured_hop(settings: Mapping[str, list[str]], key: Path | None) -> Hop:
    first = {keyword: values[0] for keyword, values in settings.items()}
    hop = Hop(
        first["hostname"],
        int(first["port"]),
        first["user"],
        alias=first["host"].lower(),
        host_key_alias=first.get("hostkeyalias", "").lower(),
    )
    tokens = _tokens(hop, first["host"])
    tokens |= _local_tokens(hop, first.get("proxyjump", ""))
    files = [_path(text, tokens) for text in settings.get("identityfile", ()) if text != "none"]
    identities = Identities(
        files=(key, *files) if key else tuple(files),
        certificates=tuple(_path(text, tokens) for text in settings.get("certificatefile", ())),
        agent=_agent(first.get("identityagent", _AGENT), tokens),
        only=first.get("identitiesonly") == "yes",
    )
    return hop._replace(identities=identities)


def _agent(text: str, tokens: Mapping[str, str]) -> str:
    if text == _AGENT or re.fullmatch(r"\$\w+", text):
        return os.environ.get(text.removeprefix("$"), "")
    return "" if text == "none" else str(_path(text, tokens))


def _path(text: str, tokens: Mapping[str, str]) -> Path:
    """Return a path of an SSH configuration; ``ssh -G`` leaves its tilde, tokens and variables."""
    text = expand_tokens(re.sub(r"^~/", "%d/", text), tokens)
    text = re.sub(r"\$\{(\w+)\}", lambda match: os.environ.get(match[1], ""), text)
    return Path(os.path.expanduser(text)).absolute()  # noqa: PTH111 - it accepts an unknown user


def _tokens(hop: Hop, spelling: str) -> dict[str, str]:
    return {"h": hop.address, "p": str(hop.port), "r": hop.user, "n": spelling, "k": hop.host_key_alias or spelling}


def _local_tokens(hop: Hop, proxy_jump: str) -> dict[str, str]:
    """Return the tokens that only paths have. ssh takes the home directory from passwd, not from $HOME."""
    account = pwd.getpwuid(os.getuid())
    machine = socket.gethostname()
    digest = hashlib.sha1(f"{machine}{hop.address}{hop.port}{hop.user}".encode(), usedforsecurity=False).hexdigest()
    of_account = {"d": account.pw_dir, "u": account.pw_name, "i": str(account.pw_uid)}
    return of_account | {"l": machine, "L": machine.partition(".")[0], "C": digest, "j": proxy_jump}
