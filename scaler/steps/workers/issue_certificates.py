"""Issue the certificates of workers that are built from a model. This takes no bootstrap token and no CA key."""

from __future__ import annotations

import base64
import re
import secrets
from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.gateways.kube import kubeconfig
from scaler.gateways.local.files import write_atomically
from scaler.gateways.ssh import on_each
from scaler.install.reference.bundle import current_certificate
from scaler.pki.approval import CLIENT_SIGNER, SERVING_SIGNER
from scaler.pki.certificates import Pair, Subject, new_key, pem, request
from scaler.steps.base import Irreversible
from scaler.steps.cluster.objects import renewal_binding
from scaler.steps.workers.install_model import model_of, values_of
from scaler.steps.workers.issue_credentials import ANY_CLIENT, request_object, signed

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.model.worker_model import NodeValues, WorkerModel
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext


_ADDRESS = re.compile(r"[\d.]+$|.*:")


class CertificatesIssued(Irreversible):
    """Ensure that the private directory of each host has its certificates and kubeconfigs."""

    title = "Issue certificates"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        found = model_of(plan)
        others = {
            "the kubelet's serving certificate": found.model.kubelet.serving,
            "kube-proxy's certificate": found.model.kube_proxy,
        }
        return [
            "have the cluster sign the kubelet's client certificate, which the kubelet renews",
            f"allow that with the ClusterRoleBinding {renewal_binding()['metadata']['name']}, which stays",
            *(
                f"have it sign {what}: expires on {found.expires}, and is not renewed"
                for what, has in others.items()
                if has
            ),
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Request all certificates in one call, and write each host's credentials."""
        model = model_of(context.plan).model
        read = on_each(hosts, lambda host: values_of(context, host))
        nodes = [each for each in read.values() if not isinstance(each, ScalerError)]
        objects, keys = [], {}
        for values in nodes:
            for signer, subject in _subjects(model, values):
                name, key = f"scaler-{context.run}-{secrets.token_hex(6)}", new_key()
                # Signers for kubelets before 1.27 insist on key encipherment.
                usages = [
                    "digital signature",
                    "key encipherment",
                    "server auth" if signer == SERVING_SIGNER else "client auth",
                ]
                objects.append(request_object(name, request(key, subject), signer, usages))
                keys[name] = values, signer, pem(key)
        if objects:
            context.kube.create([renewal_binding(), *objects], apply=True)
            ca = kubeconfig.read(context.cluster.settings.admin_kubeconfig).ca_data
            for name, certificate in signed(context, keys, "the nodes' certificates").items():
                values, signer, private = keys[name]
                for file, content in _files(model, values, signer, Pair(base64.b64decode(certificate), private), ca):
                    write_atomically(context.secrets(values.node_name) / file, content, mode=0o600)
        return {name: each.message for name, each in read.items() if isinstance(each, ScalerError)}


def _subjects(model: WorkerModel, values: NodeValues) -> Iterator[tuple[str, Subject]]:
    """Yield signer and subject of each certificate of a node."""
    node = Subject(values.fill(model.kubelet.user), model.kubelet.group)
    yield CLIENT_SIGNER, node
    if model.kubelet.serving:
        names = dict.fromkeys(map(values.fill, model.kubelet.serving.names))
        addresses = tuple(filter(_ADDRESS.match, names))
        yield SERVING_SIGNER, node._replace(dns=tuple(n for n in names if n not in addresses), addresses=addresses)
    if model.kube_proxy:
        yield ANY_CLIENT, Subject(values.fill(model.kube_proxy.user), model.kube_proxy.group)


def _files(model: WorkerModel, values: NodeValues, signer: str, pair: Pair, ca: str) -> Iterator[tuple[str, bytes]]:
    if signer == CLIENT_SIGNER:
        current = dict.fromkeys(("client-certificate", "client-key"), values.fill(current_certificate(model)))
        yield "ca.crt", base64.b64decode(ca)
        yield "kubelet.pem", pair.certificate + pair.key
        yield "kubelet.kubeconfig", kubeconfig.written(values.fill(model.kubelet.server), ca, current)
    elif signer == SERVING_SIGNER:
        yield from zip(("serving.crt", "serving.key"), pair, strict=True)
    elif model.kube_proxy:
        yield (
            "kube-proxy.kubeconfig",
            kubeconfig.written(values.fill(model.kube_proxy.server), ca, kubeconfig.embedded(*pair)),
        )


ISSUE_CERTIFICATES = CertificatesIssued()
