"""Build the masters and etcd members of an adopted cluster as copies of a running host, the reference."""

# ruff: noqa: ARG002 - each implementation uses only some arguments of the interface
from __future__ import annotations

from collections.abc import Sequence
from functools import reduce
from typing import TYPE_CHECKING, Any

from scaler import preflight
from scaler.clients.kube import Kube, kubeconfig
from scaler.clients.local import user_files
from scaler.clients.probes import running
from scaler.clients.probes.components import collect
from scaler.clients.probes.components.read import of_unit
from scaler.clients.probes.components.unit_files import resolve_command
from scaler.clients.ssh import host_script, on_each
from scaler.errors import PreflightError, StepError
from scaler.host.static_routes import UNIT, UNIT_PATH
from scaler.install import etc_hosts, etcd_servers
from scaler.install.builds import WITHOUT_NODE, MasterBuild, NodeBuild
from scaler.install.credentials import must_be_private
from scaler.install.masters import MasterInstaller
from scaler.install.reference import (
    binaries,
    control_plane,
    master,
    master_bundle,
    master_credentials,
    master_routes,
    node_signer,
    pod_files,
    route_unit,
    stored,
    system,
    worker,
    workers,
)
from scaler.install.reference.build import build
from scaler.install.transfer import HostFile
from scaler.install.workers import route_warnings
from scaler.model.findings import Finding
from scaler.model.plans.plan import FromMaster, NodeEntries
from scaler.model.worker_model import Program
from scaler.pki.alike import identity
from scaler.preflight.parity import planned, sources

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from datetime import datetime

    from scaler.clients.kube import Kube
    from scaler.clients.local.store import Binary
    from scaler.clients.ssh import Ssh, https
    from scaler.install.masters import Addition, Group, Installation, RunPlaybook
    from scaler.install.reference.master import Part
    from scaler.install.reference.master_bundle import Reference
    from scaler.install.workers import JoinContext, PlanningSession, Progress
    from scaler.model.inventory import Cluster, Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.state import ClusterState
    from scaler.model.worker_model import WorkerModel
    from scaler.preflight.parity.setups import Setup

# Flags that may differ between a process and its files. etcd reads --initial-cluster* only at its first start, and
# scaler itself writes --etcd-servers ahead of a restart.
_MAY_DIFFER = {"initial-cluster", "initial-cluster-state", "etcd-servers"}
_IN_PLACE = {"haproxy": "existing", "nginx": "existing", "local": "existing-local"}


class ReferenceMasters(MasterInstaller):
    """New hosts get the files of the first host of their group, and certificates like that host's.

    These files have keys, so they are no part of the plan: ``prepare_build`` keeps them here for the steps. A resumed
    run is planned again, and a rollback does not need them.
    """

    playbooks = dict.fromkeys(("masters", "etcd"), "master_from_reference.yml")
    has_foreign_members = True
    _prepared: Reference | None = None

    @property
    def _reference(self) -> Reference:
        if self._prepared is None:
            raise StepError("internal error: the files of the reference were not read for this plan")
        return self._prepared

    def check_local_files(self, cluster: Cluster, hosts: Sequence[Host], group: Group, now: datetime) -> None:
        """Check nothing yet: only the reference shows which keys are needed."""

    def store_binaries(self, settings: Settings, hosts: Sequence[Host], group: Group) -> Sequence[Binary]:
        """Return no binaries: the programs are copied from the reference."""
        return ()

    def ca_file(self, settings: Settings) -> bytes:
        """Return the CA of the administrator's kubeconfig."""
        return kubeconfig.read(settings.admin_kubeconfig).ca

    def must_be_changeable(self, ssh: Ssh, settings: Settings, masters: Sequence[Host]) -> None:
        """Require load balancers that are edited in place, and components whose running flags match their files."""
        if in_place := _IN_PLACE.get(settings.loadbalancer):
            raise PreflightError(
                f"loadbalancer: {settings.loadbalancer} would replace the whole configuration of existing load "
                "balancers",
                hint=f"set loadbalancer: {in_place}, which changes only the lines that name masters; "
                "nothing was changed",
            )

        def check(host: Host) -> None:
            _must_match_unit_files(ssh, host)
            etcd_servers.find_changes(ssh, host, ["https://"])

        for error in filter(None, on_each(masters, check).values()):
            raise error

    def prepare_build(
        self, session: PlanningSession, state: ClusterState, addition: Addition, progress: Progress
    ) -> MasterBuild:
        """Read the reference, issue the new hosts' certificates in memory, and inspect its programs."""
        hosts, source = addition.hosts, getattr(session.cluster, addition.group)[0]
        progress(f"reading the files of {source.name}")
        reference = self._prepared = _read_reference(session, source, addition)
        parts = reference.parts
        programs = {path: Program(sha256=digest) for part in parts for path, digest in part.setup.programs.items()}
        if refused := binaries.refused_logins(session.ssh, hosts, programs):
            raise preflight.error(refused)
        binaries.inspect_programs(session.ssh, source, programs)
        if errors := binaries.architecture_errors(session.ssh, hosts, programs, source.name):
            raise preflight.error([preflight.of_error(name, "system", e) for name, e in errors.items()])
        result = MasterBuild()
        if addition.group == "masters":
            result = _prepare_node(session, state, hosts, reference.part(etcd=False), progress)
        files = [path for part in parts for path in part.setup.files]
        issued = tuple(reference.credentials[hosts[0].name])
        copied = tuple(sorted({*programs, *files}.difference(issued)))
        known = [*copied, *issued, UNIT, *(unit for part in parts for unit in part.setup.units)]
        if result.node_source:
            node, warnings = pod_files.complete(session, state, hosts, result.node_source, known)
            result = result._replace(node_source=node, warnings=(*result.warnings, *warnings))
            known += system.copied_paths(node.model, source)
        leftovers = [path for path in files if path.endswith(".service")]
        leftovers += [path for part in parts for path in (*part.paths_to_reset, *part.certificates)]
        # An issued file that exists is kept, so an earlier key would stay beside its new certificate.
        leftovers += issued
        return result._replace(
            source=FromMaster(reference=source.name, copied=copied, issued=issued),
            leftovers=tuple(dict.fromkeys(leftovers)),
            warnings=(
                *result.warnings,
                *system.warnings(session.ssh, source, hosts, known),
                *etc_hosts.warnings(session.ssh, session.cluster, hosts, result.entries),
                *route_warnings(result.entries, state, hosts),
            ),
        )

    def predict_setup(self, session: PlanningSession, addition: Addition, host: Host, others: Sequence[Setup]) -> Setup:
        """Return a copy of the reference, with the address and the credentials of ``host``."""
        parts = self._reference.parts
        texts = {path: each for part in parts for path, each in master_bundle.with_address(part, host).items()}
        files = {path: each.encode("latin-1") for path, each in texts.items()} | self._reference.credentials[host.name]
        programs = [path for part in parts for path in part.setup.programs]

        def moved(settings: str) -> str:
            return reduce(lambda each, part: part.replace_addresses(each, host), parts, settings)

        return planned.from_copy(session.ssh, host, others, parts[0].host, files=files, programs=programs, moved=moved)

    def configured_quota(self, cluster: Cluster, host: Host) -> int:
        """Return 0: ``etcd_config`` is for scaler's roles."""
        return 0

    def lost_host_warning(self, settings: Settings, host: Host, group: Group) -> Finding:
        """Report it without expiry dates: this machine does not have the host's certificates."""
        message = "it is not contacted and still holds its certificates, keys and data"
        return Finding.action("lost-host-has-credentials", message, fix="erase its disk", subject=host.name)

    def describe_files(self, plan: Plan, settings: Settings) -> list[str]:
        """List the files that are copied, and the credentials that are issued."""
        if not (source := plan.from_master):
            return []
        return [
            f"Copy from {source.reference}, with the host's own address and etcd members: {', '.join(source.copied)}.",
            f"Issue from the same CAs, with the same subjects: {', '.join(source.issued)}.",
        ]

    def binaries(self, context: JoinContext, host: Host, group: Group) -> Sequence[HostFile]:
        """Return the reference's programs, which are copied to this machine when a new host lacks them."""
        programs = (each for part in self._reference.parts for each in part.setup.programs.items())
        files = [HostFile(digest, binaries.directory() / digest, path) for path, digest in programs]
        return binaries.with_fetch(files, context.ssh, self._reference.parts[0].host, context.say_in_any_step)

    def variables(self, cluster: Cluster, installation: Installation, now: datetime) -> dict[str, Any]:
        """Return the reference's files as a bundle."""
        (installation.directory / "ca.crt").write_bytes(self.ca_file(cluster.settings))
        return {
            "scaler_receipt": "master" if installation.group == "masters" else "etcd",
            "scaler_model": self._reference.variables(installation),
        }

    def required_names(self, cluster: Cluster, host: Host, group: Group) -> Mapping[str, Sequence[str]]:
        """Return no names: planning has already compared the issued certificates with the running hosts'."""
        return {}

    def etcd_tls(self, *, peer: bool) -> dict[str, str]:
        """Return the paths that the reference uses."""
        return self._reference.part(etcd=peer).tls

    def member_name(self, host: Host) -> str:
        """Return a name that follows the reference's member name, or the host's name if this run adds no member."""
        parts = self._prepared.parts if self._prepared else ()
        return next((part.member_name(host) for part in parts if part.is_etcd), host.name)

    def api_server_names(self, cluster: Cluster, host: Host) -> Sequence[str]:
        """Return the host's address, the API endpoint's host, and the inventory's extra SANs."""
        return (host.address, cluster.settings.api_host, *cluster.settings.kube_apiserver_cert_sans)

    def readyz_error(self, response: https.HttpResponse) -> str:
        """Accept a refusal: the cluster may allow no anonymous requests."""
        return response.anonymous_error

    def prepare_restart(self, ssh: Ssh, host: Host, urls: Sequence[str]) -> None:
        """Stop the API server if its --etcd-servers differ from ``urls``; the playbook starts it again."""
        if set(running.read_flags(ssh, host).etcd_servers) != set(urls):
            self.prepare_stop(ssh, host)

    def write_etcd_servers(self, ssh: Ssh, run_playbook: RunPlaybook, host: Host, urls: Sequence[str]) -> None:
        """Change --etcd-servers in the files that the other installer wrote."""
        etcd_servers.write(ssh, host, urls)

    def prepare_stop(self, ssh: Ssh, host: Host) -> None:
        """Stop the API server, and kill it if only watches keep it running."""
        failed = f"{host.name}: systemctl stop kube-apiserver"
        arguments = {"unit": etcd_servers.UNIT, "wait": True}
        host_script.must_change(ssh, host, "units.terminate", arguments, failed=failed, timeout=180)

    def master_nodes(self, kube: Kube) -> None:
        """Return None: other installers label masters in any way, or do not register them as Nodes."""


def _must_match_unit_files(ssh: Ssh, host: Host) -> None:
    for unit in collect.inspect(ssh, host).units:
        if unit.component not in {master.ETCD, *master.CONTROL_PLANE} or not unit.argv:
            continue
        if resolve_command(unit.files, unit.environment).depends_on_shell:
            continue
        both = (
            of_unit(unit.component, files, environment=unit.environment, configs={}, argv=unit.argv)
            for files in ((), unit.files)
        )
        now, later = ({(flag.name, flag.value) for flag in each.flags if flag.source == "flag"} for each in both)
        # A unit without flags starts a wrapper script, so its flags cannot be compared.
        if later and (changed := sorted({name for name, _ in now ^ later} - _MAY_DIFFER)):
            raise PreflightError(
                f"{unit.component} on {host.name} does not run as its files say: --{', --'.join(changed)}",
                hint="restart it, or restore its files; nothing was changed",
            )


def _read_reference(session: PlanningSession, source: Host, addition: Addition) -> Reference:
    """Read the components of ``source``, and issue the credentials of the new hosts."""
    settings, now = session.cluster.settings, session.clock.now()
    parts = []
    if addition.group == "etcd" or session.cluster.has_stacked_etcd:
        parts.append(master.read(session.ssh, source, [master.ETCD], addition.files))
    if addition.group == "masters":
        parts.append(master.read(session.ssh, source, master.CONTROL_PLANE, addition.files))
    else:
        _must_match_unit_files(session.ssh, source)
    if not addition.precedes_etcd_move:
        master.must_serve_other_hosts(parts)
    parts = [master.with_ipv6(session.ssh, part, addition.hosts) for part in parts]
    keys = sorted(settings.pki_dir.glob("*.key"))
    for path in keys:
        must_be_private(path)
    key_texts = map(user_files.read_text, keys)
    cas = master_credentials.find_ca_keys(parts, settings.pki_dir, key_texts, now, addition.replaced_certificates)
    ca_data = kubeconfig.read(settings.admin_kubeconfig).ca_data
    # The reference lacks the endpoint's name if it was off during set-endpoint.
    names = {**addition.names, "--tls-cert-file": (*addition.names.get("--tls-cert-file", ()), settings.api_host)}
    issued = {}
    for host in addition.hosts:
        own_names = sources.add_to(names, sources.read(session.ssh, session.cluster, host, addition.hosts))
        issued[host.name] = master_credentials.issue(parts, cas, host, ca_data, now, names=own_names)
    return master_bundle.Reference(parts, issued, addition.quota)


def _prepare_node(
    session: PlanningSession, state: ClusterState, hosts: Sequence[Host], part: Part, progress: Progress
) -> MasterBuild:
    """Return the build that makes ``hosts`` nodes like the reference master.

    If the reference is not a Node, the build only gives the hosts the entries of its /etc/hosts, and routes.
    """
    cluster, settings = session.cluster, session.cluster.settings
    worker_model = stored.read(settings.worker_model) if settings.worker_model else None
    node = state.node(part.host.name)
    former = [*part.setup.node_names, *((*worker_model.nodes, *worker_model.verified) if worker_model else ())]
    if node is None:
        _check_kubelet_user(session.kube, part, worker_model)
        lines = workers.hosts_file_lines(cluster, state, hosts, part.setup.host_entries, former)
        routes, route_findings = master_routes.plan_new(session.ssh, cluster, state, hosts)
        entries = NodeEntries(hosts=lines, master_routes={host.name: routes for host in hosts if routes})
        return WITHOUT_NODE._replace(entries=entries, warnings=tuple(route_findings))
    daemonset = worker_model.control_plane.network_daemonset if worker_model else settings.cni != "none"
    flags = {k: v for each in running.read_flags(session.ssh, part.host).components.values() for k, v in each.items()}
    original = worker.read(session.ssh, part.host, node, settings.pod_cidr, daemonset=daemonset, secrets=True)
    common = "\n".join(worker_model.texts.values() if worker_model else ()).split("\n")
    plane = control_plane.from_flags([flags], network_daemonset=daemonset, api_port=part.api_port)
    model = build([original], plane, node.name, common)
    model = master.node_with_own_server(model, part.host)
    if worker_model and UNIT_PATH in worker_model.files:
        model = route_unit.added_to(model)
    _check_kubelet_user(session.kube, part, model)
    warnings: list[Finding] = []
    source = workers.copy_from_node(session, model, state, original, progress, warn=warnings.append)
    now = session.clock.now()
    ca = node_signer.find_ca(session.ssh, workers.running_masters(cluster, state), settings.pki_dir, now)
    source = node_signer.with_signer(source, ca, now, warn=warnings.append)
    if not (ca or may_renew(session.kube, hosts[0].name)):
        message = "this run adds the missing RBAC binding that lets kubelets renew certificates"
        warnings.append(Finding.impact("renewal-binding-added", message))
    source = workers.with_pod_cidrs(source, cluster, state, hosts)
    return MasterBuild(
        node=NodeBuild("model"),
        node_source=source.model_copy(update={"cordoned": node.spec.unschedulable}),
        entries=workers.entries_to_add(session, model.with_nodes(former), state, hosts),
        untouched="on other hosts, every line that names no master; the existing members of etcd are never restarted",
        warnings=tuple(warnings),
    )


def _check_kubelet_user(kube: Kube, part: Part, model: WorkerModel | None) -> None:
    user, groups = identity(part.setup.text(part.setting("kubelet-client-certificate")))
    # Without a configuration file a kubelet allows everything by default.
    if user and model and model.kubelet.config and not any("AlwaysAllow" in each for each in model.texts.values()):
        must_reach_kubelets(kube, user, groups)


def must_reach_kubelets(kube: Kube, user: str, groups: Sequence[str]) -> None:
    """Raise PreflightError if kubelets would refuse an API server that authenticates as ``user``."""
    if not _may_create(kube, user, groups, resource="nodes", subresource="proxy"):
        raise PreflightError(
            f"the API server's user {user} may not use kubelets: kubectl logs and exec would fail",
            hint="scaler kubectl -- create clusterrolebinding kubelet-api "
            f"--clusterrole=system:kubelet-api-admin --user={user}",
        )


def may_renew(kube: Kube, node: str) -> bool:
    """Return whether the cluster approves a kubelet's request for its next client certificate."""
    attributes = {
        "group": "certificates.k8s.io",
        "resource": "certificatesigningrequests",
        "subresource": "selfnodeclient",
    }
    return _may_create(kube, f"system:node:{node}", ["system:nodes"], **attributes)


def _may_create(kube: Kube, user: str, groups: Sequence[str], **attributes: str) -> bool:
    return kube.allows(user, [*groups, "system:authenticated"], verb="create", **attributes)
