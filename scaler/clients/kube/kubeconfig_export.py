"""Make a copy of a kubeconfig that works on another machine."""

from __future__ import annotations

import base64
import json
import os
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pydantic import ConfigDict, Field, ValidationError

from scaler.clients import pins
from scaler.clients.kube import kubeconfig
from scaler.clients.local import safe_yaml, text
from scaler.clients.local.files import private_directory, write_atomically
from scaler.errors import InputError
from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

_FILES = ("certificate-authority", "client-certificate", "client-key")


class _Entry(Value):
    """A named cluster, user or context; its fields are kubectl's, and are passed on."""

    model_config = ConfigDict(extra="ignore", coerce_numbers_to_str=True)
    name: str
    cluster: dict[str, Any] | None = None
    user: dict[str, Any] | None = None
    context: dict[str, Any] | None = None


class _File(Value):
    model_config = ConfigDict(extra="ignore", coerce_numbers_to_str=True)
    current: str = Field(alias="current-context")
    clusters: tuple[_Entry, ...]
    users: tuple[_Entry, ...] | None = None
    contexts: tuple[_Entry, ...]


class Exported(Value):
    """One context with its cluster and user, which refer to no file; ``name`` is the name of all three."""

    name: str
    cluster: dict[str, Any]
    user: dict[str, Any]
    context: dict[str, Any]

    @property
    def plugin(self) -> str:
        """Return the program that kubectl runs for the credentials; empty if they are in the kubeconfig."""
        return str(plugin.get("command", "")) if isinstance(plugin := self.user.get("exec"), dict) else ""

    def document(self) -> dict[str, Any]:
        """Return the kubeconfig."""
        # YAML reads the expiry of a token as a time, which JSON does not have.
        parts = self.model_dump(mode="json")
        return {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": self.name, "cluster": parts["cluster"]}],
            "users": [{"name": self.name, "user": parts["user"]}],
            "contexts": [{"name": self.name, "context": {**parts["context"], "cluster": self.name, "user": self.name}}],
            "current-context": self.name,
        }


def export(path: Path, name: str, pin: pins.Pin | None = None) -> Exported:
    """Return the current context of the kubeconfig ``path`` as ``name``; other contexts' credentials are left out."""
    try:
        file = _File.model_validate(kubeconfig.document(path, pin))
        context = _named(path, "context", file.contexts, file.current).context or {}
        cluster = _named(path, "cluster", file.clusters, context.get("cluster")).cluster or {}
        user = _named(path, "user", file.users or (), context.get("user")).user or {}
        return Exported(name=name, cluster=_embedded(path, cluster), user=_embedded(path, user), context=context)
    except ValidationError as e:
        # Not pydantic's message, which would quote credentials.
        field = ".".join(map(str, e.errors()[0]["loc"])) or "its content"
        raise InputError(f"{path}: not a kubeconfig: {field} is missing or wrong") from e
    except OSError as e:
        raise InputError(f"{e.filename}: {e.strerror}", hint=f"restore it, or correct {path}") from e


@contextmanager
def pinned_environment(path: Path, directory: Path, proxy_url: str = "") -> Iterator[dict[str, str]]:
    """Yield the variables that keep a program in ``directory`` with the command's cluster.

    If its kubectl would take the current context from ``path``, KUBECONFIG names a copy with the pinned context.
    """
    pin = pins.find(path)
    if not ((proxy_url or (pin and pin.identity)) and is_default(path, directory)):
        yield pins.environment()
        return
    with private_copy(path, proxy_url) as copy:
        yield {**pins.environment(), "KUBECONFIG": os.pathsep.join([str(copy), *_default_files()[1:]])}


def is_default(path: Path, directory: Path) -> bool:
    """Return whether a kubectl in ``directory`` takes its current context from ``path``."""
    return (directory / _default_files()[0]).resolve() == path.resolve()


def _default_files() -> list[str]:
    return (os.environ.get("KUBECONFIG") or str(Path.home() / ".kube" / "config")).split(os.pathsep)


@contextmanager
def kubectl_options_with(path: Path, proxy_url: str) -> Iterator[list[str]]:
    """Yield kubectl's options for the command's context in ``path``, with a ``proxy_url`` if that is not empty."""
    if not proxy_url:
        yield kubeconfig.kubectl_options(path)
        return
    with private_copy(path, proxy_url) as copy:
        yield [f"--kubeconfig={copy}"]


@contextmanager
def private_copy(path: Path, proxy_url: str) -> Iterator[Path]:
    """Yield a temporary copy of the kubeconfig whose current context is the command's, with ``proxy_url`` if any."""
    exported = export(path, "pinned-by-scaler")
    if proxy_url:
        exported = exported.model_copy(update={"cluster": {**exported.cluster, "proxy-url": proxy_url}})
    config = exported.document()
    config["current-context"] = config["contexts"][0]["name"] = str(kubeconfig.document(path)["current-context"])
    # The program may choose another context itself.
    with suppress(InputError, OSError, ValidationError):
        file = _File.model_validate(safe_yaml.load(path, text.read(path))).model_dump(mode="json")
        for kind in ("cluster", "user", "context"):
            own = config[f"{kind}s"]
            for each in (each for each in file[f"{kind}s"] or () if each["name"] != own[0]["name"]):
                with suppress(OSError):
                    own.append({"name": each["name"], kind: _embedded(path, each[kind] or {})})
    with private_directory() as private:
        write_atomically(private / "config", json.dumps(config).encode(), mode=0o600)
        yield private / "config"


def _named(path: Path, kind: str, entries: Sequence[_Entry], name: object) -> _Entry:
    found = next((entry for entry in entries if entry.name == str(name)), None)
    if found is None:
        raise InputError(f"{path} has no {kind} {name!r}", hint="correct its current-context")
    return found


def _embedded(path: Path, fields: dict[str, Any]) -> dict[str, Any]:
    """Return ``fields`` with the content of each file in place of its path, which is relative to ``path``."""
    result = dict(fields)
    for key in _FILES:
        if (file := result.pop(key, None)) and not result.get(f"{key}-data"):
            result[f"{key}-data"] = base64.b64encode((path.parent / str(file)).read_bytes()).decode()
    if file := result.pop("tokenFile", None):
        result["token"] = (path.parent / str(file)).read_text(encoding="utf-8", errors="replace").strip()
    if isinstance(plugin := result.get("exec"), dict) and "/" in str(plugin.get("command")):
        result["exec"] = {**plugin, "command": str(path.parent.absolute() / plugin["command"])}
    return result
