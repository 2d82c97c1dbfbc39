"""Make hosts nodes: workers, and the nodes of masters.

    register the Node (cordoned) → issue credentials → install files and units → join the kubelet → [join the CNI]
    → run smoke tests → put into service → uncordon

The Node is created before its kubelet starts, so that its pod CIDR is known from the beginning. It stays cordoned until
the smoke tests pass, so that no workload runs on an untested node. The CNI has a step only if it has an API, or
daemons, of its own. The installer chooses the method for credentials and files.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.drain import recipe as drain_recipe
from scaler.install.builds import BUILD_FROM_TEMPLATES, NodeBuild
from scaler.model.plans.recipe import together
from scaler.nodes.join.steps.entries import ADD_ENTRIES
from scaler.nodes.join.steps.install_worker import INSTALL_MODEL, INSTALL_WORKER
from scaler.nodes.join.steps.issue_credentials import ISSUE_CERTIFICATES, ISSUE_CREDENTIALS
from scaler.nodes.join.steps.join_kubelets import JOIN_KUBELETS
from scaler.nodes.join.steps.network import JOIN_NETWORK
from scaler.nodes.join.steps.register_nodes import REGISTER_NODES
from scaler.nodes.join.steps.smoke_tests import RUN_SMOKE_TESTS
from scaler.nodes.join.steps.uncordon import UNCORDON_NODES
from scaler.nodes.rejoin.kubelets import MOVE_KUBELETS, RESTART_KUBELETS
from scaler.nodes.rejoin.pods import DELETE_DAEMON_PODS, RESET_POD_NETWORK
lazy from scaler.model.plans.step import Step

if TYPE_CHECKING:
    from collections.abc import Container, Mapping, Sequence

    from scaler.model.plans.plan import StepSpec
    from scaler.model.rejoin import Rejoin


_INSTALLATION: dict[str, tuple[Step, ...]] = {
    "templates": (ISSUE_CREDENTIALS, INSTALL_WORKER),
    "model": (ISSUE_CERTIFICATES, ADD_ENTRIES, INSTALL_MODEL),
}
NO_REJOINS: Mapping[str, Rejoin] = {}


def join_steps(
    names: Sequence[str],
    build: NodeBuild = BUILD_FROM_TEMPLATES,
    *,
    with_cni_step: bool,
    rejoins: Mapping[str, Rejoin] = NO_REJOINS,
    names_to_verify: Sequence[str] = (),
    to_boot: Container[str] = (),
    after_install: Sequence[Step] = (),
) -> tuple[StepSpec, ...]:
    """Return the steps by which the hosts ``names`` become nodes; ``with_cni_step`` adds the CNI step.

    The smoke tests run on ``names_to_verify``, by default on ``names``. The hosts in ``to_boot`` could not be
    inspected and may still have the pod network of an earlier Node, so their pod network is reset.
    The steps in ``after_install`` come before the kubelet joins.
    """
    # A host that rejoins was a node before, and still has a kubelet. If it keeps its files, that is only restarted.
    rejoining = [name for name in names if name in rejoins]
    to_restart = [name for name in rejoining if rejoins[name].keeps_files]
    to_install = [name for name in names if name not in to_restart]
    with_new_endpoint = [name for name in rejoining if rejoins[name].moves_kubelet]
    with_stale_network = [name for name in rejoining if rejoins[name].resets_pod_network]
    to_reset = [name for name in names if name in with_stale_network or name in to_boot]
    *preparing_steps, install_step = _INSTALLATION[build.method]

    steps = together(names, REGISTER_NODES)
    for step in preparing_steps:
        # Every node needs its routes and /etc/hosts entries, also a node that keeps its files.
        step_hosts = names if step is ADD_ENTRIES else to_install
        steps += together(step_hosts, step)
    steps += together(with_new_endpoint, MOVE_KUBELETS)
    steps += together(to_install, install_step)
    steps += together(names, *after_install)
    steps += together(to_install, JOIN_KUBELETS)
    steps += together(to_restart, RESTART_KUBELETS)
    steps += together(rejoining, DELETE_DAEMON_PODS)
    if with_cni_step:
        steps += together(names, JOIN_NETWORK)
    steps += together(to_reset, RESET_POD_NETWORK)
    to_verify = names_to_verify or names
    steps += together(to_verify, RUN_SMOKE_TESTS)
    # The nodes get traffic and pods only after the smoke tests.
    steps += together(names, *drain_recipe.PUT_BACK)
    steps += together(names, UNCORDON_NODES)
    return steps
