"""Which hosts ``adopt`` takes for etcd's members."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from scaler.adopt import hosts
from scaler.adopt.cluster_hosts import ClusterHosts
from scaler.clients.ssh import SshResult
from scaler.errors import UnreachableError
from tests.unit.adopt import readings

ETCDCTL = {"etcdctl": {"path": "/opt/kube/bin/etcdctl", "sha256": ""}}
NUMBERS = {"m1": 1, "n1": 2, "e1": 11, "e2": 12, "e3": 13, "m2": 3}


def url(name, port=2379):
    return f"https://10.0.0.{NUMBERS[name]}:{port}"


def api_server(used):
    return f"/bin/kube-apiserver --etcd-servers={','.join(map(url, used))}"


class Site:
    """A master whose API server uses the etcd on the hosts ``used``; etcd runs on ``members``."""

    def __init__(self, monkeypatch, used, members, binaries=ETCDCTL):
        self.off = set()
        self.masters = ("10.0.0.1",)
        self.printed = []
        self.listed = {
            name: {"ID": NUMBERS[name], "name": name, "clientURLs": [url(name)], "peerURLs": [url(name, 2380)]}
            for name in members
        }
        self.hosts = {}
        for name, number in NUMBERS.items():
            commands = [api_server(used)] if name == "m1" else []
            commands += [f"{readings.ETCD} --name={name}"] if name in members else []
            self.hosts[f"10.0.0.{number}"] = readings.host(name, number, *commands, binaries=binaries)
        monkeypatch.setattr(hosts, "trust", self.trust)
        monkeypatch.setattr(hosts, "read", lambda _ssh, host, _wanted: self.hosts[host.address])

    def add_master(self, name, used):
        address = f"10.0.0.{NUMBERS[name]}"
        self.hosts[address] = readings.host(name, NUMBERS[name], api_server(used))
        self.masters += (address,)

    def trust(self, _login, tried, *_):
        off = {name for name, (address,) in tried.items() if self.hosts[address].name in self.off}
        return {name: tried[name][0] for name in tried.keys() - off}, dict.fromkeys(off, UnreachableError("no answer"))

    def run(self, _host, argv, **_):
        assert argv[-4:-2] == ["member", "list"]
        return SshResult(0, json.dumps({"members": list(self.listed.values())}), "")

    def members(self):
        login = hosts.Login("root", 22, None, Path("known_hosts"))
        options = {"known_hosts": login.known_hosts, "accept": print, "progress": self.printed.append, "existing": None}
        api = readings.api().model_copy(update={"masters": self.masters})
        snapshot, groups, _ = ClusterHosts(self, login, api, self.hosts["10.0.0.1"], **options).read("")
        assert groups["etcd"] == {host.name: host.address for host in snapshot.etcd}
        assert snapshot.away == {}
        return list(groups["etcd"])


@pytest.mark.parametrize(
    ("used", "members"),
    [("m1", "m1"), ("m1", "m1 n1 e1"), ("e2", "e2 e1 e3"), ("e1 e2 e3", "e2 e3"), ("m1 e1", "e1 e2")],
)
def test_the_members_are_those_that_etcd_lists(monkeypatch, used, members):
    assert sorted(Site(monkeypatch, used.split(), members.split()).members()) == sorted(members.split())


def test_a_removed_member_may_be_off(monkeypatch):
    site = Site(monkeypatch, ["e1", "e2"], ["e2"])
    site.off.add("e1")
    assert site.members() == ["e2"]


@pytest.mark.parametrize("used", [["e1"], ["e1", "e2"]])
def test_a_member_that_is_off_is_named(monkeypatch, used):
    site = Site(monkeypatch, used, ["e1", "e2"])
    site.off.add("e2")
    with pytest.raises(UnreachableError, match=r"10\.0\.0\.12: no answer"):
        site.members()


def test_a_learner_is_no_member_yet(monkeypatch):
    site = Site(monkeypatch, ["e1"], ["e1", "e2"])
    site.listed["e2"]["isLearner"] = True
    assert site.members() == ["e1"]


def test_a_member_keeps_the_address_that_the_api_server_uses(monkeypatch):
    site = Site(monkeypatch, ["e1"], ["e1"])
    site.listed["e1"] |= {"clientURLs": ["https://10.9.0.11:2379"], "peerURLs": ["https://10.9.0.11:2380"]}
    assert site.members() == ["e1"]


def test_a_member_that_advertises_loopback_to_clients_is_found_by_its_peer_url(monkeypatch):
    site = Site(monkeypatch, ["m1"], ["m1", "e1"])
    site.listed["e1"]["clientURLs"] = ["https://127.0.0.1:2379"]
    assert site.members() == ["m1", "e1"]


def test_without_etcdctl_the_members_are_those_that_the_api_servers_use(monkeypatch):
    site = Site(monkeypatch, ["e2"], ["e1", "e2", "e3"], binaries={})
    site.add_master("m2", ["e1", "e2"])
    assert site.members() == ["e2", "e1"]
    assert site.printed[-1].startswith("etcd cannot be queried")


def test_etcd_is_found_through_another_master_if_the_first_uses_only_a_removed_member(monkeypatch):
    site = Site(monkeypatch, ["e1"], ["e2", "e3"])
    site.add_master("m2", ["e2"])
    assert site.members() == ["e2", "e3"]
