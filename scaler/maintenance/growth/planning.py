"""Find what a running control plane lacks for new masters, and plan to add it; nothing is changed."""

lazy from collections.abc import Callable, Iterator, Sequence

from scaler.errors import PreflightError
from scaler.install.reference.master import APISERVER, ETCD
from scaler.maintenance.endpoint.served import ServedCertificates, possible_outage
from scaler.maintenance.growth import etcd_clients, etcd_settings, inventory, recipe
from scaler.maintenance.growth.steps.etcd import read_member, true_client
from scaler.model.findings import Finding
from scaler.model.inventory import EtcdClient
from scaler.session.refusals import obstacles_of
from scaler.session.refused_commands import LACKS_ADDRESS
lazy from scaler.maintenance.growth.etcd_settings import Member
lazy from scaler.model.inventory import Host
lazy from scaler.model.plans.plan import Plan
lazy from scaler.session.session import Session

_OUTAGE = "the API is away once, for about 10 s, while etcd and the API server restart; pods keep running"


def prepare(session: Session, hosts: Sequence[Host], *, progress: Callable[[str], None]) -> Plan:
    """Return the plan that precedes the join of ``hosts``; it is empty if they need nothing."""
    cluster = session.cluster
    if not hosts:
        return recipe.plan(cluster, (), adds_addresses=False, restarts_etcd=False, writes_client=False, warnings=())
    lacking: list[str] = []
    if any(each.cause == LACKS_ADDRESS for each in obstacles_of(session, "add-master")):
        progress("reading the certificates of the API servers")
        addresses = {master.name: master.address for master in cluster.masters}
        lacking = ServedCertificates(session, cluster.masters).lacking(addresses)
    member = read_only_member(session)
    warnings = list(possible_outage(cluster, lacking))
    if member and member.needs_move:
        _must_be_movable(session, member)
        warnings += _findings(member)
    return recipe.plan(
        cluster,
        hosts,
        adds_addresses=bool(lacking),
        restarts_etcd=member is not None and member.needs_move,
        # An interrupted run may have moved the member, and not have written the inventory.
        writes_client=member is not None and true_client(cluster, member) != cluster.settings.etcd_client,
        warnings=warnings,
    )


def replan(session: Session, intended: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Return the plan for the rest of the ``intended`` preparation."""
    return prepare(session, intended.hosts, progress=progress)


def read_only_member(session: Session, *, secrets: bool = True) -> Member | None:
    """Return etcd and the API server of an adopted cluster that runs one of each, as services on one host."""
    cluster = session.cluster
    settings = cluster.settings
    is_single = len(cluster.masters) == 1 and cluster.has_stacked_etcd
    if not (is_single and settings.masters_from_reference and settings.etcd_client):
        return None
    member = read_member(session.ssh, cluster.masters[0], secrets=secrets)
    has_units = all(f"{name}.service" in member.setup.units for name in (ETCD, APISERVER))
    return member if has_units else None


def _must_be_movable(session: Session, member: Member) -> None:
    """Raise an error if the move could fail, or would cut off a client."""
    cluster = session.cluster
    name = member.host.name
    if others := session.etcd.through(true_client(cluster, member)).members()[1:]:
        raise PreflightError(
            f"etcd has {len(others) + 1} members, and the inventory has only {name}",
            hint="see how they differ: scaler adopt --refresh; nothing was changed",
        )
    etcd_clients.must_keep_working(session, member)
    present = cluster.settings.etcd_client or EtcdClient()
    inventory.set_etcd_client(cluster, present, EtcdClient(), write=False)


def _findings(member: Member) -> Iterator[Finding]:
    name = member.host.name
    changed = ", ".join(etcd_settings.changed_files(member))
    yield Finding.impact("api-outage", _OUTAGE, subject=name)
    yield Finding.impact("files-edited", f"these files get other settings for etcd: {changed}", subject=name)
    if member.serves_clients:
        return
    if kept := ", ".join(member.kept_urls):
        message = f"etcd still serves local clients without TLS at {kept}, as will the new masters"
        yield Finding.impact("etcd-keeps-loopback", message, subject=name)
    if lost := ", ".join(member.lost_urls):
        message = f"other hosts then need TLS and a certificate of the new CA; no other client was found at {lost}"
        yield Finding.impact("etcd-urls-change", message, subject=name)


def session_before_move(session: Session, member: Member, earlier_plans: Sequence[Plan]) -> Session:
    """Return a session that plans a later round, while ``member`` still runs as it did before the first."""
    cluster = session.cluster
    settings = cluster.settings.model_copy(update={"etcd_client": true_client(cluster, member)})
    later = session.for_next_plan(cluster.model_copy(update={"settings": settings}), earlier_plans)
    later.planning.expect_replacement_of(member.replaced_certificates)
    return later
