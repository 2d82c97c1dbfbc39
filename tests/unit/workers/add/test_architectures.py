"""amd64 and arm64 in one cluster."""

from __future__ import annotations

import platform
from types import SimpleNamespace
from typing import TYPE_CHECKING, cast

import pytest

from scaler.clients.ssh import SshResult
from scaler.engine.host_context import run_playbook
from scaler.install.binaries import kubectl_binary, needed_binaries
from scaler.install.reference import binaries
from scaler.install.reference.workers import source_hosts
from scaler.model.worker_model import Program
from scaler.workers.add import planning as add_node
from tests.fakes import context
from tests.fakes.session import session
from tests.fakes.ssh import FakeMachine, FakeSsh
from tests.messages import naming
from tests.unit import examples

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.clients.local.store import Binary
    from scaler.model.worker_model import WorkerModel

ARM = {"arch": "arm64"}


def test_a_cluster_needs_the_binaries_of_each_role_for_the_architectures_that_have_it() -> None:
    cluster = examples.cluster(workers=(examples.W1.model_copy(update=ARM),))
    needed = {(binary.name, binary.arch) for binary in needed_binaries(cluster)}
    assert {("kubelet", "arm64"), ("kubelet", "amd64"), ("etcd", "amd64")} <= needed
    assert not {("etcd", "arm64"), ("kube-apiserver", "arm64")} & needed


@pytest.mark.parametrize(("machine", "own", "hosts"), [("x86_64", "amd64", "arm64"), ("aarch64", "arm64", "amd64")])
def test_kubectl_has_the_architecture_of_this_machine(
    monkeypatch: pytest.MonkeyPatch, machine: str, own: str, hosts: str
) -> None:
    monkeypatch.setattr(platform, "machine", lambda: machine)
    cluster = examples.cluster(settings=examples.settings(kubernetes_arch=hosts))
    assert kubectl_binary(cluster.settings).arch == own
    assert kubectl_binary(cluster.settings) in needed_binaries(cluster)


def test_hosts_of_both_architectures_pass_preflight_together(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    hosts = (context.host("n1", 11), context.host("n2", 12).model_copy(update=ARM))
    live, verified = session(tmp_path, hosts, standby=hosts), list["Binary"]()
    live.fakes.ssh.machines["n2"].facts["arch"] = "aarch64"
    monkeypatch.setattr(live.store, "verify", lambda wanted, _: verified.extend(wanted))
    assert add_node.prepare(live, hosts, keep_going=False, progress=print).plan.hosts == hosts
    assert {binary.arch for binary in verified if binary.name == "kubelet"} == {"amd64", "arm64"}


def test_a_playbook_gets_the_architecture_of_each_host(tmp_path: Path) -> None:
    hosts = (context.host("n1", 11), context.host("n2", 12).model_copy(update=ARM))
    fakes = context.Fakes(tmp_path, hosts)
    run_playbook(fakes.context, "worker_install.yml", "workers", hosts, {})
    assert [fakes.playbooks.hosts[host.name].variables["kubernetes_arch"] for host in hosts] == ["amd64", "arm64"]


def test_the_worker_model_is_compared_only_with_workers_of_its_architecture() -> None:
    workers = (examples.W1, examples.N1, examples.N2)
    nodes = [examples.node(host.name, host.address) for host in workers]
    for node, arch in zip(nodes, ("arm64", "amd64", "arm64"), strict=True):
        node.metadata.labels["kubernetes.io/arch"] = arch
    cluster = examples.cluster(workers=workers, standby=())
    model = cast("WorkerModel", SimpleNamespace(reference="w1", verified=()))
    assert [host.name for host in source_hosts(cluster, model, examples.state(*nodes))] == ["w1", "n2"]


def test_a_host_that_cannot_run_the_programs_of_the_reference_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SCALER_CACHE_DIR", str(tmp_path))
    binaries.directory().mkdir()
    (binaries.directory() / ("a" * 64)).write_bytes(b"#!/bin/sh\n")
    (binaries.directory() / ("b" * 64)).write_bytes(b"\x7fELF\x02\x01\x01".ljust(16, b"\0") + b"\x02\0\xb7\0")
    programs = {"/opt/start": Program(sha256="a" * 64), "/opt/kubelet": Program(sha256="b" * 64)}
    ssh = FakeSsh({"n1": FakeMachine({"arch": "x86_64"}), "n2": FakeMachine({"arch": "aarch64"})})
    ssh.programs.append(lambda host, *_: SshResult(0, f"{ssh.machines[host.name].facts['arch']}\n", ""))
    errors = binaries.architecture_errors(ssh, [examples.N1, examples.N2], programs, "w1")
    assert errors.keys() == {"n1"}
    assert errors["n1"].message == naming("amd64", "w1", "arm64")
