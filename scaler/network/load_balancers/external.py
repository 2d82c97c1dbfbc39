"""Use a load balancer that scaler does not run, by a program of the user.

The program runs in the inventory's directory, like a hook, and gets its task as JSON on standard input:

    {"action": "set", "cluster": "prod", "endpoint": "lb.example.net:6443", "check": false,
     "backends": [{"name": "m1", "address": "192.0.2.11", "port": 6443}]}

``set`` sets exactly these backends; with ``check`` true the program only checks whether it could do so. ``get``
requests the present backends: the program prints ``{"backends": [{"address": "192.0.2.11", "up": true}]}``. The program
exits with 0, or writes to standard error why it failed.
"""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

from pydantic import ValidationError

from scaler.clients.local import process
from scaler.errors import StepError
from scaler.model.state import ApiObject
from scaler.network.load_balancers import Backend, Balancer, BalancerClients, ByConfiguration

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Cluster, Host

SECONDS = 300.0


class _Backend(ApiObject):
    address: str
    up: bool


class _Response(ApiObject):
    backends: tuple[_Backend, ...]


class External(ByConfiguration):
    """A load balancer that is managed by a program of the user."""

    title = "an external load balancer"
    configuration = ""
    everywhere = False

    def balancers(self, cluster: Cluster) -> tuple[Balancer, ...]:
        """Return the only load balancer, which has the API's endpoint as its name."""
        return (Balancer(cluster.settings.api_endpoint, None),)

    def validate(
        self, clients: BalancerClients, balancers: Sequence[Balancer], masters: Sequence[Host]
    ) -> dict[str, str]:
        """Let the program check whether it could set the masters as backends."""
        return _set(clients, balancers, masters, check=True)

    def set_backends(
        self, clients: BalancerClients, balancers: Sequence[Balancer], masters: Sequence[Host]
    ) -> dict[str, str]:
        """Let the program set the masters as backends."""
        return _set(clients, balancers, masters, check=False)

    def serving(self, clients: BalancerClients, balancer: Balancer) -> tuple[Backend, ...]:
        """Return the backends that the program reports."""
        output = _request(clients, "get")
        try:
            response = _Response.model_validate_json(output)
        except ValidationError as e:
            why = e.errors(include_url=False)[0]["msg"]
            raise StepError(f"{balancer.name}: loadbalancer_command answered 'get' with no backends: {why}") from e
        return tuple(Backend(each.address, up=each.up) for each in response.backends)

    def probe(self, clients: BalancerClients, balancer: Balancer) -> str:
        """Return no error: the step that changes the load balancer probes the API through its endpoint itself."""
        del clients, balancer
        return ""


def _set(
    clients: BalancerClients, balancers: Sequence[Balancer], masters: Sequence[Host], *, check: bool
) -> dict[str, str]:
    failures = {}
    for balancer in balancers:
        try:
            _request(clients, "set", check=check, backends=_backends(masters, clients.port))
        except StepError as e:
            failures[balancer.name] = e.with_hint
    return failures


def _backends(masters: Sequence[Host], port: int) -> list[dict[str, Any]]:
    return [{"name": master.name, "address": master.address, "port": port} for master in masters]


def _request(clients: BalancerClients, action: str, **more: Any) -> str:  # noqa: ANN401 - JSON values
    settings = clients.cluster.settings
    request = {"action": action, "cluster": settings.cluster_name, "endpoint": settings.api_endpoint, **more}
    directory = clients.cluster.directory
    failed = f"loadbalancer_command failed to {action}"
    hint = f"run it by hand in {directory} with this on its standard input: {json.dumps(request)}"
    try:
        status, out, err = process.call(settings.loadbalancer_command, request, SECONDS, directory)
    except process.ProcessError as e:
        raise StepError(f"{failed}: {e.message}", hint=hint) from e
    if status != 0:
        output = process.last_words(err.strip() or out)
        raise StepError(f"{failed}: exit status {status}: {output or 'no output'}", hint=hint)
    return out


DRIVER = External()
