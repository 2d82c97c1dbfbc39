"""Read the state of masters, members of etcd and load balancers by SSH, with one thread for each host."""

from __future__ import annotations

from dataclasses import dataclass, field
from http import HTTPStatus
from typing import TYPE_CHECKING, Any

from scaler.clients.etcd import LOCAL, EtcdError
from scaler.clients.kube import kubeconfig
from scaler.clients.parallel import catch_error, timeout_error
from scaler.clients.probes import running
from scaler.clients.ssh import LostError, host_script, https
from scaler.clients.ssh.addresses import holds
from scaler.control_plane.load_balancers.steps import keepalived
from scaler.errors import ScalerError, UnreachableError
from scaler.model.base import Value
from scaler.model.etcd import Member, MemberStatus
from scaler.model.inventory import EtcdClient
from scaler.network import load_balancers

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.model.findings import Finding
    from scaler.model.inventory import Cluster, Host
    from scaler.network.load_balancers import Backend, Balancer
    from scaler.session.session import Session

# With a load balancer on every worker, only so many are queried, to limit the SSH connections; the rest is counted.
LOCAL_LIMIT = 20
# The limit for a host that answers slowly; one that is down costs only the timeout of the SSH connection.
SECONDS = 30.0


class _FailedReload(Value):
    unit: str


@dataclass
class HostSnapshot:
    """Hold the responses of one host so far; each response that is still missing is an error."""

    running: running.Running | ScalerError = field(default_factory=lambda: timeout_error(SECONDS))
    member: MemberStatus | ScalerError = field(default_factory=lambda: timeout_error(SECONDS))
    health: https.HttpResponse | ScalerError = field(default_factory=lambda: timeout_error(SECONDS))
    members: tuple[Member, ...] | ScalerError = field(default_factory=lambda: timeout_error(SECONDS))
    backends: tuple[Backend, ...] | ScalerError = field(default_factory=lambda: timeout_error(SECONDS))
    vip: bool | ScalerError = field(default_factory=lambda: timeout_error(SECONDS))
    keepalived_fault: Finding | None = None
    failed_reload: str = ""

    @property
    def ssh_error(self) -> str:
        """Return why the host did not answer; empty if it did."""
        return self.running.message if isinstance(self.running, UnreachableError) else ""

    @property
    def etcd_healthy(self) -> bool:
        """Return whether the host's member of etcd reports that it is healthy."""
        return isinstance(self.health, https.HttpResponse) and self.health.status == HTTPStatus.OK


def balancers(cluster: Cluster) -> tuple[list[Balancer], int]:
    """Return the load balancers to query, and how many others there are."""
    driver = load_balancers.driver_for(cluster.settings.loadbalancer)
    every = list(driver.balancers(cluster))
    queried = every[:LOCAL_LIMIT] if driver.everywhere else every
    return queried, len(every) - len(queried)


def queried_hosts(cluster: Cluster, balancers: Sequence[Balancer]) -> dict[str, Host]:
    """Return the hosts to query by SSH; of other workers, only certificates are read."""
    balancer_hosts = [balancer.host for balancer in balancers if balancer.host is not None]
    return {host.name: host for host in (*cluster.masters, *cluster.etcd, *balancer_hosts)}


def inspect(session: Session, host: Host, balancer: Balancer | None, snapshot: HostSnapshot) -> None:
    """Query ``host`` for each of its roles; stop at once if it does not answer."""
    ssh, cluster = session.ssh, session.cluster
    has_etcd = any(host.name == other.name for other in cluster.etcd)
    snapshot.running = read_twice(
        lambda: running.inspect(ssh, host, etcd=has_etcd, client=cluster.settings.etcd_client),
        lambda first: isinstance(first, LostError),
    )
    if isinstance(snapshot.running, UnreachableError):
        snapshot.member = snapshot.health = snapshot.members = snapshot.backends = snapshot.vip = snapshot.running
        return
    if balancer is not None:
        snapshot.backends = read_twice(
            lambda: read_backends(session, balancer),
            lambda first: isinstance(first, ScalerError) or not all(each.up for each in first),
        )
        snapshot.failed_reload = _find_failed_reload(session, host)
        if vip := cluster.settings.vip:
            snapshot.vip = catch_error(lambda: holds(ssh, host, vip))
    if has_etcd:
        _inspect_member(session, host, snapshot)
    # Without a master that is up, the check is right to fail.
    serves = not isinstance(snapshot.backends, ScalerError) and any(backend.up for backend in snapshot.backends)
    if cluster.settings.vip and serves:
        # This comes last, since a failing check takes seconds of the host's limit.
        seconds = keepalived.CHANGE_SECONDS
        snapshot.keepalived_fault = keepalived.find_fault(ssh, session.clock, cluster.settings, host, seconds)


def _find_failed_reload(session: Session, host: Host) -> str:
    """Return the unit of an HAProxy whose last reload has failed; empty if there is none, or if that is unknown."""
    failed = "its last reload cannot be read"
    try:
        return host_script.read(session.ssh, host, "balancer.read_failed_reload", {}, _FailedReload, failed=failed).unit
    except ScalerError:
        return ""


def _inspect_member(session: Session, host: Host, snapshot: HostSnapshot) -> None:
    etcd = session.etcd_on(host)
    listens = isinstance(snapshot.running, ScalerError) or snapshot.running.etcd_listens
    snapshot.member = read_twice(
        lambda: _status(etcd.status([Member(id=0, client_urls=(LOCAL,))])),
        lambda first: listens and isinstance(first, ScalerError),
    )
    if isinstance(snapshot.member, ScalerError):
        snapshot.health = snapshot.members = snapshot.member
        return
    snapshot.health = read_twice(
        lambda: https.send(session.ssh, host, [health_request(session.cluster, host)], seconds=3)[0],
        lambda first: isinstance(first, ScalerError) or first.status != HTTPStatus.OK,
    )
    snapshot.members = read_twice(etcd.members, lambda first: snapshot.etcd_healthy and isinstance(first, ScalerError))


def read_twice[T](read: Callable[[], T], needs_retry: Callable[[T | ScalerError], bool]) -> T | ScalerError:
    """Return the result or the error of ``read``; repeat it once if it ``needs_retry``: the host may only be busy."""
    first = catch_error(read)
    return catch_error(read) if needs_retry(first) else first


def health_request(cluster: Cluster, host: Host) -> https.Request:
    """Return the request for the health of the member on ``host``."""
    own = cluster.settings.etcd_client or EtcdClient()
    files = {"ca_file": own.ca, "certificate": own.certificate, "key": own.key}
    return https.Request(address=own.address(host), port=2379, path="/health", plain_http=own.plain_http, **files)


def _status(by_id: dict[int, MemberStatus]) -> MemberStatus:
    for status in by_id.values():
        return status
    raise EtcdError("etcdctl returned no status of the member there")


def read_backends(session: Session, balancer: Balancer) -> tuple[Backend, ...]:
    """Return the backends of the running load balancer."""
    cluster = session.cluster

    def play(*_: object, **__: object) -> Any:  # noqa: ANN401 - never a value
        raise ScalerError("internal error: status must not run a playbook")

    ca = kubeconfig.read(cluster.settings.admin_kubeconfig).ca.decode()
    return load_balancers.driver_for(cluster.settings.loadbalancer).serving(
        load_balancers.BalancerClients(cluster, session.ssh, play, ca), balancer
    )
