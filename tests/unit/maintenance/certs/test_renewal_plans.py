"""The plan of ``certs renew`` names its effects, and a rollback reaches the running processes."""

from __future__ import annotations

import shlex
from datetime import timedelta

import pytest

from tests.fakes.certificates import certificates_of
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli
from tests.unit.cli.renewals import DockerCluster, cluster, must_be_renewed, renew, run

__all__ = ["cluster"]


def test_a_rollback_restarts_a_worker_that_has_loaded_its_new_certificates(cluster: DockerCluster) -> None:
    cluster.end_in(7, ["w1", "w2"])
    before = dict(cluster.loaded)
    cluster.fails.add(("w2", "kubelet"))
    name = run("certs", "renew", "--yes")["data"]["run"]
    assert cluster.loaded["w1", "kubelet"] != before["w1", "kubelet"]
    cluster.fails.clear()
    assert run("runs", "rollback", name, "--yes")["exit_code"] == 0
    assert cluster.loaded == before


def test_the_plan_lists_changes_on_other_hosts_like_any_plan(cluster: DockerCluster) -> None:
    cluster.end_in(7)
    plan = invoke_cli("certs", "renew", "--plan").stdout
    assert "lb1" in plan.partition("Changes on existing hosts:")[2]


@pytest.mark.parametrize(("days", "new_days"), [(7, 365), (3000, 3000)])
def test_the_plan_shows_the_end_that_a_certificate_gets(cluster: DockerCluster, days: int, new_days: int) -> None:
    cluster.end_in(days, ["w1"])
    path = cluster.place("w1") / "kubelet-server-current.pem"
    old, new = (f"{cluster.now + timedelta(days=each):%Y-%m-%d}" for each in (days, new_days))
    plan = " ".join(invoke_cli("certs", "renew", "w1", "--all", "--plan").stdout.split())
    assert f"{old} {new} w1" in plan
    renew("w1", "--all")
    assert f"{certificates_of(path)[0].not_valid_after_utc:%Y-%m-%d}" == new


@pytest.mark.long
@pytest.mark.parametrize("argv", [("--within", "200d"), ("--all",), ("--ca",)])
def test_a_restart_of_a_runtime_is_refused_with_a_command_that_allows_it(
    cluster: DockerCluster, argv: tuple[str, ...]
) -> None:
    cluster.end_in(100, cas="--ca" in argv)
    cluster.required = (("m2", "kubelet"), ("w2", "kube-proxy"), ("w3", "kube-proxy"))
    before = cluster.files()
    error = renew(*argv, code=5)
    assert error["message"].splitlines() == [naming(on, "docker.service", name) for on, name in cluster.required]
    assert (cluster.files(), cluster.restarts) == (before, [])
    plan = renew(*shlex.split(error["hint"].rpartition("scaler certs renew")[2]))["plan"]
    batches = [each["hosts"] for each in plan["steps"] if each["step"] == "worker_certs_renewed"]
    assert batches == [["w1"], ["w2"], ["w3"]]
    assert naming("w2", "docker.service") in plan["warnings"]
    must_be_renewed(cluster)


@pytest.mark.long
def test_a_runtime_that_depends_on_no_restarted_service_blocks_nothing(cluster: DockerCluster) -> None:
    cluster.end_in(7, ["m1", "w1"])
    cluster.required = (("m1", "etcd"), ("w2", "kube-proxy"))
    assert {each["host"] for each in renew()["renewed"]} == {"m1", "w1"}


@pytest.mark.parametrize(("host", "code"), [("w2", 0), ("w3", 5)])
def test_a_resumed_run_restarts_only_the_runtimes_of_its_plan(cluster: DockerCluster, host: str, code: int) -> None:
    cluster.end_in(7, ["w1", "w2", "w3"])
    cluster.required = (("w2", "kube-proxy"),)
    cluster.fails.add(("w1", "kubelet"))
    renew("--allow-runtime-restart", code=9)
    cluster.fails.clear()
    cluster.required = ((host, "kube-proxy"),)
    assert run("runs", "resume", "--yes")["exit_code"] == code


def test_the_plan_warns_that_a_secret_may_have_the_cni_plugins_certificate(cluster: DockerCluster) -> None:
    cluster.end_in(7, ["w1"])
    path = str(cluster.place("w1") / "kubelet-server-current.pem")
    cluster.of_network = (path,)
    assert naming(path, "Secret", f"{cluster.now + timedelta(days=7):%Y-%m-%d}") in renew()["plan"]["warnings"]
