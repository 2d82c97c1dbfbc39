"""Run Ansible to read an inventory and to decrypt the values of Ansible Vault."""

from __future__ import annotations

import codecs
import json
import re
import sys
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

import yaml

from scaler import assets
from scaler.errors import InputError
from scaler.gateways.inventory.sources import SourceKind, VariablesLoader
from scaler.gateways.local import vault
from scaler.gateways.local.files import private_directory
from scaler.gateways.local.places import IGNORED, inventory_files
from scaler.gateways.local.process import ProcessError, run
from scaler.model.redaction import SECRETS

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping

    from scaler.gateways.inventory.sources import Sources

_VAULT, _UNSAFE = "__ansible_vault", "__ansible_unsafe"
_NESTED = (dict, list)
# Ansible's own error, without the file that the message names already.
_WHY = re.compile(r"Failed to parse inventory with '\w+' plugin: (.+)|^\[?ERROR\]?: (.+)", re.MULTILINE)
_NO_PASSWORD = re.compile(r"no vault secrets|vault password|vault secret", re.IGNORECASE)


def inventory(path: Path, kind: SourceKind, files: Sources) -> dict[str, Any]:
    """Return the output of ``ansible-inventory --list``."""
    env = {
        **vault.ansible_environment(),
        "ANSIBLE_INVENTORY_UNPARSED_FAILED": "True",
        "ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED": "True",
        "ANSIBLE_INVENTORY_IGNORE_REGEX": ",".join(IGNORED),
    }
    if kind in {SourceKind.YAML, SourceKind.INI}:
        env["ANSIBLE_INVENTORY_ENABLED"] = kind.value
        if not files.encrypted:
            env["ANSIBLE_CONFIG"] = str(assets.PLAYBOOKS / "ansible.cfg")
    base = str(files.playbook_directory or assets.PLAYBOOKS)
    program = str(Path(sys.executable).with_name("ansible-inventory"))
    try:
        with _without_marks(path, files.marked) as readable:
            # Without --output, ansible-core 2.22 prints $REDACTED$ in place of each value from Vault.
            argv = [program, "-i", str(readable), "--list", "--playbook-dir", base, "--output", "/dev/stdout"]
            output = run(argv, timeout=120, env=env)
    except ProcessError as e:
        error = e.completed.err if e.completed else e.message
        if files.encrypted and _NO_PASSWORD.search(error):
            raise vault.locked(f"{path}: a file of its variables") from e
        why = _WHY.search(_without_values(error, has_encrypted_files=bool(files.encrypted)))
        raise InputError(f"{path}: Ansible cannot read it: {why[1] or why[2] if why else e.message}") from e
    _learn_files(files.encrypted)
    listed: dict[str, Any] = json.loads(output.out)
    _learn_hosts_files(path, listed["_meta"]["hostvars"])
    return listed


def _without_values(error: str, *, has_encrypted_files: bool) -> str:
    """Return Ansible's ``error`` without the text of the inventory that it quotes, and that may have a password."""
    if has_encrypted_files:
        error = re.sub(r"for the tag .*", "for a value that begins with !: put it in quotes", error)
    return re.sub(r"(host definition '\S+) .*': ", r"\1 ***': ", error)


@contextmanager
def _without_marks(path: Path, marked: Collection[Path]) -> Iterator[Path]:
    """Yield ``path``, or its place in a copy of its directory in which the ``marked`` files have no byte order mark."""
    if not marked:
        yield path
        return
    directory = path if path.is_dir() else path.parent
    with private_directory() as private:
        for each in directory.iterdir():
            if each in marked:
                (private / each.name).write_bytes(each.read_bytes().removeprefix(codecs.BOM_UTF8))
            else:
                (private / each.name).symlink_to(each.absolute())
        yield private / path.relative_to(directory)


def decrypt_variables(path: Path, hosts: Mapping[str, Mapping[str, Any]]) -> dict[str, dict[str, Any]]:
    """Return the variables of ``hosts`` with all encrypted values decrypted, by one run of ansible-vault."""
    # Most values are those of a group, which its hosts share.
    nested = {
        id(value): (name, value)
        for values in hosts.values()
        for name, value in values.items()
        if isinstance(value, _NESTED)
    }
    secrets = {secret: name for name, value in nested.values() for secret in _encrypted(value)}
    known = _decrypted(path, secrets) if secrets else {}
    plain = {key: _plain(value, known) for key, (_, value) in nested.items()}
    changed = {key: value for key, value in plain.items() if value != nested[key][1]}
    for key, value in changed.items():
        name, written = nested[key]
        SECRETS.learn_encrypted({name: value}, only=[known[secret] for secret in _encrypted(written)])
    if not changed:
        return {host: dict(each) for host, each in hosts.items()}
    return {host: {name: changed.get(id(value), value) for name, value in each.items()} for host, each in hosts.items()}


def decrypt_file(path: Path) -> str:
    """Return the text of an encrypted file of variables, whose values are secrets; raises ProcessError."""
    content = vault.view(path)
    _learn_variables(content)
    return content


def _learn_files(paths: Collection[Path]) -> None:
    """Remember the values in encrypted files of variables: Ansible's output does not mark them."""
    if not paths:
        return
    try:
        for content in vault.decrypt("a file", [path.read_bytes() for path in paths]):
            _learn_variables(content.decode(errors="replace"))
    except vault.VaultError:
        # A file that belongs to no host may have another password.
        for path in paths:
            with suppress(ProcessError):
                decrypt_file(path)


def _learn_hosts_files(path: Path, variables_by_host: Mapping[str, Mapping[str, Any]]) -> None:
    """Remember the variables that an encrypted file of hosts names, whether it is in YAML or INI."""
    words: set[str] = set()
    for file in inventory_files(path) if path.is_dir() else [path]:
        if vault.is_encrypted(file.read_bytes()):
            words.update(re.findall(r"\w+", vault.view(file)))
    for variables in variables_by_host.values():
        SECRETS.learn_encrypted({name: variables[name] for name in variables.keys() & words})


def _learn_variables(content: str) -> None:
    # The second loader accepts any tag, but reads all values as text.
    for loader in (VariablesLoader, yaml.BaseLoader):
        with suppress(yaml.YAMLError, ValueError, RecursionError):
            variables = yaml.load(content, Loader=loader)  # noqa: S506 - both are safe
            SECRETS.learn_encrypted(variables if isinstance(variables, dict) else {})
            return


def _decrypted(path: Path, secrets: Mapping[str, str]) -> dict[str, str]:
    """Return the plain text of each of ``secrets``, which have the names of their variables."""
    names = ", ".join(sorted(set(secrets.values())))
    contents = vault.decrypt(f"{path}: {names}", [secret.encode() for secret in secrets])
    return {secret: content.decode().replace("\r\n", "\n") for secret, content in zip(secrets, contents, strict=True)}


def _encrypted(value: Any) -> Iterator[str]:  # noqa: ANN401 - any JSON value
    if isinstance(value, dict):
        if _VAULT in value:
            yield value[_VAULT]
        value = list(value.values())
    if isinstance(value, list):
        for inner in value:
            yield from _encrypted(inner)


def _plain(value: Any, decrypted: Mapping[str, str]) -> Any:  # noqa: ANN401 - any JSON value
    if isinstance(value, list):
        return [_plain(inner, decrypted) for inner in value]
    if not isinstance(value, dict):
        return value
    if _VAULT in value:
        return decrypted[value[_VAULT]]
    return value[_UNSAFE] if _UNSAFE in value else {name: _plain(inner, decrypted) for name, inner in value.items()}
