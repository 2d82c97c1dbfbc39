"""Preflight on other systems than the lab's: firewalld, NetworkManager, containers, noexec, glibc and proxies."""

from __future__ import annotations

import base64
import shutil
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import HealthCheck, given
from hypothesis import settings as fuzzing
from hypothesis import strategies as st

from scaler.clients.local import releases
from scaler.host.read import system
from scaler.host.read.transfer.elf import glibc_needed
from scaler.install.binaries import worker_binaries
from scaler.model.firewalld import Zone
from scaler.model.state import NO_CLUSTER
from scaler.nodes.join import preflight
from scaler.preflight import HostFinding, examine, probe
from tests.fakes import context
from tests.fakes.session import session
from tests.fakes.ssh import ThisMachine
from tests.unit.examples import N1, cluster, settings
from tests.unit.preflight.subjects import CALICO, subject
from tests.unit.releases import archive, serve, stand_in

if TYPE_CHECKING:
    from pytest_httpserver import HTTPServer


SCRIPT: Any = system
# As firewalld 1.3 prints it, without some empty fields.
LISTING = """public (active)
  target: default
  icmp-block-inversion: no
  interfaces: eth0
  sources:
  services: site
  ports: {ports}
  protocols:
  forward: yes
  rich rules: {rules}

trusted
  target: ACCEPT
  interfaces:
  sources: {trusted}
  rich rules:
"""
PODS, HOSTS = "10.244.0.0/16", "192.0.2.0/24"


def found(check: str, **changes: Any) -> list[HostFinding]:
    return [finding for finding in examine(subject(**changes)) if finding.check == check]


def remedies(check: str, **changes: Any) -> list[str]:
    return [finding.fix for finding in found(check, **changes) if finding.fails]


def zones(ports: str = "", trusted: str = "", rules: str = "") -> Any:
    return SCRIPT.zones(LISTING.format(ports=ports, trusted=trusted, rules=rules))


def test_firewalld_as_shipped_is_refused_with_the_commands_that_open_it() -> None:
    assert remedies("firewalld", firewalld={"runtime": zones(), "permanent": zones()}) == [
        "firewall-cmd --permanent --zone=public --add-port=10250/tcp && firewall-cmd --reload",
        f"firewall-cmd --permanent --zone=trusted --change-source={PODS} && firewall-cmd --reload",
    ]


def test_a_member_of_etcd_needs_its_ports_and_no_pod_network() -> None:
    assert remedies("firewalld", becomes="etcd", firewalld={"running": False, "permanent": zones("2379/tcp")}) == [
        "firewall-offline-cmd --zone=public --add-port=2380/tcp"
    ]


@pytest.mark.parametrize(
    "opened",
    [
        {"trusted": f"{PODS} {HOSTS}"},
        {"trusted": "10.0.0.0/8", "ports": "10000-11000/tcp"},
        {"rules": '\n\trule family="ipv4" source address="0.0.0.0/0" accept'},
        {"trusted": "ipset:cluster"},
    ],
)
def test_a_firewalld_that_may_accept_the_cluster_is_not_refused(opened: dict[str, str]) -> None:
    assert remedies("firewalld", firewalld={"runtime": zones(**opened), "permanent": zones(**opened)}) == []


@pytest.mark.parametrize("kept", ["runtime", "permanent"])
def test_firewalld_must_be_open_now_and_after_a_reload(kept: str) -> None:
    firewalld = {"runtime": zones(), "permanent": zones(), kept: zones(trusted=f"{PODS} {HOSTS}")}
    assert len(remedies("firewalld", firewalld=firewalld)) == 2


def test_services_of_firewalld_open_their_ports(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "services").mkdir()
    (tmp_path / "services/site.xml").write_text('<include service="b"/><!-- <port port="1" protocol="tcp"/> -->')
    (tmp_path / "services/b.xml").write_text('<port protocol="tcp" port="10250"/><include service="site"/>')
    monkeypatch.setattr(SCRIPT, "FIREWALLD", (str(tmp_path),))
    assert zones()[0]["open"] == ["10250/tcp"]


@given(st.text(), st.text())
def test_any_listing_of_zones_is_read(ports: str, trusted: str) -> None:
    for zone in map(Zone.model_validate, zones(ports, trusted)):
        assert {zone.allows("1/tcp"), zone.allows("vrrp"), zone.has_source(PODS)} <= {True, False}


@pytest.mark.parametrize(
    ("configuration", "refused"),
    [
        ("[main]\nplugins=keyfile\n", True),
        ("[keyfile]\nunmanaged-devices=interface-name:cali*\n", True),
        ("[keyfile]\nunmanaged-devices=interface-name:cali*;interface-name:tunl*,vxlan.calico\n", False),
        ("[keyfile]\nunmanaged-devices=*,except:type:wifi\n", False),
        ("[device-k]\nmatch-device=cali*,tunl0,vxlan*\nmanaged=0\n\n[main]\n", False),
        ("[device-k]\nmatch-device=cali*,tunl0,vxlan*\nmanaged=1\n", True),
    ],
)
def test_network_manager_must_leave_calicos_interfaces_alone(configuration: str, *, refused: bool) -> None:
    manager = {"unmanaged": SCRIPT.unmanaged(configuration)}
    assert bool(remedies("network_manager", network_manager=manager, cluster=CALICO)) == refused


def test_with_other_networks_network_manager_is_a_warning_with_its_command() -> None:
    (finding,) = found("network_manager", network_manager={})
    assert not finding.fails
    assert "unmanaged-devices+=interface-name:cni0" in finding.fix


def test_a_container_is_refused_until_it_has_the_variables_that_are_named() -> None:
    container = {"container": "systemd-nspawn", "may_lower_oom_score": False}
    assert remedies("container", **container) == [
        (
            "set in group_vars/all.yml: containerd_restrict_oom_score_adj: true, kube_proxy_conntrack_max_per_core: 0, "
            "kube_proxy_conntrack_min: 0, cgroup_driver: cgroupfs, host_modules: []"
        )
    ]
    variables = {"containerd_restrict_oom_score_adj": True, "host_modules": []}
    variables |= {"kube_proxy_conntrack_max_per_core": 0, "kube_proxy_conntrack_min": 0}
    host, own = N1.model_copy(update={"variables": variables}), cluster(settings=settings(cgroup_driver="cgroupfs"))
    assert found("container", **container, host=host, cluster=own) == []
    assert [finding.fails for finding in found("container", container="docker")] == [False]


def noexec(mount: str, *paths: str) -> list[dict[str, Any]]:
    return [{"path": path, "free": 9 << 30, "writable": True, "noexec": True, "mount_point": mount} for path in paths]


def test_noexec_is_refused_once_for_each_file_system_from_which_pods_start() -> None:
    spaces = noexec("/var/lib", "/var/lib/kubelet", "/var/lib/containerd", "/var/lib/etcd") + noexec(
        "/opt", "/opt/cni/bin"
    )
    assert [remedy.partition("run: ")[2] for remedy in remedies("disk", spaces=spaces)] == [
        "mount -o remount,bind,exec /var/lib",
        "mount -o remount,bind,exec /opt",
    ]
    assert found("disk", spaces=spaces, becomes="etcd") == []
    assert [each.fails for each in found("disk", spaces=noexec("/var/lib/kubelet", "/var/lib/kubelet"))] == [False]


def test_the_remedy_for_rhel_7_uses_yum() -> None:
    assert remedies("balancer", os_id="centos", os_version="7", balancers={"haproxy": ""}) == [
        "yum install --assumeyes haproxy"
    ]


@pytest.mark.skipif(not shutil.which("objdump"), reason="needs objdump")
def test_the_glibc_of_a_program_is_the_one_that_objdump_shows() -> None:
    shown = subprocess.run(["objdump", "-p", "/bin/ls"], capture_output=True, text=True, check=True).stdout
    versions = [tuple(map(int, word[6:].split("."))) for word in shown.split() if word.startswith("GLIBC_2")]
    assert glibc_needed("/bin/ls") == ".".join(map(str, max(versions)))


@fuzzing(suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(st.binary(max_size=300))
def test_a_damaged_program_needs_no_glibc(tmp_path: Path, rest: bytes) -> None:
    (tmp_path / "program").write_bytes(b"\x7fELF\x02\x01" + rest)
    assert glibc_needed(str(tmp_path / "program")) == ""


@pytest.mark.parametrize(
    ("glibc", "static", "refused"), [("2.1", False, True), ("2.99", False, False), ("2.1", True, False)]
)
def test_containerd_from_the_store_must_start_with_the_hosts_glibc(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, glibc: str, *, static: bool, refused: bool
) -> None:
    hosts = context.hosts("n1")
    live = session(tmp_path, hosts)
    changes = {"runtime_source": "store", "containerd_version": "1.6.20", "runc_version": "1.1.5"}
    own = live.cluster.settings.model_copy(update={**changes, "containerd_static": static})
    live.cluster = live.cluster.model_copy(update={"settings": own})
    live.fakes.ssh.machines["n1"].facts["glibc"] = glibc
    monkeypatch.setattr(
        live.store, "path", lambda file: Path("/bin/ls" if file.component == "containerd" else __file__)
    )
    findings = preflight.inspect(live, hosts, NO_CLUSTER, ca=b"", endpoints=())
    remedy = "set containerd_static: true, then run: scaler inventory digests"
    assert [each.fix for each in findings if each.check == "runtime"] == [remedy] * refused
    assert ("containerd-static" in {file.component for file in worker_binaries(own)}) == static


def pulls(ssh: ThisMachine, **variables: Any) -> Any:
    own = cluster(settings=settings(pause_image="127.0.0.1:1/pause:1", verify_image="127.0.0.1:1/pause:1", **variables))
    return probe.read(ssh, N1, probe.request(own, N1, "workers", b"", (), None, ())).facts.pulls


def test_the_probe_requests_images_from_the_mirrors(httpserver: HTTPServer) -> None:
    httpserver.expect_request("/v2/hub/pause/manifests/1").respond_with_json({})
    mirrors = {"127.0.0.1:1": [httpserver.url_for("/v2/hub")]}
    assert [pull.status for pull in pulls(ThisMachine(), registry_mirrors=mirrors)] == [200, 200]


@pytest.mark.long
def test_the_probe_logs_in_at_the_proxy_and_shows_no_password(httpserver: HTTPServer) -> None:
    login = {"Proxy-Authorization": f"Basic {base64.b64encode(b'ops:s3cret@%x').decode()}"}
    httpserver.expect_request("/v2/pause/manifests/1", headers=login).respond_with_json({})
    ssh, proxy = ThisMachine(), f"127.0.0.1:{httpserver.port}"
    # Go exempts only some names of this machine from a proxy.
    mirrors = {"127.0.0.1:1": ["http://127.1:1"]}
    first, _ = pulls(ssh, containerd_proxy=f"http://ops:s3cret@%x@{proxy}", registry_mirrors=mirrors)
    assert (first.status, first.proxy, first.source) == (200, f"http://{proxy}", "containerd_proxy")
    assert "s3cret" not in " ".join(ssh.arguments)
    exempt, _ = pulls(ssh, containerd_proxy=proxy, containerd_no_proxy=["127.1"], registry_mirrors=mirrors)
    assert (exempt.proxy, "refused" in exempt.error) == ("", True)


def test_the_static_containerd_is_downloaded_from_its_own_archive(
    httpserver: HTTPServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = "/containerd/containerd/releases/download/v2.2.0/containerd-static-2.2.0-linux-arm64.tar.gz"
    serve(stand_in(httpserver, monkeypatch), path, archive("bin/containerd", "bin/ctr"), f"{path}.sha256sum")
    (tmp_path / "files").mkdir()
    releases.fetch("containerd-static", "2.2.0", "arm64", ["ctr"], tmp_path / "files", progress=lambda _: None)
    assert (tmp_path / "files" / "ctr").read_text() == "bin/ctr"
