"""Move the system's ConfigMaps and workloads to the new endpoint, and restart their pods.

A workload has RESTART_ANNOTATION from before the first change until its last pod has restarted.
"""

from __future__ import annotations

import json
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.clock import wait_while
from scaler.clients.kube import resources
from scaler.clients.timeouts import limit_text
from scaler.control_plane.etcd.client_pods import READY_SECONDS, ClientPods, PodRestart
from scaler.errors import StepError
from scaler.maintenance.endpoint.steps import references
from scaler.maintenance.endpoint.steps.edits import change_in
from scaler.model.findings import Finding
from scaler.model.network import network_driver
from scaler.model.plans.step import NoUndo, Tag
from scaler.network.etcd_list import ALL_PODS, RESTART_ANNOTATION

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Sequence

    from scaler.clients.kube import JsonObject, Kube
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.endpoint_change import EndpointChange
    from scaler.model.plans.step import Failures

STRATEGY_ANNOTATION = "scaler.dev/update-strategy"
"""On a workload whose template has changed, until its pods have restarted: its own updateStrategy, as JSON."""
_NAMESPACES = ("kube-system", "kube-public", "tigera-operator")
_KINDS = {each.kind: each for each in (resources.CONFIG_MAPS, resources.DAEMON_SETS, resources.DEPLOYMENTS)}


class _Object(NamedTuple):
    kind: str
    namespace: str
    name: str

    def __str__(self) -> str:
        return f"{self.kind} {self.namespace}/{self.name}"

    def command(self, verb: str) -> str:
        return f"scaler kubectl -- -n {self.namespace} {verb} {self.kind.lower()} {self.name}"

    def owns(self, pod: JsonObject) -> bool:
        owners = pod["metadata"]["ownerReferences"]
        return bool(pod["spec"].get("nodeName")) and (self.kind, self.name) in {
            ("Deployment", o["name"].rpartition("-")[0]) if o["kind"] == "ReplicaSet" else (o["kind"], o["name"])
            for o in owners
        }


class _Search:
    """The ``objects`` to change, and the ``workloads`` to restart; all pods of the ``outdated`` ones must restart."""

    def __init__(self, kube: Kube, former: Collection[str], change: EndpointChange) -> None:
        self.move = partial(references.with_endpoint, former=former, new=change.new)
        self.objects, self.workloads, self.outdated = list[_Object](), list[_Object](), set[_Object]()
        self.findings: list[Finding] = []
        changed_keys = set[tuple[str, str, str | None]]()
        for each, manifest in _system_objects(kube):
            moved = self.move(manifest)
            if moved != manifest and (obstacle := _obstacle(manifest, change.new)):
                self.findings.append(obstacle.about(str(each)))
            elif moved != manifest:
                self.objects.append(each)
                keys = [key for key, value in moved.get("data", {}).items() if value != manifest["data"][key]]
                changed_keys |= {(each.namespace, each.name, key) for key in (*keys, None) if keys}
                if manager := _manager(manifest):
                    message, fix = f"{manager} would revert the change", f"set {change.new} there too"
                    self.findings.append(Finding.action("object-is-managed", message, fix=fix, subject=str(each)))
            elif change.old != change.new and _mentions(manifest, change.old):
                message, fix = f"it names {change.old} in a setting that scaler leaves", each.command("edit")
                self.findings.append(Finding.action("old-endpoint-in-object", message, fix=fix, subject=str(each)))
            if each.kind != "ConfigMap":
                if each in self.objects or any((each.namespace, *key) in changed_keys for key in _read_keys(manifest)):
                    self.outdated.add(each)
                if each in self.outdated or RESTART_ANNOTATION in _annotations(manifest):
                    self.workloads.append(each)


def find_objects(
    kube: Kube, cluster: Cluster, change: EndpointChange
) -> tuple[tuple[str, ...], tuple[str, ...], tuple[Finding, ...]]:
    """Return the objects that change, the workloads whose pods restart, and what is left to people."""
    found = _Search(kube, references.former_servers(cluster, change), change)
    return tuple(map(str, found.objects)), tuple(map(str, found.workloads)), tuple(found.findings)


def _system_objects(kube: Kube) -> Iterator[tuple[_Object, JsonObject]]:
    """Yield the objects in the namespaces of the system and of the CNI, ConfigMaps first."""
    daemonsets = ((each["metadata"], references.pod_spec(each)) for each in kube.get(resources.DAEMON_SETS))
    of_network = {meta["namespace"] for meta, spec in daemonsets if network_driver(meta["name"], spec)} - {"default"}
    for kind, resource in _KINDS.items():
        for namespace in sorted({*_NAMESPACES, *of_network}):
            for manifest in kube.get(resource, namespace=namespace):
                yield _Object(kind, namespace, manifest["metadata"]["name"]), manifest


def _annotations(manifest: JsonObject) -> dict[str, str]:
    return dict(manifest["metadata"].get("annotations") or {})


def _obstacle(manifest: JsonObject, new: str) -> Finding | None:
    """Return why scaler must not change the object, if so; an operator's object and kube-vip may need no change."""
    check = f"check whether it needs {new}"
    for owner in manifest["metadata"].get("ownerReferences") or ():
        message = f"it is not changed, since the operator of {owner['kind']} {owner['name']} would revert that"
        return Finding.action("object-has-operator", message, fix=check)
    if "kube-vip" in manifest["metadata"]["name"]:
        message = "it is not changed, since it may serve the endpoint itself"
        return Finding.action("object-serves-endpoint", message, fix=check)
    if manifest.get("spec", {}).get("paused"):
        message = "it is not changed, since its rollout is paused"
        return Finding.unmet("object-is-paused", message, fix=f"resume it, and write {new} into it")
    if manifest.get("immutable"):
        message = "it is not changed, since it is immutable"
        return Finding.unmet("object-is-immutable", message, fix=f"create it again with {new}")
    return None


def _manager(manifest: JsonObject) -> str:
    """Return the tool that applies the object again; empty if none is known."""
    marks = {**(manifest["metadata"].get("labels") or {}), **_annotations(manifest)}
    tools = {
        "meta.helm.sh/release-name": "the Helm release {}",
        "argocd.argoproj.io/tracking-id": "Argo CD",
        "kustomize.toolkit.fluxcd.io/name": "the Flux Kustomization {}",
        "app.kubernetes.io/managed-by": "{}",
    }
    addon = "the addon manager" * (marks.get("addonmanager.kubernetes.io/mode") == "Reconcile")
    return next((tool.format(marks[key]) for key, tool in tools.items() if key in marks), addon)


def _mentions(manifest: JsonObject, endpoint: str) -> bool:
    texts = [*(manifest.get("data") or {}).values(), json.dumps(references.containers(manifest))]
    # A master's address alone also appears in lists of hosts and of names for certificates.
    return any(references.mentions(each, endpoint) for each in texts if endpoint in each or "\n" not in each)


def _read_keys(workload: JsonObject) -> list[tuple[str, str | None]]:
    """Return each ConfigMap that the pods read, with the key; None stands for all keys."""
    volumes, containers = references.pod_spec(workload).get("volumes") or (), references.containers(workload)
    sources = [
        *(
            each.get("configMap")
            for volume in volumes
            for each in volume.get("projected", {}).get("sources") or [volume]
        ),
        *(each.get("configMapRef") for c in containers for each in c.get("envFrom") or ()),
        *(each.get("valueFrom", {}).get("configMapKeyRef") for c in containers for each in c.get("env") or ()),
    ]
    return [(each["name"], item.get("key")) for each in sources if each for item in each.get("items") or [each]]


class MoveObjects(NoUndo):
    """Ensure that the objects of the plan name the new endpoint, and that their pods have started with it."""

    name = "endpoint_objects_moved"
    title = "Update objects in the cluster"
    phase = "Finish"
    words = "update objects in the cluster"
    tags = (Tag.ACTS_ELSEWHERE,)
    description = (
        "Write the new endpoint into the ConfigMaps and workloads that the plan names.",
        "Restart their pods one at a time, and stop at the first that is not Ready, except on nodes that are down.",
        "A Deployment whose template changes is rolled out by its own strategy.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Mark the workloads, change the ConfigMaps, then change and restart one workload after the other."""
        del hosts
        change = change_in(context.plan)
        found = _Search(context.kube, references.former_servers(context.cluster, change), change)
        objects = [each for each in found.objects if str(each) in change.objects]
        workloads = [each for each in found.workloads if str(each) in change.workloads]
        _move(context, found, objects, workloads)
        for each in sorted({*found.objects} - {*objects} | {*found.workloads} - {*workloads}):
            command = each.command("edit" if each in found.objects else "rollout restart")
            message = f"it needs {change.new}, but was not in the plan"
            context.warn(Finding.unmet("object-not-planned", message, fix=command, subject=str(each)))
        context.warn(*found.findings)
        return {}


def move_from(context: StepContext, former: Collection[str], change: EndpointChange) -> None:
    """Move all objects that name one of the ``former`` endpoints, for a plan that could not read them."""
    found = _Search(context.kube, former, change)
    context.warn(*found.findings)
    for target in found.objects:
        context.say(f"{target}: setting the endpoint {change.new}")
    _move(context, found, found.objects, found.workloads)


def _move(context: StepContext, found: _Search, objects: Sequence[_Object], workloads: Sequence[_Object]) -> None:
    for workload in found.outdated.intersection(workloads):
        _mark(context, workload, ALL_PODS)
    for target in objects:
        if target not in workloads:
            _update(context, target, found.move)
    for workload in workloads:
        if workload in objects:
            _update(context, workload, lambda manifest: _hold_rollout(found.move(manifest)))
        _restart(context, workload)


def _update(context: StepContext, target: _Object, edit: Callable[[JsonObject], JsonObject] = dict) -> JsonObject:
    """Apply ``edit`` to the present version of the object, and return the result; empty if the object was deleted."""

    def attempt() -> JsonObject:
        context.fence()
        present = context.kube.find(_KINDS[target.kind], target.name, namespace=target.namespace) or {}
        return context.kube.replace(wanted) if present and (wanted := edit(present)) != present else present

    return context.kube.retry_on_conflict(attempt)


def _hold_rollout(workload: JsonObject) -> JsonObject:
    """Keep a DaemonSet from its own rollout, which may restart many pods at once, and stalls at a node that is down."""
    spec = workload["spec"]
    # The rollout of a Deployment that was unavailable before is not awaited.
    if workload["kind"] == "DaemonSet" or workload.get("status", {}).get("availableReplicas"):
        strategy = {STRATEGY_ANNOTATION: json.dumps(spec.get("updateStrategy"))}
        workload["metadata"]["annotations"] = strategy | _annotations(workload)
    if workload["kind"] == "DaemonSet":
        spec["updateStrategy"] = {"type": "OnDelete"}
    return workload


def _mark(context: StepContext, target: _Object, until: str | None) -> None:
    """Record which pods must restart; None ends the restart, and restores the workload's update strategy."""

    def edit(workload: JsonObject) -> JsonObject:
        annotations, spec = _annotations(workload) | {RESTART_ANNOTATION: until or ""}, dict(workload["spec"])
        if until is None:
            del annotations[RESTART_ANNOTATION]
            if strategy := json.loads(annotations.pop(STRATEGY_ANNOTATION, "null")):
                spec["updateStrategy"] = strategy
        return {**workload, "metadata": {**workload["metadata"], "annotations": annotations}, "spec": spec}

    _update(context, target, edit)


def _restart(context: StepContext, target: _Object) -> None:
    annotations = _annotations(_update(context, target) or {"metadata": {}})
    has_new_template = STRATEGY_ANNOTATION in annotations
    if has_new_template and wait_while(
        context.clock, lambda: _is_rolling(_update(context, target)), timeout=READY_SECONDS, every=1.0
    ):
        raise StepError(
            f"{target} is not rolled out {limit_text(READY_SECONDS)} after its change",
            hint=f"see why: {target.command('describe')}",
        )
    mark = partial(_mark, context, target)
    if has_new_template and target.kind == "Deployment":
        mark(None)
    elif until := annotations.get(RESTART_ANNOTATION):
        restart = PodRestart("the new endpoint", target.namespace, target.owns, mark, until, all_required=True)
        ClientPods(context, restart).restart(everywhere=False)


def _is_rolling(workload: JsonObject) -> bool:
    """Return whether the controller has not seen the new template, or a Deployment has no available pod with it."""
    status = workload.get("status", {})
    if status.get("observedGeneration", 0) < workload.get("metadata", {}).get("generation", 0):
        return True
    # Further replicas may find no node while one is down.
    old = status.get("replicas", 0) - status.get("updatedReplicas", 0)
    return bool(workload.get("spec", {}).get("replicas") and status.get("availableReplicas", 0) <= old)


MOVE_OBJECTS = MoveObjects()
