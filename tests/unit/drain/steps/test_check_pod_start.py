from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.drain.steps.check_pod_start import CHECK_POD_START as STEP
from scaler.errors import ScalerError, StepError
from tests.fakes.leaving import fail_image_pulls, leaving
from tests.messages import texts

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.context import Fakes


def namespaces(fakes: Fakes) -> set[str]:
    return set(fakes.kube.of("Namespace")) - {"default", "kube-system"}


def test_a_pod_starts_on_a_node_that_stays_and_nothing_is_left(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    ran = [pod for pod in fakes.kube.ever if pod["kind"] == "Pod"]
    assert ran
    excluded = {"key": "metadata.name", "operator": "NotIn", "values": ["n1"]}
    for pod in ran:
        required = pod["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
        assert required["nodeSelectorTerms"] == [{"matchFields": [excluded]}]
    assert namespaces(fakes) == set()
    assert texts(fakes.context.findings) == []


def test_where_no_pod_starts_nothing_is_evicted_and_the_cause_is_named(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.pod_starts = lambda _: False
    fail_image_pulls(fakes)
    with pytest.raises(StepError, match=r"60 s .*: Failed: no such image"):
        STEP.apply(fakes.context, fakes.hosts)
    assert namespaces(fakes) == set()


def test_an_image_that_is_still_being_pulled_does_not_count_against_the_cluster(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.pod_starts = lambda _: False
    space = f"scaler-verify-{fakes.context.run}-drain"
    fakes.kube.add("Event", "e1", space, reason="Pulling", message="pulling image")
    assert STEP.apply(fakes.context, fakes.hosts) == {}


def test_a_webhook_that_refuses_pods_is_named_long_before_the_time_is_up(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.refuse = lambda request: 'failed calling webhook "x.io"' if request[:2] == ("create", "Pod") else None
    add = fakes.kube.add

    def account() -> None:
        for name in namespaces(fakes):
            if ("ServiceAccount", name, "default") not in fakes.kube.objects:
                add("ServiceAccount", "default", name)

    fakes.kube.before_get.append(account)
    with pytest.raises(ScalerError, match=r'failed calling webhook "x.io"'):
        STEP.apply(fakes.context, fakes.hosts)
    assert fakes.clock.monotonic() < 15
    assert namespaces(fakes) == set()


def test_a_kubeconfig_that_may_not_create_namespaces_is_a_warning(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.refuse = lambda request: "forbidden" if request[:2] == ("create", "Namespace") else None
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert "was not checked" in texts(fakes.context.findings)[0]


def test_an_api_service_without_a_backend_is_named_if_the_namespace_stays(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.delete = lambda *_, **__: None  # type: ignore[method-assign]
    away = {"conditions": [{"type": "Available", "status": "False"}]}
    fakes.kube.add("APIService", "v1beta1.metrics.k8s.io", status=away)
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    (warning,) = texts(fakes.context.findings)
    assert "scaler kubectl -- delete apiservice v1beta1.metrics.k8s.io" in warning
