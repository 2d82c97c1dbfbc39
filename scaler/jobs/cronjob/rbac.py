"""The RBAC rules that the actions of a cluster's jobs need in that cluster, and no others."""

from __future__ import annotations

from collections import defaultdict
from itertools import product
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.clients.kube import lease, resources
from scaler.install import node_access
from scaler.install.workers import API_CLIENT_SIGNER, bootstrap_binding
from scaler.jobs.actions import Apply, VerifyNodes
from scaler.model.inventory import Cluster
from scaler.model.plans.changes import changes_of
from scaler.model.plans.step import Right
from scaler.network import cni
from scaler.pki.approval import CLIENT_SIGNER, SERVING_SIGNER

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from scaler.jobs.actions import Action
    from scaler.model.clouds import CloudCluster

_SYSTEM = "kube-system"
_RBAC = "rbac.authorization.k8s.io"
_CERTIFICATES = "certificates.k8s.io"


class Grant(NamedTuple):
    """Verbs on resources of one API group, both separated by spaces; without ``namespace``, in the whole cluster."""

    verbs: str
    resources: str
    group: str = ""
    namespace: str = ""
    names: tuple[str, ...] = ()
    # Otherwise a job also runs without it, and reports what it could not do.
    is_required: bool = True


def rules(cluster: Cluster | CloudCluster, actions: Iterable[Action]) -> dict[str, list[dict[str, Any]]]:
    """Return the rules of a Role by its namespace, and those of the ClusterRole under ""."""
    verbs = defaultdict[tuple[str, str, tuple[str, ...], str], set[str]](set)
    for grant in (grant for action in actions for grant in _grants(cluster, action)):
        for resource in grant.resources.split():
            verbs[grant.namespace, grant.group, grant.names, resource].update(grant.verbs.split())
    alike = defaultdict(list)
    for (namespace, group, names, resource), allowed in sorted(verbs.items()):
        alike[namespace, group, names, tuple(sorted(allowed))].append(resource)
    found = defaultdict(list)
    for (namespace, group, names, same), plurals in alike.items():
        named = {"resourceNames": list(names)} if names else {}
        found[namespace].append({"apiGroups": [group], "resources": plurals, **named, "verbs": list(same)})
    return found


def requests(cluster: Cluster | CloudCluster, action: Action) -> dict[str, dict[str, str]]:
    """Return the attributes of an access review for each right that ``action`` requires, by a text like "list pods"."""
    found = {}
    for grant in _grants(cluster, action):
        if not grant.is_required:
            continue
        for verb, path, name in product(grant.verbs.split(), grant.resources.split(), grant.names or [""]):
            resource, _, subresource = path.partition("/")
            kind = f"{path}.{grant.group}" if grant.group else path
            place = f"in {grant.namespace}" if grant.namespace else ""
            text = " ".join(filter(None, (verb, kind, name, place)))
            found[text] = {
                "verb": verb,
                "group": grant.group,
                "resource": resource,
                "subresource": subresource,
                "namespace": grant.namespace,
                "name": name,
            }
    return dict(sorted(found.items()))


def _grants(cluster: Cluster | CloudCluster, action: Action) -> Iterator[Grant]:
    # Every job reads the cluster's status at its end.
    yield Grant("get list", "nodes")
    yield Grant("list", "services endpoints", namespace=_SYSTEM)
    yield Grant("list", "deployments daemonsets", "apps", _SYSTEM)
    yield Grant("get list", "leases", "coordination.k8s.io", _SYSTEM)
    if isinstance(cluster, Cluster):
        yield Grant("list", "certificatesigningrequests", _CERTIFICATES)
        yield from (grant._replace(is_required=False) for grant in _called_services())
    if action.changes or isinstance(action, VerifyNodes):
        yield from _smoke_tests(cluster.settings.verify_pods.namespace or "")
    if isinstance(action, VerifyNodes):
        yield from _full_verification(cluster.settings.verify_pods.namespace or "")
    if action.makes_run and not action.needs_ca_keys:
        yield from _run()
    if isinstance(action, Apply):
        yield from _comparison()
    if not action.changes:
        return
    yield Grant("watch patch delete", "nodes")
    yield Grant("get list", "pods")
    # The pods of DaemonSets on new nodes.
    yield Grant("list", "daemonsets", "apps")
    # The ways on which traffic reaches a node, and the placeholders that keep DaemonSets off it.
    yield Grant("list", "services")
    yield Grant("create delete", "pods")
    yield Grant("list", "events")
    yield from _own_nodes(cluster) if isinstance(cluster, Cluster) else [Grant("get", "configmaps", namespace=_SYSTEM)]
    for right in rights_of(action.do, of_pools=not isinstance(cluster, Cluster)):
        yield from GRANTS[right](cluster)


def rights_of(action: str, *, of_pools: bool) -> set[Right]:
    """Return the further rights that the steps of a job's ``action`` need."""
    rights: set[Right] = set()
    for change in changes_of(of_pools=of_pools).values():
        if action in change.job_actions:
            for step in change.all_steps():
                rights.update(step.rights)
    return rights


def _smoke_tests(namespace: str) -> Iterator[Grant]:
    yield Grant("get list", "namespaces")
    if not namespace:
        yield Grant("create delete", "namespaces")
        yield Grant("update", "namespaces/finalize")
        yield Grant("list", "apiservices", "apiregistration.k8s.io")
    yield Grant("get", "nodes/proxy")
    yield Grant("create get list watch delete", "pods", namespace=namespace)
    yield Grant("create get list delete", "services", namespace=namespace)
    # From Kubernetes 1.35 on, a WebSocket needs both verbs.
    yield Grant("create get", "pods/exec pods/portforward", namespace=namespace)
    yield Grant("get", "pods/log", namespace=namespace)
    yield Grant("list", "events limitranges resourcequotas", namespace=namespace)
    yield Grant("list", "deployments statefulsets", "apps", namespace)
    yield Grant("list", "endpointslices", "discovery.k8s.io", namespace)
    yield Grant("create list delete", "networkpolicies", "networking.k8s.io", namespace)


def _full_verification(namespace: str) -> Iterator[Grant]:
    yield Grant("list", "services")
    yield Grant("list", "daemonsets", "apps")
    yield Grant("list", "storageclasses", "storage.k8s.io")
    yield Grant("create list delete", "configmaps secrets persistentvolumeclaims", namespace=namespace)
    yield Grant("create get patch delete", "deployments statefulsets", "apps", namespace)


def _comparison() -> Iterator[Grant]:
    """Yield the rights to compare the cluster with its inventory; all of them only read."""
    # The journals show an outdated inventory, and unfinished runs.
    yield Grant("get list", "secrets", namespace=_SYSTEM)
    yield Grant("get", "configmaps services", namespace=_SYSTEM)
    yield Grant("get", "deployments", "apps", _SYSTEM)
    yield Grant("get", "endpoints", namespace="default", names=("kubernetes",))
    yield Grant("get", "namespaces", names=(_SYSTEM,))
    yield Grant("list", "pods")


def _run() -> Iterator[Grant]:
    yield Grant("create", "leases", "coordination.k8s.io", lease.NAMESPACE)
    yield Grant("update", "leases", "coordination.k8s.io", lease.NAMESPACE, (lease.NAME,))
    # Journals and bootstrap tokens: their names differ in each run.
    yield Grant("create get list update patch delete", "secrets", namespace=_SYSTEM)


def _called_services() -> Iterator[Grant]:
    """Yield the rights to find the Services and pods that API servers call."""
    yield Grant("list", "apiservices", "apiregistration.k8s.io")
    yield Grant("list", "validatingwebhookconfigurations mutatingwebhookconfigurations", resources.WEBHOOKS.group)
    yield Grant("get", "services endpoints")
    yield Grant("list", "pods")


def _probe_api_servers() -> Iterator[Grant]:
    yield from _called_services()
    yield Grant("create", "subjectaccessreviews", "authorization.k8s.io")
    yield Grant("create", "tokenreviews", "authentication.k8s.io")


def _api_endpoints() -> Iterator[Grant]:
    yield Grant("get update", "endpoints", "", "default", ("kubernetes",), is_required=False)
    yield Grant("get update", "endpointslices", "discovery.k8s.io", "default", ("kubernetes",), is_required=False)


def _drain() -> Iterator[Grant]:
    yield Grant("create", "pods/eviction")
    # A surge removes a label of the pod.
    yield Grant("watch patch delete", "pods")
    yield Grant("list", "events persistentvolumes resourcequotas")
    yield Grant("list", "endpointslices", "discovery.k8s.io")
    yield Grant("list", "networkpolicies", "networking.k8s.io")
    yield Grant("get", "replicationcontrollers")
    yield Grant("get list", "replicasets deployments statefulsets daemonsets", "apps")
    yield Grant("get list", "jobs", "batch")
    yield Grant("list", "poddisruptionbudgets", "policy")
    yield Grant("list", "volumeattachments", "storage.k8s.io")


def _own_nodes(cluster: Cluster) -> Iterator[Grant]:
    yield Grant("get list delete", "certificatesigningrequests", _CERTIFICATES)
    # The labels of hosts on standby.
    yield Grant("create get patch delete", "configmaps", namespace=_SYSTEM)
    if any(host.power for host in cluster.hosts().values()):
        # The volumes of a host that was switched off.
        yield Grant("patch", "nodes/status")
    name = cluster.settings.cni
    if name not in {"routed", "none"}:
        yield Grant("get", "configmaps pods/log")
        yield Grant("get list", "daemonsets", "apps")
        yield Grant("list", "events")
    yield from (Grant("get delete", kind.plural, kind.group) for kind in cni.driver_for(name).node_kinds)
    if name == "calico":
        group = "crd.projectcalico.org"
        yield Grant("list", "bgpconfigurations felixconfigurations globalnetworkpolicies ipamconfigs ippools", group)
        yield Grant("get list delete", "bgppeers blockaffinities ipamblocks ipamhandles", group)
        yield Grant("create patch", "bgppeers", group)


def _removed_nodes(verbs: str) -> Iterator[Grant]:
    """Yield the rights for the objects that keep removed nodes out; a node that joins loses them."""
    for kind in (resources.WEBHOOKS, resources.ADMISSION_POLICIES, resources.ADMISSION_POLICY_BINDINGS):
        yield Grant(f"{verbs} delete", kind.plural, kind.group)
    yield Grant("get", "clusterrolebindings", _RBAC, names=(node_access.KUBELET_API_BINDING,))
    yield from _binding(node_access.RENEWAL_BINDING, node_access.RENEWAL_ROLE)


def _join(cluster: Cluster) -> Iterator[Grant]:
    yield from _removed_nodes("get")
    yield Grant("create", "nodes")
    # The names that a new node must resolve, and the affinity that keeps DNS pods off one that may not.
    yield Grant("list", "ingresses", "networking.k8s.io")
    yield Grant("get list patch", "deployments replicasets", "apps", _SYSTEM)
    yield Grant("list", "daemonsets", "apps")
    yield Grant("create watch", "certificatesigningrequests", _CERTIFICATES)
    yield Grant("update", "certificatesigningrequests/approval", _CERTIFICATES)
    yield Grant("approve", "signers", _CERTIFICATES, names=(CLIENT_SIGNER, SERVING_SIGNER, API_CLIENT_SIGNER))
    binding = bootstrap_binding()
    yield from _binding(binding["metadata"]["name"], binding["roleRef"]["name"])
    # RBAC cannot limit this to names; it allows only the roles that the account may bind.
    yield Grant("create", "clusterrolebindings", _RBAC)
    if cluster.settings.worker_model:
        yield Grant("create", "subjectaccessreviews", "authorization.k8s.io")


def _binding(name: str, role: str) -> Iterator[Grant]:
    yield Grant("get patch", "clusterrolebindings", _RBAC, names=(name,))
    yield Grant("bind", "clusterroles", _RBAC, names=(role,))


# The grants for each right that a step may declare.
GRANTS: dict[Right, Callable[..., Iterable[Grant]]] = {
    Right.DRAIN: lambda _: _drain(),
    Right.JOIN: _join,
    Right.PROBE_API_SERVERS: lambda _: _probe_api_servers(),
    Right.EVICT_DNS: lambda _: [Grant("create", "pods/eviction", namespace=_SYSTEM)],
    Right.DENY_REMOVED_NODES: lambda _: _removed_nodes("get list create patch"),
    Right.READ_API_ENDPOINTS: lambda _: [Grant("get", "endpoints", namespace="default", names=("kubernetes",))],
    Right.WITHDRAW_API_ENDPOINT: lambda _: _api_endpoints(),
}
