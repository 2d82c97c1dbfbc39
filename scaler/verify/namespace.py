"""Manage a test namespace with kubectl: create objects, run commands in pods, delete everything."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from scaler.errors import ScalerError
from scaler.gateways.clock import wait_until
from scaler.gateways.kube import KubeError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.gateways.clock import Clock
    from scaler.gateways.kube import Kube

# In a busy cluster, the controller manager may take this long to create the service account.
ACCOUNT_SECONDS = 45.0
REFUSED_SECONDS = 5.0
DELETE_SECONDS = 30.0
# kubectl limits its requests per second, and each of its calls has a timeout.
_OBJECTS_AT_ONCE = 50


class ScratchNamespace:
    """The namespace of one verification."""

    def __init__(self, kube: Kube, clock: Clock, namespace: str) -> None:
        self.kube = kube
        self.clock = clock
        self.namespace = namespace

    def create(self, objects: Sequence[dict[str, Any]]) -> None:
        """Create objects; retry, since a new namespace refuses pods until it has a service account."""
        for at in range(0, len(objects), _OBJECTS_AT_ONCE):
            self._create(objects[at : at + _OBJECTS_AT_ONCE])

    def _create(self, objects: Sequence[dict[str, Any]]) -> None:
        text = ""

        def created() -> bool:
            nonlocal text
            try:
                self.kube.create(objects, apply=True)
            except KubeError as e:
                # kubectl repeats the message for each object.
                text = e.message.partition("\n")[0]
                return False
            return True

        deadline, account = self.clock.monotonic() + ACCOUNT_SECONDS, False
        while not wait_until(self.clock, created, timeout=REFUSED_SECONDS, every=0.2):
            # If the service account exists, there is another reason, which does not go away by waiting.
            if account or self.clock.monotonic() >= deadline:
                raise ScalerError(f"the verification pods cannot be created: {text}")
            account = bool(self.kube.get("serviceaccounts", ["default"], namespace=self.namespace))

    def call(self, *argv: str, stdin: str = "", timeout: float = 30) -> str:
        """Run kubectl in the namespace; the arguments after ``--`` are for the command in the pod."""
        words = list(argv)
        at = words.index("--") if "--" in words else len(words)
        return self.kube.call([words[0], "-n", self.namespace, *words[1:at], *words[at:]], stdin=stdin, timeout=timeout)

    def run(self, pod: str, script: str, container: str = "", *, timeout: float = 120) -> str:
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

    def clean_up(self) -> str:
        """Delete the namespace, if it exists; return what prevents that, or an empty text."""
        # Forced, since a pod on a node that is down would keep the namespace for ever.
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


def _is_available(service: dict[str, Any]) -> bool:
    conditions = service.get("status", {}).get("conditions", [])
    return not any(each["type"] == "Available" and each["status"] == "False" for each in conditions)
