"""The files of this machine get the new endpoint, however they are written, and are valid after each write."""

from __future__ import annotations

import json
import os
import random
from itertools import count
from typing import TYPE_CHECKING, Any

import pytest

from scaler.change.commit import Committer
from scaler.clients.local.process import run
from scaler.errors import InputError
from scaler.host import disk
from scaler.install.reference import stored
from scaler.inventory import reading
from scaler.maintenance.endpoint.steps.local_files import WRITE_ENDPOINT, changed_files
from scaler.model.findings import later_of
from scaler.model.plans.endpoint_change import EndpointChange
from tests.fakes.context import Fakes
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.engine.host_context import StepContext

OLD, NEW, ALL = "10.0.0.5:6443", "10.0.0.100:8443", "group_vars/all/endpoint.yml"
TO_VIP = EndpointChange(old=OLD, new=NEW, is_vip=True, balancers=("m1", "s1"), installs_balancers=True, on_masters=True)
OTHERS = """\
cluster_name: prod
kubernetes_version: "1.30.4"
etcd_version: "3.5.9"
pod_cidr: 10.244.0.0/16
service_cidr: 10.96.0.0/16
cluster_dns: 10.96.0.10
"""
GROUPS = (("masters", "m1", 1), ("loadbalancers", "lb1", 6), ("standby", "s1", 7))
INI = "".join(f"[{group}]\n{name} ansible_host=10.0.0.{n}\n" for group, name, n in GROUPS)
YAML = "".join(f"{group}:\n  hosts:\n    {name}: {{ansible_host: 10.0.0.{n}}}\n" for group, name, n in GROUPS)
KUBECONFIG = f"""\
# server: https://{OLD}
current-context: a
contexts: [{{name: a, context: {{cluster: c}}}}]
clusters:
- name: c
  cluster: {{server: 'https://HERE', certificate-authority-data: Y2E=}}
"""
INDEX = """\
version: 1
reference: w1
units: [kubelet.service]
hosts: [127.0.0.1 lb.local]
kubelet: {kubeconfig: /k, user: u, server: "https://HERE"}
files: {/proxy: {secret: true}, /backends: {}}
"""


def model(server: str) -> dict[str, str]:
    return {
        "group_vars/all/model.yml": "worker_model: model\n",
        "model/index.yml": INDEX.replace("HERE", server),
        "model/files/proxy": KUBECONFIG.replace("HERE", server),
        "model/files/backends": "server 10.0.0.1:6443;\nserver: https://10.0.0.1:6443\n",
    }


def create(directory: Path, files: dict[str, str], change: EndpointChange = TO_VIP) -> StepContext:
    directory.mkdir(exist_ok=True)
    context = Fakes(directory, ()).context
    usual = {"hosts": INI, "group_vars/all/others.yml": OTHERS, ALL: f"api_endpoint: {OLD}\n"}
    for name, content in (usual | files).items():
        (directory / name).parent.mkdir(exist_ok=True, parents=True)
        (directory / name).write_bytes(content.encode())
    context.cluster = reading.read(directory / "hosts")
    context.plan = context.plan.model_copy(update={"endpoint": change})
    return context


def contents(directory: Path) -> dict[str, bytes]:
    return {str(path): path.read_bytes() for path in directory.rglob("*") if path.is_file()}


def finish(context: StepContext) -> None:
    """Run the step, and compare the files with the plan and with the step's cluster."""
    cluster, change = reading.read(context.cluster.hosts_file), context.plan.endpoint
    assert change
    context.cluster, before = cluster, contents(cluster.directory)
    planned = changed_files(cluster, change, ())
    assert contents(cluster.directory) == before
    WRITE_ENDPOINT.apply(context, ())
    assert set(planned) == {name for name, data in contents(cluster.directory).items() if data != before[name]}
    after = reading.read(cluster.hosts_file)
    assert (after.settings, after.hosts_digest) == (change.applied_to(cluster).settings, context.cluster.hosts_digest)
    for each in (after, context.cluster):
        assert (each.masters, {host.name for host in each.loadbalancers}) == (cluster.masters, set(change.balancers))
        assert {host.name for host in each.standby} == {"lb1", "s1"} - set(change.balancers)
    assert changed_files(after, change, ()) == ()


def random_file(chance: random.Random) -> tuple[str, str]:
    values: list[tuple[str, Any]] = [("api_endpoint", OLD), ("lease_seconds", 30)]
    values += chance.sample(
        [("vip", "10.0.0.5"), ("masters_are_loadbalancers", chance.random() < 0.5)], chance.randrange(3)
    )
    chance.shuffle(values)

    def lines(indent: str, between: str, *comments: str) -> str:
        return "".join(
            f"{indent}{name}{between}{chance.choice([str(value), repr(value)])}{chance.choice(['', *comments])}\n"
            + chance.choice(["", "\n", f"# 入口 😀 {name}: {value}\n"])
            for name, value in values
        )

    name, content = chance.choice(
        [
            (ALL, "---\n" + lines("", ": ", "  # why", "\t# why") + "...\n"),
            (ALL, lines("", ":\n  ", " ")),
            (ALL, json.dumps(dict(values), indent=chance.choice([None, 2]))),
            ("scaler.yml", OTHERS + lines("", " : ", " # why")),
            ("hosts", "all:\n  vars:\n" + lines("    ", ": ", " # why") + YAML),
            ("hosts", f"{YAML}all:\n  vars: {dict(values)}  # why\n"),
            ("hosts", f"{INI}[all:vars]\n" + lines("", chance.choice(["=", " = "]))),
        ]
    )
    content = chance.choice([content, content.rstrip()]).replace("\n", chance.choice(["\n", "\r\n"]))
    return name, chance.choice(["", "\ufeff"]) + content


@pytest.mark.long
@pytest.mark.parametrize("seeds", [range(20), pytest.param(range(20, 1000), marks=pytest.mark.long)])
def test_variables_in_any_style_keep_their_comments_and_line_ends(tmp_path: Path, seeds: range) -> None:
    others = [EndpointChange(old=OLD, new=new) for new in ("api.example.com:443", "[fd00::1]:6443")]
    for seed in seeds:
        chance, directory = random.Random(seed), tmp_path / str(seed)  # noqa: S311
        name, before = random_file(chance)
        finish(create(directory, {ALL: "", name: before}, chance.choice([TO_VIP, TO_VIP, *others])))
        after = (directory / name).read_bytes().decode()
        comments = [[line.partition("#")[2] for line in each.splitlines() if "#" in line] for each in (before, after)]
        assert comments[0] == comments[1], seed
        assert after.count("\r\n") == after.count("\n") * ("\r" in before), seed
        assert after.count("\ufeff") == before.count("\ufeff"), seed


def test_a_step_that_is_killed_after_any_write_finishes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for limit in range(7):
        context = create(tmp_path / str(limit), {"hosts": f"{INI}[all:vars]\nvip=10.0.0.5\n", **model("api:6443")})
        writes = count(-limit)

        def kill(_: Path) -> None:
            if next(writes) == 0:  # noqa: B023
                raise SystemExit

        monkeypatch.setattr(disk, "flush_parent", kill)
        with pytest.raises(SystemExit):
            WRITE_ENDPOINT.apply(context, ())
        finish(context)
        assert {name: (context.cluster.directory / name).read_text() for name in model(NEW)} == model(NEW)


@pytest.mark.parametrize("server", ["127.0.0.1:6443", "lb.local:6443", "10.96.0.1", "{{ scaler.node_ip }}:6443"])
def test_a_model_with_a_local_load_balancer_stays(tmp_path: Path, server: str) -> None:
    finish(create(tmp_path, model(server)))
    assert {name: (tmp_path / name).read_text() for name in model(server)} == model(server)


def test_files_in_utf16_keep_their_encoding(tmp_path: Path) -> None:
    files = {"scaler.yml": f"{OTHERS}api_endpoint: {OLD}\nworker_model: model\n", **model(OLD)}
    context = create(tmp_path, files)
    names = ("scaler.yml", "model/index.yml", "model/files/proxy")
    for name in names:
        (tmp_path / name).write_text(files[name], encoding="utf-16")
    finish(context)
    assert stored.read(tmp_path / "model").kubelet.server == f"https://{NEW}"
    assert all(NEW in (tmp_path / name).read_text(encoding="utf-16") for name in names)


@pytest.mark.parametrize(("before", "after"), [(OLD, NEW), ("m1:6443", NEW), ("127.0.0.1:7443", "127.0.0.1:7443")])
def test_the_kubeconfig_moves_unless_it_names_a_tunnel(tmp_path: Path, before: str, after: str) -> None:
    finish(context := create(tmp_path, {"admin.kubeconfig": KUBECONFIG.replace("HERE", before)}))
    assert (tmp_path / "admin.kubeconfig").read_text() == KUBECONFIG.replace("HERE", after)
    assert later_of(context.findings) == ({} if after == NEW else {"admin.kubeconfig": naming(before, NEW)})


@pytest.mark.parametrize(
    ("masters", "balancers", "variable"),
    [("kube_master", "ex_lb", "MASTER_CERT_HOSTS"), ("kube_control_plane", "lb", "loadbalancer_apiserver")],
)
def test_the_variables_of_other_tools_are_only_named(
    tmp_path: Path, masters: str, balancers: str, variable: str
) -> None:
    files = {
        "hosts": INI.replace("masters", masters).replace("loadbalancers", balancers),
        "scaler.yml": f"{OTHERS}api_endpoint: {OLD}\nnetwork_manifests: [cni.yml, missing.yml]\n",
        "cni.yml": "KUBERNETES_SERVICE_HOST: 10.0.0.5\n",
    }
    finish(context := create(tmp_path, files))
    assert list(later_of(context.findings).values()) == [naming(variable, "10.0.0.100"), naming("cni.yml", NEW)]
    assert (tmp_path / ALL).read_text() == f"api_endpoint: {OLD}\n"


def test_a_host_joins_a_group_that_has_the_masters_as_a_child(tmp_path: Path) -> None:
    finish(create(tmp_path, {"hosts": f"{INI}[loadbalancers:children]\nmasters\n"}))


@pytest.mark.parametrize(
    ("files", "variable"),
    [
        ({ALL: 'vip: 10.0.0.5\napi_endpoint: "{{ vip }}:6443"'}, "api_endpoint"),
        ({ALL: f"api_endpoint: &old {OLD}\nkube_apiserver_issuer: *old"}, "api_endpoint"),
        ({"group_vars/masters.yml": f"api_endpoint: {OLD}"}, "api_endpoint"),
        ({"host_vars/s1.yml": "lb_bind: '*:6443'"}, "lb_bind"),
        ({"host_vars/s1.yml": "lb_bind: 10.0.0.7:8443"}, "lb_bind"),
    ],
)
def test_a_variable_that_cannot_follow_is_refused(tmp_path: Path, files: dict[str, str], variable: str) -> None:
    with pytest.raises(InputError, match=variable):
        changed_files(create(tmp_path, files).cluster, TO_VIP, ())


def test_an_issuer_at_the_old_endpoint_and_a_matching_lb_bind_stay(tmp_path: Path) -> None:
    others = f"kube_apiserver_issuer: https://{OLD}\nlb_bind: '*:8443'\n"
    finish(create(tmp_path, {ALL: f"{others}api_endpoint: {OLD}\n"}))
    assert (tmp_path / ALL).read_text().startswith(others)


@pytest.mark.parametrize(("name", "edited"), [("hosts", f"{INI}# by hand\n"), (ALL, "api_endpoint: other:6443\n")])
def test_an_edit_during_the_run_is_kept(tmp_path: Path, name: str, edited: str) -> None:
    context = create(tmp_path, {})
    (tmp_path / name).write_text(edited)
    with pytest.raises(InputError, match=name):
        WRITE_ENDPOINT.apply(context, ())
    assert (tmp_path / name).read_text() == edited


@pytest.mark.parametrize("resumed", [False, True])
def test_all_files_but_kubeconfigs_are_committed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, resumed: bool
) -> None:
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    context = create(tmp_path, model(OLD) | ({} if resumed else {"group_vars/all/vip.yml": "vip: 10.0.0.5\n"}))
    for argv in ("init", "add .", "-c user.name=Ops -c user.email=ops@example.com commit -m Begin"):
        run(["git", *argv.split()], cwd=tmp_path)
    if resumed:
        WRITE_ENDPOINT.apply(context, ())
    change = TO_VIP.model_copy(update={"local_files": changed_files(context.cluster, TO_VIP, ())})
    committer = Committer(
        context.cluster, context.plan.model_copy(update={"change": "set-endpoint", "endpoint": change})
    )
    WRITE_ENDPOINT.apply(context, ())
    committer.commit()
    assert run(["git", "diff", "--name-only"], cwd=tmp_path).out.split() == ["admin.kubeconfig", "model/files/proxy"]
    assert run(["git", "log", "-1", "--format=%s"], cwd=tmp_path).out == naming(NEW)
