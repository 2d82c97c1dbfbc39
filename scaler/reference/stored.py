"""Write and read a model in the inventory: ``index.yml``, and each text file at its own path below ``files``."""

from __future__ import annotations

import codecs
from contextlib import suppress
from itertools import count
from typing import TYPE_CHECKING

import yaml
from pydantic import ValidationError

from scaler.errors import InputError
from scaler.gateways import safe_yaml, text
from scaler.gateways.files import new_directory, write_atomically
from scaler.model.base import input_error
from scaler.model.worker_model import PEER_FIELDS, PLACEHOLDER, NodeValues, WorkerModel

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.worker_model import File

PLACE = "layout/worker"
INDEX = "index.yml"
_HEADER = """\
# What a new worker gets. The texts of its files are in files/. You may correct both.
# The page "Worker model" of scaler's documentation explains the fields.
"""


def write(directory: Path, model: WorkerModel) -> None:
    """Write ``model`` into a new directory."""
    for path, content in model.texts.items():
        write_atomically(place_of(directory, path), content.encode("latin-1"))
    index = yaml.safe_dump(model.model_dump(mode="json", exclude_defaults=True), sort_keys=False, width=1000)
    write_atomically(directory / INDEX, f"{_HEADER}{index}".encode())


def replace(directory: Path, model: WorkerModel) -> str:
    """Write ``model`` in place of the one in ``directory``, which is kept beside it; return a message about it."""
    names = (directory.with_name(f"{directory.name}.{number}") for number in count(1))
    old = next(each for each in names if not each.exists())
    # The reference node may still name nodes that have left. A model that cannot be read is replaced all the same.
    with suppress(InputError):
        model = model.with_nodes(read(directory).nodes)
    with new_directory(directory) as partial:
        write(partial, model)
        for path, file in model.files.items():
            if file.secret and (provided := place_of(directory, path)).is_file():
                write_atomically(place_of(partial, path), provided.read_bytes(), mode=0o600)
        kept = f"; the former one is in {directory.rename(old)}" if directory.exists() else ""
    return f"wrote the model of {model.reference} to {directory}{kept}"


def place_of(directory: Path, path: str) -> Path:
    """Return where the model in ``directory`` has the file ``path`` of a host."""
    return directory / "files" / path.removeprefix("/")


def read(directory: Path) -> WorkerModel:
    """Return the model in ``directory``, without the secret files that are not provided yet; raises InputError."""
    index = directory / INDEX
    try:
        model = WorkerModel.model_validate(safe_yaml.read(index))
        texts = {
            path: _text(place_of(directory, path), file)
            for path, file in model.files.items()
            if not file.secret or place_of(directory, path).exists()
        }
    except OSError as e:
        hint = "restore it, or write the model again: scaler adopt --refresh --reference NODE"
        raise InputError(f"{e.filename}: {e.strerror}", hint=hint) from e
    except ValidationError as e:
        raise input_error(str(index), e) from e
    _must_know_placeholders(index, model.model_dump_json())
    files = {path: file for path, file in model.files.items() if path in texts or path not in model.ignored}
    return model.model_copy(update={"texts": texts, "files": files})


def _text(path: Path, file: File) -> str:
    """Return a file without what an editor or git on Windows has added."""
    data = text.read_bytes(path)
    if data.startswith((codecs.BOM_UTF8, codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        data = text.read(path).encode()
    content = (data if file.crlf or b"\0" in data else data.replace(b"\r\n", b"\n")).decode("latin-1")
    _must_know_placeholders(path, content)
    return content


def _must_know_placeholders(path: Path, content: str) -> None:
    known = (*NodeValues._fields, *PEER_FIELDS)
    for found in PLACEHOLDER.finditer(content):
        if found[1] not in known:
            raise InputError(f"{path}: unknown placeholder {found[0]}", hint=f"there are: {', '.join(known)}")
