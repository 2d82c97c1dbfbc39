from __future__ import annotations

from pathlib import Path

import pytest
from hypothesis import given, seed, settings

from scaler.model.backend_lines import backends
from scaler.model.edited_files import difference, etcd_servers, keep_edits, peers, with_priority_for
from tests.unit.model.configurations import Configuration, configurations, some_masters

GOLDEN = Path(__file__).parents[2] / "golden" / "1.20"
KEEPALIVED = """\
vrrp_instance api {
    priority 149
    unicast_peer {
        10.0.0.21
        10.0.0.23
    }
}
"""
SITE_INSTANCE = KEEPALIVED.replace("api", "shop")


def rendered(masters: dict[str, str]) -> str:
    return "backend masters\n" + "".join(f"    server {name} {address}:6443\n" for name, address in masters.items())


@seed(4)
@settings(deadline=None)
@given(configurations(), some_masters())
def test_an_edited_load_balancer_gets_the_new_masters(edited: Configuration, wanted: dict[str, str]) -> None:
    last = rendered(edited.masters)
    text = keep_edits(edited.text, last, rendered(wanted), "backends")
    assert text is not None
    assert sorted(backends(text, wanted, port=6443)) == sorted(wanted.values())
    assert [line for line in text.split("\n") if line in edited.others] == edited.others
    assert keep_edits(edited.text, last, last, "backends") == edited.text


@pytest.mark.parametrize("file", ["haproxy/haproxy.cfg", "nginx/nginx.conf", "kube-lb/haproxy.cfg"])
def test_the_masters_are_found_in_each_template(file: str) -> None:
    last = (GOLDEN / file).read_text()
    line = next(line for line in last.splitlines(keepends=True) if "server" in line and "10.0.0.1:6443" in line)
    new = last.replace(line, line + line.replace("m1", "m2").replace("0.1:", "0.2:"))
    text = keep_edits(last + "# mine\n", last, new, "backends") or ""
    assert (backends(text, {}, "masters", port=6443), text.endswith("# mine\n")) == (["10.0.0.1", "10.0.0.2"], True)


def test_a_sites_section_for_one_master_is_not_changed() -> None:
    two, site = {"m1": "10.0.0.1", "m2": "10.0.0.2"}, "listen first-only\n  server m1 10.0.0.1:6443\n"
    three = rendered({**two, "m3": "10.0.0.3"})
    assert keep_edits(rendered(two) + site, rendered(two), three, "backends") == three + site


def test_a_file_without_the_masters_section_cannot_be_kept() -> None:
    last = rendered({"m1": "10.0.0.1"})
    assert keep_edits(last.replace("masters", "api"), last, last, "backends") is None


@pytest.mark.parametrize(
    ("edited", "new", "is_kept"),
    [
        ("a: 1\nb: 1\nmine: 1\n", "a: 1\nb: 1\n", True),
        ("a: 1\nb: 1\nmine: 1\n", "# new header\na: 1\nb: 1\n", True),
        ("a: 2\r\nb:  1\r\nmine: 1\r\n", "a: 2\nb: 1\n", True),
        ("a: 1\nb: 1\nmine: 1\n", "a: 2\nb: 1\n", False),
        ("a: 3\nb: 1\n", "a: 2\nb: 1\n", False),
        ("a: 1\nb: 1\nmine: 1\n", "a: 1\n", False),
    ],
)
def test_an_edit_is_kept_if_it_has_every_change_of_scaler(edited: str, new: str, *, is_kept: bool) -> None:
    assert keep_edits(edited, "a: 1\nb: 1\n", new) == (edited if is_kept else None)


@pytest.mark.parametrize(
    ("edited", "expected"),
    [
        ("ETCD_SERVERS=a\nGOGC=50\n", "ETCD_SERVERS=a,b\nGOGC=50\n"),
        ('#ETCD_SERVERS=old\r\n ETCD_SERVERS="a"\r\n', '#ETCD_SERVERS=old\r\n ETCD_SERVERS="a,b"\r\n'),
        ("ETCD_SERVERS=a,\\\nc\nX=1", "ETCD_SERVERS=a,b\nX=1"),
        ("GOGC=50", "GOGC=50\nETCD_SERVERS=a,b\n"),
    ],
)
def test_the_api_servers_environment_keeps_its_other_lines(edited: str, expected: str) -> None:
    assert keep_edits(edited, "ETCD_SERVERS=a\n", "ETCD_SERVERS=a,b\n", "etcd_servers") == expected
    assert etcd_servers(expected) == ["a", "b"]


@pytest.mark.parametrize("end", ["\n", "\r\n"])
def test_keepalived_gets_peers_and_priority_only_in_scalers_instance(end: str) -> None:
    new = KEEPALIVED.replace("0.21", "0.24").replace("149", "150")
    own = KEEPALIVED.replace("        10.0.0.23\n", "\t10.0.0.23 # rack 2\n\t10.0.0.99\n")
    expected = own.replace("        10.0.0.21\n", "").replace("99\n", "99\n        10.0.0.24\n").replace("149", "150")
    text = keep_edits((SITE_INSTANCE + own).replace("\n", end), KEEPALIVED, new, "peers")
    assert text == (SITE_INSTANCE + expected).replace("\n", end)
    assert peers(text) == ["10.0.0.23", "10.0.0.99", "10.0.0.24"]


def test_a_priority_that_was_set_by_hand_stays() -> None:
    edited = KEEPALIVED.replace("149", "200")
    assert keep_edits(edited, KEEPALIVED, KEEPALIVED.replace("149", "150"), "peers") == edited


@pytest.mark.parametrize(
    "line",
    [
        "    stats auth admin:hunter2",
        "    auth_pass hunter2",
        "  user admin insecure-password hunter2",
        'Environment="HTTPS_PROXY=http://me:hunter2@proxy:3128"',
        "API_TOKEN=hunter2",
        "  --oidc-client-secret=hunter2 \\",
        "hunter2AAAAB3NzaC1yc2EAAAADAQABAAABAQ==",
    ],
)
def test_the_difference_has_no_secret(line: str) -> None:
    shown = difference(f"listen shop\n{line}\n", "", "old", "new")
    assert "-listen shop" in shown
    assert "hunter2" not in shown


def test_only_the_priority_of_the_instance_with_the_vip_changes() -> None:
    instance = "vrrp_instance {} {{\n  # priority 1\n  priority {}\n  virtual_ipaddress {{\n    {}\n  }}\n}}\n".format
    others = instance("web", 90, "10.0.0.100/24") + instance("old", 80, "# 10.0.0.10")
    text = others + instance("api", 100, "10.0.0.10/24 dev eth0")
    assert with_priority_for(text, "10.0.0.10", 254) == text.replace("priority 100", "priority 254")
    assert with_priority_for(text.replace("\n", "\r\n"), "10.0.0.10", 100) == text.replace("\n", "\r\n")
    assert with_priority_for(others, "10.0.0.10", 254) is None
