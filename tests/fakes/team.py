"""Colleagues with their own checkouts, state directories and timers, and one fake cluster. git is the real one."""

from __future__ import annotations

import hashlib
import os
import re
import shutil
import socket
from typing import TYPE_CHECKING, Any

import yaml

from scaler.change import host_plans
from scaler.clients.local import git as git_gateway
from scaler.clients.local.process import run
from scaler.model.inventory import Settings
from scaler.model.plans.plan import Plan
from tests.fakes.control_plane import parse_yaml
from tests.fakes.scheduled import Scheduled
from tests.fakes.whole_cluster import WholeCluster
from tests.unit.cli.applying import move
from tests.unit.cli.commands import opened

if TYPE_CHECKING:
    from pathlib import Path

    import pytest
    from pytest_httpserver import HTTPServer

    from scaler.clients.local.process import Completed
    from scaler.model.inventory import Cluster

KEPT_JOURNALS = 50
_JOBS: dict[str, dict[str, Any]] = {
    "apply": {"action": {"do": "apply", "prune": True, "max_unavailable": 4}},
    "grow": {"action": {"do": "scale", "workers": "+1"}, "commit": True},
}


class CheckedOutCluster(WholeCluster):
    """Reads its hosts and variables from the ``checkout`` that is in use."""

    def __init__(self, directory: Path) -> None:
        self.checkout = directory
        super().__init__(directory, masters=1, workers=2, standby=("w3", "w4"))
        self._first_settings = self.settings.model_dump(exclude_unset=True)
        # A kubelet reads its certificates when it restarts.
        for name in ("w3", "w4"):
            shutil.copytree(self.place("w1"), self.place(name), dirs_exist_ok=True)

    def groups(self) -> dict[str, list[str]]:
        children = parse_yaml((self.checkout / "hosts.yml").read_text())["all"]["children"]
        return {name: list((group or {}).get("hosts") or ()) for name, group in children.items()}

    def _read(self) -> Cluster:
        if self.checkout == self.directory:
            return super()._read()
        variables: dict[str, Any] = {}
        for file in sorted(self.checkout.glob("group_vars/all/*.yml")):
            variables |= yaml.safe_load(file.read_text()) or {}
        settings = {name: variables.pop(name) for name in variables.keys() & Settings.model_fields}
        self.role_variables = {"all": variables}
        hosts_file = self.checkout / "hosts.yml"
        update = {
            "directory": self.checkout,
            "hosts_file": hosts_file,
            "hosts_digest": hashlib.sha256(hosts_file.read_bytes()).hexdigest(),
            "settings": Settings.model_validate(self._first_settings | settings),
        }
        self.context.cluster = super()._read().model_copy(update=update)
        return self.context.cluster


class Team(Scheduled):
    """Begins on the machine ``laptop``; the machine ``timer`` has a copy of the same inventory."""

    def __init__(self, root: Path, monkeypatch: pytest.MonkeyPatch, receiver: HTTPServer, *, git: bool = True) -> None:
        self.root, self._monkeypatch = root, monkeypatch
        self.hosts = CheckedOutCluster(root)
        self.host = self.hosts.host
        opened(self.hosts, monkeypatch, root)
        super().__init__(root, self.hosts.kube, monkeypatch, receiver)
        self.kube.cidrs += [f"10.244.{number}.0/24" for number in range(40, 99)]
        for node in self.workers().values():
            node["metadata"].setdefault("labels", {})["scaler.dev/pool"] = "web"
        monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
        monkeypatch.setattr(git_gateway, "run", self._run_on_the_clock)
        monkeypatch.setattr(socket, "gethostname", lambda: self.directory.name)
        monkeypatch.setattr(os, "fsync", lambda _: None)
        self.write_jobs("UTC", **{name: {"schedule": "02:00", **job} for name, job in _JOBS.items()})
        self.use("laptop")
        self.write("group_vars/all/main.yml", "kubelet_max_pods: 110\n\n\n\nkubelet_config: {eventBurst: 100}\n")
        for name in ("hosts.yml", "jobs.yaml"):
            shutil.copy(root / name, self.directory)
        # The hosts were installed with this inventory.
        for bundles in self.hosts.files_on_hosts._bundles.values():
            bundles.update(dict.fromkeys(bundles, self.hosts._read()))
        if git:
            self._publish()
        else:
            shutil.copytree(self.directory, root / "timer")

    def _publish(self) -> None:
        self.git("init", "--bare", "--initial-branch=main", str(self.root / "origin"))
        self.git("init", "--initial-branch=main")
        self.git("remote", "add", "origin", str(self.root / "origin"))
        self.commit()
        self.git("push", "--set-upstream", "origin", "main")
        self.clone("timer")
        self.use("laptop")

    def use(self, machine: str) -> None:
        self.directory = self.hosts.checkout = self.root / machine
        self._monkeypatch.setenv("SCALER_STATE_DIR", str(self.root / f"state-{machine}"))

    # The inventory.

    def write(self, name: str, text: str) -> None:
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    def variables(self) -> str:
        return (self.directory / "group_vars/all/main.yml").read_text()

    def edit(self, name: str, value: object) -> None:
        self.write("group_vars/all/main.yml", re.sub(rf"{name}: .*", f"{name}: {value}", self.variables()))

    def move(self, **groups_by_host: str) -> None:
        move(self, **groups_by_host)  # type: ignore[arg-type]

    def git(self, *argv: str, check: bool = True) -> Completed:
        self.clock.sleep(10)
        identity = ("-c", "user.name=Ops", "-c", "user.email=ops@example.com")
        return self._run_on_the_clock(["git", *identity, *argv], cwd=self.directory, check=check)

    def _run_on_the_clock(self, argv: list[str], **options: Any) -> Completed:
        now = self.clock.now().isoformat(timespec="seconds")
        return run(argv, env={"GIT_AUTHOR_DATE": now, "GIT_COMMITTER_DATE": now}, **options)

    def commit(self) -> None:
        self.git("add", "--all")
        self.git("commit", "--allow-empty", "--message", "Edit")

    def push(self) -> None:
        self.commit()
        self.git("push")

    def clone(self, machine: str, *options: str) -> None:
        self.git("clone", *options, (self.root / "origin").as_uri(), str(self.root / machine))
        self.use(machine)

    # The cluster.

    def apply(self, *options: str, exit_code: int | None = 0) -> Any:
        return self.scaler("apply", "--yes", "--max-unavailable=4", *options, exit_code=exit_code)

    def review_and_apply(self, *options: str) -> list[str]:
        """Apply as a person who reads the plan; return its warnings."""
        planned = self.apply(*options, "--plan")["data"]
        self.apply(*options, "--expect", planned["digest"], "--allow-outdated")
        return list(planned["plan"]["warnings"])

    def job(self, name: str = "apply", exit_code: int | None = 0) -> Any:
        return self.scaler("job", "run", name, exit_code=exit_code)

    def expire_journals(self) -> None:
        """Make so many runs on a third machine that the cluster deletes all present journals."""
        session = self.hosts.session()
        with self._monkeypatch.context() as patched:
            for _ in range(KEPT_JOURNALS):
                self.clock.sleep(1)
                patched.setenv("SCALER_STATE_DIR", str(self.root / f"state-{self.clock.monotonic()}"))
                session.begin_planning()
                host_plans.run(session, Plan(change="prefetch", cluster="prod", hosts=(), steps=(), adds_to=""), [])

    def kubelet(self, key: str = "maxPods") -> Any:
        """Return a setting of the master's kubelet."""
        return parse_yaml(self.hosts.files_on_hosts.files("m1")["/var/lib/kubelet/config.yaml"].text)[key]
