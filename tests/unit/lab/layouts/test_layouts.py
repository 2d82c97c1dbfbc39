"""The layouts of other installers: each data file is complete, and an existing lab keeps its layout."""

from __future__ import annotations

import re
import socket
import ssl
from typing import TYPE_CHECKING

import pytest

from scaler.errors import InputError
from scaler.lab.layout import Lab
from scaler.lab.layouts import LabChoices, LabLayout, LabProxyMode, LabRuntime, build, combinations
from scaler.lab.layouts.model import read
from scaler.lab.layouts.quirks import with_quirks
from scaler.lab.networks import LabNetwork
from scaler.pki.certificates import SERVER, CertificateSubject, issue, new_ca
from tests.servers.certificates import ADDRESS, NOW, Case, Presenter, client

if TYPE_CHECKING:
    from pathlib import Path


UNITS_OF_PACKAGES = {"haproxy", "nginx", "keepalived"}


@pytest.mark.parametrize("name", LabLayout)
def test_every_unit_that_is_started_has_its_file(name: LabLayout) -> None:
    layout = read(name)
    there = {found[1] for path in layout.files if (found := re.search(r"/([\w-]+)\.service$", path))}
    started = {"containerd", "registry", *layout.control_plane, *layout.units, *layout.units_of_masters}
    assert started | (set(layout.balancer_units) - UNITS_OF_PACKAGES) == there


@pytest.mark.parametrize("name", LabLayout)
def test_every_certificate_that_a_file_names_is_written(name: LabLayout) -> None:
    layout = read(name)
    written = {path for ca in layout.cas.values() for place in ca.places for path in place[:2]}
    written |= {path for each in layout.certificates for path in (each.certificate, each.key)}
    named = {path for file in layout.files.values() for path in re.findall(r"/[\w/-]+\.pem", file.text)}
    assert named <= written


def test_a_lab_keeps_its_layout(tmp_path: Path) -> None:
    lab = Lab("x", tmp_path)
    assert build.choose_layout(lab, None, {"--vip": True}) is None
    assert build.choose_layout(lab, LabLayout.kubeasz, {"--vip": False}) is LabLayout.kubeasz
    with pytest.raises(InputError, match=r"^--etcd .*kubeasz"):
        build.choose_layout(lab, LabLayout.kubeasz, {"--vip": True, "--etcd": 3})
    (lab.inventory).mkdir(parents=True)
    (lab.inventory / "hosts.yml").touch()
    with pytest.raises(InputError, match=r"lab x .*inventory"):
        build.choose_layout(lab, LabLayout.kubeasz, {})
    (lab.inventory / "hosts.yml").unlink()
    (lab.root / "layout").write_text("kubeasz\n")
    assert build.choose_layout(lab, None, {}) is LabLayout.kubeasz


@pytest.mark.parametrize("name", ["kubeasz", "hard-way"])
def test_the_api_server_has_a_valid_certificate_that_openssl_refuses(tmp_path: Path, name: str) -> None:
    layout = read(LabLayout(name))
    ca, wanted = new_ca(layout.cas["ca"].name, NOW), layout.certificates[0]
    subject = CertificateSubject(wanted.name, wanted.organization, addresses=(ADDRESS,))
    pair = with_quirks(issue(ca, subject, [SERVER], NOW), ca, wanted)
    with Presenter(tmp_path, pair) as server:
        assert client(server, Case(pair, ca.certificate)).version()
        openssl = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        openssl.load_verify_locations(cadata=ca.certificate.decode())
        address, _, port = server.address.rpartition(":")
        with socket.create_connection((address, int(port))) as connection, pytest.raises(ssl.SSLCertVerificationError):
            openssl.wrap_socket(connection, server_hostname=str(ADDRESS))


@pytest.mark.parametrize("name", sorted(set(LabLayout) - {LabLayout.hard_way_2025}))
def test_a_network_daemonset_replaces_the_bridge_and_its_routes(name: LabLayout) -> None:
    layout = read(name, LabChoices(LabNetwork.calico_bgp))
    assert [each for each in (*layout.files, *layout.units) if re.search("routes|/cni/", each)] == []
    assert any("calico" in each.key for each in layout.certificates) is (name is LabLayout.kubeasz)


@pytest.mark.parametrize(
    ("layout", "choices", "message"),
    [
        (None, LabChoices(dns_cache=True), "need --layout"),
        (None, LabChoices(LabNetwork.calico_ipip), "m1 .* ipip"),
        (LabLayout.hard_way_2025, LabChoices(dns_cache=True), "--dns-cache"),
        (LabLayout.cby, LabChoices(LabNetwork.calico_policy), "calico-policy"),
        (LabLayout.cby, LabChoices(proxy_mode=LabProxyMode.nftables), "no mode nftables"),
        (LabLayout.opt_kubernetes, LabChoices(runtime=LabRuntime.docker), "no dockershim"),
        (LabLayout.opt_kubernetes, LabChoices(proxy_mode=LabProxyMode.ipvs), "m1 .* ip_vs"),
    ],
)
def test_a_cluster_that_could_not_start_is_refused(
    tmp_path: Path, layout: LabLayout | None, choices: LabChoices, message: str
) -> None:
    with pytest.raises(InputError, match=message):
        combinations.check(layout, choices, "1.30.14", ["m1"], tmp_path)
