"""Approve the requests with which kubelets renew their serving certificates; Kubernetes approves none of them."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.clients import kube
from scaler.model.findings import Finding
from scaler.pki.approval import SERVING_SIGNER, waiting

if TYPE_CHECKING:
    from scaler.session.session import Session


class ServingRequests(NamedTuple):
    """The pending request that is exactly its own, by node, and a finding for each other request."""

    matching: dict[str, str]
    refused: list[Finding]


def find(session: Session) -> ServingRequests:
    """Return the newest matching request of each inventory node; nothing is changed."""
    api, cluster, found = session.kube, session.cluster, ServingRequests({}, [])
    members = {host.name: host for host in (*cluster.masters, *cluster.workers)}
    pending = [csr for csr in kube.csrs(api) if csr.pending and csr.spec.signer == SERVING_SIGNER]
    for name, each in sorted(waiting(pending, kube.nodes(api) if pending else (), members).items()):
        # A kubelet reports its addresses itself, so only the inventory can confirm them.
        if why := each.refusal if name in members else "the node is not in the inventory":
            message = f"its request {each.request} is not approved: {why}"
            fix = f"check it, then approve or deny it: scaler kubectl -- describe csr {each.request}"
            found.refused.append(Finding.action("serving-request-refused", message, fix=fix, subject=name))
        else:
            found.matching[name] = each.request
    return found


def approve(session: Session, requests: ServingRequests) -> None:
    """Approve the matching ``requests``."""
    session.kube.approve(requests.matching.values())
