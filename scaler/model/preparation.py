"""The changes that a new host needs to pass preflight, and that scaler can make itself."""

from __future__ import annotations

from pydantic import Field

from scaler.model.base import Value


class Preparation(Value):
    """The packages to install on a host, whether its swap is turned off, and the lines to add to its /etc/hosts."""

    packages: tuple[str, ...] = ()
    swap_off: bool = False
    hosts: tuple[str, ...] = Field(default=(), exclude_if=lambda lines: not lines)

    def __or__(self, other: Preparation) -> Preparation:
        """Return the changes of both."""
        packages = tuple(sorted({*self.packages, *other.packages}))
        hosts = tuple(sorted({*self.hosts, *other.hosts}))
        return Preparation(packages=packages, swap_off=self.swap_off or other.swap_off, hosts=hosts)

    @property
    def text(self) -> str:
        """Return the changes as a plan lists them."""
        swap = ["turn swap off, now and at boot"] if self.swap_off else []
        packages = [f"install {', '.join(self.packages)}"] if self.packages else []
        hosts = [f"add to /etc/hosts: {', '.join(self.hosts)}"] if self.hosts else []
        return "; ".join([*hosts, *swap, *packages])
