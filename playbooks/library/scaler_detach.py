"""End a node on a host that scaler did not install: its pods, its rules, its credentials. Other files stay."""

# This runs on hosts: Python 3.6 and its standard library only.

DOCUMENTATION = r"""
module: scaler_detach
short_description: End a node on a host that scaler did not install
description:
  - The kubelet and kube-proxy have stopped. Kubernetes' containers end, in containerd and in Docker, the kubelet's
    mounts are unmounted, and what kube-proxy and the pods' network made in the kernel goes.
  - O(credentials) are deleted. All other files, units and containers stay.
options:
  programs: {description: Directories with the node's binaries, type: list, elements: str, default: []}
  runtime: {description: Endpoint of the container runtime, type: str, default: ''}
  directory: {description: The kubelet's directory, type: str, default: /var/lib/kubelet}
  credentials: {description: Files to delete, type: list, elements: str, default: []}
  networks: {description: Networks of the pods, type: list, elements: str, default: []}
author: scaler
"""

EXAMPLES = r"""
- name: Reset a node
  scaler_detach:
    credentials: [/etc/kubernetes/kubelet.kubeconfig]
"""

RETURN = r"""
changed_files: {description: Credentials that were, or would be, deleted, returned: success, type: list, elements: str}
faults: {description: Rules that could not be deleted, returned: success, type: list, elements: str}
stays: {description: What else stays of the node, returned: success, type: list, elements: str}
"""

import os
from pathlib import Path
from typing import List

from scaler_kernel import restore_kernel
from scaler_module import Module
from scaler_networks import remove_networks
from scaler_pods import (
    end_pods,
    mounts_below,
    remove_containers,
    remove_docker_containers,
    unmount,
)
from scaler_rules import remove_chains

from scaler.host.change.files import remove
from scaler.host.programs import run

# kube-proxy removes its rules in any mode, if it is on the host at all.
CLEANING = (["kube-proxy", "--cleanup"],)


def detach(module: Module) -> List[str]:
    """End what runs of the node, and return what is left of it; its files are still there."""
    os.environ["PATH"] = os.pathsep.join([*module.params["programs"], os.environ["PATH"]])
    if "containerd" in module.params["runtime"]:
        os.environ["CONTAINERD_ADDRESS"] = module.params["runtime"].split("unix://", 1)[-1]
    containers = remove_containers() | remove_docker_containers()
    end_pods()
    directory = Path(module.params["directory"]).resolve()
    unmount(mount for name in ("pods", "plugins") for mount in mounts_below(directory / name))
    for command in CLEANING:
        run(command, timeout=60)
    faults = remove_chains(containers)
    remove_networks(module.params["networks"])
    return faults


def main(module: Module) -> None:
    """Run the module."""
    there = [path for path in module.params["credentials"] if os.path.lexists(path)]
    stays = []
    faults = []
    if not module.check_mode:
        faults = detach(module)
        stays = restore_kernel(None)
        for path in there:
            remove(path)
    module.exit_json(changed=True, changed_files=there, stays=stays, faults=faults)
