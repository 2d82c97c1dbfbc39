"""Read and apply users' own manifests: files in YAML or JSON with one or more objects."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

from scaler.clients.kube import KubeError
from scaler.clients.kube.kubeconfig import WITHOUT_PROXY
from scaler.clients.kube.kubeconfig_export import kubectl_options_with
from scaler.clients.local import safe_yaml, user_files
from scaler.clients.local.process import run
from scaler.clients.local.store import cache_dir
from scaler.clients.timeouts import scaled_int
from scaler.errors import InputError
from scaler.model.redaction.known import SECRETS

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from scaler.clients.kube import JsonObject, Kube


def read(path: Path) -> list[JsonObject]:
    """Return the objects in ``path``; raises InputError if it is not a manifest, with the line of a syntax error."""
    try:
        found = [each for part in safe_yaml.load_all(path, user_files.read_text(path)) for each in _objects(part)]
    except OSError as e:
        raise InputError(f"{path}: {e.strerror}", hint="correct the path; nothing was changed") from e
    for each in found:
        if not (isinstance(each, dict) and _has_a_name(each)):
            raise InputError(
                f"{path}: not an object of Kubernetes: {_identity(each)}",
                hint="each needs apiVersion, kind and metadata.name; nothing was changed",
            )
    if not found:
        raise InputError(f"{path}: no object of Kubernetes is in it", hint="nothing was changed")
    return found


def apply(kubectl: Path, kube: Kube, objects: Sequence[JsonObject]) -> None:
    """Apply ``objects`` server-side with kubectl, exactly as their authors expect; raises KubeError."""
    url, name = kube.connection.locate(kube.server)
    where = [f"--server={url}", f"--tls-server-name={name}"]
    timeout = f"--request-timeout={scaled_int(20)}s"
    how = ["--server-side", "--force-conflicts", timeout, f"--cache-dir={cache_dir() / 'kubectl'}"]
    document = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
    with (
        kube.connection.proxy_for_kubectl(kube.server) as proxy_url,
        kubectl_options_with(kube.connection.path, proxy_url) as options,
    ):
        argv = [str(kubectl), "apply", *options, *where, *how, "-f", "-"]
        done = run(argv, stdin=document, timeout=120, env=WITHOUT_PROXY, check=False)
    if done.status:
        raise KubeError(f"the manifests could not be applied: {done.err.strip() or f'exit status {done.status}'}")


def _objects(document: Any) -> Iterator[Any]:  # noqa: ANN401 - any content of a file
    """Yield the objects of a document: the items of a List, nothing for an empty document."""
    if isinstance(document, dict) and document.get("kind") == "List":
        yield from document.get("items") or ()
    elif document is not None:
        yield document


def _identity(found: object) -> str:
    """Return what shows the user which part of a file is meant; its other values may be secrets."""
    if not isinstance(found, dict):
        return SECRETS.hide(found)[:20] if isinstance(found, str) else f"a {type(found).__name__}"
    return str({key: value if key in {"apiVersion", "kind"} else "..." for key, value in found.items()})[:80]


def _has_a_name(found: dict[Any, Any]) -> bool:
    meta = found.get("metadata")
    return bool(found.get("apiVersion") and found.get("kind") and isinstance(meta, dict) and meta.get("name"))
