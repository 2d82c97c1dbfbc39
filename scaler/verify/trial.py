"""Try the test pods of a plan with a server-side dry run, so that a refusal comes before the first change."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.model.verify_pods import NAMESPACE_PREFIX
from scaler.verify.admission import Admission, RefusedError
from scaler.verify.namespace import ScratchNamespace
from scaler.verify.objects import free_pods, main_service, quick_pods

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.state import Taint
    from scaler.verify.manifests import JsonObject

_NAME_LABEL = "kubernetes.io/metadata.name"
_STAND_INS = 3


class Needed(NamedTuple):
    """The test pods of a plan: the taints of each node with a smoke test, and whether a drain is checked."""

    image: str
    joining: Sequence[Sequence[Taint]] = ()
    drains: bool = False


def try_pods(where: ScratchNamespace, needed: Needed) -> None:
    """Raise RefusedError unless an existing namespace admits the test objects."""
    admission = Admission(where, needed.image)
    if needed.drains:
        admission.admit(free_pods(["node"]), admission.place())
        admission.quotas.release()
    if needed.joining:
        admission.admit(main_service, admission.place())
        # One more pod runs on an existing node.
        for number, taints in enumerate([*needed.joining, ()]):
            admission.admit(quick_pods, admission.place("node", number, taints, bound=True))


def predict(where: ScratchNamespace, needed: Needed) -> str:
    """Try the test objects without creating anything; return a warning if it is not sure that they are refused.

    A dry run needs an existing namespace, so others stand in for one that does not exist yet. Raises RefusedError if
    all of them refuse, and a policy that selects namespaces by their labels cannot be the reason.
    """
    if where.exists():
        try_pods(where, needed)
        return ""
    where.open(dry_run=True)
    labels = where.site.namespace_labels
    refusals: dict[str, RefusedError] = {}
    stand_ins = _stand_ins(where.kube.get("namespaces"), labels)
    for name in stand_ins:
        other = ScratchNamespace(where.kube, where.clock, where.run, where.site.model_copy(update={"namespace": name}))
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
    """Return the namespaces that are most like a new one, with their labels.

    Policies often leave out the system's namespaces, and some forbid all pods in default.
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
