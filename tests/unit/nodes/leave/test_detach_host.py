"""A worker that another installer set up leaves: its own units stop, and what it may still log in with is reported."""

from __future__ import annotations

import json
import re
from functools import partial
from hashlib import sha256
from pathlib import PurePosixPath
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, cast

import pytest

from scaler.clients import kube
from scaler.clients.ansible.playbooks import HostRun
from scaler.clients.kube import resources
from scaler.clients.ssh import SshResult
from scaler.drain.steps import stop_kubelets
from scaler.install.installer import choose
from scaler.install.reference import stored
from scaler.model.findings import later_of
from scaler.model.plans.plan import NodeEntries
from scaler.nodes.leave import checks as leaving_hosts
from scaler.nodes.leave import reset_hosts
from scaler.pki.certificates import new_ca
from tests.fakes.context import hosts
from tests.fakes.leaving import leaving
from tests.fakes.ssh import FakeMachine, request_of, returned
from tests.messages import causes
from tests.unit.install.reference.workers import model_of, worker

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from pathlib import Path

    from scaler.model.findings import Finding
    from scaler.model.inventory import Host
    from tests.fakes.context import Fakes

KUBECONFIG = "/etc/kubernetes/kubelet.kubeconfig"
LEFT = "/etc/kubernetes/ssl/ca-key.pem"
BALANCER = "127.0.0.1:6443 nginx 0::/system.slice/kube-lb.service"
ETCD = "[Service]\nExecStart=/opt/bin/etcd --data-dir=/data --cert-file=/opt/ssl/etcd.pem\n"


def foreign(directory: Path, *, uid: str = "known", listeners: str = "", etcd: tuple[str, ...] | None = None) -> Fakes:
    """Return a context in which n1 leaves, whose kubelet is another installer's; without ``uid`` its Node is gone.

    ``etcd`` is the command of an etcd there; it is empty if that has stopped.
    """
    fakes = leaving(directory, "n1")
    del fakes.ssh.machines["n1"].files["/var/lib/scaler/worker.json"]
    known = fakes.context.plan.identities["n1"]
    seen = known.model_copy(update={"receipt": False, "uid": uid and known.uid})
    fakes.context.plan = fakes.context.plan.model_copy(update={"identities": {"n1": seen}})
    fakes.ssh.machines["n1"].running = {"k8s-node.service"}
    text = f"[Service]\nExecStart=/opt/bin/kubelet --kubeconfig={KUBECONFIG}\n"
    unit = {"component": "kubelet", "files": [{"path": "/etc/systemd/system/k8s-node.service", "text": text}]}
    cluster = {"server": "https://127.0.0.1:6443"}
    units: list[dict[str, Any]] = [{**unit, "api": {"path": KUBECONFIG, "line": 1, **cluster}}]
    if etcd is not None:
        units.append({"component": "etcd", "argv": etcd, "files": [{"path": "/usr/lib/etcd.service", "text": ETCD}]})
    config = {"kind": "Config", "clusters": [{"cluster": cluster}], "users": [{"user": {"token": "hidden"}}]}
    files = {LEFT: "-----BEGIN PRIVATE KEY-----", KUBECONFIG: json.dumps(config)}

    rows = re.findall(r"(?m)^\[?(\S+?)\]?:(\d+) (\S+) .*/(.*)", listeners)
    results = {
        "balancer.listening": {
            "listeners": [{"address": a, "port": int(p), "program": n, "unit": u} for a, p, n, u in rows]
        },
        "credentials.read": {"files": files},
        "components.read": {"units": units, "machine": {}},
    }

    def scripts(_host: Host, argv: list[str], _stdin: str) -> SshResult | None:
        return SshResult(0, json.dumps(results[argv[-1]]), "") if argv[-1] in results else None

    fakes.ssh.programs += [scripts, partial(_files, fakes)]
    return fakes


def _files(fakes: Fakes, host: Host, argv: list[str], stdin: str) -> SshResult | None:
    """Hash and delete the files of a fake machine."""
    files = fakes.ssh.machines[host.name].files
    if argv[0] == "sha256sum":
        lines = [f"{sha256(files[path].encode()).hexdigest()}  {path}\n" for path in argv if path in files]
        return SshResult(0, "".join(lines), "")
    if argv[-1] == "files.remove_directory":
        for path in [each for each in files if PurePosixPath(each).is_relative_to(request_of(stdin)["path"])]:
            del files[path]
        return returned()
    return None


def played(fakes: Fakes, monkeypatch: pytest.MonkeyPatch) -> list[dict[str, Any]]:
    """Return the list of what each host's run was given."""
    given: list[dict[str, Any]] = []

    def run(_playbook: str, hosts: Iterable[Host], _variables: object, **more: Any) -> dict[str, HostRun]:
        given.extend(more["host_variables"][host.name] for host in hosts)
        return {host.name: HostRun() for host in hosts}

    monkeypatch.setattr(fakes.playbooks, "run", run)
    return given


def test_its_own_units_stop_and_start_again(tmp_path: Path) -> None:
    fakes = foreign(tmp_path)
    assert stop_kubelets.STOP_KUBELETS.apply(fakes.context, fakes.hosts) == {}
    assert fakes.ssh.machines["n1"].running == set()
    stop_kubelets.STOP_KUBELETS.undo(fakes.context, fakes.hosts[0])
    assert fakes.ssh.machines["n1"].running == {"k8s-node.service"}


def test_what_is_left_is_reported_with_the_next_step(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    fakes = foreign(tmp_path)
    given = played(fakes, monkeypatch)
    assert reset_hosts.RESET_HOSTS.apply(fakes.context, fakes.hosts) == {}
    assert given[0]["scaler_detach"]["credentials"] == [KUBECONFIG]
    assert fakes.context.measures["credentials_left"] == {"n1": [{"path": LEFT, "gives": "a private key"}]}
    text = later_of(fakes.context.findings)["n1"]
    assert f"{LEFT} (a private key); delete it" in text
    assert "again" not in text


def test_keeps_files_if_cluster_membership_is_unverified(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    fakes = foreign(tmp_path, uid="")
    given, records = played(fakes, monkeypatch), recorded(fakes)
    assert reset_hosts.RESET_HOSTS.apply(fakes.context, fakes.hosts) == {}
    assert ("scaler_detach" in given[0], records) == (False, [])
    assert "did not install it" in later_of(fakes.context.findings)["n1"]


def test_the_plan_promises_only_what_is_done(tmp_path: Path) -> None:
    fakes = foreign(tmp_path)
    settings = fakes.context.cluster.settings
    text = "\n".join(reset_hosts.RESET_HOSTS.describe(fakes.context.plan, settings))
    assert "n1: set up by another installer" in text
    assert "restore its files" not in text
    assert "joins again in seconds" not in text
    both = leaving(tmp_path, "n1", "n2").context.plan
    both = both.model_copy(update={"identities": {**both.identities, **fakes.context.plan.identities}})
    text = "\n".join(reset_hosts.RESET_HOSTS.describe(both, settings))
    assert "n1: set up by another installer" in text
    assert "restore its files" in text


@pytest.mark.parametrize(
    ("listeners", "etcd", "stopped"),
    [
        (BALANCER, None, True),
        (f"{BALANCER}\n[::1]:6443 nginx 0::/system.slice/kube-lb.service\n*:22 sshd 0::/ssh.service", None, True),
        ("127.0.0.1:6443 haproxy 3:cpu:/ 1:name=systemd:/system.slice/kube-lb.service", None, True),
        (f"{BALANCER}\n0.0.0.0:80 nginx 0::/system.slice/kube-lb.service", None, False),
        (BALANCER.replace("127.0.0.1", "0.0.0.0"), None, False),
        (BALANCER.replace("nginx", "docker-proxy"), None, False),
        (BALANCER, ("etcd",), False),
    ],
)
def test_the_local_load_balancer_is_stopped_or_listed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, listeners: str, etcd: tuple[str, ...] | None, *, stopped: bool
) -> None:
    fakes = foreign(tmp_path, listeners=listeners, etcd=etcd)
    fakes.ssh.machines["n1"].running = {"kube-lb.service", "ssh.service"}
    played(fakes, monkeypatch)
    assert reset_hosts.RESET_HOSTS.apply(fakes.context, fakes.hosts) == {}
    assert fakes.ssh.machines["n1"].running == ({"ssh.service"} if stopped else {"kube-lb.service", "ssh.service"})
    assert ("kube-lb.service" in later_of(fakes.context.findings)["n1"]) is not stopped


def adopted(fakes: Fakes, directory: Path, **plan: object) -> None:
    """Give the cluster a worker model whose kubelet reads an optional file."""
    model = model_of(worker(1, "EnvironmentFile=-/etc/default/kubelet"))
    units = ("containerd.service", "flanneld.service", "routes.service", "kubelet.service")
    stored.write(directory / "model", model.model_copy(update={"units": units}))
    cluster = fakes.context.cluster
    settings = cluster.settings.model_copy(update={"worker_model": directory / "model"})
    fakes.context.cluster = cluster.model_copy(update={"settings": settings})
    fakes.context.installer = choose(settings)
    fakes.context.plan = fakes.context.plan.model_copy(update=plan)


def test_the_other_services_of_the_node_are_listed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    fakes = foreign(tmp_path)
    adopted(fakes, tmp_path)
    fakes.ssh.machines["n1"].running = {"containerd.service", "flanneld.service", "ssh.service"}
    played(fakes, monkeypatch)
    assert reset_hosts.RESET_HOSTS.apply(fakes.context, fakes.hosts) == {}
    assert "--now containerd.service flanneld.service" in later_of(fakes.context.findings)["n1"]


def with_ca_key(fakes: Fakes, copy_on_m1: str | None, *more: str) -> dict[str, str]:
    """Put a CA key, and ``more`` keys, on n1; return the files of n1."""
    ca = new_ca("kubernetes", fakes.clock.now())
    files = fakes.ssh.machines["n1"].files
    files |= dict.fromkeys((LEFT, *more), ca.key.decode()) | {"/etc/kubernetes/ssl/ca.pem": ca.certificate.decode()}
    copies = {} if copy_on_m1 is None else dict.fromkeys((LEFT, *more), copy_on_m1 or ca.key.decode())
    fakes.ssh.machines.setdefault("m1", FakeMachine(facts={})).files |= copies
    fakes.ssh.programs.insert(0, lambda _host, argv, _: returned(files=files) if "credentials.read" in argv else None)
    return files


def planned(fakes: Fakes, group: str, warn: Callable[[Finding], None] = lambda _: None) -> str:
    """Return the description of the reset in a new plan."""
    context = fakes.context
    session = cast("Any", SimpleNamespace(ssh=fakes.ssh, cluster=context.cluster, installer=context.installer))
    seen = leaving_hosts.must_be_same(session, kube.inspect(fakes.kube), fakes.hosts, group=group, warn=warn)
    plan = context.plan.model_copy(update={"identities": seen})
    return "\n".join(reset_hosts.RESET_HOSTS.describe(plan, context.cluster.settings))


@pytest.mark.parametrize(
    ("copy", "is_deleted"),
    [("on m1", True), ("in pki_dir", True), ("differs", False), ("unreachable", False), ("", False)],
)
def test_a_ca_key_is_deleted_only_if_another_copy_is_verified(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, copy: str, *, is_deleted: bool
) -> None:
    fakes = foreign(tmp_path)
    files = with_ca_key(fakes, {"on m1": "", "unreachable": "", "differs": "another key"}.get(copy))
    fakes.ssh.machines["m1"].unreachable = copy == "unreachable"
    if copy == "in pki_dir":
        fakes.context.cluster.settings.pki_dir.mkdir(exist_ok=True)
        (fakes.context.cluster.settings.pki_dir / "ca.key").write_text(files[LEFT])
    in_plan: list[Finding] = []
    assert (LEFT in planned(fakes, "workers", in_plan.append), not in_plan) == (is_deleted, is_deleted)
    played(fakes, monkeypatch)
    assert reset_hosts.RESET_HOSTS.apply(fakes.context, fakes.hosts) == {}
    assert (LEFT not in files) is is_deleted
    assert causes(fakes.context.findings) == ["action: ca-key-left"] * (not is_deleted)


@pytest.mark.parametrize("etcd", [(), ("etcd",)], ids=["stopped", "running"])
@pytest.mark.parametrize("is_stacked", [True, False])
def test_a_removed_master_loses_its_copied_keys_and_the_data_of_its_member(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, etcd: tuple[str, ...], *, is_stacked: bool
) -> None:
    fakes, accounts, original = foreign(tmp_path, etcd=etcd), "/etc/kubernetes/sa.key", "/etc/kubeasz/ca-key.pem"
    adopted(fakes, tmp_path, removes_from="masters", entries=NodeEntries())
    cluster = fakes.context.cluster
    masters = (*cluster.masters, *fakes.hosts)
    groups = {"masters": masters, "workers": (), "etcd": masters if is_stacked else hosts("e1")}
    fakes.context.cluster = cluster.model_copy(update=groups)
    files = with_ca_key(fakes, "", accounts, original)
    files |= {"/data/member/snap/db": "", "/data/other": ""}
    played(fakes, monkeypatch)
    assert reset_hosts.RESET_HOSTS.apply(fakes.context, fakes.hosts) == {}
    assert {original, "/data/other"} <= files.keys()
    assert (LEFT in files, accounts in files) == (bool(etcd), bool(etcd))
    assert ("/data/member/snap/db" not in files) is (is_stacked and not etcd)
    assert ("action: etcd-data-left" in causes(fakes.context.findings)) is (is_stacked and bool(etcd))


@pytest.mark.parametrize(
    ("group", "etcd", "named"), [("workers", None, True), ("workers", ("etcd",), False), ("masters", ("etcd",), True)]
)
def test_the_plan_names_the_credentials_that_are_deleted(
    tmp_path: Path, group: str, etcd: tuple[str, ...] | None, *, named: bool
) -> None:
    fakes = foreign(tmp_path, etcd=etcd)
    adopted(fakes, tmp_path, removes_from=group, entries=NodeEntries())
    fakes.context.cluster = fakes.context.cluster.model_copy(update={"etcd": fakes.context.cluster.masters})
    lines = planned(fakes, group)
    assert (KUBECONFIG in lines, LEFT in lines) == (named, False)


def recorded(fakes: Fakes) -> list[dict[str, Any]]:
    """Return the list of the removals that are recorded on hosts."""
    records: list[dict[str, Any]] = []

    def record(_host: Host, argv: list[str], stdin: str) -> None:
        if "node.aside.record_removal" in argv:
            records.append(request_of(stdin))

    fakes.ssh.programs.append(record)
    return records


def test_s11_a_removal_that_is_repeated_after_its_reset_names_no_other_installer(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.ssh.machines["n1"].files = {"/etc/machine-id": "machine-n1"}
    fakes.kube.delete(resources.NODES, ["n1"])
    empty = {"components.read": returned(units=[], machine={}), "credentials.read": returned(files={})}
    fakes.ssh.programs.append(lambda _host, argv, _: empty.get(argv[-1]))
    assert "another installer" not in planned(fakes, "workers")


def test_the_removal_of_an_etcd_member_is_recorded_on_its_host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    fakes = foreign(tmp_path, etcd=())
    cluster = fakes.context.cluster
    settings = cluster.settings.model_copy(update={"masters_from_reference": True})
    fakes.context.cluster = cluster.model_copy(update={"settings": settings, "workers": (), "etcd": fakes.hosts})
    fakes.context.installer = choose(settings)
    fakes.context.plan = fakes.context.plan.model_copy(update={"removes_from": "etcd"})
    records = recorded(fakes)
    played(fakes, monkeypatch)
    assert reset_hosts.RESET_HOSTS.apply(fakes.context, fakes.hosts) == {}
    assert records[-1] == {"cluster_uid": kube.cluster_uid(fakes.kube), "machine_id": "machine-n1"}
