"""Check the lifecycle and the volumes of a pod."""

from __future__ import annotations

import ipaddress
import shlex

from scaler.verify.checks import DELETION_SECONDS, Absent, ApiCheck, JoinCheck, Target, TestContext
from scaler.verify.manifests import CONFIG, SECRET


def _pod_life(scene: TestContext) -> str:
    own = scene.target.own
    networks = scene.target.facts.pod_networks.get(own.name, ())
    if networks and not any(ipaddress.ip_address(own.pod_ip) in ipaddress.ip_network(each) for each in networks):
        return f"the pod's address {own.pod_ip} is not of {', '.join(networks)}, the node's pods' network"
    return scene.delete_pod("main", DELETION_SECONDS)


def _volume_claim(scene: TestContext) -> str | Absent:
    if not scene.target.facts.storage_class:
        return Absent("no default StorageClass in this cluster")
    if why := scene.ready("claimed"):
        return f"a pod with a claim of StorageClass {scene.target.facts.storage_class}: {why}"
    output = scene.run("claimed", "echo here > /claim/it && sync && cat /claim/it").strip()
    return "" if output == "here" else f"the claimed volume cannot be written: {output}"


def _volumes(target: Target) -> str:
    holds = {
        "the emptyDir": "echo here > /verify/scratch/it && grep -q here /verify/scratch/it",
        "the ConfigMap's volume": f"grep -qx {shlex.quote(CONFIG)} /verify/config/told",
        "the Secret's volume": f"grep -qx {shlex.quote(SECRET)} /verify/secret/told",
        "the mode of the Secret's file": "[ $(stat -L -c %a /verify/secret/told) = 440 ]",
        # A token has three parts in base64, separated by dots; one that is not bound does not expire.
        "the projected service account token": "grep -qE '^[^.]+[.][^.]+[.][^.]+$' /verify/projected/token",
        "the downward API's volume": f"grep -qx {target.name('main')} /verify/projected/name",
    }
    return "; ".join(
        f"{{ {line}; }} || {{ echo {shlex.quote(f'{what} is wrong')}; exit 1; }}" for what, line in holds.items()
    )


CHECKS = (
    # A pod is scheduled, gets its sandbox, an address and its volumes, starts, becomes Ready, and is deleted in time.
    # This check is the last one, since it deletes the pod that the others use.
    ApiCheck("pod-life", "pod", _pod_life, last=True),
    # A volume that is claimed from the default StorageClass is created, attached, mounted and written to.
    ApiCheck("volume-claim", "pod", _volume_claim, needs=("main", "claimed")),
    # Volumes have the right content: emptyDir, ConfigMap, Secret, a projected token and the downward API.
    JoinCheck("volumes", "node", _volumes, group="pod"),
)
