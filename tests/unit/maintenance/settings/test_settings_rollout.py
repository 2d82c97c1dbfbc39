"""scaler apply gives running hosts new settings."""

from __future__ import annotations

from contextlib import suppress
from itertools import count
from typing import TYPE_CHECKING, Any

import pytest

from scaler.cli.output import plan_view
from scaler.cli.output.progress import ProgressPrinter
from scaler.init.steps.objects import CREATE_CLUSTER_OBJECTS
from scaler.install import settings_record
from scaler.model.plans.plan import Plan
from scaler.model.settings_change import FileChange, HostChange, SettingsChange
from tests.fakes.controllers import PowerCutError
from tests.fakes.kube import all_well
from tests.fakes.whole_cluster import WholeCluster
from tests.life.life import living
from tests.messages import naming
from tests.unit import examples
from tests.unit.cli.applying import apply, change_settings, failure, printed_plan
from tests.unit.cli.commands import invoke_cli, opened, run_json, unfinished

if TYPE_CHECKING:
    from collections.abc import Callable

    Build = Callable[..., WholeCluster]

# Each setting has this number, by which it is found in the files.
VALUE = "4321"
KUBELET = {"kubelet_config": {"eventBurst": 4321}}
DRAINING = {"kubelet_config": {"eventBurst": 4321, "cpuManagerPolicy": "static", "reservedSystemCPUs": "0"}}
API_SERVER = {"kube_apiserver_extra_args": {"max-requests-inflight": VALUE}}
SCHEDULER = {"kube_scheduler_extra_args": {"kube-api-burst": VALUE}}
ETCD = {"etcd_config": {"snapshot-count": 4321}}
BALANCER = {"haproxy_maxconn": 4321}
MASTERS = ("m1", "m2", "m3")
WORKERS = ("w1", "w2", "w3")
CONFIG = "/var/lib/kubelet/config.yaml"


@pytest.fixture
def build(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> Build:
    def build_cluster(**shape: Any) -> WholeCluster:
        directory = tmp_path_factory.mktemp("cluster")
        cluster = WholeCluster(directory, **shape)
        for name in WORKERS:
            cluster.kube.of("Node")[name]["metadata"]["labels"]["scaler.dev/pool"] = "web"
        opened(cluster, monkeypatch, directory)
        return cluster

    return build_cluster


def annotated(cluster: WholeCluster) -> set[str]:
    nodes = cluster.kube.of("Node")
    return {name for name in nodes if settings_record.ANNOTATION in nodes[name]["metadata"].get("annotations", {})}


def assert_settled(cluster: WholeCluster, *with_new_settings: str) -> None:
    files = cluster.files_on_hosts
    assert files.hosts_with(VALUE) == files.hosts_running(VALUE) == set(with_new_settings)
    assert not any(files.kept.values())
    assert not any(balancer.drained for balancer in cluster.balancers.values())
    assert (cluster.sick, cluster.reboots.cordoned(), unfinished()) == (set(), set(), [])


def kill_after(cluster: WholeCluster, restart: str) -> None:
    def kill() -> None:
        if restart in cluster.files_on_hosts.log:
            raise PowerCutError

    cluster.files_on_hosts.acted.append(kill)
    with pytest.raises(PowerCutError):
        apply()
    cluster.files_on_hosts.acted.clear()
    cluster.clock.sleep(1)


@pytest.mark.long
def test_only_the_changed_services_restart_in_order_and_a_second_run_does_nothing(build: Build) -> None:
    cluster = build()
    objects = set(cluster.state()["objects"])
    cluster.role_variables["all"] = {**KUBELET, **API_SERVER, **SCHEDULER, **ETCD, **BALANCER}
    plan = printed_plan()
    assert (plan, plan.count("eventBurst: 4321")) == (naming(CONFIG, "restart kubelet", "reload haproxy"), 1)
    apply()
    expected = ["lb2 haproxy", "lb1 haproxy"]
    for service in ("etcd", "kube-apiserver", "kube-scheduler", "kubelet"):
        expected += [f"{name} {service}" for name in MASTERS]
    expected += [f"{name} kubelet" for name in WORKERS]
    assert (cluster.files_on_hosts.log, cluster.outages) == (expected, [])
    assert objects <= set(cluster.kube.objects)
    assert_settled(cluster, "lb1", "lb2", *MASTERS, *WORKERS)
    assert annotated(cluster) == {*MASTERS, *WORKERS}
    assert not apply()["data"]["changed"]


def test_missing_annotations_are_written_and_are_no_difference(build: Build) -> None:
    cluster = build(masters=1)
    assert run_json("apply", "--check")["exit_code"] == 0
    apply()
    assert (annotated(cluster), cluster.files_on_hosts.log) == ({"m1", *WORKERS}, [])


@pytest.mark.parametrize(
    ("variables", "restart"),
    [
        (KUBELET, "m1 kubelet"),
        (API_SERVER, "m1 kube-apiserver"),
        (SCHEDULER, "m1 kube-scheduler"),
        (ETCD, "m1 etcd"),
        (BALANCER, "lb2 haproxy"),
    ],
)
def test_a_fatal_setting_is_rolled_back_on_the_first_host(
    build: Build, variables: dict[str, Any], restart: str
) -> None:
    cluster = build()
    cluster.role_variables["all"] = variables
    cluster.files_on_hosts.fatal.add(VALUE)
    ended = apply(succeeds=False)
    assert ended["error"]["message"] == naming(f"invalid setting {VALUE}")
    assert ended["error"]["hint"].startswith("correct the inventory")
    assert (cluster.files_on_hosts.log, annotated(cluster)) == ([restart] * 2, set())
    assert_settled(cluster)


@pytest.mark.long
def test_verified_api_servers_stay_and_block_nothing_after_a_node_has_failed(build: Build) -> None:
    cluster = build()
    cluster.role_variables["all"] = {**API_SERVER, "kubelet_environment": ["TOKEN=hunter2hunter2"]}
    cluster.files_on_hosts.fatal.add("hunter2hunter2")
    assert "hunter2" not in failure()
    assert cluster.files_on_hosts.hosts_with("hunter2") == set()
    assert_settled(cluster, *MASTERS)


def test_failed_smoke_tests_restore_and_uncordon_the_node(build: Build) -> None:
    cluster = build(masters=1)
    cluster.role_variables = dict.fromkeys(WORKERS, DRAINING)

    def answer(node: str, script: str) -> str:
        passed = all_well(node, script)
        is_broken = node in cluster.files_on_hosts.hosts_running(VALUE)
        return passed.replace("\t0\t", "\t1\ttimed out") if is_broken else passed

    cluster.kube.pod_answers = answer
    apply("--max-unavailable", "3", succeeds=False)
    assert cluster.files_on_hosts.log == ["w1 kubelet"] * 2
    assert_settled(cluster)


def test_each_distinct_change_is_tried_on_one_worker_before_the_batches(build: Build) -> None:
    cluster = build(masters=1)
    cluster.role_variables = {"w1": KUBELET, "w2": KUBELET, "w3": {"kubelet_config": {"eventBurst": 8765}}}
    cluster.files_on_hosts.fatal.add("8765")
    apply("--max-unavailable", "3", succeeds=False)
    assert cluster.files_on_hosts.log == ["w1 kubelet", "w3 kubelet", "w3 kubelet"]
    assert_settled(cluster, "w1")


@pytest.mark.long
def test_a_drain_keeps_the_cordon_of_a_person(build: Build) -> None:
    cluster = build(masters=1)
    cluster.role_variables = dict.fromkeys(WORKERS, DRAINING)
    cluster.kube.cordon(["w2"])
    assert printed_plan() == naming("cpuManagerPolicy", "drain: the kubelet")
    apply()
    assert cluster.reboots.cordoned() == {"w2"}
    assert "w2" not in {pod["spec"].get("nodeName") for pod in cluster.kube.of("Pod").values()}


@pytest.mark.long
def test_workers_with_a_fault_are_named_and_follow_later(build: Build) -> None:
    cluster = build(masters=1)
    cluster.role_variables["all"] = KUBELET
    cluster.power_off("w1")
    cluster.reboots.set_ready("w2", "False")
    assert failure() == naming("w2", "not Ready", "w1", "left out")
    assert_settled(cluster, "m1", "w2", "w3")
    cluster.power_on("w1")
    cluster.reboots.set_ready("w2", "True")
    apply()
    assert_settled(cluster, "m1", *WORKERS)


def test_an_edited_file_and_another_machine_get_neither_settings_nor_annotation(build: Build) -> None:
    cluster = build(masters=1)
    cluster.role_variables["all"] = KUBELET
    cluster.files_on_hosts.edit("w1", CONFIG, "eventBurst: 7")
    cluster.kube.of("Node")["w2"]["status"]["nodeInfo"]["machineID"] = "another"
    assert failure() == naming("w2", "machine-id", "w1", CONFIG)
    assert annotated(cluster) == {"m1", "w3"}
    assert_settled(cluster, "m1", "w3")


@pytest.mark.long
def test_a_change_that_was_made_by_hand_as_advised_gets_one_restart(build: Build) -> None:
    cluster = build(masters=1)
    apply()
    cluster.role_variables["w1"] = KUBELET
    cluster.files_on_hosts.edit("w1", CONFIG, "kubeAPIBurst: 77")
    for option in ("--plan", "--yes"):
        assert invoke_cli("apply", option).output.count("overwrite_files") == 1
    cluster.files_on_hosts.edit("w1", CONFIG, "eventBurst: 4321")
    assert run_json("apply", "--check")["data"]["differs"] == ["w1"]
    apply()
    assert not apply()["data"]["changed"]
    assert cluster.files_on_hosts.log == ["w1 kubelet"]
    assert cluster.files_on_hosts.hosts_running("kubeAPIBurst: 77") == {"w1"}
    assert_settled(cluster, "w1")
    checked = run_json("apply", "--check")
    assert (checked["exit_code"], checked["data"]["warnings"]) == (0, [naming("w1", CONFIG, "kept")])


@pytest.mark.long
def test_a_master_that_is_off_blocks_only_the_restarts_of_etcd(build: Build) -> None:
    cluster = build()
    cluster.power_off("m3")
    cluster.role_variables["all"] = {**ETCD, **API_SERVER, **KUBELET}
    assert failure() == naming("m1", "quorum", "m3 is down")
    assert [entry for entry in cluster.files_on_hosts.log if entry.endswith(" etcd")] == []
    assert cluster.files_on_hosts.hosts_running("inflight=4321") == {"m1", "m2"}
    assert_settled(cluster, "m1", "m2", *WORKERS)
    assert cluster.outages == []


def test_files_are_created_and_deleted_without_a_restart(build: Build) -> None:
    cluster = build(masters=1)
    cluster.role_variables["w1"] = {"registry_mirrors": {"docker.io": ["https://127.0.0.1:5000"]}}
    apply()
    cluster.files_on_hosts.log.clear()
    cluster.role_variables["w1"] = {"registry_mirrors": {"quay.io": ["https://127.0.0.1:5000"]}}
    apply()
    mirrors = [path for path in cluster.files_on_hosts.files("w1") if path.endswith("hosts.toml")]
    assert (mirrors, cluster.files_on_hosts.log) == (["/etc/containerd/certs.d/quay.io/hosts.toml"], [])


def test_labels_follow_the_pool(build: Build) -> None:
    cluster = build(masters=1)
    change_settings(cluster, pools={"web": {"labels": {"tier": "front"}}})
    assert printed_plan() == naming("tier=front")
    apply()
    assert cluster.kube.of("Node")["w3"]["metadata"]["labels"]["tier"] == "front"
    change_settings(cluster, pools={"web": {}})
    apply()
    assert "tier" not in cluster.kube.of("Node")["w3"]["metadata"]["labels"]


def test_a_worker_that_is_left_out_is_named_with_the_label_that_it_lacks(build: Build) -> None:
    cluster = build(masters=1)
    change_settings(cluster, pools={"web": {"labels": {"tier": "front"}}})
    cluster.power_off("w1")
    assert failure() == naming("w1", "left out", "tier=front")


def test_the_plan_says_that_coredns_differs(build: Build) -> None:
    cluster = build(masters=1, coredns_image="coredns:1.11.1")
    CREATE_CLUSTER_OBJECTS.apply(cluster.context, [])
    assert "CoreDNS" not in printed_plan()
    change_settings(cluster, coredns_image="coredns:1.12.0", coredns_forward="127.0.0.9")
    assert printed_plan() == naming("127.0.0.9", "scaler upgrade", "--with coredns=1.12.0")
    assert printed_plan().count("--with coredns") == 1


@pytest.mark.long
@pytest.mark.parametrize("again", [("apply",), ("runs", "resume")])
def test_the_only_api_server_comes_back_after_a_kill_with_a_fatal_flag(build: Build, again: tuple[str, ...]) -> None:
    cluster = build(masters=1)
    cluster.role_variables["all"] = API_SERVER
    cluster.files_on_hosts.fatal.add(VALUE)
    assert printed_plan() == naming("m1 is the only master")
    apply(succeeds=False)
    assert_settled(cluster)

    cluster.files_on_hosts.log.clear()
    kill_after(cluster, "m1 kube-apiserver")
    assert cluster.kube.why_not_ready()
    cluster.role_variables.clear()
    ended = run_json(*again, "--yes")
    assert ended["exit_code"] == 0, ended["error"]
    assert_settled(cluster)


@pytest.mark.long
@pytest.mark.parametrize(("variables", "restart"), [(DRAINING, "m1 kubelet"), (API_SERVER, "m1 kube-apiserver")])
def test_a_fatal_setting_of_a_killed_run_is_rolled_back_by_the_next(
    build: Build, variables: dict[str, Any], restart: str
) -> None:
    cluster = build()
    cluster.role_variables["all"] = variables
    cluster.files_on_hosts.fatal.add(VALUE)
    kill_after(cluster, restart)
    apply(succeeds=False)
    assert_settled(cluster)


@pytest.mark.long
@pytest.mark.parametrize("stride", [23, pytest.param(1, marks=pytest.mark.long)])
@pytest.mark.parametrize("reverts", [False, True])
def test_a_run_that_is_killed_at_any_event_is_finished(
    build: Build, monkeypatch: pytest.MonkeyPatch, stride: int, *, reverts: bool
) -> None:
    remaining = 0

    def count_down(*_: object) -> None:
        nonlocal remaining
        remaining -= 1
        if remaining == 0:
            raise PowerCutError

    monkeypatch.setattr(ProgressPrinter, "on_event", count_down)
    for number in count(1, stride):
        cluster = build(masters=2)
        cluster.role_variables = {"m1": {**ETCD, **API_SERVER}, "m2": API_SERVER, "lb1": BALANCER, "w1": DRAINING}
        cluster.files_on_hosts.acted.append(count_down)
        cluster.heard.append(count_down)
        remaining = number
        with suppress(PowerCutError):
            apply()
        if remaining > 0:
            break
        print(number)  # noqa: T201 - shown if the test fails
        cluster.clock.sleep(1)
        if reverts:
            cluster.role_variables.clear()
            apply()
        elif unfinished():
            ended = run_json("runs", "resume", "--yes")
            assert ended["exit_code"] == 0, ended["error"]
        assert_settled(cluster, *cluster.role_variables)
    assert number > 50


def test_the_last_ready_api_server_is_not_restarted(build: Build) -> None:
    cluster = build(masters=2, etcd=3)
    cluster.sick.add(("m2", "kube-apiserver.service"))
    cluster.role_variables["all"] = {**ETCD, **API_SERVER}
    assert failure() == naming("m1", "cannot restart", "m2 is not ready")
    assert cluster.files_on_hosts.log == ["m2 kube-apiserver", "e1 etcd", "e2 etcd", "e3 etcd"]


def test_a_taint_that_evicts_pods_drains_first_or_is_refused(build: Build) -> None:
    cluster = build(masters=1)
    change_settings(cluster, pools={"web": {"taints": ["only=batch:NoExecute"]}})
    apply(succeeds=False)
    assert not cluster.kube.of("Node")["w1"]["spec"].get("taints")
    cluster.kube.of("Node")["m1"]["spec"]["taints"] = []
    change_settings(cluster, master_is_worker=True)
    apply()
    assert {pod["spec"].get("nodeName") for pod in cluster.kube.of("Pod").values()} == {"m1"}
    assert cluster.kube.of("Node")["w1"]["spec"]["taints"] == [{"key": "only", "value": "batch", "effect": "NoExecute"}]
    assert_settled(cluster)


def test_a_worker_in_an_unfinished_reboot_is_skipped(build: Build) -> None:
    cluster = build(masters=1)
    cluster.reboots.sick.add("w1")
    run_json("reboot", "w1", "--yes")
    cluster.role_variables["w1"] = cluster.role_variables["m1"] = KUBELET
    assert failure() == naming("w1", "scaler runs resume")
    assert cluster.files_on_hosts.log == ["m1 kubelet"]


@pytest.mark.long
def test_settings_last_through_a_join_and_an_upgrade() -> None:
    with living("three masters") as life:
        life.cluster.role_variables["all"] = {**KUBELET, **API_SERVER, **ETCD, **BALANCER}
        for command in ("apply", "add-node w4", "upgrade --to 1.27.4", "apply --check"):
            result = life.run(command)
            assert result.code == 0, result
        assert life.cluster.files_on_hosts.hosts_with("eventBurst: 4321") == {*MASTERS, *WORKERS, "w4"}


@pytest.mark.long
def test_a_setting_that_broke_nodes_later_is_reverted_without_a_drain(build: Build) -> None:
    cluster = build(masters=1)
    files = cluster.files_on_hosts
    cluster.role_variables = dict.fromkeys(WORKERS, DRAINING)
    apply()
    cordoned = set()

    def follow_settings() -> None:
        cordoned.update(cluster.reboots.cordoned())
        cluster.reboots.set_ready("w3", str("w3" not in files.hosts_running(VALUE)))

    follow_settings()
    files.acted.append(follow_settings)
    files.log.clear()
    cluster.role_variables.clear()
    assert printed_plan() == naming("w3", "without a drain")
    apply()
    assert (files.log, cordoned) == (["w3 kubelet", "w2 kubelet", "w1 kubelet"], {"w1", "w2"})
    assert_settled(cluster)
    assert not apply()["data"]["changed"]


@pytest.mark.parametrize(("variables", "service"), [(API_SERVER, "kube-apiserver"), (ETCD, "etcd")])
def test_a_setting_that_broke_a_master_later_is_reverted(build: Build, variables: dict[str, Any], service: str) -> None:
    cluster = build()
    cluster.role_variables["m3"] = variables
    apply()
    cluster.sick.add(("m3", f"{service}.service"))
    cluster.role_variables.clear()
    apply()
    assert_settled(cluster)


def test_a_node_that_is_not_ready_keeps_no_fatal_setting_and_is_no_trial(build: Build) -> None:
    cluster = build(masters=1)
    cluster.role_variables = dict.fromkeys(WORKERS, KUBELET)
    cluster.reboots.set_ready("w1", "False")
    cluster.files_on_hosts.fatal.add(VALUE)
    apply("--max-unavailable", "3", succeeds=False)
    assert cluster.files_on_hosts.log == ["w1 kubelet", "w1 kubelet", "w2 kubelet", "w2 kubelet"]
    assert "w1" not in annotated(cluster)
    assert_settled(cluster)


def test_a_node_that_stays_not_ready_stops_no_other_after_a_kill(build: Build) -> None:
    cluster = build(masters=1)
    cluster.role_variables = dict.fromkeys(WORKERS, KUBELET)
    cluster.reboots.set_ready("w1", "False")
    kill_after(cluster, "w1 kubelet")
    assert failure() == naming("w1", "not Ready")
    assert_settled(cluster, *WORKERS)


def test_nodes_that_were_not_written_are_not_restored(build: Build) -> None:
    cluster = build(masters=1)
    files = cluster.files_on_hosts
    cluster.role_variables = dict.fromkeys(WORKERS, KUBELET)
    files.acted.append(lambda: files.edit("w3", CONFIG, "# by hand"))
    ended = apply("--max-unavailable", "2", succeeds=False)
    assert "previous files back, and" not in str(ended)
    assert files.log == ["w1 kubelet"]
    assert_settled(cluster, "w1")


@pytest.mark.long
def test_the_advised_upgrade_runs_with_the_new_version_in_the_inventory() -> None:
    with living("three masters") as life:
        variables = life.cluster.variables
        variables.write_text(variables.read_text().replace(life.cluster.settings.kubernetes_version, "1.27.4"))
        assert "scaler upgrade --to 1.27.4" in str(life.run("apply"))
        for command in ("upgrade --to 1.27.4", "apply --check"):
            result = life.run(command)
            assert result.code == 0, result


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("/etc/kube-lb/haproxy.cfg", "w1: restart kubelet; reload kube-lb"),
        ("/etc/systemd/system/kube-lb.service", "w1: restart kube-lb, kubelet"),
    ],
)
def test_the_plan_has_a_reload_where_the_host_reloads(path: str, text: str) -> None:
    change = HostChange(
        files=(FileChange(path=path, group="node", action="change"),),
        restarts={"node": ("kube-lb.service", "kubelet.service")},
    )
    plan = Plan(
        change="apply", cluster="prod", hosts=(), steps=(), settings_change=SettingsChange(hosts={"w1": change})
    )
    edits = plan_view.planned_edits(plan, (), examples.cluster())
    assert [f"{', '.join(names)}: {what}" for names, what in edits] == [text]
