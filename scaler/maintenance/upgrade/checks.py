"""Check what an upgrade needs of the whole cluster, and fetch its binaries."""

from __future__ import annotations

from typing import TYPE_CHECKING

from prometheus_client.parser import text_string_to_metric_families

from scaler.clients.ssh import on_each
from scaler.control_plane import may_stop
from scaler.control_plane.load_balancers import plan_checks
from scaler.control_plane.steps.api_servers import client_for
from scaler.control_plane.steps.restart import HostRestart
from scaler.errors import GuardError, IntegrityError, NotOfferedError, PreflightError
from scaler.install.binaries import needed_binaries
from scaler.inventory import installers
from scaler.maintenance.rolling import standby_nodes
from scaler.maintenance.rolling.checks import outage_warnings
from scaler.maintenance.upgrade import recipe
from scaler.model import skew, versions
from scaler.model.clouds import CloudCluster
from scaler.model.etcd import peer_url
from scaler.model.findings import Finding, refuse
from scaler.model.summaries import by_host
from scaler.model.upgrade import API_SERVER, CONTROLLERS, MEMBER
from scaler.offline import digests

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

    from scaler.clients.local.store import Binary
    from scaler.engine.host_context import StepContext
    from scaler.maintenance.upgrade.facts import HostComponents
    from scaler.model.inventory import Cluster, Host
    from scaler.model.state import ClusterState
    from scaler.model.upgrade import Upgrade
    from scaler.session.session import Session

_CLOUD_WAYS = {
    "ack": "aliyun cs UpgradeCluster",
    "aks": "az aks upgrade",
    "eks": "aws eks update-cluster-version",
    "gke": "gcloud container clusters upgrade",
    "tke": "tccli tke UpdateClusterVersion",
}
_DEPRECATED = "apiserver_requested_deprecated_apis"


def must_be_own(cluster: Cluster | CloudCluster) -> None:
    """Raise NotOfferedError, with the way to upgrade it, for a cluster that scaler did not build."""
    if isinstance(cluster, CloudCluster):
        raise NotOfferedError(
            f"cluster {cluster.name} is of kind {cluster.settings.kind}: the cloud upgrades it",
            hint=f"upgrade its control plane with {_CLOUD_WAYS[cluster.settings.kind]}; "
            "then replace each pool: scaler pool replace OLD NEW",
        )
    if cluster.settings.adopted:
        tool = installers.tool_of(cluster)
        raise NotOfferedError(
            f"{tool.name if tool else 'another installer'} set up cluster {cluster.name}, and only that can upgrade it",
            hint=f"check the hosts with scaler lint --for VERSION, upgrade with "
            f"{tool.upgrade_command if tool else 'that installer'}, then run: "
            f"scaler adopt --refresh --reference NODE --name {cluster.name}",
        )


def must_keep_skew(
    state: ClusterState, found: Mapping[str, HostComponents], upgrade: Upgrade, on_standby: Sequence[str]
) -> None:
    """Refuse new API servers that do not support a component, also on a node on standby or outside the inventory."""
    present = {(node.name, "kubelet"): node.status.info.kubelet_version.lstrip("v") for node in state.nodes}
    for name, each in found.items():
        present |= {(name, c): own[0] for c in (*CONTROLLERS, "kube-proxy") if (own := each.versions_of(c))}
    for node in state.nodes:
        if node.is_master and node.name in on_standby:
            # Such a host is not read. Its controllers are at least as new as its kubelet.
            present[node.name, "kube-controller-manager"] = present[node.name, "kubelet"]
    target = [upgrade.versions["kubernetes"]]
    lines = [(n, f"{n}: {why}") for (n, c), v in present.items() for why in skew.beside_apiservers(c, v, target)]
    if lines and upgrade.with_any(API_SERVER):
        first = f"scaler upgrade --to {min(found_versions(found, 'kube-apiserver'), key=versions.parts)}"
        skipped = standby_nodes.warnings([name for name in on_standby if name in dict(lines)])
        hints = [f"upgrade these nodes first: {first}", *map(str, skipped), "nothing was changed"]
        raise PreflightError(by_host(lines), hint="; ".join(hints))


def found_versions(found: Mapping[str, HostComponents], *components: str) -> list[str]:
    """Return the running and the installed versions of ``components`` on all hosts."""
    return [version for each in found.values() for name in components for version in each.versions_of(name)]


def etcd_before(found: Mapping[str, HostComponents], oldest: str) -> str:
    """Return the ``oldest`` version of the members, or an older one that an interrupted upgrade has kept."""
    kept = [installed.previous_etcd.lstrip("v") for installed in found.values() if installed.previous_etcd]
    return min([oldest, *kept], key=versions.parts)


def inspect_control_plane(session: Session, upgrade: Upgrade, *, allow_removed_apis: bool) -> Iterator[Finding]:
    """Yield the warnings for the restarts of etcd and the API servers; raises an error if they cannot begin."""
    cluster, members, masters = session.cluster, upgrade.with_any(MEMBER), upgrade.with_any(API_SERVER)
    if not (members or masters):
        return
    context, hosts = session.context_for_planning(recipe.CHANGE), cluster.hosts()
    first = hosts[(members or masters)[0]]
    if why := _why_needed(context, first, stops_member=bool(members)):
        raise GuardError(
            f"{first.name} cannot restart: {why}", hint="repair that first, see scaler status; nothing was changed"
        )
    yield from plan_checks.inspect(context)
    yield from outage_warnings(cluster, members, masters)
    if masters:
        target = upgrade.versions["kubernetes"]
        # With a new API server, the APIs are lost already.
        allowed = allow_removed_apis or len(masters) < len(cluster.masters)
        yield from _check_removed_apis(context, target, upgrade.before["kubernetes"], allowed=allowed)


def _why_needed(context: StepContext, host: Host, *, stops_member: bool) -> str:
    """Return why the upgrade of the control plane cannot begin with ``host``; empty if it can."""
    state = context.etcd.inspect()
    if stops_member:
        refusal = may_stop.refuse_stop_at(state, peer_url(host), may_stop.UPGRADE)
    else:
        refusal = may_stop.refuse_stop(state, None, may_stop.UPGRADE)
    # Also if the host has only etcd: the API servers are next.
    refusal = refusal or HostRestart(context, host, may_stop.UPGRADE).refuse_unready_masters()
    return refusal.message if refusal else ""


def _check_removed_apis(context: StepContext, target: str, present: str, *, allowed: bool) -> Iterator[Finding]:
    """Refuse the APIs that ``target`` lacks, and that were requested since an API server started; or warn of them."""
    found, removed = on_each(context.masters, lambda master: client_for(context, master).metrics()), set()
    for name, text in found.items():
        if not isinstance(text, str):
            message = f"its requests for APIs that {target} removes are not known: {text.message}"
            if not allowed and not versions.reached(present, target):
                fix = "repair that, or check the clients yourself and add --allow-removed-apis"
                refuse([Finding.unmet("removed-apis-unknown", message, fix=fix, subject=name)])
            yield Finding.note("removed-apis-unknown", message, subject=name)
            continue
        lines = "".join(line for line in text.splitlines(keepends=True) if line.startswith(_DEPRECATED + "{"))
        for labels in (sample.labels for each in text_string_to_metric_families(lines) for sample in each.samples):
            if versions.reached(target, release := labels.get("removed_release", "")):
                api = "/".join(filter(None, (labels.get("group"), labels.get("version"))))
                removed.add(f"clients request {labels.get('resource')} of {api}, which {release} removes")
    if removed and not allowed:
        raise PreflightError(
            "\n".join(sorted(removed)),
            hint="move the clients to newer APIs; the audit log marks their writes with k8s.io/removed-release. "
            "API servers report a request until they restart, so then add --allow-removed-apis; nothing was changed",
        )
    yield from (Finding.impact("removed-api", message) for message in sorted(removed))


def fetch_binaries(
    session: Session, upgrade: Upgrade, binaries: Iterable[Binary], progress: Callable[[str], None]
) -> dict[str, str]:
    """Verify ``binaries`` on this machine; return the published digests that the manifest lacks for the new versions.

    The manifest stays as it is. The result also has the digests for hosts that join later.
    """
    settings = upgrade.applied_to(session.cluster.settings)
    known = session.store.manifest
    binaries = list(binaries)
    later = needed_binaries(session.cluster.model_copy(update={"settings": settings}))
    new = set(later) - set(needed_binaries(session.cluster))
    missing = tuple(sorted(each for each in {*binaries, *new} if each.path not in known))
    added = digests.add(settings, digests.Missing(session.scratch / "manifest", 0, missing, ()), progress=progress)
    if added.failed:
        error = next(iter(added.failed.values()))
        paths = " ".join(each.path for each in missing if each.path not in added.digests)
        raise (IntegrityError if isinstance(error, IntegrityError) else PreflightError)(
            f"{settings.binaries_manifest} lacks digests for {', '.join(added.failed)}: {error.message}",
            hint="without internet access, import an archive for this upgrade: "
            f"scaler offline export upgrade.tar --to {settings.kubernetes_version}; "
            f"or get the binaries from a source that you trust, and run in {session.store.root}: "
            f"sha256sum {paths} >> {settings.binaries_manifest}",
        )
    session.store.trust(added.digests)
    session.store.verify(binaries, progress)
    return added.digests
