"""Create, inspect and remove a lab. Each can be repeated, even after a crash or with an incomplete lab."""

from __future__ import annotations

import contextlib
import os
import shutil
from dataclasses import dataclass
from typing import TYPE_CHECKING

from filelock import FileLock, Timeout

from scaler.clients.parallel import Threads
from scaler.errors import LabError
from scaler.lab import cgroups, network, privileges, record, runs
from scaler.lab.base import RELEASES, ensure_base
from scaler.lab.disk import Disk, mounts_below, release_disk, share, unmount_below, wait_for_loops
from scaler.lab.host import NspawnHost
from scaler.lab.keys import ensure_key
from scaler.lab.kinds import ensure_image
from scaler.lab.layout import CGROUP_ROOT, DEFAULT_PARENT, RUNTIME, Lab, check_name
from scaler.lab.record import LabRecord
from scaler.lab.vm import image
from scaler.lab.vm.host import QEMU, VirtualMachine

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
    from ipaddress import IPv4Address, IPv4Network
    from pathlib import Path

    from scaler.lab.layout import HostKind
    from scaler.lab.machine import LabMachine


DISK_BYTES = 8 << 30

# Programs the lab starts, and the Debian package of each.
_NEEDS = {
    "mmdebstrap": "mmdebstrap",
    "systemd-nspawn": "systemd-container",
    "ip": "iproute2",
    "iptables": "iptables",
    "mkfs.ext4": "e2fsprogs",
    "e2fsck": "e2fsprogs",
    "mount": "mount",
    "nsenter": "util-linux",
    "setsid": "util-linux",
    "setpriv": "util-linux",
    "unshare": "util-linux",
}
_LOCK_TIMEOUT = 1800


@dataclass(frozen=True)
class HostStatus:
    """The status of a host."""

    name: str
    address: IPv4Address
    running: bool
    pid: int | None
    ssh: bool


@dataclass(frozen=True)
class LabStatus:
    """The status of a lab; ``subnet`` is None if there is no lab with this name."""

    name: str
    root: Path
    subnet: IPv4Network | None
    bridge: bool
    hosts: tuple[HostStatus, ...]


def up(  # noqa: PLR0913 - the options of a lab
    name: str,
    hosts: Sequence[str],
    *,
    cache: Path,
    progress: Callable[[str], None] = lambda _: None,
    disk_bytes: int = DISK_BYTES,
    debian: int = min(RELEASES),
    subnets: int = 1,
    ssh_network: bool = False,
    pythons: Mapping[str, Path] | None = None,
    vms: Collection[str] = (),
    kinds: Mapping[str, HostKind] | None = None,
) -> tuple[LabMachine, ...]:
    """Create the lab and ``hosts``, and return them when all answer on SSH. Existing hosts stay as they are."""
    require_tools(vms=bool(vms))
    lab = Lab(name)
    for host in hosts:
        check_name(host, "host")
    with _locked(lab):
        known = record.load(lab)
        # A host's disk needs the base image with which it was created. Only a new lab uses a newer recipe.
        base = known.base if known and known.base.is_dir() else ensure_base(cache, RELEASES[debian], progress)
        vm_base = known.vm_base if known else None
        if (vms or vm_base) and not (vm_base and vm_base.is_dir()):
            vm_base = image.ensure(cache, RELEASES[debian], progress)
        kind_bases = dict(known.kind_bases) if known else {}
        for kind in (*kind_bases, *(kinds or {}).values()):
            if kind not in kind_bases or not kind_bases[kind].is_dir():
                kind_bases[kind] = ensure_image(cache, kind, progress)
        with _machine_locked():
            known = known or LabRecord(
                subnet=_free_subnet(lab), base=base, disk_bytes=disk_bytes, subnets=subnets, ssh_network=ssh_network
            )
            known = known.model_copy(update={"base": base, "vm_base": vm_base, "kind_bases": kind_bases})
            known = known.with_hosts(hosts, pythons, vms, kinds)
            record.save(lab, known)
            share(lab.root)
            progress(f"bridge {lab.bridge}, {known.subnet}")
            network.ensure(lab, known.parts)
            # From now on the cgroup that all labs share is not empty, so the removal of another lab does not remove it.
            for host in hosts:
                cgroups.make(lab.host_cgroup(host))
        ensure_key(lab.client_key, f"lab {lab.name}")
        every = _hosts(lab, known)
        _write_known_hosts(lab, every)
        wanted = [host for host in every if host.name in set(hosts)]

        def switch_on(host: LabMachine) -> None:
            if host.spec.vm and not host.running:
                progress(f"booting {host.name}; its console: {host.console}")
            host.power_on()
            progress(f"{host.name} answers on {host.ssh_address}")

        _all_at_once(switch_on, wanted)
    return tuple(wanted)


@contextlib.contextmanager
def building_base(name: str, cache: Path, debian: int, progress: Callable[[str], None]) -> Iterator[None]:
    """Build the base image of a new lab while the block runs."""
    if record.load(Lab(name)):
        yield
        return
    with Threads(1) as pool:
        build = pool.submit(ensure_base, cache, RELEASES[debian], progress)
        yield
    build.result()


def find_hosts(name: str) -> tuple[LabMachine, ...]:
    """Return every host of a lab. Raise LabError if there is no such lab."""
    lab = Lab(name)
    known = record.load(lab)
    if known is None:
        raise LabError(f"no lab {name} on this machine", hint=f"make it first; labs are in {lab.parent}")
    return _hosts(lab, known)


def status(name: str) -> LabStatus:
    """Return the status of a lab without changing it."""
    lab = Lab(name)
    known = record.load(lab)
    hosts = _hosts(lab, known) if known else ()

    def inspect(host: LabMachine) -> HostStatus:
        leader = host.leader
        return HostStatus(host.name, host.address, host.running, leader, leader is not None and host.answers())

    return LabStatus(
        name=name,
        root=lab.root,
        subnet=known.subnet if known else None,
        bridge=network.exists(lab.bridge),
        hosts=tuple(_all_at_once(inspect, hosts)),
    )


def down(name: str, progress: Callable[[str], None] = lambda _: None) -> bool:
    """Remove the lab, whatever state it is in, and return whether it existed. Only the base image stays."""
    lab = Lab(name)
    _require_root()
    with _locked(lab):
        existed = lab.root.exists() or bool(cgroups.members(lab.cgroup)) or network.exists(lab.bridge)
        # Hosts clean up after themselves. Anything that is not in the record is found below by cgroup, mount and
        # bridge.
        with contextlib.suppress(LabError):
            if known := record.load(lab):
                hosts = _hosts(lab, known)
                _all_at_once(lambda host: host.kill(), hosts)
                for run in runs.forget_unfinished(hosts):
                    progress(f"forgot the unfinished run {run}")
        cgroups.kill(lab.cgroup)
        cgroups.remove(lab.cgroup)
        if existed:
            progress("all hosts are off")
        for directory in lab.host_dirs():
            release_disk(directory)
        unmount_below(lab.root)
        wait_for_loops(lab.root)
        with _machine_locked():
            network.remove(lab)
            cgroups.remove_if_empty(CGROUP_ROOT)
        # Removing the directory would also delete what is still mounted in it, above all the base image.
        if lab.root.exists() and not mounts_below(lab.root):
            shutil.rmtree(lab.root)
        if lab.parent == DEFAULT_PARENT:
            _remove_if_empty(lab.parent)
        lab.lock.unlink(missing_ok=True)
    _remove_if_empty(RUNTIME)
    return existed


def _hosts(lab: Lab, known: LabRecord) -> tuple[LabMachine, ...]:
    return tuple(
        VirtualMachine(lab, spec, part, Disk(lab.host_dir(spec.name), known.disk_bytes, known.vm_base))
        if spec.vm and known.vm_base
        else NspawnHost(lab, spec, part, Disk(lab.host_dir(spec.name), known.disk_bytes, known.base_of(spec)))
        for spec in known.hosts
        for part in known.parts
        if spec.address in part
    )


def _free_subnet(lab: Lab) -> IPv4Network:
    others = [
        other for path in lab.parent.glob("*/lab.json") if (other := record.load(Lab(path.parent.name, lab.parent)))
    ]
    return network.pick_subnet([*network.machine_networks(), *(other.subnet for other in others)])


def _write_known_hosts(lab: Lab, hosts: Sequence[LabMachine]) -> None:
    lines = [f"{host.name},{host.ssh_address} {' '.join(host.public_key.split()[:2])}\n" for host in hosts]
    new = lab.known_hosts.with_suffix(".new")
    new.write_text("".join(lines))
    new.replace(lab.known_hosts)


def _all_at_once[T](verb: Callable[[LabMachine], T], hosts: Sequence[LabMachine]) -> list[T]:
    with Threads(len(hosts)) as pool:
        return list(pool.map(verb, hosts))


def _require_root() -> None:
    if os.geteuid() != 0:
        raise LabError("a lab needs root: it creates mounts, bridges and hosts", hint="run it with sudo")


def require_tools(*, vms: bool = False) -> None:
    """Raise LabError if this user cannot create a lab, or if a program for it is missing."""
    _require_root()
    needs = _NEEDS | ({QEMU: "qemu-system-x86"} if vms else {})
    if missing := sorted({package for program, package in needs.items() if shutil.which(program) is None}):
        raise LabError(f"not installed on this machine: {', '.join(missing)}", hint=f"apt install {' '.join(missing)}")
    if reason := privileges.lacking():
        raise LabError(f"no lab can run here: {reason}", hint="use a virtual machine, or a privileged container")


@contextlib.contextmanager
def _locked(lab: Lab) -> Iterator[None]:
    RUNTIME.mkdir(parents=True, exist_ok=True)
    try:
        with FileLock(lab.lock, timeout=_LOCK_TIMEOUT):
            yield
    except Timeout as e:
        raise LabError(f"another command is creating or removing lab {lab.name}") from e


@contextlib.contextmanager
def _machine_locked() -> Iterator[None]:
    """Prevent two labs from changing what they share at the same time. The file is removed with the lock."""
    path = RUNTIME / "machine.lock"
    with FileLock(path):
        yield
        path.unlink(missing_ok=True)


def _remove_if_empty(directory: Path) -> None:
    with contextlib.suppress(OSError):
        directory.rmdir()
