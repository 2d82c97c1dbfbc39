"""Serve the metrics and health checks of the provider for the Cluster Autoscaler over HTTP."""

from __future__ import annotations

import socket
import threading
from collections import Counter, defaultdict
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING, NamedTuple

from scaler.autoscaler import node_groups
from scaler.clients.local.prometheus import Metrics
from scaler.errors import InputError, ScalerError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

    from scaler.autoscaler.externalgrpc.server import Call
    from scaler.autoscaler.groups import Groups
    from scaler.autoscaler.model import GroupSnapshot, State
    from scaler.autoscaler.worker import RequestWorker


Labels = tuple[tuple[str, str], ...]
Sample = tuple[Labels, float]

_PREFIX = "scaler_autoscaler_"
_ABOUT = {
    f"{_PREFIX}group_min": "gauge: The minimum size of a group.",
    f"{_PREFIX}group_max": "gauge: The maximum size of a group.",
    f"{_PREFIX}group_target": "gauge: The target size of a group.",
    f"{_PREFIX}group_standby": "gauge: Idle hosts of the pool on standby.",
    f"{_PREFIX}group_ready": "gauge: Workers of the pool whose Nodes are Ready.",
    f"{_PREFIX}machines": "gauge: Machines of a group by state; failed are those that did not join.",
    f"{_PREFIX}hosts_in_trouble": "gauge: Hosts that failed recently.",
    f"{_PREFIX}run_going": "gauge: Whether a run is in progress.",
    f"{_PREFIX}calls_total": "counter: Calls by method and gRPC status.",
    f"{_PREFIX}call_seconds_total": "counter: Total duration of calls.",
    f"{_PREFIX}runs_total": "counter: Runs by command and exit code.",
    f"{_PREFIX}run_seconds_total": "counter: Total duration of runs.",
    f"{_PREFIX}seen_timestamp_seconds": "gauge: When the cluster was last read.",
}


class Counters:
    """Counts calls and runs."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._counts: Counter[tuple[str, Labels]] = Counter()
        self._seconds: dict[tuple[str, Labels], float] = {}

    def call(self, call: Call) -> None:
        """Count one call."""
        self._add("call", (("method", call.method), ("code", call.code)), (("method", call.method),), call.seconds)

    def run(self, verb: str, code: int, seconds: float) -> None:
        """Count one run."""
        self._add("run", (("verb", verb), ("exit_code", str(code))), (("verb", verb),), seconds)

    def _add(self, what: str, counted: Labels, timed: Labels, seconds: float) -> None:
        with self._lock:
            self._counts[f"{what}s_total", counted] += 1
            key = (f"{what}_seconds_total", timed)
            self._seconds[key] = self._seconds.get(key, 0.0) + seconds

    def samples(self) -> dict[str, list[Sample]]:
        """Return the samples of all counters."""
        with self._lock:
            found: dict[str, list[Sample]] = {}
            for (name, labels), value in [*self._counts.items(), *self._seconds.items()]:
                found.setdefault(name, []).append((labels, float(value)))
            return found


def pages(groups: Groups, counters: Counters, worker: RequestWorker) -> dict[str, Callable[[], Page]]:
    """Return the pages of the HTTP server, by path."""

    def metrics() -> Page:
        samples = counters.samples()
        try:
            with groups.locked() as (snapshot, state):
                samples |= _cluster_samples(snapshot, state)
        except ScalerError:
            # There is no snapshot yet, so there are no metrics of the cluster.
            pass
        exposition = Metrics(_ABOUT)
        for name, values in samples.items():
            for labels, value in sorted(values):
                exposition.add(f"{_PREFIX}{name}", dict(labels), value)
        return Page(200, exposition.text())

    def healthy() -> Page:
        return Page(200, "ok\n") if worker.alive else Page(500, "a thread has ended\n")

    def ready() -> Page:
        why = groups.why_stale()
        return Page(503, f"{why}\n") if why else healthy()

    return {"/metrics": metrics, "/healthz": healthy, "/readyz": ready}


def _cluster_samples(snapshot: GroupSnapshot, state: State) -> dict[str, list[Sample]]:
    found: defaultdict[str, list[Sample]] = defaultdict(list)
    requested = {request.host for request in state.wishes}
    for group in node_groups.groups(snapshot):
        labels = (("group", group),)
        least, most = node_groups.bounds(snapshot, group)
        found["group_min"].append((labels, least))
        found["group_max"].append((labels, most))
        found["group_target"].append((labels, node_groups.target(snapshot, state, group)))
        standby = sum(host.name not in requested for host in snapshot.cluster.waiting(group))
        found["group_standby"].append((labels, standby))
        nodes = [snapshot.node(host.name) for host in snapshot.cluster.working(group)]
        found["group_ready"].append((labels, sum(bool(node and node.ready) for node in nodes)))
        states = Counter("failed" if m.error else m.state for m in node_groups.instances(snapshot, state, group))
        found["machines"] += [
            ((*labels, ("state", state)), states[state]) for state in ("running", "creating", "deleting", "failed")
        ]
    found["hosts_in_trouble"] = [((), len(state.troubles))]
    found["run_going"] = [((), float(state.batch is not None))]
    found["seen_timestamp_seconds"] = [((), snapshot.at.timestamp())]
    return found


class Page(NamedTuple):
    """The response of a page: its HTTP status and its text."""

    status: int
    text: str


@contextmanager
def serve_pages(host: str, port: int, pages: Mapping[str, Callable[[], Page]]) -> Iterator[int]:
    """Serve ``pages`` at ``host``, each generated on request. Yield the port, which is a free one if ``port`` is 0."""

    class Handler(BaseHTTPRequestHandler):
        timeout = 10

        def do_GET(self) -> None:
            render = pages.get(self.path.partition("?")[0])
            page = render() if render else Page(404, "not found\n")
            body = page.text.encode()
            self.send_response(page.status)
            self.send_header("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, format: str, *args: object) -> None:  # noqa: A002 - the name is http.server's
            """Log nothing: a request every few seconds would fill the log."""
            del format, args

    class Server(ThreadingHTTPServer):
        daemon_threads = True
        address_family = socket.AF_INET6 if ":" in host else socket.AF_INET

    try:
        server = Server((host, port), Handler)
    except OSError as e:
        raise InputError(f"cannot listen on {host}:{port}: {e.strerror}") from e
    thread = threading.Thread(target=server.serve_forever, daemon=True)
    thread.start()
    try:
        yield server.server_address[1]
    finally:
        server.shutdown()
        server.server_close()
        thread.join()
