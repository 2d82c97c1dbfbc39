"""Report where new hosts will differ from their reference: in the host name, and in files that scaler does not copy."""

from __future__ import annotations

import re
from pathlib import PurePosixPath
from typing import TYPE_CHECKING

from scaler.clients.ssh import host_script, on_each
from scaler.errors import ScalerError
from scaler.install.reference import bundle, route_keeper
from scaler.install.reference.build import OPTIONAL
from scaler.model.base import Value
from scaler.model.findings import Finding
from scaler.model.worker_model import NodeValues

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host
    from scaler.model.worker_model import WorkerModel

_PLACES = ("/etc", "/usr/local/bin", "/usr/local/sbin", "/root/.bashrc", "/root/.kube/config")
# Files that differ on every host: its name, accounts, disks, network settings and logs.
IDENTITY = re.compile(
    r"/etc/(hostname|hosts|hostid|machine-(id|info)|fstab|crypttab|mtab|adjtime|resolv\.conf|ld\.so\.cache|\.[^/]*"
    r"|(passwd|group|g?shadow|sub[ug]id)-?|ssh/ssh_host_.*|iscsi/initiatorname.*|docker/key\.json|udev/hwdb\.bin)$"
    r"|/etc/(network|netplan|NetworkManager/system-connections|sysconfig/network-scripts|systemd/network|lvm|nvme)/"
    r"|.*\.(pid|log([.-]\d+)*(\.(gz|xz|bz2|zst))?)$"
)
_GENERATED = re.compile(r"/etc/(alternatives|ssl/certs|pki/ca-trust/extracted|cni|kubeasz|cloud/templates)/")
# scaler installs its own load balancer on each host that needs it. Only that HAProxy has the drop-in.
_BALANCER_DROP_IN = "/etc/systemd/system/haproxy.service.d/scaler.conf"
_BALANCER = (_BALANCER_DROP_IN, "/etc/haproxy", "/etc/keepalived", "haproxy.service", "keepalived.service")
_MAX_LISTED_PATHS = 20


class System(Value):
    """A host's name and the checksums of its files, from ``host/read/identity.py``."""

    hostname: str
    files: dict[str, str]


def copied_paths(model: WorkerModel, reference: Host) -> list[str]:
    """Return the units and the paths on ``reference`` that ``model`` covers: copied, issued or ignored."""
    paths = (*model.files, *model.programs, *model.ignored, *bundle.credentials(model).values())
    return [*map(NodeValues(reference.name, reference.address).fill, paths), *model.setup_units, *model.units]


def warnings(
    ssh: Ssh, reference: Host, hosts: Sequence[Host], known: Collection[str], *, update: str = ""
) -> Iterator[Finding]:
    """Yield how ``hosts`` will differ from ``reference``, except in the ``known`` paths and units.

    ``update`` is the command that refreshes the worker model.
    """
    programs = (PurePosixPath(path).parent for path in known if path.endswith(("/kubelet", "/etcd")))
    own = [str(path) for path in programs if path.name == "bin" and str(path) not in {"/bin", "/usr/bin"}]
    results = on_each([reference, *hosts], lambda host: _read(ssh, host, [*_PLACES, *own]))
    systems = {name: actual for name, actual in results.items() if isinstance(actual, System)}
    for error in results.values():
        if isinstance(error, ScalerError):
            yield Finding.note(
                "files-not-compared", f"files that scaler does not copy are not compared: {error.message}"
            )
    if (wanted := systems.pop(reference.name, None)) is None:
        return
    others = _paths_to_compare(wanted, known)
    hosts_by_paths = dict[tuple[str, ...], list[str]]()
    for name, actual in systems.items():
        if _has_hostname(wanted, reference.name) and not _has_hostname(actual, name):
            message = f"it keeps its host name {actual.hostname}; to change it: hostnamectl set-hostname {name}"
            yield Finding.note("host-name-kept", message, subject=name)
        if paths := tuple(path for path in others if actual.files.get(path) != wanted.files[path]):
            hosts_by_paths.setdefault(paths, []).append(name)
    for paths, names in hosts_by_paths.items():
        optional = list(filter(OPTIONAL.match, paths)) if update else []
        if not_copied := [path for path in paths if path not in optional]:
            yield Finding.note("files-not-copied", _describe_not_copied(reference, names, not_copied))
        if optional:
            message = f"the worker model lacks these files of {reference.name}: {_listed(optional)}"
            yield Finding.action("model-incomplete", message, fix=f"to update the worker model: {update}")


def _describe_not_copied(reference: Host, names: Sequence[str], paths: Sequence[str]) -> str:
    message = (
        f"scaler does not copy these files of {reference.name}, which are missing or differ on {', '.join(names)}: "
        f"{_listed(paths)}; copy a file yourself only if your own tools need it"
    )
    if any(re.search(r"\bca\b[^/]*\bkey", path) for path in paths):
        message += ". Do not copy a CA's private key: it can issue any certificate"
    return message


def _listed(paths: Sequence[str]) -> str:
    more = f" and {len(paths) - _MAX_LISTED_PATHS} more" if len(paths) > _MAX_LISTED_PATHS else ""
    return ", ".join(paths[:_MAX_LISTED_PATHS]) + more


def _read(ssh: Ssh, host: Host, places: Sequence[str]) -> System:
    return host_script.read(
        ssh, host, "identity.read", {"places": places}, System, failed="its files could not be read"
    )


def _paths_to_compare(system: System, known: Collection[str]) -> list[str]:
    """Return the paths to compare: all but host-specific, generated and ``known`` files.

    A file is known by its path, by a parent directory, or by its name, like the link that enables a known unit.
    """
    names = {*known, route_keeper.UNIT, *(_BALANCER if _BALANCER_DROP_IN in system.files else ())}
    return [
        str(path)
        for path in map(PurePosixPath, system.files)
        if names.isdisjoint([str(path), path.name, *map(str, path.parents)])
        and not (IDENTITY.match(str(path)) or _GENERATED.match(str(path)))
    ]


def _has_hostname(system: System, name: str) -> bool:
    return system.hostname.lower().partition(".")[0] == name.partition(".")[0]
