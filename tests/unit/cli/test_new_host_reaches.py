"""A new host resolves and reaches what the running ones do, and gets DNS pods only with as good name servers."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

import pytest

from scaler.model.coredns import NO_DNS_LABEL
from scaler.model.destinations import ClusterNames
from scaler.nodes.join.reachability import Comparisons
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.coredns import FakeCoreDns
from tests.fakes.site_network import SITE_SERVER, FakeSiteNetwork
from tests.messages import naming
from tests.unit.cli.commands import opened, run_json

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from tests.fakes.kube import FakeKube

    Build = Callable[..., "Site"]

NAME, ADDRESS, OTHER_SERVER = "app.corp.test", "10.0.9.1", "10.0.9.54"
URL, LINE = f"https://{NAME}", f"{ADDRESS} {NAME}"
MIRROR = {"registry_mirrors": {"docker.io": (URL,)}}
ADD_MASTER = "add-master m2 --allow-even"


class Site(NamedTuple):
    plane: FakeControlPlane
    kube: FakeKube
    network: FakeSiteNetwork


@pytest.fixture
def build(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Build:
    def site_with(**settings: Any) -> Site:
        plane = FakeControlPlane(tmp_path, "m2", "m3", workers=0, coredns_image="coredns:1", **settings)
        opened(plane, monkeypatch, tmp_path)
        return Site(plane, plane.fakes.kube, FakeSiteNetwork(plane.fakes.ssh))

    return site_with


def refusal(command: str = "add-node m2") -> str:
    """Return why the plan is refused; empty if it passes."""
    result = run_json(*command.split(), "--plan")
    assert result["exit_code"] in {0, 4}, result["error"]
    return str(result["error"]["message"]) if result["exit_code"] else ""


def join(*argv: str) -> dict[str, Any]:
    result = run_json("add-node", *argv, "--yes")
    assert result["exit_code"] == 0, result["error"]
    return dict(result["data"])


def api_server(**settings: Any) -> Callable[[Site], object]:
    return lambda site: site.plane.fakes.ssh.machines["m1"].api_server.update(settings)


def pod_with(image: str) -> Callable[[Site], object]:
    return lambda site: site.kube.add_pod("app", "m1", containers=[{"name": "app", "image": image}])


BY_URL = {"clientConfig": {"url": f"{URL}/hook"}}
USES: dict[str, tuple[str, Callable[[Site], object]]] = {
    "image": ("add-node m2", pod_with(f"{NAME}:5000/shop:1")),
    "scale": ("scale --workers 1", pod_with(f"{NAME}/shop")),
    "issuer": (ADD_MASTER, api_server(oidc_issuer=URL)),
    "authentication-config": (ADD_MASTER, api_server(authentication_config=f"jwt: [issuer: {{url: '{URL}'}}]")),
    "kubeconfig": (ADD_MASTER, api_server(webhooks=[URL])),
    "etcd": (ADD_MASTER, api_server(etcd_servers=[f"{URL}:2379"])),
    "admission": (ADD_MASTER, lambda site: site.kube.add("MutatingWebhookConfiguration", "a", webhooks=[BY_URL])),
    "conversion": (
        ADD_MASTER,
        lambda site: site.kube.add("CustomResourceDefinition", "a", spec={"conversion": {"webhook": BY_URL}}),
    ),
}


@pytest.mark.parametrize("use", USES)
def test_refuses_a_host_without_a_line_of_etc_hosts(build: Build, use: str) -> None:
    site, (command, use_name) = build(), USES[use]
    use_name(site)
    assert refusal(command) == "", "the name fails on the running host too"
    site.network.add_line(f"{LINE} unused.corp.test", "m1")
    assert refusal(command) == naming("m2", "m1", LINE, "--prepare")
    site.network.add_line(LINE, "m2", "m3")
    assert refusal(command) == ""


def test_another_address_is_refused_only_if_it_does_not_answer(build: Build) -> None:
    network = build(**MIRROR).network
    network.add_line(LINE, "m1")
    network.add_line(f"10.0.9.2 {NAME}", "m2")
    assert refusal() == ""
    network.blocked["m2"].add("10.0.9.2")
    assert refusal("add-node m2 --prepare") == naming("10.0.9.2", "No route to host", LINE, "replace")


def test_a_server_that_answers_only_nodes_need_only_resolve(build: Build) -> None:
    network = build(**MIRROR).network
    network.add_line(f"10.96.0.50 {NAME}", "m1", "m2")
    network.blocked["m2"].add("10.96.0.50")
    assert refusal() == ""


def test_the_proxy_is_probed_in_place_of_the_registry(build: Build) -> None:
    network = build(containerd_proxy="http://me:hunter2@proxy.corp.test:3128", **MIRROR).network
    network.proxies["m1"] = {"containerd": {"HTTPS_PROXY": "http://proxy.corp.test:3128"}}
    network.add_line("10.0.9.3 proxy.corp.test", "m1")
    message = refusal()
    assert (message, "hunter2" in message) == (naming("proxy.corp.test", NAME), False)
    assert NAME not in network.contacted


def test_refuses_a_master_without_the_proxy_that_the_issuer_needs(build: Build) -> None:
    site = build()
    api_server(oidc_issuer=URL)(site)
    site.network.proxies["m1"] = {"kube-apiserver": {"https_proxy": "10.0.9.3:3128"}}
    assert refusal(ADD_MASTER) == naming(NAME, "10.0.9.3:3128", "kube-apiserver")


def test_offline_nothing_outside_the_site_is_contacted(build: Build) -> None:
    site = build(registry_mirrors={"quay.io": ("https://mirror.example.com", "https://8.8.4.4")})
    FakeCoreDns(site.kube, "m1", "m1")
    pod_with("nginx")(site)
    site.kube.add("Service", "db", "default", spec={"externalName": "db.example.com"})
    site.network.name_servers["m2"] = ["8.8.8.8"]
    assert refusal() == ""
    assert site.network.contacted == {SITE_SERVER, "m1", "1.0.0.10.in-addr.arpa"}


def test_online_a_public_registry_is_compared(build: Build, monkeypatch: pytest.MonkeyPatch) -> None:
    network = build().network
    monkeypatch.setattr("scaler.nodes.join.reachability.releases.offline", lambda: False)
    network.zones[SITE_SERVER]["registry.k8s.io"] = "192.0.2.7"
    network.blocked["m2"].add("192.0.2.7")
    assert refusal() == naming("registry.k8s.io:443", "firewall")


@pytest.mark.long
def test_prepare_adds_the_line_and_a_rollback_deletes_it(build: Build) -> None:
    site = build(**MIRROR)
    site.network.add_line(LINE, "m1")
    site.network.add_line("127.0.0.1 localhost", "m2", "m3")
    # The image is pulled through the name, too.
    site.plane.fakes.ssh.machines["m2"].facts["pulls"] = [{"target": "pause", "error": "Name not known"}]
    assert run_json("add-node", "m2", "--prepare", "--yes")["data"]["failed"] == {"m2": naming("cannot pull")}
    assert site.network.etc_hosts("m2") == "127.0.0.1 localhost\n"
    (first, *_) = join("m3", "--prepare")["plan"]["steps"]
    assert first["preparations"]["m3"]["hosts"] == [LINE]
    assert LINE in site.network.etc_hosts("m3").splitlines()


def with_other_name_server(site: Site, **zone: str) -> FakeCoreDns:
    site.network.zones[SITE_SERVER][NAME] = ADDRESS
    site.network.zones[OTHER_SERVER] = zone
    site.network.name_servers["m2"] = site.network.name_servers["m3"] = [OTHER_SERVER]
    return FakeCoreDns(site.kube, "m1", "m1")


def mention(site: Site) -> None:
    site.kube.add("Service", "db", "default", spec={"externalName": NAME})


@pytest.mark.long
def test_no_dns_pod_goes_to_a_node_whose_name_server_nothing_confirms(build: Build) -> None:
    site = build()
    dns = with_other_name_server(site)
    assert join("m2")["later"]["m2"] == naming(OTHER_SERVER, SITE_SERVER, f"label node m2 {NO_DNS_LABEL}-")
    # The first such node does not vouch for the second.
    join("m3")
    assert site.kube.evicted == []
    pod = site.kube.of("Pod")["coredns-0"]["metadata"]
    site.kube.evict("kube-system", pod["name"], pod["uid"])
    assert dns.nodes == ["m1", "m1"]
    assert not [each for each in run_json("status")["data"]["problems"] if "DNS" in each["message"]]


@pytest.mark.parametrize(("annotations", "paused"), [({}, True), ({"scaler.dev/paused-in-run": "killed"}, None)])
@pytest.mark.long
def test_dns_stays_paused_only_if_a_person_has_paused_it(build, annotations, paused):
    site = build()
    with_other_name_server(site)
    deployment = site.kube.of("Deployment")["coredns"]
    deployment["spec"]["paused"] = True
    deployment["metadata"]["annotations"] = annotations
    join("m2")
    assert (deployment["spec"].get("paused"), deployment["metadata"].get("annotations", {})) == (paused, {})


@pytest.mark.long
def test_a_rollback_does_not_leave_dns_paused(build: Build) -> None:
    site = build()
    with_other_name_server(site)

    def refuse(request):
        return "no affinity" if request[:2] == ("patch", "Deployment") and "affinity" in str(request.body) else None

    site.kube.refuse = refuse
    assert run_json("add-node", "m2", "--yes")["error"]["message"] == naming("no affinity")
    deployment = site.kube.of("Deployment")["coredns"]
    assert (deployment["spec"].get("paused"), deployment["metadata"].get("annotations", {})) == (None, {})


@pytest.mark.long
def test_another_name_server_with_the_same_answers_gets_a_dns_pod(build: Build) -> None:
    site = build()
    dns = with_other_name_server(site, **{NAME: ADDRESS})
    mention(site)
    join("m2")
    assert dns.nodes == ["m1", "m2"]


@pytest.mark.parametrize(
    ("zone", "servers"), [({NAME: "10.0.9.2"}, [OTHER_SERVER]), ({}, [SITE_SERVER, OTHER_SERVER])], ids=["other", "one"]
)
def test_a_name_server_with_other_answers_is_not_confirmed(
    build: Build, zone: dict[str, str], servers: list[str]
) -> None:
    site = build()
    with_other_name_server(site, **zone)
    mention(site)
    site.network.name_servers["m2"] = servers
    assert naming(NO_DNS_LABEL) in run_json("add-node", "m2", "--plan")["data"]["plan"]["warnings"]


def test_refuses_name_servers_that_lack_a_name_of_the_cluster_or_do_not_answer(build: Build) -> None:
    site = build()
    with_other_name_server(site)
    site.kube.add("Ingress", "shop", "default", spec={"rules": [{"host": NAME}]})
    assert refusal() == naming("m2", OTHER_SERVER, NAME, "m1", SITE_SERVER)
    site.network.name_servers["m2"] = [SITE_SERVER]
    site.network.blocked["m2"].add(SITE_SERVER)
    assert refusal() == naming("m2", SITE_SERVER, "do not answer")


def test_only_the_servers_of_the_corefile_count_if_it_names_no_file(build: Build) -> None:
    site = build()
    with_other_name_server(site)
    mention(site)
    site.kube.add("ConfigMap", "coredns", "kube-system", data={"Corefile": f".:53 {{\n forward . {SITE_SERVER} {{"})
    assert naming(NO_DNS_LABEL) not in run_json("add-node", "m2", "--plan")["data"]["plan"]["warnings"]
    site.network.blocked["m2"].add(SITE_SERVER)
    assert refusal() == naming(f"{SITE_SERVER}:53")


def test_a_member_of_etcd_needs_the_names_of_its_peers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    plane = opened(FakeControlPlane(tmp_path, "e4", etcd=3), monkeypatch, tmp_path)
    monkeypatch.setattr(Comparisons, "_read_cluster", lambda _: ClusterNames(etcd=frozenset([f"{URL}:2380"])))
    FakeSiteNetwork(plane.fakes.ssh).add_line(LINE, "e1")
    assert refusal("add-etcd e4 --allow-even") == naming("e4", "e1", LINE)
    steps = run_json("add-etcd", "e4", "--allow-even", "--prepare", "--plan")["data"]["plan"]["steps"]
    assert steps[0]["preparations"]["e4"]["hosts"] == [LINE]
