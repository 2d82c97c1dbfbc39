"""Manage a test namespace: create objects in it, explain a refusal, and delete everything."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING

from scaler import assets
from scaler.clients.clock import wait_while
from scaler.clients.kube import (
    AlreadyExistsError,
    ForbiddenError,
    KubeError,
    TooManyRequestsError,
    WebhookError,
    resources,
)
from scaler.clients.kube.errors import EtcdFullError, UnauthorizedError
from scaler.errors import ScalerError
from scaler.model.findings import Finding
from scaler.model.verify_pods import RUN_LABEL, VerifyPods
from scaler.model.versions import reached
from scaler.smoke_tests.manifests import APP, name_prefix
from scaler.smoke_tests.objects import verification_namespace

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from scaler.clients.clock import Clock
    from scaler.clients.kube import JsonObject, Kube
    from scaler.model.verify_pods import VerifyPods

# In a busy cluster, the controller manager may take this long to create the service account.
ACCOUNT_SECONDS = 45.0
REFUSED_SECONDS = 5.0
DELETE_SECONDS = 30.0
# An earlier API server drops unknown fields instead of refusing them.
_STRICT_SINCE = "1.25"
HOLDER_ANNOTATION = "scaler/verified-by"
_ENFORCE = "pod-security.kubernetes.io/enforce"
PODS, _NAMESPACE = "test pods", "test namespace"
# Errors from a new namespace whose service account or quota status does not exist yet. Only the message identifies
# them: the response has no specific reason or cause.
_NEW_NAMESPACE_ERRORS = ("error looking up service account", "status unknown for quota")
_NO_DRY_RUN = "does not support dry run"
# The kinds of objects, besides pods, that a smoke test creates, and the kinds that a full verification adds.
_SMOKE_TEST_KINDS = (resources.SERVICES, resources.NETWORK_POLICIES)
_FURTHER_KINDS = (
    resources.DEPLOYMENTS,
    resources.STATEFUL_SETS,
    resources.CONFIG_MAPS,
    resources.SECRETS,
    resources.PERSISTENT_VOLUME_CLAIMS,
)
# The verify_pods settings to suggest, by words in a refusal. Policies word their refusals freely, so a match only
# selects the hint.
_SETTINGS_BY_PATTERN = {
    r"label": "labels",
    r"annotation": "annotations",
    r"tolerat": "tolerations",
    r"quota|limit|resources|cpu|memory": "container.resources",
    r"runas|fsgroup|seccomp|selinux|apparmor|\b[ug]id\b": "spec.securityContext, container.securityContext",
    r"priority": "spec.priorityClassName",
    r"service ?account": "spec.serviceAccountName",
    r"pull ?secret": "spec.imagePullSecrets",
    r"pull ?policy": "container.imagePullPolicy",
    r"runtime ?class": "spec.runtimeClassName",
}
_MOST_CHARACTERS = 800


class RefusedError(ScalerError):
    """The cluster refuses test objects.

    ``error`` is the API server's response, or None if scaler itself has found that a quota is too small.
    """

    def __init__(self, what: str, why: str, error: KubeError | None = None) -> None:
        super().__init__(f"the {what} cannot be created: {why}", hint=_advice(what, why, error))
        self.what, self.why, self.error = what, why, error
        self.webhook_is_down = isinstance(error, WebhookError)


class NotAllowedError(RefusedError):
    """The kubeconfig may not create namespaces."""


def blocks_joins(error: ScalerError) -> bool:
    """Return whether the cause of ``error`` would also stop a join that skips the smoke tests."""
    return isinstance(error.error if isinstance(error, RefusedError) else error, EtcdFullError | UnauthorizedError)


def refused_pods(errors: Sequence[KubeError], separator: str = "; ") -> RefusedError:
    """Return the error for test objects that the API server has refused with ``errors``."""
    why = separator.join(dict.fromkeys(map(_one_line, errors)))
    return RefusedError(PODS, why, next((e for e in errors if e.hint), errors[0]))


class ScratchNamespace:
    """The namespace for the test objects of one verification.

    The namespace is temporary unless verify_pods.namespace names one. A named namespace is created if it is missing,
    but never modified or deleted.
    """

    def __init__(self, kube: Kube, clock: Clock, run: str, site: VerifyPods) -> None:
        self.kube = kube
        self.clock = clock
        self.run = run
        self.site = site
        self.temporary = site.namespace is None
        self.namespace = site.namespace or verification_namespace(run)
        self.prefix = name_prefix(run, site)

    def exists(self) -> bool:
        """Return whether verify_pods.namespace is set and exists; assume that it exists if it cannot be read."""
        try:
            return not self.temporary and self.kube.find(resources.NAMESPACES, self.namespace) is not None
        except KubeError:
            return True

    def wait_until_deleted(self) -> None:
        """Wait while a temporary namespace of this name is Terminating: it admits no objects then."""

        def terminating() -> bool:
            found = self.kube.find(resources.NAMESPACES, self.namespace)
            return found is not None and "deletionTimestamp" in found["metadata"]

        with suppress(KubeError):
            wait_while(self.clock, lambda: self.temporary and terminating(), timeout=4 * DELETE_SECONDS, every=0.5)

    def open(self, holder: str = "", *, privileged: bool = False, dry_run: bool = False) -> None:
        """Create the namespace unless it exists; raises RefusedError.

        ``holder`` identifies the verifying process in an annotation. With ``privileged``, a temporary namespace gets
        the Pod Security level privileged, if the cluster admits that label.
        """
        if self.exists():
            return
        levels = [{_ENFORCE: "privileged"}] if privileged and self.temporary else []
        errors = []
        for level in (*levels, {}, {_ENFORCE: "restricted"}):
            labels = {**level, **self.site.namespace_labels, **(APP if self.temporary else {})}
            annotations = self.site.namespace_annotations | ({HOLDER_ANNOTATION: holder} if holder else {})
            metadata = {"name": self.namespace, "labels": labels, "annotations": annotations}
            error = self._submit([{"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}], dry_run=dry_run)
            if error is None:
                return
            errors.append(error)
        error = errors[len(levels)]
        kind = NotAllowedError if isinstance(error, ForbiddenError) else RefusedError
        raise kind(_NAMESPACE, _one_line(error), error)

    def dry_run(self, objects: Sequence[JsonObject]) -> KubeError | None:
        """Dry-run ``objects`` and the pods of their templates; return the API server's first refusal, or None."""
        templates = [each for each in objects if "template" in each.get("spec", {})]
        pods = [{"apiVersion": "v1", "kind": "Pod", **_named_pod_template(each)} for each in templates]
        return self._retry_while_new(lambda: self._submit([*objects, *pods], dry_run=True))

    def create(self, objects: Sequence[JsonObject]) -> None:
        """Create the objects that do not exist; raises RefusedError if that still fails after some seconds."""
        create = partial(self._retry_while_new, partial(self._create_missing, objects))
        if error := wait_while(self.clock, create, timeout=REFUSED_SECONDS, every=0.5):
            raise refused_pods([error])

    def create_optional(self, objects: Sequence[JsonObject]) -> str:
        """Create optional objects; return the reason if the cluster refuses them, else an empty string."""
        error = self._retry_while_new(partial(self._create_missing, objects))
        return _one_line(error) if error else ""

    def _create_missing(self, objects: Sequence[JsonObject]) -> KubeError | None:
        # A peer keeps its pods for the next batch, and a quota would count them twice if they were sent again.
        kinds = tuple({self.kube.resource_of(each["apiVersion"], each["kind"]) for each in objects})
        try:
            found = self.kube.get(kinds, namespace=self.namespace, labels=f"{RUN_LABEL}={self.run}", metadata_only=True)
        except KubeError as e:
            return e
        existing = {(each["kind"], each["metadata"]["name"]) for each in found}
        return self._submit([each for each in objects if (each["kind"], each["metadata"]["name"]) not in existing])

    def _submit(self, objects: Sequence[JsonObject], *, dry_run: bool = False) -> KubeError | None:
        """Create objects; return the first refusal, or None. An object that already exists counts as admitted."""
        patched = bool(self.site.spec or self.site.container)
        for each in objects:
            try:
                # Validate strictly if verify_pods patches the pods: a patch may have unknown fields.
                (stored,) = self.kube.create([each], dry_run=dry_run, strict=patched)
                if patched and dry_run and each["kind"] == "Pod":
                    self._refuse_dropped_fields(stored["spec"])
            except AlreadyExistsError:
                continue
            except KubeError as e:
                # Ignore that a webhook with side effects rejects every dry run. Only the message identifies this error.
                if not (e.status == HTTPStatus.BAD_REQUEST and _NO_DRY_RUN in e.detail):
                    return e
        return None

    def _refuse_dropped_fields(self, spec: JsonObject) -> None:
        """Raise KubeError if an old API server has silently dropped a field of verify_pods from the pod's ``spec``."""
        dropped = [*_missing_keys(self.site.spec, spec), *_missing_keys(self.site.container, spec["containers"][0])]
        if dropped and not reached(self.kube.version(), _STRICT_SINCE):
            raise KubeError(f'unknown field "{dropped[0]}" in verify_pods')

    def _retry_while_new(self, request: Callable[[], KubeError | None]) -> KubeError | None:
        """Retry ``request`` while a new namespace lacks its service account or quota status; return the last result."""
        errors = []

        def too_early() -> bool:
            errors.append(error := request())
            return isinstance(error, ForbiddenError) and any(sign in error.detail for sign in _NEW_NAMESPACE_ERRORS)

        wait_while(self.clock, too_early, timeout=ACCOUNT_SECONDS, every=0.1)
        return errors[-1]

    def why(self, pod: JsonObject) -> str:
        """Return why a pod is not Ready: its failure, else its last warning, else its last event, else its phase."""
        if (status := pod.get("status", {})).get("phase") == "Failed" and status.get("reason"):
            return " ".join(f"{status['reason']}: {status.get('message', '')}".split())
        events, about = [], f"involvedObject.name={pod['metadata']['name']}"
        with suppress(ScalerError):
            events = self.kube.get(resources.EVENTS, namespace=self.namespace, fields=about)
        events.sort(key=lambda each: (each.get("type") == "Warning", each.get("lastTimestamp") or ""))
        if not events:
            return f"phase {pod.get('status', {}).get('phase')}"
        return " ".join(f"{events[-1].get('reason')}: {events[-1].get('message')}".split())

    def clean_up(self, *, full: bool = False) -> Finding | None:
        """Delete a temporary namespace, if it exists; return a finding if it stays Terminating.

        In the namespace that verify_pods names, delete only this run's objects. ``full`` includes the kinds of objects
        that only a full verification creates.
        """
        # Pods are deleted without a grace period, since a pod on a node that is down would stay forever.
        if not self.temporary:
            delete = partial(self.kube.delete_all, namespace=self.namespace, labels=f"{RUN_LABEL}={self.run}")
            delete((*_FURTHER_KINDS, *_SMOKE_TEST_KINDS) if full else _SMOKE_TEST_KINDS)
            delete(resources.PODS, grace_seconds=0)
            return None
        # Delete the namespace before the pods. Otherwise a controller would create new pods, which block the next
        # drain.
        try:
            self.kube.delete(resources.NAMESPACES, [self.namespace])
        finally:
            self.kube.delete_all(resources.PODS, namespace=self.namespace, grace_seconds=0)
        wait = partial(wait_while, self.clock, timeout=DELETE_SECONDS, every=0.5)
        unavailable = self._unavailable_apis()
        if unavailable and wait(self._finalize):
            return Finding.action(
                "api-service-unavailable",
                f"namespace {self.namespace} stays Terminating, like any deleted namespace, while APIService "
                f"{unavailable} is not available",
                fix=f"repair its server, or if that was removed: scaler kubectl -- delete apiservice {unavailable}",
            )
        if finalizers := wait(self._finalizers):
            return Finding.action(
                "namespace-terminating",
                f"namespace {self.namespace} stays Terminating: it has the finalizer {finalizers}",
                fix="repair the controller of that finalizer",
            )
        return None

    def _finalizers(self) -> str:
        """Return the finalizers that other programs have put on the namespace."""
        found = self.kube.find(resources.NAMESPACES, self.namespace)
        return ", ".join(found["metadata"].get("finalizers", ())) if found else ""

    def _finalize(self) -> str:
        """Remove the namespace's spec.finalizers once it is empty; return its name while it exists.

        An unavailable APIService keeps Kubernetes from doing so. The removal is safe, since scaler has created no
        object of such an API in the namespace.
        """
        found = self.kube.find(resources.NAMESPACES, self.namespace)
        if found is None:
            return ""
        states = {c["type"]: c["status"] for c in found.get("status", {}).get("conditions", ())}
        if states.get("NamespaceContentRemaining") == states.get("NamespaceDeletionContentFailure") == "False":
            with suppress(KubeError):
                self.kube.replace({**found, "spec": {}}, subresource="finalize")
        return self.namespace

    def _unavailable_apis(self) -> str:
        """Return the APIServices that are not available: the objects of a namespace cannot be listed without them."""
        with suppress(KubeError):
            return " ".join(
                each["metadata"]["name"] for each in self.kube.get(resources.API_SERVICES) if not _is_available(each)
            )
        return ""


def _one_line(error: KubeError) -> str:
    return textwrap.shorten(error.detail, _MOST_CHARACTERS, placeholder=" …")


def _advice(what: str, why: str, error: KubeError | None) -> str:
    """Return the hint for a refusal; for a refusal by a policy, the hint names the verify_pods settings to change."""
    if isinstance(error, TooManyRequestsError):
        return "the API server is overloaded: run the same command again later"
    if isinstance(error, WebhookError):
        advice = f"{error.hint}, or set verify_pods.namespace to an existing namespace that the webhook leaves out"
    elif error and error.hint:
        return error.hint
    else:
        # Without an error, scaler itself has found that a quota is too small.
        full = error is None or "exceeded quota" in why
        advice = ("raise the quota; or " if full else "") + _settings_for(what, why)
    return f"{advice}; see Test pods in {assets.page('how-to/add-a-worker.md')}"


def _settings_for(what: str, why: str) -> str:
    elsewhere = "verify_pods.namespace to a namespace that admits the test pods"
    if what == _NAMESPACE:
        return (
            "in the inventory, set verify_pods.namespace to an existing namespace, or set the required metadata in "
            "verify_pods.namespace_labels or verify_pods.namespace_annotations"
        )
    found = [names for words, names in _SETTINGS_BY_PATTERN.items() if re.search(words, why, re.IGNORECASE)]
    settings = [f"verify_pods.{name}" for names in found for name in names.split(", ")]
    settings += ["verify_image"] if re.search(r"image\b|images\b|registr|\brepo", why, re.IGNORECASE) else []
    known = " or ".join(settings) or "verify_pods (labels, annotations, tolerations, spec, container)"
    return f"in the inventory, set what the cluster requires in {known}, or set {elsewhere}"


def _named_pod_template(controller: JsonObject) -> JsonObject:
    """Return the pod template of a controller, with the controller's name and namespace."""
    template = controller["spec"]["template"]
    return {**template, "metadata": {**controller["metadata"], **template["metadata"]}}


def _is_available(service: JsonObject) -> bool:
    conditions = service.get("status", {}).get("conditions", [])
    return not any(each["type"] == "Available" and each["status"] == "False" for each in conditions)


def _missing_keys(sent: object, stored: object) -> Iterator[str]:
    """Yield the keys in ``sent`` that ``stored`` lacks, except keys with empty values, which the API server omits."""
    if isinstance(sent, dict) and isinstance(stored, dict):
        for key, value in sent.items():
            yield from _missing_keys(value, stored[key]) if key in stored else [key] if value else []
    elif isinstance(sent, list) and isinstance(stored, list) and len(sent) == len(stored):
        for pair in zip(sent, stored, strict=True):
            yield from _missing_keys(*pair)


def describe_namespace(site: VerifyPods) -> str:
    """Describe the namespace of the test pods."""
    return f"in namespace {site.namespace}" if site.namespace else "in a temporary namespace"
