"""Replace the former API endpoint in Kubernetes objects, only in settings with which clients find the API."""

from __future__ import annotations

import copy
import re
from typing import TYPE_CHECKING

from scaler.model.endpoints import join_host_port, split_host_port

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from scaler.clients.kube import JsonObject
    from scaler.model.inventory import Cluster
    from scaler.model.plans.endpoint_change import EndpointChange

# The names of such settings. An issuer, an audience or a backend can have the same value, and must keep it.
_SETTING = (
    r"server|(?:kubernetes_)?master|controlPlaneEndpoint"
    r"|(?:k8s|kube|kubernetes)?[-_]?api[-_]?(?:server)?[-_]?(?:urls?|root|endpoint|host|override)?"
)
_URL = re.compile(
    rf"(?P<name>(?<![\w-])(?:--)?(?:{_SETTING})[\"']?[ \t]*[:=][ \t]*[\"']?(?:https://)?)"
    r"(?P<host>\[[0-9a-f:.]+\]|[\w.-]+)(?P<port>:\d+)?(?=/?(?:[\"'}]|,?\s(?!https://)|$))",
    re.IGNORECASE,
)
_HOSTS_AND_PORTS = {
    "KUBERNETES_SERVICE_HOST": ("KUBERNETES_SERVICE_PORT", "KUBERNETES_SERVICE_PORT_HTTPS"),
    "k8s-service-host": ("k8s-service-port",),
}


def former_servers(cluster: Cluster, change: EndpointChange) -> set[str]:
    """Return each HOST:PORT that the new endpoint replaces: the old endpoint, and the masters' API servers."""
    port = cluster.settings.api_server_port
    direct = (join_host_port(name, port) for master in cluster.masters for name in master.aliases)
    return {change.old, *direct} - {change.new}


def mentions(content: str, endpoint: str) -> bool:
    """Return whether ``content`` has ``endpoint``, or its host without a port."""
    host = re.escape(split_host_port(endpoint)[0])
    return bool(re.search(rf"(?<![\w.-])(?:{re.escape(endpoint)}\b|{host}(?![\w.-]|\]?:|/\d))", content))


def pod_spec(manifest: JsonObject) -> JsonObject:
    """Return the spec of a workload's pods; empty for a ConfigMap."""
    return dict(manifest.get("spec", {}).get("template", {}).get("spec", {}))


def containers(manifest: JsonObject) -> list[JsonObject]:
    """Return all containers of a workload."""
    return [each for key in ("initContainers", "containers") for each in pod_spec(manifest).get(key) or ()]


def with_endpoint(manifest: JsonObject, former: Collection[str], new: str) -> JsonObject:
    """Return a copy of a ConfigMap or a workload with ``new`` in place of the ``former`` servers."""
    result = copy.deepcopy(manifest)
    if result.get("data"):
        result["data"] = _move_values(result["data"], former, new)
    for container in containers(result):
        # Of two variables with one name, the last counts.
        variables = {each["name"]: each for each in container.get("env") or () if "value" in each}
        for name, value in _move_values({name: each["value"] for name, each in variables.items()}, former, new).items():
            variables[name]["value"] = value
        for words in filter(None, map(container.get, ("command", "args"))):
            words[:] = [_move_text(flag, word, former, new) for flag, word in zip(["", *words], words, strict=False)]
    return result


def _move_values(values: Mapping[str, str], former: Collection[str], new: str) -> dict[str, str]:
    moved = {name: _move_text(name, value, former, new) for name, value in values.items()}
    address, port = split_host_port(new)
    for host, ports in _HOSTS_AND_PORTS.items():
        if join_host_port(values.get(host, "").lower(), values.get(ports[0], "")) in former:
            moved |= {host: address} | {name: str(port) for name in ports if name in values}
    return moved


def _move_text(name: str, value: str, former: Collection[str], new: str) -> str:
    """Return the ``value`` of the setting ``name``; it can be a whole file with further settings."""
    prefix = f"{name}=" if re.fullmatch(r"[\w-]+", name) and not re.search(r"[=\n]|: ", value) else ""

    def server(found: re.Match[str]) -> str:
        default = ":6443" if "controlPlaneEndpoint" in found["name"] else ":443" * found["name"].endswith("//")
        return found["host"].lower() + (found["port"] or default)

    def move(found: re.Match[str]) -> str:
        quote = '"' * (new.startswith("[") and found["name"].endswith(" "))
        return f"{found['name']}{quote}{new}{quote}" if server(found) in former else found[0]

    # Several API servers in one file are a list of backends, or of targets.
    several = len({*former, new}.intersection(map(server, _URL.finditer(prefix + value)))) > 1
    return value if several else _URL.sub(move, prefix + value).removeprefix(prefix)
