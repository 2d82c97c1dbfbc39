"""Keep a removed node from creating its Node and renewing its certificate, and allow both to a node that joins.

This is a deny list of removed nodes, not a general ban: every kubelet tries to create its Node when it starts, and
stops working if it gets any error other than AlreadyExists.
"""

from __future__ import annotations

import json
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from pydantic import ConfigDict, ValidationError

from scaler.clients.kube import KubeError, UnknownResourceError, node_metadata, resources
from scaler.clients.kube.resources import ADMISSION_POLICIES, ADMISSION_POLICY_BINDINGS, WEBHOOKS
from scaler.model import versions
from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Sequence
    from datetime import datetime

    from scaler.clients.kube import JsonObject, Kube

RENEWAL_BINDING = "scaler:node-certificate-renewal"
# Only `scaler init` creates this binding, so it marks a cluster that scaler built. On any other cluster, another
# installer may add a node under the name of a removed node.
KUBELET_API_BINDING = "scaler:kubelet-api"
WEBHOOK = "removed-node.scaler.dev"
# The label of a denial. Its value is the Unix time at which the node's last certificate expires; empty if unknown.
_LABEL = "scaler.dev/removed-node"
# The annotation of the denial of a permanently lost node, whose host still has its certificate.
_LOST_HOST = "scaler.dev/lost-host"
# A denial is a webhook, or an admission policy with its binding. The resources are listed in the order of deletion.
_DENIAL_RESOURCES = ((WEBHOOKS,), (ADMISSION_POLICY_BINDINGS, ADMISSION_POLICIES))
_PRUNED_AT_ONCE = 20
_RBAC = "rbac.authorization.k8s.io"
RENEWAL_ROLE = "system:certificates.k8s.io:certificatesigningrequests:selfnodeclient"
_USER = "system:node:"
# The first Kubernetes versions that have admission policies, and that pass a client certificate's fingerprint to them.
_POLICIES, _FINGERPRINTS = (1, 30), (1, 32)
_MACHINE = "object.?status.?nodeInfo.?machineID.orValue('')"
_CREDENTIAL = "request.userInfo.?extra[?'authentication.kubernetes.io/credential-id'].orValue([])"


class LostHost(Value):
    """Where a permanently lost node was; ``system_uuid`` is empty if its Node did not have one."""

    model_config = ConfigDict(extra="ignore")

    address: str = ""
    system_uuid: str = ""


class RemovedNode(NamedTuple):
    """A removed node; ``until`` is the expiry of its certificates, or None if unknown.

    If the node cannot be denied by name, it is denied by the ``fingerprints`` of its certificates, or else by its
    ``machine`` ID.
    """

    name: str
    until: datetime | None = None
    fingerprints: Sequence[str] = ()
    machine: str = ""
    lost_host: LostHost | None = None


class Means(NamedTuple):
    """The ways in which a cluster can deny a removed node.

    ``names``: by node name, which is safe only if no other installer adds nodes. ``policies``: with admission policies.
    ``fingerprints``: by the fingerprint of a client certificate.
    """

    names: bool
    policies: bool
    fingerprints: bool


def read_means(kube: Kube) -> Means:
    """Return the ways in which the cluster can deny a removed node."""
    version = versions.minor(kube.version())
    own = kube.find(resources.CLUSTER_ROLE_BINDINGS, KUBELET_API_BINDING) is not None
    return Means(names=own, policies=version >= _POLICIES, fingerprints=version >= _FINGERPRINTS)


def role_binding(name: str, role: str, kind: str, *subjects: str) -> JsonObject:
    """Return a ClusterRoleBinding of ``role`` to ``subjects``, whose ``kind`` is User or Group."""
    return {
        "apiVersion": f"{_RBAC}/v1",
        "kind": "ClusterRoleBinding",
        "metadata": {"name": name},
        "roleRef": {"apiGroup": _RBAC, "kind": "ClusterRole", "name": role},
        "subjects": [{"apiGroup": _RBAC, "kind": kind, "name": subject} for subject in subjects],
    }


def allow_renewal(kube: Kube, nodes: Collection[str], *, create: bool) -> None:
    """Let the kubelets of ``nodes`` renew their client certificates; with ``create``, create a missing binding."""
    binding = kube.find(resources.CLUSTER_ROLE_BINDINGS, RENEWAL_BINDING)
    if binding is None and create:
        kube.apply([role_binding(RENEWAL_BINDING, RENEWAL_ROLE, "Group", "system:nodes")])
    elif binding and (listed := _listed_nodes(binding)) is not None and not listed >= set(nodes):
        _set_renewal_subjects(kube, {*listed, *nodes})


def admit(kube: Kube, nodes: Collection[str]) -> bool:
    """Undo ``deny`` for ``nodes``, which takes effect within seconds; return whether any of them was denied."""
    names, denied = [_object_name(node) for node in nodes], False
    for kinds in _DENIAL_RESOURCES if names else ():
        with suppress(UnknownResourceError):
            denials = [each["metadata"]["name"] for each in kube.get(kinds[-1], names)]
            denied = denied or bool(denials)
            for kind in kinds:
                kube.delete(kind, denials)
    allow_renewal(kube, nodes, create=False)
    return denied


def deny(kube: Kube, means: Means, nodes: Sequence[RemovedNode], *, members: Iterable[str]) -> None:
    """Block the removed ``nodes`` in the strongest way that the cluster supports.

    If certificate renewal must be limited to a list of nodes, ``members`` and the remaining Nodes keep that right.
    """
    denies_every_certificate = means.names and means.policies
    may_renew = not denies_every_certificate and not all(node.fingerprints for node in nodes)
    if may_renew and (binding := kube.find(resources.CLUSTER_ROLE_BINDINGS, RENEWAL_BINDING)):
        # RBAC cannot exclude a user from a group, so the binding lists every remaining node.
        listed = _listed_nodes(binding)
        allowed = {node.name for node in node_metadata(kube)} if listed is None else listed
        _set_renewal_subjects(kube, {*allowed, *members} - {node.name for node in nodes})
    for node in nodes:
        kube.apply(denial(means, node))


def denial(means: Means, node: RemovedNode) -> list[JsonObject]:
    """Return the objects that block ``node``; none if the cluster has no way to recognise it."""
    if means.names:
        return _policy(node, "true") if means.policies else [_webhook(node)]
    if node.fingerprints:
        credentials = json.dumps([f"X509SHA256={each}" for each in node.fingerprints])
        return _policy(node, f"{_CREDENTIAL}.exists(id, id in {credentials})")
    if means.policies and node.machine:
        return _policy(node, f"{_MACHINE} == {json.dumps(node.machine)}")
    return []


def read_lost_hosts(kube: Kube, nodes: Collection[str], now: datetime) -> dict[str, tuple[LostHost, str]]:
    """Return those of ``nodes`` that were lost with a certificate that may be valid, with their denials."""
    node_by_name = {_object_name(node): node for node in nodes}
    lost = {}
    for kinds in _DENIAL_RESOURCES if nodes else ():
        plurals = ",".join(kind.plural for kind in kinds)
        with suppress(UnknownResourceError):
            for metadata in (each["metadata"] for each in kube.get(kinds[-1], list(node_by_name))):
                recorded = metadata.get("annotations", {}).get(_LOST_HOST)
                if recorded and not _has_expired(metadata, now):
                    lost[node_by_name[metadata["name"]]] = _parse(recorded), f"{plurals} {metadata['name']}"
    return lost


def _parse(recorded: str) -> LostHost:
    try:
        return LostHost.model_validate_json(recorded)
    except ValidationError:
        return LostHost()


def _has_expired(denial_metadata: JsonObject, now: datetime) -> bool:
    end = denial_metadata.get("labels", {}).get(_LABEL, "")
    return bool(end.isdecimal()) and int(end) < now.timestamp()


def prune(kube: Kube, now: datetime) -> None:
    """Delete the denials of nodes whose certificates have expired, a limited number in each call."""
    for kinds in _DENIAL_RESOURCES:
        with suppress(KubeError):
            denials = (each["metadata"] for each in kube.get(kinds[-1], labels=_LABEL, metadata_only=True))
            expired = [each["name"] for each in denials if _has_expired(each, now)]
            for kind in kinds:
                kube.delete(kind, expired[:_PRUNED_AT_ONCE])


def _listed_nodes(binding: JsonObject) -> set[str] | None:
    """Return the nodes that the renewal's ``binding`` names; None if it is for a group."""
    subjects = binding.get("subjects") or ()
    by_group = any(each["kind"] == "Group" for each in subjects)
    return None if by_group else {each["name"].removeprefix(_USER) for each in subjects}


def _set_renewal_subjects(kube: Kube, nodes: Iterable[str]) -> None:
    kube.apply([role_binding(RENEWAL_BINDING, RENEWAL_ROLE, "User", *(_USER + node for node in sorted(nodes)))])


def _object_name(node: str) -> str:
    return f"scaler-removed-{node}"


def _object(resource: resources.Resource, node: RemovedNode, **fields: object) -> JsonObject:
    until = str(int(node.until.timestamp())) if node.until else ""
    metadata = {"name": _object_name(node.name), "labels": {_LABEL: until}}
    if node.lost_host:
        metadata["annotations"] = {_LOST_HOST: node.lost_host.model_dump_json()}
    return {"apiVersion": resource.api_version, "kind": resource.kind, "metadata": metadata, **fields}


def _create_rule(resource: resources.Resource) -> JsonObject:
    return {
        "operations": ["CREATE"],
        "apiGroups": [resource.group],
        "apiVersions": ["*"],
        "resources": [resource.plural],
    }


def _policy(node: RemovedNode, condition: str) -> list[JsonObject]:
    """Return a policy and its binding that forbid ``node`` to create Nodes and CSRs if the CEL ``condition`` holds."""
    name, user = _object_name(node.name), json.dumps(_USER + node.name)
    message = f"the node {node.name} was removed from the cluster; add it again with scaler, or delete this policy"
    spec = {
        "failurePolicy": "Ignore",
        "matchConstraints": {"resourceRules": [_create_rule(resources.NODES), _create_rule(resources.CSRS)]},
        "matchConditions": [{"name": "node", "expression": f"request.userInfo.username == {user}"}],
        "validations": [{"expression": f"!({condition})", "message": message, "reason": "Forbidden"}],
    }
    return [
        _object(ADMISSION_POLICIES, node, spec=spec),
        _object(ADMISSION_POLICY_BINDINGS, node, spec={"policyName": name, "validationActions": ["Deny"]}),
    ]


def _webhook(node: RemovedNode) -> JsonObject:
    """Return a webhook that rejects the creation of the Node ``node``: it calls a Service that does not exist."""
    webhook = {
        "name": WEBHOOK,
        "rules": [_create_rule(resources.NODES)],
        "objectSelector": {"matchLabels": {"kubernetes.io/hostname": node.name}},
        "clientConfig": {"service": {"namespace": "kube-system", "name": "scaler-has-removed-this-node"}},
        "failurePolicy": "Fail",
        "timeoutSeconds": 1,
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    return _object(WEBHOOKS, node, webhooks=[webhook])
