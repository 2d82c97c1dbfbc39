"""Turn the options of set-endpoint into the new endpoint and its load balancers; no host is contacted."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pydantic import TypeAdapter, ValidationError

from scaler.control_plane.endpoint import addresses_of
from scaler.control_plane.load_balancers.checks import choose_hosts
from scaler.errors import GuardError, InputError
from scaler.model.base import message_of
from scaler.model.endpoints import join_host_port, split_host_port
from scaler.model.names import Address, Endpoint
from scaler.model.plans.endpoint_change import EndpointChange, EndpointOptions

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.model.inventory import Cluster, Host


# New load balancers get the first port that neither an API server nor a node's own load balancer has on their hosts.
PORTS = (6443, 8443, 16443)


def parse(vip: str, balancers: Sequence[str], address: str, *, allow_runtime_restart: bool = False) -> EndpointOptions:
    """Return the options; raises InputError unless they name one endpoint."""
    names = list(dict.fromkeys(name.strip() for each in balancers for name in each.split(",") if name.strip()))
    if bool(address) == bool(vip or names) or (balancers and not names):
        raise InputError(
            "name one new endpoint",
            hint="use --vip ADDRESS, --vip ADDRESS --loadbalancers HOST,HOST, "
            "--loadbalancers HOST, or --address HOST:PORT",
        )
    if names[1:] and not vip:
        raise InputError("several load balancers need one address for their clients", hint="add --vip ADDRESS")
    return EndpointOptions(
        vip=_validate("--vip", vip, TypeAdapter(Address)),
        balancers=tuple(names),
        address=_validate("--address", address, TypeAdapter(Endpoint)),
        allow_runtime_restart=allow_runtime_restart,
    )


def _validate(option: str, text: str, kind: TypeAdapter[str]) -> str:
    try:
        return text and kind.validate_python(text.strip())
    except ValidationError as e:
        raise InputError(f"{option} {text}: {message_of(e.errors()[0])}") from None


def choose(cluster: Cluster, options: EndpointOptions) -> tuple[EndpointChange, Sequence[Host]]:
    """Return the change, and the load balancers that the cluster has after it."""
    settings, present = cluster.settings, {host.name for host in cluster.loadbalancers}
    if options.address:
        new, hosts = options.address, _balancers_at(cluster, options.address)
    else:
        default = cluster.loadbalancers if options.vip == settings.vip else ()
        hosts = choose_hosts(cluster, options.balancers) if options.balancers else default or cluster.masters
        new = join_host_port(options.vip or hosts[0].address, _port(cluster, hosts, options.vip))
    names, same = tuple(host.name for host in hosts), new == settings.api_endpoint
    if not same and not options.address:
        _must_be_installable(cluster)
    change = EndpointChange(
        old=settings.api_endpoint,
        new=new,
        is_vip=bool(options.vip or (same and settings.vip)),
        balancers=names,
        former_balancers=tuple(sorted(present.difference(names))),
        installs_balancers=not (same or options.address),
        on_masters=settings.masters_are_loadbalancers if same else bool(options.vip and not options.balancers),
    )
    return change, hosts


def name_of(cluster: Cluster, options: EndpointOptions, new_masters: Sequence[Host]) -> str:
    """Return the name or address of the endpoint that ``cluster`` gets once ``new_masters`` have joined."""
    if options.address:
        return split_host_port(options.address)[0]
    future = cluster.model_copy(update={"masters": (*cluster.masters, *new_masters)})
    balancers = choose_hosts(future, options.balancers) if options.balancers else future.masters
    return options.vip or balancers[0].address


def _port(cluster: Cluster, hosts: Sequence[Host], vip: str) -> int:
    """Return the port of the load balancers ``hosts``; load balancers that have clients keep their port."""
    settings = cluster.settings
    direct = settings.api_endpoint in {settings.endpoint_for(master, master=True) for master in cluster.masters}
    if vip == settings.vip or (not direct and any(host in cluster.loadbalancers for host in hosts)):
        return settings.api_port
    on_master = any(host in cluster.masters for host in hosts)
    return next(
        port for port in PORTS if not on_master or port not in {settings.api_server_port, settings.local_api_port}
    )


def _balancers_at(cluster: Cluster, endpoint: str) -> Sequence[Host]:
    """Return the present load balancers if ``endpoint`` leads to them: they must still get new backends."""
    settings, (name, port) = cluster.settings, split_host_port(endpoint)
    if endpoint == settings.api_endpoint:
        return cluster.loadbalancers
    addresses = addresses_of(name)
    own = {*addresses_of(settings.api_host), *(each for host in cluster.loadbalancers for each in host.aliases)}
    through_balancers = port == settings.api_port and addresses & own
    if settings.vip and (through_balancers or settings.vip in addresses):
        raise GuardError(
            f"{endpoint} leads to the cluster's own load balancers, whose endpoint must be their VIP {settings.vip}",
            hint="name a load balancer of your site, or a master",
        )
    return cluster.loadbalancers if through_balancers else ()


def _must_be_installable(cluster: Cluster) -> None:
    settings = cluster.settings
    if settings.loadbalancer in {"local", "external"}:
        raise InputError(
            f"with loadbalancer: {settings.loadbalancer}, scaler sets up no shared load balancer",
            hint="name a load balancer of your site with --address HOST:PORT",
        )


def must_keep_old_vip(cluster: Cluster, change: EndpointChange, away: Collection[str]) -> None:
    """Refuse a new endpoint on the load balancers of the present VIP; the hint names a master that is not ``away``."""
    settings = cluster.settings
    staying = sorted(host.name for host in cluster.loadbalancers if host.name in change.balancers)
    if change.installs_balancers and staying and settings.vip:
        running = next(master for master in cluster.masters if master.name not in away)
        raise GuardError(
            f"{', '.join(staying)} cannot serve a new endpoint while clients use the VIP {settings.vip} there",
            hint="name other hosts with --loadbalancers; or first move the clients to any running master: "
            f"scaler set-endpoint --address {settings.endpoint_for(running, master=True)}",
        )
