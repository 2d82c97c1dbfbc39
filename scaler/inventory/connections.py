"""Ansible's variables for the connection to a host, as scaler uses them for SSH and for playbooks."""

from __future__ import annotations

import getpass
import re
from pathlib import Path
from typing import TYPE_CHECKING, Any

from scaler.clients.local import ssh_arguments
from scaler.errors import InputError
from scaler.model.endpoints import join_host_port
from scaler.model.ssh_ways import NO_PROXY, USUAL_CONFIG, SshWay

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

# Each field with its variables; as for Ansible, the last one that is set counts.
VARIABLES = {
    "address": ("ansible_host", "ansible_ssh_host"),
    "user": ("ansible_user", "ansible_ssh_user"),
    "port": ("ansible_port", "ansible_ssh_port"),
    "key": ("ansible_private_key_file", "ansible_ssh_private_key_file"),
    "jump": ("ssh_jump",),
    "jump_user": ("ssh_jump_user",),
    "python": ("ansible_python_interpreter",),
    "sudo_exe": ("ansible_become_exe", "ansible_sudo_exe"),
    "password": ("ansible_password", "ansible_ssh_pass", "ansible_ssh_password"),
    "sudo_password": ("ansible_become_password", "ansible_become_pass", "ansible_sudo_pass"),
}
# The variable that scaler writes and names for each field.
USUAL_NAMES = {field: names[0] for field, names in VARIABLES.items()} | {"key": "ansible_ssh_private_key_file"}
_SYNONYMS = {name: names for names in VARIABLES.values() for name in names}
# Without a value these mean "none", which overrides a group's value; the others would silently get their defaults.
_OPTIONAL = ("key", "jump", "sudo_exe", "password", "sudo_password")
_PASSWORDS = ("password", "sudo_password")
_ARGUMENTS = ("ansible_ssh_common_args", "ansible_ssh_extra_args", "ansible_ssh_args")
_KEY = "use a key without a passphrase, or load it into ssh-agent"
# Variables that scaler cannot honour: the values that mean what scaler does anyway, and what to use instead.
_FIXED = {
    "ansible_connection": (("ssh", "smart", "paramiko", "paramiko_ssh"), "scaler connects to every host by SSH"),
    "ansible_become_method": (("sudo",), "scaler becomes root with sudo: allow it for the user, or log in as root"),
    "ansible_become_user": (("root",), "scaler needs root"),
    "ansible_private_key": ((), "put the key into a file, and its path into ansible_ssh_private_key_file"),
    "ansible_private_key_passphrase": ((), _KEY),
    "ansible_ssh_private_key_passphrase": ((), _KEY),
}
WAY_NAMES = (*_ARGUMENTS, "use_ssh_config", "ssh_jump", "ssh_jump_user", "ssh_jump_key")
NAMES = (*(name for names in VARIABLES.values() for name in names), *WAY_NAMES, *_FIXED)

_INSTEAD = {
    **dict.fromkeys(("-i", "identityfile"), "ansible_ssh_private_key_file"),
    **dict.fromkeys(("-l", "user"), "ansible_user"),
    **dict.fromkeys(("-p", "port"), "ansible_port"),
    "hostname": "ansible_host",
}


def address(where: str, name: str, values: Mapping[str, Any]) -> Any:  # noqa: ANN401 - not validated yet
    """Return the address for SSH of host ``name``; as for Ansible, a host without one is at its name."""
    if variable := _in_use(VARIABLES["address"], values):
        return values[variable]
    must_have_values(where, VARIABLES["address"], values)
    return name


def _in_use(synonyms: Sequence[str], values: Mapping[str, Any]) -> str | None:
    return next((name for name in reversed(synonyms) if values.get(name) is not None), None)


def usable_defaults(configured: Mapping[str, Any]) -> dict[str, Any]:
    """Return the variables of ansible.cfg without a Python that is no path: scaler finds one itself."""
    python = USUAL_NAMES["python"]
    is_path = re.fullmatch(r"/\S+", configured.get(python, ""))
    return {name: value for name, value in configured.items() if name != python or is_path}


def with_defaults(values: dict[str, Any], defaults: Mapping[str, Any]) -> dict[str, Any]:
    """Return ``values`` with each of the ``defaults`` that is not set there by any of its names."""
    unset = (name for name in defaults if values.keys().isdisjoint(_SYNONYMS.get(name, (name,))))
    return values | {name: defaults[name] for name in unset}


def fields(where: str, values: Mapping[str, Any], directory: Path = Path()) -> dict[str, Any]:
    """Return the fields of a Connection that ``values`` set; raises InputError for what scaler cannot honour."""
    _must_be_supported(where, values)
    found = {}
    for field, variables in VARIABLES.items():
        if given := _in_use(variables, values):
            found[field] = _password(values[given]) if field in _PASSWORDS else values[given]
        elif field not in _OPTIONAL:
            must_have_values(where, variables, values)
    if str(found.get("python", "")).startswith("auto"):
        del found["python"]
    way = _way(where, values, directory)
    if way is None:
        return found
    login = {field: value for field, value in found.items() if field not in {"jump", "jump_user"}}
    return login | way_fields(way, login)


def way_fields(way: SshWay, given: Iterable[str]) -> dict[str, Any]:
    """Return the fields of a Connection for ``way``; ``given`` are the other fields that the operator has set."""
    if way.config:
        return {"way": way, "explicit": tuple(sorted({"port", "user"}.intersection(given))) or None}
    if len(way.jumps) == 1 and not way.proxy_command:
        (jump,) = way.jumps
        if not jump.key and not jump.config:
            # Without a user, ssh logs in with the name of the local one.
            return {"jump": join_host_port(jump.address, jump.port or 22), "jump_user": jump.user or getpass.getuser()}
    return {"way": way}


def must_have_values(where: str, variables: Iterable[str], values: Mapping[str, Any]) -> None:
    """Raise InputError if one of ``variables`` is written without a value."""
    for variable in variables:
        if variable in values and values[variable] is None:
            raise InputError(f"{where}: {variable} has no value", hint="give it one, or delete the line")


def _must_be_supported(where: str, values: Mapping[str, Any]) -> None:
    is_root = values.get(_in_use(VARIABLES["user"], values) or "", "root") == "root"
    for variable, (accepted, instead) in _FIXED.items():
        value = None if is_root and variable == "ansible_become_method" else values.get(variable)
        if value and str(value).removeprefix("ansible.builtin.") not in accepted:
            shown = f"{variable}: {value}" if accepted else variable
            raise InputError(f"{where}: {shown} is not supported", hint=instead)


def _password(value: object) -> str | None:
    """Return a password as text; a number is one too."""
    return str(value) or None


def _way(where: str, values: Mapping[str, Any], directory: Path) -> SshWay | None:
    """Return the way to a host; None if it is direct, or if ssh_jump and ssh_jump_user describe all of it."""
    options = _way_options(where, values)
    config = _config(values.get("use_ssh_config"), options, directory)
    key = ssh_arguments.local_file(str(values["ssh_jump_key"]), directory) if values.get("ssh_jump_key") else None
    if values.get("ssh_jump") is not None:
        if not config and not key:
            return None
        jump = ssh_arguments.destination(str(values["ssh_jump"]))
        usual_user = None if config else "root"
        jump |= {"user": values.get("ssh_jump_user") or jump["user"] or usual_user, "key": key, "config": config}
        return ssh_arguments.build_way(f"{where}: ssh_jump", config=config, jumps=[jump])
    for source, option, value in options:
        if option in ssh_arguments.PROXIES and (config or value != NO_PROXY):
            way = ssh_arguments.proxy_way(source, option, value, config, directory)
            jumps = tuple(listed.model_copy(update={"key": listed.key or key}) for listed in way.jumps)
            return way.model_copy(update={"jumps": jumps})
    return SshWay(config=config) if config else None


def _way_options(where: str, values: Mapping[str, Any]) -> list[tuple[str, str, str]]:
    """Return source, name and value of -F and the proxies, the one that counts first; refuse what would be ignored."""
    found = []
    for variable in _ARGUMENTS:
        source = f"{where}: {variable}"
        for option, value in reversed(ssh_arguments.parse(source, str(values.get(variable) or ""))[0]):
            if option in {"-F", *ssh_arguments.PROXIES}:
                found.append((source, option, value))
            elif not ssh_arguments.is_harmless(option):
                other = "scaler supports -F, ProxyJump and ProxyCommand there; leave the option out"
                hint = f"set {_INSTEAD[option]}" if option in _INSTEAD else other
                raise InputError(f"{source}: option {option} is not supported", hint=hint)
    return found


def _config(own: object, options: Iterable[tuple[str, str, str]], directory: Path) -> Path | None:
    """Return the SSH configuration of -F, as Ansible takes it, or else that of use_ssh_config, ``own``."""
    text = str(USUAL_CONFIG) if own is True else str(own or "")
    text = next((value for _, option, value in options if option == "-F"), text)
    return ssh_arguments.config_file(text, directory)
