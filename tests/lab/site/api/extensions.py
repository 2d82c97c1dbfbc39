"""What the site adds to the API: webhooks and an aggregated API, whose pods survive drains and reboots."""

from __future__ import annotations

import base64
from typing import TYPE_CHECKING

from tests.lab.site import applications
from tests.lab.site.api import names
from tests.lab.site.api.clients import COUNTER, POD_LABEL

if TYPE_CHECKING:
    from pathlib import Path

    from tests.lab.site.applications import Json

APP = "backend"
REPLICAS = 2
ADMISSION = "admissionregistration.k8s.io/v1"


def backends(directory: Path) -> list[Json]:
    """Return the pods that serve all extensions, with a Service for each. They run the Python of their host."""
    container = {
        "command": ["/usr/bin/python3", "-I", "/site/server.py", "/site", str(names.TLS_PORT)],
        "env": [{"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}],
        "readinessProbe": {"tcpSocket": {"port": names.TLS_PORT}, "periodSeconds": 2, "timeoutSeconds": 10},
        "lifecycle": applications.pre_stop(f"sleep {applications.PRE_STOP_SECONDS}"),
    }
    pod = applications.pod(container, applications.HOST_PROGRAMS, read_only=True)
    pod["volumes"].append({"name": "site", "secret": {"secretName": APP}})
    pod["containers"][0]["volumeMounts"].append({"name": "site", "mountPath": "/site"})
    texts = {name: (directory / name).read_text() for name in ("server.py", "server.pem", "documents.json")}
    ports = [{"port": 443, "targetPort": names.TLS_PORT}]
    return [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": names.NAMESPACE}},
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": APP}, "stringData": texts},
        *applications.replicated("Deployment", APP, pod),
        *(applications.manifest("v1", "Service", name, selector={"app": APP}, ports=ports) for name in names.SERVICES),
    ]


def registrations(directory: Path) -> list[Json]:
    """Return the objects that make API servers call the backends, and one webhook outside the cluster."""
    ca = base64.b64encode((directory / "ca.pem").read_bytes()).decode()
    validator, mutator, greetings = ({"namespace": names.NAMESPACE, "name": name} for name in names.SERVICES)
    closed = webhook("closed", {"service": validator, "caBundle": ca}, ["configmaps", "pods", "nodes"])
    # Otherwise its denial would hide that the clients' pod missed its mutation.
    closed["objectSelector"] = {"matchExpressions": [{"key": POD_LABEL, "operator": "DoesNotExist"}]}
    url = f"https://{names.POLICY_NAME}:{names.TLS_PORT}/"
    outside = webhook("outside", {"url": url, "caBundle": ca}, ["configmaps"])
    is_counter = f"object.metadata.?name.orValue('').startsWith('{COUNTER}')"
    outside["matchConditions"] = [{"name": "counter", "expression": is_counter}]
    mutating = webhook("open", {"service": mutator | {"path": "/mutate"}, "caBundle": ca}, ["pods"])
    mutating["failurePolicy"] = "Ignore"
    mutating["rules"][0]["operations"] = ["CREATE"]
    common = {"apiVersion": ADMISSION, "metadata": {"name": "site"}}
    api = {"group": names.GROUP, "version": "v1", "groupPriorityMinimum": 100, "versionPriority": 100}
    api |= {"service": greetings, "caBundle": ca}
    return [
        {**common, "kind": "ValidatingWebhookConfiguration", "webhooks": [closed, outside]},
        {**common, "kind": "MutatingWebhookConfiguration", "webhooks": [mutating]},
        applications.manifest("apiregistration.k8s.io/v1", "APIService", f"v1.{names.GROUP}") | {"spec": api},
    ]


def webhook(name: str, client: Json, resources: list[str]) -> Json:
    """Return a webhook that fails closed, for all namespaces but that of the backends."""
    others = {"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": [names.NAMESPACE]}
    return {
        "name": f"{name}.{names.GROUP}",
        "clientConfig": client,
        "rules": [
            {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"], "resources": resources}
        ],
        "namespaceSelector": {"matchExpressions": [others]},
        "failurePolicy": "Fail",
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
