"""The changes that a new host needs to pass preflight, and that scaler can make itself."""

from __future__ import annotations

from scaler.model.base import Value


class Preparation(Value):
    """The packages to install on a host, and whether its swap is turned off."""

    packages: tuple[str, ...] = ()
    swap_off: bool = False

    def __or__(self, other: Preparation) -> Preparation:
        """Return the changes of both."""
        packages = tuple(sorted({*self.packages, *other.packages}))
        return Preparation(packages=packages, swap_off=self.swap_off or other.swap_off)

    @property
    def text(self) -> str:
        """Return the changes as a plan lists them."""
        swap = ["turn swap off, now and at boot"] if self.swap_off else []
        return "; ".join([*swap, *([f"install {', '.join(self.packages)}"] if self.packages else [])])
