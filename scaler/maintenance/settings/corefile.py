"""Read and write the name servers in the Corefile of scaler's CoreDNS."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.ansible.templates import render
from scaler.clients.kube import resources
from scaler.clients.local import safe_yaml
from scaler.errors import StepError
from scaler.model.coredns import NAME, NAMESPACE

if TYPE_CHECKING:
    from scaler.clients.kube import Kube
    from scaler.model.inventory import Settings

PREVIOUS_ANNOTATION = "scaler.dev/forward-before-apply"
_TEMPLATE = "coredns/coredns.yaml.j2"
_FORWARD = re.compile(r"(?m)^\s*forward \. ([^{\n]*)")


class Corefile(NamedTuple):
    """The ConfigMap coredns; it has a ``previous_forward`` while its name servers are not verified."""

    text: str
    previous_forward: str | None
    resource_version: str

    @property
    def forwards(self) -> list[str]:
        """The name servers of each ``forward`` line; one empty text if there is no such line."""
        return [" ".join(servers.split()) for servers in _FORWARD.findall(self.text)] or [""]

    @property
    def verified_forward(self) -> str:
        """The name servers to which a rollback returns."""
        return self.forwards[0] if self.previous_forward is None else self.previous_forward

    def is_as_written(self, settings: Settings) -> bool:
        """Return whether it is scaler's Corefile, with any name servers."""
        return self.text.split() == _render(settings, self.forwards[0]).split()


def read(kube: Kube) -> Corefile:
    """Return the present Corefile; its text is empty if the ConfigMap is missing."""
    body = kube.find(resources.CONFIG_MAPS, NAME, namespace=NAMESPACE) or {}
    metadata = body.get("metadata", {})
    return Corefile(
        text=body.get("data", {}).get("Corefile", ""),
        previous_forward=metadata.get("annotations", {}).get(PREVIOUS_ANNOTATION),
        resource_version=metadata.get("resourceVersion", ""),
    )


def write(kube: Kube, settings: Settings, forward: str, previous_forward: str | None) -> None:
    """Write the name servers and those for a rollback in one request; raises StepError for an edited Corefile."""

    def attempt() -> None:
        present = read(kube)
        if not present.is_as_written(settings):
            raise StepError("the Corefile was changed by hand since the plan", hint="plan again: scaler apply")
        metadata = {"resourceVersion": present.resource_version, "annotations": {PREVIOUS_ANNOTATION: previous_forward}}
        changes = {"metadata": metadata, "data": {"Corefile": _render(settings, forward)}}
        kube.patch(resources.CONFIG_MAPS, NAME, changes, namespace=NAMESPACE)

    kube.retry_on_conflict(attempt)


def _render(settings: Settings, forward: str) -> str:
    variables = settings.model_dump(mode="json") | {"coredns_forward": forward}
    manifests = safe_yaml.load_all(_TEMPLATE, render(_TEMPLATE, **variables))
    (config_map,) = [manifest for manifest in manifests if manifest["kind"] == "ConfigMap"]
    return str(config_map["data"]["Corefile"])
