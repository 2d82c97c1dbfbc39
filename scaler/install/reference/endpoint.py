"""Give a stored worker model the API endpoint that set-endpoint gives to the running workers."""

from __future__ import annotations

import shlex
from contextlib import suppress
from ipaddress import ip_address, ip_network
from typing import TYPE_CHECKING

from scaler.clients.local import text, user_files, vault
from scaler.errors import InputError
from scaler.host.read.api_clients import CLUSTERS, COMMENT, SERVER
from scaler.install.reference import stored
from scaler.model.endpoints import is_loopback

if TYPE_CHECKING:
    import re
    from collections.abc import Collection
    from pathlib import Path

    from scaler.model.inventory import Settings
    from scaler.model.worker_model import WorkerModel


def with_server(settings: Settings, former: Collection[str], new: str) -> dict[Path, bytes]:
    """Return the files of the model that change when ``new`` replaces the ``former`` servers; the index is last."""
    if (directory := settings.worker_model) is None:
        return {}
    model = stored.read(directory, must_decrypt=True)
    clients = (SERVER.match(f"server: {each.server}") for each in (model.kubelet, model.kube_proxy) if each)
    # The workers may know the old endpoint by another name.
    moving = {*former, *(_server(each) for each in clients if each and not _stays(each, model, settings))}

    def move(found: re.Match[str]) -> str:
        line = found.string[: found.start()].rpartition("\n")[2]
        stays = found[1] != "https://" or _server(found) not in moving - {new} or COMMENT.search(line)
        return found[0] if stays else found.string[found.start() : found.start(2)] + new

    kubeconfigs = [stored.local_path(directory, path) for path, each in model.texts.items() if CLUSTERS.search(each)]
    changed = {}
    for path in (*kubeconfigs, directory / stored.INDEX):
        data = user_files.read(path)
        encoding = text.encoding_of(data)
        content = data.decode(encoding, "surrogateescape")
        if (edited := SERVER.sub(move, content)) != content:
            if vault.is_encrypted(text.read_bytes(path)):
                raise InputError(
                    f"{path} must name the server {new}, and scaler does not edit files of Ansible Vault",
                    hint=f"change it there, then repeat the command: ansible-vault edit {shlex.quote(str(path))}",
                )
            changed[path] = edited.encode(encoding, "surrogateescape")
    return changed


def _server(found: re.Match[str]) -> str:
    return found[2].lower() + (found[3] or ":443")


def is_unknown_balancer(settings: Settings, port: int) -> bool:
    """Return whether ``port``, at an address that each node provides itself, is a load balancer unknown to scaler.

    Such a static pod or IPVS rule would never get other masters, so its clients move to the endpoint.
    """
    return settings.masters_from_reference and settings.loadbalancer == "existing" and port == settings.local_api_port


def _stays(server: re.Match[str], model: WorkerModel, settings: Settings) -> bool:
    port = int(_server(server).rpartition(":")[2])
    return _is_local(server[2], model, settings) and not is_unknown_balancer(settings, port)


def _is_local(name: str, model: WorkerModel, settings: Settings) -> bool:
    """Return whether ``name`` is, on a worker, the worker itself or the address of a Service."""
    address = next((line.split()[0] for line in model.hosts if name in line.split()), name.strip("[]"))
    with suppress(ValueError):
        if any(ip_address(address) in ip_network(each) for each in settings.service_networks):
            return True
    return is_loopback(address) or address.startswith("{{")
