"""The resources of the Kubernetes API that scaler uses."""

from __future__ import annotations

from typing import NamedTuple
from urllib.parse import quote


class Resource(NamedTuple):
    """A resource of an API group. Without a ``version``, the client discovers the other fields from the server."""

    group: str
    plural: str
    version: str = ""
    kind: str = ""
    namespaced: bool = False

    def __str__(self) -> str:
        """Return the name that RBAC rules and CRDs use, such as ``deployments.apps``."""
        return f"{self.plural}.{self.group}".removesuffix(".")

    @property
    def api_version(self) -> str:
        """The ``apiVersion`` of its objects."""
        return f"{self.group}/{self.version}".removeprefix("/")

    def path(self, namespace: str = "", name: str = "", subresource: str = "") -> str:
        """Return the path of an object; without ``name``, of the objects in ``namespace`` or in all namespaces."""
        scope = f"namespaces/{quote(namespace, safe='')}" if namespace and self.namespaced else ""
        parts = ("apis" if self.group else "api", self.api_version, scope, self.plural, quote(name, safe=":"))
        return "/" + "/".join(filter(None, (*parts, subresource)))


NODES = Resource("", "nodes", "v1", "Node")
NAMESPACES = Resource("", "namespaces", "v1", "Namespace")
PERSISTENT_VOLUMES = Resource("", "persistentvolumes", "v1", "PersistentVolume")
PODS = Resource("", "pods", "v1", "Pod", namespaced=True)
SERVICES = Resource("", "services", "v1", "Service", namespaced=True)
ENDPOINTS = Resource("", "endpoints", "v1", "Endpoints", namespaced=True)
CONFIG_MAPS = Resource("", "configmaps", "v1", "ConfigMap", namespaced=True)
SECRETS = Resource("", "secrets", "v1", "Secret", namespaced=True)
EVENTS = Resource("", "events", "v1", "Event", namespaced=True)
SERVICE_ACCOUNTS = Resource("", "serviceaccounts", "v1", "ServiceAccount", namespaced=True)
LIMIT_RANGES = Resource("", "limitranges", "v1", "LimitRange", namespaced=True)
RESOURCE_QUOTAS = Resource("", "resourcequotas", "v1", "ResourceQuota", namespaced=True)
PERSISTENT_VOLUME_CLAIMS = Resource("", "persistentvolumeclaims", "v1", "PersistentVolumeClaim", namespaced=True)
DEPLOYMENTS = Resource("apps", "deployments", "v1", "Deployment", namespaced=True)
DAEMON_SETS = Resource("apps", "daemonsets", "v1", "DaemonSet", namespaced=True)
STATEFUL_SETS = Resource("apps", "statefulsets", "v1", "StatefulSet", namespaced=True)
REPLICA_SETS = Resource("apps", "replicasets", "v1", "ReplicaSet", namespaced=True)
JOBS = Resource("batch", "jobs", "v1", "Job", namespaced=True)
LEASES = Resource("coordination.k8s.io", "leases", "v1", "Lease", namespaced=True)
NETWORK_POLICIES = Resource("networking.k8s.io", "networkpolicies", "v1", "NetworkPolicy", namespaced=True)
INGRESSES = Resource("networking.k8s.io", "ingresses", "v1", "Ingress", namespaced=True)
CRDS = Resource("apiextensions.k8s.io", "customresourcedefinitions", "v1", "CustomResourceDefinition")
CSRS = Resource("certificates.k8s.io", "certificatesigningrequests", "v1", "CertificateSigningRequest")
STORAGE_CLASSES = Resource("storage.k8s.io", "storageclasses", "v1", "StorageClass")
VOLUME_ATTACHMENTS = Resource("storage.k8s.io", "volumeattachments", "v1", "VolumeAttachment")
API_SERVICES = Resource("apiregistration.k8s.io", "apiservices", "v1", "APIService")
CLUSTER_ROLES = Resource("rbac.authorization.k8s.io", "clusterroles", "v1", "ClusterRole")
CLUSTER_ROLE_BINDINGS = Resource("rbac.authorization.k8s.io", "clusterrolebindings", "v1", "ClusterRoleBinding")
_ADMISSION = "admissionregistration.k8s.io"
WEBHOOKS = Resource(_ADMISSION, "validatingwebhookconfigurations", "v1", "ValidatingWebhookConfiguration")
MUTATING_WEBHOOKS = Resource(_ADMISSION, "mutatingwebhookconfigurations", "v1", "MutatingWebhookConfiguration")
# From Kubernetes 1.30 on.
ADMISSION_POLICIES = Resource(_ADMISSION, "validatingadmissionpolicies", "v1", "ValidatingAdmissionPolicy")
ADMISSION_POLICY_BINDINGS = Resource(
    _ADMISSION, "validatingadmissionpolicybindings", "v1", "ValidatingAdmissionPolicyBinding"
)
TOKEN_REVIEWS = Resource("authentication.k8s.io", "tokenreviews", "v1", "TokenReview")
ACCESS_REVIEWS = Resource("authorization.k8s.io", "subjectaccessreviews", "v1", "SubjectAccessReview")
OWN_ACCESS_REVIEWS = Resource("authorization.k8s.io", "selfsubjectaccessreviews", "v1", "SelfSubjectAccessReview")
# The versions of these depend on the version of Kubernetes.
DISRUPTION_BUDGETS = Resource("policy", "poddisruptionbudgets")
CRON_JOBS = Resource("batch", "cronjobs")
ENDPOINT_SLICES = Resource("discovery.k8s.io", "endpointslices")
SERVICE_CIDRS = Resource("networking.k8s.io", "servicecidrs")

# The resources that need no discovery.
# Includes the resources above that no code names, such as REPLICA_SETS: the client finds them by kind.
STABLE = tuple(each for each in tuple(globals().values()) if isinstance(each, Resource) and each.version)
