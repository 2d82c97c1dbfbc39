"""scaler job install --print cronjob: the objects, and the rights that they give."""

from __future__ import annotations

import json
import shlex
import shutil
from datetime import UTC, datetime
from itertools import islice
from typing import TYPE_CHECKING, Any

import pytest
import yaml
from cronsim import CronSim
from hypothesis import given, settings
from hypothesis import strategies as st
from pydantic import TypeAdapter
from typer.testing import CliRunner

from scaler import assets
from scaler.cli.main import app
from scaler.clients.kube import kubeconfig, resources
from scaler.clients.local.process import run
from scaler.errors import InputError
from scaler.jobs.actions import Action
from scaler.jobs.cronjob import rbac
from scaler.jobs.schedule import formats
from tests.fakes.leaving import inhabit
from tests.fakes.playbooks import Placed
from tests.fakes.whole_cluster import WholeCluster
from tests.messages import naming
from tests.unit import examples
from tests.unit.cli.commands import opened, run_json
from tests.unit.cli.runs import envelope_of, live
from tests.unit.jobs.rights import denied_requests

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.session import FakeSession

__all__ = ["live"]

UP = {"schedule": "0 6 * * 1-5", "action": {"do": "scale", "workers": 6}, "limit": "1h"}
STATUS = {"schedule": "*/30 * * * *", "action": {"do": "status"}, "missed": "skip"}
URL = "ssh://git@git.example.org/infra.git"


@pytest.fixture
def inventory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    directory = tmp_path / "infra" / "clusters" / "prod"
    shutil.copytree(assets.INVENTORIES / "example", directory)
    (directory / "pki").mkdir()
    for name in ("pki/ca.crt", "pki/ca.key", "admin.kubeconfig", "known_hosts"):
        (directory / name).write_text(f"content of {name}\n")
    set_jobs(directory, up=UP, status=STATUS)
    return directory


def set_jobs(inventory: Path, top: dict[str, Any] | None = None, **jobs: dict[str, Any]) -> None:
    (inventory / "jobs.yaml").write_text(json.dumps({"time_zone": "Europe/Berlin", **(top or {}), "jobs": jobs}))


def in_git(inventory: Path, url: str = URL) -> None:
    root = inventory.parents[1]
    (root / ".gitignore").write_text("pki/\nadmin.kubeconfig\n")
    for words in ("init --initial-branch=live", "add .", f"remote add origin {url}"):
        run(["git", "-C", str(root), *words.split()])


def install(inventory: Path, *argv: str) -> dict[str, Any]:
    done = CliRunner().invoke(app, ["job", "install", "--cluster", str(inventory), *argv, "--output", "json"])
    envelope: dict[str, Any] = json.loads(done.stdout)
    return envelope


def objects(inventory: Path, *argv: str) -> dict[str, Any]:
    envelope = install(inventory, *(argv or ("--print", "cronjob")))
    assert envelope["ok"], envelope
    return {f"{each['kind']}/{each['metadata']['name']}": each for each in envelope["data"]["objects"]}


def pod_of(cronjob: dict[str, Any]) -> dict[str, Any]:
    spec: dict[str, Any] = cronjob["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    return spec


def environment(cronjob: dict[str, Any]) -> dict[str, str]:
    return {each["name"]: each["value"] for each in pod_of(cronjob)["containers"][0]["env"]}


def secret_files(inventory: Path) -> dict[str, str]:
    (command,) = install(inventory, "--print", "cronjob")["data"]["commands"]
    return dict(word.split("=")[1:] for word in shlex.split(command) if word.startswith("--from-file="))


def test_a_job_never_runs_twice_is_not_restarted_and_may_finish_its_step(inventory: Path) -> None:
    in_git(inventory)
    found = objects(inventory)
    spec, pod = found["CronJob/up"]["spec"], pod_of(found["CronJob/up"])
    job = spec["jobTemplate"]["spec"]
    assert (spec["schedule"], spec["timeZone"], spec["concurrencyPolicy"]) == (
        UP["schedule"],
        "Europe/Berlin",
        "Forbid",
    )
    assert (job["backoffLimit"], pod["restartPolicy"]) == (0, "Never")
    assert 3600 + 600 < pod["terminationGracePeriodSeconds"] < job["activeDeadlineSeconds"]
    assert ["startingDeadlineSeconds" in found[f"CronJob/{name}"]["spec"] for name in ("up", "status")] == [False, True]
    command = "--cronjob job run up --cluster /state/git/live/clusters/prod --scheduled --commit"
    assert pod["containers"][0]["args"] == command.split()
    assert [environment(found["CronJob/up"])[name] for name in ("REPOSITORY", "BRANCH")] == [URL, "live"]


def test_the_text_is_the_manifest_alone_and_has_no_secret(inventory: Path) -> None:
    in_git(inventory, "https://bot:hunter2@git.example.org/infra.git")
    done = CliRunner().invoke(app, ["job", "install", "--cluster", str(inventory), "--print", "cronjob"])
    assert list(yaml.safe_load_all(done.stdout)) == install(inventory, "--print", "cronjob")["data"]["objects"]
    assert "kubectl --namespace scaler-jobs-example create secret" in done.stderr
    assert [secret for secret in ("hunter2", "content of") if secret in done.output] == []


def test_the_secret_has_what_git_lacks_and_no_key_of_the_cluster(inventory: Path, tmp_path: Path) -> None:
    set_jobs(inventory, {"notify": [{"webhook": "slack", "url": {"file": "/etc/scaler/slack.url"}}]}, up=UP)
    in_git(inventory)
    key, ca = str(tmp_path / "home/.ssh/id_ed25519"), str(inventory / "pki/ca.crt")
    assert set(secret_files(inventory).values()) == {"/etc/scaler/slack.url", key, ca}
    cronjob = objects(inventory)["CronJob/up"]
    assert {"/etc/scaler/slack.url", key} <= {m["mountPath"] for m in pod_of(cronjob)["containers"][0]["volumeMounts"]}
    assert environment(cronjob)["HOME"] == str(tmp_path / "home")


def test_without_git_a_job_that_writes_the_inventory_is_refused_and_others_get_it_from_the_secret(
    inventory: Path,
) -> None:
    error = install(inventory, "--print", "cronjob")["error"]
    assert (error["kind"], error["message"]) == ("input", naming(inventory, "git", "up"))
    set_jobs(inventory, status=STATUS)
    files = set(secret_files(inventory).values())
    assert {str(inventory / name) for name in ("hosts.yml", "jobs.yaml", "group_vars/all.yml", "known_hosts")} <= files
    assert files.isdisjoint(str(inventory / name) for name in ("pki/ca.key", "admin.kubeconfig"))
    assert environment(objects(inventory)["CronJob/status"])["REPOSITORY"] == ""


def test_a_managed_cluster_is_scaled_without_git_at_the_server_of_its_kubeconfig(tmp_path: Path) -> None:
    shutil.copytree(assets.INVENTORIES / "example-cloud", inventory := tmp_path / "cloud")
    (inventory / "admin.kubeconfig").write_bytes(kubeconfig.render("https://api.test", "Q0E=", {"token": "hunter2"}))
    set_jobs(inventory, up={**UP, "action": {"do": "scale", "pool": "web", "to": 3}})
    found = objects(inventory)
    (text,) = found["ConfigMap/scaler-kubeconfig"]["data"].values()
    assert ("https://api.test" in text, "hunter2" in text) == (True, False)
    assert "--commit" not in pod_of(found["CronJob/up"])["containers"][0]["args"]


def test_pods_in_another_cluster_get_no_rights_there(inventory: Path) -> None:
    in_git(inventory)
    here, there = objects(inventory, "--print", "cronjob", "--remote"), objects(inventory, "--print", "rbac")
    assert {each["kind"] for each in here.values()} == {"Namespace", "ConfigMap", "PersistentVolumeClaim", "CronJob"}
    pod = pod_of(here["CronJob/up"])
    assert ("serviceAccountName" in pod, pod["automountServiceAccountToken"]) == (False, False)
    assert {"ServiceAccount/scaler", "ClusterRole/scaler-jobs-example", "Secret/scaler-token"} <= there.keys()


def test_pods_use_their_nodes_network_where_hosts_have_no_route_to_them(inventory: Path) -> None:
    in_git(inventory)
    choices = ((), ("--no-host-network",), ("--remote",), ("--remote", "--host-network"))
    found = [objects(inventory, "--print", "cronjob", *each) for each in choices]
    assert ["hostNetwork" in pod_of(each["CronJob/up"]) for each in found] == [True, False, False, True]
    labels = [each["Namespace/scaler-jobs-example"]["metadata"]["labels"] for each in found]
    assert ["privileged" in each.values() for each in labels] == [True, False, False, True]


def test_an_old_cluster_gets_its_version_of_cronjobs_and_refuses_a_time_zone(inventory: Path) -> None:
    variables = inventory / "group_vars/all.yml"
    variables.write_text(variables.read_text().replace('"1.28.15"', '"1.20.2"'))
    set_jobs(inventory, status=STATUS)
    assert install(inventory, "--print", "cronjob")["error"]["message"] == naming(
        "jobs.status", "Europe/Berlin", "1.20.2"
    )
    set_jobs(inventory, status={**STATUS, "time_zone": "UTC", "enabled": False})
    cronjob = objects(inventory)["CronJob/status"]
    assert (cronjob["apiVersion"], "timeZone" in cronjob["spec"]) == ("batch/v1beta1", False)
    assert cronjob["spec"]["suspend"]


def test_a_job_that_renews_certificates_is_left_out_with_a_warning(inventory: Path) -> None:
    set_jobs(inventory, renewal={**STATUS, "action": {"do": "certs", "renew": True}})
    assert "CronJob/renewal" not in objects(inventory)
    assert naming("scaler job run renewal") in install(inventory, "--print", "cronjob")["data"]["warnings"]


def test_what_a_pod_lacks_is_a_warning(inventory: Path) -> None:
    guarded = {**STATUS, "guards": {"no_alert": ["/opt/no-alert"]}, "notify": [{"mail": ["ops"]}]}
    set_jobs(inventory, status=guarded)
    warnings = install(inventory, "--print", "cronjob")["data"]["warnings"]
    assert naming("/usr/sbin/sendmail", "/opt/no-alert") in warnings
    assert naming("id_ed25519") in warnings


def test_the_kubelet_does_not_expand_a_users_text(inventory: Path) -> None:
    in_git(inventory)
    found = objects(inventory, "--print", "cronjob", "--repository", "host:$(HOME)")
    assert environment(found["CronJob/up"])["REPOSITORY"] == "host:$$(HOME)"


@pytest.mark.parametrize(
    "argv", ["--image x", "--print cronjob --user", "--print cronjob --namespace No", "--print cronjob --image a;b"]
)
def test_wrong_options_are_refused(inventory: Path, argv: str) -> None:
    in_git(inventory)
    assert install(inventory, *argv.split())["error"]["kind"] == "input"


@pytest.mark.parametrize(
    ("written", "wanted"),
    [("Sat,Sun 20:30", "30 20 * * 0,6"), ("*-*-* 00/6:15", "15 0,6,12,18 * * *"), ("0 0 * * 7", "0 0 * * 0")],
)
def test_a_schedule_is_translated(written: str, wanted: str) -> None:
    assert formats.for_kubernetes(written) == wanted


@pytest.mark.parametrize("written", ["0 0 */2 * 1", "Mon *-*-1..7 00:00", "*:*:30", "0 0 L * *"])
def test_a_schedule_that_kubernetes_would_run_at_other_times_is_refused(written: str) -> None:
    with pytest.raises(InputError):
        formats.for_kubernetes(written)


def field(first: int, last: int) -> st.SearchStrategy[str]:
    listed = st.sets(st.integers(first, last), min_size=1, max_size=4).map(lambda each: ",".join(map(str, each)))
    return st.just("*") | listed


@settings(max_examples=30)
@given(st.tuples(field(0, 59), field(0, 23), field(1, 28), field(1, 12), field(1, 7)).map(" ".join))
def test_a_translated_schedule_has_the_same_times(written: str) -> None:
    times = (CronSim(each, datetime(2028, 2, 1, tzinfo=UTC)) for each in (written, formats.for_kubernetes(written)))
    first, second = (list(islice(each, 20)) for each in times)
    assert first == second


def action(**fields: Any) -> Action:
    parsed: Action = TypeAdapter(Action).validate_python(fields)
    return parsed


def test_jobs_that_change_nothing_can_only_read_and_no_secret() -> None:
    rules = [
        r
        for each in rbac.rules(examples.cluster(), [action(do="status"), action(do="snapshot")]).values()
        for r in each
    ]
    assert {verb for rule in rules for verb in rule["verbs"]} == {"get", "list"}
    assert "secrets" not in {resource for rule in rules for resource in rule["resources"]}


def test_a_job_that_defragments_writes_only_the_lease_and_its_journal() -> None:
    rules = [rule for each in rbac.rules(examples.cluster(), [action(do="defrag")]).values() for rule in each]
    written = {resource for rule in rules if set(rule["verbs"]) - {"get", "list"} for resource in rule["resources"]}
    assert written == {"leases", "secrets"}


def test_a_job_that_scales_has_no_wildcard_and_secrets_only_in_kube_system() -> None:
    rules = rbac.rules(examples.cluster(), [action(do="scale", workers=1)])
    assert "*" not in json.dumps(rules)
    assert [scope for scope, own in rules.items() if any("secrets" in r["resources"] for r in own)] == ["kube-system"]


def assert_allowed(live: FakeSession, verb: str) -> None:
    """Run a command on the fakes, and compare its requests with the rules for a job with that action."""
    kube, rules = live.fakes.kube, rbac.rules(live.cluster, [action(do=verb, hosts=["n1"])])

    kube.requests.clear()
    assert envelope_of(verb, "n1", "--yes")["data"]["changed"]
    assert denied_requests(kube, rules) == set()
    # An admission plugin checks this right.
    signers = {name for rule in rules[""] if "approve" in rule["verbs"] for name in rule["resourceNames"]}
    assert {each.body["spec"]["signerName"] for each in kube.requests if each.subresource == "approval"} <= signers


def test_the_rules_for_add_node_allow_all_its_requests(live: FakeSession) -> None:
    assert_allowed(live, "add-node")


def test_the_rules_for_remove_node_allow_all_its_requests(live: FakeSession, tmp_path: Path) -> None:
    live.fakes.kube.delete(resources.NODES, ["w1"])
    inhabit(live.fakes, tmp_path, "n1", "w1")
    live.cluster = live.fakes.context.cluster
    live.fakes.playbooks.hosts["n1"] = Placed()
    live.fakes.kube.add_pod("web-1", "n1", "ReplicaSet/web")
    assert_allowed(live, "remove-node")


def test_the_rules_for_reboot_allow_all_its_requests(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = WholeCluster(tmp_path, masters=3)
    opened(cluster, monkeypatch, tmp_path)
    cluster.kube.requests.clear()
    assert run_json("reboot", "m2", "w1", "--yes")["ok"]
    rules = rbac.rules(cluster.context.cluster, [action(do="reboot", all=True)])
    assert denied_requests(cluster.kube, rules) == set()


def test_a_job_that_checks_can_only_read() -> None:
    for rules in rbac.rules(examples.cluster(), [action(do="apply", check=True)]).values():
        assert all(set(rule["verbs"]) <= {"get", "list"} for rule in rules)


def test_a_job_that_applies_gets_the_files_that_variables_name(inventory: Path, tmp_path: Path) -> None:
    with (inventory / "group_vars" / "all.yml").open("a") as file:
        for variable in ("worker_files", "kube_apiserver_files"):
            (tmp_path / variable).write_text("content")
            file.write(f"{variable}: {{/etc/site/{variable}: {tmp_path / variable}}}\n")
    set_jobs(inventory, drift={"schedule": "0 7 * * *", "action": {"do": "apply", "check": True}})
    assert {"worker_files", "kube_apiserver_files"} <= secret_files(inventory).keys()
