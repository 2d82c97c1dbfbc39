"""An apply that nobody watches never undoes what a colleague has applied, and applies every edit that follows it."""

from __future__ import annotations

import base64
import gzip
import json
import shlex
import shutil

import pytest

from scaler.change.change import Change
from scaler.cli import run_change
from tests.fakes.controllers import PowerCutError, before
from tests.fakes.kube import Status
from tests.fakes.team import Team
from tests.messages import naming

PODS = "kubelet_max_pods"
LACKS = "history lacks"
OVERRULED = "a person has confirmed"
LOGIN = "registries: {registry.example.com: {username: ops, password: %s}}\n"
API_SERVER = "kube_apiserver_extra_args: {max-requests-inflight: '4321'}\n"
RECORD = ("Secret", "kube-system", "scaler-applied")


@pytest.fixture
def team(tmp_path, monkeypatch, httpserver):
    return Team(tmp_path, monkeypatch, httpserver)


def refusal(team):
    """Run the job, which must change nothing; return its error."""
    state = team.kubelet(), set(team.workers()), list(team.hosts.files_on_hosts.log)
    ended = team.job(exit_code=None)
    assert (team.kubelet(), set(team.workers()), team.hosts.files_on_hosts.log) == state
    assert ended["exit_code"] == 3
    return f"{ended['error']['message']} {ended['error']['hint']}".replace("\n", " ")


def push(team, value):
    team.edit(PODS, value)
    team.push()


def pull(team, machine="timer"):
    team.use(machine)
    team.git("pull")


def assert_job_applies(team, value):
    team.job()
    assert team.kubelet() == value


def confirm(team):
    """Apply an inventory that the rule does not accept."""
    return team.apply("--allow-outdated")


def test_a_job_does_not_undo_apply_with_commit(team):
    team.edit(PODS, 200)
    run = team.apply("--commit")["data"]["run"]
    commit = team.git("rev-parse", "--short=12", "HEAD").out.strip()
    push(team, 220)
    team.use("timer")
    assert refusal(team) == naming("laptop", run, f"(commit {commit})", "git pull", "scaler apply --prune")
    assert run in json.dumps(team.notifications())
    team.scaler("job", "run", "apply", "--plan", exit_code=3)
    assert team.scaler("apply", "--check", exit_code=32)["error"]["hint"] == naming("git pull")
    pull(team)
    assert_job_applies(team, 220)


def test_a_job_keeps_a_login_that_commit_has_left_out(team):
    team.edit(PODS, 200)
    team.write("group_vars/all/logins.yml", LOGIN % "hunter2hunter2")
    team.apply("--commit")
    team.git("push")
    pull(team)
    assert refusal(team) == naming("files that git does not track")
    assert b"hunter2" not in gzip.decompress(base64.b64decode(team.kube.objects[RECORD]["data"]["applied.json.gz"]))


def test_a_job_keeps_the_settings_with_which_a_host_has_joined(team):
    team.apply()
    team.edit(PODS, 200)
    run = team.scaler("add-node", "w3", "--yes", "--commit")["data"]["run"]
    team.git("push")
    pull(team)
    assert refusal(team) == naming(run, "not committed")
    team.use("laptop")
    team.commit()
    push(team, 220)
    pull(team)
    assert_job_applies(team, 220)


def test_a_newer_commit_does_not_make_a_stale_checkout_acceptable(team):
    push(team, 200)
    team.apply()
    team.use("timer")
    team.job("grow")
    assert refusal(team) == naming(LACKS)


def test_removing_a_lost_host_does_not_make_a_stale_checkout_acceptable(team):
    push(team, 200)
    team.apply()
    team.use("timer")
    team.hosts.power_off("lb2")
    team.move(lb2="standby")
    team.scaler("remove-loadbalancer", "lb2", "--dead", "--yes")
    assert refusal(team) == naming(LACKS)


def test_no_round_follows_the_apply_of_a_colleague(team, monkeypatch):
    run_round = Change.run_round

    def run_and_let_the_colleague_apply(*arguments):
        monkeypatch.setattr(Change, "run_round", run_round)
        outcome = run_round(*arguments)
        pull(team)
        push(team, 220)
        team.apply()
        team.use("laptop")
        return outcome

    monkeypatch.setattr(Change, "run_round", run_and_let_the_colleague_apply)
    team.move(w2="standby")
    push(team, 200)
    ended = team.apply("--prune", exit_code=None)
    assert refusal(team) == naming(LACKS)
    assert (ended["exit_code"], ended["error"]["message"]) == (2, naming("another inventory"))


def test_the_record_outlasts_the_journals(team):
    push(team, 200)
    team.apply()
    team.scaler("add-node", "w3", "--yes", "--commit")
    team.expire_journals()
    team.move(w3="standby")
    push(team, 220)
    team.use("timer")
    assert refusal(team) == naming("w3", LACKS)
    pull(team)
    assert_job_applies(team, 220)
    assert "w3" not in team.workers()


def test_a_digest_does_not_accept_an_outdated_inventory_but_the_option_does(team):
    push(team, 200)
    team.apply()
    team.use("timer")
    planned = team.apply("--plan")
    assert ("note", "undoes-change") in [(each["kind"], each["cause"]) for each in planned["findings"]]
    expect = ("--expect", planned["data"]["digest"])
    assert team.apply(*expect, exit_code=3)["error"]["message"] == naming(LACKS)
    assert team.kubelet() == 200
    team.apply(*expect, "--allow-outdated")
    assert team.kubelet() == 110


def test_a_revert_in_git_needs_no_option(team):
    push(team, 200)
    team.apply()
    pull(team)
    team.git("revert", "--no-edit", "HEAD")
    team.apply()
    assert team.kubelet() == 110


def test_a_person_sees_what_is_undone_and_no_job_brings_it_back(team, monkeypatch):
    team.move(w3="workers")
    push(team, 200)
    team.apply()
    team.use("timer")
    assert team.apply("--prune", exit_code=3)["error"]["hint"] == naming("git pull", "--allow-outdated")
    monkeypatch.setattr(run_change, "confirm", lambda *_, **__: None)
    printed = " ".join(team.text("apply", "--prune").split())
    assert printed == naming("-maxPods: 200", "may undo", "added w3", LACKS)
    assert (team.kubelet(), set(team.workers())) == (110, {"w1", "w2"})
    team.use("laptop")
    assert refusal(team) == naming("removed w3", OVERRULED)
    team.review_and_apply()
    assert team.kubelet() == 200


def test_a_commit_between_a_value_and_its_return_is_refused(team):
    push(team, 200)
    team.apply()
    team.edit(PODS, 110)
    team.apply("--commit")
    team.use("timer")
    assert_job_applies(team, 110)
    pull(team)
    assert refusal(team) == naming(LACKS)


@pytest.mark.parametrize("way", ["merge --squash more-pods", "cherry-pick more-pods"])
def test_the_same_inventory_under_another_commit_is_accepted(team, way):
    team.apply()
    team.git("switch", "--create", "more-pods")
    team.edit(PODS, 200)
    team.commit()
    team.apply()
    team.git("switch", "main")
    team.write("README", "Another file.\n")
    team.commit()
    team.git(*way.split())
    team.commit()
    push(team, 220)
    pull(team)
    assert_job_applies(team, 220)


def test_a_squash_with_other_edits_needs_a_person_once(team):
    team.git("switch", "--create", "more-pods")
    team.edit(PODS, 200)
    team.commit()
    team.apply()
    team.git("switch", "main")
    team.git("merge", "--squash", "more-pods")
    team.write("group_vars/all/main.yml", "# Reviewed.\n" + team.variables())
    team.push()
    pull(team)
    (finding,) = [each for each in team.apply()["findings"] if each["cause"] == "inventory-outdated"]
    assert json.dumps(finding) == naming("scaler apply")
    team.scaler("apply")
    push(team, 220)
    assert_job_applies(team, 220)


def test_uncommitted_edits_are_refused_with_the_command_that_commits_them(team):
    team.edit(PODS, 200)
    assert refusal(team) == naming("uncommitted", "main.yml")
    command = team.apply(exit_code=3)["error"]["hint"].partition(";")[0]
    team.git(*shlex.split(command)[1:])
    assert_job_applies(team, 200)


def test_a_deleted_file_is_an_uncommitted_edit(team):
    team.write("group_vars/all/z.yml", f"{PODS}: 200\n")
    team.push()
    team.apply()
    (team.directory / "group_vars/all/z.yml").unlink()
    assert refusal(team) == naming("uncommitted", "z.yml")


def test_an_untracked_file_must_be_the_applied_one(team):
    team.apply()
    team.write("group_vars/all/z.yml", f"{PODS}: 200\n")
    assert refusal(team) == naming("does not track", "z.yml")
    confirm(team)
    (team.directory / "group_vars/all/z.yml").rename(team.root / "z.yml")
    assert refusal(team) == naming("does not track", "none")
    pull(team)
    shutil.copy(team.root / "z.yml", team.directory / "group_vars/all")
    team.edit("kubelet_config", "{eventBurst: 4321}")
    team.git("commit", "--all", "--message", "Edit")
    assert_job_applies(team, 200)
    assert team.kubelet("eventBurst") == 4321


def test_only_the_inventory_counts_in_a_larger_repository(team):
    repository = team.directory
    shutil.copytree(repository, repository / "clusters/prod", ignore=shutil.ignore_patterns(".git", "clusters"))
    team.commit()
    # The files at the top are now another cluster's.
    team.edit(PODS, 150)
    team.directory = team.hosts.checkout = repository / "clusters/prod"
    for value in (200, 220):
        team.edit(PODS, value)
        team.git("commit", "--message", "Edit", ".")
        team.write("notes.txt", "Not a variable.\n")
        assert_job_applies(team, value)
    team.git("reset", "--hard", "HEAD^")
    assert refusal(team) == naming(LACKS)


def test_hosts_that_were_added_without_commit_are_committed_before_the_next_edit(team):
    team.apply()
    for name in ("w3", "w4"):
        team.scaler("add-node", name, "--yes")
    team.job()
    team.commit()
    push(team, 220)
    pull(team)
    assert_job_applies(team, 220)
    assert {"w3", "w4"} <= set(team.workers())


def test_a_job_needs_both_the_applied_inventory_and_that_of_a_stale_run(team):
    push(team, 200)
    team.apply()
    team.use("timer")
    team.job("grow")
    team.use("laptop")
    push(team, 220)
    assert refusal(team) == naming("added w3", LACKS, "timer")
    team.use("timer")
    team.git("pull", "--no-rebase", "--no-edit")
    assert_job_applies(team, 220)


def test_a_host_that_a_killed_run_has_written_is_not_pruned(team, monkeypatch):
    team.apply()
    with monkeypatch.context() as killed:
        killed.setattr("scaler.applied.record.add_outcome", lambda *_: None)
        team.scaler("add-node", "w3", "--yes")
    team.use("timer")
    assert refusal(team) == naming("added w3")


def test_a_pod_with_its_inventory_in_a_secret_applies_only_the_last_one(team):
    def start_pod(name):
        shutil.copytree(team.root / "secret", team.root / name)
        team.use(name)

    push(team, 200)
    team.apply()
    shutil.copytree(team.directory, team.root / "secret", ignore=shutil.ignore_patterns(".git"))
    del team.kube.of("Node")["w1"]["metadata"]["labels"]["scaler.dev/pool"]
    start_pod("pod-1")
    assert team.job()["data"]["changed"]
    team.use("laptop")
    push(team, 220)
    assert_job_applies(team, 220)
    start_pod("pod-2")
    assert refusal(team) == naming("another directory", "copy the inventory")


def test_a_shallow_clone_must_reach_the_applied_commit(team):
    team.edit(PODS, 200)
    team.apply("--commit")
    team.move(w3="workers")
    push(team, 210)
    team.clone("ci-1", "--depth=1")
    team.apply()
    assert (team.kubelet(), "w3" in team.workers()) == (210, True)
    team.use("laptop")
    push(team, 215)
    push(team, 220)
    team.clone("ci-2", "--depth=1")
    assert refusal(team) == naming("git fetch --unshallow")
    team.git("fetch", "--unshallow")
    assert_job_applies(team, 220)


def test_a_shallow_clone_follows_the_commit_of_an_apply_with_nothing_to_do(team):
    team.edit(PODS, 200)
    confirm(team)
    team.apply("--commit")
    push(team, 220)
    team.clone("ci", "--depth=1")
    assert_job_applies(team, 220)


def test_a_removed_load_balancer_that_is_off_stays_removed_after_its_journal_has_expired(team):
    team.move(lb1="standby")
    team.apply("--prune", "--commit")
    team.git("push")
    team.hosts.lb_hosts.vrrp["lb2"].peers[:] = [team.host("lb1").address]
    team.hosts.power_off("lb1")
    team.expire_journals()
    pull(team)
    assert team.scaler("apply", "--check")["data"]["differs"] == []


def test_the_error_of_a_job_says_that_a_node_has_its_previous_files(team):
    push(team, 4321)
    pull(team)
    team.hosts.files_on_hosts.fatal.add("4321")
    assert team.job(exit_code=None)["error"]["message"] == naming("has its previous files back")
    assert team.kubelet() == 110


def test_without_git_a_directory_must_have_had_the_applied_values(tmp_path, monkeypatch, httpserver):
    team = Team(tmp_path, monkeypatch, httpserver, git=False)
    for value in (150, 200):
        team.edit(PODS, value)
        assert_job_applies(team, value)
    team.use("timer")
    team.edit("kubelet_config", "{eventBurst: 4321}")
    assert refusal(team) == naming("laptop", "another directory", "copy the inventory")
    shutil.copytree(tmp_path / "laptop", team.directory, dirs_exist_ok=True)
    assert_job_applies(team, 200)
    team.edit(PODS, 110)
    assert_job_applies(team, 110)


def test_only_a_person_discards_an_applied_edit(team):
    team.edit(PODS, 200)
    confirm(team)
    team.git("restore", ".")
    assert refusal(team) == naming(LACKS, "not committed")
    team.review_and_apply()
    assert team.kubelet() == 110
    push(team, 220)
    assert_job_applies(team, 220)


def test_line_ends_do_not_hide_the_applied_edit(team):
    team.edit(PODS, 200)
    text = team.variables()
    team.write("group_vars/all/main.yml", text.replace("\n", "\r\n"))
    confirm(team)
    team.write("group_vars/all/main.yml", text)
    team.commit()
    push(team, 220)
    pull(team)
    assert_job_applies(team, 220)


def test_the_content_of_a_file_is_a_setting(team):
    team.write("group_vars/all/files.yml", "worker_files: {/etc/motd: {src: motd}}\n")
    team.write("motd", "first\n")
    team.push()
    team.write("motd", "second\n")
    assert team.apply(exit_code=3)["error"]["message"] == naming("uncommitted")
    confirm(team)
    pull(team)
    assert refusal(team) == naming(LACKS)
    team.use("laptop")
    team.commit()
    team.write("motd", "third-greeting\n")
    team.push()
    pull(team)
    team.job()
    assert "w1" in team.hosts.files_on_hosts.hosts_with("third-greeting")


def test_a_job_does_not_restore_the_password_in_its_environment(team, monkeypatch):
    team.write("group_vars/all/logins.yml", LOGIN % "\"{{ lookup('env', 'LOGIN') }}\"")
    team.push()
    monkeypatch.setenv("LOGIN", "the-new-password")
    team.apply()
    monkeypatch.setenv("LOGIN", "the-old-password")
    assert refusal(team) == naming("$LOGIN")
    team.job("grow")
    assert refusal(team) == naming("$LOGIN")


def test_a_job_does_not_restore_the_result_of_its_lookup(team):
    team.write("group_vars/all/api.yml", API_SERVER)
    team.write("group_vars/workers.yml", "kube_apiserver_extra_args: \"{{ lookup('env', 'ARGS') }}\"\n")
    team.push()
    team.apply()
    # The fake evaluates no templates, and reads only group_vars/all.
    team.write("group_vars/all/api.yml", API_SERVER.replace("4321", "1234"))
    team.push()
    assert refusal(team) == naming("other values", "kube_apiserver_extra_args")


def test_a_killed_run_is_not_resumed_with_older_settings(team):
    push(team, 200)
    with team.killed(before("join_verified")):
        team.apply()
    team.use("timer")
    team.clock.sleep(120)
    team.scaler("unlock", "--i-checked")
    assert team.scaler("runs", "resume", "--yes", exit_code=3)["error"]["message"] == naming(LACKS)
    pull(team)
    team.scaler("runs", "resume", "--yes")
    assert team.kubelet() == 200


def test_a_killed_run_with_confirmed_edits_is_resumed_unattended(team):
    team.edit(PODS, 200)
    with team.killed(before("join_verified")):
        confirm(team)
    team.clock.sleep(120)
    team.scaler("runs", "resume", "--yes")
    assert team.kubelet() == 200


def test_bringing_the_api_back_does_not_make_a_stale_checkout_acceptable(team):
    def cut_power():
        if "m1 kube-apiserver" in team.hosts.files_on_hosts.log:
            raise PowerCutError

    push(team, 200)
    team.apply()
    team.write("group_vars/all/api.yml", API_SERVER)
    team.push()
    team.hosts.files_on_hosts.fatal.add("4321")
    team.hosts.files_on_hosts.acted.append(cut_power)
    with pytest.raises(PowerCutError):
        team.apply()
    team.hosts.files_on_hosts.acted.clear()
    assert team.kube.why_not_ready()
    team.use("timer")
    assert team.apply(exit_code=3)["error"]["message"] == naming(LACKS)
    assert team.hosts.ready(team.host("m1").address)


@pytest.mark.parametrize("are_journals_expired", [False, True])
def test_without_a_record_a_job_that_finds_nothing_to_do_starts_one(team, are_journals_expired):
    push(team, 200)
    team.apply()
    if are_journals_expired:
        team.expire_journals()
    del team.kube.objects[RECORD]
    team.use("timer")
    assert refusal(team) == naming("no record", "git pull")
    pull(team)
    assert_job_applies(team, 200)
    team.use("laptop")
    push(team, 220)
    pull(team)
    assert_job_applies(team, 220)


def test_an_apply_that_is_not_in_the_record_outdates_it(team):
    team.apply()
    push(team, 200)
    denial = Status(403, "Forbidden", "denied by a policy")
    team.kube.refuse = lambda request: denial if (request.verb, request.name) == ("update", RECORD[2]) else None
    assert naming("not recorded", "denied by a policy") in team.apply()["data"]["warnings"]
    team.use("timer")
    assert refusal(team) == naming("git pull")


def test_a_host_whose_join_is_not_recorded_is_not_pruned(team):
    team.scaler("add-node", "w3", "--yes", "--commit")
    team.expire_journals()
    del team.kube.objects[RECORD]
    team.review_and_apply()
    team.use("timer")
    team.review_and_apply()
    assert refusal(team) == naming(LACKS)


@pytest.mark.parametrize("fault", ["damaged", "newer"])
def test_a_record_that_cannot_be_read_needs_a_person(team, fault):
    team.apply()
    secret = team.kube.objects[RECORD]
    secret["data"] = {}
    if fault == "newer":
        secret["metadata"]["labels"]["scaler.dev/applied"] = "v3"
    push(team, 200)
    assert refusal(team) == naming("record")
    assert naming("may undo", "record") in team.review_and_apply()
    assert (team.kubelet(), bool(team.kube.objects[RECORD]["data"])) == (200, fault == "damaged")


def test_repairing_the_api_does_not_make_a_stale_checkout_acceptable(team):
    push(team, 200)
    team.apply()
    files = team.hosts.files_on_hosts
    files.fatal.add("4321")
    team.write("group_vars/all/api.yml", API_SERVER)
    files.install_unverified("m1", "kube-apiserver.service")

    team.use("timer")
    assert team.apply(exit_code=3)["error"]["message"] == naming(LACKS)
    assert (files.hosts_running("4321"), team.kubelet()) == (set(), 200)
    pull(team)
    assert_job_applies(team, 200)


def test_a_new_file_is_refused_with_the_commands_that_commit_it(team):
    push(team, 200)
    team.apply()
    team.write("group_vars/all/more.yml", "kubelet_max_pods: 150\n")
    hint = team.apply(exit_code=3)["error"]["hint"]
    for command in hint.split(";")[0].partition("then run: ")[2].split(" && "):
        team.git(*shlex.split(command)[1:])
    team.apply()
    assert team.kubelet() == 150


def test_a_stale_checkout_with_edits_can_pull_as_advised(team):
    push(team, 200)
    team.apply()
    team.use("timer")
    team.edit("kubelet_config", "{eventBurst: 50}")
    hint = team.apply(exit_code=3)["error"]["hint"]
    assert hint == naming("--allow-outdated --yes")
    team.git(*hint.partition(",")[0].split()[1:])
    assert "kubelet_max_pods: 200" in team.variables()
    assert "eventBurst: 50" in team.variables()


def test_no_job_brings_back_an_overruled_setting_that_a_later_commit_has(team):
    team.edit(PODS, 150)
    team.apply("--allow-outdated")
    team.use("timer")
    confirm(team)
    team.use("laptop")
    team.push()
    pull(team)
    assert refusal(team) == naming(OVERRULED, "maxPods")

    confirm(team)
    push(team, 110)
    assert_job_applies(team, 110)
