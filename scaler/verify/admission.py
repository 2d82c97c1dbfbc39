"""Find the form of a test object that the cluster admits, with server-side dry runs."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.verify.manifests import JsonObject, Place
from scaler.verify.refusals import RefusedError
from scaler.verify.resources import Quotas

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from scaler.model.state import Taint
    from scaler.verify.namespace import ScratchNamespace

    Build = Callable[[Place], list[JsonObject]]


class Admission:
    """The policies, LimitRanges and ResourceQuotas of one namespace, which must exist."""

    def __init__(self, where: ScratchNamespace, image: str) -> None:
        found = where.kube.get("limitranges,resourcequotas", namespace=where.namespace)
        ranges = [item for each in found if each["kind"] == "LimitRange" for item in each["spec"]["limits"]]
        self.quotas = Quotas([each for each in found if each["kind"] == "ResourceQuota"])
        self._where = where
        self._place = Place(where.namespace, "", 0, image, where.run, where.site, tuple(ranges))
        self._forms: dict[tuple[Build, tuple[Taint, ...]], Place | str] = {}

    def place(self, node: str = "", number: int = 0, taints: Iterable[Taint] = (), *, bound: bool = False) -> Place:
        """Return the place of a node's objects; with ``bound``, its pods bypass the scheduler if they may."""
        return self._place._replace(node=node, number=number, taints=tuple(taints), bound=bound)

    def admit(self, build: Build, place: Place) -> list[JsonObject]:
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

    def _form(self, build: Build, place: Place) -> Place | str:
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
