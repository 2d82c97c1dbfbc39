"""Describe an upgrade: the new versions, and what changes on each host."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from pydantic import Field

from scaler.model.base import Value
from scaler.model.component_versions import VARIABLES
from scaler.model.names import NodeName, Version

if TYPE_CHECKING:
    from collections.abc import Collection

    from scaler.model.inventory import Settings
    from scaler.model.settings_change import ServiceGroup

Project = Literal["kubernetes", "etcd", "containerd", "runc"]
# The components that are upgraded together, each group in the order of its restarts.
MEMBER, API_SERVER = ("etcd",), ("kube-apiserver",)
CONTROLLERS = ("kube-controller-manager", "kube-scheduler")
RUNTIME = ("runc", "containerd")
NODE = (*RUNTIME, "kubelet", "kube-proxy")
CONTROL_PLANE = (*MEMBER, *API_SERVER, *CONTROLLERS)
COMPONENTS = (*CONTROL_PLANE, *NODE)
GROUPS: dict[ServiceGroup, tuple[str, ...]] = {
    "etcd": MEMBER,
    "apiserver": API_SERVER,
    "controllers": CONTROLLERS,
    "node": NODE,
}
_OWN_PROJECTS: dict[str, Project] = {"etcd": "etcd", "containerd": "containerd", "runc": "runc"}


def project_of(component: str) -> Project:
    """Return the project whose version ``component`` has."""
    return _OWN_PROJECTS.get(component, "kubernetes")


class HostUpgrade(Value):
    """The ``components`` that are upgraded on a host.

    ``files`` are the units and configuration files that are written again, each with its changed lines; ``variables``
    of the roles keep the host's own values in them. ``overwritten`` are the files that were changed by hand.
    """

    components: tuple[str, ...] = ()
    files: dict[str, str] = Field(default={})
    variables: dict[str, str | bool] = Field(default={})
    overwritten: tuple[str, ...] = ()
    # The components whose previous files an earlier run has kept.
    unfinished: tuple[str, ...] = Field(default=(), exclude=True)
    # The components that an earlier run has restarted with their new version, but not verified. They are only shown.
    unverified: tuple[str, ...] = Field(default=(), exclude=True)

    def among(self, components: Collection[str]) -> tuple[str, ...]:
        """Return those of ``components`` that are upgraded."""
        return tuple(name for name in self.components if name in components)


class DnsUpgrade(Value):
    """The ``image`` that CoreDNS gets, and the one that it had ``before``."""

    before: str
    image: str


class Upgrade(Value):
    """The ``versions`` after an upgrade, and the oldest ones ``before`` it; the manifest lacks ``digests``."""

    versions: dict[Project, Version]
    before: dict[Project, Version] = Field(default={})
    max_unavailable: int = Field(default=1, ge=1)
    hosts: dict[NodeName, HostUpgrade] = Field(default={})
    digests: dict[str, str] = Field(default={})
    dns: DnsUpgrade | None = Field(default=None, exclude_if=lambda value: value is None)
    # The version of --with coredns.
    requested_dns: str = Field(default="", pattern=r"^[0-9.]*$")

    def on(self, name: str) -> HostUpgrade:
        """Return what changes on the host called ``name``."""
        return self.hosts.get(name, HostUpgrade())

    def with_any(self, components: Collection[str]) -> list[str]:
        """Return the names of the hosts on which one of ``components`` is upgraded."""
        return [name for name, each in self.hosts.items() if each.among(components)]

    def applied_to(self, settings: Settings, *projects: Project) -> Settings:
        """Return ``settings`` with the new versions of ``projects``, by default of all."""
        return settings.model_copy(update={VARIABLES[each]: self.versions[each] for each in projects or self.versions})
