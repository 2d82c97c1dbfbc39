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

from scaler.clients.local.files import write_atomically
from scaler.clients.parallel import Threads
from scaler.errors import InputError, LabError
from scaler.install.reference.images import import_command
from scaler.lab import cgroups, images, inventory
from scaler.lab.components.store import architecture_here
from scaler.lab.layouts import LabChoices, LabLayout, LabRuntime, objects, registry
from scaler.lab.layouts.hosts import place, share
from scaler.lab.layouts.model import LayoutCa, read
from scaler.lab.layouts.quirks import with_rsa_key
from scaler.lab.layouts.values import Build, Placement
from scaler.lab.network import POD_NETWORK
from scaler.lab.roles import ETCD, LOADBALANCER, MASTER, WORKER, role_of
from scaler.lab.tools import wait_until
from scaler.pki import certificates
from scaler.pki.certificates import Pair

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from scaler.lab.layout import Lab
    from scaler.lab.machine import LabMachine

_STARTED, _COMPLETE = "layout", "layout.complete"
KUBECONFIG = "admin.kubeconfig"
_READY_SECONDS = 180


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
    kubeconfig = "" if read(name).kubeconfig_stays else f", kubeconfig {lab.root / KUBECONFIG}"
    return (
        f"lab {lab.name} is up: a cluster in the layout of {name.value} on {', '.join(members)}; "
        f"other hosts: {others}\nmaster: {master.ssh_address}, user root, key {lab.client_key}, "
        f"known hosts {lab.known_hosts}{kubeconfig}"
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
    choices: LabChoices,
) -> None:
    """Set up the cluster unless it exists: every host is a part of it but the last worker, which stays empty.

    With a ``vip`` and no hosts for load balancers, these run on the masters.
    """
    layout, now = read(name, choices), datetime.now(UTC)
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
    if layout.single_master and len(masters) > 1:
        raise InputError(f"the layout {name.value} has one master in the lab", hint="leave out --masters")
    subnets = POD_NETWORK.subnets(new_prefix=24)
    places = {
        host.name: Placement(host.name, str(host.address), str(subnet))
        for host, subnet in zip((*masters, *workers, *etcd, *balancers), subnets, strict=False)
    }
    cas = {key: _new_ca(ca, now) for key, ca in layout.cas.items()}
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
        choices,
    )
    (lab.root / _STARTED).write_text(f"{name.value}\n", encoding="utf-8")
    progress(f"{name.value}: files of {', '.join(places)}")
    programs = _packaged_runtime(masters[0]) | _programs(store, versions)
    archives = _images(lab, build, store, programs)
    _each(build.hosts_in("all"), partial(place, build, programs, {}))
    _start(masters[0], ["registry"])
    _each(build.hosts_in("nodes"), partial(_start_runtime, build, archives))
    if layout.script:
        _each(build.hosts_in("all"), partial(_run_script, build))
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
    kubectl("apply", "-f", "-", stdin=objects.of_cluster(build))
    if network := objects.of_network(build, store):
        kubectl("create", "-f", "-", stdin=yaml.safe_dump_all(network))
    progress(f"{name.value}: starting the nodes")
    _each(workers, partial(_run, build, layout.join))
    _each(build.hosts_in("nodes"), partial(_start, units=layout.units))
    _each(masters, partial(_start, units=layout.units_of_masters))
    _wait_for_pods(build)
    if not layout.kubeconfig_stays:
        write_atomically(lab.root / KUBECONFIG, masters[0].exec(["cat", layout.kubeconfig]).out.encode(), mode=0o600)
        masters[0].exec(["rm", layout.kubeconfig])
    (lab.root / _COMPLETE).write_text(" ".join(places), encoding="utf-8")


def _timeout(build: Build) -> int:
    return _READY_SECONDS * (10 if any(host.spec.vm for host in build.workers) else 1)


def _wait_for_pods(build: Build) -> None:
    """Wait until the nodes are Ready, DaemonSets are rolled out, and Deployments are available."""
    timeout = f"--timeout={_timeout(build)}s"
    _kubectl(build, "wait", "--for=condition=Ready", "nodes", "--all", timeout)
    if build.layout.own_network:
        return
    columns = "--output=custom-columns=:metadata.namespace,:kind,:metadata.name"
    for line in _kubectl(build, "get", "daemonsets", "--all-namespaces", columns).splitlines():
        _kubectl(build, "rollout", "status", timeout, "--namespace", *line.split())
    _kubectl(build, "wait", "--for=condition=Available", "deployments", "--all", "--all-namespaces", timeout)


def _new_ca(wanted: LayoutCa, now: datetime) -> Pair:
    """Return a CA with its key as cfssl and openssl write it; an API server reads no other as a public key."""
    ca = certificates.new_ca(wanted.name, now)
    if wanted.rsa:
        ca = with_rsa_key(ca)
    key = serialization.load_pem_private_key(ca.key, password=None)
    form, plain = serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption()
    return Pair(ca.certificate, key.private_bytes(serialization.Encoding.PEM, form, plain))


def _each(hosts: Sequence[LabMachine], work: Callable[[LabMachine], None]) -> None:
    with Threads(len(hosts)) as pool:
        list(pool.map(work, hosts))


def _images(lab: Lab, build: Build, store: Path, programs: Mapping[str, Path]) -> list[Path]:
    """Fill the registry. Return the archives that nodes import instead, as on sites where nothing can pull them."""
    shared, cache = lab.root / "shared", store.parent / "build"
    # The guides with Docker ship the network's images as archives.
    offline = build.choices.network.component if build.choices.runtime is LabRuntime.docker else ""
    imported = inventory.images(store, {offline: build.versions[offline]} if offline else {})
    for name in set(inventory.images(store, build.versions)) - set(() if build.layout.pulls_images else imported):
        registry.push(shared / "registry", store / name)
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
    return [Path(shutil.copy(store / name, shared)) for name in imported]


def _packaged_runtime(host: LabMachine) -> dict[str, Path]:
    """Return Debian's containerd, runc and CNI plugins in the image of ``host``, by their names."""
    patterns = ("usr/bin/containerd*", "usr/bin/ctr", "usr/sbin/runc", "usr/lib/cni/*")
    return {path.name: path for pattern in patterns for path in host.disk.base.glob(pattern)}


def _programs(store: Path, versions: Mapping[str, str]) -> dict[str, Path]:
    """Return the binaries in the store by their names."""
    return {
        path.name: path
        for component, version in versions.items()
        for path in (store / component / f"v{version}").glob("*/*")
        if path.is_file()
    }


def _start_runtime(build: Build, archives: Iterable[Path], host: LabMachine) -> None:
    docker = build.choices.runtime is LabRuntime.docker
    if docker:
        host.exec(["groupadd", "--force", "--system", "docker"])
        host.exec(["systemctl", "enable", "--now", "docker.socket"])
    _start(host, [build.choices.runtime.value])
    client = "docker" if docker else f"{build.layout.directory_of('ctr')}/ctr"
    for archive in archives:
        host.exec([*import_command(client), share(host, archive)], timeout=120)


def _run(build: Build, command: str, host: LabMachine) -> None:
    if command:
        host.exec(shlex.split(build.filled(command, host)), timeout=300)


def _run_script(build: Build, host: LabMachine) -> None:
    host.exec(["sh", "-ec", build.filled(build.layout.script, host)])


def _start(host: LabMachine, units: Iterable[str]) -> None:
    host.exec(["systemctl", "daemon-reload"])
    for unit in units:
        host.exec(["systemctl", "enable", "--now", f"{unit}.service"], timeout=_READY_SECONDS)


def _kubectl(build: Build, *words: str, stdin: str = "", check: bool = True) -> str:
    path = f"{build.layout.directory_of('kubectl')}/kubectl"
    argv = [path, f"--kubeconfig={build.layout.kubeconfig}", *words]
    return build.masters[0].exec(argv, stdin=stdin, check=check, timeout=_timeout(build) + 10).out.strip()
