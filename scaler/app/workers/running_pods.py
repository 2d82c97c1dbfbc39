"""Protect the pods of running nodes from the side effects of a plan: restarts of kubelets, and reloads of systemd."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING

from scaler.errors import PreflightError, UnreachableError
from scaler.gateways import kube
from scaler.gateways.kube import pods
from scaler.model.machine_pools import GPU_LABEL, POOL_LABEL
from scaler.model.resources import amount
from scaler.model.summaries import by_host, host_list, shown
from scaler.plan.catalog.steps import has_tag
from scaler.plan.drain import readmission

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence

    from scaler.app.session import Session
    from scaler.model.node_marks import MarksChange
    from scaler.model.state import Node
    from scaler.plan.plan import Plan

# For more nodes, one list of all objects is faster than a request for each node.
_READ_BY_NAME = 50
NOT_CHECKED = "cannot check whether restarted kubelets keep their pods"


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

    def drain_warnings(self) -> list[str]:
        """Return why each node is drained."""
        return [f"{self.message(name)}, so it is drained first" for name in self.rejected]

    def label_hints(self) -> list[str]:
        """Return the advice that makes drains needless."""
        hints = [readmission.label_hint(self._nodes[name], rejected) for name, rejected in self.rejected.items()]
        return list(filter(None, hints))

    @contextmanager
    def explaining_drains(self) -> Iterator[None]:
        """If the block refuses a drain, add why the nodes are drained at all."""
        try:
            yield
        except PreflightError as e:
            if not self.rejected:
                raise
            message = "\n".join([*self.drain_warnings(), e.message])
            raise PreflightError(message, hint="; ".join([*self.label_hints(), e.hint])) from e


def check(session: Session, plan: Plan) -> list[str]:
    """Return the warnings about ``plan``; raises PreflightError if a kubelet would kill pods that no drain moves."""
    if plan.without_api:
        return []
    drained = set(plan.hosts_of("drains"))
    warnings = _check_restarts(session, plan, plan.restarted_kubelets, drained)
    return warnings + _gpu_warnings(session, plan.hosts_with_new_units - drained)


def check_rollback(session: Session, plan: Plan, begun: Mapping[str, Sequence[str]]) -> list[str]:
    """Check the restarts of kubelets that undo the ``begun`` steps of ``plan``, if the API answers."""
    names = set()
    # A journal from the cluster lacks the restarts of a move; each of its nodes counts.
    candidates = set(begun) if plan.new_endpoint else plan.restarted_kubelets.intersection(begun)
    for name in candidates:
        if any(has_tag(step, "undo-restarts-kubelet") for step in begun[name]):
            names.add(name)
    try:
        return _check_restarts(session, plan, names, drained=())
    except (kube.KubeError, UnreachableError) as e:
        return [f"{NOT_CHECKED}: {e.message}"]


def _check_restarts(session: Session, plan: Plan, names: Collection[str], drained: Collection[str]) -> list[str]:
    """Raise PreflightError if the kubelets of ``names`` would kill pods; a node that is down gets only a warning."""
    nodes = _read_nodes(session, names)
    restarts = KubeletRestarts(session.kube, nodes)
    warnings = []
    refused = []
    for node in nodes:
        rejected = restarts.rejected.get(node.name, [])
        # A drain leaves static pods where they are.
        if not any(entry.pod.mirror or node.name not in drained for entry in rejected):
            continue
        if node.ready and not plan.has_step("replaces-expired"):
            refused.append(node.name)
        else:
            warnings.append(restarts.message(node.name))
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


def _gpu_warnings(session: Session, names: Collection[str]) -> list[str]:
    with_gpus = [node.name for node in _read_nodes(session, names) if _has_gpus(session, node)]
    if not with_gpus:
        return []
    warning = (
        f"{shown(host_list(with_gpus))}: systemd is reloaded for a changed unit; with NVIDIA's legacy hook and "
        "systemd cgroups, running containers lose their GPUs: drain the nodes first, or recreate their GPU pods"
    )
    return [warning]


def _has_gpus(session: Session, node: Node) -> bool:
    resources = [name for name, quantity in node.status.allocatable.items() if amount(quantity)]
    if pool := session.cluster.settings.pools.get(node.metadata.labels.get(POOL_LABEL, "")):
        resources += pool.resources
    return GPU_LABEL in node.metadata.labels or any(name.startswith("nvidia.com/") for name in resources)
