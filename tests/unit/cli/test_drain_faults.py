"""A drain reads its conditions again before it relies on them, whatever happens to the cluster meanwhile."""

from __future__ import annotations

import json
import math

import pytest

from scaler.engine.events import ANNOUNCED
from scaler.model.traffic_signal import TAINT_KEY
from tests.fakes.controllers import before
from tests.fakes.daemonsets import FakeDaemonSets
from tests.fakes.deployments import HASH, MASTERS
from tests.fakes.kube import Status
from tests.messages import naming
from tests.unit.cli.deployment_site import Site

pytestmark = pytest.mark.system

OLD = f"web-{HASH}-0"
STOPS_FIRST = {"rollingUpdate": {"maxUnavailable": 1}}
DENIED = 'admission webhook "labels.example.test" denied the request: labels are fixed'
UNANSWERED = Status(500, "InternalError", 'failed calling webhook "labels.example.test": timeout')


@pytest.fixture
def site(tmp_path, monkeypatch):
    return Site(tmp_path, monkeypatch)


def run(site, line, exit_code=0, *, when, then):
    """Run a command, and call ``then`` at its first event for which ``when`` is true."""
    happened = []

    def observe(event):
        if not happened and when(event):
            happened.append(event)
            then()

    with site.machines.observing(observe):
        ended = site.run(line, exit_code)
    assert happened
    if ended["ok"]:
        assert not any(each["half_way"] for each in site.machines.runs())
    return ended


def after(step):
    return lambda event: (event.kind, event.step) == ("step-done", step)


def now(site):
    return site.kube.clock.monotonic()


def stop_api(site, seconds):
    back = now(site) + seconds
    site.kube.unreached = lambda _: "connection refused" if now(site) < back else ""
    return back


def record_evictions(site):
    times, evict = {}, site.kube._evict

    def record(pod, eviction):
        times[pod["metadata"]["name"]] = now(site)
        evict(pod, eviction)

    site.kube._evict = record
    return times


def uncordon(site, name):
    """Do what the Cluster Autoscaler does when it starts."""
    spec = site.kube.of("Node")[name]["spec"]
    spec |= {"unschedulable": False, "taints": [each for each in spec.get("taints") or () if each["key"] != TAINT_KEY]}


def is_in_service(site, name):
    spec = site.kube.of("Node")[name]["spec"]
    return not spec.get("unschedulable") and not spec.get("taints")


def refuse_release(site, answer):
    site.kube.refuse = lambda request: answer() if (request.verb, request.kind) == ("patch", "Pod") else None


def test_s2_the_old_pod_stays_until_its_replacement_is_a_ready_endpoint(site):
    site.apps.add("web", "w1")
    site.kube.add("Service", "web", "default", spec={"selector": {"app": "web"}})
    part = site.kube.add("EndpointSlice", "web-1", "default")
    part["metadata"]["labels"] = {"kubernetes.io/service-name": "web"}
    evicted, controller_returns = record_evictions(site), now(site) + 100

    def publish():
        if "endpoints" not in part or now(site) >= controller_returns:
            part["endpoints"] = [{"targetRef": {"uid": pod["metadata"]["uid"]}} for pod in site.apps.pods("web")]

    publish()
    site.kube.before_get.append(publish)
    site.run("remove-node w1")
    assert evicted[OLD] > controller_returns


@pytest.mark.parametrize("replicas", [["w1"], ["w1", "w1"]])
def test_s2_no_pod_is_evicted_until_kube_proxy_has_had_time_after_an_outage_of_the_api(site, replicas):
    site.apps.add("web", *replicas)
    evicted, back = record_evictions(site), []
    is_waiting = lambda event: event.step == "nodes_drained" and site.apps.started["web"]  # noqa: E731
    run(site, "remove-node w1 --timeout 60", when=is_waiting, then=lambda: back.append(stop_api(site, 35)))
    assert max(evicted.values()) >= back[0] + 120


@pytest.mark.parametrize("replicas", [["w1"], ["w1", "w1"], ["w1", "w2"]])
@pytest.mark.parametrize(("command", "exit_code"), [("remove-node", 9), ("reboot", 9)])
def test_s3_a_replacement_that_crashes_replaces_nothing(site, command, exit_code, replicas):
    site.apps.add("web", *replicas)
    site.apps.crash_seconds = 4
    ended = site.run(f"{command} w1 --no-outage --timeout 100", exit_code)
    assert ended["data"]["failed"] == {"w1": naming("default/web-5d8f-100")}
    assert (site.apps.lowest["web"], site.released(), is_in_service(site, "w1")) == (1, [], True)


def test_s3_no_strategy_lets_a_replacement_that_crashes_take_the_place_of_the_last_pod(site):
    site.apps.add("web", "w1", strategy=STOPS_FIRST)
    site.apps.crash_seconds = 4
    ended = site.run("remove-node w1 --timeout 60", 9)
    assert (site.kube.evicted, "scaler.dev/surge" in ended["data"]["failed"]["w1"]) == ([], False)


@pytest.mark.parametrize("step", ["nodes_drained", "daemon_pods_ended", "kubelet_stopped"])
def test_s3_a_node_is_not_deleted_while_a_moved_workload_is_down(site, step):
    site.apps.add("web", "w1")
    ended = run(site, "remove-node w1", 9, when=after(step), then=lambda: setattr(site.apps, "crash_seconds", 2))
    assert ended["data"]["failed"] == {"w1": naming("default/web")}
    assert is_in_service(site, "w1")


@pytest.mark.parametrize("crash_seconds", [2, math.inf])
@pytest.mark.parametrize(("command", "step"), [("remove-node", "nodes_deleted"), ("reboot", "daemon_pods_ended")])
def test_s3_a_resumed_run_checks_the_workloads_that_the_killed_one_has_moved(site, command, step, crash_seconds):
    site.apps.add("web", "w1")
    killed = site.machines.kill(before(step), command, "w1")
    site.machines.take_over("second", pull=True)
    site.apps.crash_seconds = crash_seconds
    ended = site.run(f"runs resume {killed}", None)
    has_stopped = "w1" not in site.kube.of("Node") or site.cluster.reboots.log == ["w1"]
    assert (ended["ok"], has_stopped) == (crash_seconds == math.inf,) * 2


@pytest.mark.parametrize(
    ("command", "step"),
    [
        ("remove-node w1", "daemon_pods_ended"),
        ("remove-node w1", "kubelet_stopped"),
        ("reboot w1", "daemon_pods_ended"),
        ("upgrade --to 1.27.4", "nodes_drained"),
    ],
)
def test_s4_a_node_does_not_stop_under_a_new_pod_that_the_options_do_not_allow_to_lose(site, command, step):
    def start_pod():
        uncordon(site, "w1")
        site.kube.add_pod("notes", "w1", volumes=[{"name": "data", "emptyDir": {}}])

    ended = run(site, command, None, when=lambda event: after(step)(event) and "w1" in event.hosts, then=start_pod)
    assert ended["data"]["failed"] == {"w1": naming("default/notes", "--force", "--allow-emptydir-loss")}
    assert ("notes" in site.kube.of("Pod"), site.cluster.reboots.log, is_in_service(site, "w1")) == (True, [], True)


def test_s4_a_node_that_got_pods_after_its_drain_is_drained_again(site):
    def start_pods():
        uncordon(site, "w1")
        site.apps.add("web", "w1")

    run(site, "remove-node w1", when=after("daemon_pods_ended"), then=start_pods)
    assert (site.kube.evicted[-1], site.apps.lowest, "w1" in site.kube.of("Node")) == (OLD, {"web": 1}, False)


@pytest.mark.parametrize(("then", "stays"), [("resume", False), ("rollback", True)])
def test_a_run_that_is_killed_in_a_repeated_drain_can_be_ended_from_another_machine(site, tmp_path, then, stays):
    def is_moment(event):
        if after("daemon_pods_ended")(event):
            uncordon(site, "w1")
            site.apps.add("web", "w1")
        return "web" in site.apps.lowest and bool(site.released())

    killed = site.machines.kill(is_moment, "remove-node", "w1")
    site.machines.take_over("second", pull=True)
    site.machines.scaler("runs", "show", killed, "--html", str(tmp_path / "report.html"))
    site.run(f"runs {then} {killed}")
    assert ("w1" in site.kube.of("Node"), site.apps.lowest, site.released()) == (stays, {"web": 1}, [])
    assert not any(each["half_way"] for each in site.machines.runs())


def test_a2_replacements_that_return_through_an_uncordon_are_evicted_again(site):
    site.apps.add("web", "w1", "w1", "w1", "w1")
    site.apps.add("web2", "w2", "w3")
    site.apps._best_node, best = lambda _: "w1" if is_in_service(site, "w1") else best("web"), site.apps._best_node
    evict, at_reboot = site.kube._evict, []

    def start_autoscaler(pod, eviction):
        if not site.kube.evicted:
            uncordon(site, "w1")
        evict(pod, eviction)

    def look():
        at_reboot.extend([site.apps.nodes("web"), json.dumps(site.kube.of("Node")["w1"]["spec"])])

    site.kube._evict = start_autoscaler
    run(site, "reboot w1", when=after("daemon_pods_ended"), then=look)
    assert ("w1" in at_reboot[0], site.apps.started["web"]) == (False, 5)
    assert at_reboot[1] == naming('"unschedulable": true', TAINT_KEY)


@pytest.mark.parametrize(("tolerations", "evicted"), [([{"operator": "Exists"}], ["job-1"]), ([], ["job-1", "job-2"])])
def test_a_late_replacement_stays_only_if_it_tolerates_the_cordon(site, tolerations, evicted):
    site.kube.add_pod("job-1", "w1", "Job/job", restartPolicy="OnFailure")
    come_back = lambda: site.kube.add_pod("job-2", "w1", "Job/job", restartPolicy="OnFailure", tolerations=tolerations)  # noqa: E731
    run(site, "remove-node w1 --force", when=after("nodes_drained"), then=come_back)
    assert site.kube.evicted == evicted


def test_whoever_uncordons_a_node_during_its_drain_reads_how_to_keep_it(site):
    announced = []

    def observe(event):
        if after("traffic_stopped")(event):
            uncordon(site, "w1")
        announced.extend([event.message] if event.data.get(ANNOUNCED) else [])

    with site.machines.observing(observe):
        ended = site.run("remove-node w1")
    assert announced == [naming("w1", "uncordoned", f"scaler runs stop {ended['data']['run']}")]


def test_a_node_that_is_uncordoned_after_each_drain_is_given_up(site):
    def observe(event):
        if after("nodes_drained")(event):
            uncordon(site, "w1")

    with site.machines.observing(observe):
        assert site.run("remove-node w1", 9)["data"]["failed"] == {"w1": naming("5 drains", "uncordoned")}


@pytest.mark.parametrize("step", ["nodes_cordoned", "traffic_stopped", "nodes_drained", "kubelet_stopped"])
def test_s5_each_step_waits_for_the_api_while_the_lease_holds(site, step):
    site.apps.add("web", "w2")
    FakeDaemonSets(site.kube, stop_seconds=12).add("logs")
    run(site, "remove-node w1", when=after(step), then=lambda: stop_api(site, 35))
    assert "w1" not in site.kube.of("Node")


@pytest.mark.parametrize("command", ["scale --workers +1", "reboot w1"])
def test_s5_a_command_outlasts_an_outage_of_the_api_at_the_start_of_every_step(site, command):
    site.apps.add("web", "w1")

    def observe(event):
        if event.kind == "step-intent":
            stop_api(site, 15)

    with site.machines.observing(observe):
        site.run(command)
    assert site.apps.lowest["web"] == 1


def test_s5_a_rollback_waits_for_the_api(site):
    site.apps.add("web", "w1")
    site.apps.start_seconds = math.inf
    is_undoing = lambda event: event.kind == "undo-intent"  # noqa: E731
    ended = run(site, "remove-node w1 --timeout 30", 9, when=is_undoing, then=lambda: stop_api(site, 35))
    assert (ended["data"]["left"], is_in_service(site, "w1")) == ({}, True)


def test_s5_the_wait_ends_with_the_lease(site):
    stopped = []
    ended = run(
        site, "remove-node w1", 6, when=after("nodes_cordoned"), then=lambda: stopped.append(stop_api(site, 900))
    )
    assert ended["error"]["message"] == naming("lease", "expired")
    assert now(site) - (stopped[0] - 900) < 90


@pytest.mark.parametrize("command", ["remove-node w1", "reboot w1"])
@pytest.mark.parametrize("code", [400, 403, 500])
def test_s6_a5_the_plan_names_the_outage_if_admission_denies_the_release(site, command, code):
    site.apps.add("web", "w1")
    refuse_release(site, lambda: Status(code, "", DENIED))
    assert naming("default/web", "no Ready pod", "labels are fixed") in site.plan(command)["warnings"]
    assert site.run(f"{command} --no-outage", 4)["error"]["message"] == naming("labels are fixed")
    site.run(command)


def test_a5_a_denial_after_the_plan_causes_no_outage_until_a_plan_has_named_it(site):
    site.apps.add("web", "w1")
    deny = lambda: refuse_release(site, lambda: Status(400, "", DENIED))  # noqa: E731
    ended = run(site, "remove-node w1", 9, when=after("nodes_cordoned"), then=deny)
    assert ended["data"]["failed"] == {"w1": naming("labels are fixed", "run the same command again")}
    assert (site.apps.lowest["web"], site.marked_nodes()) == (1, set())
    site.run("remove-node w1")


def test_a5_the_release_is_repeated_while_a_webhook_does_not_answer(site):
    site.apps.add("web", "w1")

    def fail_for_a_while():
        back = now(site) + 20
        refuse_release(site, lambda: UNANSWERED if now(site) < back else None)

    run(site, "remove-node w1", when=after("nodes_cordoned"), then=fail_for_a_while)
    assert site.apps.lowest["web"] == 1


BY_HASH = {"matchLabels": {"pod-template-hash": HASH}}


@pytest.mark.parametrize(
    ("namespace", "spec", "has_outage"),
    [
        ("default", {"podSelector": BY_HASH}, True),
        ("default", {"podSelector": {"matchLabels": {"pod-template-hash": "other"}}}, False),
        ("db", {"ingress": [{"from": [{"podSelector": BY_HASH, "namespaceSelector": {}}]}]}, True),
        ("db", {"podSelector": BY_HASH, "egress": [{"to": [{"podSelector": BY_HASH}]}, {}]}, False),
    ],
)
def test_s6_the_plan_sees_a_network_policy_that_selects_the_hash(site, namespace, spec, has_outage):
    site.apps.add("web", "w1")
    site.kube.add("NetworkPolicy", "canary", namespace, spec=spec)
    assert (
        naming("no Ready pod", f"NetworkPolicy {namespace}/canary") in site.plan("remove-node w1")["warnings"]
    ) is has_outage


def start_only_alone(site):
    """Let a new pod run, but become Ready only once the old one has ended."""
    site.apps.start_seconds, site.apps.crash_seconds = math.inf, 10_000
    evict = site.kube._evict

    def end_old_pod(pod, eviction):
        site.apps.start_seconds = 0
        evict(pod, eviction)

    site.kube._evict = end_old_pod


def test_s7_a_singleton_is_evicted_after_the_timeout_if_its_strategy_allows_that(site):
    site.apps.add("web", "w1", strategy=STOPS_FIRST)
    start_only_alone(site)
    assert naming("default/web", "no Ready pod", "maxUnavailable") in site.plan("remove-node w1")["warnings"]
    ended = site.run("remove-node w1 --timeout 40")
    assert naming(OLD, "before its replacement is Ready") in ended["data"]["warnings"]


@pytest.mark.parametrize(
    ("strategy", "option", "has_started"),
    [(STOPS_FIRST, "--no-outage", True), ({}, "", True), (STOPS_FIRST, "", False)],
)
def test_s7_any_other_pod_outlasts_its_failed_surge(site, strategy, option, has_started):
    site.apps.add("web", "w1", strategy=strategy)
    start_only_alone(site)
    site.apps.crash_seconds = 10_000 if has_started else math.inf
    ended = site.run(f"remove-node w1 --timeout 40 {option}", 9)
    assert ended["data"]["failed"] == {"w1": naming("scaler.dev/surge")}
    assert (site.kube.evicted, site.released()) == ([], [])


def test_s11_the_drain_of_a_worker_that_loses_power_ends_early_and_names_the_way_out(site):
    site.kube.add_pod("db-0", "w1", "StatefulSet/db")
    site.kube.pod_ends = lambda name: name != "db-0"
    began = now(site)
    ended = run(site, "remove-node w1", 9, when=after("traffic_stopped"), then=lambda: site.cluster.power_off("w1"))
    assert ended["data"]["failed"] == {"w1": naming("scaler remove-node w1 --dead")}
    assert now(site) - began < 150


@pytest.mark.parametrize("command", ["upgrade --to 1.27.4", "reboot w1 w2"])
def test_s12_a_worker_that_does_not_answer_gets_no_pods_and_its_own_do_not_count(site, command):
    site.apps.add("web", "w1")
    site.apps.add("pair", "w1", "w2")
    node = site.kube.of("Node")["w2"]
    status = json.dumps(node["status"])
    site.cluster.power_off("w2")
    node["status"] = json.loads(status)
    site.kube.kubelet_fails = lambda name: "no route to host" * (name == "w2")
    site.kube.pod_starts = lambda name: name != "w2"
    site.kube.pod_fits = lambda name: name not in MASTERS
    evicted_from_pair, evict = [], site.kube._evict

    def record(pod, eviction):
        if pod["metadata"]["labels"]["app"] == "pair":
            evicted_from_pair.append(set(site.apps.nodes("pair")))
        evict(pod, eviction)

    site.kube._evict = record
    site.run(f"{command} --skip-unhealthy")
    assert (site.apps.nodes("web") != ["w2"], site.apps.nodes("pair").count("w2")) == (True, 1)
    assert evicted_from_pair[0] == {"w1", "w2", "w3"}
    assert site.marked_nodes() == set()


def test_a3_a_reboot_leaves_the_pod_from_which_a_daemonset_holds_an_update_back(site):
    daemons = FakeDaemonSets(site.kube)
    daemons.add("driver")
    daemons.add("logs")
    for pod in site.kube.of("Pod").values():
        pod["metadata"]["labels"]["pod-template-generation"] = "1"
    driver = site.kube.of("DaemonSet")["driver"]
    driver["metadata"]["annotations"] = {"deprecated.daemonset.template.generation": "2"}
    driver["spec"]["updateStrategy"] = {"type": "OnDelete"}
    site.run("reboot w1")
    assert daemons.ended == ["logs@w1"]
