"""Check a host before anything is changed on it: checks only read collected facts, and suggest a remedy."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from typing import Any, Literal, NamedTuple

from scaler.discovery import find_modules
from scaler.model import systems
from scaler.model.base import Value
from scaler.model.facts import HostFacts, NodeSetup
from scaler.model.inventory import Cluster, Host
from scaler.model.network import Network
from scaler.model.node_features import RESERVE
from scaler.model.preparation import Preparation
from scaler.model.proxy import ExistingProxy
from scaler.model.state import ClusterState
from scaler.model.summaries import by_host, without_name
from scaler.model.worker_model import WorkerModel

# The hint of an error whose lines each have their own remedy.
NEXT_STEP = "fix the listed problems, then repeat the command; nothing was changed"
_OFFER = "scaler fixes this with --prepare or prepare_hosts: true"
# The kubelet's flags that override a field which checks read.
_MAP_FLAGS = {
    "eviction-hard": "evictionHard",
    "eviction-soft": "evictionSoft",
    "system-reserved": "systemReserved",
    "kube-reserved": "kubeReserved",
}
_BOOLEAN_FLAGS = {"fail-swap-on": "failSwapOn", "fail-cgroupv1": "failCgroupV1"}


class Finding(Value):
    """A problem on a host, and what to do about it; a warning does not fail preflight.

    With a ``preparation``, scaler solves the problem itself: it neither fails preflight, nor is it shown as a warning.
    """

    check: str
    host: str
    message: str
    remedy: str = ""
    warning: bool = False
    preparation: Preparation | None = None


class NewHost(NamedTuple):
    """The host to check, and what it is compared with; ``existing`` is how the existing nodes forward Services.

    ``glibc`` has the oldest glibc with which each component from the store, or program of the model, starts.
    ``site_routes`` has routes of running nodes that are not those of Kubernetes, each with a node that has it.
    ``running`` has a few running nodes that the host should be like, by name.
    ``features`` are those of ``node_features`` that the running nodes have.
    """

    host: Host
    facts: HostFacts
    clock: tuple[float, float]
    cluster: Cluster
    state: ClusterState
    others: tuple[tuple[Host, HostFacts], ...]
    ca_digest: str
    becomes: Literal["workers", "masters", "etcd"] = "workers"
    network: Network = Network()
    existing: ExistingProxy = ExistingProxy()
    model: WorkerModel | None = None
    glibc: Mapping[str, str] = {}
    site_routes: Mapping[str, str] = {}
    running: Mapping[str, NodeSetup] = {}
    features: tuple[str, ...] = ()

    @property
    def reserves(self) -> bool:
        """Return whether the host gets scaler's reservations."""
        wanted = self.cluster.settings.reserve_resources
        if wanted is None:
            wanted = RESERVE in self.features or not self.state.nodes
        return wanted and self.gets_own_files

    @property
    def gets_own_files(self) -> bool:
        """Return whether the host gets scaler's files, and not those of an adopted cluster."""
        return not (self.model or (self.becomes != "workers" and self.cluster.settings.masters_from_reference))

    @property
    def variables(self) -> dict[str, Any]:
        """Return the roles' variables of the host; only a worker gets those of its pool."""
        return self.cluster.variables_of(self.host, master=self.becomes != "workers")

    @property
    def system(self) -> systems.OperatingSystem:
        """Return the package names and paths of the host's distribution."""
        return systems.of_host(self.variables, self.facts)

    @property
    def kubelet_config(self) -> dict[str, Any]:
        """Return the settings of the host's kubelet that are the operator's; a flag overrides its field."""
        own = self.model.kubelet_config if self.model else self.variables.get("kubelet_config")
        config = dict(own) if isinstance(own, dict) else {}
        flags = self.variables.get("kubelet_extra_args")
        if not (self.gets_own_files and isinstance(flags, dict)):
            return config
        for flag, value in flags.items():
            if flag in _MAP_FLAGS and isinstance(value, str):
                config[_MAP_FLAGS[flag]] = dict(re.findall(r"([^\s,=<]+)[=<]([^,]*)", value))
            elif flag in _BOOLEAN_FLAGS and value is not None:
                config[_BOOLEAN_FLAGS[flag]] = str(value).lower() != "false"
        return config

    @property
    def cgroup_driver(self) -> str:
        """Return the cgroup driver of the host's kubelet and containerd."""
        return str(self.variables.get("cgroup_driver", self.cluster.settings.cgroup_driver))

    @property
    def is_node(self) -> bool:
        """Return whether a kubelet will run on the host."""
        return self.becomes == "workers" or (self.becomes == "masters" and self.cluster.settings.masters_are_nodes)

    @property
    def has_member(self) -> bool:
        """Return whether a member of etcd will run on the host."""
        return self.becomes == "etcd" or (self.becomes == "masters" and self.cluster.has_stacked_etcd)

    @property
    def ours(self) -> bool:
        """Return whether an earlier, incomplete run of scaler set up this same node on the host."""
        claim = self.facts.receipt
        return claim.get("node") == self.host.name and claim.get("ca") == self.ca_digest


class Shortfall(NamedTuple):
    """The ``amount`` of a ``resource`` that a host lacks."""

    resource: str
    amount: float


class Violation(NamedTuple):
    """A finding as a check returns it; the caller adds the host and the check's name."""

    message: str
    remedy: str = ""
    warning: bool = False
    # The remedy, if scaler can apply it.
    preparation: Preparation | None = None
    shortfall: Shortfall | None = None

    def is_no_worse_than(self, other: Violation) -> bool:
        """Return whether ``other`` is the same problem, and at least as large."""
        if self.shortfall and other.shortfall:
            return (
                self.shortfall.resource == other.shortfall.resource and self.shortfall.amount <= other.shortfall.amount
            )
        return self.message == other.message

    def as_finding(self, check: str, host: str, *, prepare: bool) -> Finding:
        """Return the finding about ``host``; with ``prepare``, scaler may apply the remedy."""
        fields = self._asdict()
        del fields["shortfall"]
        if self.preparation and prepare:
            fields["warning"] = True
        elif self.preparation:
            condition = ", if the host reaches a package repository" if self.preparation.packages else ""
            fields |= {"preparation": None, "message": f"{self.message} ({_OFFER}{condition})"}
        return Finding(check=check, host=host, **fields)


class Check(NamedTuple):
    """A check of one host; ``of_nodes`` means that it does not apply to hosts without a kubelet."""

    name: str
    inspect: Callable[[NewHost], Iterable[Violation]]
    of_nodes: bool = False


def examine(subject: NewHost, *, prepare: bool = False) -> list[Finding]:
    """Return the findings about ``subject`` of the ``CHECKS`` of all modules, by the name of their check."""
    return [violation.as_finding(name, subject.host.name, prepare=prepare) for name, violation in run_checks(subject)]


def run_checks(subject: NewHost, without: Collection[str] = ()) -> Iterator[tuple[str, Violation]]:
    """Yield each violation with the name of its check."""
    checks = [check for checks in find_modules(__name__, "CHECKS").values() for check in checks]
    for check in sorted(checks, key=lambda check: check.name):
        if check.name not in without and (subject.is_node or not check.of_nodes):
            for violation in check.inspect(subject):
                yield check.name, violation


def refusals(findings: Iterable[Finding]) -> dict[str, str]:
    """Return why each host fails preflight."""
    found: dict[str, str] = {}
    for each in (each for each in findings if not each.warning):
        found[each.host] = "; ".join(filter(None, [found.get(each.host), f"{each.check}: {each.message}"]))
    return found


def warnings_in(findings: Iterable[Finding]) -> list[str]:
    """Return the warnings among ``findings`` as a plan shows them."""
    return [f"{each.host}: {each.message}" for each in findings if each.warning and not each.preparation]


def preparations(findings: Iterable[Finding]) -> dict[str, Preparation]:
    """Return the preparation of each host that needs one."""
    found: dict[str, Preparation] = {}
    for each in findings:
        if each.preparation:
            found[each.host] = found.get(each.host, Preparation()) | each.preparation
    return found


def as_text(findings: Iterable[Finding]) -> str:
    """Return the findings as text, one line for each; its summary folds those that many hosts have."""
    lines = []
    for finding in (each for each in findings if not each.preparation):
        mark = "warning" if finding.warning else "refused"
        remedy = f" → {finding.remedy}" if finding.remedy else ""
        message = without_name(finding.host, finding.message)
        lines.append((finding.host, f"{finding.host}: {mark}: {finding.check}: {message}{remedy}"))
    return by_host(lines)
