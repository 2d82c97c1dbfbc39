"""scaler upgrade, on fake machines whose components have versions."""

from __future__ import annotations

import os
import shutil
from itertools import count
from typing import TYPE_CHECKING, Any

import pytest
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.cli.output.progress import ProgressPrinter
from scaler.clients.local.process import run
from scaler.errors import ScalerError
from scaler.model.upgrade import API_SERVER, CONTROLLERS, NODE
from tests.fakes.controllers import PowerCutError
from tests.fakes.managed import Managed
from tests.fakes.upgrades import VERSIONS, UpgradingCluster
from tests.messages import naming
from tests.unit.cli.applying import move
from tests.unit.cli.commands import opened, run_json, unfinished
from tests.unit.cli.reboots import MASTERS, WORKERS
from tests.unit.cli.upgrades import NEXT, OLD, PATCH, WITH_ETCD, failures, printed, refusal, upgrade

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    Build = Callable[..., UpgradingCluster]

KUBERNETES = (*API_SERVER, *CONTROLLERS, "kubelet", "kube-proxy")
KUBELET_UNIT, KUBELET_CONFIG = "/etc/systemd/system/kubelet.service", "/var/lib/kubelet/config.yaml"


@pytest.fixture
def build(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Build:
    numbers = count()

    def cluster_of(**shape: Any) -> UpgradingCluster:
        (directory := tmp_path / str(next(numbers))).mkdir()
        opened(cluster := UpgradingCluster(directory, **shape), monkeypatch, directory)
        return cluster

    return cluster_of


@pytest.fixture
def cluster(build: Build) -> UpgradingCluster:
    return build()


def restarted(cluster: UpgradingCluster, component: str) -> list[str]:
    return [host for host, name, _ in map(str.split, cluster.log) if name == component]


def assert_unharmed(cluster: UpgradingCluster) -> None:
    assert (cluster.harm, cluster.outages, cluster.etcd.quorate_ever_since) == ([], [], True)
    masters = {cluster.host(name).address for name in cluster.groups()["masters"]}
    assert (cluster.reboots.cordoned(), [each.sends_to for each in cluster.balancers.values()]) == (
        set(),
        [masters] * 2,
    )


def assert_upgraded(cluster: UpgradingCluster, **versions: str) -> None:
    wanted = VERSIONS | versions
    assert cluster.inventory_versions() == wanted
    for project, version in wanted.items():
        found = cluster.running(*KUBERNETES) if project == "kubernetes" else cluster.running(project)
        assert set().union(*found.values()) == {version}, found
    assert [name for name, own in cluster.software.items() if own.previous or own.cache] == []
    assert unfinished() == []
    assert_unharmed(cluster)


@pytest.mark.long
@pytest.mark.parametrize("etcd", [0, 3], ids=["etcd on the masters", "etcd on its own hosts"])
def test_etcd_api_servers_controllers_masters_and_workers_are_upgraded_in_this_order(build: Build, etcd: int) -> None:
    cluster = build(etcd=etcd)
    staged: list[bool] = []
    cluster.acted.append(
        lambda: staged.extend(bool(s.cache) for s in cluster.software.values() if len(cluster.log) == 1)
    )
    data = upgrade(*WITH_ETCD)["data"]
    members = cluster.groups()["etcd"]
    assert cluster.log == [
        *(f"{name} etcd 3.6.12" for name in members),
        *(f"{name} kube-apiserver {NEXT}" for name in MASTERS),
        *(f"{name} {component} {NEXT}" for name in MASTERS for component in CONTROLLERS),
        *(f"{name} {component} {NEXT}" for name in MASTERS + WORKERS for component in ("kubelet", "kube-proxy")),
    ]
    assert (set(staged), len(cluster.etcd.snapshots), set(data["upgraded"])) == ({True}, 1, set(cluster.software))
    assert data["measures"]["snapshot"] == str(cluster.etcd.snapshots[0])
    assert cluster.variables.read_text().count("# pinned") == len(VERSIONS)
    assert_upgraded(cluster, kubernetes=NEXT, etcd="3.6.12")
    again = upgrade(*WITH_ETCD)["data"]
    assert (again["changed"], set(again["present"])) == (False, set(cluster.software))


@pytest.mark.long
def test_the_plan_names_the_versions_the_order_the_files_and_the_point_of_no_return(cluster: UpgradingCluster) -> None:
    before = cluster.state()
    text = printed("--to", "1.27", "--max-unavailable", "2")
    assert text == naming(f"Kubernetes {OLD} → {NEXT}", "m1, m2, m3, 1 at a time: upgrade the API server", "CNI")
    assert text == naming(KUBELET_UNIT, "delete --container-runtime=remote")
    assert text == naming(KUBELET_CONFIG, "add containerRuntimeEndpoint")
    assert text == naming("eventRecordQPS", "1.27")
    assert text == naming("API server of 1.27 serves on m1", "restore")
    assert printed(*WITH_ETCD) == naming("etcd 3.5.26 → 3.6.12", "etcd 3.6 has started on m3")
    assert "restore" not in printed("--to", PATCH)
    assert (cluster.state(), cluster.inventory_versions()) == (before, VERSIONS)


@pytest.mark.long
@pytest.mark.parametrize(
    ("argv", "drained"),
    [
        (("--to", PATCH), False),
        (("--to", NEXT), True),
        (("--to", OLD, "--with", "containerd=2.1"), True),
        (("--to", PATCH, "--with", "runc=1.3"), True),
    ],
)
def test_nodes_are_drained_only_for_a_new_minor_or_runtime(
    cluster: UpgradingCluster, argv: tuple[str, ...], *, drained: bool
) -> None:
    steps = upgrade(*argv)["data"]["plan"]["steps"]
    hosts = {
        step: [n for s in steps if s["step"] == step for n in s["hosts"]] for step in ("nodes_drained", "join_verified")
    }
    assert hosts == {"nodes_drained": (MASTERS + WORKERS) * drained, "join_verified": MASTERS + WORKERS}
    assert_upgraded(cluster, **cluster.inventory_versions())
    assert cluster.inventory_versions() != VERSIONS


def test_no_service_restarts_if_a_host_does_not_get_its_binaries(cluster: UpgradingCluster) -> None:
    cluster.fakes.playbooks.fails["settings.yml", "m2"] = "No space left on device"
    assert failures(upgrade("--to", NEXT, code=9)) == {"m2": "No space left on device"}
    assert (cluster.log, [name for name, own in cluster.software.items() if own.cache]) == ([], ["m1"])


@pytest.mark.long
def test_one_worker_goes_first_and_the_others_in_batches(cluster: UpgradingCluster) -> None:
    steps = upgrade("--to", PATCH, "--max-unavailable", "2")["data"]["plan"]["steps"]
    assert [s["hosts"] for s in steps if s["step"] == "node_upgraded"] == [["m1"], ["m2"], ["m3"], ["w1"], ["w2", "w3"]]
    assert_upgraded(cluster, kubernetes=PATCH)


@pytest.mark.long
def test_workers_follow_the_control_plane_in_a_later_run(cluster: UpgradingCluster) -> None:
    cluster.power_off("w2")
    upgrade("--to", NEXT, "--control-plane-only")
    assert (restarted(cluster, "kubelet"), cluster.inventory_versions()["kubernetes"]) == (MASTERS, NEXT)
    assert unfinished() == []
    assert refusal(cluster, "--to", NEXT, "--pool", "web")["hint"] == naming("--skip-unhealthy")
    skipping = upgrade("--to", NEXT, "--pool", "web", "--skip-unhealthy")["data"]
    assert (skipping["upgraded"], skipping["plan"]["warnings"][-1]) == (["w1", "w3"], naming("w2", "SSH"))
    cluster.power_on("w2")
    assert upgrade("--to", NEXT)["data"]["upgraded"] == ["w2"]
    assert len(cluster.etcd.snapshots) == 1
    assert_upgraded(cluster, kubernetes=NEXT)


@pytest.mark.long
def test_a_master_that_is_down_blocks_workers_only_until_the_control_plane_is_upgraded(
    cluster: UpgradingCluster,
) -> None:
    cluster.power_off("m2")
    assert refusal(cluster, "--to", NEXT, "--skip-unhealthy")["message"] == naming("m2", "SSH")
    cluster.power_on("m2")
    upgrade("--to", NEXT, "--control-plane-only")
    cluster.power_off("m2")
    skipping = upgrade("--to", NEXT, "--skip-unhealthy")["data"]
    assert skipping["upgraded"] == WORKERS
    assert naming("m2", "its versions are unknown") in skipping["plan"]["warnings"]


def test_an_api_server_that_is_not_ready_blocks_the_restart_of_another(cluster: UpgradingCluster) -> None:
    cluster.sick.add(("m3", "kube-apiserver.service"))
    assert refusal(cluster, "--to", NEXT, code=5)["message"] == naming("m1", "m3")


@pytest.mark.long
def test_the_only_master_is_upgraded_after_a_warning(build: Build) -> None:
    cluster = build(masters=1)
    warnings = upgrade(*WITH_ETCD)["data"]["plan"]["warnings"]
    assert warnings[:2] == [naming("etcd", "API is down"), naming("m1", "API is down")]
    assert cluster.running(*KUBERNETES)["m1"] == {NEXT}


@pytest.mark.long
@pytest.mark.parametrize("component", ["kubelet", "kube-proxy"])
def test_a_node_that_does_not_start_works_on_its_old_version_and_stops_the_rest(
    cluster: UpgradingCluster, component: str
) -> None:
    cluster.crashes.add(f"w1 {component} {NEXT}")
    texts = dict(cluster.software["w1"].texts)
    data = upgrade("--to", NEXT, code=2)["data"]
    assert (data["upgraded"], data["failed"], data["left"]) == (MASTERS, {"w1": naming(component)}, {})
    assert [cluster.running("kubelet", "kube-proxy")[name] for name in WORKERS] == [{OLD}] * 3
    assert (cluster.software["w1"].texts, set(restarted(cluster, "kubelet"))) == (texts, {*MASTERS, "w1"})
    assert_unharmed(cluster)
    cluster.crashes.clear()
    assert run_json("runs", "resume", "--yes")["exit_code"] == 0
    assert_upgraded(cluster, kubernetes=NEXT)


@pytest.mark.long
def test_a_node_that_fails_its_smoke_test_is_rolled_back(cluster: UpgradingCluster) -> None:
    log = cluster.kube.pod_log
    cluster.kube.pod_log = lambda node: "" if node == "w1" else log(node)
    assert list(upgrade("--to", NEXT, code=2)["data"]["failed"]) == ["w1"]
    assert cluster.running(*NODE)["w1"] == cluster.running(*NODE)["w2"]
    assert_unharmed(cluster)


@pytest.mark.long
def test_a_node_that_does_not_work_with_its_old_files_either_stays_cordoned(cluster: UpgradingCluster) -> None:
    cluster.crashes |= {f"w1 kubelet {NEXT}", f"w1 kubelet {OLD}"}
    assert upgrade("--to", NEXT, code=2)["data"]["left"] == {"w1": naming("kubelet", "cordoned")}
    assert cluster.reboots.cordoned() == {"w1"}
    cluster.reboots.set_ready("w1", "Unknown")
    cluster.crashes.clear()
    cluster.acted.append(lambda: cluster.reboots.set_ready("w1", "True"))
    upgrade("--to", NEXT)
    assert_upgraded(cluster, kubernetes=NEXT)


@pytest.mark.long
def test_workers_that_an_unfinished_upgrade_has_not_reached_are_not_blocked(cluster: UpgradingCluster) -> None:
    cluster.crashes.add(f"w1 kubelet {NEXT}")
    name = upgrade("--to", NEXT, code=2)["data"]["run"]
    assert run_json("reboot", "w2", "--yes")["exit_code"] == 0
    assert (upgrade("--to", NEXT, "--control-plane-only")["data"]["changed"], len(unfinished())) == (False, 1)
    assert run_json("upgrade", "--to", NEXT, "--plan")["data"]["plan"]["resumes"] == name


@pytest.mark.long
@pytest.mark.parametrize(
    ("crash", "written"),
    [
        ("m1 etcd 3.6.12", {}),
        ("m3 etcd 3.6.12", {}),
        (f"m1 kube-apiserver {NEXT}", {"etcd": "3.6.12"}),
        (f"m2 kube-apiserver {NEXT}", {"etcd": "3.6.12"}),
        (f"m2 kube-scheduler {NEXT}", {"etcd": "3.6.12"}),
    ],
)
def test_a_component_of_a_master_that_does_not_start_is_rolled_back_and_stops_the_rest(
    cluster: UpgradingCluster, crash: str, written: dict[str, str]
) -> None:
    cluster.crashes.add(crash)
    host, component, _ = crash.split()
    old = cluster.software[host].installed[component]
    assert failures(upgrade(*WITH_ETCD, code=9)) == {host: naming(component, "previous")}
    assert (cluster.log[-1], cluster.inventory_versions()) == (f"{host} {component} {old}", VERSIONS | written)
    assert_unharmed(cluster)
    cluster.crashes.clear()
    # A member with the new version is reason enough.
    upgrade(*(WITH_ETCD if crash.startswith("m1 etcd") else ("--to", NEXT)))
    assert_upgraded(cluster, kubernetes=NEXT, etcd="3.6.12")


def test_a_component_that_exits_soon_after_its_start_is_rolled_back(build: Build) -> None:
    cluster = build(masters=1)
    crashing = cluster.fakes.ssh.machines["m1"].crashing

    def crash_with_new_version() -> None:
        crashing.clear()
        if cluster.software["m1"].running["kube-proxy"] == PATCH:
            crashing["kube-proxy.service"] = "panic"

    cluster.acted.append(crash_with_new_version)
    ended = upgrade("--to", PATCH, "--control-plane-only", code=9)
    assert failures(ended) == {"m1": naming("kube-proxy.service does not stay up")}
    assert cluster.running("kubelet", "kube-proxy")["m1"] == {OLD}


def test_an_upgrade_needs_no_input_of_files_that_it_does_not_write(build: Build) -> None:
    cluster = build(masters=1)
    cluster.role_variables["all"] = {"worker_files": {"/etc/motd": {"src": "/nonexistent/motd"}}}
    upgrade("--to", NEXT, "--control-plane-only")
    assert cluster.running("kubelet")["m1"] == {NEXT}


def test_the_last_member_keeps_a_new_minor_with_which_it_has_started(cluster: UpgradingCluster) -> None:
    def stop_after_its_start() -> None:
        if "m3 etcd 3.6.12" in cluster.log:
            cluster.etcd.stop(cluster.host("m3").address)

    cluster.acted.append(stop_after_its_start)
    assert failures(upgrade(*WITH_ETCD, code=9)) == {"m3": naming("unhealthy", "keeps its new files")}
    assert cluster.software["m3"].installed["etcd"] == "3.6.12"


@pytest.mark.long
def test_each_component_of_a_cluster_that_was_partly_upgraded_by_hand_is_read(cluster: UpgradingCluster) -> None:
    for name in MASTERS:
        cluster.set_version(name, "kube-apiserver", PATCH)
    cluster.set_version("w1", "kubelet", PATCH)
    cluster.software["m2"].running["kube-apiserver"] = OLD
    cluster.software["w2"].edited.add("/usr/local/bin/kubelet")
    warnings = upgrade("--to", PATCH)["data"]["plan"]["warnings"]
    assert (restarted(cluster, "kube-apiserver"), restarted(cluster, "kubelet")) == (["m2"], [*MASTERS, "w2", "w3"])
    assert warnings == [naming("w2", "/usr/local/bin/kubelet", "copy")]
    assert_upgraded(cluster, kubernetes=PATCH)


@pytest.mark.long
def test_files_are_written_only_if_the_new_version_needs_it(cluster: UpgradingCluster) -> None:
    cluster.change_settings(cluster_domain="other.local")
    before = dict(cluster.software["w1"].texts)
    upgrade("--to", PATCH)
    assert cluster.software["w1"].texts == before
    cluster.change_settings(cluster_domain="cluster.local")
    upgrade("--to", NEXT)
    after = cluster.software["w1"].texts
    assert {path for path in before if before[path] != after[path]} == {KUBELET_UNIT, KUBELET_CONFIG}
    assert "--container-runtime" not in after[KUBELET_UNIT]


@pytest.mark.long
def test_a_flag_that_the_inventory_no_longer_has_is_removed_if_the_new_version_refuses_it(
    cluster: UpgradingCluster,
) -> None:
    unit, flag = "/etc/systemd/system/kube-controller-manager.service", "--pod-eviction-timeout=1m"
    for name in MASTERS:
        cluster.software[name].texts[unit] = cluster.software[name].texts[unit].replace("--v=2", f"{flag} --v=2")
    upgrade("--to", NEXT)
    assert flag not in cluster.software["m2"].texts[unit]


@pytest.mark.long
def test_a_file_that_was_changed_by_hand_is_kept_and_must_pass_lint(cluster: UpgradingCluster) -> None:
    own = cluster.software["w2"]
    own.edited.add(KUBELET_CONFIG)
    own.texts[KUBELET_CONFIG] += "# mine\n"
    assert refusal(cluster, "--to", NEXT)["message"] == naming("w2", KUBELET_UNIT, "--container-runtime", "1.27")
    own.edited.add(KUBELET_UNIT)
    own.texts[KUBELET_UNIT] = own.texts[KUBELET_UNIT].replace("  --container-runtime=remote \\\n", "")
    texts = dict(own.texts)
    assert naming("w2", "changed by hand", "overwrite_files") in upgrade("--to", NEXT)["data"]["plan"]["warnings"]
    assert own.texts == texts
    assert_upgraded(cluster, kubernetes=NEXT)


@pytest.mark.long
def test_apis_that_clients_request_and_the_new_version_removes_are_refused(cluster: UpgradingCluster) -> None:
    sample = (
        'apiserver_requested_deprecated_apis{{group="{}",removed_release="{}",resource="{}",version="v1beta1"}} 1\n'
    )
    cluster.kube.metrics_of["10.0.0.2:6443"] = (
        sample.format("storage.k8s.io", "1.27", "csistoragecapacities")
        + sample.format("flowcontrol.apiserver.k8s.io", "1.29", "flowschemas")
        + sample.format("", "", "componentstatuses")
    )
    error = refusal(cluster, "--to", NEXT)
    assert error["message"] == "clients request csistoragecapacities of storage.k8s.io/v1beta1, which 1.27 removes"
    assert upgrade("--to", NEXT, "--allow-removed-apis")["data"]["plan"]["warnings"][0] == error["message"]


def test_a_new_minor_is_refused_if_the_requests_for_removed_apis_cannot_be_read(
    cluster: UpgradingCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    def forbid(_: object) -> str:
        raise ScalerError("/metrics is forbidden")

    monkeypatch.setattr("scaler.clients.kube.Kube.metrics", forbid)
    assert refusal(cluster, "--to", NEXT)["hint"] == naming("--allow-removed-apis")
    assert run_json("upgrade", "--to", PATCH, "--plan")["exit_code"] == 0


def test_a_node_on_standby_is_named_and_counts_for_the_skew(cluster: UpgradingCluster) -> None:
    move(cluster, w2="standby")
    assert printed("--to", NEXT) == naming("w2", "scaler apply --prune")
    cluster.kube.of("Node")["w2"]["status"]["nodeInfo"]["kubeletVersion"] = "v1.24.1"
    assert refusal(cluster, "--to", NEXT)["hint"] == naming("w2", "scaler apply --prune")


def test_a_node_outside_the_inventory_that_would_be_too_old_is_refused(cluster: UpgradingCluster) -> None:
    cluster.kube.add_node("other", address="10.0.0.77")
    cluster.kube.of("Node")["other"]["status"]["nodeInfo"]["kubeletVersion"] = "v1.24.1"
    error = refusal(cluster, "--to", NEXT)
    assert (error["message"], error["hint"]) == (naming("other", "1.24.1"), naming(f"scaler upgrade --to {OLD}"))


@pytest.mark.parametrize("name", ["m2", "w2"])
def test_a_host_without_room_is_refused(cluster: UpgradingCluster, name: str) -> None:
    cluster.software[name].free = 100 << 20
    assert refusal(cluster, "--to", NEXT)["message"] == naming(name, "100 MiB")


def test_a_worker_that_scaler_did_not_install_is_refused(cluster: UpgradingCluster) -> None:
    cluster.software["w3"].foreign.add("kubelet")
    assert refusal(cluster, "--to", NEXT)["message"] == naming("w3", "did not install")


@pytest.mark.parametrize(
    ("argv", "code", "words"),
    [
        (("--to", "1.28"), 4, ("1.28.2", "scaler upgrade --to 1.27")),
        (("--to", "1.26.1"), 4, ("downgrade", OLD)),
        (("--to", "1.25"), 4, ("downgrade",)),
        (("--to", NEXT, "--with", "etcd=3.7"), 4, (f"scaler upgrade --to {OLD} --with etcd=3.6",)),
        (("--to", NEXT, "--with", "containerd=1.6"), 4, ("downgrade", "1.7.20")),
        (("--to", "1.27.5"), 4, ("SCALER_OFFLINE", "sha256sum", "kubernetes/v1.27.5/linux-amd64/kubelet")),
        (("--to", "latest"), 3, ("latest", "1.37")),
        (("--to", NEXT, "--with", "etcd=3.9"), 3, ("3.9", "3.7")),
        (("--to", "1.99"), 3, ("1.20 to 1.37",)),
        (("--to", NEXT, "--with", "calico=3.31"), 3, ("calico", "containerd")),
        (("--to", NEXT, "--with", "etcd"), 3, ("COMPONENT=VERSION",)),
        (("--to", NEXT, "--pool", "db"), 3, ("db",)),
        (("--to", NEXT, "--pool", "web", "--control-plane-only"), 3, ("--pool", "--control-plane-only")),
    ],
)
def test_a_wrong_request_is_refused(
    cluster: UpgradingCluster, argv: tuple[str, ...], code: int, words: tuple[str, ...]
) -> None:
    error = refusal(cluster, *argv, code=code)
    assert f"{error['message']} {error['hint']}" == naming(*words)


def test_an_inventory_that_could_not_be_written_is_refused_before_the_first_change(cluster: UpgradingCluster) -> None:
    cluster.variables.write_text(cluster.variables.read_text().replace(f'"{OLD}"', f'&version "{OLD}"'))
    assert refusal(cluster, "--to", NEXT, code=3)["message"] == naming("all.yml:1", "kubernetes_version")


@pytest.mark.long
def test_published_digests_are_added_by_the_run_and_not_by_the_plan(
    cluster: UpgradingCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("scaler.clients.local.releases.fetch_digest", lambda *_: "ab" * 32)
    manifest = cluster.settings.binaries_manifest
    before = manifest.read_text()
    assert (printed("--to", "1.27.5"), manifest.read_text()) == (naming("6 published digests"), before)
    upgrade("--to", "1.27.5")
    assert manifest.read_text().removeprefix(before).count("ab  kubernetes/v1.27.5/") == 6
    assert_upgraded(cluster, kubernetes="1.27.5")


@pytest.mark.long
def test_the_versions_and_the_digests_are_committed(cluster: UpgradingCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    monkeypatch.setattr("scaler.clients.local.releases.fetch_digest", lambda *_: "ab" * 32)
    git = ["git", "-C", str(cluster.directory), "-c", "user.name=test", "-c", "user.email=test@localhost"]
    for argv in (["init"], ["add", "hosts.yml", "group_vars", "binaries.txt"], ["commit", "-m", "Begin"]):
        run([*git, *argv])
    upgrade("--to", "1.26.10", "--commit")
    subject, *files = filter(None, run([*git, "show", "--name-only", "--format=%s"]).out.splitlines())
    assert (subject, files) == (naming("1.26.10"), ["binaries.txt", "group_vars/all.yml"])


@pytest.mark.long
def test_the_digest_of_a_plan_depends_on_the_versions(cluster: UpgradingCluster) -> None:
    digest = run_json("upgrade", "--to", NEXT, "--plan")["data"]["digest"]
    assert refusal(cluster, *WITH_ETCD, "--expect", digest, code=5)["message"] == naming(digest)
    upgrade("--to", NEXT, "--expect", digest)


@pytest.mark.long
def test_another_machine_continues_from_the_shared_journal(cluster: UpgradingCluster) -> None:
    cluster.crashes.add("m1 etcd 3.6.12")
    name = upgrade(*WITH_ETCD, code=9)["data"]["run"]
    shutil.rmtree(cluster.directory / "state")
    cluster.crashes.clear()
    assert run_json("runs", "rollback", name, "--yes")["error"]["hint"] == naming("scaler runs resume")
    assert run_json("runs", "resume", "--yes")["exit_code"] == 0
    assert_upgraded(cluster, kubernetes=NEXT, etcd="3.6.12")


@pytest.mark.parametrize(("installer", "way"), [("kubeasz", "ezctl upgrade"), ("none", "that installer")])
def test_an_adopted_cluster_is_left_to_its_installer(cluster: UpgradingCluster, installer: str, way: str) -> None:
    cluster.change_settings(masters_from_reference=True, installer=installer)
    assert refusal(cluster, "--to", NEXT, code=20)["hint"] == naming(way, "scaler adopt --refresh")


def test_a_managed_cluster_is_left_to_its_cloud(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    Managed(tmp_path, monkeypatch)
    result = CliRunner().invoke(app, ["upgrade", "--to", "1.37", "--cluster", str(tmp_path)])
    assert (result.exit_code, " ".join(result.output.split())) == (20, naming("the cloud", "scaler pool replace"))


@pytest.mark.long
@pytest.mark.parametrize(
    ("again", "stride"),
    [
        (("upgrade", *WITH_ETCD), 37),
        (("runs", "resume"), 41),
        pytest.param(("upgrade", *WITH_ETCD), 1, marks=pytest.mark.long),
        pytest.param(("runs", "resume"), 1, marks=pytest.mark.long),
    ],
)
@pytest.mark.rotating("again")
def test_killed_at_each_event_the_upgrade_is_resumed_to_the_same_end(
    build: Build, monkeypatch: pytest.MonkeyPatch, again: tuple[str, ...], stride: int
) -> None:
    """A change of a host or of a load balancer is an event too."""
    left = 0

    def count_down(*_: object) -> None:
        nonlocal left
        left -= 1
        if left == 0:
            raise PowerCutError

    monkeypatch.setattr(ProgressPrinter, "on_event", count_down)
    for number in count(1, stride):
        cluster, left = build(), number
        cluster.acted.append(count_down)
        cluster.heard.append(count_down)
        try:
            upgrade(*WITH_ETCD)
        except PowerCutError:
            cluster.clock.sleep(1)
        killed, left = left <= 0, 0
        print(number)  # noqa: T201 - shown if the test fails
        if again[0] == "upgrade" or unfinished():
            ended = run_json(*again, "--yes")
            assert ended["exit_code"] == 0, ended["error"]
        assert_upgraded(cluster, kubernetes=NEXT, etcd="3.6.12")
        assert len(cluster.log) == len(set(cluster.log))
        if not killed:
            break
    assert number > 150
