"""A worker that another installer set up leaves: its own units stop, and what it may still log in with is reported."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

from scaler.gateways.playbooks import HostRun
from scaler.gateways.ssh import SshResult
from scaler.steps import reset_hosts, stop_kubelets
from tests.fakes.leaving import leaving

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

    import pytest

    from scaler.model.inventory import Host
    from tests.fakes.context import Fakes

KUBECONFIG = "/etc/kubernetes/kubelet.kubeconfig"
LEFT = "/etc/kubernetes/ssl/ca-key.pem"


def foreign(directory: Path, *, uid: str = "known") -> Fakes:
    """Return a context in which n1 leaves, whose kubelet is another installer's; without ``uid`` its Node is gone."""
    fakes = leaving(directory, "n1")
    del fakes.ssh.machines["n1"].files["/var/lib/scaler/worker.json"]
    known = fakes.context.plan.seen["n1"]
    seen = known.model_copy(update={"receipt": False, "uid": uid and known.uid})
    fakes.context.plan = fakes.context.plan.model_copy(update={"seen": {"n1": seen}})
    fakes.ssh.machines["n1"].running = {"k8s-node.service"}
    text = f"[Service]\nExecStart=/opt/bin/kubelet --kubeconfig={KUBECONFIG}\n"
    unit = {"component": "kubelet", "files": [{"path": "/etc/systemd/system/k8s-node.service", "text": text}]}
    cluster = {"server": "https://127.0.0.1:6443"}
    config = {"kind": "Config", "clusters": [{"cluster": cluster}], "users": [{"user": {"token": "hidden"}}]}
    files = {LEFT: "-----BEGIN PRIVATE KEY-----", KUBECONFIG: json.dumps(config)}

    def scripts(_host: Host, argv: list[str], stdin: str) -> SshResult | None:
        if "SECRET = " in stdin:
            assert argv[1] == "-"
            return SshResult(0, json.dumps({"files": files}), "")
        return SshResult(0, json.dumps({"units": [unit], "machine": {}}), "") if "PLACES = " in stdin else None

    fakes.ssh.programs.append(scripts)
    return fakes


def played(fakes: Fakes, monkeypatch: pytest.MonkeyPatch, *leftovers: str) -> list[dict[str, Any]]:
    """Let the playbook report ``leftovers``; return the list of what each host's run was given."""
    given: list[dict[str, Any]] = []

    def run(_playbook: str, hosts: Iterable[Host], _variables: object, **more: Any) -> dict[str, HostRun]:
        given.extend(more["host_variables"][host.name] for host in hosts)
        return {
            host.name: HostRun(results={"x": {"leftovers": [*leftovers], "routes": ["default", "10.244.3.0/24"]}})
            for host in hosts
        }

    monkeypatch.setattr(fakes.playbooks, "run", run)
    return given


def test_its_own_units_stop_and_start_again(tmp_path: Path) -> None:
    fakes = foreign(tmp_path)
    assert stop_kubelets.STEP.apply(fakes.context, fakes.hosts) == {}
    assert fakes.ssh.machines["n1"].running == set()
    stop_kubelets.STEP.undo(fakes.context, fakes.hosts[0])
    assert fakes.ssh.machines["n1"].running == {"k8s-node.service"}


def test_what_is_left_is_reported_with_the_next_step(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    fakes = foreign(tmp_path)
    given = played(fakes, monkeypatch, "/etc/kubernetes")
    assert reset_hosts.STEP.apply(fakes.context, fakes.hosts) == {}
    assert given[0]["scaler_detach"]["credentials"] == [KUBECONFIG]
    assert fakes.context.measures["credentials_left"] == {"n1": [{"path": LEFT, "gives": "a private key"}]}
    told = fakes.context.later["n1"]
    assert f"delete these credentials: {LEFT} (a private key)" in told
    assert "before you add n1 again, remove: /etc/kubernetes, route 10.244.3.0/24" in told


def test_a_host_that_nothing_proves_to_be_the_clusters_keeps_its_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    fakes = foreign(tmp_path, uid="")
    given = played(fakes, monkeypatch)
    assert reset_hosts.STEP.apply(fakes.context, fakes.hosts) == {}
    assert "scaler_detach" not in given[0]
    assert "did not install it" in fakes.context.later["n1"]


def test_the_plan_promises_only_what_is_done(tmp_path: Path) -> None:
    fakes = foreign(tmp_path)
    settings = fakes.context.cluster.settings
    told = "\n".join(reset_hosts.STEP.describe(fakes.context.plan, settings))
    assert "n1: set up by another installer" in told
    assert "restore its files" not in told
    assert "joins again in seconds" not in told
    both = leaving(tmp_path, "n1", "n2").context.plan
    both = both.model_copy(update={"seen": {**both.seen, **fakes.context.plan.seen}})
    told = "\n".join(reset_hosts.STEP.describe(both, settings))
    assert "n1: set up by another installer" in told
    assert "restore its files" in told
