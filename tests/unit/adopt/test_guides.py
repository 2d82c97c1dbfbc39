"""What ``adopt`` says about the cluster of each public guide is what ``add-node`` then does."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest
import yaml
from typer.testing import CliRunner

from scaler.adopt import checks, commands
from scaler.adopt.workers import Workers
from scaler.cli.main import app
from scaler.clients.kube import kubeconfig
from scaler.inventory import reading
from scaler.network import load_balancers as lb
from tests.fakes.control_plane import FakeControlPlane
from tests.messages import naming
from tests.unit.adopt import readings
from tests.unit.adopt.commands import CALICO, FLANNEL, KUBEASZ, KUBEASZ_OLD, WORKERS, adopt, scaler, start
from tests.unit.adopt.guides import CA, CNI_KEY, LB, M1, N3, VIP, Guide

if TYPE_CHECKING:
    from pathlib import Path

__all__ = ["start"]


class Row(NamedTuple):
    """A guide, and words in the obstacles of add-node and add-master; the operator gives ``options`` to adopt."""

    guide: Guide
    add_node: tuple[str, ...] = ()
    add_master: tuple[str, ...] = ()
    options: tuple[str, ...] = ()


CBY = Guide(
    "1.28.3",
    "ipvs",
    CALICO,
    "172.16.0.0/12,fc00:2222::/112",
    "10.96.0.0/12,fd00:1111::/112",
    "127.0.0.1:8443",
    own_etcd_ca=True,
)
OPT = Guide("1.22.4", "iptables", CALICO, server=f"{VIP}:16443", balancers=("m1",), docker=True, own_etcd_ca=True)
HARD_WAY = Guide("1.21.0", "iptables", "", "10.200.0.0/16", "10.32.0.0/24", f"{LB}:6443", balancers=(), nodes=WORKERS)
API_NAME = "server.kubernetes.local"
HARD_WAY_2025 = replace(
    HARD_WAY,
    version="1.32.3",
    server=f"{API_NAME}:6443",
    hosts=f"{M1} {API_NAME} m1",
    api_name=API_NAME,
    certified=("127.0.0.1",),
    etcd_tls=False,
    routed_by_hand=("m1", *WORKERS),
)
BALANCER_POD = {"/manifests/balancer.yaml": "kind: Pod\n"}
QIST = Guide(
    "1.35.0", "ipvs", FLANNEL, "10.80.0.0/12", "10.66.0.0/16", balancers=(), port=5443, user="k8s", files=BALANCER_POD
)
IPVS_UNIT = {"/units/ipvs.service": "ExecStart=/bin/ipvs.sh\n", "/bin/ipvs.sh": "ipvsadm -A -t 10.254.0.3:6443\n"}
KUBE_INSTALL = Guide(
    "1.28.2", "ipvs", FLANNEL, services="10.254.0.0/16", server="10.254.0.3:6443", balancers=(), files=IPVS_UNIT
)
HARDER_WAY = Guide(
    "1.31.0",
    "iptables",
    "",
    "10.0.0.0/8",
    "10.32.0.0/16",
    "kubernetes:6443",
    balancers=(),
    node_mask=16,
    proxy_cidr="10.0.0.0/12",
)
MMUMSHAD = Guide(
    "1.34.1",
    "iptables",
    "weave-net",
    server=f"{LB}:6443",
    balancers=("lb",),
    nodes=WORKERS,
    odd_flags="--rotate-certificates",
)
GITHUBIXX = Guide("1.34.1", "ipvs", "cilium", server=f"{M1}:6443", balancers=(), user="k8s", signer="/ssl/api.pem")
KEYS, BY_HAND = ("--with-keys",), ("node_pod_cidr", "routes")
MOVE = "scaler set-endpoint --vip"

ROWS = {
    "kubeasz 2.2": Row(replace(KUBEASZ_OLD, version="1.20.1", balancers=WORKERS, masters_server=f"{M1}:6443")),
    "kubeasz 3.1": Row(KUBEASZ_OLD),
    "kubeasz 3.6": Row(KUBEASZ),
    "kubeasz 3.7": Row(replace(KUBEASZ, version="1.36.2", proxy="nftables")),
    "kubeasz at another port": Row(replace(KUBEASZ, port=5443)),
    "cby 1.28": Row(CBY, options=KEYS),
    "cby 1.36": Row(replace(CBY, version="1.36.0"), options=KEYS),
    "ansible-install-k8s 1.22": Row(OPT, options=KEYS),
    "ansible-install-k8s 1.25": Row(replace(OPT, version="1.25.4"), options=KEYS),
    "k8s-ha-install": Row(replace(OPT, version="1.20.0", proxy="ipvs", pods="172.16.0.0/12"), options=KEYS),
    "kubeasy": Row(replace(OPT, version="1.27.3", network=FLANNEL, docker=False, server=f"{VIP}:8443"), options=KEYS),
    "qist": Row(QIST, add_master=("127.0.0.1:6443", MOVE)),
    "kube-install": Row(KUBE_INSTALL, add_master=("10.254.0.3:6443", MOVE)),
    "the hard way 1.21": Row(HARD_WAY, BY_HAND, ("external",)),
    "the hard way 1.32": Row(HARD_WAY_2025, add_master=("certificate", M1, "TLS", "add-master HOST HOST --vip")),
    "mmumshad": Row(MMUMSHAD, options=("--reference=n1", f"--loadbalancer={LB}")),
    "the harder way": Row(HARDER_WAY, BY_HAND, ("external",)),
    "githubixx": Row(GITHUBIXX, options=KEYS),
}


def plan_add_node(home: Path, exit_code: int = 0, **variables: str) -> Any:
    path = home / "prod" / "hosts.yml"
    listed = yaml.safe_load(path.read_text())
    listed["all"]["children"]["standby"]["hosts"] = {"n3": {"ansible_host": N3, **variables}}
    path.write_text(yaml.safe_dump(listed))
    return scaler("add-node", "n3", "--cluster=prod", "--plan", exit_code=exit_code)


@pytest.mark.parametrize("row", ROWS.values(), ids=list(ROWS))
def test_add_node_is_planned_or_adopt_names_the_obstacle(start: Any, tmp_path: Path, row: Row) -> None:
    guide = row.guide
    start(guide)
    found = adopt(*row.options)
    for name, words in (("add-node", row.add_node), ("add-master", row.add_master)):
        command = found["commands"][name]
        assert command["why"] == naming(*words) if words else command["obstacles"] == []
        assert all(each["next"] for each in command["obstacles"])
    assert [found["commands"][name]["works"] for name in ("add-node", "add-master")] == [True, not row.add_master]
    values = {name: each["value"] for name, each in found["variables"].items()}
    assert (values["pod_cidr"], values["service_cidr"]) == (guide.proxy_cidr or guide.pods, guide.services)
    assert values["cni"] == next((each for each in ("calico", "flannel", "cilium") if each in guide.network), "none")
    if row.add_node:
        refusal = plan_add_node(tmp_path, exit_code=4)["message"]
        assert found["commands"]["add-node"]["obstacles"][0]["message"] in refusal
    by_hand = {"node_pod_cidr": guide.pod_cidrs("n3")[0]} if row.add_node else {}
    model = plan_add_node(tmp_path, 0, **by_hand)["plan"]["from_model"]["model"]
    assert model["files"].keys() >= {*guide.files, *[CNI_KEY] * bool(guide.cni_key)}


@pytest.mark.parametrize(
    ("guide", "command", "words"),
    [
        (CBY, "add-master", ("etcd-ca.key", "scaler adopt --refresh --with-keys --name prod")),
        (MMUMSHAD, "add-node", ("n2", "--reference")),
        (replace(OPT, server=f"{M1}:6443", balancers=()), "remove-master", ("api_endpoint", M1)),
        (replace(KUBEASZ, balancers=WORKERS, server="127.0.0.1:8443"), "add-master", ("m1", "external")),
        (replace(KUBE_INSTALL, files={}), "add-node", ("10.254.0.3:6443", "worker model")),
        (replace(QIST, files={}), "add-node", ("127.0.0.1:6443", "worker model")),
        (replace(GITHUBIXX, has_ca_key=False), "add-node", ("/ssl/ca.pem", "ca.key")),
        (replace(KUBEASZ, reload=""), "remove-master", ("ExecReload", "n1")),
        (replace(KUBEASZ, cni_key="key of {}"), "add-node", (CNI_KEY,)),
        (KUBEASZ, "add-etcd", ("masters",)),
    ],
)
def test_an_obstacle_is_named(start: Any, guide: Guide, command: str, words: tuple[str, ...]) -> None:
    start(guide)
    assert adopt()["commands"][command]["why"] == naming(*words)


def test_no_key_is_needed_of_an_etcd_ca_that_add_master_replaces(start: Any) -> None:
    start(replace(KUBEASZ, own_etcd_ca=True, etcd_address="127.0.0.1"))
    found = adopt()["commands"]
    assert found["add-master"]["obstacles"] == []
    assert found["replace-master"]["why"] == naming("etcd on m1", "scaler add-master HOST HOST")


def test_the_printed_step_removes_its_obstacle(start: Any, tmp_path: Path) -> None:
    start(replace(KUBEASZ, files={"/registry-key.pem": "key"}))
    step = "scaler adopt --refresh --with-secrets --name prod"
    output = CliRunner().invoke(app, ["adopt", M1, "--name=prod"]).stdout
    assert (output, output) == (naming("not yet", "add-node"), naming(step))
    plan_add_node(tmp_path, exit_code=4)
    scaler(*step.split()[1:])
    plan_add_node(tmp_path)


def test_the_plan_warns_about_a_name_that_has_moved_in_etc_hosts(start: Any, tmp_path: Path) -> None:
    start(replace(KUBEASZ, hosts=f"{M1} registry"))
    adopt()
    start(replace(KUBEASZ, hosts=f"{LB}\tRegistry"))
    warning = naming("/etc/hosts", "registry", M1, LB, "scaler adopt --refresh --reference n1")
    assert warning in plan_add_node(tmp_path)["plan"]["warnings"]
    scaler("adopt", "--refresh", "--reference=n1", "--name=prod")
    assert naming("/etc/hosts") not in plan_add_node(tmp_path)["plan"]["warnings"]


@pytest.mark.parametrize("name", ["kubeasz 2.2", "kubeasz 3.1"])
def test_only_hosts_with_a_load_balancer_get_new_backends(start: Any, tmp_path: Path, name: str) -> None:
    start(ROWS[name].guide)
    adopt()
    cluster = reading.read(tmp_path / "prod")
    balancers = lb.driver_for(cluster.settings.loadbalancer).balancers(cluster)
    assert {each.name for each in balancers} == set(ROWS[name].guide.balancers)


@pytest.mark.parametrize("services", ["fd00:1111::/112", "fd00:1111::/112,10.96.0.0/12"])
def test_a_cluster_without_ipv4_as_its_first_family_is_refused(start: Any, tmp_path: Path, services: str) -> None:
    start(replace(CBY, services=services))
    assert adopt(exit_code=4)["message"] == naming("m1", services)
    assert not (tmp_path / "prod").exists()


def test_an_inventory_may_have_only_the_ipv4_networks(start: Any, tmp_path: Path) -> None:
    start(CBY)
    adopt()
    path = tmp_path / "prod" / "group_vars" / "all.yml"
    values = yaml.safe_load(path.read_text()) | {"pod_cidr": "172.16.0.0/12", "service_cidr": "10.96.0.0/12"}
    del values["pod_cidr_node_mask_ipv6"]
    path.write_text(yaml.safe_dump(values))
    assert scaler("adopt", "--refresh", "--name=prod")["differences"] == []


def test_masters_that_differ_are_an_obstacle(tmp_path: Path) -> None:
    plane = FakeControlPlane(tmp_path, masters=3)
    plane.machines["m2"].variables = {"kube_apiserver_extra_args": {"oidc-groups-prefix": "a"}}
    found = checks.with_obstacles(plane.session(), commands.judge(readings.cluster(), etcd=True), Workers())
    assert [each.name for each in found if "--oidc-groups-prefix" in each.why] == ["add-master", "replace-master"]


SINGLE = replace(OPT, server=f"{M1}:6443", masters_server=f"{M1}:6443", balancers=())


@pytest.mark.parametrize("kind", ["vip", "address"])
@pytest.mark.parametrize(
    "guide",
    [
        pytest.param(replace(SINGLE, masters_server="127.0.0.1:6443"), id="the master uses loopback"),
        pytest.param(replace(SINGLE, nodes=("m1",)), id="no workers"),
        pytest.param(KUBEASZ, id="local load balancers"),
    ],
)
def test_refresh_finds_no_difference_after_the_endpoint_has_moved(
    start: Any, tmp_path: Path, guide: Guide, kind: str
) -> None:
    start(guide)
    adopt()
    endpoint, directory = f"{VIP}:8443", tmp_path / "prod"
    for path in directory.rglob("*.yml"):
        path.write_text(path.read_text().replace(f"{M1}:6443", endpoint))
    if kind == "vip":
        guide = replace(guide, balancers=(*guide.balancers, "m1"))
        with (directory / "group_vars/all.yml").open("a") as variables:
            variables.write(f"vip: {VIP}\nmasters_are_loadbalancers: true\n")
        listed = yaml.safe_load((directory / "hosts.yml").read_text())
        listed["all"]["children"]["loadbalancers"] = {"hosts": {"m1": None}}
        (directory / "hosts.yml").write_text(yaml.safe_dump(listed))
    start(replace(guide, server=guide.server.replace(f"{M1}:6443", endpoint)))
    assert scaler("adopt", "--refresh", "--name=prod")["differences"] == []


def test_refresh_reports_workers_that_use_another_endpoint(start: Any, tmp_path: Path) -> None:
    start(SINGLE)
    adopt()
    path = tmp_path / "prod/group_vars/all.yml"
    path.write_text(path.read_text().replace(f"{M1}:6443", f"{VIP}:8443"))
    output = CliRunner().invoke(app, ["adopt", "--refresh", "--name=prod", "--output=json"]).stdout
    assert [(each["what"], each["cluster"]) for each in json.loads(output)["data"]["differences"]] == [
        ("api_endpoint", f"{M1}:6443")
    ]


def test_the_plan_names_the_template_of_cloud_init(start: Any, tmp_path: Path) -> None:
    start(replace(KUBEASZ, cloud_init=True))
    adopt()
    assert naming("cloud-init", "/hosts.tmpl") in plan_add_node(tmp_path)["plan"]["warnings"]


@pytest.mark.parametrize(
    ("guide", "name"),
    [
        (HARD_WAY_2025, API_NAME),
        (replace(KUBEASZ, certified=("127.0.0.1",)), "kubernetes"),
        (replace(SINGLE, certified=(), server_name="kubernetes"), "kubernetes"),
        (replace(QIST, server="api:6443", hosts=f"{LB} api"), ""),
        (replace(QIST, server="api:6443", hosts="127.0.0.1 api"), ""),
    ],
)
def test_the_api_server_is_verified_by_a_name_if_its_certificate_lacks_the_address(
    start: Any, tmp_path: Path, guide: Guide, name: str
) -> None:
    start(guide)
    assert adopt()["commands"]["add-node"]["obstacles"] == []
    assert kubeconfig.read(tmp_path / "prod/admin.kubeconfig").server_name == name
    kubelet = plan_add_node(tmp_path)["plan"]["from_model"]["model"]["kubelet"]
    assert kubelet.get("server_name", "") == guide.server_name
    assert scaler("adopt", "--refresh", "--name=prod")["differences"] == []


@pytest.mark.parametrize(
    ("nodes", "routed"), [(WORKERS, ("m1", *WORKERS)), (WORKERS, WORKERS), (("n1",), ("m1", "n1"))]
)
def test_hosts_with_routes_that_were_typed_in_get_the_new_route(
    start: Any, tmp_path: Path, nodes: tuple[str, ...], routed: tuple[str, ...]
) -> None:
    guide = replace(HARD_WAY, nodes=nodes, routed_by_hand=routed)
    start(guide)
    adopt()
    plan = plan_add_node(tmp_path)["plan"]
    assert set(plan["entries"]["routes_on"]) == set(routed)
    assert list(plan["from_model"]["routes"].values()) == [guide.pod_cidrs(node)[0] for node in nodes]


def test_a_worker_that_has_lost_its_routes_is_not_copied(start: Any, tmp_path: Path) -> None:
    start(replace(HARD_WAY, routed_by_hand=("m1", "n2")))
    adopt()
    assert plan_add_node(tmp_path, 4, node_pod_cidr="10.200.9.0/24")["message"] == naming("n1", "no route", "n2")


@pytest.mark.parametrize(
    ("flags", "place"),
    [
        ("--cluster-signing-cert-file=", "m1"),
        ("--cluster-signing-cert-file=/ssl/api.pem", "m1"),
        ("--cluster-signing-cert-file=/ssl/etcd-ca.pem", "m1"),
        ("--controllers=*,-csrsigning", "m1"),
        ("--controllers=*,bootstrapsigner", ""),
    ],
)
def test_the_plan_decides_who_signs(start: Any, tmp_path: Path, flags: str, place: str) -> None:
    start(SINGLE)
    adopt()
    start(replace(SINGLE, manager_flags=flags))
    plan = plan_add_node(tmp_path)["plan"]
    assert plan["from_model"]["ca_key_from"] == place
    assert "PRIVATE KEY" not in json.dumps(plan)


def test_a_join_is_refused_until_the_key_of_the_ca_is_there(start: Any, tmp_path: Path) -> None:
    start(replace(GITHUBIXX, has_ca_key=False))
    adopt()
    key = reading.read(tmp_path / "prod").settings.pki_dir / "ca.key"
    error = plan_add_node(tmp_path, exit_code=4)
    assert (error["message"], error["hint"]) == (naming("m1", "/ssl/api.pem", "/ssl/ca.pem"), naming(str(key)))
    key.parent.mkdir()
    key.touch(mode=0o600)
    key.write_bytes(b"\xef\xbb\xbf" + CA.key.replace(b"\n", b"\r\n"))
    assert plan_add_node(tmp_path)["plan"]["from_model"]["ca_key_from"] == str(key)


def test_an_etcd_without_tls_is_neither_restored_nor_defragmented(start: Any) -> None:
    start(HARD_WAY_2025)
    adopt()
    for command in ("restore", "defrag"):
        assert scaler(command, "--cluster=prod", "--plan", exit_code=4)["message"] == naming(command, "TLS")


def test_a_refusal_has_a_line_for_each_obstacle_and_knows_the_name_of_a_master(start: Any, tmp_path: Path) -> None:
    start(HARD_WAY_2025)
    adopt()
    refusal = reading.read(tmp_path / "prod").settings.refused_commands["add-master"]
    certificate, etcd, endpoint = refusal.splitlines()
    assert (certificate, etcd, endpoint) == (naming("certificate"), naming("TLS"), naming(API_NAME, "m1", "/etc/hosts"))
    assert "load balancer" not in refusal


def test_the_plan_advises_the_renewal_of_issued_certificates_once(start: Any, tmp_path: Path) -> None:
    start(GITHUBIXX)
    adopt()
    plan_add_node(tmp_path)
    output = CliRunner().invoke(app, ["add-node", "n3", "--cluster=prod", "--plan", "--verbose"]).stdout
    assert "client certificate" in " ".join(output.split())
    assert " ".join(output.split()).count("certs renew") == 1


def test_the_plan_names_the_files_of_a_new_host_that_it_replaces(start: Any, tmp_path: Path) -> None:
    guide = replace(KUBEASZ, files={"/etc/crictl.yaml": "debug: false\n", "/etc/other.conf": "a\n"})
    start(guide)
    adopt()
    assert naming("worker.kept") not in plan_add_node(tmp_path)["plan"]["warnings"]
    start(replace(guide, on_new_host=("/etc/crictl.yaml",)))
    (warning,) = (each for each in plan_add_node(tmp_path)["plan"]["warnings"] if "worker.kept" in each)
    assert (warning, "other.conf" in warning) == (naming("n3", "/etc/crictl.yaml"), False)
