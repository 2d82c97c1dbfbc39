"""Protect the pods of running nodes from the side effects of a plan: restarts of kubelets, and reloads of systemd."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.clients.kube import pods
from scaler.drain.forecast import readmission
from scaler.errors import PreflightError, UnreachableError
from scaler.host.unit_paths import is_unit_file
from scaler.install import component_files
from scaler.model.findings import Finding, refuse
from scaler.model.machine_pools import GPU_LABEL, POOL_LABEL
from scaler.model.plans.known_steps import step_matches
from scaler.model.plans.step import DrainStep, Tag
from scaler.model.resources import amount
from scaler.model.summaries import by_host
from scaler.model.upgrade import CONTROL_PLANE

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

    from scaler.model.node_marks import MarksChange
    from scaler.model.plans.plan import Plan
    from scaler.model.pods import Pod
    from scaler.model.state import Node
    from scaler.session.session import Session

# For more nodes, one list of all objects is faster than a request for each node.
_READ_BY_NAME = 50
_NVIDIA = "nvidia.com/"
NOT_CHECKED = "cannot check whether restarted kubelets keep their pods"
# That happens with NVIDIA's legacy hook and systemd cgroups, which the API does not show.
GPU_DRAIN_REASON = "the reload of systemd for a changed unit can take the GPUs from its pods"


class KubeletRestarts:
    """Has the pods that restarted kubelets would kill as ``rejected``, by node; the constructor reads them."""

    def __init__(
        self, client: kube.Kube, nodes: Sequence[Node], changes: Mapping[str, MarksChange] | None = None
    ) -> None:
        self._nodes = {node.name: node for node in nodes}
        self.rejected: dict[str, list[readmission.RejectedPod]] = {}
        names = self._nodes if len(nodes) <= _READ_BY_NAME else None
        for name, node_pods in pods.by_node(client, nodes, names).items():
            change = changes.get(name) if changes else None
            if rejected := readmission.rejected_pods(self._nodes[name], node_pods, change):
                self.rejected[name] = rejected

    def message(self, name: str) -> str:
        """Return what the restart does on the node called ``name``."""
        return f"{name}: {readmission.describe(self.rejected[name])}"

    def drain_warnings(self) -> list[Finding]:
        """Return why each node is drained."""
        return [
            Finding.impact("drained-for-kubelet", f"{self.message(name)}, so it is drained first", subject=name)
            for name in self.rejected
        ]

    def label_hints(self) -> list[str]:
        """Return the advice that makes drains needless."""
        hints = [readmission.label_hint(self._nodes[name], rejected) for name, rejected in self.rejected.items()]
        return list(filter(None, hints))

    @contextmanager
    def explaining_drains(self, with_gpus: Collection[str]) -> Iterator[None]:
        """If the block refuses a drain, add why the nodes are drained at all, also the nodes ``with_gpus``."""
        try:
            yield
        except PreflightError as e:
            reasons = [*self.drain_warnings(), *gpu_drain_warnings(with_gpus)]
            e.message = "\n".join([*map(str, reasons), e.message])
            e.hint = "; ".join([*self.label_hints(), e.hint])
            raise


def gpu_nodes_to_drain(session: Session, nodes: Iterable[Node], paths: Mapping[str, Iterable[str]]) -> list[str]:
    """Return the Ready ``nodes`` with GPUs whose new files, which ``paths`` has by node, need a reload of systemd.

    Their present pods do not count: others may start before a node's turn, or use GPUs without a request.
    """
    reloaded = [node for node in nodes if any(map(is_unit_file, paths.get(node.name, ())))]
    return [node.name for node in reloaded if node.ready and _has_gpus(session, node)]


def gpu_drain_warnings(names: Iterable[str]) -> list[Finding]:
    """Return why the nodes ``names``, which have GPUs, are drained."""
    message = f"{GPU_DRAIN_REASON}, so it is drained first"
    return [Finding.impact("drained-for-gpus", message, subject=name) for name in names]


def check(session: Session, plan: Plan) -> list[Finding]:
    """Return the findings about ``plan``; raises PreflightError if pods that no drain moves would die or lose GPUs."""
    if plan.without_api:
        return []
    drained = set(plan.hosts_of(DrainStep))
    return [*_check_restarts(session, plan, plan.restarted_kubelets, drained), *_check_reloads(session, plan, drained)]


def check_rollback(session: Session, plan: Plan, begun: Mapping[str, Sequence[str]]) -> list[Finding]:
    """Check the restarts of kubelets that undo the ``begun`` steps of ``plan``, if the API answers."""
    names = set()
    # A journal from the cluster lacks the restarts of a move; each of its nodes counts.
    candidates = set(begun) if plan.new_endpoint else plan.restarted_kubelets.intersection(begun)
    for name in candidates:
        if any(step_matches(step, Tag.UNDO_RESTARTS_KUBELET) for step in begun[name]):
            names.add(name)
    try:
        return _check_restarts(session, plan, names, drained=())
    except (kube.KubeError, UnreachableError) as e:
        return [Finding.impact("pods-not-checked", f"{NOT_CHECKED}: {e.message}")]


def _check_restarts(session: Session, plan: Plan, names: Collection[str], drained: Collection[str]) -> list[Finding]:
    """Raise PreflightError if the kubelets of ``names`` would kill pods; a node that is down gets an action."""
    nodes = _read_nodes(session, names)
    restarts = KubeletRestarts(session.kube, nodes)
    warnings = []
    refused = []
    for node in nodes:
        rejected = restarts.rejected.get(node.name, [])
        # A drain leaves static pods where they are.
        if not any(entry.pod.mirror or node.name not in drained for entry in rejected):
            continue
        if node.ready and not plan.has_step(Tag.REPLACES_EXPIRED):
            refused.append(node.name)
        else:
            fix = (
                f"afterwards, check its pods: scaler kubectl -- get pods -A --field-selector spec.nodeName={node.name}"
            )
            warnings.append(
                Finding.action("kubelet-kills-pods", restarts.message(node.name), fix=fix, subject=node.name)
            )
    if refused:
        raise _refusal(restarts, refused)
    return warnings


def _refusal(restarts: KubeletRestarts, names: Sequence[str]) -> PreflightError:
    hints = restarts.label_hints()
    to_drain = []
    for name in names:
        if any(entry.pod.mirror for entry in restarts.rejected[name]):
            hints.append(f"to stop a static pod, remove its manifest on {name}")
        else:
            to_drain.append(name)
    if nodes := " ".join(to_drain):
        hints.append(f"to move the pods: scaler kubectl -- drain {nodes} --ignore-daemonsets")
        hints.append(f"after that drain: scaler kubectl -- uncordon {nodes}")
    hints += ["then run the same command again", "nothing was changed"]
    return PreflightError(by_host((name, restarts.message(name)) for name in names), hint="; ".join(hints))


def _read_nodes(session: Session, names: Collection[str]) -> list[Node]:
    if len(names) > _READ_BY_NAME:
        return [node for node in kube.nodes(session.kube) if node.name in names]
    return kube.nodes(session.kube, sorted(names)) if names else []


def _check_reloads(session: Session, plan: Plan, drained: Collection[str]) -> list[Finding]:
    """Refuse a reload of systemd under pods with GPUs; return an action for each pod that cannot be moved before it."""
    reloaded_in_service = _new_control_plane_units(session, plan)
    reloaded = _read_nodes(session, plan.new_units.keys() | reloaded_in_service)
    nodes = {node.name: node for node in reloaded if _has_gpus(session, node)}
    refusals = []
    actions = []
    for name, node_pods in pods.by_node(session.kube, reloaded, nodes).items():
        for pod in filter(_uses_gpus, node_pods):
            message = f"systemd is reloaded for a changed unit, which can take the GPUs from pod {pod.key}"
            is_evictable = not pod.mirror and not (pod.owner and pod.owner.kind == "DaemonSet")
            if not is_evictable or not nodes[name].ready or plan.dead:
                command = f"scaler kubectl -- -n {pod.metadata.namespace} delete pod {pod.metadata.name}"
                fix = f"afterwards, restart it: {command}"
                actions.append(Finding.action("pod-loses-gpus", message, fix=fix, subject=name))
            elif name in reloaded_in_service or name not in drained:
                fix = (
                    f"move the pods first: scaler kubectl -- drain {name} --ignore-daemonsets; "
                    f"after the change: scaler kubectl -- uncordon {name}"
                )
                refusals.append(Finding.loss("gpus-in-use", message, fix=fix, subject=name))
    refuse(refusals)
    return actions


def _new_control_plane_units(session: Session, plan: Plan) -> set[str]:
    """Return the hosts on which a unit of the control plane changes, which no drain precedes."""
    # The path of a drop-in begins with that of its unit.
    units = tuple(path for each in CONTROL_PLANE for path in component_files.text_files(each) if is_unit_file(path))
    names = {name for name, paths in plan.new_units.items() if any(path.startswith(units) for path in paths)}
    if session.cluster.settings.adopted and plan.has_step(Tag.RESTARTS_API_SERVERS):
        # Other installers write --etcd-servers into the unit.
        names.update(master.name for master in session.cluster.masters if master not in plan.leaving)
    return names


def _uses_gpus(pod: Pod) -> bool:
    return not pod.finished and any(name.startswith(_NVIDIA) for name in pod.requests)


def _has_gpus(session: Session, node: Node) -> bool:
    resources = [name for name, quantity in node.status.allocatable.items() if amount(quantity)]
    if pool := session.cluster.settings.pools.get(node.metadata.labels.get(POOL_LABEL, "")):
        resources += pool.resources
    return GPU_LABEL in node.metadata.labels or any(name.startswith(_NVIDIA) for name in resources)
