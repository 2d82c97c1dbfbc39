"""Define how workers and the nodes of masters are built, and build them from scaler's templates."""

from __future__ import annotations

import base64
import secrets
import string
from abc import ABC, abstractmethod
from datetime import timedelta
from typing import TYPE_CHECKING, Any, Protocol

from scaler.clients.ansible.payload import CACHE
from scaler.clients.ansible_reader.client import VaultError
from scaler.clients.clock import retry
from scaler.clients.kube import kubeconfig, nodes, resources
from scaler.clients.kube.watch import Watcher
from scaler.clients.local import user_files
from scaler.clients.local.files import write_atomically
from scaler.clients.local.process import run
from scaler.clients.ssh import host_script
from scaler.clients.ssh.addresses import accept_ra_sysctls, node_ip6
from scaler.clients.timeouts import Exact, limit_text, scaled_int
from scaler.discovery import find_modules
from scaler.errors import IntegrityError, PreflightError, ScalerError, StepError
from scaler.install.binaries import binaries_for, kubectl_binary, worker_binaries
from scaler.install.builds import NodeBuild
from scaler.install.node_access import role_binding
from scaler.install.transfer import HostFile, from_store
from scaler.inventory import node_inputs, role_files
from scaler.model import versions
from scaler.model.base import Value
from scaler.model.endpoints import first_ipv6
from scaler.model.findings import Finding
from scaler.model.journal_facts import BootstrapTokens, Fact, facts_of_type
from scaler.model.node_marks import Marks
from scaler.model.run_state import RunState
from scaler.model.state import Csr, Taint
from scaler.network import cni
from scaler.pki import bundles
from scaler.pki.certificates import CertificateSubject, new_key, pem, request

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
    from pathlib import Path

    from scaler.clients.clock import Clock, SystemClock
    from scaler.clients.kube import JsonObject, Kube
    from scaler.clients.local.store import Store
    from scaler.clients.ssh import ParamikoSsh, RetryingSsh, Ssh
    from scaler.model.inventory import Cluster, Host, Settings
    from scaler.model.plans.plan import NodeEntries, Plan
    from scaler.model.state import ClusterState, Node
    from scaler.model.worker_model import WorkerModel

    Progress = Callable[[str], None]

SIGN_SECONDS = 20.0
API_CLIENT_SIGNER = "kubernetes.io/kube-apiserver-client"
# The key in a run's measures for the earliest expiry, in Unix time, of the certificates that the cluster signed.
CERTIFICATES_END = "certificates_end"
TOKEN_MINUTES = 15
_HOSTS_PER_MINUTE = 20
TOKEN_GROUP = "system:bootstrappers:scaler"  # noqa: S105 - no secret
_UNITS = ("containerd", "kube-lb", "kubelet", "kube-proxy", "pod-routes", "pod-bird")
# The ID of each host's bootstrap token, from this run or an earlier one.
TOKEN_IDS = RunState[dict[str, str]](lambda context: _token_ids_in(context.earlier_facts))
# The pod CIDRs of each registered Node, separated by a comma.
POD_CIDRS = RunState[dict[str, str]](lambda _: {})
# The IPv6 addresses that the plan does not have, by host.
IPV6_ADDRESSES = RunState[dict[str, str]](lambda _: {})


class PlanningSession(Protocol):
    """The part of a session that an installer uses while a change is planned."""

    cluster: Cluster
    ssh: ParamikoSsh
    store: Store
    clock: SystemClock

    @property
    def kube(self) -> Kube:
        """Return the client of the API."""


class JoinContext(Protocol):
    """The part of the steps' context that an installer uses while nodes join."""

    run: str
    cluster: Cluster
    kube: Kube
    ssh: RetryingSsh
    clock: Clock
    masters: list[Host]
    measures: dict[str, Any]
    store: Store

    def __getitem__[T](self, key: RunState[T]) -> T:
        """Return the run's value for ``key``."""

    @property
    def note(self) -> Callable[[Fact], None]:
        """Return the function that writes a fact to the journal."""

    def say_in_any_step(self, message: str) -> None:
        """Report progress, as that of the step that is running by then."""

    def secrets(self, host: str) -> Path:
        """Return the private directory for the credentials of ``host``."""

    def is_master(self, host: Host) -> bool:
        """Return whether ``host`` is a master, or becomes one."""


class WorkerInstaller(ABC):
    """Supply a cluster's workers with their programs, and list the files and entries that a removed node leaves."""

    # A host of these groups without a receipt was set up by another installer: a removal detaches it instead of
    # resetting it.
    detached_groups: tuple[str, ...] = ("workers",)

    def usable_model(self) -> WorkerModel | None:
        """Return the model that preflight checks new workers against; raises PreflightError if it is incomplete."""
        return None

    @abstractmethod
    def fetch_programs(self, session: PlanningSession, hosts: Sequence[Host], progress: Progress) -> None:
        """Ensure that this machine has the programs for ``hosts``, verified."""

    @abstractmethod
    def prepare_build(
        self, session: PlanningSession, state: ClusterState, hosts: Sequence[Host], progress: Progress, *, joining: bool
    ) -> NodeBuild:
        """Fetch and verify the programs and files for ``hosts``, during their preflight.

        ``joining`` is false if all the hosts are nodes already.
        """

    def complete_build(
        self, session: PlanningSession, state: ClusterState, hosts: Sequence[Host], build: NodeBuild
    ) -> NodeBuild:
        """Add the host-specific parts to ``build``, for the ``hosts`` that passed preflight."""
        del session, state, hosts
        return build

    def refuse_hosts(self, ssh: Ssh, hosts: Sequence[Host]) -> Mapping[str, ScalerError]:
        """Return an error for each of ``hosts`` that cannot run the fetched programs."""
        del ssh, hosts
        return {}

    def check_authentication(self, master_without_tokens: str) -> None:
        """Raise PreflightError if an API server would not accept the credentials of a new kubelet."""
        del master_without_tokens

    @abstractmethod
    def describe_prefetch(self, settings: Settings) -> list[str]:
        """Describe the files that a prefetch puts into a host's cache."""

    @abstractmethod
    def prefetch_playbook(self) -> tuple[str, dict[str, Any]]:
        """Return the playbook that fills a host's cache, and its variables."""

    @abstractmethod
    def prefetch_files(self, store: Store, settings: Settings) -> Sequence[HostFile]:
        """Return the files for the cache of a host with ``settings``."""

    @abstractmethod
    def is_prefetched(self, ssh: Ssh, store: Store, settings: Settings, host: Host) -> bool:
        """Return whether a prefetch would change nothing on ``host``."""

    def entries_to_remove(self, cluster: Cluster, state: ClusterState, hosts: Sequence[Host]) -> NodeEntries | None:
        """Return the /etc/hosts entries and routes to remove for ``hosts``; None if scaler writes no such entries."""
        del cluster, state, hosts
        return None

    def foreign_units(self) -> Sequence[str]:
        """Return the units that another installer's nodes are known to have."""
        return ()


class NodeInstaller(ABC):
    """Install the nodes of one plan, which are workers or masters, and get their kubelets started."""

    playbook: str
    units: tuple[str, ...] = tuple(f"{name}.service" for name in _UNITS)
    # The labels, taints and annotations of every new Node.
    marks = Marks()
    # Whether the files of a node contain its pod CIDR, and the pod CIDRs that scaler chose, by node.
    uses_pod_cidr = False
    pod_cidrs: Mapping[str, str] = {}
    # The name of the reference node if it is cordoned; new nodes then stay cordoned too.
    cordoned_like = ""
    # Whether the kubelet sends certificate requests that scaler has to approve.
    sends_requests = True

    @abstractmethod
    def describe_credentials(self) -> list[str]:
        """Describe the credentials that a node gets."""

    @abstractmethod
    def issue_credentials(self, context: JoinContext, hosts: Sequence[Host]) -> dict[str, str]:
        """Write the credentials of each host to its private directory; return the hosts that failed, with reasons."""

    @abstractmethod
    def describe_files(self, settings: Settings) -> list[str]:
        """Describe the files and units that a node gets."""

    @abstractmethod
    def binaries(self, context: JoinContext, host: Host) -> Sequence[HostFile]:
        """Return the binaries and images that ``host`` gets."""

    @abstractmethod
    def variables(self, context: JoinContext, host: Host, batch: Sequence[Host]) -> dict[str, Any]:
        """Return the variables of ``playbook`` for ``host``; ``batch`` has all hosts that are installed together."""

    @abstractmethod
    def start_kubelet(self, context: JoinContext, host: Host) -> bool:
        """Have the kubelet use its client certificate; return False if it still waits for a serving certificate."""

    def initial_resources(self, kube: Kube) -> dict[str, str]:
        """Return the resources of a new Node until its kubelet reports them: no room for pods."""
        del kube
        return {"pods": "0"}

    def master_marks(self, settings: Settings) -> Marks:
        """Return the labels and taints that a master's Node gets in addition to ``marks``."""
        del settings
        return Marks()

    def addresses(self, context: JoinContext, host: Host) -> frozenset[str]:
        """Return the addresses that the kubelet's serving certificate may have."""
        del context
        return frozenset({host.address})

    def earliest_heartbeat(self, clock: Clock) -> float:
        """Return the Unix time from which a Node's heartbeat counts as coming from the newly started kubelet."""
        return clock.now().timestamp()

    def address_error(self, host: Host, node: Node) -> str:
        """Return why the address that the kubelet reports fails the join; empty if it does not."""
        del host, node
        return ""


class TemplateWorkers(WorkerInstaller):
    """Workers get the binaries of the store."""

    def fetch_programs(self, session: PlanningSession, hosts: Sequence[Host], progress: Progress) -> None:
        """Verify the digests of the binaries."""
        session.store.verify(binaries_for(session.cluster.settings, hosts, worker_binaries), progress)

    def prepare_build(
        self, session: PlanningSession, state: ClusterState, hosts: Sequence[Host], progress: Progress, *, joining: bool
    ) -> NodeBuild:
        """Verify the binaries' digests, and that the store's kubelet reports ``kubernetes_version``."""
        del state, joining
        self.fetch_programs(session, hosts, progress)
        settings = session.cluster.settings
        # Only a kubelet of this machine's architecture runs here.
        kubelet = kubectl_binary(settings)._replace(name="kubelet")
        if kubelet in binaries_for(settings, hosts, worker_binaries):
            output = run([str(session.store.path(kubelet)), "--version"]).out.strip()
            if not output.endswith(f" v{settings.kubernetes_version}"):
                raise IntegrityError(
                    f"{kubelet.path} reports the version {output!r}",
                    hint=f"put the kubelet of v{settings.kubernetes_version} into the store",
                )
        return NodeBuild()

    def check_authentication(self, master_without_tokens: str) -> None:
        """Require that every API server accepts bootstrap tokens."""
        if master := master_without_tokens:
            raise PreflightError(
                f"the API server on {master} accepts no bootstrap tokens (--enable-bootstrap-token-auth)",
                hint="to add workers without tokens, adopt the cluster: scaler adopt ADDRESS --name NAME; "
                "nothing was changed",
            )

    def describe_prefetch(self, settings: Settings) -> list[str]:
        """List the binaries, and the container runtime if it comes from the distribution."""
        lines = [f"Keep in {CACHE}: {_binaries(settings)}.", "Send missing files, and delete those of other versions."]
        if settings.runtime_source == "distribution":
            lines.append("Install the distribution's container runtime if it is missing.")
        return lines

    def prefetch_playbook(self) -> tuple[str, dict[str, Any]]:
        """Return the playbook, which takes its files from the roles."""
        return "prefetch.yml", {}

    def prefetch_files(self, store: Store, settings: Settings) -> Sequence[HostFile]:
        """Return the store's worker binaries."""
        return from_store(store, worker_binaries(settings))

    def is_prefetched(self, ssh: Ssh, store: Store, settings: Settings, host: Host) -> bool:
        """Check the cache, and that the container runtime is installed."""
        if settings.runtime_source == "distribution" and ssh.run(host, ["containerd", "--version"]).status != 0:
            return False
        return has_cached(ssh, host, {file.digest for file in self.prefetch_files(store, settings)})


_CERTIFICATE_SECONDS = 60


class _KubeletCertificates(Value):
    """Which certificates a kubelet had before its restart."""

    client: bool
    serving: bool


class NoCertificateError(ScalerError):
    """Report that the kubelet got no client certificate."""


class TemplateNodes(NodeInstaller):
    """Nodes get the files of scaler's roles. Each kubelet gets a bootstrap token, and creates its key on the host."""

    playbook = "worker_install.yml"

    def __init__(self, plan: Plan) -> None:
        # Variables inherited from the existing nodes; an inventory that contradicts them has already been refused.
        self._inherited_variables = plan.inherited_variables
        # Tokens last longer for more hosts, because no CSR is approved before all hosts are installed.
        self._token_minutes = scaled_int(TOKEN_MINUTES + len(plan.hosts) // _HOSTS_PER_MINUTE)

    def describe_credentials(self) -> list[str]:
        """Describe the token and kube-proxy's certificate."""
        minutes = self._token_minutes
        return [
            f"Create a bootstrap token for this host; it is deleted after the join, or expires in {minutes} min.",
            "Have the cluster sign a client certificate for kube-proxy.",
        ]

    def issue_credentials(self, context: JoinContext, hosts: Sequence[Host]) -> dict[str, str]:
        """Create tokens and certificate requests through the API, so that no CA key is read."""
        settings = context.cluster.settings
        keys = {host.name: new_key() for host in hosts}
        tokens = {name: (_random(6), _random(16)) for name in keys}
        requests = {name: f"scaler-{context.run}-kube-proxy-{name}-{_random(5)}" for name in keys}
        objects = []
        for name, key in keys.items():
            content, usages = (
                request(key, CertificateSubject("system:kube-proxy")),
                ["digital signature", "client auth"],
            )
            objects.append(signing_request(requests[name], content, API_CLIENT_SIGNER, usages))
        # Only the token IDs, not the secrets: with them a rollback can delete the tokens before they expire.
        identities = {name: token[0] for name, token in tokens.items()}
        context[TOKEN_IDS].update(identities)
        context.note(BootstrapTokens(tokens=identities))
        context.kube.apply([bootstrap_binding()])
        context.kube.create(_token(context, *tokens[name], self._token_minutes) for name in keys)
        context.kube.create(objects)
        certificates = sign_requests(context, requests.values(), "kube-proxy's certificate")
        cas = {master: node_ca(settings, master=master) for master in (False, True)}
        for host in hosts:
            name, master = host.name, context.is_master(host)
            server = f"https://{settings.endpoint_for(host, master=master)}"
            users = {
                "kubelet-bootstrap": {"token": ".".join(tokens[name])},
                "kube-proxy": kubeconfig.embedded_user(base64.b64decode(certificates[requests[name]]), pem(keys[name])),
            }
            write_atomically(context.secrets(name) / "ca.crt", cas[master], mode=0o600)
            for user, credentials in users.items():
                content = kubeconfig.render(
                    server, _base64(cas[master]), credentials, cluster=context.cluster.name, name=user
                )
                write_atomically(context.secrets(name) / f"{user}.kubeconfig", content, mode=0o600)
        return {}

    def describe_files(self, settings: Settings) -> list[str]:
        """List the binaries, and the roles that apply with these settings."""
        cni_roles = {role for driver in find_modules("scaler.network.cni", "DRIVER").values() for role in driver.roles}
        unused = dict.fromkeys(cni_roles - set(cni.driver_for(settings.cni).roles), True)
        idle = {
            "bird": settings.cni_routing == "static",
            "kube_proxy": self._inherited_variables.get("kube_proxy_mode", settings.kube_proxy_mode) == "none",
            "kube_lb": settings.loadbalancer != "local",
            "images": not settings.images,
            "cni_plugins": settings.cni_plugins_version is None,
        } | unused
        roles = [role for role in role_files.roles_in(self.playbook) if not idle.get(role)]
        return [f"Install {_binaries(settings)}.", f"Configure and start: {', '.join(roles)}."]

    def binaries(self, context: JoinContext, host: Host) -> Sequence[HostFile]:
        """Return the store's worker binaries, without destinations: only the roles know them."""
        settings = context.cluster.settings.for_host(host)
        if self._inherited_variables.get("kube_proxy_mode") == "none":
            settings = settings.model_copy(update={"kube_proxy_mode": "none"})
        return from_store(context.store, worker_binaries(settings))

    def variables(self, context: JoinContext, host: Host, batch: Sequence[Host]) -> dict[str, Any]:
        """Return the variables of the roles."""
        del batch
        directory = context.secrets(host.name)
        return {
            **self._inherited_variables,
            **node_inputs.read(context.cluster, host, master=context.is_master(host)),
            "_kubelet_on_master": context.is_master(host),
            "node_name": host.name,
            "node_ip": host.address,
            **_ipv6_variables(context, host),
            "node_pod_cidr": context[POD_CIDRS].get(host.name, ""),
            "ca_certificate": directory / "ca.crt",
            "kubelet_bootstrap_kubeconfig": directory / "kubelet-bootstrap.kubeconfig",
            "kube_proxy_kubeconfig": directory / "kube-proxy.kubeconfig",
            "lb_masters": [{"name": master.name, "address": master.address} for master in context.masters],
            # On a master, the local API server takes the place of a worker's local load balancer.
            "kube_lb_wanted": context.cluster.settings.loadbalancer == "local" and not context.is_master(host),
        }

    def start_kubelet(self, context: JoinContext, host: Host) -> bool:
        """Restart the kubelet once it has its client certificate; client-go would notice that only after 10 s."""

        def restart() -> bool:
            failed = "the kubelet did not start with its certificate"
            request = {"seconds": _CERTIFICATE_SECONDS}
            result = host_script.must_change(
                context.ssh, host, "node.kubelet.end_bootstrap", request, failed=failed, timeout=90
            )
            certificates = host_script.parse(host, result, _KubeletCertificates, failed=failed)
            if not certificates.client:
                raise NoCertificateError(f"it got no client certificate in {limit_text(_CERTIFICATE_SECONDS)}")
            return certificates.serving

        # A host that is shutting down refuses the restart.
        seconds = context.cluster.settings.reconnect_seconds
        return retry(context.clock, restart, when=lambda e: isinstance(e, StepError), seconds=Exact(seconds))

    def addresses(self, context: JoinContext, host: Host) -> frozenset[str]:
        """Return the host's address, and its IPv6 address in a dual-stack cluster."""
        others = [read_ipv6(context, host)] if context.cluster.settings.dual_stack else []
        return frozenset({host.address, *others})

    def master_marks(self, settings: Settings) -> Marks:
        """Return the role labels, which a kubelet may not set itself, and the taint."""
        # Up to 1.24, tools use either key (release notes 1.20, 1.24).
        roles = ("control-plane", *(["master"] if versions.minor(settings.kubernetes_version) <= (1, 24) else []))
        keys = [f"node-role.kubernetes.io/{role}" for role in roles]
        taints = () if settings.master_is_worker else (Taint(key=keys[-1], effect="NoSchedule"),)
        return Marks(labels=dict.fromkeys(keys, ""), taints=taints)


def _ipv6_variables(context: JoinContext, host: Host) -> dict[str, Any]:
    """Return the variables of the roles that only a dual-stack node has."""
    if not context.cluster.settings.dual_stack:
        return {}
    return {"node_ip6": read_ipv6(context, host), "host_accept_ra": accept_ra_sysctls(context.ssh, host)}


def read_ipv6(context: JoinContext, host: Host, reference: str = "") -> str:
    """Return the IPv6 address of ``host``, which is read only once in a run.

    If the host has several, prefer an address near the address of the node ``reference``, or of a master.
    """
    if host.name not in context[IPV6_ADDRESSES]:
        found = nodes(context.kube, [reference] if reference else [master.name for master in context.masters])
        context[IPV6_ADDRESSES][host.name] = node_ip6(
            context.ssh, host, first_ipv6(node.internal_ip6 for node in found)
        )
    return context[IPV6_ADDRESSES][host.name]


def route_warnings(entries: NodeEntries | None, state: ClusterState, hosts: Sequence[Host]) -> Iterator[Finding]:
    """Yield an action if the routes of some nodes cannot be updated."""
    if entries and entries.file:
        others = {node.name for node in state.nodes} - {*entries.routes_on, *(host.name for host in hosts)}
        if others:
            names = ", ".join(sorted(others))
            message = f"the routes to pods are not updated on {names}: not Ready, or not in the inventory"
            yield Finding.action("routes-not-updated", message, fix=f"update {entries.file} there yourself")


def has_cached(ssh: Ssh, host: Host, digests: Collection[str]) -> bool:
    """Return whether the cache of ``host`` has exactly the files with ``digests``, undamaged."""
    listed = ssh.run(
        host, ["find", CACHE, "-maxdepth", "1", "-type", "f", "-exec", "sha256sum", "{}", "+"], timeout=120
    )
    cached = dict(line.split("  ", 1)[::-1] for line in listed.out.splitlines() if "  " in line)
    return cached == {f"{CACHE}/{digest}": digest for digest in digests}


def node_ca(settings: Settings, *, master: bool) -> bytes:
    """Return the ca.crt for a node that is built from scaler's templates.

    A master gets pki_dir/ca.crt, because its API server reads the same file. A worker gets the CAs of the
    administrator's kubeconfig, unless pki_dir/ca.crt has these CAs and more, as it may during a rotation.
    """
    path, kubeconfig_ca = settings.pki_dir / "ca.crt", kubeconfig.read(settings.admin_kubeconfig).ca
    try:
        pki_ca = user_files.read_pem(path)
    except OSError, VaultError:
        # Workers need no pki_dir, and the user of a job may not be allowed to read it.
        return kubeconfig_ca
    return (
        pki_ca
        if master or set(bundles.certificates(kubeconfig_ca)) < set(bundles.certificates(pki_ca))
        else kubeconfig_ca
    )


def signing_request(name: str, content: bytes, signer: str, usages: Sequence[str]) -> JsonObject:
    """Return a CertificateSigningRequest."""
    return {
        "apiVersion": "certificates.k8s.io/v1",
        "kind": "CertificateSigningRequest",
        "metadata": {"name": name},
        "spec": {"request": _base64(content), "signerName": signer, "usages": list(usages)},
    }


def sign_requests(context: JoinContext, names: Collection[str], what: str) -> dict[str, str]:
    """Approve the requests called ``names``, and delete them at the end; return their certificates in base64."""
    csrs: list[Csr] = []
    watcher = Watcher(context.kube, context.clock)

    def unsigned() -> bool:
        csrs[:] = map(Csr.model_validate, watcher.get(resources.CSRS, names))
        return sum(bool(each.status.certificate) for each in csrs) != len(names)

    context.kube.approve(names)
    # By default the controller manager signs at most 20 requests a second (--kube-api-qps).
    seconds = SIGN_SECONDS + len(names) // 10
    timed_out = watcher.wait_while(unsigned, timeout=seconds)
    context.kube.delete(resources.CSRS, names)
    if timed_out:
        why = {f": {c.message}" for each in csrs for c in each.status.conditions if c.type == "Failed"}
        raise StepError(
            f"the cluster did not sign {what} in {limit_text(seconds)}{''.join(sorted(why))}",
            hint="the controller manager needs --cluster-signing-cert-file and --cluster-signing-key-file",
        )
    record_expiry(context, [base64.b64decode(each.status.certificate) for each in csrs])
    return {each.metadata.name: each.status.certificate for each in csrs}


def record_expiry(context: JoinContext, certificates: Sequence[bytes]) -> None:
    """Record when the first of the run's new certificates expires."""
    signed = bundles.certificates(b"".join(certificates))
    if ends := [int(each.not_valid_after_utc.timestamp()) for each in signed]:
        context.measures[CERTIFICATES_END] = min(*ends, context.measures.get(CERTIFICATES_END, ends[0]))


def bootstrap_binding() -> JsonObject:
    """Return the ClusterRoleBinding that allows scaler's tokens to request a kubelet certificate, and nothing else."""
    return role_binding("scaler:node-bootstrapper", "system:node-bootstrapper", "Group", TOKEN_GROUP)


def _token(context: JoinContext, identity: str, secret: str, minutes: int) -> JsonObject:
    expires = context.clock.now() + timedelta(minutes=minutes)
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "type": "bootstrap.kubernetes.io/token",
        "metadata": {"name": f"bootstrap-token-{identity}", "namespace": "kube-system"},
        "stringData": {
            "token-id": identity,
            "token-secret": secret,
            "expiration": expires.strftime("%Y-%m-%dT%H:%M:%SZ"),
            "usage-bootstrap-authentication": "true",
            "auth-extra-groups": TOKEN_GROUP,
            "description": f"scaler run {context.run}",
        },
    }


def _token_ids_in(facts: Sequence[Fact]) -> dict[str, str]:
    """Return the ID of each host's last bootstrap token."""
    token_ids: dict[str, str] = {}
    for fact in facts_of_type(BootstrapTokens, facts):
        token_ids |= fact.tokens
    return token_ids


def _random(length: int) -> str:
    return "".join(secrets.choice(string.ascii_lowercase + string.digits) for _ in range(length))


def _base64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def _binaries(settings: Settings) -> str:
    return ", ".join(f"{binary.name} {binary.version}" for binary in worker_binaries(settings))
