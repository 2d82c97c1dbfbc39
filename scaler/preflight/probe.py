"""Read the facts of a new host for preflight, with one command that changes nothing."""

from __future__ import annotations

import base64
import re
import time
from typing import TYPE_CHECKING, Any, NamedTuple

from pydantic import ValidationError

from scaler.clients.ansible.containerd_files import encode_logins
from scaler.clients.kube import kubeconfig
from scaler.clients.ssh import host_script
from scaler.errors import InputError, PreflightError
from scaler.inventory import node_inputs
from scaler.model import containerd_config, entry_lines, imported_images
from scaler.model.endpoints import is_loopback
from scaler.model.facts import HostFacts
from scaler.model.network import MODULES, PROGRAMS, UNITS
from scaler.model.registries import server_of
from scaler.model.runtime import proxy_environment
from scaler.model.worker_model import NodeValues
from scaler.preflight import cni_plugins, components, containerd_data, disk, kernel, resolv_conf, runtime
from scaler.preflight.leftovers import OF_WORKERS

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Cluster, Host, Settings
    from scaler.model.worker_model import WorkerModel

# Data of an earlier installation damages a new member; a worker does not read it.
OF_MEMBERS = (
    "/var/lib/etcd",
    "/var/lib/etcd/data",
    "/etc/etcd",
    "/etc/systemd/system/etcd.service",
    "/etc/systemd/system/kube-apiserver.service",
)
_NODE = ("containerd", "kubelet", "kube-proxy")
_CONTROL_PLANE = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")


class Probed(NamedTuple):
    """The facts of a host; by how many seconds its clock is ahead, and the maximum error of that."""

    facts: HostFacts
    clock: tuple[float, float]


def request(
    cluster: Cluster,
    host: Host,
    becomes: str,
    ca: bytes,
    endpoints: Sequence[str],
    model: WorkerModel | None,
    leftovers: Sequence[str],
) -> dict[str, Any]:
    """Return what to read on a host that joins the group ``becomes``."""
    settings, services = cluster.settings, _services(cluster, host, becomes, model)
    server = model.kubelet.server if model else settings.endpoint_for(host, master=becomes != "workers")
    local = re.search(r"\b(127\.0\.0\.1|localhost):", server)
    is_master = becomes != "workers"
    variables = cluster.variables_of(host, master=is_master)
    targets = {endpoint: _target(cluster, endpoint, model) for endpoint in endpoints}
    return {
        "spaces": disk.paths(cluster, host, model, master=is_master),
        "leftovers": [
            *leftovers,
            *OF_WORKERS,
            *(OF_MEMBERS if becomes != "workers" else ()),
            *(model.leftovers if model else ()),
        ],
        "sysctls": kernel.SYSCTLS,
        # A name for loopback leads to a load balancer that the host gets only with the join.
        "endpoints": [endpoint for endpoint in endpoints if not is_loopback(targets[endpoint].get("address", ""))],
        "targets": targets,
        "ca_file": "/etc/kubernetes/pki/ca.crt",
        "ca": base64.b64encode(ca).decode(),
        "files": [
            runtime.RUNC_PROFILE,
            resolv_conf.required_file(cluster, host, model),
            *cni_plugins.files(cluster),
            *(model.packages if model else ()),
            *(model.paths_on(NodeValues(host.name, host.address)) if model else ()),
        ],
        "resolv_confs": resolv_conf.files_to_read(cluster, [host], model),
        "modules": MODULES,
        "further_modules": sorted({*kernel.IPTABLES_MODULES, *kernel.loaded_at_join(cluster, host, model)}),
        "programs": PROGRAMS,
        "units": UNITS,
        "services": services,
        "balancers": components.balancer_programs(cluster, host, worker=True) if becomes == "workers" else [],
        "mirrors": variables.get("registry_mirrors", settings.registry_mirrors),
        "registries": {} if becomes == "etcd" else registries(cluster, host, master=is_master),
        "containerd": containerd_data.request(variables, model),
        "containerd_root": containerd_config.root_of(variables),
        "environments": {"containerd.service": containerd_proxy(settings, host)},
        "api_clients": [name for name in services if name.startswith(("kube", "etcd")) and not local],
        "images": [] if model or leftovers or becomes == "etcd" else _images_to_pull(settings),
    }


def _target(cluster: Cluster, endpoint: str, model: WorkerModel | None) -> dict[str, str]:
    """Return the name by which to verify ``endpoint``, and its address in the model's /etc/hosts; both may be empty."""
    if model is None:
        return {}
    host = endpoint.rpartition(":")[0]
    name = model.kubelet.server_name
    if not name and any(host == master.address for master in cluster.masters):
        name = kubeconfig.read(cluster.settings.admin_kubeconfig).server_name
    addresses = entry_lines.addresses_by_name(model.hosts).get(host.lower(), ())
    return {"name": name, "address": min(addresses, default="")}


def _images_to_pull(settings: Settings) -> list[str]:
    """Return the images that a new node has to pull; none if the inventory's own archives may have them."""
    imported = imported_images.among(settings.images)
    if len(imported) < len(settings.images):
        return []
    needed = (settings.pause_image, settings.verify_image)
    return [image for image in needed if imported_images.full_name(image) not in imported]


def registries(cluster: Cluster, host: Host, *, master: bool) -> dict[str, dict[str, str]]:
    """Return the CA and the login that containerd gets for each server."""
    try:
        accesses = node_inputs.read_registries(cluster, host, master=master)
    except InputError:
        # The check "runtime" reports it.
        return {}
    logins = encode_logins(accesses)
    by_server = {server_of(name): access for name, access in accesses.items()}
    return {name: {"ca": access.get("pem", ""), "login": logins.get(name, "")} for name, access in by_server.items()}


def containerd_proxy(settings: Settings, host: Host) -> dict[str, str]:
    """Return the environment that scaler gives containerd."""
    if not settings.containerd_proxy:
        return {}
    return proxy_environment(
        settings.containerd_proxy,
        settings.containerd_no_proxy,
        networks=[host.address, *settings.pod_networks, *settings.service_networks],
        domain=settings.cluster_domain,
        endpoint=settings.api_endpoint,
    )


def _environment_text(model: WorkerModel, name: str) -> str:
    """Return the variables of a unit as NAME=VALUE, followed by its command, which may set more of them."""
    unit = model.parsed_unit(name)
    assignments = [f"{variable}={value.text}" for variable, value in unit.environment(model.texts.get).items()]
    return "\n".join([*assignments, *unit.values("ExecStart")])


def _services(cluster: Cluster, host: Host, becomes: str, model: WorkerModel | None) -> dict[str, str]:
    """Return the units that the host gets, each with the lines in which it sets exceptions from a proxy."""
    if model:
        texts = {unit: _environment_text(model, unit) for unit in model.units}
    else:
        master = (*_NODE, *_CONTROL_PLANE, *(["etcd"] if cluster.has_stacked_etcd else []))
        texts = {f"{name}.service": "" for name in {"workers": _NODE, "masters": master, "etcd": ("etcd",)}[becomes]}
        own = cluster.variables_of(host).get("kubelet_environment")
        if isinstance(own, list) and becomes != "etcd":
            texts["kubelet.service"] = " ".join(map(str, own))
    exceptions = re.compile(r"(?i)\bno_proxy=[^\s\"']*")
    return {unit: f"Environment={' '.join(exceptions.findall(text))}" for unit, text in texts.items()}


def read(ssh: Ssh, host: Host, wanted: dict[str, Any], logged_in: Callable[[], None] = lambda: None) -> Probed:
    """Run the probe on ``host``, after a call of ``logged_in``; raises PreflightError if it does not run."""
    # The login must not count as an error of the host's clock.
    ssh.run(host, ["true"])
    logged_in()
    before = time.time()
    result = host_script.run(ssh, host, "probe.read", wanted)
    after = time.time()
    if result.status != 0:
        host_script.must_be_usable(ssh, host, "the probe did not run")
        raise PreflightError(
            f"{host.name}: the probe did not run with {host.connection.python}: {host_script.cause(result)}",
            hint="it needs the whole standard library: set ansible_python_interpreter to a complete Python",
        )
    try:
        facts = HostFacts.model_validate_json(result.out)
    except ValidationError as e:
        raise PreflightError(
            f"{host.name}: unexpected output from the host probe: {e.errors(include_url=False)[0]['msg']}"
        ) from e
    return Probed(facts, facts.clock_offset(before, after))
