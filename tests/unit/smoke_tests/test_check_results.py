"""The result of each check: it passes, it fails with a reason, or it does not apply."""

from __future__ import annotations

import subprocess
from typing import TYPE_CHECKING, Any

import pytest

from scaler.smoke_tests import checks
from scaler.smoke_tests.checks import Absent, ApiCheck, ClusterFeatures, ShellCheck
from scaler.smoke_tests.checks.cgroup import why_misplaced
from scaler.smoke_tests.manifests import LOG_LINE, PodPlace
from scaler.smoke_tests.objects import optional_services
from scaler.smoke_tests.parts import PARTS, SIGTERM_EXIT_CODE
from tests.fakes.scene import TARGET, FakeCheckContext
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from tests.fakes.kube import Request

UID = "7a0c3c10-24bb-4ad8-9d42-6f4bdb5cf1e2"
ID = "0f1e2d3c"


def inspect(name: str, context: FakeCheckContext) -> str | Absent:
    (check,) = checks.choose_checks([name])
    assert isinstance(check, ApiCheck)
    return check.inspect(context)


def slices(name: str, *addresses: str, ready: bool = True) -> dict[str, Any]:
    points = [{"addresses": [address], "conditions": {"ready": ready}} for address in addresses]
    labels = {"kubernetes.io/service-name": name}
    return {"kind": "EndpointSlice", "metadata": {"name": f"{name}-x", "labels": labels}, "endpoints": points}


def test_a_log_is_read_through_the_api() -> None:
    context = FakeCheckContext()
    context.kube.add_pod("main-0", "n1")
    context.kube.pod_log = lambda _: f"{LOG_LINE}\n"
    assert inspect("logs-answer", context) == ""
    context.kube.pod_log = lambda _: ""
    assert inspect("logs-answer", context) == naming("log", "empty")


def test_port_forward_expects_the_pods_own_name(monkeypatch: pytest.MonkeyPatch) -> None:
    context = FakeCheckContext()
    context.kube.add_pod("main-0", "n1")
    assert inspect("port-forward", context) == ""
    monkeypatch.setattr(context.kube, "fetch_forwarded", lambda *_: b"main-7\n")
    assert inspect("port-forward", context) == naming("main-7", "main-0")


def test_pod_life_fails_if_the_address_is_outside_the_nodes_network() -> None:
    context = FakeCheckContext(facts=ClusterFeatures(pod_networks={"n1": ("10.8.0.0/16", "10.244.1.0/24")}))
    assert inspect("pod-life", context) == ""
    context = FakeCheckContext(facts=ClusterFeatures(pod_networks={"n1": ("10.244.7.0/24",)}))
    assert inspect("pod-life", context) == naming("10.244.1.2", "10.244.7.0/24")


def test_pod_life_fails_if_the_pod_is_not_deleted() -> None:
    context = FakeCheckContext()
    context.ends = False
    assert inspect("pod-life", context) == naming("deleted", "75 s")


@pytest.mark.parametrize(
    ("path", "reason"),
    [
        (f"/kubepods/burstable/pod{UID}/{ID}", ""),
        (f"/../../../kubepods/pod{UID}/{ID}", ""),
        (f"/kubepods.slice/kubepods-burstable-pod{UID.replace('-', '_')}.slice/cri-containerd-{ID}.scope", ""),
        (f"/kubepods-burstable-pod{UID.replace('-', '_')}.slice:cri-containerd:{ID}", "the kubelet uses the cgroup"),
        (f"/system.slice/cri-containerd-{ID}.scope", "the runtime uses the cgroup driver systemd"),
        (f"/system.slice/containerd.service/{ID}", "the container is not inside of its pod's control group"),
    ],
)
def test_different_cgroup_drivers_are_detected_by_the_containers_cgroup(path: str, reason: str) -> None:
    assert why_misplaced(path, UID).startswith(reason)
    assert bool(why_misplaced(path, UID)) == bool(reason)


@pytest.mark.parametrize(
    ("printed", "holds"),
    [
        (f"11:memory:/kubepods/burstable/pod{UID}/{ID}\n", True),
        (f"0::/../cri-containerd-{ID}.scope\n", False),
        (f"5:memory:/kubepods-podx.slice:cri-containerd:{ID}\n", False),
        ("", False),
    ],
)
def test_the_cgroup_of_a_container_is_read_from_the_host(printed: str, holds: bool) -> None:  # noqa: FBT001
    context = FakeCheckContext()
    context.add("main", uid=UID, containers={"main": {"containerID": f"containerd://{ID}"}})
    context.add("host")
    context.answers = lambda part, _container, script: printed if part == "host" and ID in script else ""
    assert (inspect("cgroup-driver", context) == "") == holds


def oom(**eater: Any) -> FakeCheckContext:
    context = FakeCheckContext()
    context.add("limits", containers={"eater": eater, "burner": {"state": {"running": {}}}})
    return context


def test_oom_kill_passes_only_if_the_kernel_killed_the_container() -> None:
    assert inspect("oom-kill", oom(state={"terminated": {"reason": "OOMKilled", "exitCode": 137}})) == ""
    assert inspect("oom-kill", oom(state={"terminated": {"reason": "Error", "exitCode": 137}})) == ""
    ended = oom(state={"terminated": {"reason": "Completed", "exitCode": 0}})
    assert inspect("oom-kill", ended) == naming("Completed 0")
    assert inspect("oom-kill", oom(state={"running": {}})) == naming("killed", "in time")


def test_oom_kill_fails_if_the_other_container_is_killed_too() -> None:
    context = oom(state={"terminated": {"reason": "OOMKilled", "exitCode": 137}})
    context.pods["limits-0"]["status"]["containerStatuses"][1]["state"] = {"terminated": {}}
    assert inspect("oom-kill", context) == naming("another container")


def test_cpu_throttled_fails_if_the_container_is_never_throttled() -> None:
    context = oom(state={"running": {}})
    context.answers = lambda *_: "nr_periods 90\nnr_throttled 88\nthrottled_time 5\n"
    assert inspect("cpu-throttled", context) == ""
    context.answers = lambda *_: "nr_periods 0\nnr_throttled 0\n"
    assert "never throttled" in str(inspect("cpu-throttled", context))


def spaces(**changes: str) -> Callable[[str, str, str], str]:
    own = {"pid": "pid:[1]", "net": "net:[2]", "mnt": "mnt:[3]", "uts": "uts:[4]", "ipc": "ipc:[5]"}
    hosts = {"pid": "pid:[91]", "net": "net:[92]", "mnt": "mnt:[93]", "uts": "uts:[94]", "ipc": "ipc:[95]"}
    values = {**own, "name": "main-0", "first": "sh -c", **changes}

    def answer(part: str, _container: str, _script: str) -> str:
        return "".join(f"{key} {value}\n" for key, value in (values if part == "main" else hosts).items())

    return answer


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({}, ""),
        ({"net": "net:[92]"}, "the pod shares net with the host or with another pod"),
        ({"name": "n1"}, "the pod's host name is n1, not main-0"),
        ({"first": "/sbin"}, "process 1 of the pod is not its own: /sbin"),
    ],
)
def test_a_pod_has_namespaces_of_its_own(changes: dict[str, str], reason: str) -> None:
    context = FakeCheckContext()
    context.add("host")
    context.answers = spaces(**changes)
    assert inspect("pod-namespaces", context) == reason


def test_user_namespace_needs_1_33_and_support_in_the_runtime() -> None:
    assert inspect("user-namespace", FakeCheckContext()) == Absent(naming("1.20.2", "1.33"))
    context = FakeCheckContext(facts=ClusterFeatures(version="1.34.1"))
    assert inspect("user-namespace", context) == Absent(naming("runtime"))


def test_root_in_a_user_namespace_is_not_root_on_the_host() -> None:
    context = FakeCheckContext(facts=ClusterFeatures(version="1.34.1", user_namespaces=frozenset({"n1"})))
    context.add("mapped")
    context.answers = lambda *_: "         0   65536   65536\n"
    assert inspect("user-namespace", context) == ""
    context.answers = lambda *_: "         0          0 4294967295\n"
    assert inspect("user-namespace", context) == naming("user 0")


ENDED = {"restartCount": 1, "lastState": {"terminated": {"exitCode": SIGTERM_EXIT_CODE}}}
CRASHED = {"restartCount": 1, "lastState": {"terminated": {"exitCode": 1}}}


def test_a_restart_counts_only_if_the_kubelet_terminated_the_container() -> None:
    context = FakeCheckContext()
    context.add("probed", containers={f"live-{kind}": ENDED for kind in ("exec", "tcp", "http")})
    assert inspect("probe-liveness", context) == ""
    for other in (CRASHED, {"restartCount": 0}):
        context.add("probed", containers={"live-exec": ENDED, "live-tcp": other, "live-http": ENDED})
        assert inspect("probe-liveness", context) == naming("liveness", "live-tcp")
        assert "live-exec" not in str(inspect("probe-liveness", context))


def started(**changes: dict[str, Any]) -> FakeCheckContext:
    context = FakeCheckContext()
    late = {f"start-{kind}": {"started": True} for kind in ("exec", "tcp", "http")}
    context.add("probed", containers={**late, "start-never": {"started": False, **ENDED}, **changes})
    return context


def test_a_startup_probe_delays_the_liveness_probe_and_kills_if_it_fails() -> None:
    assert inspect("probe-startup", started()) == ""
    early = started(**{"start-tcp": {"started": True, "restartCount": 1}})
    assert inspect("probe-startup", early) == "killed before its startup probe had succeeded: start-tcp"
    never = started(**{"start-http": {"started": False}})
    assert inspect("probe-startup", never) == naming("in time", "start-http")
    for other in (CRASHED, {"restartCount": 0}):
        alive = started(**{"start-never": {"started": False, **other}})
        assert inspect("probe-startup", alive) == naming("not killed")


def switched(*, leaves: bool = True, comes_back: bool = True) -> FakeCheckContext:
    context = FakeCheckContext()
    context.add("ready")
    context.by_kind["EndpointSlice"] = [slices("ready-0", "10.244.1.9")]

    def answer(_part: str, _container: str, script: str) -> str:
        if script.startswith("touch") and leaves:
            context.by_kind["EndpointSlice"] = [slices("ready-0", "10.244.1.9", ready=False)]
        if script.startswith("rm") and comes_back:
            context.by_kind["EndpointSlice"] = [slices("ready-0", "10.244.1.9")]
        return ""

    context.answers = answer
    return context


def test_a_pod_leaves_its_services_endpoints_and_comes_back() -> None:
    assert inspect("probe-readiness", switched()) == ""
    assert inspect("probe-readiness", switched(leaves=False)) == naming("exec", "fails")
    assert inspect("probe-readiness", switched(comes_back=False)) == naming("exec", "succeeds")


def guarded(*, engine: str, lets_in: bool = True, keeps_out: bool) -> FakeCheckContext:
    context = FakeCheckContext(facts=ClusterFeatures(policy_engine=engine))
    for part in ("guarded", "ready"):
        context.add(part)
    open_to = {"main": lets_in, "ready": not keeps_out}
    context.answers = lambda part, _container, _script: "guarded-0\n" if open_to[part] else ""
    return context


def test_an_unenforced_policy_fails_only_if_a_policy_engine_is_installed() -> None:
    assert inspect("network-policy", guarded(engine="calico-node", keeps_out=True)) == ""
    assert inspect("network-policy", guarded(engine="", keeps_out=True)) == ""
    assert inspect("network-policy", guarded(engine="", keeps_out=False)) == Absent(naming("NetworkPolicies"))
    reason = inspect("network-policy", guarded(engine="calico-node", keeps_out=False))
    assert reason == naming("no traffic", "calico-node")


def test_a_policy_that_blocks_allowed_traffic_always_fails() -> None:
    for engine in ("", "calico-node"):
        reason = inspect("network-policy", guarded(engine=engine, lets_in=False, keeps_out=True))
        assert reason == naming("allows", "blocked")


def rolled(*, rolls: bool = True, ends: bool = True) -> FakeCheckContext:
    """Return a context whose Deployment is rolled; the old pod is terminating."""
    context = FakeCheckContext()

    def deployment(generation: int, observed: int) -> dict[str, Any]:
        counts = {"replicas": 1, "updatedReplicas": 1, "availableReplicas": 1, "observedGeneration": observed}
        return {"metadata": {"name": "rolled-0", "generation": generation}, "status": counts}

    def pod(uid: str) -> None:
        context.add(f"rolled-{uid}0", uid=uid)
        context.pods[f"rolled-{uid}0"]["metadata"]["labels"] = {"part": "rolled", "number": "0"}

    pod("old")
    context.by_kind["Deployment"] = [deployment(1, 1)]

    def on_request(request: Request) -> None:
        if request[:3] == ("patch", "Deployment", "rolled-0"):
            context.by_kind["Deployment"] = [deployment(2, 2 if rolls else 1)]
            if rolls:
                pod("new")
            if ends:
                context.pods["rolled-old0"]["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"

    context.kube.add("Deployment", "rolled-0", "default")
    context.kube.refuse = on_request
    return context


def test_a_rollout_is_complete_when_the_old_pod_is_replaced() -> None:
    assert inspect("deployment-rolls", rolled()) == ""
    assert inspect("deployment-rolls", rolled(rolls=False)) == naming("new version", "in time")
    assert inspect("deployment-rolls", rolled(ends=False)) == naming("still runs")


def ordered(*, both_at_once: bool = False, comes_back: bool = True) -> FakeCheckContext:
    context = FakeCheckContext()
    context.add("ordered-0-0", ready=False)
    if both_at_once:
        context.add("ordered-0-1")

    def second_passes(second: int) -> None:
        if second == 1:
            context.add("ordered-0-0")
            context.add("ordered-0-1")

    def on_request(request: Request) -> None:
        if request[:3] == ("delete", "Pod", "ordered-0-0") and comes_back:
            context.add("ordered-0-0", uid="another")

    context.passes, context.kube.refuse = second_passes, on_request
    context.answers = lambda part, *_: f"{part}\n"
    return context


def test_a_stateful_sets_pods_come_in_order_and_keep_their_names() -> None:
    assert inspect("statefulset-orders", ordered()) == ""
    assert inspect("statefulset-orders", ordered(both_at_once=True)) == naming("before", "Ready")
    assert inspect("statefulset-orders", ordered(comes_back=False)) == naming("replaced", "in time")


def test_a_headless_service_lists_the_nodes_own_pod() -> None:
    context = FakeCheckContext()
    context.by_kind["EndpointSlice"] = [slices("headless", "10.244.1.2", "10.244.0.2")]
    assert inspect("headless", context) == ""
    context.by_kind["EndpointSlice"] = [slices("headless", "10.244.0.2")]
    assert inspect("headless", context) == naming("10.244.1.2")


def test_volume_claim_needs_a_default_storage_class() -> None:
    assert inspect("volume-claim", FakeCheckContext()) == Absent(naming("StorageClass"))
    context = FakeCheckContext(facts=ClusterFeatures(storage_class="fast"))
    assert inspect("volume-claim", context) == naming("StorageClass fast", "claimed-0", "not Ready")
    context.add("claimed")
    context.answers = lambda *_: "here\n"
    assert inspect("volume-claim", context) == ""


def test_a_load_balancer_is_probed_once_it_has_an_address() -> None:
    absent = Absent("no Service of this cluster has the address of a load balancer")
    assert inspect("load-balancer", FakeCheckContext()) == absent
    context = FakeCheckContext(facts=ClusterFeatures(balancer="web"))
    service = context.kube.add("Service", "balanced", "default", spec={}, status={"loadBalancer": {}})
    assert inspect("load-balancer", context) == naming("LoadBalancer", "in time")
    service["status"]["loadBalancer"] = {"ingress": [{"ip": "192.0.2.1"}]}
    context.answers = lambda _part, _container, script: "" if " 192.0.2.1 8080 " in script else "wrong address"
    assert inspect("load-balancer", context) == ""


def test_parts_are_created_only_if_the_cluster_supports_them() -> None:
    claimed, mapped = PARTS["claimed"], PARTS["mapped"]
    assert not claimed.supported(ClusterFeatures(), "n1")
    assert claimed.supported(ClusterFeatures(storage_class="fast"), "n1")
    assert not mapped.supported(ClusterFeatures(user_namespaces=frozenset({"n2"})), "n1")


@pytest.mark.parametrize("name", sorted(PARTS))
def test_the_objects_of_a_part_are_labelled_and_on_their_node_alone(name: str) -> None:
    for manifest in PARTS[name].objects(PodPlace("scaler-verify-r", "n1", 3, "busybox", "r")):
        assert manifest["metadata"]["namespace"] == "scaler-verify-r"
        part = "main" if name == "port" else name
        assert manifest["metadata"]["labels"] == {
            "app": "scaler-verify",
            "scaler.dev/run": "r",
            "part": part,
            "number": "3",
        }
        spec = manifest["spec"] if manifest["kind"] == "Pod" else manifest["spec"].get("template", {}).get("spec")
        if spec:
            terms = spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
            assert terms["nodeSelectorTerms"][0]["matchFields"][0]["values"] == ["n1"]
            assert all(each["image"] == "busybox" for each in spec["containers"])


def test_every_part_that_a_check_needs_exists() -> None:
    needed = {part for check in checks.checks(full=True) for part in check.needs}
    assert needed <= {*PARTS, *optional_services(PodPlace("ns", "n1", 0, "busybox"), "cluster.local")}


@pytest.mark.parametrize("side", checks.SIDES)
def test_every_line_is_valid_shell(side: checks.Side) -> None:
    for first in (True, False):
        target = TARGET._replace(facts=TARGET.facts._replace(balancer="x", outside=("a.b",)))
        script = checks.script(checks.shell_checks_for(checks.checks(full=True), side, first=first), target)
        done = subprocess.run(["sh", "-n", "-c", script], capture_output=True, text=True, check=False)
        assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.parametrize("part", sorted(PARTS))
def test_every_container_command_is_valid_shell(part: str) -> None:
    for manifest in PARTS[part].objects(PodPlace("ns", "n1", 0, "busybox")):
        spec = manifest["spec"] if manifest["kind"] == "Pod" else manifest["spec"].get("template", {}).get("spec", {})
        for each in spec.get("containers", []):
            done = subprocess.run(["sh", "-n", *each["command"][1:]], capture_output=True, text=True, check=False)
            assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.parametrize(
    ("wrong", "reason"),
    [
        ("", ""),
        ("secret/content", "the Secret's volume is wrong"),
        ("projected/token", "the projected service account token is wrong"),
        ("config/content", "the ConfigMap's volume is wrong"),
        ("projected/name", "the downward API's volume is wrong"),
    ],
)
def test_a_volume_with_wrong_content_is_reported(tmp_path: Path, wrong: str, reason: str) -> None:
    held = {
        "config/content": "from-a-configmap\n",
        "secret/content": "from-a-secret\n",
        "projected/token": "a.b.c",
        "projected/name": "main-0",
    }
    for name, text in held.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text("" if name == wrong else text)
    (tmp_path / "scratch").mkdir()
    (tmp_path / "secret" / "content").chmod(0o440)
    (check,) = checks.choose_checks(["volumes"])
    assert isinstance(check, ShellCheck)
    line = str(check.line(TARGET)).replace("/verify/", f"{tmp_path}/")
    done = subprocess.run(["sh", "-c", line], capture_output=True, text=True, check=False)
    assert (done.stdout.strip(), done.returncode) == (reason, int(bool(reason)))


@pytest.mark.parametrize(
    ("files", "reason"),
    [
        ({"memory.max": "67108864", "cpu.max": "50000 100000", "cpu.weight": "2"}, ""),
        ({"memory.max": "67108864", "cpu.max": "50000 100000", "cpu.weight": "11"}, ""),
        ({"memory.max": "max", "cpu.max": "50000 100000", "cpu.weight": "2"}, "the memory limit is max bytes"),
        ({"memory.max": "67108864", "cpu.max": "max 100000", "cpu.weight": "2"}, "the CPU limit is 'max 100000'"),
        ({"memory.max": "67108864", "cpu.max": "50000 100000", "cpu.weight": "100"}, "the CPU request is 100 shares"),
        (
            {
                "memory/memory.limit_in_bytes": "67108864",
                "cpu/cpu.cfs_quota_us": "50000",
                "cpu/cpu.cfs_period_us": "100000",
                "cpu/cpu.shares": "51",
            },
            "",
        ),
        (
            {
                "memory/memory.limit_in_bytes": "67108864",
                "cpu,cpuacct/cpu.cfs_quota_us": "-1",
                "cpu,cpuacct/cpu.cfs_period_us": "100000",
                "cpu,cpuacct/cpu.shares": "51",
            },
            "the CPU limit is '-1 100000'",
        ),
    ],
)
def test_limits_are_read_from_the_cgroup_files(tmp_path: Path, files: dict[str, str], reason: str) -> None:
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n")
    (check,) = checks.choose_checks(["cgroup-limits"])
    assert isinstance(check, ShellCheck)
    line = str(check.line(TARGET)).replace("/sys/fs/cgroup", str(tmp_path))
    done = subprocess.run(["sh", "-c", line], capture_output=True, text=True, check=False)
    assert done.stdout.startswith(reason)
    assert (done.stdout == "", done.returncode) == (not reason, int(bool(reason)))


PINGS = """
n=0
ping() {{ case "$*" in *"-s 56 "*) return {small} ;; esac; echo x >> {log}; [ $(wc -l < {log}) -gt {lost} ]; }}
ip() {{ echo '10.0.0.2 via 10.0.0.1 dev eth0 src 10.0.0.9'; }}
cat() {{ echo 1500; }}
awk() {{ echo {fragments}; }}
"""


@pytest.mark.parametrize(
    ("small", "lost", "fragments", "status"),
    [
        (0, 0, "0", 0),
        (0, 1, "0", 0),
        (0, 1, "$(wc -l < LOG)", 1),
        (0, 2, "0", 1),
        (1, 0, "0", 3),
    ],
    ids=["arrives", "lost-by-chance", "cut-after-the-kernel-learned", "lost-always", "no-icmp"],
)
def test_an_mtu_problem_is_distinguished_from_random_packet_loss(
    tmp_path: Path, small: int, lost: int, fragments: str, status: int
) -> None:
    (check,) = checks.choose_checks(["full-mtu"])
    assert isinstance(check, ShellCheck)
    log = tmp_path / "log"
    log.touch()
    functions = PINGS.format(small=small, lost=lost, log=log, fragments=fragments.replace("LOG", str(log)))
    done = subprocess.run(
        ["sh", "-c", functions + str(check.line(TARGET))], capture_output=True, text=True, check=False
    )
    assert done.returncode == status, done.stdout + done.stderr
    if status == 1:
        assert done.stdout == naming(1500, "eth0", "w1", "10.244.0.2")
