"""With a marked secret in every kind of variable and file, nothing that a command prints, stores or sends has one."""

from __future__ import annotations

import base64
import gzip
import json
import re
import shlex
import socket
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

import pytest
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.clients.clock import SystemClock
from scaler.clients.kube import kubeconfig
from scaler.clients.local import scaler_process, vault
from scaler.engine import journal
from scaler.errors import StepError
from scaler.model.redaction.known import SECRETS
from tests.fakes.endpoint import MovingCluster
from tests.fakes.upgrades import UpgradingCluster
from tests.git import add_all, git
from tests.unit.adopt.commands import KUBEASZ, start
from tests.unit.adopt.guides import M1
from tests.unit.cli.applying import move
from tests.unit.cli.command_tree import COMMANDS
from tests.unit.cli.commands import invoke_cli, run_json
from tests.unit.cli.marked_secrets import MARKED, assert_no_secret, output_of
from tests.unit.cli.vault_cluster import VaultCluster, kill
from tests.vault import encrypt, inline

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

__all__ = ["start"]
pytestmark = pytest.mark.ansible
VARIABLES = """
ansible_user: <zqx_user1>
ansible_password: zqx_Ssh
ansible_become_password: <zqx_Sudo>
containerd_proxy: http://ops:zqx_Proxy@localhost:3128
registries: {localhost: {username: nodes, password: zqx_Registry}}
containerd_config: {debug: {format: <zqx_Toml>}}
kubelet_environment: ["HTTPS_PROXY=http://ops:zqx_Url@localhost:3128", API_TOKEN=zqx_Named, <TZ=zqx_Entry>, GOGC=50]
kubelet_extra_args: {vendor-id: <zqx_Flag>, vendor-password: zqx_NamedFlag}
kubelet_config: {staticPodURLHeader: {X-Own: [zqx_Header]}}
worker_files: {/etc/plain.conf: plain.conf}
pools: {web: {kubelet_config: {staticPodURL: <zqx_Pool>}, worker_files: {/etc/encrypted.conf: encrypted.conf}}}
hooks:
  - {name: notify, command: [./program, --token, zqx_Hook, <zqx_Argument>], at: [after-add, after-drain, after-remove]}
"""
ENCRYPTED_VARIABLES = """
cluster_name: prod
kube_proxy_config: {showHiddenMetricsForVersion: zqx_WholeFile}
x_own: zqx_Unused
"""
# A host or a program quotes them in its error, without their names.
QUOTED = " ".join(MARKED.findall(VARIABLES + ENCRYPTED_VARIABLES))
JOBS = """
notify: [{mail: [ops@localhost.test], sendmail: PROGRAM, when: [failure, change]}]
jobs:
  grow: {schedule: daily, report: true, action: {do: scale, pool: web, to: 4}}
"""
SUCCEEDING = "#!/bin/sh\n"
OPTIONS = {name: {param.opts[0] for param in command.params} for name, command in COMMANDS.items()}
# Any other command runs without arguments. RUN is a join that was killed.
ARGUMENTS = {
    "add-node": "w4",
    "remove-node": "w2",
    "replace-node": "w2",
    "scale": "--pool web --to 4",
    "prefetch": "w4",
    "reboot": "w2 --run 'TOKEN=zqx_Command update'",
    "upgrade": "--to 1.27",
    "add-master": "m6 --allow-even",
    "remove-master": "m2 --allow-even",
    "replace-master": "m2 m6",
    "add-etcd": "e6 --allow-even",
    "remove-etcd": "e2 --allow-even",
    "add-loadbalancer": "w4",
    "remove-loadbalancer": "lb1",
    "set-endpoint": "--address 10.0.0.2:6443",
    "trust": "127.0.0.1",
    "autoscaler install": "--plan",
    "job show": "grow",
    "job run": "grow",
    # The checks are job check in a process of its own, which has no fakes.
    "job install": "--print crontab --skip-checks",
    "job uninstall": "--plan",
    "offline export": "archive.tar --plan",
    "offline import": "archive.tar",
    "pool show": "web",
    "pool create": "new --like web --size 1",
    "pool replace": "web new",
    "pool delete": "web",
    "pool autoscale": "web --min 1 --max 5",
    "runs prune": "--keep 1",
    "runs show": "RUN",
    "runs rollback": "RUN",
    "runs abandon": "RUN",
    "runs stop": "RUN",
}
# The others read no inventory. kubectl replaces scaler's process.
WITH_INVENTORY = [name for name, options in OPTIONS.items() if "--cluster" in options and name != "kubectl"]
# The fakes lack what these need, so only their errors are searched.
END_EARLY = {
    *("trust", "verify", "lint", "init", "restore", "autoscaler serve", "autoscaler install", "inventory digests"),
    *("offline import", "pool create", "pool replace", "pool check", "pool delete", "pool autoscale", "runs stop"),
}


class Upgrading(VaultCluster, UpgradingCluster):
    """Has the versions of its components too."""


class Moving(VaultCluster, MovingCluster):
    """Has real kubeconfigs too."""


@pytest.fixture(autouse=True)
def _in_this_process(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Run jobs' commands on the fakes, and open no connection."""

    def run_for_job(self: scaler_process.Commands, argv: Sequence[str], **_: object) -> scaler_process.CommandResult:
        result = CliRunner().invoke(app, argv, env={scaler_process.JOB_VARIABLE: self._job})
        return scaler_process.CommandResult(result.exit_code, scaler_process.envelope(result.stdout))

    def refuse(*_: object) -> None:
        raise ConnectionRefusedError

    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("SCALER_OFFLINE", "1")
    monkeypatch.setattr(scaler_process.Commands, "run", run_for_job)
    monkeypatch.setattr(socket, "getaddrinfo", partial(socket.getaddrinfo, flags=socket.AI_NUMERICHOST))
    monkeypatch.setattr(socket.socket, "connect", refuse)
    monkeypatch.setattr(socket.socket, "connect_ex", refuse)


def with_vault(variables: str) -> str:
    """Encrypt each <VALUE>."""
    return re.sub(r"<(.*?)>", lambda found: inline(found[1]), variables)


def plant(cluster: VaultCluster) -> VaultCluster:
    cluster.write("group_vars/all/more.yml", with_vault(VARIABLES))
    cluster.write("group_vars/all/vault.yml", encrypt(ENCRYPTED_VARIABLES))
    cluster.write("plain.conf", "password = zqx_PlainFile\n")
    cluster.write("encrypted.conf", encrypt("zqx_EncryptedFile\n"))
    received = shlex.quote(str(cluster.directory.parent / "received"))
    program = cluster.write(
        "program", f'#!/bin/sh\ncat >> {received}\nenv >> {received}\necho {QUOTED}\n[ "$1" = -t ]\n'
    )
    program.chmod(0o755)
    cluster.write("jobs.yaml", JOBS.replace("PROGRAM", str(program)))
    return cluster


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> VaultCluster:
    return plant(VaultCluster(tmp_path, monkeypatch, masters=1))


def cluster_for(command: str, directory: Path, monkeypatch: pytest.MonkeyPatch) -> VaultCluster:
    sizes = {
        "masters": 3 if command.endswith(("-master", "-endpoint")) else 1,
        "etcd": 3 if command.endswith("-etcd") else 0,
    }
    kind = {"upgrade": Upgrading, "set-endpoint": Moving}.get(command, VaultCluster)
    return kind(directory, monkeypatch, **sizes)


def arguments_of(command: str) -> list[str]:
    run = kill("join_verified", "add-node", "w4") if command.startswith("runs") else ""
    return shlex.split(ARGUMENTS.get(command, "").replace("RUN", run))


def stored(cluster: VaultCluster) -> Iterator[str]:
    """Yield journals, job records, reports, the input of hooks and of sendmail, and all objects in the API."""
    directory = cluster.directory.parent
    for path in (*directory.glob("state/**/*"), *directory.glob("*")):
        if path.is_file():
            yield path.read_text(errors="replace")
    yield str((cluster.kube.ever, cluster.kube.objects))
    for secret in cluster.kube.of("Secret").values():
        for content in map(base64.b64decode, secret.get("data", {}).values()):
            yield str(gzip.decompress(content) if content.startswith(b"\x1f\x8b") else content)


def shown_runs(directory: Path) -> Iterator[str]:
    for path in directory.glob("state/*/runs/*.jsonl"):
        show = ("runs", "show", path.stem, "--cluster", "prod")
        yield output_of(*show)
        yield output_of(*show, "--output", "json", "--html", "report.html")
        yield (directory / "report.html").read_text()


def fail_with_secrets(*_: object, **__: object) -> str:
    raise StepError(f"cannot use {QUOTED}", hint=QUOTED)


@pytest.mark.parametrize("form", ["jsonl", *(pytest.param(form, marks=pytest.mark.long) for form in ("text", "json"))])
@pytest.mark.parametrize("command", WITH_INVENTORY)
def test_no_command_lets_a_secret_out(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, command: str, form: str) -> None:
    """Plan or read in each format; then, in ``form``, run on hosts that fail, and on hosts that work."""
    cluster = plant(cluster_for(command, tmp_path, monkeypatch))
    arguments = arguments_of(command)

    def call(output: str, *wanted: str) -> str:
        cluster.clock.sleep(100)
        options = [*OPTIONS[command].intersection(wanted)]
        options += ["--output", output] if "--output" in OPTIONS[command] else []
        return output_of(*command.split(), "--cluster", "prod", *options, *arguments)

    outputs = [call("text", "--plan", "--verbose"), call("json", "--plan")]
    with monkeypatch.context() as patched:
        patched.setattr(cluster.fakes.playbooks, "fail", lambda *_: f"cannot use {QUOTED}")
        if "--yes" not in OPTIONS[command] and command != "job run":
            patched.setattr(cluster.fakes.ssh, "run", fail_with_secrets)
        outputs.append(call(form, "--yes", "--verbose"))
    outputs.append(call(form, "--yes"))
    if command not in END_EARLY:
        assert "internal error" not in "".join(outputs)
        # The hook fails, to quote the secrets.
        assert form == "text" or re.search('"ok": true|"hook-failed"', "".join(outputs[2:])), outputs[-1][-1000:]
    assert_no_secret(*outputs, *shown_runs(tmp_path), *stored(cluster))


@pytest.mark.parametrize("command", [name for name in WITH_INVENTORY if "--commit" in OPTIONS[name]])
def test_no_command_commits_a_secret(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, command: str) -> None:
    """Each file of the inventory is tracked, and has a new plain password."""
    cluster = cluster_for(command, tmp_path, monkeypatch)
    cluster.write("group_vars/all/more.yml", "")
    arguments = arguments_of(command)
    add_all(cluster.directory)
    git(cluster.directory, "commit", "--message", "Begin")
    plant(cluster)
    for file in cluster.directory.rglob("*.yml"):
        if not vault.is_encrypted(file.read_bytes()):
            file.write_text(file.read_text() + "# ansible_become_password: zqx_Comment\n")
    options = OPTIONS[command] & {"--yes", "--commit"}
    output = output_of(*command.split(), "--cluster", "prod", *options, "--output", "json", *arguments)
    assert_no_secret(output, git(cluster.directory, "log", "--patch", "--all"))
    assert command in END_EARLY or "secret-in-commit" in output


@pytest.mark.parametrize("is_refresh", [False, True])
def test_git_add_takes_no_secret_of_adopt(start: Any, tmp_path: Path, *, is_refresh: bool) -> None:
    start(replace(KUBEASZ, files={"/registry-key.pem": "zqx_ModelFile\n"}, cni_key="zqx_PodFile"))
    user = {"token": "zqx_Administrator"}
    (tmp_path / "given").write_bytes(kubeconfig.render("https://localhost", "Y2E=", user))
    options = ("--with-keys", "--with-secrets", f"--kubeconfig={tmp_path}/given", "--name=prod")
    if is_refresh:
        output_of("adopt", M1, "--name=prod")
    output = output_of("adopt", "--refresh" if is_refresh else M1, *options)
    written = "".join(file.read_text() for file in (tmp_path / "prod").rglob("*") if file.is_file())
    assert set(MARKED.findall(written)) >= {"zqx_ModelFile", "zqx_Administrator"}
    assert "PRIVATE KEY" in written
    add_all(tmp_path / "prod")
    staged = git(tmp_path / "prod", "diff", "--cached")
    assert_no_secret(output, staged)
    assert "PRIVATE KEY" not in staged


def test_a_failed_job_reports_the_cause_without_secrets(
    cluster: VaultCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(SystemClock, "now", lambda _: cluster.clock.now())
    cluster.fakes.playbooks.fail = lambda *_: f"cannot use {QUOTED} zqx_PlainFile zqx_EncryptedFile"
    output = output_of("job", "run", "grow", "--cluster", "prod")
    assert "Subject:" in (tmp_path / "received").read_text()
    assert "cannot use *** ***" in next(tmp_path.glob("state/prod/jobs/grow/*.html")).read_text()
    assert_no_secret(output, *stored(cluster))


def test_a_traceback_has_no_secret(cluster: VaultCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cluster.fakes.playbooks, "fail", lambda *_: getattr(cluster, QUOTED))
    output = output_of("add-node", "w4", "--yes", "--cluster", "prod")
    assert "Traceback" in output
    assert_no_secret(output, *stored(cluster))


def test_an_inventory_that_ansible_reads_has_the_same_secrets(cluster: VaultCluster) -> None:
    cluster.write("group_vars/workers.yml", "ansible_group_priority: 2")
    output = output_of("inventory", "show", "--cluster", "prod", "--output", "json")
    assert '"showHiddenMetricsForVersion": "***"' in output
    assert_no_secret(output)


@pytest.mark.parametrize("action", ["resume", "rollback"])
@pytest.mark.parametrize("host", ["w4", "w4=ADDRESS"])
def test_a_run_continues_with_the_real_values(
    cluster: VaultCluster, monkeypatch: pytest.MonkeyPatch, action: str, host: str
) -> None:
    cluster.write("program", SUCCEEDING)
    if host != "w4":
        move(cluster, w4="")
    run = kill("worker_installed", "add-node", host.replace("ADDRESS", cluster.host("w4").address))
    assert_no_secret(*stored(cluster))
    sent = []
    play = cluster.fakes.playbooks.run

    def record(playbook: str, hosts: Any, *arguments: Any, **options: Any) -> object:
        sent.append((hosts, options["host_variables"]))
        return play(playbook, hosts, *arguments, **options)

    monkeypatch.setattr(cluster.fakes.playbooks, "run", record)
    SECRETS.forget()
    assert run_json("runs", action, run, "--yes").get("error") is None
    assert {"zqx_user1", "zqx_Url", "zqx_Entry", "zqx_Flag", "zqx_WholeFile"} <= set(MARKED.findall(str(sent)))
    assert "***" not in str(sent)


def test_a_reboot_continues_only_with_its_real_command(cluster: VaultCluster) -> None:
    cluster.write("program", SUCCEEDING)
    reboot = ("reboot", *shlex.split(ARGUMENTS["reboot"]))
    run = kill("command_run", *reboot)
    assert "scaler reboot w2" in run_json("runs", "resume", "--yes")["error"]["hint"]
    result = run_json(*reboot, "--yes")
    assert (result["exit_code"], result["data"]["plan"]["resumes"]) == (0, run)
    assert_no_secret(str(result), *stored(cluster))


def test_an_old_journal_is_redacted_after_its_secrets_have_left_the_inventory(
    cluster: VaultCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster.fakes.playbooks.fails["worker_install.yml", "w4"] = "cannot use zqx_Flag zqx_Entry zqx_Url"
    with monkeypatch.context() as patched:
        patched.setattr(journal, "without_secrets", lambda event: event)
        invoke_cli("add-node", "w4", "--yes")
    assert "zqx_Flag" in "".join(stored(cluster))
    cluster.write("group_vars/all/more.yml", with_vault("ansible_user: <zqx_user1>"))
    shown = list(shown_runs(tmp_path))
    assert ["cannot use *** *** ***" in text for text in shown] == [True] * 3
    assert_no_secret(*shown)


def test_a_plan_does_not_show_the_secret_that_it_replaces(cluster: VaultCluster) -> None:
    assert run_json("apply", "--yes").get("error") is None
    assert cluster.files_on_hosts.hosts_with("zqx_Flag") == {"m1", "w1", "w2", "w3"}
    assert cluster.files_on_hosts.hosts_with("***") == set()
    cluster.write("group_vars/all/more.yml", with_vault(VARIABLES.replace("zqx_", "zqx_new")))
    output = output_of("apply", "--plan", "--verbose", "--cluster", "prod")
    assert "--vendor-id=***" in output
    assert_no_secret(output)


def test_common_secrets_damage_neither_output_nor_journal(cluster: VaultCluster) -> None:
    values = ("w4", "prod", "1", '"', "done", "add-node", "resume", "worker_installed", cluster.host("w4").address)
    flags = {f"flag{number}": value for number, value in enumerate(values)}
    cluster.write("group_vars/all/vault.yml", encrypt(json.dumps({"kubelet_extra_args": flags})))
    run = kill("worker_installed", "add-node", "w4")
    shown = run_json("runs", "show", run)["data"]
    assert (shown["change"], shown["hosts"], shown["events"][-1]["step"]) == ("add-node", ["w4"], "worker_installed")
    assert f"scaler runs resume {run} --cluster prod" in shown["next"]
    assert shown["plan"]["hosts"][0]["variables"]["kubelet_extra_args"] == dict.fromkeys(flags, "***")
    assert run_json("runs", "resume", "--yes")["data"]["added"] == ["w4"]
    assert cluster.fakes.playbooks.hosts["w4"].variables["kubelet_extra_args"] == flags
