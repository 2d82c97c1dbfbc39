"""Change where scaler itself reaches the API: ``api_endpoint`` and the server of its kubeconfig, and nothing else."""

from __future__ import annotations

import os
import re
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

import yaml

from scaler.clients import pins
from scaler.clients.kube import kubeconfig
from scaler.clients.local import text
from scaler.clients.local.files import replace
from scaler.errors import InputError
from scaler.inventory.sources import Sources

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from scaler.model.inventory import Cluster
    from scaler.model.plans.endpoint import Setting


def server_of(path: Path) -> str:
    """Return HOST:PORT, or only HOST, of the current context's server in the kubeconfig ``path``."""
    return urlsplit(kubeconfig.read(path).server).netloc.rpartition("@")[2]


def pin_cluster(cluster: Cluster) -> None:
    """Keep the command with the cluster of ``admin_kubeconfig``; another scaler may move it to any master."""
    settings = cluster.settings
    servers = (settings.endpoint_for(host, master=True) for host in cluster.masters)
    pins.keep(settings.admin_kubeconfig, [settings.api_endpoint, *servers])


def change(cluster: Cluster, setting: Setting, old: str, new: str, *, write: bool = True) -> None:
    """Replace ``old`` by ``new`` in each file that has ``setting``. Without ``write``, only check the change.

    A file that has ``new`` already is left alone. Raises InputError if one has another value, or cannot be written.
    """
    with reporting_file_errors():
        path = cluster.settings.admin_kubeconfig
        contents = _with_variable(cluster, old, new) if setting == "api_endpoint" else _with_server(path, old, new)
        pins.keep(path, [new] if write else ())
        write_files(contents, write=write)


def write_files(contents: Mapping[Path, str | bytes], *, write: bool) -> None:
    """Replace each file, a text in the encoding that the file has. Without ``write``, only check the permissions."""
    for file in contents:
        if not os.access(file.resolve().parent, os.W_OK):
            raise InputError(f"{file.resolve().parent} is not writable, so {file.name} cannot be changed")
    for file, content in contents.items() if write else ():
        replace(file, content.encode(text.encoding_of(text.read_bytes(file))) if isinstance(content, str) else content)


@contextmanager
def reporting_file_errors() -> Iterator[None]:
    """Raise InputError if a file cannot be read or written."""
    try:
        yield
    except OSError as e:
        raise InputError(f"{e.filename or 'a file of the inventory'} cannot be changed: {e.strerror}") from e


def files_with_variable(cluster: Cluster) -> list[Path]:
    """Return the files from which hosts get ``api_endpoint``; raises InputError if scaler cannot edit one."""
    return [Path(place.rpartition(":")[0]) for place in _places(cluster)]


def _places(cluster: Cluster) -> list[str]:
    files = Sources(cluster.hosts_file, cluster.directory)
    hosts = cluster.hosts().values()
    places = {files.own_places.get("api_endpoint") or files.place("api_endpoint", h.listed_as or h.name) for h in hosts}
    if "" in places:
        raise InputError(f"api_endpoint is in no file of {cluster.hosts_file} that scaler can edit")
    return sorted(places)


def _with_variable(cluster: Cluster, old: str, new: str) -> dict[Path, str]:
    """Return the new text of each file from which a host gets ``api_endpoint``."""
    changed: dict[Path, str] = {}
    for place in _places(cluster):
        name, _, line = place.rpartition(":")
        content = changed.get(Path(name)) or text.read(Path(name))
        edited = with_variable(content, int(line), old, new)
        if edited is None:
            raise InputError(f"{place}: api_endpoint is not written as {old}")
        if edited != content:
            changed[Path(name)] = edited
    return changed


def with_variable(content: str, line: int, old: str, new: str) -> str | None:
    """Return YAML or INI with ``new`` for the ``api_endpoint`` in ``line``; None if it is neither ``old`` nor that."""
    start = sum(map(len, content.splitlines(keepends=True)[: line - 1]))
    value = rf"(?P<quote>[\"']?)(?P<value>{re.escape(old)}|{re.escape(new)})(?P=quote)(?![\w.:-])"
    pattern = re.compile(rf"[^\r\n]*?(?<![\w-])api_endpoint[\"']?[ \t]*[:=]\s*{value}", re.IGNORECASE)
    found = pattern.match(content, start)
    if found is None:
        return None
    # Without quotes, an IPv6 address in brackets would be a list.
    written = f'"{new}"' if new.startswith("[") and not found["quote"] else new
    return content[: found.start("value")] + written + content[found.end("value") :]


def _with_server(path: Path, old: str, new: str) -> dict[Path, str]:
    """Return the new text of the kubeconfig ``path``; its other clusters stay as they are."""
    now = server_of(path)
    if now == new:
        return {}
    content = text.read(path)
    # The loader in Python, whose marks count characters.
    root: Any = yaml.compose(content, Loader=yaml.SafeLoader)
    try:
        context = _named(root, "context", str(kubeconfig.document(path)["current-context"]))
        node = _field(_named(root, "cluster", _field(context, "cluster").value), "server")
    except KeyError as e:
        raise InputError(f"{path}: the current context does not name its own {e.args[0]}") from e
    start, end = node.start_mark.index, node.end_mark.index
    if now != old or old not in content[start:end]:
        raise InputError(f"{path}: the server is not written as {old}")
    return {path: content[:start] + content[start:end].replace(old, new, 1) + content[end:]}


def without_server_name(path: Path) -> dict[Path, str]:
    """Return the new text of the kubeconfig ``path``, if it has one cluster and a line with its tls-server-name."""
    content, count = re.subn(r"(?m)^ +tls-server-name: [\w.-]+\r?\n", "", text.read(path))
    return {path: content} if count == 1 and len(kubeconfig.document(path)["clusters"]) == 1 else {}


def _named(root: yaml.Node, kind: str, name: str) -> Any:  # noqa: ANN401 - any kind of node
    entries = {_field(each, "name").value: each for each in reversed(_field(root, f"{kind}s").value)}
    return _field(entries[name], kind)


def _field(node: yaml.Node, name: str) -> Any:  # noqa: ANN401 - any kind of node
    return {key.value: value for key, value in node.value}[name]
