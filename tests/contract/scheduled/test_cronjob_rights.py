"""A CronJob that lacks a right is refused before its plan, with the real commands on a fake cluster."""

from __future__ import annotations

import base64
from typing import TYPE_CHECKING

import pytest

from scaler.clients.kube import kubeconfig
from scaler.jobs.cronjob import own_rights
from tests.fakes.scheduled import scale_job
from tests.interface.shape import assert_keeps
from tests.messages import naming

if TYPE_CHECKING:
    from tests.fakes.scheduled import OwnCluster


@pytest.fixture
def in_pod(own: OwnCluster, monkeypatch: pytest.MonkeyPatch) -> OwnCluster:
    """Give the cluster the kubeconfig and the token of a CronJob's pod."""
    token, config = own.directory / "token", own.directory / "pod.kubeconfig"
    claims = base64.urlsafe_b64encode(b'{"sub": "system:serviceaccount:night-jobs:scaler"}').rstrip(b"=")
    token.write_bytes(b"header." + claims + b".signature")
    config.write_bytes(kubeconfig.render("https://127.0.0.1:6443", "Y2E=", {"tokenFile": str(token)}))
    monkeypatch.setattr(own_rights, "TOKEN_FILE", str(token))
    context = own.hosts.context
    settings = context.cluster.settings.model_copy(update={"admin_kubeconfig": config})
    context.cluster = context.cluster.model_copy(update={"settings": settings})
    return own


def deny(cluster: OwnCluster, verb: str, resource: str) -> None:
    denied = {"verb": verb, "resource": resource, "namespace": ""}
    cluster.kube.authorizes = lambda spec: not denied.items() <= spec["resourceAttributes"].items()


def test_a_cronjob_that_lacks_a_right_is_refused_before_its_plan(in_pod: OwnCluster) -> None:
    in_pod.write_jobs(down=scale_job("02:00", to=2))
    deny(in_pod, "list", "services")
    record = in_pod.timer("down", "02 02:00", exit_code=5)
    assert (record["result"], record["message"]) == ("refused", naming("list services"))
    assert record["hint"] == naming("--print rbac --namespace night-jobs", "auth reconcile")
    assert "scale" not in {each["argv"][0] for each in record["ran"]}
    assert (in_pod.size(), len(in_pod.notifications())) == (3, 1)

    in_pod.kube.authorizes = lambda _: True
    assert "scale" in {each["argv"][0] for each in in_pod.timer("down", "03 02:00")["ran"]}
    assert in_pod.size() == 2


def test_a_cronjob_needs_only_the_rights_of_its_own_action(in_pod: OwnCluster) -> None:
    in_pod.write_jobs(down=scale_job("02:00", to=2), status={"schedule": "03:00", "action": {"do": "status"}})
    deny(in_pod, "list", "services")
    assert in_pod.timer("status", "02 03:00", exit_code=None)["result"] != "refused"


def test_a_snapshot_is_saved_whatever_rights_its_cronjob_lacks(in_pod: OwnCluster) -> None:
    in_pod.write_jobs(backup={"schedule": "02:00", "action": {"do": "snapshot"}})
    in_pod.kube.authorizes = lambda _: False
    assert in_pod.timer("backup", "02 02:00")["result"] == "done"


def test_an_outage_is_not_reported_as_missing_rights(in_pod: OwnCluster) -> None:
    in_pod.write_jobs(down=scale_job("02:00", to=2))
    in_pod.kube.down = "connection refused"
    assert in_pod.timer("down", "02 02:00", exit_code=7)["result"] == "failed"


def test_the_rights_of_a_timer_are_not_compared_with_the_manifest(own: OwnCluster) -> None:
    own.write_jobs(down=scale_job("02:00", to=2))
    deny(own, "create", "clusterrolebindings")
    assert_keeps("job-run", own.scaler("job", "run", "down"))
    assert own.size() == 2
