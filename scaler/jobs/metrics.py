"""Metrics of a cluster's jobs, for the textfile collector of node_exporter."""

from __future__ import annotations

from typing import TYPE_CHECKING, get_args

from scaler.clients.local.prometheus import Metrics
from scaler.jobs.history import Result

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from scaler.jobs.history import Health, JobRecord

ABOUT = {
    "scaler_job_last_success_timestamp_seconds": "gauge: When the job last succeeded, in Unix time.",
    "scaler_job_last_run_timestamp_seconds": "gauge: When the job last began, in Unix time.",
    "scaler_job_last_duration_seconds": "gauge: How long its last run took.",
    "scaler_job_last_result": "gauge: By the label result: 1 for that of its last run, 0 for all others.",
    "scaler_job_last_exit_code": "gauge: The exit code of its last run.",
    "scaler_job_runs_total": "counter: How often it ran.",
    "scaler_job_changes_total": "counter: How many nodes it has added and removed.",
    "scaler_job_failures_total": "counter: Number of failed runs.",
    "scaler_job_differing_hosts": "gauge: Hosts that differed from the inventory in its last run.",
    "scaler_cluster_api_up": "gauge: 1 if the API answered.",
    "scaler_cluster_seen_timestamp_seconds": "gauge: When a job last read the cluster's status, in Unix time.",
    "scaler_cluster_nodes": "gauge: Nodes of the cluster.",
    "scaler_cluster_nodes_ready": "gauge: Nodes that are Ready.",
    "scaler_cluster_nodes_outdated": "gauge: Nodes with older settings than the inventory.",
    "scaler_cluster_etcd_healthy": "gauge: 1 if all voting members of etcd are healthy and one leads.",
    "scaler_cluster_etcd_voters": "gauge: Voting members of etcd.",
    "scaler_cluster_etcd_voters_healthy": "gauge: Healthy voting members of etcd.",
    "scaler_cluster_problems": "gauge: Problems in scaler status, without warnings.",
    "scaler_cluster_certificate_days_left": "gauge: Days until expiry, by the labels host and certificate.",
}

Sample = tuple[str, dict[str, str], float]


def text(cluster: str, last: Mapping[str, JobRecord]) -> str:
    """Return the metrics of the last record of each job, and of the cluster from the newest of them."""
    metrics = Metrics(ABOUT)
    for name, record in sorted(last.items()):
        # Prometheus renames ``job`` to ``exported_job``, unless its scrape has honor_labels.
        for sample in _of_job(record, {"cluster": cluster, "job": name, "name": name}):
            metrics.add(*sample)
    with_health = [record for record in last.values() if record.health is not None and record.ended]
    if with_health:
        newest = max(with_health, key=lambda record: record.ended or record.began)
        for sample in _of_cluster(newest, {"cluster": cluster}):
            metrics.add(*sample)
    return metrics.text()


def _of_job(record: JobRecord, job: dict[str, str]) -> Iterator[Sample]:
    if record.last_success:
        yield "scaler_job_last_success_timestamp_seconds", job, record.last_success.timestamp()
    yield "scaler_job_last_run_timestamp_seconds", job, record.began.timestamp()
    yield "scaler_job_last_duration_seconds", job, round(record.seconds, 3)
    for result in get_args(Result):
        yield "scaler_job_last_result", {**job, "result": result}, float(record.result == result)
    yield "scaler_job_last_exit_code", job, record.exit_code
    yield "scaler_job_runs_total", job, record.totals.runs
    yield "scaler_job_changes_total", job, record.totals.changes
    yield "scaler_job_failures_total", job, record.totals.failures
    if record.differs is not None:
        yield "scaler_job_differing_hosts", job, len(record.differs)


def _of_cluster(record: JobRecord, cluster: dict[str, str]) -> Iterator[Sample]:
    health: Health | None = record.health
    if health is None or record.ended is None:
        return
    yield "scaler_cluster_seen_timestamp_seconds", cluster, record.ended.timestamp()
    yield "scaler_cluster_api_up", cluster, float(health.api)
    yield "scaler_cluster_problems", cluster, len(health.problems)
    known = (
        ("scaler_cluster_nodes", health.nodes),
        ("scaler_cluster_nodes_ready", health.ready),
        ("scaler_cluster_nodes_outdated", health.outdated_nodes),
        ("scaler_cluster_etcd_healthy", health.etcd_well),
        ("scaler_cluster_etcd_voters", health.voters),
        ("scaler_cluster_etcd_voters_healthy", health.healthy_voters),
    )
    for family, value in known:
        if value is not None:
            yield family, cluster, float(value)
    days: dict[tuple[str, str], float] = {}
    for each in health.certificates:
        # Two certificates with the same name are the old and the new one of the same file. The earlier end counts.
        place = (each.host, each.what)
        days[place] = min(each.days, days.get(place, each.days))
    for (host, what), left in days.items():
        yield "scaler_cluster_certificate_days_left", {**cluster, "host": host, "certificate": what}, left
