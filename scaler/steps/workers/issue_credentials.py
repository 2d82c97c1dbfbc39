"""Issue the credentials of each host: a bootstrap token for its kubelet, and a client certificate for its kube-proxy.

Both are created through the API, so no CA key is read for a worker. A token is for one host, expires after 15 minutes,
and is deleted once the host has joined.
"""

from __future__ import annotations

import base64
import secrets
import string
from datetime import timedelta
from typing import TYPE_CHECKING, Any

from scaler.errors import ScalerError, StepError
from scaler.gateways.ansible.templates import render
from scaler.gateways.clock import wait_until
from scaler.gateways.local.files import write_atomically
from scaler.gateways.parallel import Threads
from scaler.model.state import Csr
from scaler.pki.certificates import Subject, new_key, pem, request
from scaler.steps.cluster import pki as cluster_ca

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

TOKEN_LIFE = timedelta(minutes=15)
GROUP = "system:bootstrappers:scaler"
BINDING = "scaler:node-bootstrapper"
_LETTERS = string.ascii_lowercase + string.digits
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


class CredentialsIssued:
    """Ensure that the private directory has two kubeconfigs per host: with its bootstrap token, and for kube-proxy."""

    title = "Issue credentials"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan, settings
        minutes = int(TOKEN_LIFE.total_seconds() // 60)
        return [
            f"make a bootstrap token for this host alone, {minutes} minutes at most, deleted after the join",
            "have the cluster sign a client certificate for its kube-proxy",
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Create tokens and requests in one call, approve the requests, wait for the certificates."""
        for host in hosts:
            # This run cannot use the token of an earlier run that ended before the host joined.
            drop_token(context, host.name)
        keys = {host.name: new_key() for host in hosts}
        tokens = {host.name: (_random(6), _random(16)) for host in hosts}
        requests = {host.name: f"scaler-{context.run}-kube-proxy-{host.name}-{_random(5)}" for host in hosts}
        objects = [_token(context, *tokens[name]) for name in keys]
        objects += [_request(requests[name], request(key, Subject("system:kube-proxy"))) for name, key in keys.items()]
        context.tokens.update({name: token[0] for name, token in tokens.items()})
        # Only the token IDs, not the secrets: with them a rollback can delete the tokens before they expire.
        context.note({"tokens": {name: token[0] for name, token in tokens.items()}})
        with Threads(1) as pool:
            bound = pool.submit(context.kube.create, [binding()], apply=True)
            context.kube.create(objects)
            certificates = signed(context, requests.values(), "kube-proxy's certificate")
            bound.result()
        cas = {master: cluster_ca.for_node(context.cluster.settings, master=master) for master in (False, True)}
        for host in hosts:
            ca = cas[context.is_master(host)]
            common = {"cluster_name": context.cluster.name, "ca": base64.b64encode(ca).decode()}
            name, private = host.name, keys[host.name]
            endpoint = context.cluster.settings.endpoint_for(host, master=context.is_master(host))
            api = f"https://{endpoint}"
            directory = context.secrets(name)
            write_atomically(directory / "ca.crt", ca, mode=0o600)
            bootstrap = render(
                "kubeconfig.j2", server=api, user="kubelet-bootstrap", token=".".join(tokens[name]), **common
            )
            proxy = render(
                "kubeconfig.j2",
                server=api,
                user="kube-proxy",
                token="",
                certificate=certificates[requests[name]],
                key=base64.b64encode(pem(private)).decode(),
                **common,
            )
            write_atomically(directory / "kubelet-bootstrap.kubeconfig", bootstrap.encode(), mode=0o600)
            write_atomically(directory / "kube-proxy.kubeconfig", proxy.encode(), mode=0o600)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Delete the token."""
        drop_token(context, host.name)


def drop_token(context: StepContext, host: str) -> None:
    """Delete the bootstrap token of ``host``, if there is one."""
    if host in context.tokens:
        context.kube.delete("secrets", [f"bootstrap-token-{context.tokens[host]}"], namespace="kube-system")


def drop_used_token(context: StepContext, host: str) -> None:
    """Delete the bootstrap token of ``host`` if that is possible; otherwise it expires within minutes."""
    try:
        drop_token(context, host)
    except ScalerError as e:
        context.warn(f"the bootstrap token of {host} was not deleted, and expires within minutes: {e.message}")


def binding() -> dict[str, Any]:
    """Return the ClusterRoleBinding that allows scaler's tokens to request a kubelet certificate, and nothing else."""
    return {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRoleBinding",
        "metadata": {"name": BINDING},
        "roleRef": {
            "apiGroup": "rbac.authorization.k8s.io",
            "kind": "ClusterRole",
            "name": "system:node-bootstrapper",
        },
        "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "Group", "name": GROUP}],
    }


def _random(length: int) -> str:
    return "".join(secrets.choice(_LETTERS) for _ in range(length))


def _token(context: StepContext, identity: str, secret: str) -> dict[str, Any]:
    ends = context.clock.now() + TOKEN_LIFE
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "type": "bootstrap.kubernetes.io/token",
        "metadata": {"name": f"bootstrap-token-{identity}", "namespace": "kube-system"},
        "stringData": {
            "token-id": identity,
            "token-secret": secret,
            "expiration": ends.strftime("%Y-%m-%dT%H:%M:%SZ"),
            "usage-bootstrap-authentication": "true",
            "auth-extra-groups": GROUP,
            "description": f"scaler run {context.run}",
        },
    }


def _request(name: str, pem_request: bytes) -> dict[str, Any]:
    return request_object(name, pem_request, ANY_CLIENT, ["digital signature", "client auth"])


ISSUE_CREDENTIALS = CredentialsIssued()
