"""Define how masters and etcd members are built, and build them from scaler's templates."""

# ruff: noqa: ARG002 - each implementation uses only some arguments of the interface
from __future__ import annotations

from abc import ABC, abstractmethod
from typing import TYPE_CHECKING, Any, ClassVar, Literal, NamedTuple

from cryptography import x509

from scaler.clients.etcd import PKI
from scaler.clients.kube import node_metadata
from scaler.clients.local import user_files
from scaler.clients.probes import running
from scaler.clients.ssh import on_each
from scaler.errors import PreflightError
from scaler.install import credentials, etcd_servers
from scaler.install.binaries import binaries_for, etcd_binaries, master_binaries, worker_binaries
from scaler.install.builds import MasterBuild
from scaler.install.transfer import HostFile, from_store
from scaler.install.workers import node_ca
from scaler.inventory import role_files
from scaler.model import edited_files, setting_lines
from scaler.model.findings import Finding
from scaler.pki import bundles
from scaler.pki.certificates import LEAF_LIFE
from scaler.preflight.parity import planned, sources

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from datetime import datetime
    from pathlib import Path

    from scaler.clients.kube import Kube
    from scaler.clients.local.store import Binary
    from scaler.clients.ssh import Ssh, https
    from scaler.install.credentials import Names
    from scaler.install.workers import JoinContext, PlanningSession, Progress
    from scaler.model.inventory import Cluster, Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.state import ClusterState
    from scaler.preflight.parity.setups import Setup

    # Runs a playbook on one master, with more variables; raises StepError if it fails.
    RunPlaybook = Callable[[str, dict[str, Any]], None]

Group = Literal["masters", "etcd"]
QUOTA = "quota-backend-bytes"
CONTROLLER_PORTS = {"kube-controller-manager": 10257, "kube-scheduler": 10259}
COMPONENTS = (running.APISERVER, *CONTROLLER_PORTS)
_APISERVER_ENVIRONMENT = "/etc/kubernetes/kube-apiserver.env"
_PEER_TLS = {"ca_file": f"{PKI}/ca.crt", "certificate": f"{PKI}/peer.crt", "key": f"{PKI}/peer.key"}
_CLIENT_TLS = {
    "ca_file": "/etc/kubernetes/pki/etcd-ca.crt",
    "certificate": "/etc/kubernetes/pki/etcd-client.crt",
    "key": "/etc/kubernetes/pki/etcd-client.key",
}


class Addition(NamedTuple):
    """The new ``hosts`` of ``group``, and the settings that they inherit from the running hosts.

    ``names``: the SANs of each serving certificate, by its flag. ``files``: the paths that each component refers to.
    ``quota``: etcd's backend quota in bytes, or 0 for the default.
    """

    hosts: Sequence[Host]
    group: Group
    names: Names
    files: Mapping[str, frozenset[str]]
    quota: int
    # etcd gets TLS before the hosts join, and they are planned again then.
    precedes_etcd_move: bool = False
    # The paths of the certificates that this move replaces.
    replaced_certificates: frozenset[str] = frozenset()


class Installation(NamedTuple):
    """One run of the playbook on a new ``host``, whose credentials are kept in the private ``directory``.

    ``initial_cluster`` is empty until the host is a member of etcd. ``read_names`` and ``read_quota`` query the running
    hosts for their certificates' SANs and for etcd's quota.
    """

    host: Host
    group: Group
    directory: Path
    initial_cluster: str
    etcd_servers: Sequence[str]
    start_seconds: int
    read_names: Callable[[], Names]
    read_quota: Callable[[], int]


class MasterInstaller(ABC):
    """Build the masters and etcd members of one cluster, and change the API servers that run."""

    playbooks: ClassVar[Mapping[str, str]]
    # Whether another installer may have set up masters and etcd members, whose data a reset does not delete.
    has_foreign_members = False

    # Methods for planning a change.

    @abstractmethod
    def check_local_files(self, cluster: Cluster, hosts: Sequence[Host], group: Group, now: datetime) -> None:
        """Raise InputError if a file on this machine cannot be used for the new ``hosts``; no host is contacted."""

    @abstractmethod
    def store_binaries(self, settings: Settings, hosts: Sequence[Host], group: Group) -> Sequence[Binary]:
        """Return the files of the store that the new ``hosts`` get."""

    @abstractmethod
    def ca_file(self, settings: Settings) -> bytes:
        """Return the ca.crt whose digest identifies the cluster in a new host's receipt."""

    @abstractmethod
    def must_be_changeable(self, ssh: Ssh, settings: Settings, masters: Sequence[Host]) -> None:
        """Raise PreflightError if scaler cannot safely change the load balancers, or the API servers of ``masters``."""

    @abstractmethod
    def prepare_build(
        self, session: PlanningSession, state: ClusterState, addition: Addition, progress: Progress
    ) -> MasterBuild:
        """Fetch the new hosts' files and programs to this machine, and return the steps and facts for their plan."""

    @abstractmethod
    def predict_setup(self, session: PlanningSession, addition: Addition, host: Host, others: Sequence[Setup]) -> Setup:
        """Predict the flags and files of the new ``host``, for comparison with the running hosts ``others``."""

    @abstractmethod
    def configured_quota(self, cluster: Cluster, host: Host) -> int:
        """Return the etcd quota that the inventory sets for ``host``; 0 if the running members' quota applies."""

    @abstractmethod
    def lost_host_warning(self, settings: Settings, host: Host, group: Group) -> Finding:
        """Return the action about the credentials that a permanently lost host still has."""

    # Methods for installing a new host.

    @abstractmethod
    def describe_files(self, plan: Plan, settings: Settings) -> list[str]:
        """Describe the files that a new host gets."""

    @abstractmethod
    def binaries(self, context: JoinContext, host: Host, group: Group) -> Sequence[HostFile]:
        """Return the binaries that the new ``host`` gets, without those of its node."""

    @abstractmethod
    def variables(self, cluster: Cluster, installation: Installation, now: datetime) -> dict[str, Any]:
        """Write the host's credentials, with ca.crt, to its private directory; return the playbook's own variables."""

    @abstractmethod
    def required_names(self, cluster: Cluster, host: Host, group: Group) -> Mapping[str, Sequence[str]]:
        """Return the names to verify in each serving certificate, by its path on ``host``."""

    @abstractmethod
    def etcd_tls(self, *, peer: bool) -> dict[str, str]:
        """Return the paths of the files with which a member (``peer``), or an API server, connects to etcd."""

    @abstractmethod
    def member_name(self, host: Host) -> str:
        """Return the name of the new member on ``host``."""

    @abstractmethod
    def api_server_names(self, cluster: Cluster, host: Host) -> Sequence[str]:
        """Return the names and addresses under which the new API server must answer."""

    @abstractmethod
    def readyz_error(self, response: https.HttpResponse) -> str:
        """Return the error in a ``response`` to an anonymous /readyz request; empty if the response is acceptable."""

    @abstractmethod
    def prepare_restart(self, ssh: Ssh, host: Host, urls: Sequence[str]) -> None:
        """Ensure that the next run of the playbook leaves the new API server running with --etcd-servers ``urls``."""

    # Methods for changing a running master.

    @abstractmethod
    def write_etcd_servers(self, ssh: Ssh, run_playbook: RunPlaybook, host: Host, urls: Sequence[str]) -> None:
        """Write --etcd-servers wherever the API server reads it, without a restart."""

    def keep_etcd_servers(self, ssh: Ssh, run_playbook: RunPlaybook, host: Host, urls: Sequence[str]) -> None:
        """Write ``urls``, the --etcd-servers of the running API server, back to its files.

        An earlier change may have written another list without a restart.
        """
        self.write_etcd_servers(ssh, run_playbook, host, urls)

    @abstractmethod
    def prepare_stop(self, ssh: Ssh, host: Host) -> None:
        """Ensure that stopping the unit of the API server does not wait for its watches."""

    @abstractmethod
    def master_nodes(self, kube: Kube) -> list[str] | None:
        """Return the names of the Nodes labelled as control plane; None if that label is unreliable in this cluster."""


class TemplateMasters(MasterInstaller):
    """Masters and etcd members get the files of scaler's roles, and certificates from the CAs in ``pki_dir``."""

    playbooks: ClassVar = {"masters": "master_install.yml", "etcd": "etcd_install.yml"}

    def check_local_files(self, cluster: Cluster, hosts: Sequence[Host], group: Group, now: datetime) -> None:
        """Check the extra files that the inventory lists, and the CAs, keys and certificates in ``pki_dir``."""
        credentials.check_extra_files(cluster.settings)
        credentials.check_pki(cluster, hosts, now)
        if group == "masters":
            credentials.must_be_trusted(cluster.settings, hosts)

    def store_binaries(self, settings: Settings, hosts: Sequence[Host], group: Group) -> Sequence[Binary]:
        """Return etcd's binaries, and for masters also the binaries of the control plane and of a node."""
        kinds = (master_binaries, worker_binaries) if group == "masters" else (etcd_binaries,)
        return binaries_for(settings, hosts, *kinds)

    def ca_file(self, settings: Settings) -> bytes:
        """Return the ca.crt in ``pki_dir``."""
        return node_ca(settings, master=True)

    def must_be_changeable(self, ssh: Ssh, settings: Settings, masters: Sequence[Host]) -> None:
        """Refuse masters that another installer set up."""

        def check(host: Host) -> None:
            found = running.read_flags(ssh, host)
            flags = (found.pods | found.components).get(running.APISERVER, {})
            if flags.get("etcd-certfile", _CLIENT_TLS["certificate"]) != _CLIENT_TLS["certificate"]:
                raise PreflightError(
                    f"another installer set up {host.name}: scaler's own files would replace those of this cluster",
                    hint=f"write the inventory: scaler adopt {host.connection.address} --name NAME; "
                    "nothing was changed",
                )

        for error in filter(None, on_each(masters, check).values()):
            raise error

    def prepare_build(
        self, session: PlanningSession, state: ClusterState, addition: Addition, progress: Progress
    ) -> MasterBuild:
        """Return the default: everything is in the store and in ``pki_dir``."""
        return MasterBuild()

    def predict_setup(self, session: PlanningSession, addition: Addition, host: Host, others: Sequence[Setup]) -> Setup:
        """Render the roles' templates, with credentials that are issued in memory."""
        cluster, now = session.cluster, session.clock.now()
        names = sources.add_to(addition.names, sources.read(session.ssh, cluster, host, addition.hosts))
        etcd_only = addition.group == "etcd"
        issued = credentials.issue_files(cluster, host, now, etcd_only=etcd_only, names=names)
        bundle = role_files.render(cluster, host, "etcd" if etcd_only else "master", {})
        files = bundle.contents
        local_paths = {file.path: file.source for file in bundle.files if file.source}
        pki = cluster.settings.pki_dir
        for path, name in bundle.credentials.items():
            files[path] = issued[name]
            local_paths[path] = pki / name if (pki / name).exists() else pki / "hosts" / host.name / name
        return planned.from_roles(session.ssh, host, others, files=files, sources=local_paths)

    def configured_quota(self, cluster: Cluster, host: Host) -> int:
        """Return the quota in ``etcd_config``."""
        quota = _etcd_config(cluster, host).get(QUOTA)
        return quota if isinstance(quota, int) else 0

    def lost_host_warning(self, settings: Settings, host: Host, group: Group) -> Finding:
        """Report that the host still has valid credentials, and say when they expire.

        scaler keeps no copy of the certificates that it issued, so only their maximum lifetime is known.
        """
        expiries = []
        for path in sorted((settings.pki_dir / "hosts" / host.name).glob("*.crt")):
            until = x509.load_pem_x509_certificate(user_files.read(path)).not_valid_after_utc
            expiries.append(f"{path.stem} until {until:%Y-%m-%d}")
        expiries.append(f"those that scaler issued, which last at most {LEAF_LIFE.days} days")
        cas = bundles.own_cas(user_files.read(settings.pki_dir / ("etcd-ca.crt" if group == "etcd" else "ca.crt")))
        keys = "" if group == "etcd" else "; and the keys of the cluster's CA and service accounts, which do not expire"
        message = (
            f"it is not contacted and still holds certificates: {', '.join(expiries)} (none beyond "
            f"{max(ca.not_valid_after_utc for ca in cas):%Y-%m-%d}, when their CA expires){keys}"
        )
        return Finding.action(
            "lost-host-has-credentials", message, fix="erase its disk, or rotate the CAs", subject=host.name
        )

    def describe_files(self, plan: Plan, settings: Settings) -> list[str]:
        """List the binaries with their versions."""
        files = etcd_binaries(settings) if plan.adds_to == "etcd" else master_binaries(settings)
        names = ", ".join(f"{file.name} {file.version}" for file in files)
        return [
            f"Install {names}, with the host's own certificates, configuration and units.",
            "Verify that its serving certificates have all names and addresses that clients use.",
        ]

    def binaries(self, context: JoinContext, host: Host, group: Group) -> Sequence[HostFile]:
        """Return the binaries of etcd, of the control plane, or of both."""
        settings = context.cluster.settings.for_host(host)
        files = etcd_binaries(settings) if group == "etcd" else master_binaries(settings)
        has_member = group == "etcd" or context.cluster.has_stacked_etcd
        return from_store(context.store, [each for each in files if has_member or each.component != "etcd"])

    def variables(self, cluster: Cluster, installation: Installation, now: datetime) -> dict[str, Any]:
        """Issue the credentials once in a run; return ``etcd_config`` with the configured or the inherited quota."""
        host, directory = installation.host, installation.directory
        if not (directory / "ca.crt").exists():
            etcd_only = installation.group == "etcd"
            credentials.write(cluster, host, directory, now, etcd_only=etcd_only, names=installation.read_names())
        if not installation.initial_cluster:
            return {}
        quota = self.configured_quota(cluster, host) or installation.read_quota()
        return {"etcd_config": _etcd_config(cluster, host) | ({QUOTA: quota} if quota else {})}

    def required_names(self, cluster: Cluster, host: Host, group: Group) -> Mapping[str, Sequence[str]]:
        """Return the SANs that follow from the inventory; a certificate that the operator provided may lack some."""
        names: dict[str, Sequence[str]] = {}
        if group == "etcd" or cluster.has_stacked_etcd:
            member = credentials.etcd_subject(host, cluster.settings.etcd_cert_sans)
            names = dict.fromkeys((f"{PKI}/server.crt", f"{PKI}/peer.crt"), (*member.dns, *member.addresses))
        if group == "masters":
            names["/etc/kubernetes/pki/apiserver.crt"] = self.api_server_names(cluster, host)
        return names

    def etcd_tls(self, *, peer: bool) -> dict[str, str]:
        """Return the paths at which scaler's roles install etcd's peer or client credentials."""
        return _PEER_TLS if peer else _CLIENT_TLS

    def member_name(self, host: Host) -> str:
        """Return the name of the host."""
        return host.name

    def api_server_names(self, cluster: Cluster, host: Host) -> Sequence[str]:
        """Return the SANs that the inventory requires of the API server's certificate."""
        return credentials.required_apiserver_names(cluster, host)

    def readyz_error(self, response: https.HttpResponse) -> str:
        """Count a refused anonymous request as an error: scaler's load balancers check /readyz without credentials."""
        return response.error

    def prepare_restart(self, ssh: Ssh, host: Host, urls: Sequence[str]) -> None:
        """Do nothing: the playbook restarts a unit whose files it changes."""

    def write_etcd_servers(self, ssh: Ssh, run_playbook: RunPlaybook, host: Host, urls: Sequence[str]) -> None:
        """Write scaler's environment file, and the unit or a drop-in if somebody put the list there."""
        unit = ssh.run(host, ["systemctl", "cat", etcd_servers.UNIT]).out
        in_unit = setting_lines.with_value(unit, "etcd-servers", "") is not None
        run_playbook("apiserver_lists.yml", {"scaler_run": [], "kube_apiserver_etcd_servers": list(urls)})
        if in_unit:
            etcd_servers.write(ssh, host, urls)

    def keep_etcd_servers(self, ssh: Ssh, run_playbook: RunPlaybook, host: Host, urls: Sequence[str]) -> None:
        """Run the playbook only if the environment file has another list."""
        if set(edited_files.etcd_servers(ssh.run(host, ["cat", _APISERVER_ENVIRONMENT]).out)) != set(urls):
            super().keep_etcd_servers(ssh, run_playbook, host, urls)

    def prepare_stop(self, ssh: Ssh, host: Host) -> None:
        """Do nothing: scaler's unit already limits the wait for watches."""

    def master_nodes(self, kube: Kube) -> list[str]:
        """Return the names of the Nodes that have a control-plane role label."""
        return [node.name for node in node_metadata(kube) if node.is_master]


def _etcd_config(cluster: Cluster, host: Host) -> dict[str, Any]:
    config = cluster.variables_of(host).get("etcd_config")
    return config if isinstance(config, dict) else {}
