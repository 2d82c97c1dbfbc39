"""Find kubelets without a valid serving certificate: Kubernetes itself never approves their requests for one."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.lint.rules import Check, Subject, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

_AGAIN = (
    "systemctl restart kubelet, which requests one again; find the request: scaler kubectl -- get csr; "
    "approve it: scaler kubectl -- certificate approve REQUEST"
)
_FAILS = "kubectl logs and exec fail on this node"


def _check(subject: Subject) -> Iterator[Violation]:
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
    yield Violation(
        f"{setting.display_name}: {why}; nothing in Kubernetes approves requests of kubernetes.io/kubelet-serving",
        setting.place,
        instead=f"scaler kubectl -- certificate approve {request}" if request else _AGAIN,
        warning=valid,
    )


CHECK = Check("serving", _check)
