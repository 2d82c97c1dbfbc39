"""Move the only member of etcd to TLS on the network, with a CA of its own, and back."""

import hashlib
from itertools import count
lazy from collections.abc import Iterator, Mapping, Sequence
lazy from datetime import datetime

from scaler.clients.local import git_ignore, user_files
from scaler.clients.local.files import write_atomically
from scaler.clients.ssh import host_script, https
from scaler.control_plane.steps.api_servers import must_be_ready
from scaler.errors import StepError
from scaler.host import disk
from scaler.install.certificates import local_key_files
from scaler.install.reference.component_files import find
from scaler.install.reference.master import APISERVER, ETCD
from scaler.inventory.api_endpoint import reporting_file_errors
from scaler.maintenance.growth import etcd_settings, inventory
from scaler.maintenance.growth.etcd_settings import Member
from scaler.maintenance.growth.steps.last_host import is_last
from scaler.model.base import Value
from scaler.model.etcd import peer_url
from scaler.model.findings import Finding
from scaler.model.inventory import EtcdClient
from scaler.model.plans.step import Step, Tag
from scaler.pki import certificates
from scaler.session.units.control import log_excerpt
lazy from scaler.clients.etcd import Etcd
lazy from scaler.clients.ssh import Ssh
lazy from scaler.engine.host_context import StepContext
lazy from scaler.model.etcd import Member as EtcdMember
lazy from scaler.model.inventory import Cluster, Host
lazy from scaler.model.plans.step import Failures

# Two attempts to start etcd and the API server, and the same for a call before it whose connection was lost.
_SECONDS = 500


class _Restart(Value):
    """The result of ``host/change/etcd/tls.py``."""

    seconds: float = 0.0
    unit: str = ""
    error: str = ""
    saved: dict[str, str] = {}  # noqa: RUF012 - pydantic copies it


def read_member(ssh: Ssh, host: Host, *, secrets: bool = True) -> Member:
    """Read etcd and the API server on ``host``, and the CA of an earlier move."""
    paths = [f"{etcd_settings.DIRECTORY}/*"]
    return Member(host, find(ssh, host, [ETCD, APISERVER], paths=paths, secrets=secrets, digests=False))


def is_moved(client: EtcdClient) -> bool:
    """Return whether ``client`` has the files that the move creates."""
    return client.ca == etcd_settings.CA and not client.plain_http


class MoveEtcd(Step):
    """Ensure that members and API servers on other hosts can use etcd, and that no kubelet's certificate can."""

    name = "etcd_moved_to_tls"
    title = "Move etcd to TLS on the network"
    phase = "etcd"
    words = "create a CA, restart etcd and the API server with TLS"
    tags = (Tag.ACTS_ELSEWHERE, Tag.NEEDED_ONCE, Tag.MOVES_ETCD)
    description = (
        "Create a CA, and certificates for the member and the API server. Change the member's peer URL.",
        "Change the settings of both, and restart them; if the API does not come back, restore the previous files.",
        "Copy the CA's key to pki_dir, and write etcd_client into the inventory.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Restart etcd and the API server with their new files, unless that is done."""
        del hosts
        host = context.cluster.etcd[0]
        member = read_member(context.ssh, host)
        _set_peer_url(context, member, peer_url(host))
        new_files = list(_new_files(member, context.cluster, context.clock.now())) if member.needs_move else []
        context.changed_hosts.add(host.name)
        if seconds := _restart(context, host, "move", new_files=new_files).seconds:
            context.measures["api_away_seconds"] = round(seconds, 1)
        member = read_member(context.ssh, host)
        if member.needs_move:
            raise StepError(f"{host.name}: etcd or the API server runs with other settings than its files have")
        _copy_key(context.cluster, member.setup.text(etcd_settings.CA_KEY))
        _write_client(context, member)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Restart etcd and the API server with their previous files."""
        if not is_last(context, self, host):
            return
        master = context.cluster.etcd[0]
        member = read_member(context.ssh, master)
        _only_member(_client_of(context, member))
        _delete_key(context.cluster, member.setup.text(etcd_settings.CA_KEY))
        for path, copy in _restart(context, master, "restore").saved.items():
            message = f"{path} was changed by hand meanwhile; that version is {copy}"
            context.warn(Finding.action("edited-file-replaced", message, fix="repeat the change", subject=master.name))
        member = read_member(context.ssh, master)
        _set_peer_url(context, member, member.urls("initial-advertise-peer-urls")[0])
        _write_client(context, member)
        context.undo_result = f"etcd and the API server on {master.name} run with their previous files"


def _client_of(context: StepContext, member: Member) -> Etcd:
    """Return a client for ``member`` as it runs; the inventory may be a step behind."""
    return context.etcd.through(true_client(context.cluster, member))


def true_client(cluster: Cluster, member: Member) -> EtcdClient:
    """Return the inventory's etcd_client, or the right one if only the host or only the inventory is moved."""
    written = cluster.settings.etcd_client or EtcdClient()
    running = member.client(written)
    return written if is_moved(written) == is_moved(running) else running


def _only_member(etcd: Etcd) -> EtcdMember:
    first, *others = etcd.members()
    if others:
        raise StepError(f"etcd has {len(others) + 1} members, so its TLS settings are not changed")
    return first


def _set_peer_url(context: StepContext, member: Member, url: str) -> None:
    etcd = _client_of(context, member)
    only_member = _only_member(etcd)
    if list(only_member.peer_urls) != [url]:
        etcd.set_peer_url(only_member, url)


def _write_client(context: StepContext, member: Member) -> None:
    """Write how scaler reaches ``member`` into the inventory, which an earlier step or run may have changed."""
    cluster = context.cluster
    client = true_client(cluster, member)
    present = cluster.settings.etcd_client or EtcdClient()
    if client != present:
        inventory.set_etcd_client(cluster, present, client)
        settings = cluster.settings.model_copy(update={"etcd_client": client})
        context.cluster = cluster.model_copy(update={"settings": settings})
        context.etcd = context.etcd.through(client)


def _restart(context: StepContext, host: Host, operation: str, **request: object) -> _Restart:
    readyz = https.Request(address=host.address, port=context.cluster.settings.api_server_port)
    request |= {"runs": context.runs, "readyz": readyz.model_dump()}
    failed = "the files of etcd could not be changed"
    result = host_script.change(
        context.ssh, host, f"etcd.tls.{operation}", request, _Restart, failed=failed, timeout=_SECONDS
    )
    if result.error:
        log = log_excerpt(context, host, result.unit)
        raise StepError(f"{host.name}: {result.unit} did not start: {result.error}; it has its previous files{log}")
    must_be_ready(context, host)
    return result


def _new_files(member: Member, cluster: Cluster, now: datetime) -> Iterator[Mapping[str, object]]:
    """Yield the credentials, and then the settings that name them."""
    host = member.host
    ca = certificates.new_ca(f"etcd-ca of {cluster.name}", now)
    names = certificates.CertificateSubject("etcd", dns=(host.name, "localhost"), addresses=(host.address, "127.0.0.1"))
    # They last as long as their CA: no job renews the certificates of a cluster that was built by hand.
    life = certificates.CA_LIFE
    own = certificates.issue(ca, names, [certificates.SERVER, certificates.CLIENT], now, life)
    user = certificates.CertificateSubject("kube-apiserver-etcd-client")
    client = certificates.issue(ca, user, [certificates.CLIENT], now, life)

    def new_file(path: str, text: str, mode: int, unit: str = "") -> dict[str, object]:
        before = _digest(member.setup.text(path)) if path in member.setup.files else ""
        return {"path": path, "text": text, "sha256": _digest(text), "before": before, "mode": mode, "unit": unit}

    yield new_file(etcd_settings.CA, ca.certificate.decode(), 0o644)
    yield new_file(etcd_settings.CA_KEY, ca.key.decode(), 0o600)
    yield new_file(etcd_settings.MEMBER, own.certificate.decode(), 0o644)
    yield new_file(etcd_settings.MEMBER_KEY, own.key.decode(), 0o600, f"{ETCD}.service")
    if not member.serves_clients:
        yield new_file(etcd_settings.CLIENT, client.certificate.decode(), 0o644)
        yield new_file(etcd_settings.CLIENT_KEY, client.key.decode(), 0o600, f"{APISERVER}.service")
    for path, text in etcd_settings.changed_files(member).items():
        yield new_file(path, text, 0 if path in member.setup.files else 0o644)


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode("latin-1")).hexdigest()


def _copy_key(cluster: Cluster, key: str) -> None:
    """Keep the CA's ``key`` in pki_dir, so that masters can be added after the loss of the first one."""
    pki_dir = cluster.settings.pki_dir
    with reporting_file_errors():
        if not key or key in map(user_files.read_text, local_key_files(pki_dir)):
            return
        git_ignore.ignore_credentials(cluster)
        disk.make_directories(pki_dir, 0o700)
        names = (pki_dir / ("etcd-ca.key" if number == 1 else f"etcd-ca-{number}.key") for number in count(1))
        write_atomically(next(path for path in names if not path.exists()), key.encode(), mode=0o600)


def _delete_key(cluster: Cluster, key: str) -> None:
    with reporting_file_errors():
        for path in local_key_files(cluster.settings.pki_dir):
            if key and user_files.read_text(path) == key:
                path.unlink()
                if not any(path.parent.iterdir()):
                    path.parent.rmdir()


MOVE_ETCD = MoveEtcd()
