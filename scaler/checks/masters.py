"""Read how a master's components run, and find what may not differ between the masters of one cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.gateways import host_script
from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Host

APISERVER = "kube-apiserver"
# Files that must be the same on all masters, by the flag that names them. They are compared by digest.
SHARED_FILES = {
    APISERVER: (
        "client-ca-file",
        "encryption-provider-config",
        "etcd-cafile",
        "kubelet-certificate-authority",
        "requestheader-client-ca-file",
        "service-account-key-file",
        "service-account-signing-key-file",
    ),
    "kube-controller-manager": (
        "cluster-signing-cert-file",
        "cluster-signing-key-file",
        "root-ca-file",
        "service-account-private-key-file",
    ),
}
# Flags that may differ between masters, and flags without an effect that a client can see.
OWN_FLAGS = frozenset(
    {
        "advertise-address",
        "authentication-kubeconfig",
        "authorization-kubeconfig",
        "audit-log-maxage",
        "audit-log-maxbackup",
        "audit-log-maxsize",
        "audit-log-path",
        "audit-policy-file",
        "bind-address",
        "etcd-certfile",
        "etcd-keyfile",
        "etcd-servers",
        "kubeconfig",
        "kubelet-client-certificate",
        "kubelet-client-key",
        "log-dir",
        "logging-format",
        "master",
        "profiling",
        "proxy-client-cert-file",
        "proxy-client-key-file",
        "shutdown-delay-duration",
        "tls-cert-file",
        "tls-private-key-file",
        "v",
    }
)


class MasterFacts(Value):
    """The flags of each component that runs on one master, and the SHA-256 of every file they name."""

    components: dict[str, dict[str, str]]
    files: dict[str, str]

    @property
    def etcd_servers(self) -> tuple[str, ...]:
        """Return the etcd URLs that the running API server uses."""
        result = self.components.get(APISERVER, {}).get("etcd-servers", "")
        return tuple(url for url in result.split(",") if url)


def inspect(ssh: Ssh, host: Host) -> MasterFacts:
    """Return the flags and files with which the components of ``host`` run."""
    return host_script.output_of(
        ssh,
        host,
        ["-"],
        MasterFacts,
        failed="its components could not be read",
        nonsense="unexpected output from the component probe",
        stdin=host_script.script(__package__, "master_script.py"),
    )


def differences(one: MasterFacts, other: MasterFacts) -> Iterator[str]:
    """Yield a sentence for each forbidden difference between two masters; it begins with the component's name."""
    for component in sorted(set(one.components) & set(other.components)):
        mine, theirs = one.components[component], other.components[component]
        shared = SHARED_FILES.get(component, ())
        for flag in shared:
            a, b = _digest(one, mine.get(flag, "")), _digest(other, theirs.get(flag, ""))
            if a != b:
                yield f"{component} --{flag}: another file ({a or 'none'} here, {b or 'none'} there)"
        for flag in sorted((set(mine) | set(theirs)) - OWN_FLAGS - set(shared)):
            if mine.get(flag) != theirs.get(flag):
                yield f"{component} --{flag}: {mine.get(flag, 'not set')} here, {theirs.get(flag, 'not set')} there"


def _digest(facts: MasterFacts, path: str) -> str:
    return facts.files.get(path, path)[:16]
