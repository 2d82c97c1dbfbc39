"""Check that NetworkManager leaves the interfaces of the pod network alone."""

from __future__ import annotations

from fnmatch import fnmatchcase
from typing import TYPE_CHECKING

from scaler.preflight import Check, Subject, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

# It is read last, so no other file replaces the list.
FILE = "/etc/NetworkManager/conf.d/zz-kubernetes.conf"
_INTERFACES = {
    "routed": ("cni0",),
    "flannel": ("cni0", "flannel*"),
    "calico": ("cali*", "tunl*", "vxlan.calico"),
    "cilium": ("cilium_*", "lxc*"),
}


def _check(subject: Subject) -> Iterator[Violation]:
    manager, cni = subject.facts.network_manager, subject.cluster.settings.cni
    wanted = _INTERFACES.get(cni, ())
    managed = [name for name in wanted if manager and not _is_unmanaged(name, manager.unmanaged)]
    if not manager or not managed:
        return
    devices = ";".join(f"interface-name:{name}" for name in wanted)
    command = f"printf '[keyfile]\\nunmanaged-devices+={devices}\\n' > {FILE}"
    command += " && systemctl reload NetworkManager" if manager.running else ""
    message = f"NetworkManager may take over {', '.join(managed)} and remove the routes to pods"
    # Only Calico requires it: NetworkManager usually leaves alone what others have set up.
    yield (
        Violation(message, command)
        if cni == "calico"
        else Violation(f"{message}; to prevent it: {command}", warning=True)
    )


def _is_unmanaged(name: str, devices: Sequence[str]) -> bool:
    example = name.replace("*", "0")
    patterns = (each.removeprefix("interface-name:").lstrip("~=") for each in devices)
    # A list of exceptions alone matches all other devices.
    only_exceptions = bool(devices) and all(each.startswith("except:") for each in devices)
    return only_exceptions or any(fnmatchcase(example, pattern) for pattern in patterns)


CHECK = Check("network_manager", _check, of_nodes=True)
