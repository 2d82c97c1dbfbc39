"""An inventory of a release gets the profile and the features of its running nodes, once."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients import kube
from scaler.clients.ssh import SshResult
from scaler.install import settings_record
from scaler.inventory import reading
from scaler.inventory.editing import variable_edits
from scaler.nodes import node_variables
from scaler.nodes.join import outdated_settings
from scaler.session import session as sessions
from tests.fakes.context import host, hosts
from tests.fakes.session import FakeSession, Opened, session
from tests.fakes.ssh import FakeMachine
from tests.golden.templates import rendered
from tests.messages import naming
from tests.released.conftest import scaler
from tests.released.shape import RELEASES

if TYPE_CHECKING:
    from scaler.model.inventory import Host

UNSET = dict.fromkeys(("scaler_profile", "cni_masquerade", "reserve_resources"))
OF_LEGACY: dict[str, Any] = {"scaler_profile": "legacy", "cni_masquerade": False, "reserve_resources": False}
OF_CIS: dict[str, Any] = {"scaler_profile": "cis", "cni_masquerade": True, "reserve_resources": True}
LEGACY_LINES = "scaler_profile: legacy\ncni_masquerade: false\nreserve_resources: false\n"
INVENTORIES = [
    path.parent for path in sorted(RELEASES.glob("*/inventories/*/hosts.yml")) if not (path.parent / "layout").exists()
]
RELEASED = (RELEASES / "4fe46c8/inventories/bar-days/group_vars/all.yml").read_text()
KUBELETS = {
    "legacy": (Path(__file__).parents[1] / "golden/legacy/kubelet.service").read_text(),
    "cis": rendered("kubelet/kubelet.service", "1.37"),
}


class Site:
    """A fake cluster with the variables' file of a release; ``nodes`` has what each node was installed with."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch, **groups: Any) -> None:
        new = hosts("n1")
        self.session: FakeSession = session(directory, new, standby=new, **groups, **UNSET)
        self.nodes = {"m1": OF_LEGACY}
        self.file = directory / "group_vars/all.yml"
        self.file.parent.mkdir()
        self.file.write_text(RELEASED)
        self.session.fakes.ssh.programs.append(self._answer)
        self.given: dict[str, Any] = {}
        self.session.fakes.playbooks.programs["worker_install.yml"] = self._install
        monkeypatch.setenv("SCALER_STATE_DIR", str(directory / "state"))
        monkeypatch.setattr(sessions, "read_cluster", lambda _: self.session.cluster)
        monkeypatch.setattr(sessions, "opened", lambda _: Opened(self.session))

    def _answer(self, host: Host, argv: list[str], _stdin: str) -> SshResult | None:
        if "running.read" not in argv:
            return None
        if host.name not in self.nodes:
            return SshResult(1, "", "broken disk")
        installed = dict(self.nodes[host.name])
        command = KUBELETS[str(installed.pop("scaler_profile"))].split()
        found = {"components": {"kubelet": command}, "certificates": {}, "features": installed}
        return SshResult(0, json.dumps(found), "")

    def _install(self, host: Host, variables: dict[str, Any], _check: bool) -> str:  # noqa: FBT001 - a callback
        self.given = {name: variables[name] for name in UNSET}
        self.session.fakes.playbooks._place("worker_install.yml", host.name, variables)
        return ""


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Site:
    return Site(tmp_path, monkeypatch)


@pytest.mark.parametrize("released", INVENTORIES, ids=lambda path: f"{path.parents[1].name}-{path.name}")
def test_an_inventory_gets_three_lines_and_keeps_all_others(released: Path, tmp_path: Path) -> None:
    shutil.copytree(released, tmp_path / "copy")
    file = tmp_path / "copy/group_vars/all.yml"
    contents = variable_edits.with_unset(reading.read(tmp_path / "copy"), OF_LEGACY)
    assert list(contents) == [file]
    assert contents[file].replace(LEGACY_LINES, "") == file.read_text()
    file.write_text(contents[file])
    assert reading.read(tmp_path / "copy").settings.model_dump(include=set(UNSET)) == OF_LEGACY


def test_a_null_gets_the_value_in_its_own_line(site: Site) -> None:
    site.file.write_text(RELEASED + "reserve_resources: null  # as the nodes\n")
    scaler("add-node", "n1", "--yes")
    assert site.file.read_text().endswith("\nreserve_resources: false  # as the nodes\n")


@pytest.mark.parametrize("installed", [OF_LEGACY, OF_CIS])
def test_a_new_worker_is_like_the_running_nodes_and_the_inventory_says_so(site: Site, installed: Any) -> None:
    site.nodes["m1"] = installed
    scaler("add-node", "n1", "--yes")
    lines = "".join(f"{name}: {str(value).lower()}\n" for name, value in installed.items())
    assert site.given == installed
    assert site.file.read_text() == RELEASED.replace("cluster_name: bar-days\n", f"cluster_name: bar-days\n{lines}")


def test_the_plan_shows_the_lines_and_writes_nothing(site: Site) -> None:
    assert naming(str(site.file), "scaler_profile: legacy") in scaler("add-node", "n1", "--plan")["data"]["warnings"]
    assert site.file.read_text() == RELEASED


def test_a_variable_that_is_set_stays(site: Site) -> None:
    cluster = site.session.cluster
    settings = cluster.settings.model_copy(update={"reserve_resources": True})
    site.session.use(cluster.model_copy(update={"settings": settings}))
    site.file.write_text(RELEASED + "reserve_resources: true\n")
    scaler("add-node", "n1", "--yes")
    assert site.given == OF_LEGACY | {"reserve_resources": True}
    assert site.file.read_text().count("reserve_resources") == 1


def test_a_run_works_if_the_variables_cannot_be_written(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    # Root may write anywhere but to a read-only mount.
    access = os.access
    monkeypatch.setattr(os, "access", lambda path, mode: path != site.file.parent and access(path, mode))
    scaler("add-node", "n1", "--yes")
    assert (site.given, site.file.read_text()) == (OF_LEGACY, RELEASED)


def test_a_join_is_refused_and_nothing_is_stored_if_no_node_can_be_read(site: Site) -> None:
    site.nodes.clear()
    error = scaler("add-node", "n1", "--yes", ends=5)["error"]
    assert error["message"].splitlines() == [naming(*UNSET), naming("m1", "broken disk")]
    assert (site.file.read_text(), site.given) == (RELEASED, {})


def test_a_worker_is_read_if_no_master_answers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    site = Site(tmp_path, monkeypatch, workers=(host("w1", 2),))
    site.nodes = {"w1": OF_CIS}
    scaler("add-node", "n1", "--yes")
    assert site.given == OF_CIS


def test_a_value_in_which_the_nodes_differ_is_not_stored(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    site = Site(tmp_path, monkeypatch, masters=(host("m1", 1), host("m2", 3)))
    site.session.fakes.ssh.machines["m2"] = FakeMachine({})
    site.nodes["m2"] = OF_LEGACY | {"reserve_resources": True}
    node_variables.take_from_nodes(site.session)
    assert [each.cause for each in node_variables.describe(site.session)] == ["nodes-differ", "variables-written"]
    node_variables.write(site.session, site.session.fakes.context.plan)
    assert site.file.read_text().replace("scaler_profile: legacy\ncni_masquerade: false\n", "") == RELEASED


def test_nodes_that_were_up_to_date_still_are(site: Site) -> None:
    def outdated() -> tuple[str, ...]:
        return outdated_settings.compare(site.session.cluster, kube.nodes(site.session.kube)).outdated

    cluster = site.session.cluster
    site.session.kube.annotate(
        ["m1"], {settings_record.ANNOTATION: settings_record.digest(cluster, cluster.masters[0], master=True)}
    )
    scaler("add-node", "n1", "--yes")
    assert (site.session.cluster.unwritten_variables, outdated()) == ((), ())


def test_commit_includes_the_variables(site: Site) -> None:
    def git(*argv: str) -> str:
        identity = ("-c", "user.name=a", "-c", "user.email=a@localhost")
        return subprocess.run(
            ["git", "-C", site.session.cluster.directory, *identity, *argv], check=True, capture_output=True, text=True
        ).stdout

    git("init")
    git("add", "hosts.yml", "group_vars")
    git("commit", "-m", "first")
    scaler("add-node", "n1", "--yes", "--commit")
    assert git("show", "--name-only", "--format=").split() == ["group_vars/all.yml", "hosts.yml"]
