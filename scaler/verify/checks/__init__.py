"""Check that workloads run on a node: a check is a shell line in a pod, or a function that reads the API.

Checks that are not ``full`` are the smoke tests of every node that joins; ``scaler verify`` runs all checks. The lines
only use applets of busybox (sh, date, nc, wc, httpd, nslookup; ping in full ones), so any small image is sufficient.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import chain
from typing import Any, Literal, NamedTuple, Protocol

from scaler import assets
from scaler.discovery import find_modules
from scaler.errors import InputError
from scaler.gateways.kube import Kube
from scaler.gateways.timeouts import limit_text, scaled_int
from scaler.model.verification import Outcome, Result

PORT = 8080
# A port on the host's own network that Kubernetes, its load balancers and CNIs do not use.
HOST_PORT = 18099
# More than any MTU, to detect a link that loses full-sized packets (TCP forbids their fragmentation).
BODY_BYTES = 65536
# The controller manager updates the endpoints of a Service, then every kube-proxy writes its rules. Both take time.
TIMEOUT_SECONDS = 15
# The processes of the test pods exit at once on SIGTERM. A kubelet of 1.20 deletes a pod only after its sandbox, which
# it collects once a minute; newer ones take seconds.
DELETION_SECONDS = 75.0
# A DNS server caches for a while that a name does not exist.
DNS_SECONDS = 35
NOT_THERE = 3
JOIN = "join"
# The requests and limits of the pod that most checks use, unless the site needs others.
MAIN_SIZE = {"requests": {"cpu": "50m", "memory": "16Mi"}, "limits": {"cpu": "500m", "memory": "64Mi"}}

Side = Literal["node", "peer", "host", "peer-host", "ping", "peer-ping", "ready"]
Group = Literal[
    "pod", "access", "cgroup", "namespaces", "probes", "services", "network", "dual-stack", "dns", "policy", "workloads"
]
# The part whose pod runs the lines of each side, and whether that is the pod on the peers instead of the one on the
# node.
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
    """The result of a check that does not apply to this cluster; ``what`` is what is missing for it."""

    what: str


OTHER_NODE = Absent("no other Ready node to connect to")
NO_DNS = Absent("no DNS Service in this cluster")


class ClusterFeatures(NamedTuple):
    """What checks depend on in the cluster; a field is empty if the cluster does not have it."""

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


class Peer(NamedTuple):
    """Another node of the cluster, its pod, and the Service that selects only this pod.

    ``second_ip`` is the pod's address of the other IP family, if it has two.
    """

    name: str
    pod_ip: str
    host_ip: str = ""
    service_ip: str = ""
    node_port: int = 0
    second_ip: str = ""


class CheckTarget(NamedTuple):
    """What a check in one node's pod may connect to; ``own`` is the node itself, as its peers reach it.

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
        """Return the name of the node's object of a part."""
        return f"{self.prefix}{part}-{self.number}"

    def domain_name(self, service: str) -> str:
        """Return the name in DNS of a Service of the verification."""
        return f"{self.prefix}{service}.{self.facts.namespace}.svc.{self.facts.domain}"


class ShellCheck(NamedTuple):
    """A check that is a shell line, which runs in the node's pods or in those of its peers.

    The line exits with status 0 if the check passes, and with NOT_THERE if there is nothing to check; its output is the
    reason. Lines with ``first`` run before any other check has sent packets.
    """

    name: str
    side: Side
    line: Callable[[CheckTarget], str | Absent]
    group: Group = "network"
    full: bool = True
    first: bool = False
    needs: tuple[str, ...] = ()


class CheckContext(Protocol):
    """What a check that reads the API may use while one node is verified."""

    target: CheckTarget
    stages: dict[str, float]
    namespace: str

    @property
    def kube(self) -> Kube:
        """Return the client of the API."""

    def pod(self, part: str) -> dict[str, Any] | None:
        """Return the node's pod of a part, or a pod by its name, as last read from the API."""

    def objects(self, kind: str) -> list[dict[str, Any]]:
        """Return the objects of a kind in the test namespace, as last read from the API."""

    def ready(self, part: str) -> str:
        """Wait until the node's pod of a part is Ready; return why it is not."""

    def until(self, holds: Callable[[], bool], seconds: float) -> bool:
        """Repeat ``holds`` until it returns True; return whether it did in time."""

    def run(self, part: str, script: str, container: str = "") -> str:
        """Run a script in the node's pod of a part; return its output."""

    def delete_pod(self, part: str, seconds: float) -> str:
        """Delete the node's pod of a part gracefully; return why it still exists after ``seconds``."""


class ApiCheck(NamedTuple):
    """A check that reads the API, and returns why it fails.

    A check with ``last`` runs after all others, since it deletes the pod.
    """

    name: str
    group: Group
    inspect: Callable[[CheckContext], str | Absent]
    needs: tuple[str, ...] = ("main",)
    full: bool = True
    last: bool = False


Check = ShellCheck | ApiCheck
# Scripts may still name this one, which tests nothing. It is not listed, and is reported only if it is named.
_GRPC = ApiCheck("probe-grpc", "probes", lambda _: Absent("gRPC probes are not tested"))


def fetch(address: str, what: str, port: int = PORT) -> str:
    """Return a line that fetches the whole body from ``address``.

    It retries, since a new Service may take seconds until it works on every node. A connection that was opened before
    that never succeeds, so the first try gets only one second.
    """
    get = f"printf 'GET /body HTTP/1.0\\r\\n\\r\\n' | nc -w $w {address} {port} 2>/dev/null | wc -c"
    return (
        f"w=1; end=$(($(date +%s) + {scaled_int(TIMEOUT_SECONDS)})); "
        f'until n=$({get}); [ "$n" -ge {BODY_BYTES} ] && exit 0; [ "$(date +%s)" -ge $end ]; '
        f"do w={scaled_int(3)}; sleep 0.1; done; "
        f"echo {shlex.quote(what)} sent $n of {BODY_BYTES} bytes 'in {limit_text(TIMEOUT_SECONDS)}'; exit 1"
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
    """Return a line that does the same for each peer, and fails if one fails."""
    if not target.peers:
        return OTHER_NODE
    return "; ".join(f"({line(peer)}) || exit $?" for peer in target.peers)


def checks(*, full: bool = False) -> tuple[Check, ...]:
    """Return the smoke tests of a join; with ``full``, all checks."""
    every = sorted(chain.from_iterable(find_modules(__name__, "CHECKS").values()), key=lambda check: check.name)
    return tuple(check for check in every if full or not check.full)


def choose_checks(only: Sequence[str] = (), skip: Sequence[str] = ()) -> tuple[Check, ...]:
    """Return the checks with these names or groups, without those to skip; raises InputError if a name is unknown."""
    everything = checks(full=True)
    known = {each.name for each in everything} | {each.group for each in everything} | {JOIN}
    wrong = [word for word in (*only, *skip) if word not in {*known, _GRPC.name}]
    if wrong:
        raise InputError(
            f"there is no check {', '.join(wrong)}",
            hint=f"one of {', '.join(sorted(known))}; see {assets.page('reference/join-checks.md')}",
        )

    def named(check: Check, words: Sequence[str]) -> bool:
        return check.name in words or check.group in words or (JOIN in words and not check.full)

    everything += (_GRPC,) if _GRPC.name in only else ()
    return tuple(each for each in everything if (not only or named(each, only)) and not named(each, skip))


def most_basic(selected: Iterable[Check]) -> Check | None:
    """Return the check that reports why no check can run on a node."""
    return max(selected, key=lambda check: (check.name == "pod-life", check.name == "exec-answers"), default=None)


def lines(selected: Iterable[Check], side: Side, *, first: bool = False) -> tuple[ShellCheck, ...]:
    """Return those of the checks that are shell lines for ``side``."""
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
    """Return the result of each line from the output of a script; a check without output has failed."""
    fields_by_check = {line.partition("\t")[0]: line.split("\t")[1:] for line in output.splitlines()}
    return [_result(check, fields_by_check.get(check.name), check.line(target)) for check in selected]


def _result(check: ShellCheck, fields: list[str] | None, line: str | Absent) -> Result:
    if isinstance(line, Absent):
        return Result(check=check.name, group=check.group, outcome="not there", reason=line.what)
    if fields is None:
        return Result(check=check.name, group=check.group, outcome="failed", reason="no result")
    status, reason, *times = [*fields, "", ""][: max(len(fields), 2)]
    outcome = _OUTCOMES.get(status, "failed")
    # The output of a check that passed is not needed.
    reason = "" if outcome == "passed" else reason
    seconds = float(times[1]) - float(times[0]) if len(times) == 2 and all(map(_TIME.fullmatch, times)) else 0.0  # noqa: PLR2004
    return Result(check=check.name, group=check.group, outcome=outcome, reason=reason, seconds=round(seconds, 2))
