from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from prometheus_client.parser import text_string_to_metric_families

from scaler import assets
from scaler.jobs import history
from scaler.jobs.history import CertificateExpiry, Health, JobRecord, Totals
from scaler.jobs.metrics import text

BEGAN = datetime(2026, 7, 1, 2, 0, tzinfo=UTC)


def record(job: str, **fields: Any) -> JobRecord:
    base: dict[str, Any] = {"id": "1", "job": job, "cluster": "prod", "action": "scale", "began": BEGAN}
    return JobRecord(**{**base, "ended": BEGAN + timedelta(seconds=90), "result": "done", **fields})


def parsed(exposition: str) -> dict[tuple[str, tuple[tuple[str, str], ...]], float]:
    found = {}
    for family in text_string_to_metric_families(exposition):
        assert family.documentation
        assert family.type in {"gauge", "counter"}
        for sample in family.samples:
            key = (sample.name, tuple(sorted(sample.labels.items())))
            assert key not in found, key
            found[key] = sample.value
    return found


def test_every_job_has_its_figures_and_the_cluster_has_them_once() -> None:
    old = Health(api=True, nodes=9, ready=9, voters=3, healthy_voters=3, etcd_well=True)
    new = Health(
        api=True,
        nodes=4,
        ready=3,
        voters=3,
        healthy_voters=2,
        etcd_well=False,
        certificates=(
            CertificateExpiry(host="m1", what='/etc/"odd"\\name', days=12.5),
            CertificateExpiry(host="m1", what="ca", days=300),
        ),
        problems=("one",),
        outdated_nodes=2,
    )
    samples = parsed(
        text(
            "prod",
            {
                "up": record("up", health=old, last_success=BEGAN),
                "down": record(
                    "down",
                    ended=BEGAN + timedelta(hours=1),
                    result="failed",
                    exit_code=9,
                    health=new,
                    totals=Totals(runs=7, changes=12, failures=2),
                ),
            },
        )
    )
    up, down, prod = (
        (("cluster", "prod"), ("job", "up"), ("name", "up")),
        (("cluster", "prod"), ("job", "down"), ("name", "down")),
        (("cluster", "prod"),),
    )
    assert samples["scaler_job_last_success_timestamp_seconds", up] == BEGAN.timestamp()
    assert ("scaler_job_last_success_timestamp_seconds", down) not in samples
    assert samples["scaler_job_last_duration_seconds", up] == 90
    assert samples["scaler_job_last_exit_code", down] == 9
    assert samples["scaler_job_failures_total", down] == 2
    assert samples["scaler_job_changes_total", down] == 12
    assert samples["scaler_cluster_nodes_outdated", prod] == 2
    assert samples["scaler_job_runs_total", down] == 7
    assert samples["scaler_job_last_result", (*down, ("result", "failed"))] == 1
    assert samples["scaler_job_last_result", (*down, ("result", "done"))] == 0
    # As the newer of the two saw it.
    assert samples["scaler_cluster_nodes_ready", prod] == 3
    assert samples["scaler_cluster_etcd_healthy", prod] == 0
    assert samples["scaler_cluster_etcd_voters_healthy", prod] == 2
    assert samples["scaler_cluster_problems", prod] == 1
    odd = (("certificate", '/etc/"odd"\\name'), ("cluster", "prod"), ("host", "m1"))
    assert samples["scaler_cluster_certificate_days_left", odd] == 12.5


def test_of_two_certificates_of_one_name_the_first_to_end_counts() -> None:
    health = Health(
        certificates=(
            CertificateExpiry(host="m1", what="ca", days=300),
            CertificateExpiry(host="m1", what="ca", days=3),
        )
    )
    samples = parsed(text("prod", {"a": record("a", health=health)}))
    assert [value for (name, _), value in samples.items() if "certificate" in name] == [3]


def test_unknown_values_have_no_sample() -> None:
    samples = parsed(text("prod", {"a": record("a", health=Health())}))
    assert not [name for name, _ in samples if name in {"scaler_cluster_nodes", "scaler_cluster_etcd_healthy"}]
    assert samples["scaler_cluster_api_up", (("cluster", "prod"),)] == 0


def test_no_records_give_no_samples() -> None:
    assert parsed(text("prod", {})) == {}


def test_the_documented_alerts_select_labels_that_prometheus_keeps() -> None:
    health = Health(etcd_well=True, certificates=(CertificateExpiry(host="m1", what="ca", days=3),))
    samples = parsed(text("prod", {"night-down": record("night-down", health=health, last_success=BEGAN)}))
    labels = {name: dict(pairs).keys() - {"job", "instance"} for name, pairs in samples}
    page = Path(assets.page("how-to/schedule-jobs.md")).read_text(encoding="utf-8").partition("## Alerts")[2]
    assert "absent(scaler_job_last_success_timestamp_seconds" in page
    for metric, selector in re.findall(r"(scaler_\w+)(\{.*?\})?", page):
        assert set(re.findall(r"(\w+)[=!]", selector)) <= labels[metric]


@pytest.mark.parametrize("count", [None, 0, 2])
def test_the_number_of_outdated_nodes_is_stored_in_the_record_and_printed_only_if_there_are_any(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, count: int | None
) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path))
    directory = history.directory("prod", "up")
    directory.mkdir(parents=True)
    written = record("up", health=Health(api=True, outdated_nodes=count))
    history.write(written)
    assert [path.name for path in directory.iterdir()] == ["1.json"]
    assert history.last("prod", "up") == written.without_secrets() == written
    assert written.to_json()["health"].get("outdated_nodes", "missing") == (count or "missing")
