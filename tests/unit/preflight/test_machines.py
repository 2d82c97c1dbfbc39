"""Preflight on a newly installed machine with its own kernel."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest
import yaml

from scaler import assets, preflight
from scaler.preflight import examine, kernel
from tests.messages import naming
from tests.unit.examples import N1, cluster, settings
from tests.unit.preflight.subjects import subject

FRESH: dict[str, Any] = {
    "filesystems": ("ext4",),
    "sysctls": {"net.ipv4.ip_forward": "0", "net.bridge.bridge-nf-call-iptables": "absent"},
    "modules": dict.fromkeys(("overlay", "br_netfilter", "nf_conntrack"), "there"),
}
UFW = ":INPUT DROP [0:0]\n:FORWARD DROP [0:0]\n:ufw-user-input - [0:0]\n-A INPUT -j ufw-user-input\n"


def with_variables(**variables: Any) -> dict[str, Any]:
    return {"host": N1.model_copy(update={"variables": variables})}


def remedies(check: str, **changes: Any) -> list[str]:
    return [each.fix for each in examine(subject(**changes)) if each.check == check]


def test_modules_that_scaler_loads_need_not_be_loaded() -> None:
    assert examine(subject(**FRESH)) == []


def test_the_role_loads_the_modules_that_preflight_expects() -> None:
    defaults = yaml.safe_load((assets.PLAYBOOKS / "roles/host/defaults/main.yml").read_text())
    assert defaults["host_modules"] == ["overlay", "br_netfilter", "nf_conntrack"]
    assert defaults["host_modules"] == kernel.HOST_MODULES


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        (with_variables(host_modules=["overlay"]), [naming("br_netfilter", "host_modules")]),
        (with_variables(host_modules=["overlay", "br-netfilter"]), []),
        ({"modules": FRESH["modules"] | {"overlay": "absent"}}, [naming("modprobe overlay must work")]),
        ({"container": "lxc"}, [naming("machine", "overlay"), naming("machine", "br_netfilter")]),
    ],
)
def test_a_module_that_will_not_be_loaded_is_refused(changes: dict[str, Any], expected: list[Any]) -> None:
    assert remedies("kernel", **FRESH | changes) == expected


@pytest.mark.parametrize(("listed", "refused"), [("br_netfilter\n", 0), ("# br_netfilter\n", 1)])
def test_a_worker_model_loads_modules_by_its_lists_and_units(listed: str, refused: int) -> None:
    texts = {
        "/etc/modules-load.d/k8s.conf": listed,
        "/etc/systemd/system/a.service": "ExecStartPre=-/sbin/modprobe overlay",
    }
    host = subject(**FRESH, model=SimpleNamespace(texts=texts, files=texts, kubelet_config={}))
    assert len(list(kernel._check_kernel(host))) == refused


@pytest.mark.parametrize(
    ("changes", "text"),
    [
        ({"swaps": ("/dev/sda2",)}, "turn swap off, now and at boot"),
        ({"boot": {"swaps": ["/dev/sda2 in /etc/fstab"]}}, "turn swap off, now and at boot"),
        ({"programs": ()}, "install conntrack, iptables"),
        ({"programs": (), "os_id": "rocky"}, "install conntrack-tools, iptables"),
        (
            {"programs": ("iptables", "conntrack"), **with_variables(kube_proxy_config={"mode": "ipvs"})},
            "install ipset",
        ),
        ({"containerd": ""}, "install containerd, runc"),
        ({"balancers": {"haproxy": ""}}, "install haproxy"),
        (with_variables(cni_bin_dir="/usr/lib/cni"), "install containernetworking-plugins"),
    ],
)
def test_a_refusal_names_prepare_which_turns_it_into_a_preparation(changes: dict[str, Any], text: str) -> None:
    refused = [each.message for each in examine(subject(**changes)) if each.fails]
    assert refused == [naming("--prepare", "prepare_hosts: true")]
    found = examine(subject(**changes), prepare=True)
    assert (all(not each.fails for each in found), preflight.preparations(found)["n1"].text) == (True, text)


@pytest.mark.parametrize(
    "changes",
    [
        {"programs": (), "os_id": "arch"},
        {"swaps": ("/dev/sda2",), "container": "lxc"},
        {"swaps": ("/dev/sda2",), **with_variables(kubelet_config={"failSwapOn": False})},
    ],
)
def test_unknown_systems_and_swap_that_must_stay_are_not_prepared(changes: dict[str, Any]) -> None:
    assert preflight.preparations(examine(subject(**changes), prepare=True)) == {}


def test_ufw_gets_commands_of_ufw() -> None:
    found = {
        "firewall": {"rules": {"iptables": UFW}},
        "links": [{"name": "e0", "mtu": 1500, "addresses": [f"{N1.address}/24"]}],
    }
    assert remedies("firewall", **found) == [
        "ufw route allow from 10.244.0.0/16 && ufw route allow to 10.244.0.0/16",
        "ufw allow proto tcp from 192.0.2.11 to any port 10250",
    ]
    assert remedies("ufw", **found) == []
    assert [each.split()[-1] for each in remedies("ufw", becomes="masters", **found)] == ["6443", "2379", "2380"]


def test_the_kubelet_must_have_the_cgroup_driver_of_its_own_host() -> None:
    own = with_variables(cgroup_driver="cgroupfs", kubelet_config={"cgroupDriver": "cgroupfs"})
    assert remedies("settings", cluster=cluster(settings=settings(cgroup_driver="systemd")), **own) == []
