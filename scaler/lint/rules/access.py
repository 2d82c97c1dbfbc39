"""Check how a node reaches the API servers, and how they reach its kubelet."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.control_plane.api_clients.departure import server_name
from scaler.lint.rules import LintCheck, LintFinding, LintSubject, defect

if TYPE_CHECKING:
    from collections.abc import Iterator


def _check_endpoint(subject: LintSubject) -> Iterator[LintFinding]:
    """Find nodes that reach the API through one master only, and so fail together with that master."""
    api = subject.component.api
    master = subject.masters.get(server_name(api.value)) if api else None
    if api and master:
        yield defect(
            f"server: {api.value} is the API server of {master} alone: the node fails with that master",
            api.place,
            instead="the server that the other nodes have, and restart it",
            warning=True,
        )


_REQUEST_AGAIN = (
    "systemctl restart kubelet, which requests one again; find the request: scaler kubectl -- get csr; "
    "approve it: scaler kubectl -- certificate approve REQUEST"
)
_FAILS = "kubectl logs and exec fail on this node"


def _check_serving(subject: LintSubject) -> Iterator[LintFinding]:
    """Find kubelets without a valid serving certificate: Kubernetes itself never approves their requests for one."""
    component, machine = subject.component, subject.machine
    if component.name != "kubelet" or machine is None or machine.serving is None:
        return
    setting = component.value("rotate-server-certificates", "serverTLSBootstrap")
    # A flag without a value is true.
    if setting is None or setting.value.lower() not in {"true", ""}:
        return
    request, valid = machine.serving_request, machine.serving and not machine.serving_ended
    if valid and not request:
        return
    if valid:
        why = f"its kubelet's request for the next serving certificate waits; when the present one expires, {_FAILS}"
    elif machine.serving_ended:
        why = f"its kubelet's serving certificate expired on {machine.serving_ended}: {_FAILS}"
    else:
        why = f"its kubelet has no serving certificate: {_FAILS}"
    yield defect(
        f"{setting.display_name}: {why}; nothing in Kubernetes approves requests of kubernetes.io/kubelet-serving",
        setting.place,
        instead=f"scaler kubectl -- certificate approve {request}" if request else _REQUEST_AGAIN,
        warning=valid,
    )


CHECKS = (LintCheck("endpoint", _check_endpoint), LintCheck("serving", _check_serving))
