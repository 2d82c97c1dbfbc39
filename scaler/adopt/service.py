"""Read a cluster through one of its masters, and write an inventory for it. Nothing is changed on any host."""

from __future__ import annotations

import platform
from collections import ChainMap
from contextlib import closing, suppress
from ipaddress import ip_address
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, NamedTuple

from pydantic import TypeAdapter, ValidationError

from scaler.adopt import (
    balancer_hosts,
    checks,
    commands,
    control_plane,
    files,
    hosts,
    installer,
    kubeconfigs,
    variables,
    workers,
)
from scaler.adopt.balancer_hosts import NamedBalancer
from scaler.adopt.cluster_hosts import ClusterHosts
from scaler.adopt.model import ClusterReading, Variable
from scaler.adopt.workers import Workers
from scaler.clients.kube import Kube, SilentServerError
from scaler.clients.kube.errors import TunnelError
from scaler.clients.local import git_ignore
from scaler.clients.local.files import new_directory, sha256, write_atomically
from scaler.clients.local.places import roots
from scaler.clients.local.store import Binary, cache_dir
from scaler.clients.meter import Meter
from scaler.clients.parallel import catch_error
from scaler.clients.routes import Routes
from scaler.clients.ssh import LoginError, ParamikoSsh, SudoError
from scaler.clients.ssh.addresses import interfaces
from scaler.clients.ssh.known_hosts import copy_other_hosts
from scaler.clients.timeouts import VARIABLE, factor, set_factor
from scaler.clients.tunnel.choice import TunnelChoice
from scaler.clients.tunnel.origins import SiteHosts
from scaler.drain.worker_backends.survey import SURVEY
from scaler.errors import UNREACHABLE_HINT, InputError, PreflightError, UnreachableError
from scaler.install.reference import stored
from scaler.inventory import connections
from scaler.inventory import reading as inventory_reading
from scaler.inventory.installers.inventory import read as read_inventory
from scaler.model import versions
from scaler.model.base import input_error
from scaler.model.endpoints import is_loopback, join_host_port
from scaler.model.findings import Finding
from scaler.model.names import ARCHITECTURES, NodeName, canonical, is_address
from scaler.session.session import opened
from scaler.setup.existing import ApiReading, read_api

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
    from pathlib import Path

    from scaler.adopt.commands import Command
    from scaler.adopt.hosts import Accept, Login
    from scaler.adopt.model import Administrator, HostReading
    from scaler.model.inventory import Cluster, Host, Settings

APISERVER = "kube-apiserver"


class NoApiServerError(PreflightError):
    """The host through which the cluster is to be read runs no API server."""


class Choices(NamedTuple):
    """The operator's options; with ``with_keys`` the keys of the CAs are fetched.

    ``administrator`` is a kubeconfig of this machine. ``existing`` is the inventory that is refreshed.
    """

    reference: str = ""
    loadbalancers: tuple[str, ...] = ()
    with_keys: bool = False
    ssh_addresses: tuple[str, ...] = ()
    with_secrets: bool = False
    administrator: Administrator | None = None
    installer_inventory: Path | None = None
    existing: Cluster | None = None
    # The inventory also gets its SSH host keys of hosts outside the cluster.
    known_hosts: Path | None = None
    # The hosts that a team's inventory suggests as load balancers.
    listed_balancers: tuple[NamedBalancer, ...] = ()

    @property
    def settings(self) -> Settings | None:
        """The variables of the inventory that is refreshed."""
        return self.existing.settings if self.existing else None


class Adopted(NamedTuple):
    """What was found. ``groups`` have the addresses of their hosts, ``warnings`` are for the operator."""

    directory: Path
    version: str
    groups: dict[str, dict[str, str]]
    variables: tuple[Variable, ...]
    commands: tuple[Command, ...]
    warnings: tuple[Finding, ...]
    workers: Workers = Workers()
    named_balancers: Sequence[Host] = ()
    # A warning for each host that could not be read, by its address.
    skipped: Mapping[str, Finding] = MappingProxyType({})

    @property
    def refused(self) -> dict[str, str]:
        """The value of ``refused_commands``."""
        return {each.name: each.refusal for each in self.commands if each.is_stored and not each.supported}


def must_be_a_name(name: str) -> None:
    """Raise InputError if ``name`` cannot be a cluster's name."""
    try:
        TypeAdapter(NodeName).validate_python(name)
    except ValidationError as e:
        raise input_error("--name", e) from e


def new_inventory_path(name: str, directory: Path | None) -> Path:
    """Return the new inventory's directory; raises InputError if it exists, or ``name`` cannot be a cluster's name.

    Without ``directory`` it is in the first directory of $SCALER_INVENTORIES, or in ./inventories.
    """
    must_be_a_name(name)
    found = (directory or roots()[0] / name).absolute()
    if found.exists() or found.is_symlink():
        raise InputError(
            f"{found} exists already; nothing was read or written",
            hint="compare it with the cluster: scaler adopt --refresh; or choose another --name or --directory",
        )
    return found


def adopt(
    address: str,
    name: str,
    target: Path,
    login: Login,
    accept: Accept,
    progress: Callable[[str], None],
    choices: Choices,
) -> Adopted:
    """Read the cluster of the master at ``address``, and write its inventory to ``target``, complete or not at all."""
    set_factor()
    missing = [parent for parent in target.parents if not parent.exists()]
    try:
        with new_directory(target) as partial:
            git_ignore.ignore(partial, git_ignore.USUAL_CREDENTIALS)
            found = read_cluster(address, name, partial, login, accept, progress, choices)
            if choices.known_hosts and choices.known_hosts.is_file():
                copy_host_keys(choices.known_hosts, partial / "known_hosts", progress)
            progress("checking the new inventory")
            cluster = inventory_reading.read(partial)
            warnings = [*found.warnings, *installer.warnings(cluster)]
            warnings += fetch_keys(with_login(cluster, login.passwords), choices, progress)
    finally:
        for parent in missing:
            # After an error the directories above are empty.
            with suppress(OSError):
                parent.rmdir()
    found = found._replace(directory=target, warnings=tuple(warnings))
    return with_obstacles(found, with_login(inventory_reading.read(target), login.passwords), login, progress)


def with_obstacles(found: Adopted, cluster: Cluster, login: Login, progress: Callable[[str], None]) -> Adopted:
    """Return ``found`` with what the commands still need on ``cluster``, whose inventory is written."""
    progress("checking what the commands need")
    with opened(cluster) as session:
        session.planning[SURVEY].finish(session.ssh, session.cluster)
        sections = session.planning[SURVEY].describe_unnamed(session.cluster, session.cluster.nodes)
        warnings = [*found.warnings, *_unsaved(login, found.directory)]
        warnings += [Finding.action("section-not-updated", message, fix=fix) for message, fix in sections]
        judged = checks.with_obstacles(session, found.commands, found.workers)
        return found._replace(warnings=tuple(warnings), commands=judged)


def variables_to_write(found: Adopted) -> list[Variable]:
    """Return the variables that were read, and the timeouts that this needed."""
    slow = [Variable(name="timeout_factor", value=factor(), source=VARIABLE)] if factor() > 1 else []
    return [*found.variables, *slow]


def copy_host_keys(source: Path, target: Path, progress: Callable[[str], None]) -> None:
    """Add the keys of the hosts that only the operator's file ``source`` has."""
    try:
        count = copy_other_hosts(source, target)
    except OSError as e:
        raise InputError(f"--known-hosts: {e.filename}: {e.strerror}") from e
    progress(f"SSH host keys copied from {source} for hosts that join later: {count}")


def read_cluster(
    address: str,
    name: str,
    directory: Path,
    login: Login,
    accept: Accept,
    progress: Callable[[str], None],
    choices: Choices,
    at: str | None = None,
) -> Adopted:
    """Read the cluster of the master at ``address``, and write an inventory into ``directory``."""
    if choices.installer_inventory:
        # A wrong path is refused before any host is contacted.
        read_inventory(choices.installer_inventory)
    given, address = hosts.parse_ssh_addresses(choices.ssh_addresses), canonical(address)
    first = login._replace(targets={}).host(hosts.provisional_name(address), address)
    known_hosts = directory / "known_hosts"
    reached = hosts.first_address(first.connection, at)
    hosts.trust_jump_hosts(login, first, known_hosts, accept)
    for error in hosts.trust(login, {first.name: [first.address]}, known_hosts, accept)[1].values():
        raise UnreachableError(error.message, hint=error.hint or f"{UNREACHABLE_HINT}, or use --jump or --ssh-config")
    with closing(ParamikoSsh(known_hosts)) as ssh, closing(TunnelChoice(known_hosts)) as choice:
        progress(f"reading {address}")
        master = _read_first(ssh, first)
        master = master.model_copy(update={"address": reached or hosts.own_address(ssh, first, master)})
        _must_be_a_master(master)
        variables.must_have_ipv4(master)
        version = _version(master)
        kubectl = _fetch_kubectl(ssh, first, master, version, progress)
        kube = _connect(ssh, first, master, directory / "admin.kubeconfig", choices, choice)
        progress("reading Nodes, Services and DaemonSets from the API")
        api = read_api(kube)
        master = master.model_copy(update={"address": _cluster_address(ssh, first, master, api)})
        login = _with_ssh_addresses(login, given, api, master).with_targets({master.address: first.address})
        snapshot, groups, login = ClusterHosts(
            ssh,
            login,
            api,
            master,
            known_hosts=known_hosts,
            accept=accept,
            progress=progress,
            existing=choices.existing,
        ).read(choices.reference)
        _use_server_name(directory / "admin.kubeconfig", snapshot)
        found = variables.discover(name, snapshot, _working_endpoint(kube, choices.existing, snapshot.away))
        found += tuple(installer.variables(snapshot, choices.installer_inventory))
        _use_endpoint(directory / "admin.kubeconfig", found, kube)
        values = {each.name: each.value for each in found}
        progress("building the worker model")
        built = workers.inspect(ssh, login, snapshot, str(values["pod_cidr"]), choices.reference)
        built = workers.with_pod_files(ssh, kube, login, built)
        if built.model:
            stored.write(directory / stored.PLACE, built.model)
            found += (
                Variable(name="worker_model", value=stored.PLACE, source=f"the files of {built.model.reference}"),
            )
        addresses = dict(ChainMap(*groups.values()))
        members = [login.host(*member) for member in addresses.items()]
        listed = choices.existing.hosts().values() if choices.existing else ()
        names = {host.address: host.name for host in (*listed, *members)}
        wanted = list(_named_load_balancers(choices, str(values.get("installer")), members))
        named, skipped = balancer_hosts.reach(ssh, login, snapshot, wanted, names, known_hosts, accept)
        skipped |= {addresses[name]: _unread_host(name, why) for name, why in snapshot.away.items()}
        login = login.with_targets({host.address: host.connection.address for host in named})
        endpoint = str(values["api_endpoint"])
        balancers = control_plane.inspect(ssh, login.host, snapshot, endpoint, named, choices.settings, built.model)
        found += balancers.variables
        groups = ({"loadbalancers": balancers.hosts} if balancers.hosts else {}) | groups
        judged = commands.judge(snapshot, etcd="etcd_client" in values, model=built.model, front=balancers.refusal)
        warnings = (*skipped.values(), *_warnings(snapshot, found), *built.findings)
        adopted = Adopted(directory, version, groups, found, judged, warnings, built, named, skipped)
        _write_inventory(adopted, snapshot, login, kubectl)
        return adopted


def _unread_host(name: str, reason: str) -> Finding:
    fix = f"when it answers, add its SSH host key if that is missing: scaler trust {name}"
    return Finding.action("host-not-read", f"{name} could not be read: {reason}", fix=fix)


def _read_first(ssh: ParamikoSsh, host: Host) -> HostReading:
    """Read the first master; the hint for a refused login names options, since there may be no inventory."""
    try:
        return hosts.read(ssh, host, "administrators binaries")
    except SudoError as e:
        hint = f"enter the password for sudo with --ask-become-pass, or give {host.connection.user} NOPASSWD in sudoers"
        raise SudoError(e.message, hint=hint) from e
    except LoginError as e:
        if host.name in ssh.answered:
            raise
        other = "" if host.connection.password else f"; or {e.hint}"
        raise LoginError(e.message, hint=f"enter the user's password with --ask-pass{other}") from e


def _unsaved(login: Login, directory: Path) -> Iterator[Finding]:
    """Yield how other commands get the passwords that the operator typed."""
    if names := " and ".join(connections.USUAL_NAMES[field] for field in login.passwords):
        yield Finding.action(
            "password-not-saved",
            f"no password was saved. Other commands need {names} in {directory}/group_vars/all.yml",
            fix="encrypt each value: ansible-vault encrypt_string --prompt",
        )


def _cluster_address(ssh: ParamikoSsh, host: Host, master: HostReading, api: ApiReading) -> str:
    """Return the address in the cluster of ``master``, which may have been reached at another one."""
    node = next((n for n in api.nodes if n.status.info.machine_id == master.facts.machine_id), None)
    if node and node.internal_ip:
        return node.internal_ip
    own = () if master.address in api.masters else interfaces(ssh, host)
    return next((address for address in api.masters if address in own), master.address)


def _with_ssh_addresses(login: Login, given: Mapping[str, str], api: ApiReading, master: HostReading) -> Login:
    """Return ``login`` with the ``given`` addresses for SSH; raises InputError for a name that no Node has."""
    nodes = {node.name: node.internal_ip for node in api.nodes} | {master.facts.hostname: master.address}
    for name in given:
        if name not in nodes and name not in login.targets and not is_address(name):
            raise InputError(
                f"--ssh-address {name}: the cluster has no such Node",
                hint="give a host that is no Node by its address in the cluster",
            )
    return login.with_targets({nodes.get(name, name): target for name, target in given.items()})


def with_login(cluster: Cluster, fields: Mapping[str, Any]) -> Cluster:
    """Return ``cluster`` with ``fields`` in the connection of each host."""
    return cluster.with_hosts(
        host.model_copy(update={"connection": host.connection.model_copy(update=fields)})
        for host in cluster.hosts().values()
    )


def fetch_keys(cluster: Cluster, choices: Choices, progress: Callable[[str], None]) -> list[Finding]:
    """Copy the keys of the CAs and the workers' secret files, as the ``choices`` say; return what is missing."""
    with closing(ParamikoSsh(cluster.settings.known_hosts)) as ssh:
        missing = control_plane.fetch_keys(ssh, cluster, progress) if choices.with_keys else []
        for line in stored.copy_secrets(ssh, cluster) if choices.with_secrets else ():
            progress(line)
    return missing


def _named_load_balancers(choices: Choices, tool: str, members: Sequence[Host]) -> Iterator[NamedBalancer]:
    """Yield the load balancers of the options, of the refreshed inventory, and of the inventory of ``tool``."""
    for given in choices.loadbalancers:
        known = choices.existing.host_named(given) if choices.existing else None
        yield NamedBalancer(given, known.address if known else "")
    for host in choices.existing.loadbalancers if choices.existing else ():
        yield NamedBalancer(host.connection.address, host.address, "loadbalancers")
    yield from choices.listed_balancers
    if choices.installer_inventory:
        yield from installer.load_balancers(tool, choices.installer_inventory, members)


def _must_be_a_master(host: HostReading) -> None:
    unit = host.unit(APISERVER)
    if (unit and unit.argv) or APISERVER in host.facts.contained:
        return
    kubelet = host.unit("kubelet")
    server = f"; its kubelet uses the API server at {kubelet.api.server}" if kubelet and kubelet.api else ""
    running = ", ".join(unit.component for unit in host.set_up.units if unit.argv)
    raise NoApiServerError(
        f"{host.facts.hostname} ({host.address}): no API server runs there" + (f", only {running}" if running else ""),
        hint=f"give the address of a master{server}",
    )


def _version(master: HostReading) -> str:
    unit = master.unit(APISERVER) or master.unit("kubelet")
    found = variables.release((unit.running or unit.version) if unit else "")
    if not versions.supported(found):
        raise PreflightError(
            f"{master.facts.hostname} runs Kubernetes {found or 'of an unknown version'}: scaler supports 1.20 to 1.37",
            hint="no command works on this cluster until it runs one of these; nothing was written",
        )
    return found


def _own_architecture(master: HostReading) -> str:
    """Return the architecture of this machine."""
    return ARCHITECTURES.get(platform.machine(), master.arch)


def _fetch_kubectl(
    ssh: ParamikoSsh, host: Host, master: HostReading, version: str, progress: Callable[[str], None]
) -> Path | None:
    """Return the cluster's kubectl from the store, or copy it from the master; None if neither has it."""
    own = _own_architecture(master)
    path = cache_dir() / "store" / Binary("kubernetes", version, own, "kubectl").path
    if path.is_file():
        return path
    binary = master.facts.binaries.get("kubectl")
    if binary is None or own != master.arch:
        return None
    progress(f"copying kubectl {version} from {master.facts.hostname}")
    path.parent.mkdir(parents=True, exist_ok=True)
    ssh.fetch(host, binary.path, path, Meter("kubectl", progress))
    path.chmod(0o755)
    return path


def _connect(
    ssh: ParamikoSsh, host: Host, master: HostReading, target: Path, choices: Choices, choice: TunnelChoice
) -> Kube:
    """Write an administrator's kubeconfig to ``target``, and return a client that uses it with this master."""
    mode = choices.settings.api_tunnel if choices.settings else "auto"
    choice.use_hosts(SiteHosts(masters=(host,)), variables.api_server_port(master), mode)
    is_written = _write_kubeconfig(master, target, choices.administrator)
    kube = Kube.connect(target, routes=Routes(choice))
    if not is_written:
        # The kubeconfig of the refreshed inventory may name a master that is off.
        return kube.at(_server(master)) if catch_error(kube.within(5).must_be_ready) else kube
    try:
        kube.connection.tunnel_to("")
    except TunnelError:
        raise
    except SilentServerError:
        # Behind NAT, only port 22 may be open at the address that was given.
        own = [address for address in interfaces(ssh, host) if not is_loopback(address)]
        if own and master.address not in own:
            _write_kubeconfig(master.model_copy(update={"address": own[0]}), target, choices.administrator)
            return Kube.connect(target, routes=Routes(choice))
    return kube


def _write_kubeconfig(master: HostReading, target: Path, given: Administrator | None) -> bool:
    """Write the ``given`` kubeconfig or the master's own; return False if there is none, and ``target`` is kept."""
    errors = []
    chosen = ""
    for each in [given] if given else master.facts.administrators:
        try:
            text = kubeconfigs.portable(each, _server(master), kubeconfigs.server_name([master]))
        except InputError as e:
            errors.append(e.message)
            continue
        if kubeconfigs.is_administrator(text):
            chosen = text
            break
        chosen = chosen or text
    if not chosen and not target.exists():
        raise PreflightError(
            f"{master.facts.hostname} has no administrator's kubeconfig: "
            + ("; ".join(errors) or "/root/.kube/config and /etc/kubernetes/admin.conf do not exist"),
            hint="run the same command with --kubeconfig FILE, an administrator's kubeconfig on this machine, like the "
            "admin.kubeconfig of an earlier inventory; nothing was written",
        )
    if chosen:
        write_atomically(target, chosen.encode(), mode=0o600)
    return bool(chosen)


def _server(master: HostReading) -> str:
    """Return HOST:PORT of the master's API server: where the master was reached, unless it listens elsewhere."""
    bound = flag.value if (flag := master.setting(APISERVER, "bind-address")) else ""
    everywhere = not bound or ip_address(bound).is_unspecified or is_loopback(bound)
    return join_host_port(master.address if everywhere else bound, variables.api_server_port(master))


def _working_endpoint(kube: Kube, cluster: Cluster | None, away: Collection[str]) -> str:
    """Return the API endpoint of an existing inventory; empty if it does not answer, unless its host is ``away``."""
    if cluster is None:
        return ""
    settings = cluster.settings
    is_off = any(master.name in away and settings.api_host in master.aliases for master in cluster.masters)
    return settings.api_endpoint if is_off or not kube.at(settings.api_endpoint).within(5).why_not_ready() else ""


def _use_server_name(path: Path, snapshot: ClusterReading) -> None:
    """Let the kubeconfig verify the API servers as the kubelets do, if a certificate lacks its master's address."""
    if name := kubeconfigs.server_name(snapshot.masters, snapshot.workers):
        config = kubeconfigs.with_server_name(path.read_text(encoding="utf-8"), name)
        write_atomically(path, config.encode(), mode=0o600)


def _use_endpoint(path: Path, found: tuple[Variable, ...], kube: Kube) -> None:
    """Let the kubeconfig name the API endpoint, if it answers this machine there."""
    endpoint = str(next(each.value for each in found if each.name == "api_endpoint"))
    if catch_error(kube.at(endpoint).within(5).must_be_ready):
        return
    if kube.connection.tunnel_to(endpoint) and not kube.connection.tunnel_to(""):
        # The master answers directly, so its address also works for a plain kubectl.
        return
    text = path.read_text(encoding="utf-8")
    config = kubeconfigs.with_server(text, endpoint)
    write_atomically(path, config.encode(), mode=0o600)


def _write_inventory(found: Adopted, snapshot: ClusterReading, login: Login, kubectl: Path | None) -> None:
    directory, values = found.directory, {each.name: str(each.value) for each in found.variables}
    known = {name: values.get(f"{name}_version", "") for name in ("kubernetes", "etcd", "containerd")}
    own = _own_architecture(snapshot.masters[0])
    digest = sha256(kubectl) if kubectl else ""
    text = files.variables_file([*variables_to_write(found), *files.login_variables(login)], found.refused)
    write_atomically(directory / "group_vars" / "all.yml", text.encode())
    write_atomically(directory / "binaries.sha256", files.manifest(snapshot, known, own, digest).encode())
    write_atomically(directory / "hosts.yml", files.hosts_file(found.groups, snapshot, login).encode())


def _warnings(snapshot: ClusterReading, found: tuple[Variable, ...]) -> Iterator[Finding]:
    """Yield what the operator should know: units that differ from what runs, and notes on variables."""
    for host in snapshot.hosts:
        for unit in host.set_up.units:
            running, disk = host.running(unit.component), host.on_disk(unit.component)
            if running is None or disk is None:
                continue
            now, later = ({flag.name: flag.value for flag in each.flags} for each in (running, disk))
            changed = sorted(name for name in now.keys() | later.keys() if now.get(name) != later.get(name))
            if changed:
                flags = ", ".join(f"--{name}" for name in changed)
                yield Finding.action(
                    "restart-changes-flags",
                    f"{unit.component} on {host.name}: a restart would change {flags}",
                    fix="restart it, or correct the files of its unit",
                )
    for each in (each for each in found if each.note):
        message = f"{each.name}: {each.note}"
        if each.name in {"service_cidr", "pod_cidr"}:
            yield Finding.action("network-doubtful", message, fix="check that value in the inventory")
        elif each.name == "cluster_dns":
            yield Finding.note("dns-unusual", message)
