"""Settings that cut clients off are refused or rolled back, and reverting one repairs the services that are down."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest

from tests.fakes.controllers import PowerCutError
from tests.fakes.whole_cluster import WholeCluster
from tests.messages import naming
from tests.unit.cli.applying import apply, change_settings, failure, printed_plan
from tests.unit.cli.commands import opened, run_json, unfinished

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    Build = Callable[..., WholeCluster]

VALUE = "4321"
SETTINGS: dict[str, dict[str, Any]] = {
    "haproxy": {"haproxy_maxconn": 4321},
    "etcd": {"etcd_config": {"snapshot-count": 4321}},
    "kube-apiserver": {"kube_apiserver_extra_args": {"max-requests-inflight": VALUE}},
}
MASTERS = ("m1", "m2", "m3")
OUTAGES = [("haproxy", ("lb1", "lb2")), ("etcd", MASTERS), ("kube-apiserver", MASTERS)]


@pytest.fixture
def build(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> Build:
    def build_cluster(**shape: Any) -> WholeCluster:
        directory = tmp_path_factory.mktemp("cluster")
        cluster = WholeCluster(directory, workers=1, **shape)
        opened(cluster, monkeypatch, directory)
        return cluster

    return build_cluster


def break_and_revert(cluster: WholeCluster, service: str, names: Sequence[str], **variables: Any) -> None:
    """Restart ``service`` with a fatal setting for which no files are kept, and revert that in the inventory."""
    files = cluster.files_on_hosts
    cluster.role_variables["all"] = variables or SETTINGS[service]
    files.fatal.add(VALUE)
    for name in names:
        files.install_unverified(name, f"{service}.service")
    files.log.clear()
    cluster.role_variables.clear()


def assert_healthy(cluster: WholeCluster) -> None:
    files = cluster.files_on_hosts
    assert files.hosts_with(VALUE) == files.hosts_running(VALUE) == set()
    masters = {master.address for master in cluster.context.cluster.masters}
    assert [balancer.sends_to for balancer in cluster.balancers.values()] == [masters] * 2
    assert (cluster.sick, any(files.kept.values()), unfinished()) == (set(), False, [])


@pytest.mark.parametrize(
    ("variables", "reason"),
    [
        ({"haproxy_maxconn": 1000000}, "1048576 open files"),
        ({"kube_apiserver_anonymous_auth": False}, "/readyz"),
        ({"kube_apiserver_extra_args": {"anonymous-auth": "0"}}, "/readyz"),
        ({"kube_apiserver_extra_args": {"authorization-mode": "RBAC"}}, "authorizer Node"),
        ({"kube_apiserver_extra_args": {"authorization-mode": "Node"}}, "authorizer RBAC"),
    ],
)
def test_refuses_a_setting_that_cuts_clients_off(build: Build, variables: dict[str, Any], reason: str) -> None:
    cluster = build(masters=1)
    cluster.role_variables["all"] = variables
    assert (failure(), cluster.files_on_hosts.log) == (naming(reason), [])


@pytest.mark.parametrize(
    ("flag", "text", "is_refused"),
    [
        ("authorization-config", "authorizers: [{type: RBAC}]", True),
        ("authorization-config", "authorizers: [{type: Node}, {type: RBAC}]", False),
        ("authentication-config", '{"anonymous": {"enabled": false}}', True),
        ("authentication-config", "anonymous: {enabled: true, conditions: [{path: /livez}]}", True),
        ("authentication-config", "anonymous: {enabled: true, conditions: [{path: /readyz}]}", False),
    ],
)
def test_reads_the_access_rules_in_files(build: Build, flag: str, text: str, *, is_refused: bool) -> None:
    cluster = build(masters=1, kubernetes_version="1.34.3")
    cluster.kube.kubernetes = "1.34.3"
    source = cluster.directory / "access"
    source.write_text(text)
    change_settings(cluster, kube_apiserver_files={"/etc/kubernetes/access": source})
    replaced = "authorization-mode" if flag == "authorization-config" else "anonymous-auth"
    cluster.role_variables["all"] = {"kube_apiserver_extra_args": {flag: "/etc/kubernetes/access", replaced: None}}
    assert ("the API server would" in str(apply(succeeds=not is_refused))) == is_refused


@pytest.mark.parametrize("user", ["system:node:m1", "system:kube-scheduler"])
def test_rolls_back_an_api_server_that_denies_a_client(build: Build, user: str) -> None:
    cluster = build()
    files = cluster.files_on_hosts
    cluster.role_variables["all"] = SETTINGS["kube-apiserver"]
    cluster.kube.authorizes = lambda review: review.get("user") != user or not files.hosts_running(VALUE)
    assert (failure(), files.log) == (naming("m1", user), ["m1 kube-apiserver"] * 2)
    assert_healthy(cluster)


@pytest.mark.parametrize("was_allowed", [True, False])
def test_a_renewal_fails_only_for_a_client_that_worked_before(build: Build, *, was_allowed: bool) -> None:
    cluster = build()
    cluster.kube.authorizes = lambda _: was_allowed and not cluster.restarts
    ended = run_json("certs", "renew", "m1", "--all", "--yes")
    assert (ended["exit_code"] != 0, "system:node:m1" in str(ended.get("error"))) == (was_allowed, was_allowed)


def test_no_api_server_restarts_if_scaler_may_not_review_access(build: Build) -> None:
    cluster = build()
    cluster.kube.refuse = lambda request: "no right" if request.kind == "SubjectAccessReview" else None
    ended = run_json("certs", "renew", "m1", "--all", "--yes")
    assert (ended["ok"], str(ended), cluster.restarts) == (False, naming("no right"), [])


def test_rolls_back_a_master_that_the_load_balancers_count_as_down(build: Build) -> None:
    cluster = build()
    files = cluster.files_on_hosts
    cluster.role_variables["all"] = SETTINGS["kube-apiserver"]

    def fail_checks() -> None:
        cluster.behind_firewall = {cluster.host(name).address for name in files.hosts_running(VALUE)}

    files.acted.append(fail_checks)
    assert (failure(), files.log, cluster.outages) == (naming("lb1", "m1"), ["m1 kube-apiserver"] * 2, [])
    assert_healthy(cluster)


@pytest.mark.parametrize(
    ("service", "names"), [*OUTAGES, ("haproxy", ("lb1",)), ("haproxy", ("lb2",)), ("etcd", ("m1", "m3"))]
)
def test_reverting_a_setting_starts_the_services_again(build: Build, service: str, names: Sequence[str]) -> None:
    cluster = build()
    break_and_revert(cluster, service, names)
    assert printed_plan() == naming(names[0], VALUE)
    assert cluster.files_on_hosts.log == []
    assert "add-master" not in str(apply())
    assert sorted(cluster.files_on_hosts.log) == [f"{name} {service}" for name in names]
    assert_healthy(cluster)


def test_the_result_names_stopped_and_repaired_load_balancers(build: Build) -> None:
    cluster = build(masters=1)
    break_and_revert(cluster, "haproxy", ("lb1", "lb2"))
    data = apply()["data"]
    assert data["later"]["lb2"] == naming("systemctl start haproxy")
    assert {"lb1", "lb2"} <= set(data["configured"])


def test_the_plan_names_a_deleted_environment_variable(build: Build) -> None:
    build(masters=1).role_variables["w1"] = {"kubelet_environment": []}
    assert "-Environment=AWS_EC2_METADATA_DISABLED=true" in printed_plan()


def test_reverting_repairs_api_servers_that_all_refuse_the_health_check(build: Build) -> None:
    cluster = build()
    break_and_revert(cluster, "kube-apiserver", MASTERS, kube_apiserver_anonymous_auth=False)
    apply()
    assert_healthy(cluster)


def test_running_services_change_only_after_the_repair_and_nothing_without_confirmation(build: Build) -> None:
    cluster = build(masters=1)
    cluster.role_variables["all"] = SETTINGS["kube-apiserver"]
    apply()
    break_and_revert(cluster, "kube-apiserver", ["m1"])
    cluster.role_variables["all"] = {"haproxy_maxconn": 8765, "etcd_config": {"snapshot-count": 8765}}
    assert "8765" not in printed_plan()
    assert (run_json("apply")["exit_code"] != 0, cluster.files_on_hosts.log) == (True, [])
    apply()
    assert cluster.files_on_hosts.log == ["m1 kube-apiserver", "lb2 haproxy", "lb1 haproxy", "m1 etcd"]


def test_nothing_restarts_if_only_this_machine_lacks_the_api(build: Build) -> None:
    cluster = build(masters=1)
    cluster.role_variables["all"] = SETTINGS["kube-apiserver"] | SETTINGS["etcd"] | SETTINGS["haproxy"]
    cluster.kube.down = "no route to host"
    assert (failure(), cluster.files_on_hosts.log) == (naming("no route to host"), [])


def test_a_job_writes_no_settings_without_the_api(build: Build, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = build(masters=1)
    break_and_revert(cluster, "kube-apiserver", ["m1"])
    monkeypatch.setenv("SCALER_JOB", "nightly")
    assert (failure(), cluster.files_on_hosts.log) == (naming("a job", "m1"), [])


@pytest.mark.parametrize(("service", "names"), OUTAGES)
def test_a_failed_repair_names_the_cause_and_blocks_no_other(build: Build, service: str, names: Sequence[str]) -> None:
    cluster = build()
    break_and_revert(cluster, service, names)
    cluster.role_variables["all"] = json.loads(json.dumps(SETTINGS[service]).replace(VALUE, f"{VALUE}0"))
    assert f"invalid setting {VALUE}" in str(apply(succeeds=False))
    cluster.role_variables.clear()
    apply()
    assert_healthy(cluster)


@pytest.mark.parametrize("stride", [99, pytest.param(1, marks=pytest.mark.long)])
@pytest.mark.parametrize(("service", "names"), [*OUTAGES, ("haproxy", ("lb2",))])
def test_a_killed_repair_is_finished(build: Build, service: str, names: Sequence[str], stride: int) -> None:
    remaining = 0

    def count_down() -> None:
        nonlocal remaining
        remaining -= 1
        if remaining <= 0:
            raise PowerCutError

    for number in range(1, 5 * len(names) + 1, stride):
        cluster = build()
        break_and_revert(cluster, service, names)
        remaining = number
        cluster.files_on_hosts.acted.append(count_down)
        with pytest.raises(PowerCutError):
            apply()
        cluster.files_on_hosts.acted.clear()
        cluster.clock.sleep(1)
        apply()
        assert_healthy(cluster)


def test_status_names_a_failed_reload(build: Build) -> None:
    cluster = build()
    cluster.fakes.ssh.machines["lb2"].failed_reload = "haproxy.service"
    problems = run_json("status")["data"]["problems"]
    assert naming("lb2", "reload", "haproxy.service") in [problem["message"] for problem in problems]
