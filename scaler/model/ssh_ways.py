"""How SSH gets to a host, beyond one jump host: an SSH configuration, several jump hosts, or a ProxyCommand."""

from __future__ import annotations

import shlex
from pathlib import Path

from pydantic import Field

from scaler.model.base import Value
from scaler.model.names import Port, SshHost, User

# In place of a file: those that ssh reads by itself.
USUAL_CONFIG = Path("default")
NO_PROXY = "none"
# Each one quotes the command of the previous one again.
MOST_JUMPS = 5


class Jump(Value):
    """A jump host; ``config`` is the SSH configuration that has what is not set here."""

    address: SshHost
    port: Port | None = None
    user: User | None = None
    key: Path | None = None
    config: Path | None = None

    def __str__(self) -> str:
        """Return the jump host as ``ssh -J`` takes it."""
        user = f"{self.user}@" if self.user else ""
        address = f"[{self.address}]" if ":" in self.address else self.address
        port = f":{self.port}" if self.port else ""
        return f"{user}{address}{port}"


class SshWay(Value):
    """``jumps`` begin at this machine. ``proxy_command`` leads to the first of them, or else to the host."""

    config: Path | None = None
    jumps: tuple[Jump, ...] = Field(default=(), max_length=MOST_JUMPS)
    # It may have a token, so it is in no journal and no output.
    proxy_command: str = Field(default="", exclude=True, repr=False)

    @property
    def arguments(self) -> list[str]:
        """The arguments with which ssh takes this way."""
        words = _config_arguments(self.config)
        command = self.proxy_command
        if self.jumps and not command and all(not jump.key and jump.config == self.config for jump in self.jumps):
            return [*words, "-o", f"ProxyJump={','.join(map(str, self.jumps))}"]
        for jump in self.jumps:
            command = _jump_command(jump, command)
        return [*words, "-o", f"ProxyCommand={command}"] if command else words

    @property
    def variables(self) -> dict[str, str]:
        """The variables of an inventory with which both scaler and Ansible take this way."""
        found = {"use_ssh_config": str(USUAL_CONFIG)} if self.config == USUAL_CONFIG else {}
        if self.arguments:
            found["ansible_ssh_common_args"] = shlex.join(self.arguments)
        return found


def _config_arguments(config: Path | None) -> list[str]:
    return [] if config in {None, USUAL_CONFIG} else ["-F", str(config)]


def _jump_command(jump: Jump, previous: str) -> str:
    """Return the ProxyCommand through ``jump``, which the ProxyCommand ``previous`` leads to."""
    words = _config_arguments(jump.config)
    options = {"-i": jump.key, "-l": jump.user, "-p": jump.port, "-o": previous and f"ProxyCommand={previous}"}
    for option, value in options.items():
        if value:
            words += [option, str(value)]
    login = shlex.join([*words, jump.address]).replace("%", "%%")
    return f'ssh -W "[%h]:%p" {login}'
