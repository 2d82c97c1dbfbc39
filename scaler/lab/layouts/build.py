"""Set up a running cluster on the hosts of a lab as another installer would, after the installer's data file."""

from __future__ import annotations

import secrets
import shlex
import shutil
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import yaml
from cryptography.hazmat.primitives import serialization

from scaler.errors import InputError, LabError
from scaler.gateways.ansible.templates import render
from scaler.gateways.local.files import write_atomically
from scaler.gateways.parallel import Threads
from scaler.lab import cgroups, images, inventory
from scaler.lab.components.store import COREDNS, architecture_here
from scaler.lab.disk import REAL
from scaler.lab.layouts import LabLayout, registry
from scaler.lab.layouts.model import read
from scaler.lab.layouts.quirks import with_quirks
from scaler.lab.layouts.values import DNS, Build, Placement, address6
from scaler.lab.network import POD_NETWORK
from scaler.lab.roles import ETCD, LOADBALANCER, MASTER, WORKER, role_of
from scaler.lab.tools import wait_until
from scaler.pki import certificates
from scaler.pki.certificates import CertificateSubject, Pair

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from scaler.lab.layout import Lab
    from scaler.lab.layouts.model import Layout
    from scaler.lab.machine import LabMachine

_STARTED, _COMPLETE = "layout", "layout.complete"
_READY_SECONDS = 90


def choose_layout(lab: Lab, wanted: LabLayout | None, others: Mapping[str, object]) -> LabLayout | None:
    """Return the layout of a lab, the ``wanted`` one if it is new; None if it is one for ``scaler init``.

    Raises InputError if the lab exists with another layout, or if one of the ``others``, which are options, is used.
    """
    path = lab.root / _STARTED
    has = LabLayout(path.read_text(encoding="utf-8").strip()) if path.exists() else None
    if wanted and wanted is not has and (has or (lab.inventory / "hosts.yml").exists()):
        raise InputError(
            f"lab {lab.name} is there already, with {f'the layout {has.value}' if has else 'an inventory of its own'}",
            hint="take it down first",
        )
    found = wanted or has
    if found and (options := [name for name, value in others.items() if value and name not in read(found).options]):
        raise InputError(
            f"{', '.join(options)} cannot be used with the layout {found.value}",
            hint="the installer's layout decides that",
        )
    return found


def summary(lab: Lab, name: LabLayout, hosts: Sequence[LabMachine]) -> str:
    """Return what a user has to know about a new cluster: how to log in, and which host is not a part of it."""
    master = next(host for host in hosts if role_of(host.name) == MASTER)
    members = (lab.root / _COMPLETE).read_text(encoding="utf-8").split()
    others = ", ".join(f"{host.name} {host.ssh_address}" for host in hosts if host.name not in members)
    return (
        f"lab {lab.name} is up: a cluster in the layout of {name.value} on {', '.join(members)}; "
        f"other hosts: {others}\nmaster: {master.ssh_address}, user root, key {lab.client_key}, "
        f"known hosts {lab.known_hosts}"
    )


def ensure(
    lab: Lab,
    hosts: Sequence[LabMachine],
    name: LabLayout,
    store: Path,
    versions: Mapping[str, str],
    progress: Callable[[str], None],
    *,
    vip: bool,
) -> None:
    """Set up the cluster unless it exists: every host is a part of it but the last worker, which stays empty.

    With a ``vip`` and no hosts for load balancers, these run on the masters.
    """
    layout, now = read(name), datetime.now(UTC)
    for host in hosts if layout.dual_stack else ():
        host.exec(["ip", "address", "replace", f"{address6(str(host.address))}/64", "dev", "host0", "nodad"])
    if (lab.root / _COMPLETE).exists():
        return
    if (lab.root / _STARTED).exists():
        raise LabError(
            f"the cluster of lab {lab.name} was not completed", hint=f"scaler lab down --name {lab.name}, then again"
        )
    masters, workers, etcd, balancers = (
        tuple(host for host in hosts if role_of(host.name) == role) for role in (MASTER, WORKER, ETCD, LOADBALANCER)
    )
    workers = workers[:-1]
    if layout.init and len(masters) > 1:
        raise InputError(f"the layout {name.value} has one master in the lab", hint="leave out --masters")
    subnets = POD_NETWORK.subnets(new_prefix=24)
    places = {
        host.name: Placement(host.name, str(host.address), str(subnet))
        for host, subnet in zip((*masters, *workers, *etcd, *balancers), subnets, strict=False)
    }
    cas = {key: _traditional(certificates.new_ca(ca.name, now)) for key, ca in layout.cas.items()}
    build = Build(
        layout,
        masters,
        workers,
        places,
        cas,
        now,
        not cgroups.unified(),
        versions,
        secrets.token_bytes(48),
        etcd,
        masters if vip and not balancers else balancers,
    )
    (lab.root / _STARTED).write_text(f"{name.value}\n", encoding="utf-8")
    progress(f"{name.value}: files of {', '.join(places)}")
    programs = _programs(store, versions)
    archives = _images(lab, build, store, programs)
    _each(build.of("all"), partial(_place, build, programs, {}))
    _start(masters[0], ["registry"])
    _each(build.of("nodes"), partial(_start_runtime, layout, archives))
    progress(f"{name.value}: starting the control plane")
    _run(build, layout.init, masters[0])
    _each(etcd, partial(_start, units=["etcd"]))
    _each(build.balancers, partial(_start, units=layout.balancer_units))
    _each(masters, partial(_start, units=[unit for unit in layout.control_plane if unit != "etcd" or not etcd]))
    kubectl = partial(_kubectl, build)
    wait_until(
        lambda: kubectl("get", "--raw", "/readyz", check=False) == "ok",
        "the API server is ready",
        timeout=_READY_SECONDS,
    )
    kubectl("apply", "-f", "-", stdin=_objects(build))
    progress(f"{name.value}: starting the nodes")
    _each(workers, partial(_run, build, layout.join))
    _each(build.of("nodes"), partial(_start, units=layout.units))
    _each(masters, partial(_start, units=layout.units_of_masters))
    kubectl("wait", "--for=condition=Ready", "nodes", "--all", f"--timeout={_READY_SECONDS}s")
    kubectl(
        *("-n", "kube-system", "wait", "--for=condition=Available", "deployment/coredns"),
        f"--timeout={_READY_SECONDS}s",
    )
    (lab.root / _COMPLETE).write_text(" ".join(places), encoding="utf-8")


def _traditional(ca: Pair) -> Pair:
    """Return a CA with its key as cfssl and openssl write it; an API server reads no other as a public key."""
    key = serialization.load_pem_private_key(ca.key, password=None)
    form, plain = serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption()
    return Pair(ca.certificate, key.private_bytes(serialization.Encoding.PEM, form, plain))


def _each(hosts: Sequence[LabMachine], work: Callable[[LabMachine], None]) -> None:
    with Threads(len(hosts)) as pool:
        list(pool.map(work, hosts))


def _images(lab: Lab, build: Build, store: Path, programs: Mapping[str, Path]) -> list[str]:
    """Fill the registry. Return the archives that nodes import instead, as on sites where nothing can pull them."""
    shared, cache = lab.root / "shared", store.parent / "build"
    registry.push(shared / "registry", programs[COREDNS])
    for image in build.layout.images:
        name = build.filled(image.name, build.masters[0])
        archive = cache / f"{name.replace(':', '-')}.tar"
        if not archive.exists():
            layer = images.tools(cache) if image.tools else []
            layer += [
                images.TarEntry(f"usr/local/bin/{each}", data=programs[each].read_bytes()) for each in image.programs
            ]
            path = ["PATH=/usr/local/bin:/usr/sbin:/usr/bin"]
            tag = f"scaler.local/lab/{name}"
            write_atomically(archive, images.docker_archive(tag, layer, [], architecture_here(), environment=path))
        registry.push(shared / "registry", archive)
    return [f"/srv/shared/{Path(shutil.copy(store / name, shared)).name}" for name in inventory.images(store, {})]


def _programs(store: Path, versions: Mapping[str, str]) -> dict[str, Path]:
    """Return the binaries in the store by their names."""
    return {
        path.name: path
        for component, version in versions.items()
        for path in (store / component / f"v{version}").glob("*/*")
        if path.is_file()
    }


def _place(
    build: Build, programs: Mapping[str, Path], issued: dict[tuple[str, CertificateSubject], Pair], host: LabMachine
) -> None:
    """Write binaries, certificates and files of one host."""
    layout = build.layout
    for each in layout.programs:
        for name in each.names if host in build.of(each.hosts) else ():
            program = _local(host, f"{each.to}/{name}")
            shutil.copyfile(programs[each.stand_in or name], program)
            program.chmod(0o755)
    for key, ca in layout.cas.items():
        _write(host, ca.certificate, build.cas[key].certificate)
        _write(host, ca.key, build.cas[key].key, mode=0o600)
    filled = partial(build.filled, host=host)
    for wanted in layout.certificates:
        if host in build.of(wanted.hosts):
            name, sans = filled(wanted.name), filled(wanted.sans)
            subject = CertificateSubject(name, wanted.organization, *_split(sans.split()))
            pair = with_quirks(build.issue(wanted.ca, subject), build.cas[wanted.ca], wanted)
            # Installers copy one certificate to all hosts for which it has the same subject.
            pair = issued.setdefault((wanted.certificate, subject), pair)
            _write(host, filled(wanted.certificate), pair.certificate)
            _write(host, filled(wanted.key), pair.key, mode=0o600)
    for path, file in layout.files.items():
        if host in build.of(file.hosts):
            _write(host, path, filled(file.text).encode(), mode=0o600 if file.secret else 0o644)
    for path, hosts in layout.private_directories.items():
        if host in build.of(hosts):
            host.exec(["install", "-d", "-m", "0700", path])


def _split(sans: Iterable[str]) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the names and the addresses of ``sans``."""
    every = tuple(dict.fromkeys(sans))
    addresses = tuple(each for each in every if each.replace(".", "").isdigit())
    return tuple(each for each in every if each not in addresses), addresses


def _objects(build: Build) -> str:
    """Return the Nodes with their pod CIDRs, the DNS of the cluster, and the layout's own objects."""
    nodes = []
    for role, kind in build.layout.nodes.items():
        for host in build.of(role):
            cidr = build.places[host.name].pod_cidr
            spec = {"unschedulable": kind.cordoned, **({"podCIDR": cidr, "podCIDRs": [cidr]} if kind.pod_cidr else {})}
            metadata = {"name": host.name, "labels": kind.labels}
            nodes.append({"apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": spec})
    dns = render(
        "coredns/coredns.yaml.j2",
        cluster_domain="cluster.local",
        cluster_dns=DNS,
        coredns_image=images.COREDNS_TAG,
        coredns_forward="",
    )
    return "\n---\n".join([yaml.safe_dump_all(nodes), dns, build.filled(build.layout.objects, build.masters[0])])


def _start_runtime(layout: Layout, archives: Iterable[str], host: LabMachine) -> None:
    _start(host, ["containerd"])
    for archive in archives:
        host.exec([f"{layout.directory_of('ctr')}/ctr", "-n", "k8s.io", "images", "import", archive], timeout=120)


def _run(build: Build, command: str, host: LabMachine) -> None:
    if command:
        host.exec(shlex.split(build.filled(command, host)), timeout=300)


def _start(host: LabMachine, units: Iterable[str]) -> None:
    host.exec(["systemctl", "daemon-reload"])
    for unit in units:
        host.exec(["systemctl", "enable", "--now", f"{unit}.service"], timeout=_READY_SECONDS)


def _kubectl(build: Build, *words: str, stdin: str = "", check: bool = True) -> str:
    path = f"{build.layout.directory_of('kubectl')}/kubectl"
    argv = [path, f"--kubeconfig={build.layout.kubeconfig}", *words]
    return build.masters[0].exec(argv, stdin=stdin, check=check, timeout=_READY_SECONDS + 10).out.strip()


def _write(host: LabMachine, path: str, content: bytes, *, mode: int = 0o644) -> None:
    local = _local(host, path)
    local.write_bytes(content)
    local.chmod(mode)


def _local(host: LabMachine, path: str) -> Path:
    """Return where ``path`` of a host is on this machine; its directory is created."""
    for name, target in REAL.items():
        if path.startswith(f"{target}/"):
            found = host.disk.mount / name / path.removeprefix(f"{target}/")
            break
    else:
        found = host.disk.root / path.removeprefix("/")
    found.parent.mkdir(parents=True, exist_ok=True)
    return found
