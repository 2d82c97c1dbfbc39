"""Ansible's variables for the connection to a host, as scaler uses them for SSH and for playbooks."""

from __future__ import annotations

import getpass
import re
import shlex
from getopt import GetoptError, gnu_getopt
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.errors import InputError

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

# Each field with its variables; the first one that is set counts.
VARIABLES = {
    "address": ("ansible_host", "ansible_ssh_host"),
    "user": ("ansible_user", "ansible_ssh_user"),
    "port": ("ansible_port", "ansible_ssh_port"),
    "key": ("ansible_ssh_private_key_file", "ansible_private_key_file"),
    "jump": ("ssh_jump",),
    "jump_user": ("ssh_jump_user",),
    "python": ("ansible_python_interpreter",),
    "password": ("ansible_password", "ansible_ssh_pass", "ansible_ssh_password"),
    "sudo_password": ("ansible_become_password", "ansible_become_pass", "ansible_sudo_pass"),
}
# Without a value these mean "none", which overrides a group's value; the others would silently get their defaults.
_OPTIONAL = ("key", "jump", "password", "sudo_password")
_OWN_NAME = re.compile(r"\{\{\s*inventory_hostname\s*\}\}")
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
NAMES = (*(name for names in VARIABLES.values() for name in names), *_ARGUMENTS, *_FIXED)

# ssh's options with an argument, and those without.
_LETTERS = "B:b:c:D:E:e:F:I:i:J:L:l:m:O:o:P:p:Q:R:S:W:w:46AaCfGgKkMNnqsTtVvXxYy"
_HARMLESS = {f"-{letter}" for letter in "46AaCqTtvXx"}
# Options that change neither the host nor who logs in there. scaler has its own known_hosts and timeouts.
_TUNING = {
    *("addkeystoagent", "batchmode", "checkhostip", "compression", "connectionattempts", "connecttimeout"),
    *("controlmaster", "controlpath", "controlpersist", "forwardagent", "globalknownhostsfile", "hashknownhosts"),
    *("gssapiauthentication", "identitiesonly", "loglevel", "passwordauthentication", "preferredauthentications"),
    *("pubkeyauthentication", "serveralivecountmax", "serveraliveinterval", "stricthostkeychecking", "tcpkeepalive"),
    *("updatehostkeys", "userknownhostsfile"),
}
_INSTEAD = {
    **dict.fromkeys(("-i", "identityfile"), "ansible_ssh_private_key_file"),
    **dict.fromkeys(("-l", "user"), "ansible_user"),
    **dict.fromkeys(("-p", "port"), "ansible_port"),
    "hostname": "ansible_host",
}


class _Jump(NamedTuple):
    endpoint: str
    user: str


def address(where: str, name: str, values: Mapping[str, Any]) -> Any:  # noqa: ANN401 - not validated yet
    """Return the address for SSH of host ``name``; as for Ansible, a host without one is at its name."""
    given = next((values[each] for each in VARIABLES["address"] if values.get(each) is not None), None)
    if given is None:
        must_have_values(where, VARIABLES["address"], values)
        return name
    return _OWN_NAME.sub(lambda _: name, given) if isinstance(given, str) else given


def fields(where: str, values: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of a Connection that ``values`` set; raises InputError for what scaler cannot honour."""
    _must_be_supported(where, values)
    found = {}
    for field, variables in VARIABLES.items():
        given = next((variable for variable in variables if values.get(variable) is not None), None)
        if given:
            found[field] = _password(where, given, values[given]) if field in _PASSWORDS else values[given]
        elif field not in _OPTIONAL:
            must_have_values(where, variables, values)
    if str(found.get("python", "")).startswith("auto"):
        del found["python"]
    for variable in _ARGUMENTS:
        jump = _jump(f"{where}: {variable}", str(values.get(variable) or ""))
        if jump and "jump" not in found:
            found |= {"jump": jump.endpoint, "jump_user": jump.user}
    return found


def must_have_values(where: str, variables: Iterable[str], values: Mapping[str, Any]) -> None:
    """Raise InputError if one of ``variables`` is written without a value."""
    for variable in variables:
        if variable in values and values[variable] is None:
            raise InputError(f"{where}: {variable} has no value", hint="give it one, or delete the line")


def _must_be_supported(where: str, values: Mapping[str, Any]) -> None:
    for variable, (accepted, instead) in _FIXED.items():
        value = values.get(variable)
        if value and str(value).removeprefix("ansible.builtin.") not in accepted:
            shown = f"{variable}: {value}" if accepted else variable
            raise InputError(f"{where}: {shown} is not supported", hint=instead)


def _password(where: str, variable: str, value: object) -> str | None:
    """Return a password as text; a number is one too."""
    if "{{" in str(value):
        raise InputError(
            f"{where}: {variable} is a Jinja expression, which scaler does not evaluate",
            hint="put the password itself there, encrypted with ansible-vault encrypt_string",
        )
    return str(value) or None


def _jump(where: str, arguments: str) -> _Jump | None:
    """Return the jump host in ``arguments`` of ssh; raises InputError for an option that scaler would ignore."""
    options, _ = _parsed(where, arguments)
    found = None
    for option, value in options:
        if option in {"-J", "proxyjump"} and value != "none":
            found = _destination(where, value)
        elif option == "proxycommand" and value != "none":
            found = _proxy(where, value)
        elif option not in {"-J", "proxyjump", "proxycommand"}:
            _must_be_harmless(where, option, value)
    return found


def _proxy(where: str, command: str) -> _Jump:
    """Return the jump host of a ProxyCommand, which must be ``ssh -W %h:%p HOST``."""
    program, _, arguments = command.strip().partition(" ")
    options, others = _parsed(where, arguments) if Path(program).name == "ssh" else ([], [])
    given = dict(options)
    if given.pop("-W", "").strip("[]") not in {"%h:%p", "%h]:%p"} or len(others) != 1:
        raise InputError(f"{where}: ProxyCommand {command!r} is not supported", hint="set ssh_jump: HOST:PORT")
    port, user = given.pop("-p", given.pop("port", "")), given.pop("-l", given.pop("user", ""))
    for option, value in given.items():
        _must_be_harmless(where, option, value)
    jump = _destination(where, others[0])
    return _Jump(f"{jump.endpoint.rpartition(':')[0]}:{port}" if port else jump.endpoint, user or jump.user)


def _parsed(where: str, arguments: str) -> tuple[Iterable[tuple[str, str]], list[str]]:
    """Return the options of ssh in ``arguments``, those of -o by their names in lower case, and the other words."""
    try:
        options, others = gnu_getopt(shlex.split(arguments), _LETTERS)
    except (GetoptError, ValueError) as e:
        raise InputError(f"{where}: {arguments!r} are not arguments of ssh: {e}") from e
    found = []
    for option, value in options:
        if option == "-o":
            name, *rest = re.split(r"\s*=\s*|\s+", value.strip(), maxsplit=1)
            found.append((name.lower(), "".join(rest)))
        else:
            found.append((option, value))
    return found, others


def _must_be_harmless(where: str, option: str, value: str) -> None:
    if option in _HARMLESS or option in _TUNING or (option, value) == ("-F", "/dev/null"):
        return
    instead = _INSTEAD.get(option)
    raise InputError(
        f"{where}: option {option} is not supported",
        hint=f"set {instead}" if instead else "scaler supports ProxyJump there; leave the option out",
    )


def _destination(where: str, text: str) -> _Jump:
    """Return the jump host in ``[user@]host[:port]``; without a user, ssh logs in with the name of the local one."""
    if "," in text:
        raise InputError(f"{where}: {text} are several jump hosts; scaler supports one", hint="set ssh_jump: HOST:PORT")
    user, _, host = text.removeprefix("ssh://").rpartition("@")
    return _Jump(host if re.search(r":\d+$", host) else f"{host}:22", user or getpass.getuser())
