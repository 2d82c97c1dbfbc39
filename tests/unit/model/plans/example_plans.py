"""Call the recipes on a small cluster. Nothing is contacted."""

from datetime import UTC, datetime
from types import SimpleNamespace
from typing import TYPE_CHECKING, Literal, cast

from scaler.cloud.recipes import masters, resize
from scaler.cloud.recipes import pools as pool_recipe
from scaler.cloud.recipes import removal as removal_recipe
from scaler.cloud.replace import recipe as replace
from scaler.cloud.replace.rounds import Round
from scaler.cloud.servers.recipe import add_workers
from scaler.control_plane.add import etcd_recipe as add_etcd
from scaler.control_plane.add import recipe as add_master
from scaler.control_plane.load_balancers import recipe as load_balancers
from scaler.control_plane.remove import etcd_recipe as remove_etcd
from scaler.control_plane.remove import recipe as remove_master
from scaler.control_plane.replace import recipe as replace_master
from scaler.drain.forecast.forecast import Forecast
from scaler.init import recipe as init
from scaler.maintenance.certs import recipe as renew_certificates
from scaler.maintenance.defrag import recipe as defrag
from scaler.maintenance.endpoint import recipe as set_endpoint
from scaler.maintenance.growth import recipe as growth
from scaler.maintenance.reboot import recipe as reboot
from scaler.maintenance.restore import recipe as restore
from scaler.maintenance.settings import recipe as new_settings
from scaler.maintenance.upgrade import recipe as upgrade
from scaler.maintenance.worker_backends import recipe as worker_backends
from scaler.model.certificates import DueCertificate, Renewal
from scaler.model.drain import Drain
from scaler.model.etcd import Database
from scaler.model.etcd_data import Restore
from scaler.model.plans.endpoint_change import EndpointChange
from scaler.model.plans.plan import Plan, Reboots, RecordedIdentity
from scaler.model.plans.pods import Fate, Leaving
from scaler.model.plans.pool_plan import NodeMachine, NodesToVerify, PoolPlan, PoolUnit, Replacement
from scaler.model.pools import Autoscaling, Pool, PoolSpec
from scaler.model.servers import ServerRequest
from scaler.model.settings_change import ForwardChange, HostChange, SettingsChange
from scaler.model.upgrade import COMPONENTS, NODE, DnsUpgrade, HostUpgrade, Upgrade
from scaler.model.worker_backends import WorkerBackend
from scaler.workers.add import recipe as add_node
from scaler.workers.prefetch import recipe as prefetch
from scaler.workers.remove import recipe as remove_node
from scaler.workers.replace import recipe as replace_node
from tests.unit.examples import cluster, host, node, settings, state

if TYPE_CHECKING:
    from scaler.cloud.session import CloudSession
    from scaler.model.inventory import Cluster, Host

_PODS = tuple(
    Leaving(node=name, namespace="shop", name="web", uid=name, fate=Fate.moves) for name in ("w1", "w2", "m2", "m3")
)
_POOL = Pool(
    id="web", name="web", target=2, actual=2, state="ready", min=1, max=3, autoscaled=True, label="pool", value="web"
)
_NEW_POOL = PoolSpec(name="new", size=2)


def host_plans() -> dict[str, Plan]:
    """Return plans for a self-managed cluster, by their command lines."""
    small, large = cluster(), cluster(masters=_hosts("m1 m2 m3"), etcd=_hosts("m1 m2 m3"))
    external = cluster(etcd=_hosts("e1 e2 e3"))
    with_vip = large.model_copy(update={"settings": settings(vip="192.0.2.10"), "loadbalancers": _hosts("m1 m2")})
    lost, new = _remove_masters(large, "m2", dead=True), _add_masters(large, "m4")
    due = DueCertificate(host="m1", what="", kind="leaf", fingerprint="", ends=datetime.fromtimestamp(0, UTC))
    databases = [Database(member=name, leader=name == "m1", version="3.6.5") for name in ("m1", "m2", "m3")]
    return {
        "init": init.plan(small),
        "add-node w2 w3": add_node.plan(small, state(), _hosts("w2 w3")),
        "remove-node w1 w2": _remove_nodes("w1 w2"),
        "replace-node w1 w2": replace_node.plan(add_node.plan(small, state(), _hosts("w2")), _remove_nodes("w1")),
        "prefetch w2 w3": prefetch.plan(small, _hosts("w2 w3"), present=()),
        "add-master m2 m3": _add_masters(small, "m2 m3"),
        "add-master m2 m3, the round that prepares a single master": growth.plan(
            small, _hosts("m2 m3"), adds_addresses=True, restarts_etcd=True, writes_client=True, warnings=()
        ),
        "remove-master m2 m3": _remove_masters(with_vip, "m2 m3"),
        "remove-master m2 --dead": lost,
        "replace-master m2 m4": replace_master.plan(with_vip, _remove_masters(with_vip, "m2"), new),
        "replace-master m2 m4 --dead": replace_master.plan(large, lost, new),
        "add-etcd e4 e5": add_etcd.plan(external, _hosts("e4 e5"), voters=("e1", "e2", "e3"), allow_even=False),
        "remove-etcd e2 e3": remove_etcd.plan(external, _removal("e2 e3"), allow_even=False),
        "set-endpoint --vip ADDRESS": _set_endpoint(small, "w1 w2 w3"),
        "add-loadbalancer m3": load_balancers.addition(with_vip, _hosts("m3")),
        "remove-loadbalancer m2": load_balancers.removal(with_vip, _hosts("m2"), dead=False, sets_peers=True),
        "reboot w1 m2 --run COMMAND": _reboot(large, "w1 m2"),
        "upgrade --to VERSION --with etcd=VERSION": _upgrade(cluster()),
        "apply, the round for settings, with w2 NotReady": _apply_settings(small),
        "apply, the round for worker backends": _update_backends(with_vip),
        "restore --dead-hosts m2,m3": _restore(large, "survivor", "m1"),
        "restore --snapshot FILE --dead-hosts m1,m2,m3": _restore(with_vip, "snapshot", "m4"),
        "defrag": defrag.plan(large, databases, full=False),
        "defrag, with the alarm NOSPACE": defrag.plan(large, databases, full=True),
        "certs renew m1 m2 w1 w2 w3": renew_certificates.plan(
            large, _hosts("m1 m2 w1 w2 w3"), Renewal(due=(due,)), here=True
        ),
    }


def pool_plans() -> dict[str, PoolPlan]:
    """Return plans for a managed cluster, by their command lines."""
    identities = {name: RecordedIdentity(uid=name) for name in ("w1", "w2")}
    removal = removal_recipe.MachineRemoval(_machines("w1 w2"), {"web": _POOL}, identities, _PODS)
    return {
        "scale --pool web --to +1 --verify": resize.grow("prod", _POOL, 3, verify=NodesToVerify(which="new")),
        "add-node i-1 --pool web --verify": add_workers(
            "prod", _POOL, ["i-1"], ServerRequest(reinstalls=("i-1",)), verify=True
        ),
        "remove-node w1 w2": removal_recipe.shrink("prod", removal, Drain(), max_unavailable=1),
        "replace-node w1 --verify": _replace_machines("w1", None),
        "pool replace web new --verify": _replace_machines("w1 w2", _NEW_POOL),
        "pool create new --verify": pool_recipe.create("prod", _POOL, _NEW_POOL, existing=None, verify=True),
        "pool delete web": pool_recipe.delete("prod", _POOL, identities=identities, pods=_PODS, drain=Drain()),
        "pool autoscale web": pool_recipe.autoscale("prod", _POOL, Autoscaling(on=True, min=1, max=5)),
        "add-master m4 m5": masters.add_masters("prod", ("m1", "m2", "m3"), ("m4", "m5")),
    }


def _hosts(names: str) -> tuple[Host, ...]:
    return tuple(host(name, 20 * "mwe".index(name[0]) + 10 + int(name[1])) for name in names.split())


def _upgrade(before: Cluster) -> Plan:
    hosts = {"m1": HostUpgrade(components=COMPONENTS), "w1": HostUpgrade(components=NODE)}
    dns = DnsUpgrade(before="coredns:1.14.2", image="coredns:1.14.6")
    change = Upgrade(versions={"kubernetes": "1.37.4", "etcd": "3.7.5"}, hosts=hosts, dns=dns)
    states = upgrade.UpgradeStates(drained=hosts, begun=())
    nodes = (spec for name in hosts for spec in upgrade.node_steps(before, change, [name], states))
    steps = (*upgrade.control_plane_steps(before, change, snapshot=True), *upgrade.dns_steps(change, ["m1"]), *nodes)
    return Plan(change=upgrade.CHANGE, cluster="prod", hosts=_hosts("m1 w1"), steps=steps, adds_to="", upgrade=change)


def _apply_settings(before: Cluster) -> Plan:
    master = HostChange(
        restarts=dict.fromkeys(new_settings.CONTROL_PLANE_STEPS, ()), dns=ForwardChange(before="", after="192.0.2.53")
    )
    not_ready = HostChange(restarts={"node": ()}, unhealthy=("node",))
    change = SettingsChange(hosts={"m1": master, "w1": HostChange(restarts={"node": ()}), "w2": not_ready})
    work = new_settings.NodeWork(drained={"w1"}, configured={"w1"}, labelled={"w1"}, uncordoned={"w1"})
    steps = new_settings.steps(before, list(change.hosts), change, [["w1"]], work)
    return Plan(
        change="apply", cluster="prod", hosts=_hosts("m1 w1 w2"), steps=steps, adds_to="", settings_change=change
    )


def _update_backends(base: Cluster) -> Plan:
    settings = base.settings.model_copy(update={"worker_backends": (WorkerBackend(section="ingress"),)})
    differences = {base.loadbalancers[0].name: "section ingress lacks w1"}
    return worker_backends.plan(base.model_copy(update={"settings": settings}), differences, {})


def _remove_nodes(names: str) -> Plan:
    hosts = remove_node.RequestedHosts(_hosts(names))
    return remove_node.plan(cluster(), hosts, identities={}, pods=_PODS, drain=Drain(), max_unavailable=1)


def _add_masters(before: Cluster, names: str) -> Plan:
    states = dict.fromkeys(names.split(), add_master.MasterState.NEW)
    return add_master.plan(
        before, state(), _hosts(names), states, voters=[h.name for h in before.etcd], allow_even=True
    )


def _removal(names: str, *, dead: bool = False) -> remove_master.Removal:
    return remove_master.Removal(_hosts(names), frozenset(names.split()), voting_members=3, dead=dead, pods=_PODS)


def _remove_masters(before: Cluster, names: str, *, dead: bool = False) -> Plan:
    return remove_master.plan(before, _removal(names, dead=dead), drain=Drain(), allow_even=True)


def _set_endpoint(before: Cluster, workers: str) -> Plan:
    change = EndpointChange(
        old="192.0.2.11:6443",
        new="192.0.2.10:8443",
        restarts=dict.fromkeys(workers.split(), ("kubelet",)),
        objects=("ConfigMap kube-public/cluster-info",),
    )
    return set_endpoint.plan(
        before, _hosts(f"m1 {workers}"), change, without_name=["m1"], balancers=["m1"], new_backends=(), warnings=()
    )


def _restore(cluster: Cluster, way: Literal["survivor", "snapshot"], name: str) -> Plan:
    lost = [host for host in cluster.masters if host.name != name]
    how = Restore(
        way=way,
        began=datetime.fromtimestamp(0, UTC),
        source=name,
        members=(name,),
        masters=(name,),
        rebuilt=(name,) if way == "snapshot" else (),
        fenced={host.address: host.name for host in lost},
    )
    steps = (
        *restore.data_steps(how, "", fences=True),
        *restore.service_steps(cluster, how, list(how.fenced.values()), how.masters, moves=False, network=False),
    )
    return Plan(change=restore.CHANGE, cluster=cluster.name, hosts=(*_hosts(name), *lost), steps=steps, restore=how)


def _reboot(before: Cluster, names: str) -> Plan:
    states = reboot.RebootStates(nodes=names.split(), ready=names.split(), rebooted=())
    batches = [[name] for name in sorted(names.split(), key=lambda name: name in before.control_plane)]
    steps = tuple(spec for batch in batches for spec in reboot.steps(before, batch, states, Reboots(command="true")))
    return Plan(change="reboot", cluster=before.name, hosts=_hosts(names), steps=steps, adds_to="")


def _machines(names: str) -> dict[str, NodeMachine]:
    return {name: NodeMachine(pool=_POOL.id, instance=name) for name in names.split()}


def _replace_machines(names: str, new: PoolSpec | None) -> PoolPlan:
    old, limits = replace.unit_of(_POOL), Autoscaling(on=True, min=1, max=3)
    replacement = Replacement(pool=old, size=2, limits=limits, machines=("w1", "w2"), new=new)
    work = replace.Work(
        grows=PoolUnit(name=new.name, what="pool") if new else old,
        pools=[_POOL],
        deleted=_POOL if new else None,
        rounds=[Round(size, (name,)) for size, name in enumerate(names.split(), 1 if new else 3)],
        machines=_machines(names),
        nodes=[node(each.name, each.address) for each in _hosts(names)],
        drained=Forecast(pods=_PODS),
    )
    cloud = SimpleNamespace(offers={"autoscaler"}, instances=lambda _: ())
    session = cast("CloudSession", SimpleNamespace(name="prod", kube=None, cloud=cloud))
    return replace.plan(session, replace.ReplaceRequest(replacement, replace.ReplaceOptions(verify=True)), work)
