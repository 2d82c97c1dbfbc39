"""Read the way to a host from the arguments of ssh, or from scaler's own options."""

from __future__ import annotations

import os
import re
import shlex
from getopt import GetoptError, gnu_getopt
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pydantic import ValidationError

from scaler.clients.ansible_reader.client import READERS
from scaler.errors import InputError
from scaler.model.base import input_error
from scaler.model.ssh_ways import NO_PROXY, USUAL_CONFIG, SshWay

if TYPE_CHECKING:
    from collections.abc import Mapping

# ssh's options with an argument, and those without.
_LETTERS = "B:b:c:D:E:e:F:I:i:J:L:l:m:O:o:P:p:Q:R:S:W:w:46AaCfGgKkMNnqsTtVvXxYy"
_HARMLESS = {f"-{letter}" for letter in "46AaCqTtvXx"}
# Options that change neither the host nor who logs in there. scaler has its own known_hosts and timeouts.
_TUNING = {
    *("addkeystoagent", "batchmode", "checkhostip", "compression", "connectionattempts", "connecttimeout"),
    *("controlmaster", "controlpath", "controlpersist", "forwardagent", "globalknownhostsfile", "hashknownhosts"),
    *("gssapiauthentication", "identitiesonly", "loglevel", "passwordauthentication", "preferredauthentications"),
    *("pubkeyauthentication", "serveralivecountmax", "serveraliveinterval", "stricthostkeychecking", "tcpkeepalive"),
    *("updatehostkeys", "userknownhostsfile", "addressfamily", "ciphers", "hostkeyalgorithms", "kexalgorithms", "macs"),
    *("pubkeyacceptedalgorithms", "pubkeyacceptedkeytypes", "kbdinteractiveauthentication", "numberofpasswordprompts"),
    *("forwardx11", "gssapidelegatecredentials", "ipqos", "requesttty", "sendenv"),
}
_SYNONYMS = {"-J": "proxyjump"}
_OF_JUMP = {
    "-p": "port",
    "port": "port",
    "-l": "user",
    "user": "user",
    "-i": "key",
    "identityfile": "key",
    "-F": "config",
}
_DESTINATION = re.compile(r"(?:ssh://)?(?:(?P<user>.+)@)?(?P<address>\[.*\]|[^:]*|.*)(?::(?P<port>[^:]*))?", re.DOTALL)
# What ssh or a shell would replace.
_EXPANDED = re.compile(r'[%$`"]')
PROXIES = ("proxyjump", "proxycommand")


def parse(where: str, arguments: str) -> tuple[list[tuple[str, str]], list[str]]:
    """Return the options of ssh in ``arguments``, those of -o by their names in lower case, and the other words."""
    try:
        options, others = gnu_getopt(shlex.split(arguments), _LETTERS)
    except (GetoptError, ValueError) as e:
        raise InputError(f"{where}: these are not arguments of ssh: {e}") from e
    found = []
    for option, value in options:
        if option == "-o":
            name, *rest = re.split(r"\s*=\s*|\s+", value.strip(), maxsplit=1)
            found.append((name.lower(), "".join(rest)))
        else:
            found.append((_SYNONYMS.get(option, option), value))
    return found, others


def is_harmless(option: str) -> bool:
    """Return whether scaler can ignore an option of ssh."""
    return option in _HARMLESS or option in _TUNING


def local_file(text: str, directory: Path) -> Path:
    """Return a file relative to ``directory``, or to the one in which Ansible runs if only that has it."""
    path = os.path.expanduser(text)  # noqa: PTH111 - it accepts an unknown user
    for_ansible = (READERS.directory or Path()) / path
    if os.access(for_ansible, os.F_OK) and not os.access(directory / path, os.F_OK):
        return for_ansible.absolute()
    return (directory / path).absolute()


def config_file(text: str, directory: Path) -> Path | None:
    """Return the SSH configuration that ``text`` names, if any."""
    if text in {"", "none", os.devnull}:
        return None
    return USUAL_CONFIG if text == str(USUAL_CONFIG) else local_file(text, directory)


def destination(text: str) -> dict[str, Any]:
    """Return the fields of a Jump in ``[USER@]HOST[:PORT]``; they are not validated."""
    match = _DESTINATION.fullmatch(text)
    fields = match.groupdict() if match else {"address": text}
    return fields | {"address": fields["address"].strip("[]")}


def build_way(where: str, **fields: object) -> SshWay:
    """Return the way with ``fields``; raises InputError."""
    try:
        return SshWay.model_validate(fields)
    except ValidationError as e:
        raise input_error(where, e) from e


def proxy_way(where: str, option: str, value: str, config: Path | None, directory: Path) -> SshWay:
    """Return the way of a ProxyJump or a ProxyCommand.

    The command ``ssh -W %h:%p HOST`` becomes a jump host, so that scaler checks its host key and shares its login.
    """
    if value.lower() == NO_PROXY:
        return SshWay(config=config, proxy_command=NO_PROXY)
    if option == "proxyjump":
        return build_way(
            where, config=config, jumps=[destination(text) | {"config": config} for text in value.split(",")]
        )
    jump = _jump_of_command(where, value)
    if jump is None:
        return SshWay(config=config, proxy_command=value)
    # That ssh does not inherit -F.
    jump["config"] = config_file(jump.get("config", str(USUAL_CONFIG) if config else ""), directory)
    if "key" in jump:
        jump["key"] = local_file(jump["key"], directory)
    before = SshWay()
    for proxy in PROXIES:
        if proxy in jump:
            before = proxy_way(where, proxy, jump.pop(proxy), jump["config"], directory)
    return build_way(where, config=config, jumps=[*before.jumps, jump], proxy_command=before.proxy_command)


def _jump_of_command(where: str, command: str) -> dict[str, Any] | None:
    """Return the fields of a Jump, and its own proxy; None unless ``command`` is an ssh that scaler can replace."""
    program, _, arguments = expand_tokens(command, {}).strip().partition(" ")
    if Path(program).name != "ssh":
        return None
    options, others = parse(f"{where}: ProxyCommand", arguments)
    if dict(options).get("-W") not in {"%h:%p", "[%h]:%p"} or len(others) != 1:
        return None
    fields = destination(others[0])
    for option, value in options:
        if _OF_JUMP.get(option) == "key" and "key" in fields:
            return None
        if option in _OF_JUMP or option in PROXIES:
            fields[_OF_JUMP.get(option, option)] = value
        elif option != "-W" and not is_harmless(option):
            return None
    needs_shell = any(_EXPANDED.search(value or "") for name, value in fields.items() if name != "proxycommand")
    return None if needs_shell else fields


def expand_tokens(text: str, tokens: Mapping[str, str]) -> str:
    """Return ``text`` with the values of ssh's ``tokens``, like h for %h; other tokens stay."""
    values = {"%": "%", **tokens}
    return re.sub(r"%(.)", lambda match: values.get(match[1], match[0]), text)


def way_of_options(ssh_config: str, jump: str = "", jump_key: Path | None = None, user: str = "root") -> SshWay | None:
    """Return the way of --ssh-config, --jump and --jump-key; without the first, jump hosts default to ``user``."""
    config = config_file(ssh_config, Path())
    if config and config != USUAL_CONFIG and not config.is_file():
        raise InputError(f"--ssh-config {ssh_config}: no such file", hint="for your usual one: --ssh-config default")
    key = local_file(str(jump_key), Path()) if jump_key else None
    if key and not jump:
        raise InputError("--jump-key goes with --jump", hint="add --jump [USER@]HOST[:PORT]")
    if key and not key.is_file():
        raise InputError(f"--jump-key {jump_key}: no such file")
    if key and _EXPANDED.search(f"{key}{config}"):
        raise InputError(f"--jump-key {key}: ssh would expand a path", hint='use paths without % $ ` and "')
    jumps = [destination(text) | {"key": key, "config": config} for text in jump.split(",")] if jump else []
    if not config:
        jumps = [fields | {"user": fields["user"] or user} for fields in jumps]
    return build_way("--jump", config=config, jumps=jumps) if config or jumps else None
