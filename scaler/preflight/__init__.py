"""Check a host before anything is changed on it: checks only read collected facts, and suggest a remedy."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, fields, replace
from typing import Any, Literal, NamedTuple

from scaler.discovery import find_modules
from scaler.errors import PreflightError, ScalerError
from scaler.model import systems
from scaler.model.aside import Aside
from scaler.model.destinations import Reachability
from scaler.model.facts import HostFacts, NodeSetup
from scaler.model.findings import Finding, FindingKind
from scaler.model.inventory import Cluster, Host
from scaler.model.network import Network
from scaler.model.preparation import Preparation
from scaler.model.state import ClusterState
from scaler.model.summaries import by_host, without_name
from scaler.model.worker_model import WorkerModel
from scaler.preflight.proxy import ExistingProxy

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


class Shortfall(NamedTuple):
    """The ``amount`` of a ``resource`` that a host lacks."""

    resource: str
    amount: float


@dataclass(frozen=True)
class HostFinding(Finding):
    """A finding with the name of its ``check``; one that is unmet fails preflight.

    ``preparation`` is the fix, if scaler can apply it. Once ``on_host`` has decided that scaler does, the finding
    neither fails preflight nor is shown. ``aside`` is an earlier installation that the plan moves aside.
    """

    check: str = ""
    preparation: Preparation | None = None
    shortfall: Shortfall | None = None
    aside: Aside | None = None

    @property
    def fails(self) -> bool:
        """Return whether the host is refused."""
        return self.kind is FindingKind.unmet and not self.preparation

    def is_no_worse_than(self, other: HostFinding) -> bool:
        """Return whether ``other`` is the same problem, and at least as large."""
        if self.shortfall and other.shortfall:
            return (
                self.shortfall.resource == other.shortfall.resource and self.shortfall.amount <= other.shortfall.amount
            )
        return self.message == other.message


class NewHost(NamedTuple):
    """The host to check, and what it is compared with; ``existing`` is how the existing nodes forward Services.

    ``glibc`` has the oldest glibc with which each component from the store, or program of the model, starts.
    ``site_routes`` has routes of running nodes that are not those of Kubernetes, each with a node that has it.
    ``running`` has a few running nodes that the host should be like, by name.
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
    reachability: Reachability = Reachability()

    @property
    def reserves(self) -> bool:
        """Return whether the host gets scaler's reservations."""
        return bool(self.cluster.settings.reserve_resources) and self.gets_own_files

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


class Check(NamedTuple):
    """A check of one host; ``of_nodes`` means that it does not apply to hosts without a kubelet.

    The manual shows the docstring of ``inspect``.
    """

    name: str
    inspect: Callable[[NewHost], Iterable[Finding]]
    of_nodes: bool = False


def unmet_unless(is_tolerable: bool, kind: FindingKind) -> FindingKind:  # noqa: FBT001 - the name says what it is
    """Return ``kind`` for a problem that a host can join with, or else the kind that fails preflight."""
    return kind if is_tolerable else FindingKind.unmet


def on_host(host: str, check: str, finding: Finding, *, prepare: bool | None = None) -> HostFinding:
    """Return ``finding`` as the result of ``check`` on ``host``.

    ``prepare`` says whether scaler applies the fix if it can; None means that --prepare does not apply to the host.
    """
    result = replace(HostFinding(**vars(finding)), subject=host, check=check)
    if prepare or not result.preparation:
        return result
    condition = ", if the host reaches a package repository" if result.preparation.packages else ""
    offer = "" if prepare is None else f" ({_OFFER}{condition})"
    return replace(result, message=result.message + offer, preparation=None)


def of_error(host: str, check: str, error: ScalerError) -> HostFinding:
    """Return the failure of a ``check`` that ended with ``error``."""
    return on_host(host, check, Finding(FindingKind.unmet, error.kind, error.message, error.hint))


def examine(subject: NewHost, *, prepare: bool | None = False, without: Collection[str] = ()) -> list[HostFinding]:
    """Return the findings about ``subject`` of the ``CHECKS`` of all modules, by the name of their check."""
    checks = [check for checks in find_modules(__name__, "CHECKS").values() for check in checks]
    findings = []
    for check in sorted(checks, key=lambda check: check.name):
        if check.name not in without and (subject.is_node or not check.of_nodes):
            findings += [
                on_host(subject.host.name, check.name, each, prepare=prepare) for each in check.inspect(subject)
            ]
    return findings


def refusals(findings: Iterable[HostFinding]) -> dict[str, str]:
    """Return why each host fails preflight."""
    found: dict[str, str] = {}
    for each in (each for each in findings if each.fails):
        found[each.subject] = "; ".join(filter(None, [found.get(each.subject), f"{each.check}: {each.message}"]))
    return found


def warnings_in(findings: Iterable[HostFinding]) -> list[Finding]:
    """Return the actions and notes among ``findings``, for a plan."""
    return [_plain(each) for each in findings if not each.fails and not each.preparation]


def error(findings: Sequence[HostFinding], hint: str = NEXT_STEP) -> PreflightError:
    """Return the error for ``findings``, of which some fail preflight."""
    failure = PreflightError(as_text(findings), hint=hint)
    failure.findings = tuple(_plain(each) for each in findings if _is_listed(each))
    return failure


def _plain(finding: HostFinding) -> Finding:
    return Finding(**{field.name: getattr(finding, field.name) for field in fields(Finding)})


def _is_listed(finding: HostFinding) -> bool:
    return finding.kind is not FindingKind.note and not finding.preparation


def preparations(findings: Iterable[HostFinding]) -> dict[str, Preparation]:
    """Return the preparation of each host that needs one."""
    found: dict[str, Preparation] = {}
    for each in findings:
        if each.preparation:
            found[each.subject] = found.get(each.subject, Preparation()) | each.preparation
    return found


def asides(findings: Iterable[HostFinding]) -> dict[str, Aside]:
    """Return what is moved aside on each host that has an earlier installation."""
    return {each.subject: each.aside for each in findings if each.aside}


def as_text(findings: Iterable[HostFinding]) -> str:
    """Return the failures and actions as text, one line for each; its summary folds those that many hosts have."""
    lines = []
    for finding in filter(_is_listed, findings):
        mark = "refused" if finding.fails else "warning"
        fix = f" → {finding.fix}" if finding.fix else ""
        message = without_name(finding.subject, finding.message)
        lines.append((finding.subject, f"{finding.subject}: {mark}: {finding.check}: {message}{fix}"))
    return by_host(lines)
