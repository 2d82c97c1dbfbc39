"""Run the snippets of the page on Terraform against a fake cluster."""

from __future__ import annotations

import re
import shlex
import shutil
import subprocess
import textwrap
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import yaml

from scaler.clients.ssh.known_hosts import keys_of
from scaler.inventory import reading
from tests.fakes.whole_cluster import WholeCluster
from tests.servers.rig import run_here
from tests.unit.cli.commands import opened

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster

pytestmark = pytest.mark.skipif(not shutil.which("jq"), reason="the page needs jq")

ROOT = Path(__file__).parents[3]
PAGE = ROOT / "docs" / "how-to" / "use-terraform.md"
# tofu prints what OpenTofu 1.11.5 printed for the page's outputs. scaler passes its arguments to the test.
PROGRAMS = """
tofu() {
    case "$*" in
    "output -json hosts")
        echo '{"w4":{"ansible_host":"10.0.0.44","pool":"web"},"w5":{"ansible_host":"10.0.0.45","pool":"web"}}';;
    "output -raw known_hosts")
        printf %s '10.0.0.44 ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAID0KqgM5VKikbn8JXykAi9R9XTLzARz7eFv1ByagcXiZ
10.0.0.45 ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIMmHu+YclSxBpU/Ul2P0mqLbGgUeD3EzOYa6T3RpdnRu';;
    *) return 1;;
    esac
}
exec 3>&1 >/dev/null
scaler() { echo "$*" >&3; read -r code; cat scaler.out; return "$code"; }
"""


def snippets(language: str) -> list[str]:
    found = re.findall(rf"(?s)```{language}\n(.*?) *```", PAGE.read_text(encoding="utf-8"))
    return [textwrap.dedent(snippet) for snippet in found]


def run_shell(snippet: str, directory: Path) -> int:
    command = ["sh", "-ec", PROGRAMS + snippet]
    with subprocess.Popen(command, cwd=directory, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as shell:
        assert shell.stdout
        for line in shell.stdout:
            code, output = run_here(shlex.split(line))
            (directory / "scaler.out").write_text(output)
            print(code, file=shell.stdin, flush=True)
    return shell.returncode


def edit_hosts(path: Path, snippet: str) -> None:
    """List w4 and w5 as ``snippet`` does, beside the other hosts."""
    tree = yaml.safe_load(path.read_text())
    groups = tree["all"]["children"]
    groups["standby"] = {"hosts": {}}
    groups["workers"]["hosts"].pop("w5", None)
    for group, content in yaml.safe_load(snippet).items():
        groups[group]["hosts"] |= content["hosts"]
    path.write_text("# A comment.\n" + yaml.safe_dump(tree))


class ClusterFromFiles(WholeCluster):
    """Takes the addresses and pools of w4 and w5 from the inventory's files."""

    def _read(self) -> Cluster:
        groups = reading.inspect(self.directory).groups
        listed = (*groups["workers"], *groups["standby"])
        return super()._read().with_hosts(host for host in listed if host.name in {"w4", "w5"})


@pytest.mark.long
@pytest.mark.parametrize("is_reviewed", [False, True])
def test_machines_join_and_leave(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, is_reviewed: bool) -> None:
    directory = tmp_path / "inventories" / "prod"
    # Without the cluster's variables, this would be another tool's inventory, in which scaler ignores ``pool``.
    shutil.copytree(ROOT / "inventories" / "example" / "group_vars", directory / "group_vars")
    cluster = ClusterFromFiles(directory, masters=1, standby=("w4", "w5"))
    opened(cluster, monkeypatch, tmp_path)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("scaler.cli.run_change.confirm", lambda *_, **__: None)
    write_variables, trust, apply, prune, plan, apply_plan = snippets("sh")
    with_workers, with_standby = snippets("yaml")

    assert run_shell(write_variables, tmp_path) == 0
    edit_hosts(directory / "hosts.yml", with_workers)
    assert run_shell(trust, tmp_path) == 0
    assert keys_of(directory / "known_hosts", cluster.host("w5").address)
    assert run_shell(plan + apply_plan if is_reviewed else apply, tmp_path) == 0
    assert cluster.kube.of("Node")["w5"]["metadata"]["labels"]["scaler.dev/pool"] == "web"

    edit_hosts(directory / "hosts.yml", with_standby)
    edited = (directory / "hosts.yml").read_text()
    if is_reviewed:
        assert run_shell(apply_plan, tmp_path) == 5
    assert run_shell(plan + apply_plan if is_reviewed else prune, tmp_path) == 0
    assert set(cluster.kube.of("Node")) == {"m1", "w1", "w2", "w3", "w4"}
    assert (directory / "hosts.yml").read_text() == edited
