"""Have the cluster sign certificates: an administrator creates and approves the requests, so no CA key is read."""

from __future__ import annotations

import base64
from typing import TYPE_CHECKING, Any

from scaler.errors import StepError
from scaler.gateways.clock import wait_until
from scaler.model.state import Csr

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.steps.base import StepContext

SIGN_SECONDS = 20.0
ANY_CLIENT = "kubernetes.io/kube-apiserver-client"
_CSR = "certificatesigningrequests.v1.certificates.k8s.io"


def request_object(name: str, request: bytes, signer: str, usages: Sequence[str]) -> dict[str, Any]:
    """Return a CertificateSigningRequest."""
    return {
        "apiVersion": "certificates.k8s.io/v1",
        "kind": "CertificateSigningRequest",
        "metadata": {"name": name},
        "spec": {"request": base64.b64encode(request).decode(), "signerName": signer, "usages": list(usages)},
    }


def signed(context: StepContext, names: Collection[str], what: str) -> dict[str, str]:
    """Approve the requests called ``names``, and delete them at the end; return their certificates in base64."""
    found: list[Csr] = []

    def all_signed() -> bool:
        found[:] = map(Csr.model_validate, context.kube.get(_CSR, names))
        return sum(bool(each.status.certificate) for each in found) == len(names)

    context.kube.call(["certificate", "approve", *names])
    complete = wait_until(context.clock, all_signed, timeout=SIGN_SECONDS, every=0.05)
    context.kube.delete(_CSR, names)
    if not complete:
        why = {f": {c.message}" for each in found for c in each.status.conditions if c.type == "Failed"}
        raise StepError(
            f"the cluster did not sign {what} in {SIGN_SECONDS:g} s{''.join(sorted(why))}",
            hint="the controller manager needs --cluster-signing-cert-file and --cluster-signing-key-file",
        )
    return {each.metadata.name: each.status.certificate for each in found}
