"""Find the form of a test object that the cluster admits, with server-side dry runs, and explain a refusal."""

from __future__ import annotations

import re
import textwrap
from typing import TYPE_CHECKING

from scaler import assets
from scaler.errors import ScalerError
from scaler.verify.manifests import JsonObject, Placement
from scaler.verify.quotas import Quotas

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from scaler.model.state import Taint
    from scaler.verify.namespace import ScratchNamespace

    Build = Callable[[Placement], list[JsonObject]]


NAMESPACE = "test namespace"
# What kubectl puts around the server's message.
_FRAME = re.compile(
    r"^(kubectl \S+( \S+)?: )?(Error from server( \(\w+\))?: )?(error when creating \S+: )?"
    r"|; if you choose to ignore these errors.*"
)
# A dry run has passed admission if it ends so, or cannot show more.
_NO_REFUSAL = ("Warning: ", "(AlreadyExists)", "does not support dry run")
# Policies explain themselves in their own words, so this only chooses the advice.
_SETTINGS = {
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
_WEBHOOK = "failed calling webhook"
_MOST_CHARACTERS = 800


class RefusedError(ScalerError):
    """The cluster refuses test objects; ``why`` is the server's message."""

    def __init__(self, what: str, why: str) -> None:
        hint = f"{_advice(what, why)}; see {assets.page('reference/test-pods.md')}"
        super().__init__(f"the {what} cannot be created: {why}", hint=hint)
        self.why = why
        self.webhook_is_down = _WEBHOOK in why


def reason(message: str) -> str:
    """Return the server's message in an error of kubectl, as one line; empty if it has refused nothing."""
    lines = [line for line in message.splitlines() if not any(sign in line for sign in _NO_REFUSAL)]
    text = " ".join(dict.fromkeys(_FRAME.sub("", line) for line in lines))
    return textwrap.shorten(text, _MOST_CHARACTERS, placeholder=" …")


def _advice(what: str, why: str) -> str:
    elsewhere = "verify_pods.namespace to a namespace that admits them"
    if what == NAMESPACE:
        return (
            "in the inventory, set verify_pods.namespace to an existing namespace, or what the cluster requires in "
            "verify_pods.namespace_labels or verify_pods.namespace_annotations"
        )
    if _WEBHOOK in why:
        return "see whether the webhook's pods run, and its Service has endpoints"
    found = [names for words, names in _SETTINGS.items() if re.search(words, why, re.IGNORECASE)]
    settings = [f"verify_pods.{name}" for names in found for name in names.split(", ")]
    settings += ["verify_image"] if re.search(r"image\b|images\b|registr|\brepo", why, re.IGNORECASE) else []
    known = " or ".join(settings) or "verify_pods (labels, annotations, tolerations, spec, container)"
    return f"in the inventory, set what the cluster requires in {known}, or set {elsewhere}"


class Admission:
    """The policies, LimitRanges and ResourceQuotas of one namespace, which must exist."""

    def __init__(self, where: ScratchNamespace, image: str) -> None:
        found = where.kube.get("limitranges,resourcequotas", namespace=where.namespace)
        ranges = [item for each in found if each["kind"] == "LimitRange" for item in each["spec"]["limits"]]
        self.quotas = Quotas([each for each in found if each["kind"] == "ResourceQuota"])
        self._where = where
        self._place = Placement(where.namespace, "", 0, image, where.run, where.site, tuple(ranges))
        self._forms: dict[tuple[Build, tuple[Taint, ...]], Placement | str] = {}

    def place(self, node: str = "", number: int = 0, taints: Iterable[Taint] = (), *, bound: bool = False) -> Placement:
        """Return the place of a node's objects; with ``bound``, its pods bypass the scheduler if they may."""
        return self._place._replace(node=node, number=number, taints=tuple(taints), bound=bound)

    def admit(self, build: Build, place: Placement) -> list[JsonObject]:
        """Return the objects of ``build`` in a form that is admitted, and reserve their quota; create nothing.

        Raises RefusedError with the server's message if there is no such form.
        """
        key = (build, place.taints)
        if key not in self._forms:
            self._forms[key] = self._form(build, place)
        form = self._forms[key]
        if isinstance(form, str):
            raise RefusedError("test pods", form)
        objects = build(place._replace(bound=form.bound, seccomp=form.seccomp))
        if why := self.quotas.take(objects):
            raise RefusedError("test pods", why)
        return objects

    def _form(self, build: Build, place: Placement) -> Placement | str:
        """Return the first form that is admitted, or why none is.

        Some sites forbid nodeName, others the tolerations that the scheduler needs. A PodSecurityPolicy forbids seccomp
        profiles unless it names them.
        """
        tried, reasons = list[list[JsonObject]](), []
        for seccomp in (True, False):
            for bound in (place.bound, not place.bound):
                form = place._replace(bound=bound, seccomp=seccomp)
                if (objects := build(form)) in tried:
                    continue
                tried.append(objects)
                if not (why := self._where.refusal(objects)):
                    return form
                reasons += [why] if seccomp else []
        return "; or else: ".join(dict.fromkeys(reasons))
