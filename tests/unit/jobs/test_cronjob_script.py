"""What the pod of a CronJob does around scaler, with real git."""

from __future__ import annotations

import os
import signal
import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest

from scaler.clients.local.process import run

SCRIPT = Path(__file__).parents[3] / "scripts" / "cronjob.sh"
IDENTITY = ("-c", "user.name=ops", "-c", "user.email=ops@example.org")


@dataclass
class Pod:
    """A remote, the checkout of an operator, the pods' volume, and a scaler that runs its argument in the checkout."""

    root: Path

    def git(self, directory: str, *argv: str) -> str:
        return run(["git", "-C", str(self.root / directory), *IDENTITY, *argv]).out

    def edit(self, name: str, text: str) -> None:
        """Change a file as the operator."""
        (self.root / "laptop" / name).write_text(text)
        for argv in (("add", name), ("commit", "-m", "Edit"), ("push", "../remote", "HEAD:main")):
            self.git("laptop", *argv)

    def pushed(self, name: str, branch: str = "main") -> str:
        return self.git("remote", "show", f"{branch}:{name}")

    def start(self, job: str) -> subprocess.Popen[str]:
        env = {
            "PATH": f"{self.root / 'bin'}:{os.environ['PATH']}",
            "CHECKOUT": str(self.root / "state" / "a checkout"),
            "FILES": str(self.root / "files"),
            "REPOSITORY": str(self.root / "remote"),
            "BRANCH": "main",
        }
        return subprocess.Popen([SCRIPT, job], env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def run(self, job: str) -> tuple[int, str]:
        with self.start(job) as process:
            out, _ = process.communicate(timeout=60)
        return process.returncode, out


@pytest.fixture
def pod(tmp_path: Path) -> Pod:
    made = Pod(tmp_path)
    for name in ("bin", "files/pki"):
        (tmp_path / name).mkdir(parents=True)
    (tmp_path / "files/pki/ca.crt").write_text("CA\n")
    (tmp_path / "bin/scaler").write_text('#!/bin/sh\ncd "$CHECKOUT" && eval "$1"\n')
    (tmp_path / "bin/scaler").chmod(0o755)
    os.mkfifo(tmp_path / "gate")
    made.git(".", "init", "--bare", "--initial-branch=main", "remote")
    made.git(".", "init", "laptop")
    made.edit("hosts.yml", "m1\n")
    return made


def test_a_change_is_pushed_also_after_a_failure_and_the_files_of_the_secret_are_not(pod: Pod) -> None:
    assert pod.run("cat pki/ca.crt; echo n1 >>hosts.yml; exit 2") == (2, "CA\n")
    assert pod.pushed("hosts.yml") == "m1\nn1\n"
    assert pod.git("remote", "ls-tree", "-r", "--name-only", "main") == "hosts.yml\n"


def test_each_run_gets_what_others_pushed_and_a_skipped_one_succeeds(pod: Pod) -> None:
    assert pod.run("exit 31") == (0, "")
    pod.edit("hosts.yml", "m2\n")
    assert pod.run("cat hosts.yml") == (0, "m2\n")


def test_a_job_does_not_run_on_an_inventory_that_could_not_be_pulled(pod: Pod) -> None:
    pod.run("true")
    (pod.root / "remote").rename(pod.root / "away")
    assert pod.run("echo ran") == (1, "")


def test_a_change_that_could_not_be_pushed_fails_the_pod_and_is_pushed_by_the_next(pod: Pod) -> None:
    assert pod.run('echo n1 >>hosts.yml; mv "$REPOSITORY" "$REPOSITORY.away"')[0] == 1
    (pod.root / "remote.away").rename(pod.root / "remote")
    pod.edit("jobs.yaml", "jobs: {}\n")
    assert (pod.run("true")[0], pod.pushed("hosts.yml"), pod.pushed("jobs.yaml")) == (0, "m1\nn1\n", "jobs: {}\n")


def test_a_change_that_conflicts_is_pushed_to_a_branch_of_its_own(pod: Pod) -> None:
    assert pod.run("echo n1 >>hosts.yml; kill -KILL $PPID")[0] == -signal.SIGKILL
    pod.edit("hosts.yml", "m1\nn2\n")
    assert pod.run("echo ran")[0] == 1
    (rescue,) = set(pod.git("remote", "branch", "--format=%(refname:short)").split()) - {"main"}
    assert (pod.pushed("hosts.yml", rescue), pod.run("cat hosts.yml")) == ("m1\nn1\n", (0, "m1\nn2\n"))


def test_what_a_killed_git_left_is_not_pushed(pod: Pod) -> None:
    pod.run("touch .git/updating .git/index.lock; : >hosts.yml; kill -KILL $PPID")
    assert (pod.run("cat hosts.yml"), pod.pushed("hosts.yml")) == ((0, "m1\n"), "m1\n")


def test_sigterm_reaches_the_job_whose_end_is_awaited(pod: Pod) -> None:
    with pod.start("trap 'echo n1 >>hosts.yml; exit 10' TERM; echo ready; read -r _ <>../../gate") as process:
        assert process.stdout
        assert process.stdout.readline() == "ready\n"
        process.terminate()
        assert process.wait(60) == 10
    assert pod.pushed("hosts.yml") == "m1\nn1\n"


def test_the_checkout_does_not_change_under_a_running_job(pod: Pod) -> None:
    with pod.start("echo ready; read -r _ <../../gate") as first:
        assert first.stdout
        assert first.stdout.readline() == "ready\n"
        pod.edit("hosts.yml", "m2\n")
        second = pod.run("cat hosts.yml")
        (pod.root / "gate").write_text("\n")
    assert (second, first.returncode) == ((0, "m1\n"), 0)
