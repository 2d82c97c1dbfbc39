"""Check that the node will still work after the next reboot of its host."""

from __future__ import annotations

from pathlib import PurePosixPath
from typing import TYPE_CHECKING

from scaler.preflight import Check, Subject, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

_OWN_SYSCTLS = "/etc/sysctl.d/90-kubernetes.conf"


def _check(subject: Subject) -> Iterator[Violation]:
    boot = subject.facts.boot
    if boot.swaps and not subject.facts.swaps and subject.kubelet_config.get("failSwapOn") is not False:
        yield Violation(
            f"swap is off now, but the kubelet would not start after a reboot: {', '.join(boot.swaps)}",
            "comment out that line, or disable that unit",
        )
    for name, path in boot.sysctls.items():
        own = [each for each, text in subject.model.texts.items() if name in text] if subject.model else [_OWN_SYSCTLS]
        if all(_order(each) < _order(path) for each in own):
            yield Violation(f"{path} sets {name} to 0 at boot: pods would lose their network", "remove that line")
    for module, path in boot.modules.items():
        yield Violation(f"{path} keeps the kernel module {module} from loading at boot", "remove that line")


def _order(path: str) -> tuple[bool, str]:
    """Return a key that sorts files of sysctls as they are applied."""
    return path == "/etc/sysctl.conf", PurePosixPath(path).name


CHECK = Check("reboot", _check, of_nodes=True)
