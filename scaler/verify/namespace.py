"""Manage a test namespace with kubectl: create objects, run commands in pods, delete everything."""

from __future__ import annotations

import json
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from scaler.errors import ScalerError
from scaler.gateways.clock import wait_until
from scaler.gateways.kube import KubeError
from scaler.model.verify_pods import RUN_LABEL
from scaler.verify.admission import NAMESPACE, RefusedError, reason
from scaler.verify.manifests import APP, prefix_of
from scaler.verify.objects import verification_namespace

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.gateways.clock import Clock
    from scaler.gateways.kube import Kube
    from scaler.model.verify_pods import VerifyPods

# In a busy cluster, the controller manager may take this long to create the service account.
ACCOUNT_SECONDS = 45.0
REFUSED_SECONDS = 5.0
DELETE_SECONDS = 30.0
# kubectl limits its requests per second, and each of its calls has a timeout.
_OBJECTS_AT_ONCE = 50
HOLDER_ANNOTATION = "scaler/verified-by"
_ENFORCE = "pod-security.kubernetes.io/enforce"
# What a new namespace answers until the controller manager has seen it.
_NOT_YET = ("error looking up service account", "status unknown for quota")
# The kinds of objects of a smoke test, and those that a full verification adds.
_QUICK_KINDS = "services,networkpolicies"
_FULL_KINDS = "deployments,statefulsets,configmaps,secrets,persistentvolumeclaims"


class NotAllowedError(RefusedError):
    """The kubeconfig may not create namespaces."""


class ScratchNamespace:
    """The namespace of one verification: a temporary one, or that of the site's settings, which is never changed."""

    def __init__(self, kube: Kube, clock: Clock, run: str, site: VerifyPods) -> None:
        self.kube = kube
        self.clock = clock
        self.run = run
        self.site = site
        self.temporary = site.namespace is None
        self.namespace = site.namespace or verification_namespace(run)
        self.prefix = prefix_of(run, site)

    def exists(self) -> bool:
        """Return whether the namespace exists, as far as the kubeconfig may know."""
        try:
            return not self.temporary and bool(self.kube.get("namespaces", [self.namespace]))
        except KubeError:
            return True

    def open(self, holder: str = "", *, privileged: bool = False, dry_run: bool = False) -> None:
        """Create the namespace unless it exists; raises RefusedError.

        A temporary one names its ``holder``. It allows ``privileged`` pods only if the site admits such a namespace.
        """
        if self.exists():
            return
        levels = [{_ENFORCE: "privileged"}] if privileged and self.temporary else []
        create, errors = self._dry_run if dry_run else self.kube.create, []
        for level in (*levels, {}, {_ENFORCE: "restricted"}):
            labels = {**level, **self.site.namespace_labels, **(APP if self.temporary else {})}
            annotations = self.site.namespace_annotations | ({HOLDER_ANNOTATION: holder} if holder else {})
            metadata = {"name": self.namespace, "labels": labels, "annotations": annotations}
            try:
                create([{"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}])
            except KubeError as e:
                if reason(e.message):
                    errors.append(e.message)
                    continue
            return
        error = errors[len(levels)]
        raise (NotAllowedError if "(Forbidden)" in error else RefusedError)(NAMESPACE, reason(error))

    def refusal(self, objects: Sequence[dict[str, Any]]) -> str:
        """Return why a server-side dry run refuses objects, or the pods that they would create."""
        templates = [each for each in objects if "template" in each.get("spec", {})]
        pods = [{"apiVersion": "v1", "kind": "Pod", **_with_name(each)} for each in templates]
        return self._attempt(lambda: self._dry_run([*objects, *pods]))

    def create(self, objects: Sequence[dict[str, Any]]) -> None:
        """Create objects; raises RefusedError if that still fails after some seconds."""
        for at in range(0, len(objects), _OBJECTS_AT_ONCE):
            some = objects[at : at + _OBJECTS_AT_ONCE]
            if why := self._attempt(partial(self.kube.create, some, apply=True), REFUSED_SECONDS):
                raise RefusedError("test pods", why)

    def offer(self, objects: Sequence[dict[str, Any]]) -> str:
        """Create objects that a verification can do without; return why they are refused."""
        return self._attempt(partial(self.kube.create, objects, apply=True))

    def _dry_run(self, objects: Sequence[dict[str, Any]]) -> None:
        # Validation finds unknown fields in the site's patches; it may have to download the whole OpenAPI schema.
        validate = f"--validate={str(bool(self.site.spec or self.site.container)).lower()}"
        document = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        self.kube.call(["create", "--dry-run=server", validate, "-f", "-", "-o", "name"], stdin=document)

    def _attempt(self, request: Callable[[], None], seconds: float = 0) -> str:
        """Repeat a refused request for ``seconds``, or while the namespace is too new; return why it is refused."""
        why, began = "", self.clock.monotonic()

        def decided() -> bool:
            nonlocal why
            try:
                request()
                why = ""
            except KubeError as e:
                why = reason(e.message)
            early = any(sign in why for sign in _NOT_YET)
            return not why or (not early and self.clock.monotonic() - began >= seconds)

        wait_until(self.clock, decided, timeout=ACCOUNT_SECONDS, every=0.2)
        return why

    def call(self, *argv: str, stdin: str = "", timeout: float = 30) -> str:
        """Run kubectl in the namespace; the arguments after ``--`` are for the command in the pod."""
        words = list(argv)
        at = words.index("--") if "--" in words else len(words)
        return self.kube.call([words[0], "-n", self.namespace, *words[1:at], *words[at:]], stdin=stdin, timeout=timeout)

    def execute(self, pod: str, script: str, container: str = "", *, timeout: float = 120) -> str:
        """Run a script in a pod; return its output."""
        where = ["-c", container] if container else []
        return self.call("exec", pod, *where, "--", "sh", "-c", script, timeout=timeout)

    def events(self, name: str) -> list[str]:
        """Return the events of an object, as type, reason and message, the newest last."""
        output = self.call(
            "get",
            "events",
            f"--field-selector=involvedObject.name={name}",
            "--sort-by=.lastTimestamp",
            "-o",
            "jsonpath={range .items[*]}{.type} {.reason}: {.message}{'\\n'}{end}",
        )
        return output.strip().splitlines()

    def why(self, pod: dict[str, Any]) -> str:
        """Return the last event of a pod that is not Ready; warnings take precedence."""
        items: list[str] = []
        with suppress(ScalerError):
            items = self.events(pod["metadata"]["name"])
        wrong = [line for line in items if line.startswith("Warning ")]
        last = (wrong or items or [f" phase {pod.get('status', {}).get('phase')}"])[-1]
        return last.partition(" ")[2]

    def clean_up(self, *, full: bool = False) -> str:
        """Delete a temporary namespace, if it exists; return what prevents that, or an empty text.

        In the site's namespace, delete only this run's objects: those of a smoke test, or of a ``full`` verification.
        """
        # Forced, since a pod on a node that is down would stay for ever.
        if not self.temporary:
            ours = f"{RUN_LABEL}={self.run}"
            self.call("delete", f"{_FULL_KINDS},{_QUICK_KINDS}" if full else _QUICK_KINDS, "-l", ours, "--wait=false")
            self.call("delete", "pods", "-l", ours, "--force", "--grace-period=0", "--wait=false")
            return ""
        self.kube.call(["delete", "pods", "--all", "-n", self.namespace, "--force", "--grace-period=0"])
        self.kube.delete("namespaces", [self.namespace])
        away = self._unavailable()
        if not away or self._finalized():
            return self._held()
        return (
            f"namespace {self.namespace} stays Terminating, as any deleted one, while APIService {away} is not "
            f"available: repair what serves it, or delete it where that was removed "
            f"(scaler kubectl -- delete apiservice {away})"
        )

    def _held(self) -> str:
        """Return a message if another program has put finalizers on the namespace, and does not remove them."""
        names: list[str] = []

        def released() -> bool:
            found = self.kube.get("namespaces", [self.namespace])
            names[:] = [name for each in found for name in each["metadata"].get("finalizers", ())]
            return not names

        if wait_until(self.clock, released, timeout=DELETE_SECONDS, every=0.5):
            return ""
        return f"namespace {self.namespace} stays Terminating: it has the finalizer {', '.join(names)}"

    def _finalized(self) -> bool:
        """Finish the deletion once the namespace is empty; scaler put no object of an unavailable API into it."""

        def finalized() -> bool:
            found = self.kube.get("namespaces", [self.namespace])
            for each in found:
                states = {c["type"]: c["status"] for c in each.get("status", {}).get("conditions", ())}
                if states.get("NamespaceContentRemaining") == states.get("NamespaceDeletionContentFailure") == "False":
                    path = f"/api/v1/namespaces/{self.namespace}/finalize"
                    with suppress(KubeError):
                        self.kube.call(["replace", "--raw", path, "-f", "-"], stdin=json.dumps({**each, "spec": {}}))
            return not found

        return wait_until(self.clock, finalized, timeout=DELETE_SECONDS, every=0.5)

    def _unavailable(self) -> str:
        """Return the APIServices that are not available: the objects of a namespace cannot be listed without them."""
        with suppress(KubeError):
            found = self.kube.get("apiservices.apiregistration.k8s.io")
            return " ".join(each["metadata"]["name"] for each in found if not _is_available(each))
        return ""


def _with_name(controller: dict[str, Any]) -> dict[str, Any]:
    """Return the pod template of a controller, with the controller's name and namespace."""
    template = controller["spec"]["template"]
    return {**template, "metadata": {**controller["metadata"], **template["metadata"]}}


def _is_available(service: dict[str, Any]) -> bool:
    conditions = service.get("status", {}).get("conditions", [])
    return not any(each["type"] == "Available" and each["status"] == "False" for each in conditions)
