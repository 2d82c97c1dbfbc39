"""Build workers, and the nodes of masters, from the model of a running node of an adopted cluster."""

from __future__ import annotations

import base64
import re
import secrets
from contextlib import suppress
from datetime import timedelta
from itertools import pairwise
from pathlib import PurePosixPath
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler import preflight
from scaler.clients.ansible.payload import CACHE
from scaler.clients.kube import Kube, kubeconfig, resources
from scaler.clients.local.files import write_atomically
from scaler.clients.parallel import Threads
from scaler.clients.ssh import is_unanswered, on_each
from scaler.clients.ssh.addresses import accept_ra_sysctls, node_ip6
from scaler.errors import PreflightError, ScalerError, StepError
from scaler.host.read.files import ACCEPT_RA
from scaler.install import etc_hosts
from scaler.install.builds import NodeBuild
from scaler.install.node_access import RENEWAL_BINDING, allow_renewal
from scaler.install.reference import (
    binaries,
    bundle,
    master_routes,
    node_signer,
    pod_files,
    route_keeper,
    route_unit,
    stored,
    system,
    worker,
)
from scaler.install.reference.build import differences, moved_names
from scaler.install.reference.images import fetch_images, from_offline_import, image_client
from scaler.install.workers import (
    API_CLIENT_SIGNER,
    POD_CIDRS,
    NodeInstaller,
    TemplateWorkers,
    WorkerInstaller,
    has_cached,
    read_ipv6,
    record_expiry,
    route_warnings,
    sign_requests,
    signing_request,
)
from scaler.migrations import worker_models
from scaler.model import entry_lines
from scaler.model.endpoints import by_family, first_ipv6, split_pair
from scaler.model.findings import Finding
from scaler.model.names import is_address
from scaler.model.node_marks import Marks
from scaler.model.plans.plan import FromModel, NodeEntries
from scaler.model.worker_model import ModelFile, NodeValues, is_for_peers
from scaler.network import cni, pod_cidrs
from scaler.pki.approval import CLIENT_SIGNER, SERVING_SIGNER
from scaler.pki.certificates import (
    CLIENT,
    SERVER,
    CertificateSubject,
    Pair,
    issue,
    new_key,
    pem,
    request,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
    from pathlib import Path

    from scaler.clients.clock import Clock
    from scaler.clients.local.store import Store
    from scaler.clients.ssh import Ssh
    from scaler.install.reference.worker import RunningWorker
    from scaler.install.transfer import HostFile
    from scaler.install.workers import JoinContext, PlanningSession, Progress
    from scaler.model.inventory import Cluster, Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.state import ClusterState, Node
    from scaler.model.worker_model import Client, WorkerModel

# How many workers are tried until one answers.
_MAX_SOURCE_HOSTS = 3
_ADDRESS = re.compile(r"[\d.]+$|.*:")


class AdoptedWorkers(TemplateWorkers):
    """The workers of an adopted cluster that has no worker model: new ones get scaler's files."""

    detached_groups = ("workers", "masters")

    def entries_to_remove(self, cluster: Cluster, state: ClusterState, hosts: Sequence[Host]) -> NodeEntries:
        """Return only the masters that may route via ``hosts``: scaler wrote no entries for them on other hosts."""
        return _with_masters(NodeEntries(), cluster, state, hosts)


class ModelWorkers(WorkerInstaller):
    """Workers get the files of the worker model in ``directory``, and the programs of a running node."""

    detached_groups = AdoptedWorkers.detached_groups

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def usable_model(self) -> WorkerModel:
        """Read the model; raises PreflightError if it has undecided differences or lacks secret files."""
        directory = self._directory
        model = stored.read(directory, must_decrypt=True)
        if model.undecided:
            raise PreflightError(
                "\n".join([f"some workers differ from the model of {model.reference}:", *model.undecided]),
                hint=f"if new workers are to be like {model.reference}, delete 'undecided' in "
                f"{directory / stored.INDEX}; or choose another node: {_refresh_command('NODE')}; nothing was changed",
            )
        if secret := [path for path in model.files if path not in model.texts]:
            raise PreflightError(
                f"the worker model lacks files with a key, token or password: {', '.join(secret)} on {model.reference}",
                hint="if new workers need them: scaler adopt --refresh --with-secrets; or provide "
                f"{', '.join(str(stored.local_path(directory, path)) for path in secret)}; if they do not, "
                f"list them under 'ignored' in {directory / stored.INDEX}; nothing was changed",
            )
        return model

    def fetch_programs(self, session: PlanningSession, hosts: Sequence[Host], progress: Progress) -> None:
        """Copy the model's programs from a worker."""
        model = self.usable_model()
        if all(binaries.has_copy(program.sha256) for program in model.programs.values()):
            return
        # Copying is slow, so a wrong login is reported first.
        refused = binaries.check_logins(session.ssh, hosts)
        if refused and len(refused) == len(hosts):
            raise preflight.error(refused)
        binaries.fetch_programs(session.ssh, source_hosts(session.cluster, model), model.programs, progress)

    def prepare_build(
        self, session: PlanningSession, state: ClusterState, hosts: Sequence[Host], progress: Progress, *, joining: bool
    ) -> NodeBuild:
        """Compare the model with a running worker, and copy that worker's programs and images."""
        del hosts
        if not joining:
            return NodeBuild()
        model = worker_models.migrate(self.usable_model(), state)
        now = session.clock.now()
        masters = running_masters(session.cluster, state)
        with Threads(1) as pool:
            ca_search = pool.submit(node_signer.find_ca, session.ssh, masters, session.cluster.settings.pki_dir, now)
            running = _read_running(session, model, state, progress)
        ca = ca_search.result()
        warnings: list[Finding] = []
        if running:
            self._must_equal(model, running)
            fix = f"to update the worker model: {_refresh_command(running.node.name)}"
            warnings += [
                Finding.action("model-address-outdated", moved, fix=fix) for moved in moved_names(model, running)
            ]
        source = copy_from_node(session, model, state, running, progress, warn=warnings.append)
        source = node_signer.with_signer(source, ca, now, warn=warnings.append)
        return NodeBuild("model", source, warnings=tuple(warnings))

    def _must_equal(self, model: WorkerModel, running: RunningWorker) -> None:
        """Refuse a model that differs from ``running``."""
        name, different = running.node.name, list(differences(model, running))
        if different:
            raise PreflightError(
                "\n".join([f"the running node {name} differs from the worker model:", *different]),
                hint=f"if {name} is right: {_refresh_command(name)}; if the model is right, give these files "
                f"'compare: false', or list them under 'ignored', in {self._directory / stored.INDEX}; "
                "nothing was changed",
            )

    def complete_build(
        self, session: PlanningSession, state: ClusterState, hosts: Sequence[Host], build: NodeBuild
    ) -> NodeBuild:
        """Add the pod files, pod CIDRs, /etc/hosts entries and routes of ``hosts``, and the plan's warnings."""
        if not (hosts and (source := build.source)):
            return NodeBuild()
        route_unit.must_know_routes(source, state, hosts)
        cluster, left_out = session.cluster, list[Finding]()
        with Threads(1) as pool:
            planned = pool.submit(entries_to_add, session, source.model, state, hosts, left_out.append)
            source, warnings = pod_files.complete(session, state, hosts, source)
            not_copied = []
            if node := cluster.hosts().get(source.compared):
                known = system.copied_paths(source.model, node)
                not_copied = [*system.warnings(session.ssh, node, hosts, known, update=_refresh_command(node.name))]
        entries = planned.result()
        warnings += [*build.warnings, *_model_warnings(source, cluster), *route_warnings(entries, state, hosts)]
        warnings += [*left_out, *not_copied, *etc_hosts.warnings(session.ssh, cluster, hosts, entries)]
        return NodeBuild("model", with_pod_cidrs(source, cluster, state, hosts), entries, tuple(warnings))

    def refuse_hosts(self, ssh: Ssh, hosts: Sequence[Host]) -> Mapping[str, ScalerError]:
        """Refuse hosts of another architecture than the model's programs."""
        model = stored.read(self._directory)
        return binaries.architecture_errors(ssh, hosts, model.programs, model.reference)

    def describe_prefetch(self, settings: Settings) -> list[str]:
        """Refer to the model's index, which lists the programs."""
        del settings
        return [f"Keep only the programs listed in {self._directory / stored.INDEX} in {CACHE}."]

    def prefetch_playbook(self) -> tuple[str, dict[str, Any]]:
        """Return the playbook, with the model's programs."""
        return bundle.PLAYBOOK, bundle.cache_variables(stored.read(self._directory))

    def prefetch_files(self, store: Store, settings: Settings) -> Sequence[HostFile]:
        """Return the model's programs."""
        del store, settings
        return binaries.host_files(bundle.binary_files(stored.read(self._directory), {}))

    def is_prefetched(self, ssh: Ssh, store: Store, settings: Settings, host: Host) -> bool:
        """Return whether the host's cache has exactly the model's programs."""
        return has_cached(ssh, host, {file.digest for file in self.prefetch_files(store, settings)})

    def entries_to_remove(self, cluster: Cluster, state: ClusterState, hosts: Sequence[Host]) -> NodeEntries:
        """Return the masters that resolve node names, and the nodes with routes."""
        if not cluster.settings.masters_are_nodes and any(host in cluster.masters for host in hosts):
            return NodeEntries()
        model = stored.read(self._directory)
        masters = [each.name for each in cluster.masters if model.control_plane.needs_names and each not in hosts]
        return _with_masters(_entries(cluster, model, state, hosts, masters), cluster, state, hosts)

    def foreign_units(self) -> Sequence[str]:
        """Return the model's units."""
        return stored.read(self._directory).units


class ModelNodes(NodeInstaller):
    """Nodes get the files of a model, and certificates that are signed in advance, so they need no token."""

    playbook = bundle.PLAYBOOK

    def __init__(self, plan: Plan, source: FromModel) -> None:
        model = source.model
        self._source, self._model, self._from_master = source, model, plan.from_master is not None
        self.units = tuple(dict.fromkeys((*self.units, *model.units)))
        self.marks = Marks(labels=model.labels, taints=model.taints, annotations=model.annotations)
        self.uses_pod_cidr, self.pod_cidrs = model.uses("pod_cidr"), source.pod_cidrs
        self._addresses6 = plan.entries.addresses6 if plan.entries else {}
        self.cordoned_like = source.compared if source.cordoned else ""
        self.sends_requests = model.kubelet.requests_serving

    def initial_resources(self, kube: Kube) -> dict[str, str]:
        """Leave room for static pods: a kubelet admits them before its first report, and does not try again."""
        initial = super().initial_resources(kube)
        if self._model.has_static_pods:
            running = kube.find(resources.NODES, self._source.compared or self._model.reference) or {}
            allocatable = running.get("status", {}).get("allocatable", {})
            # Extended resources may be those of that host alone.
            initial |= {name: amount for name, amount in allocatable.items() if "/" not in name}
        return initial

    def describe_credentials(self) -> list[str]:
        """List the certificates, with the expiry date of each certificate that is not renewed automatically."""
        others = {
            "the kubelet's serving certificate": self._model.kubelet.serving,
            "kube-proxy's certificate": self._model.kube_proxy,
        }
        expiry = f"it expires on {self._source.expires}"
        if place := self._source.ca_key_from:
            # The plan's warning says how to renew them.
            issued = ["the kubelet's client certificate", *(what for what, needed in others.items() if needed)]
            return [f"Read the CA's key from {place}.", *(f"Issue {what}; {expiry}." for what in issued)]
        expiry += ", unless `certs renew` renews it"
        return [
            "Have the cluster sign the kubelet's client certificate, which the kubelet renews.",
            f"Allow the renewal with the ClusterRoleBinding {RENEWAL_BINDING}, which stays.",
            *(f"Have the cluster sign {what}; {expiry}." for what, needed in others.items() if needed),
        ]

    def issue_credentials(self, context: JoinContext, hosts: Sequence[Host]) -> dict[str, str]:
        """Get the certificates of all hosts, then write each host's credentials."""
        results = on_each(hosts, lambda host: self._values(context, host))
        wanted: list[_Wanted] = []
        for values in results.values():
            if not isinstance(values, ScalerError):
                wanted += [_Wanted(values, signer, subject) for signer, subject in _subjects(self._model, values)]
        if wanted:
            pairs = (_issue_with_ca if self._source.ca_key_from else _request_from_cluster)(context, wanted)
            ca = kubeconfig.read(context.cluster.settings.admin_kubeconfig).ca_data
            for (values, signer, _), pair in zip(wanted, pairs, strict=True):
                for file, content in _credential_files(self._model, values, signer, pair, ca):
                    write_atomically(context.secrets(values.node_name) / file, content, mode=0o600)
        return {name: each.message for name, each in results.items() if isinstance(each, ScalerError)}

    def describe_files(self, settings: Settings) -> list[str]:
        """Describe the model's files, programs, units and images."""
        model, compared = self._model, self._source.compared
        origin = "the reference master's node" if self._from_master else settings.worker_model
        same = f", which match the running node {compared}" if compared else ""
        copied = pod_files.describe({path: file for path, file in model.pod_files.items() if file.copied})
        units = ", ".join(unit.removesuffix(".service") for unit in model.units)
        return [
            f"Write the {len(model.files)} files of {origin}{same}.",
            *([f"These files include copies from a running node: {copied}."] if copied else []),
            f"Install {', '.join(PurePosixPath(path).name for path in model.programs)}.",
            f"Create missing directories, and start {units}.",
            *route_keeper.describe(model),
            *(f"Import the image {image}." for image in self._source.images),
        ]

    def binaries(self, context: JoinContext, host: Host) -> Sequence[HostFile]:
        """Return the model's programs and images; programs that planning has left on the running node are fetched."""
        del host
        files = binaries.host_files(bundle.binary_files(self._model, self._source.images))
        source = context.cluster.hosts().get(self._source.compared)
        return binaries.with_fetch(files, context.ssh, source, context.say_in_any_step)

    def variables(self, context: JoinContext, host: Host, batch: Sequence[Host]) -> dict[str, Any]:
        """Return the model's bundle, with the routes to all other nodes and the masters that are in service."""
        routes = dict(self._source.routes)
        for each in batch:
            routes |= self._values(context, each).routes
        model = self._model.with_masters({master.name: master.address for master in context.masters})
        values = self._values(context, host)
        dual_stack = values.node_ip6 or context.cluster.settings.dual_stack
        if dual_stack and (text := "".join(f"{name} = 2\n" for name in accept_ra_sysctls(context.ssh, host))):
            files, texts = model.files | {ACCEPT_RA: ModelFile()}, model.texts | {ACCEPT_RA: text}
            model = model.model_copy(update={"files": files, "texts": texts})
        model = route_keeper.added_to(model, context.ssh, host, context.cluster.settings.pod_networks)
        client = image_client(model, context.cluster.settings.kubernetes_version)
        return bundle.install_variables(
            model,
            values,
            routes,
            self._source.images,
            context.secrets(host.name),
            client,
            renews=not self._source.ca_key_from,
        )

    def start_kubelet(self, context: JoinContext, host: Host) -> bool:
        """Check only for the serving certificate: the kubelet has started with its client certificate."""
        serving = f"{self._model.kubelet.cert_dir}/kubelet-server-current.pem"
        return not self.sends_requests or context.ssh.run(host, ["test", "-e", serving]).status == 0

    def addresses(self, context: JoinContext, host: Host) -> frozenset[str]:
        """Return the host's address, and its IPv6 address if the model has one."""
        return frozenset({host.address, self._values(context, host).node_ip6} - {""})

    def earliest_heartbeat(self, clock: Clock) -> float:
        """Accept any heartbeat: the kubelet may have reported already, and reports again only after minutes."""
        del clock
        return 0.0

    def address_error(self, host: Host, node: Node) -> str:
        """Return an error if the Node's address is not the inventory's; without --node-ip the kubelet chooses it."""
        if node.internal_ip in {"", host.address}:
            return ""
        return (
            f"its kubelet reports the address {node.internal_ip}, the inventory has {host.address}: "
            "correct the inventory, or give the kubelet --node-ip in the worker model"
        )

    def _values(self, context: JoinContext, host: Host) -> NodeValues:
        address6 = self._addresses6.get(host.name, "")
        if host.name in self._addresses6 and not address6:
            address6 = read_ipv6(context, host, self._source.compared)
        cidrs = split_pair(context[POD_CIDRS].get(host.name, ""))
        return NodeValues(host.name, host.address, address6, *cidrs)


class _Wanted(NamedTuple):
    """A certificate that a new node needs."""

    node: NodeValues
    signer: str
    subject: CertificateSubject


def _request_from_cluster(context: JoinContext, wanted: Sequence[_Wanted]) -> list[Pair]:
    """Have the controller manager sign the certificates, and let the kubelets renew theirs."""
    keys = {f"scaler-{context.run}-{secrets.token_hex(6)}": new_key() for _ in wanted}
    objects = []
    for (name, key), (_, signer, subject) in zip(keys.items(), wanted, strict=True):
        purpose = "server auth" if signer == SERVING_SIGNER else "client auth"
        # Signers for kubelets before 1.27 insist on key encipherment.
        usages = ["digital signature", "key encipherment", purpose]
        objects.append(signing_request(name, request(key, subject), signer, usages))
    allow_renewal(context.kube, {each.node.node_name for each in wanted}, create=True)
    context.kube.create(objects)
    signed = sign_requests(context, keys, "the nodes' certificates")
    return [Pair(base64.b64decode(signed[name]), pem(key)) for name, key in keys.items()]


def _issue_with_ca(context: JoinContext, wanted: Sequence[_Wanted]) -> list[Pair]:
    """Issue the certificates on this machine. No plan has the CA's key, so it is read again."""
    now = context.clock.now()
    ca = node_signer.find_ca(context.ssh, context.masters, context.cluster.settings.pki_dir, now)
    if ca is None:
        raise StepError("the masters have changed since the plan, or do not answer", hint="run the same command again")
    pairs = [
        issue(ca.pair, each.subject, [SERVER if each.signer == SERVING_SIGNER else CLIENT], now) for each in wanted
    ]
    record_expiry(context, [pair.certificate for pair in pairs])
    return pairs


def running_masters(cluster: Cluster, state: ClusterState) -> Sequence[Host]:
    """Return the masters without those whose Node is not Ready, unless none would be left."""
    not_ready = {node.name for node in state.nodes if not node.ready}
    return [master for master in cluster.masters if master.name not in not_ready] or cluster.masters


def _subjects(model: WorkerModel, values: NodeValues) -> Iterator[tuple[str, CertificateSubject]]:
    """Yield signer and subject of each certificate of a node."""
    node = CertificateSubject(values.fill(model.kubelet.user), model.kubelet.group)
    yield CLIENT_SIGNER, node
    if model.kubelet.serving:
        names = dict.fromkeys(map(values.fill, model.kubelet.serving.names))
        addresses = tuple(filter(_ADDRESS.match, names))
        yield SERVING_SIGNER, node._replace(dns=tuple(n for n in names if n not in addresses), addresses=addresses)
    if model.kube_proxy:
        yield API_CLIENT_SIGNER, CertificateSubject(values.fill(model.kube_proxy.user), model.kube_proxy.group)


def _credential_files(
    model: WorkerModel, values: NodeValues, signer: str, pair: Pair, ca: str
) -> Iterator[tuple[str, bytes]]:
    if signer == CLIENT_SIGNER:
        current = dict.fromkeys(("client-certificate", "client-key"), values.fill(bundle.current_certificate(model)))
        yield "ca.crt", base64.b64decode(ca)
        yield "kubelet.pem", pair.certificate + pair.key
        yield "kubelet.kubeconfig", _kubeconfig(model.kubelet, values, ca, current)
    elif signer == SERVING_SIGNER:
        yield from zip(("serving.crt", "serving.key"), pair, strict=True)
    elif model.kube_proxy:
        yield "kube-proxy.kubeconfig", _kubeconfig(model.kube_proxy, values, ca, kubeconfig.embedded_user(*pair))


def _kubeconfig(client: Client, values: NodeValues, ca: str, user: Mapping[str, str]) -> bytes:
    server = {"server": values.fill(client.server), "certificate-authority-data": ca}
    if client.server_name:
        server["tls-server-name"] = client.server_name
    return kubeconfig.render_for(server, user)


def source_hosts(cluster: Cluster, model: WorkerModel, state: ClusterState | None = None) -> list[Host]:
    """Return a few workers that should equal the model, the reference node first; with ``state`` only Ready ones."""
    ready = list(cluster.working())
    if state is not None:
        nodes = {node.name: node for node in state.nodes}
        # Nodes of another architecture have other programs.
        arch = nodes[model.reference].arch if model.reference in nodes else binaries.architecture(model.programs)
        alike = {name for name, node in nodes.items() if node.ready and (not arch or node.arch in {"", arch})}
        ready = [host for host in ready if host.name in alike]
    return sorted(ready, key=lambda host: (host.name != model.reference, host.name not in model.verified))[
        :_MAX_SOURCE_HOSTS
    ]


def copy_from_node(
    session: PlanningSession,
    model: WorkerModel,
    state: ClusterState,
    running: RunningWorker | None,
    progress: Progress,
    *,
    warn: Callable[[Finding], None],
) -> FromModel:
    """Copy the images of the ``running`` node and inspect its programs; without one, copy both from a master."""
    if running:
        source = session.cluster.hosts()[running.node.name]
        # The run copies these, and only if no worker serves them.
        there = {path: each for path, each in model.programs.items() if running.setup.programs.get(path) == each.sha256}
        binaries.inspect_programs(session.ssh, source, there)
        others = {path: each for path, each in model.programs.items() if path not in there}
        binaries.fetch_programs(session.ssh, [source], others, progress)
        images = _images(session, model, source, progress)
    else:
        masters = [host for host in session.cluster.masters if (node := state.node(host.name)) and node.ready]
        binaries.fetch_programs(session.ssh, masters, model.programs, progress)
        images = _masters_images(session, model, masters, progress)
    settings = session.cluster.settings
    if image_client(model, settings.kubernetes_version):
        reference = session.cluster.hosts().get(running.node.name if running else model.reference)
        images |= from_offline_import(session.store, settings.for_host(reference) if reference else settings, images)
    if failed := ", ".join(image for image, digest in images.items() if not digest):
        origin = running.node.name if running else "a master"
        message = f"{origin} cannot export its imported images {failed}"
        warn(Finding.action("images-not-copied", message, fix="if new nodes cannot pull them, import them there"))
    routes = running.routes if running else {}
    allocated = (by_family((node.internal_ip, node.internal_ip6), node.spec.pod_cidrs) for node in state.nodes)
    routes = {address: cidr or routes.get(address, "") for each in allocated for address, cidr in each.items()}
    return FromModel(
        model=model.with_nodes(running.setup.node_names if running else ()),
        expires=(session.clock.now() + timedelta(days=model.control_plane.certificate_days)).date(),
        compared=running.node.name if running else "",
        routes={address: cidr for address, cidr in routes.items() if cidr},
        images={image: digest for image, digest in images.items() if digest},
    )


def _images(session: PlanningSession, model: WorkerModel, host: Host, progress: Progress) -> dict[str, str]:
    settings = session.cluster.settings
    client, wanted = image_client(model, settings.kubernetes_version), (settings.pause_image, settings.verify_image)
    return fetch_images(session.ssh, session.kube, host, client, wanted, progress) if client else {}


def _masters_images(
    session: PlanningSession, model: WorkerModel, masters: Sequence[Host], progress: Progress
) -> dict[str, str]:
    """Return the images of the first master that answers and has the architecture of the model."""
    others = binaries.architecture_errors(session.ssh, masters, model.programs, model.reference)
    for host in (each for each in masters if each.name not in others):
        with suppress(ScalerError):
            return _images(session, model, host, progress)
    return {}


def _read_running(
    session: PlanningSession, model: WorkerModel, state: ClusterState, progress: Progress
) -> RunningWorker | None:
    errors, nodes = [], {node.name: node for node in state.nodes}
    for host in source_hosts(session.cluster, model, state):
        progress(f"comparing the worker model with {host.name}")
        try:
            return _read_node(session, model, nodes[host.name])
        except ScalerError as e:
            errors.append(e.message)
    if errors:
        raise PreflightError(
            "\n".join(["the worker model cannot be compared with a running node:", *errors]),
            hint="fix the error on one of these nodes; nothing was changed",
        )
    return None


def _read_node(session: PlanningSession, model: WorkerModel, node: Node) -> RunningWorker:
    host, pod_cidr = session.cluster.hosts()[node.name], session.cluster.settings.pod_cidr
    daemonset, paths = model.control_plane.network_daemonset, (*model.files, *model.programs)
    return worker.read(session.ssh, host, node, pod_cidr, daemonset=daemonset, paths=paths)


def _refresh_command(node: str) -> str:
    return f"scaler adopt --refresh --reference {node}"


def with_pod_cidrs(source: FromModel, cluster: Cluster, state: ClusterState, hosts: Sequence[Host]) -> FromModel:
    """Add pod CIDRs for ``hosts`` to ``source``, if nodes need them and the controller manager allocates none."""
    settings, model = cluster.settings, source.model
    if model.control_plane.allocates_pod_cidrs or not (
        model.uses("pod_cidr") or cni.driver_for(settings.cni).needs_pod_cidr
    ):
        return source
    if model.uses("pod_cidr6") and not settings.dual_stack:
        raise PreflightError(
            f"{model.reference} has an IPv6 pod CIDR, but pod_cidr has only {settings.pod_cidr}",
            hint="write both networks into pod_cidr, and set pod_cidr_node_mask_ipv6; nothing was changed",
        )
    known = {
        node.name: [*node.spec.pod_cidrs, *filter(None, map(source.routes.get, (node.internal_ip, node.internal_ip6)))]
        for node in state.nodes
    }
    given = {host.name: split_pair(str(host.variables.get("node_pod_cidr") or "")) for host in hosts}
    masks = settings.node_masks
    if not (model.uses("pod_cidr6") or any(map(first_ipv6, known.values()))):
        # pod_cidr may list both address families although the nodes use only the first.
        masks = {settings.pod_networks[0]: settings.pod_cidr_node_mask}
    return source.model_copy(update={"pod_cidrs": pod_cidrs.choose_pairs(masks, known, given)})


def _model_warnings(source: FromModel, cluster: Cluster) -> Iterator[Finding]:
    """Yield what is uncertain about the model; the smoke tests of each new node settle what is only a note."""
    model, sandbox = source.model, cluster.settings.pause_image
    if not source.compared:
        yield Finding.note(
            "model-not-compared", "the worker model is not compared with a running node: no worker is Ready"
        )
    if not model.verified[1:]:
        yield Finding.note(
            "model-not-verified", f"the worker model is not verified: no second worker equals {model.reference}"
        )
    if sandbox not in source.images:
        message = f"the sandbox image {sandbox} cannot be copied from a running node: new nodes have to pull it"
        yield Finding.note("sandbox-image-not-copied", message)
    if model.lacks_routes:
        message = "no unit of the worker model sets routes to pods"
        yield Finding.action("pod-routes-missing", message, fix="your network has to route the pod CIDRs of new nodes")


def entries_to_add(
    session: PlanningSession,
    model: WorkerModel,
    state: ClusterState,
    hosts: Sequence[Host],
    warn: Callable[[Finding], None] | None = None,
) -> NodeEntries:
    """Return the /etc/hosts entries and routes to add for the new ``hosts``.

    Raises PreflightError if an API server could not resolve the name of a new node. With ``warn``, a master that is
    down is left out, unless all masters are down.
    """
    cluster, settings = session.cluster, session.cluster.settings
    needs_names = model.control_plane.needs_names
    masters = cluster.masters if needs_names or (settings.masters_are_nodes and model.uses("peer_ip")) else ()
    without_node = master_routes.without_node(cluster, state)
    known = {model.reference, *(node.name for node in state.nodes)}

    def lacks_names(master: Host) -> bool:
        if needs_names:
            return _lacks_names(session, master, hosts, known - {master.name})
        session.ssh.run(master, ["true"])
        return False

    with Threads(1) as pool:
        reading = pool.submit(on_each, without_node, lambda master: master_routes.read(session.ssh, master, settings))
        lacking = on_each(masters, lacks_names)
    routings = reading.result()
    answering = [routing for routing in routings.values() if not isinstance(routing, ScalerError)]
    # Without any node, the masters have no route that could show whether they need one.
    may_need_routes = model.control_plane.needs_routes or (model.uses("peer_ip") and not state.nodes)
    routed = bool(without_node) and (may_need_routes or master_routes.route_each_node(answering, settings, state))
    if routed:
        lacking |= {name: error for name, error in routings.items() if isinstance(error, ScalerError)}
    down = [name for name, e in lacking.items() if is_unanswered(e)]
    if warn and len(down) < len(cluster.masters):
        for name in down:
            del lacking[name]
            warn(_down_master_warning(name, model, hosts, routed=routed))
    for error in lacking.values():
        if isinstance(error, ScalerError):
            raise error
    entries = _entries(cluster, model, state, hosts, [name for name, lacks in lacking.items() if lacks])
    lines = hosts_file_lines(cluster, state, hosts, model.hosts, model.node_names)
    # The Node of a master that has just failed is still Ready.
    routes_on = tuple(name for name in (*entries.routes_on, *(routings if routed else ())) if name not in down)
    return entries.model_copy(
        update={
            "hosts": lines,
            "routes_on": routes_on,
            "without_node": tuple(name for name in routings if name not in down),
            "addresses6": _choose_ipv6(session, model, state, hosts),
        }
    )


def _down_master_warning(master: str, model: WorkerModel, hosts: Sequence[Host], *, routed: bool) -> Finding:
    needs = []
    if model.control_plane.needs_names:
        lines = ", ".join(f"'{host.address} {host.name}'" for host in hosts)
        needs.append(f"kubectl logs and exec need {lines} in its /etc/hosts or DNS")
    if routed:
        needs.append(f"repair its routes to pods: scaler add-master {master}")
    elif not needs:
        needs.append("it needs routes to the pods of the new nodes")
    return Finding.action(
        "master-down", "it does not answer", fix=f"if it returns, {', and '.join(needs)}", subject=master
    )


def _choose_ipv6(
    session: PlanningSession, model: WorkerModel, state: ClusterState, hosts: Sequence[Host]
) -> dict[str, str]:
    """Return the IPv6 address of each of ``hosts``, if the model needs one; raises PreflightError if one has none."""
    if not (model.uses("node_ip6") or model.uses("peer_ip6")):
        return {}
    near = first_ipv6(node.internal_ip6 for node in sorted(state.nodes, key=lambda node: node.name != model.reference))
    if model.uses("peer_ip6") and state.nodes and not near:
        raise PreflightError(
            f"{model.reference} has IPv6 routes to the pods of other nodes, but no Node reports an IPv6 address",
            hint="give each kubelet --node-ip=IPV4,IPV6, then run: scaler adopt --refresh; nothing was changed",
        )
    chosen = {host.name: host.node_ip6 or "" for host in hosts}
    # A host with power control may be off until the run boots it.
    running = [host for host in hosts if not host.power]
    for name, result in on_each(running, lambda host: node_ip6(session.ssh, host, near)).items():
        if isinstance(result, ScalerError):
            raise result
        chosen[name] = result
    return chosen


def hosts_file_lines(
    cluster: Cluster, state: ClusterState, hosts: Sequence[Host], lines: Sequence[str], former: Iterable[str]
) -> tuple[str, ...]:
    """Adapt the ``lines`` of a reference's /etc/hosts for new ``hosts``: current nodes replace ``former`` nodes."""
    nodes = {node.name: node.internal_ip for node in state.nodes if node.internal_ip}
    nodes |= {host.name: host.address for host in (*cluster.masters, *cluster.etcd, *cluster.workers, *hosts)}
    known = {name: address for name, address in sorted(nodes.items()) if name != address and is_address(address)}
    return entry_lines.with_nodes(lines, known, set(former))


def _lacks_names(session: PlanningSession, master: Host, hosts: Sequence[Host], nodes: set[str]) -> bool:
    lacks = False
    for host in hosts:
        output = session.ssh.run(master, ["getent", "ahosts", host.name]).out
        addresses = sorted({line.split()[0] for line in output.splitlines()})
        if host.address in addresses:
            continue
        text = session.ssh.run(master, ["cat", "/etc/hosts"]).out
        if addresses or (nodes.isdisjoint(text.split()) and not entry_lines.has_generated_lines(text)):
            raise PreflightError(
                f"the API server on {master.name} finds kubelets by name, and {host.name} "
                f"{f'is {addresses[0]}' if addresses else 'is unknown'} there: kubectl logs and exec would fail",
                hint=f"let {host.name} resolve to {host.address} there, in DNS or /etc/hosts; nothing was changed",
            )
        lacks = True
    return lacks


def _with_masters(entries: NodeEntries, cluster: Cluster, state: ClusterState, hosts: Sequence[Host]) -> NodeEntries:
    """Add the masters that are no Nodes to the ``entries`` of the leaving ``hosts``, if these are workers."""
    masters = tuple(master.name for master in master_routes.without_node(cluster, state))
    if not masters or any(host.name in masters for host in hosts):
        return entries
    nodes = filter(None, (state.node(host.name) for host in hosts))
    addresses6 = {node.name: node.internal_ip6 for node in nodes if node.internal_ip6}
    routes_on = (*entries.routes_on, *masters)
    return entries.model_copy(update={"without_node": masters, "routes_on": routes_on, "addresses6": addresses6})


def _entries(
    cluster: Cluster, model: WorkerModel, state: ClusterState, hosts: Sequence[Host], masters: Sequence[str]
) -> NodeEntries:
    others = cluster.hosts().keys() - {host.name for host in hosts}
    ready = tuple(node.name for node in state.nodes if node.ready and node.name in others)
    for path, text in model.texts.items():
        # One line for each address family.
        if routes := [(before, line) for before, line in pairwise(text.split("\n")) if is_for_peers(line)]:
            nodes = filter(None, (state.node(host.name) for host in hosts))
            return NodeEntries(
                names_on=tuple(masters),
                routes_on=ready,
                file=path,
                route="\n".join(line for _, line in routes),
                after=routes[0][0],
                addresses6={node.name: node.internal_ip6 for node in nodes if node.internal_ip6},
            )
    return NodeEntries(names_on=tuple(masters))
