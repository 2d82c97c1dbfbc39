"""scaler lint on running hosts: no finding in what scaler set up, and each planted error with host and line."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest

from scaler.lab import cgroups
from tests.lab.conftest import running_cluster

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.long

DROP_IN = "/etc/systemd/system/kubelet.service.d/50-planted.conf"
ENVIRONMENT = "/etc/default/planted"
CONFIG = "/var/lib/kubelet/config.yaml"
HOST = "m1"


class Linted(NamedTuple):
    code: int
    data: dict[str, Any]

    def errors(self, at: str = "") -> set[tuple[str, str, int, str]]:
        """Return host, file, line and check of the errors of now, or of those at a version."""
        return {
            (f["host"], f["file"], f["line"], f["check"])
            for f in self.data["findings"]
            if f["error"] and (f["at"] == at if at else f["now"])
        }


def lint(cluster: Cluster, *argv: str) -> Linted:
    done = cluster.scaler("lint", *argv, "--cluster", cluster.where.name, "--output", "json")
    assert done.out, done.err
    envelope = json.loads(done.out)
    assert envelope["exit_code"] == done.status
    return Linted(done.status, envelope["data"])


@pytest.fixture
def planted(cluster: Cluster) -> Iterator[int]:
    """Plant three errors on a master's disk, restart nothing, and return the line of the field; take all away again."""
    run = cluster.hosts[HOST].exec
    before = run(["cat", CONFIG]).out
    unit = run(["systemctl", "cat", "kubelet.service"]).out
    command = unit[unit.index("ExecStart=") :].partition("\n\n")[0].partition("\nRestart=")[0]
    lines = [
        "[Service]",
        f"EnvironmentFile={ENVIRONMENT}",
        "ExecStart=",
        f"{command} $PLANTED \\",
        "  --container-runtime=remote",
    ]
    run(["mkdir", "-p", DROP_IN.rpartition("/")[0]])
    try:
        run(["tee", DROP_IN], stdin="\n".join([*lines, ""]))
        run(
            ["tee", ENVIRONMENT],
            stdin="# what a guide of another version says\nPLANTED=--feature-gates=IPv6DualStack=true\n",
        )
        run(["tee", CONFIG], stdin=f"{before}clusterDns: [10.96.0.10]\n")
        yield len(before.splitlines()) + 1
    finally:
        run(["tee", CONFIG], stdin=before)
        run(["rm", "-rf", DROP_IN.rpartition("/")[0], ENVIRONMENT])


def test_an_untouched_cluster_is_clean(cluster: Cluster) -> None:
    cluster.pristine()
    linted = lint(cluster)
    # The lab's hosts have the cgroups of this machine.
    expected = [] if cgroups.unified() else ["the host has cgroup v1"]
    found = [each["message"].partition(",")[0] for each in linted.data["findings"]]
    assert (linted.code, found, linted.data["away"]) == (0, expected, {})
    result = {(c["host"], c["component"]): (c["version"], c["running"]) for c in linted.data["components"]}
    named = {component for host, component in result if host == HOST}
    assert named == {
        "etcd",
        "kube-apiserver",
        "kube-controller-manager",
        "kube-scheduler",
        "kubelet",
        "kube-proxy",
        "containerd",
    }
    assert all(version and version == running for version, running in result.values())


def test_what_is_planted_is_found_with_host_and_line_while_it_runs_on(cluster: Cluster, planted: int) -> None:
    before = cluster.processes(HOST)
    linted = lint(cluster, HOST)
    drop_in = cluster.hosts[HOST].exec(["cat", DROP_IN]).out.splitlines()
    assert linted.code == 4
    assert linted.errors() == {
        (HOST, DROP_IN, len(drop_in), "flags"),
        (HOST, ENVIRONMENT, 2, "gates"),
        (HOST, CONFIG, planted, "fields"),
    }
    assert cluster.processes(HOST) == before


@pytest.mark.alone
def test_what_a_later_version_breaks_is_found_before_it_comes(tmp_path: Path) -> None:
    with running_cluster("older", tmp_path, up=("--kubernetes", "1.30", "--workers", "0")) as cluster:
        cluster.hosts[HOST].exec(["sed", "-i", "/^kind:/a featureGates: {CPUManager: true}", CONFIG])
        line = int(cluster.hosts[HOST].exec(["sed", "-n", "/CPUManager/=", CONFIG]).out)
        linted = lint(cluster, HOST, "--for", "1.33")
        assert (linted.code, linted.errors(), linted.errors("1.33")) == (4, set(), {(HOST, CONFIG, line, "gates")})
