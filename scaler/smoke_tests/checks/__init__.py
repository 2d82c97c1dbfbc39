"""Check that workloads run on a node: a check is a shell line in a pod, or a function that reads the API.

Checks that are not ``full`` are the smoke tests of every node that joins; ``scaler verify`` runs all checks. Shell
lines use only applets of busybox (sh, date, nc, wc, httpd, nslookup; ping in full checks), so any small image is
sufficient.

A *peer* is another node that serves as the far end of network checks. A *part* is a named set of test objects on one
node, usually a pod; see ``scaler.smoke_tests.parts``. A shell check's *side* is the pod in which its line runs.
The manual shows the comment above each check.
"""

from __future__ import annotations

import re
import shlex
from itertools import chain
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, Protocol

from scaler import assets
from scaler.clients.timeouts import limit_text, scaled_int
from scaler.discovery import find_modules
from scaler.errors import InputError
from scaler.smoke_tests.results import Outcome, Result
lazy from scaler.clients.kube import Kube

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

PORT = 8080
# A port on the host's own network that Kubernetes, its load balancers and CNIs do not use.
HOST_PORT = 18099
# More than any MTU, to detect a link that loses full-sized packets (TCP forbids their fragmentation).
BODY_BYTES = 65536
# The controller manager updates the endpoints of a Service, then every kube-proxy writes its rules. Both take time.
TIMEOUT_SECONDS = 15
# The processes of the test pods exit at once on SIGTERM. But kubelet 1.20 deletes a pod only after it has
# garbage-collected the pod's sandbox, which happens once a minute. Newer kubelets take seconds.
DELETION_SECONDS = 75.0
# A DNS server caches for a while that a name does not exist.
DNS_SECONDS = 35
NOT_THERE = 3
JOIN = "join"
# The requests and limits of the main test pod, unless verify_pods or a LimitRange changes them.
MAIN_SIZE = {"requests": {"cpu": "50m", "memory": "16Mi"}, "limits": {"cpu": "500m", "memory": "64Mi"}}

Side = Literal["node", "peer", "host", "peer-host", "ping", "peer-ping", "ready"]
Group = Literal[
    "pod", "access", "cgroup", "namespaces", "probes", "services", "network", "dual-stack", "dns", "policy", "workloads"
]
# For each side: the part whose pod runs the shell lines, and whether that pod is on a peer (True) or on the verified
# node (False).
SIDES: Mapping[Side, tuple[str, bool]] = {
    "node": ("main", False),
    "peer": ("main", True),
    "host": ("host", False),
    "peer-host": ("host", True),
    "ping": ("ping", False),
    "peer-ping": ("ping", True),
    "ready": ("ready", False),
}


class Absent(NamedTuple):
    """The result of a check that does not apply to this cluster, with a message that names the missing feature."""

    reason: str


NO_OTHER_NODE = Absent("no other Ready node to connect to")
NO_DNS = Absent("no DNS Service in this cluster")


class ClusterFeatures(NamedTuple):
    """The cluster's features and settings that checks depend on; the field of a missing feature is empty."""

    version: str = ""
    namespace: str = ""
    domain: str = "cluster.local"
    dns: str = ""
    outside: tuple[str, ...] = ()
    storage_class: str = ""
    policy_engine: str = ""
    balancer: str = ""
    user_namespaces: frozenset[str] = frozenset()
    pod_networks: Mapping[str, Sequence[str]] = {}
    addresses: tuple[str, ...] = ()


class Peer(NamedTuple):
    """The addresses of a node, of its main test pod, and of the Services that select only this pod.

    ``second_ip`` is the pod's address of the second IP family, if the pod is dual-stack.
    """

    name: str
    pod_ip: str
    host_ip: str = ""
    service_ip: str = ""
    node_port: int = 0
    second_ip: str = ""


class CheckTarget(NamedTuple):
    """The addresses and names that the checks of one node use; ``own`` has the addresses of the verified node.

    ``prefix`` begins the names of all test objects. ``resources`` are the requests and limits of the main pod.
    """

    own: Peer
    service_ip: str
    peers: tuple[Peer, ...] = ()
    affine_ip: str = ""
    facts: ClusterFeatures = ClusterFeatures()
    number: int = 0
    prefix: str = ""
    resources: Mapping[str, Mapping[str, str]] = MAIN_SIZE
    second_service_ip: str = ""

    def name(self, part: str) -> str:
        """Return the name of this node's object for ``part``, such as main-0."""
        return f"{self.prefix}{part}-{self.number}"

    def domain_name(self, service: str) -> str:
        """Return the fully qualified DNS name of a test Service."""
        return f"{self.prefix}{service}.{self.facts.namespace}.svc.{self.facts.domain}"


class ShellCheck(NamedTuple):
    """A check that is a shell line, which runs in a test pod on the verified node or on its peers.

    The line exits with status 0 if the check passes, and with NOT_THERE if there is nothing to check; its output is the
    reason. Checks with ``first`` run before any other check has sent packets. ``needs`` names the parts and shared
    Services that the check needs besides the pod of its side.
    """

    name: str
    side: Side
    line: Callable[[CheckTarget], str | Absent]
    group: Group = "network"
    full: bool = True
    first: bool = False
    needs: tuple[str, ...] = ()


class CheckContext(Protocol):
    """The interface through which an ApiCheck reads and uses the test objects of one node."""

    target: CheckTarget
    stages: dict[str, float]
    namespace: str

    @property
    def kube(self) -> Kube:
        """Return the client of the API."""

    def pod(self, part: str) -> dict[str, Any] | None:
        """Return this node's pod for ``part``, as last read from the API; ``part`` may also be a pod's full name."""

    def objects(self, kind: str) -> list[dict[str, Any]]:
        """Return the objects of a kind in the test namespace, as last read from the API."""

    def ready(self, part: str) -> str:
        """Wait until this node's pod for ``part`` is Ready; return an empty string, or why the pod is not Ready."""

    def until(self, condition: Callable[[], bool], seconds: float) -> bool:
        """Wait up to ``seconds`` for ``condition`` to return True; return False on a timeout."""

    def run(self, part: str, script: str, container: str = "") -> str:
        """Run a shell script in this node's pod for ``part``; return the script's output."""

    def delete_pod(self, part: str, seconds: float) -> str:
        """Delete this node's pod for ``part`` gracefully; return an error message if the pod outlasts ``seconds``."""


class ApiCheck(NamedTuple):
    """A check that uses the API; ``inspect`` returns the reason for a failure, or an empty string.

    ``needs`` names the parts and shared Services that the check uses. A check with ``last`` runs after all other
    checks, since it deletes the main pod.
    """

    name: str
    group: Group
    inspect: Callable[[CheckContext], str | Absent]
    needs: tuple[str, ...] = ("main",)
    full: bool = True
    last: bool = False


Check = ShellCheck | ApiCheck


def fetch(address: str, server_label: str, port: int = PORT) -> str:
    """Return a shell line that downloads the test file from ``address``; a failure calls the server ``server_label``.

    The line retries, since a new Service may take seconds until it works on every node. A connection that is opened too
    early never succeeds, so the first attempt gets only one second.
    """
    get = f"printf 'GET /body HTTP/1.0\\r\\n\\r\\n' | nc -w $w {address} {port} 2>/dev/null | wc -c"
    return (
        f"w=1; end=$(($(date +%s) + {scaled_int(TIMEOUT_SECONDS)})); "
        f'until n=$({get}); [ "$n" -ge {BODY_BYTES} ] && exit 0; [ "$(date +%s)" -ge $end ]; '
        f"do w={scaled_int(3)}; sleep 0.1; done; "
        f"echo {shlex.quote(server_label)} sent $n of {BODY_BYTES} bytes 'in {limit_text(TIMEOUT_SECONDS)}'; exit 1"
    )


def fetch_pod_name(address: str, port: int = PORT) -> str:
    """Return a command that prints the name of the pod that responds at ``address``."""
    return f"printf 'GET /name HTTP/1.0\\r\\n\\r\\n' | nc -w {scaled_int(3)} {address} {port} 2>/dev/null | tail -n 1"


def resolves(name: str, address: str = "") -> str:
    """Return a line that resolves ``name`` with the pod's own DNS server, and expects ``address`` in the response."""
    wanted = f"grep -qwF '{address}'" if address else "grep -qi '^Address.*[0-9]'"
    record = "aaaa" if ":" in address else "a"
    return (
        f"end=$(($(date +%s) + {scaled_int(DNS_SECONDS)})); "
        # The first lines are about the DNS server itself.
        f'until a=$(nslookup -type={record} {name} 2>&1 | sed 1,2d); echo "$a" | {wanted} && exit 0; '
        '[ "$(date +%s)" -ge $end ]; do sleep 1; done; '
        f"echo '{name} does not resolve{f' to {address}' if address else ''} in {limit_text(DNS_SECONDS)}: '$a; "
        "exit 1"
    )


def is_ready(pod: Mapping[str, Any]) -> bool:
    """Return whether a pod is Ready, and is not being deleted."""
    conditions = pod.get("status", {}).get("conditions", [])
    ready = any(c["type"] == "Ready" and c["status"] == "True" for c in conditions)
    return ready and "deletionTimestamp" not in pod["metadata"]


def each_peer(target: CheckTarget, line: Callable[[Peer], str]) -> str | Absent:
    """Return a shell line that runs ``line(peer)`` for each peer, and stops at the first failure."""
    if not target.peers:
        return NO_OTHER_NODE
    return "; ".join(f"({line(peer)}) || exit $?" for peer in target.peers)


def checks(*, full: bool = False) -> tuple[Check, ...]:
    """Return the smoke tests of a join; with ``full``, all checks."""
    every = sorted(chain.from_iterable(find_modules(__name__, "CHECKS").values()), key=lambda check: check.name)
    return tuple(check for check in every if full or not check.full)


def choose_checks(only: Sequence[str] = (), skip: Sequence[str] = ()) -> tuple[Check, ...]:
    """Return the checks that ``only`` names (all by default), except the checks that ``skip`` names.

    Both take names of checks, names of groups, and "join" for the smoke tests. Raises InputError for an unknown name.
    """
    everything = checks(full=True)
    known = {each.name for each in everything} | {each.group for each in everything} | {JOIN}
    unknown = [word for word in (*only, *skip) if word not in known]
    if unknown:
        raise InputError(
            f"there is no check {', '.join(unknown)}",
            hint=f"one of {', '.join(sorted(known))}; see {assets.page('reference/checks.md')}",
        )

    def named(check: Check, words: Sequence[str]) -> bool:
        return check.name in words or check.group in words or (JOIN in words and not check.full)

    return tuple(each for each in everything if (not only or named(each, only)) and not named(each, skip))


def most_basic_check(selected: Iterable[Check]) -> Check | None:
    """Return the check whose result carries the reason if no check can run on a node."""
    return max(selected, key=lambda check: (check.name == "pod-life", check.name == "exec-answers"), default=None)


def shell_checks_for(selected: Iterable[Check], side: Side, *, first: bool = False) -> tuple[ShellCheck, ...]:
    """Return the ``selected`` shell checks that run on ``side``, in the ``first`` round or in the second."""
    return tuple(each for each in selected if isinstance(each, ShellCheck) and (each.side, each.first) == (side, first))


def script(selected: Iterable[ShellCheck], target: CheckTarget) -> str:
    """Return one script that runs all lines at once; each prints ``name<TAB>status<TAB>reason<TAB>began<TAB>ended``."""
    parts = []
    for check in selected:
        line = check.line(target)
        if isinstance(line, str):
            parts.append(
                f"( read -r a _ </proc/uptime; r=$( ({line}) 2>&1 ); s=$?; read -r b _ </proc/uptime; "
                f"printf '%s\\t%s\\t%.500s\\t%s\\t%s\\n' {check.name} $s \"$(echo $r)\" $a $b ) &"
            )
    return "\n".join(["set -f", *parts, "wait"]) if parts else "true"


_OUTCOMES: Mapping[str, Outcome] = {"0": "passed", str(NOT_THERE): "not there"}
_TIME = re.compile(r"[0-9.]+")


def results(selected: Iterable[ShellCheck], output: str, target: CheckTarget) -> list[Result]:
    """Parse the output of ``script`` into one result for each check; a check that printed no result has failed."""
    fields_by_check = {line.partition("\t")[0]: line.split("\t")[1:] for line in output.splitlines()}
    return [_result(check, fields_by_check.get(check.name), check.line(target)) for check in selected]


def _result(check: ShellCheck, fields: list[str] | None, line: str | Absent) -> Result:
    if isinstance(line, Absent):
        return Result(check=check.name, group=check.group, outcome="not there", reason=line.reason)
    if fields is None:
        return Result(check=check.name, group=check.group, outcome="failed", reason="no result")
    status, reason, *times = [*fields, "", ""][: max(len(fields), 2)]
    outcome = _OUTCOMES.get(status, "failed")
    # The output of a check that passed is not needed.
    reason = "" if outcome == "passed" else reason
    seconds = float(times[1]) - float(times[0]) if len(times) == 2 and all(map(_TIME.fullmatch, times)) else 0.0  # noqa: PLR2004
    return Result(check=check.name, group=check.group, outcome=outcome, reason=reason, seconds=round(seconds, 2))
