"""The job apply, with the real command on a fake cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest
from pydantic import TypeAdapter

from scaler.jobs.actions import Action
from scaler.jobs.cronjob import rbac
from tests.fakes.controllers import before
from tests.fakes.scheduled import REPLICAS, scale_job
from tests.messages import naming
from tests.unit.cli.applying import move
from tests.unit.jobs.rights import denied_requests

if TYPE_CHECKING:
    from tests.fakes.scheduled import OwnCluster

MIRROR = {"registry_mirrors": {"docker.io": ("https://mirror.example.com",)}}


def apply_job(job: dict[str, Any] | None = None, **action: Any) -> dict[str, Any]:
    return {"schedule": "02:00", "action": {"do": "apply", **action}, **(job or {})}


def set_variables(own: OwnCluster, **values: Any) -> None:
    context = own.hosts.context
    settings = own.hosts.settings.model_validate({**own.hosts.settings.model_dump(), **values})
    context.cluster = context.cluster.model_copy(update={"settings": settings})


@pytest.fixture(autouse=True)
def _label_the_pool(own: OwnCluster) -> None:
    for node in own.workers().values():
        node["metadata"].setdefault("labels", {})["scaler.dev/pool"] = "web"


def assert_rights_suffice(own: OwnCluster, job: dict[str, Any]) -> None:
    action: Action = TypeAdapter(Action).validate_python(job["action"])
    assert denied_requests(own.kube, rbac.rules(own.hosts.context.cluster, [action])) == set()


@pytest.mark.long
def test_configures_adds_and_removes_within_its_limits(own: OwnCluster) -> None:
    job = apply_job({"guards": {"max_change": 5, "min_ready": 4}}, prune=True)
    own.write_jobs(apply=job)
    set_variables(own, **MIRROR)
    move(own.hosts, w4="workers", w1="standby")
    preview = own.text("job", "run", "apply", "--plan")
    for phrase in ("5 of at most 5", "mirror.example.com", "workers 3 → 4", "workers 4 → 3"):
        assert phrase in preview

    own.kube.requests.clear()
    record = own.timer("apply", "02 02:00")
    assert (record["added"], record["removed"], record["configured"]) == (["w4"], ["w1"], ["m1", "w2", "w3"])
    assert set(own.workers()) == {"w2", "w3", "w4"}
    assert_rights_suffice(own, job)
    assert not own.timer("apply", "03 02:00")["changed"]


@pytest.mark.parametrize(
    ("guards", "edit", "cause"),
    [
        ({"max_change": 4}, {"w4": "workers", "w1": "standby"}, "5 hosts"),
        ({"min_ready": 4}, {"w4": "workers", "w1": "standby", "w2": "standby"}, "min_ready is 4"),
        ({}, {"w4": "masters etcd", "w5": "masters etcd", "w6": "workers"}, "w4, w5"),
    ],
)
def test_a_later_round_refuses_the_first(
    own: OwnCluster, guards: dict[str, int], edit: dict[str, str], cause: str
) -> None:
    own.write_jobs(apply=apply_job({"guards": guards}, prune=True))
    set_variables(own, **MIRROR)
    move(own.hosts, **edit)
    state = own.hosts.state()
    assert own.scaler("job", "run", "apply", "--plan", exit_code=5)["error"]["message"] == naming(cause)
    own.timer("apply", "02 02:00", exit_code=5)
    (sent,) = own.notifications()
    assert (sent["result"], sent["message"]) == ("refused", naming(cause))
    assert own.hosts.state() == state


def test_min_ready_limits_the_drains_for_a_new_taint(own: OwnCluster) -> None:
    own.write_jobs(apply=apply_job({"guards": {"min_ready": 4}}))
    for number in range(REPLICAS):
        own.kube.of("Pod")[f"web-{number}"]["spec"]["tolerations"] = [{"key": "dedicated", "operator": "Exists"}]
    set_variables(own, pools={"web": {"taints": ["dedicated=web:NoExecute"]}})
    assert own.timer("apply", "02 02:00", exit_code=5)["message"] == naming("min_ready is 4")
    assert own.size() == 3


def test_adds_a_worker_although_another_is_off(own: OwnCluster) -> None:
    own.write_jobs(apply=apply_job({"guards": {"max_change": 1, "min_ready": 4}}))
    own.hosts.power_off("w3")
    move(own.hosts, w4="workers")
    record = own.timer("apply", "02 02:00", exit_code=2)
    assert (record["added"], record["message"]) == (["w4"], naming("w3"))


def test_check_reports_differences_and_changes_nothing(own: OwnCluster) -> None:
    job = apply_job({"on_failure": {"retry": 2}, "commit": True}, check=True)
    own.write_jobs(drift=job)
    sample = 'scaler_job_differing_hosts{cluster="prod",job="drift",name="drift"}'
    own.kube.requests.clear()
    own.timer("drift", "02 02:00")
    assert f"{sample} 0" in own.metrics()
    assert_rights_suffice(own, job)

    move(own.hosts, w4="workers", w1="standby")
    state = own.hosts.state()
    record = own.timer("drift", "03 02:00", exit_code=32)
    assert (record["differs"], len(record["ran"])) == (["w1", "w4"], 1)
    assert f"{sample} 2" in own.metrics()
    (sent,) = [each for each in own.notifications() if each["result"] != "done"]
    assert sent["text"] == naming("w1")
    assert sent["text"] == naming("w4")
    assert own.hosts.state() == state


@pytest.mark.long
@pytest.mark.parametrize("step", ["settings_recorded", "kubelet_joined", "nodes_drained", "hosts_wiped"])
def test_the_next_run_finishes_a_killed_one(own: OwnCluster, step: str) -> None:
    own.write_jobs(apply=apply_job({"guards": {"max_change": 5, "min_ready": 4}}, prune=True))
    set_variables(own, **MIRROR)
    move(own.hosts, w4="workers", w1="standby")
    with own.killed(before(step)):
        own.timer("apply", "02 02:00")
    own.wait_until("03 02:00")
    assert own.unfinished()
    own.timer("apply", "03 02:00")
    assert (own.size(), own.unfinished()) == (3, [])
    own.scaler("apply", "--check")


@pytest.mark.long
def test_does_not_undo_a_job_that_scales(own: OwnCluster) -> None:
    own.write_jobs(apply=apply_job(prune=True), down=scale_job("20:00", to=2))
    with own.killed(before("hosts_wiped")):
        own.timer("down", "01 20:00")
    assert not own.timer("apply", "02 02:00", exit_code=2)["added"]
    own.timer("down", "02 20:00")
    own.timer("apply", "03 02:00")
    assert own.size() == 2


@pytest.mark.parametrize(
    ("job", "cause"),
    [
        (apply_job(check=None), "check has no value"),
        (apply_job({"on_failure": {"then": "roll-back"}}), "revert the inventory"),
        (apply_job({"guards": {"max_change": 1}}, check=True), "max_change"),
    ],
)
def test_refuses_a_wrong_job(own: OwnCluster, job: dict[str, Any], cause: str) -> None:
    own.write_jobs(apply=job)
    assert own.scaler("job", "run", "apply", exit_code=3)["error"]["message"] == naming(cause)
