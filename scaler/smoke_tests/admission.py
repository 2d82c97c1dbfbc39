"""Find a form of each test object that the cluster admits, by server-side dry runs, before anything is changed.

The forms of a pod differ in two ways: nodeName or node affinity, and with or without a seccomp profile.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.kube import resources
from scaler.model.verify_pods import NAMESPACE_PREFIX
from scaler.smoke_tests.manifests import JsonObject, PodPlace
from scaler.smoke_tests.namespace import PODS, RefusedError, ScratchNamespace, refused_pods
from scaler.smoke_tests.objects import free_pods, main_service, smoke_test_pods
from scaler.smoke_tests.quotas import Quotas

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from scaler.model.state import Taint

    Build = Callable[[PodPlace], list[JsonObject]]


class Admission:
    """Adapts test objects to the admission policies, LimitRanges and ResourceQuotas of an existing namespace."""

    def __init__(self, scratch: ScratchNamespace, image: str, slowdown: int = 1) -> None:
        found = scratch.kube.get((resources.LIMIT_RANGES, resources.RESOURCE_QUOTAS), namespace=scratch.namespace)
        limit_ranges = [item for each in found if each["kind"] == "LimitRange" for item in each["spec"]["limits"]]
        self.quotas = Quotas([each for each in found if each["kind"] == "ResourceQuota"])
        self._scratch = scratch
        self._place = PodPlace(
            scratch.namespace, "", 0, image, scratch.run, scratch.site, tuple(limit_ranges), slowdown=slowdown
        )
        self._forms: dict[tuple[Build, tuple[Taint, ...]], PodPlace | RefusedError] = {}

    def place(
        self, node: str = "", number: int = 0, taints: Iterable[Taint] = (), *, use_node_name: bool = False
    ) -> PodPlace:
        """Return the settings for building the test objects of ``node``.

        With ``use_node_name``, the pods set nodeName and bypass the scheduler, if the cluster admits such pods.
        """
        return self._place._replace(node=node, number=number, taints=tuple(taints), use_node_name=use_node_name)

    def admit(self, build: Build, place: PodPlace) -> list[JsonObject]:
        """Return the objects of ``build`` in a form that is admitted, and reserve their quota; create nothing.

        Raises RefusedError with the server's message if there is no such form.
        """
        key = (build, place.taints)
        if key not in self._forms:
            self._forms[key] = self._find_form(build, place)
        form = self._forms[key]
        if isinstance(form, RefusedError):
            raise form
        objects = build(place._replace(use_node_name=form.use_node_name, seccomp=form.seccomp))
        if why := self.quotas.reserve(objects):
            raise RefusedError(PODS, why)
        return objects

    def _find_form(self, build: Build, place: PodPlace) -> PodPlace | RefusedError:
        """Return the first variant of ``place`` whose objects pass a dry run, or the refusal if no variant passes.

        Some clusters forbid nodeName, others the tolerations that a scheduled pod needs. A PodSecurityPolicy forbids
        seccomp profiles that it does not list.
        """
        tried, errors = list[list[JsonObject]](), []
        for seccomp in (True, False):
            for use_node_name in (place.use_node_name, not place.use_node_name):
                form = place._replace(use_node_name=use_node_name, seccomp=seccomp)
                if (objects := build(form)) in tried:
                    continue
                tried.append(objects)
                if (error := self._scratch.dry_run(objects)) is None:
                    return form
                errors += [error] if seccomp else []
        return refused_pods(errors, "; or else: ")


_NAME_LABEL = "kubernetes.io/metadata.name"
_STAND_INS = 3


class Needed(NamedTuple):
    """The test pods that a plan needs.

    ``joining`` has the taints of each node that gets a smoke test. ``drains`` is true if a drain needs a test pod.
    """

    image: str
    joining: Sequence[Sequence[Taint]] = ()
    drains: bool = False


def try_pods(scratch: ScratchNamespace, needed: Needed) -> None:
    """Raise RefusedError unless an existing namespace admits the test objects."""
    admission = Admission(scratch, needed.image)
    if needed.drains:
        admission.admit(free_pods(["node"]), admission.place())
        admission.quotas.release()
    if needed.joining:
        admission.admit(main_service, admission.place())
        # One more pod runs on an existing node.
        for number, taints in enumerate([*needed.joining, ()]):
            admission.admit(smoke_test_pods, admission.place("node", number, taints, use_node_name=True))


def predict(scratch: ScratchNamespace, needed: Needed) -> str:
    """Try the test objects by dry runs; raise RefusedError for a certain refusal, return a warning for a possible one.

    A dry run needs an existing namespace. If the test namespace does not exist yet, similar namespaces stand in for it.
    A refusal is then certain only if all stand-ins refuse, and one stand-in has exactly the configured namespace
    labels.
    """
    if scratch.exists():
        try_pods(scratch, needed)
        return ""
    scratch.open(dry_run=True)
    labels = scratch.site.namespace_labels
    refusals: dict[str, RefusedError] = {}
    stand_ins = _stand_ins(scratch.kube.get(resources.NAMESPACES, metadata_only=True), labels)
    for name in stand_ins:
        other = ScratchNamespace(
            scratch.kube, scratch.clock, scratch.run, scratch.site.model_copy(update={"namespace": name})
        )
        try:
            try_pods(other, needed._replace(joining=needed.joining[:1]))
            break
        except RefusedError as e:
            refusals[name] = e
    if not refusals:
        return ""
    name, first = next(iter(refusals.items()))
    if refusals.keys() == stand_ins.keys() and labels in stand_ins.values():
        raise first
    return (
        f"the test pods may be refused, as in namespace {name}: {first.why}; "
        f"the run tries them in their own namespace before it changes anything; if they are refused: {first.hint}"
    )


def _stand_ins(namespaces: Sequence[JsonObject], wanted: dict[str, str]) -> dict[str, dict[str, str]]:
    """Return the labels, by name, of the existing namespaces that are most like a new one with the ``wanted`` labels.

    Several are returned, since policies often exempt system namespaces, and some forbid all pods in ``default``.
    """
    found = sorted((each["metadata"] for each in namespaces), key=lambda meta: meta["creationTimestamp"], reverse=True)
    labels = {
        meta["name"]: {key: value for key, value in meta.get("labels", {}).items() if key != _NAME_LABEL}
        for meta in found
        if "deletionTimestamp" not in meta
    }
    names = [name for name in labels if not name.startswith(("kube-", NAMESPACE_PREFIX))]
    names.sort(key=lambda name: (not wanted.items() <= labels[name].items(), name != "default", len(labels[name])))
    names += ["kube-public"] if len(names) == 1 and "kube-public" in labels else []
    return {name: labels[name] for name in names[:_STAND_INS]}
