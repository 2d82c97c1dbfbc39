"""Write and read a worker model in the inventory: ``index.yml``, its text files, and the files with secrets."""

from __future__ import annotations

import codecs
import glob
import shutil
from contextlib import suppress
from itertools import count
from typing import TYPE_CHECKING

import yaml
from pydantic import ValidationError

from scaler.clients.ansible_reader.client import VaultError
from scaler.clients.local import git_ignore, safe_yaml, text, user_files
from scaler.clients.local.files import new_directory, write_atomically
from scaler.errors import InputError, PreflightError
from scaler.host.common import MAX_CONFIG_BYTES
from scaler.install.reference.component_files import find
from scaler.model.base import input_error
from scaler.model.worker_model import PEER_FIELDS, PLACEHOLDER, NodeValues, WorkerModel

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Cluster, Settings
    from scaler.model.worker_model import ModelFile


PLACE = "layout/worker"
INDEX = "index.yml"
_HEADER = """\
# What a new worker gets. The texts of its files are in files/. You may correct both.
# The page "Worker model" of scaler's documentation explains the fields.
"""


def write(directory: Path, model: WorkerModel) -> None:
    """Write ``model`` into a new directory."""
    for path, content in model.texts.items():
        write_atomically(local_path(directory, path), content.encode("latin-1"))
    index = yaml.safe_dump(model.model_dump(mode="json", exclude_defaults=True), sort_keys=False, width=1000)
    write_atomically(directory / INDEX, f"{_HEADER}{index}".encode())
    ignore_secrets(directory)


def versions(settings: Settings) -> list[Path]:
    """Return the directories of the worker model, and of the old models that ``replace`` has kept."""
    model = settings.worker_model
    return [model, *model.parent.glob(f"{glob.escape(model.name)}.[0-9]*")] if model else []


def secret_files(directory: Path) -> list[Path]:
    """Return where the model in ``directory`` keeps its files with secrets; ``read`` reports a faulty model."""
    try:
        model = WorkerModel.model_validate(safe_yaml.read(directory / INDEX))
    except OSError, InputError, ValidationError:
        return []
    return [local_path(directory, path) for path, file in model.files.items() if file.secret]


def ignore_secrets(directory: Path) -> None:
    """Make git ignore the files with secrets; .gitignore is in ``directory``, so it follows a renaming."""
    paths = (str(file.relative_to(directory)) for file in secret_files(directory))
    git_ignore.ignore(directory, map(git_ignore.literal, paths))


def replace(directory: Path, model: WorkerModel) -> str:
    """Replace the model in ``directory``, keep the old model as DIRECTORY.N, and return a message for the operator."""
    names = (directory.with_name(f"{directory.name}.{number}") for number in count(1))
    old = next(each for each in names if not each.exists())
    # Keep the old model's node names: the reference's /etc/hosts may still list removed nodes. An unreadable model is
    # replaced anyway.
    plain = set[str]()
    with suppress(InputError):
        former = read(directory)
        model, plain = model.with_nodes(former.nodes), {path for path, file in former.files.items() if not file.secret}
    with new_directory(directory) as partial:
        # The user may have added lines.
        with suppress(FileNotFoundError):
            shutil.copy(directory / git_ignore.NAME, partial)
        write(partial, model)
        for path, file in model.files.items():
            # Keep the secret files of the old model. A file that was not secret there, for example because it had a
            # sample password, is outdated.
            if file.secret and path not in plain and (provided := local_path(directory, path)).is_file():
                write_atomically(local_path(partial, path), provided.read_bytes(), mode=0o600)
        kept = f"; the previous model is in {directory.rename(old)}" if directory.exists() else ""
    return f"wrote the model of {model.reference} to {directory}{kept}"


def local_path(directory: Path, path: str) -> Path:
    """Return the local path at which the model in ``directory`` stores the host file ``path``."""
    return directory / "files" / path.removeprefix("/")


def read(directory: Path, *, must_decrypt: bool = False) -> WorkerModel:
    """Return the model in ``directory``, without the secret files that are not provided yet; raises InputError.

    Only a caller that installs or edits these files ``must_decrypt`` them; a removal needs no Vault password.
    """
    index = directory / INDEX
    try:
        model = WorkerModel.model_validate(safe_yaml.read(index))
        texts = dict(_texts(directory, model, must_decrypt=must_decrypt))
    except OSError as e:
        hint = "restore it, or write the model again: scaler adopt --refresh --reference NODE"
        raise InputError(f"{e.filename}: {e.strerror}", hint=hint) from e
    except ValidationError as e:
        raise input_error(str(index), e) from e
    _must_know_placeholders(index, model.model_dump_json())
    files = {path: file for path, file in model.files.items() if path in texts or path not in model.ignored}
    return model.model_copy(update={"texts": texts, "files": files})


def _texts(directory: Path, model: WorkerModel, *, must_decrypt: bool) -> Iterator[tuple[str, str]]:
    for path, file in model.files.items():
        local = local_path(directory, path)
        try:
            if not file.secret or local.exists():
                yield path, _text(local, file)
        except VaultError:
            if must_decrypt or not file.secret:
                raise


def _text(path: Path, file: ModelFile) -> str:
    """Return a file's text without the byte order mark and CRLF that an editor or git on Windows may have added."""
    data = user_files.read(path)
    if data.startswith((codecs.BOM_UTF8, codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        data = text.decode(path, data).encode()
    content = (data if file.crlf or b"\0" in data else data.replace(b"\r\n", b"\n")).decode("latin-1")
    _must_know_placeholders(path, content)
    return content


def _must_know_placeholders(path: Path, content: str) -> None:
    known = (*NodeValues._fields, *PEER_FIELDS)
    for found in PLACEHOLDER.finditer(content):
        if found[1] not in known:
            raise InputError(f"{path}: unknown placeholder {found[0]}", hint=f"valid placeholders: {', '.join(known)}")


def copy_secrets(ssh: Ssh, cluster: Cluster) -> Iterator[str]:
    """Copy the secret files that the model lacks, and yield a message for each; raises PreflightError."""
    directory = cluster.settings.worker_model
    if directory is None:
        return
    model = read(directory)
    missing = [path for path in model.files if path not in model.texts]
    if not missing:
        return
    hint = f"put the file below {directory / 'files'} yourself, or list it under 'ignored' in {directory / INDEX}"
    workers = {host.name: host for host in cluster.workers}
    host = next((workers[name] for name in (model.reference, *model.verified, *workers) if name in workers), None)
    if host is None:
        raise PreflightError(f"there is no worker to copy {', '.join(missing)} from", hint=hint)
    paths = {path: NodeValues(host.name, host.address).fill(path) for path in missing}
    found = find(ssh, host, (), paths=paths.values(), secrets=True)
    for path in paths.values():
        if path not in found.files or len(found.text(path)) >= MAX_CONFIG_BYTES:
            raise PreflightError(f"{host.name}: {path} is missing, or larger than 1 MiB", hint=hint)
    ignore_secrets(directory)
    for name, path in paths.items():
        git_ignore.must_be_untracked(local_path(directory, name))
        write_atomically(local_path(directory, name), found.text(path).encode("latin-1"), mode=0o600)
        yield f"copied {path} from {host.name} into the worker model; git ignores it"
