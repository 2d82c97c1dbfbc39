"""Read Kubernetes manifests: files in YAML or JSON with one or more objects."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.errors import InputError
from scaler.gateways.local import safe_yaml, text

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.gateways.kube import JsonObject


def read(path: Path) -> list[JsonObject]:
    """Return the objects in ``path``; raises InputError if it is not a manifest, with the line of a syntax error."""
    try:
        found = [each for part in safe_yaml.load_all(path, text.read(path)) for each in _objects(part)]
    except OSError as e:
        raise InputError(f"{path}: {e.strerror}", hint="correct the path; nothing was changed") from e
    for each in found:
        if not (isinstance(each, dict) and _has_a_name(each)):
            raise InputError(
                f"{path}: not an object of Kubernetes: {str(each)[:80]}",
                hint="each needs apiVersion, kind and metadata.name; nothing was changed",
            )
    if not found:
        raise InputError(f"{path}: no object of Kubernetes is in it", hint="nothing was changed")
    return found


def _objects(document: Any) -> Iterator[Any]:  # noqa: ANN401 - any content of a file
    """Yield the objects of a document: the items of a List, nothing for an empty document."""
    if isinstance(document, dict) and document.get("kind") == "List":
        yield from document.get("items") or ()
    elif document is not None:
        yield document


def _has_a_name(found: dict[Any, Any]) -> bool:
    meta = found.get("metadata")
    return bool(found.get("apiVersion") and found.get("kind") and isinstance(meta, dict) and meta.get("name"))
