"""Preflight on other distributions than Debian: package names, kernel modules, generated swap, and fapolicyd."""

from __future__ import annotations

import json
import platform
import re
import subprocess
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from scaler import preflight
from scaler.host.read import boot, probe, system
from scaler.model.network import MODULES, Needs, Network
from scaler.preflight import components
from tests.messages import naming
from tests.unit.examples import N1, facts
from tests.unit.preflight.subjects import subject

NO_BRIDGE: dict[str, Any] = {
    "sysctls": {"net.bridge.bridge-nf-call-iptables": "absent"},
    "modules": dict.fromkeys(MODULES, "there") | {"br_netfilter": "absent"},
}


def with_variables(**variables: Any) -> dict[str, Any]:
    return {"host": N1.model_copy(update={"variables": variables})}


def findings(check: str, **changes: Any) -> list[preflight.HostFinding]:
    return [finding for finding in preflight.examine(subject(**changes)) if finding.check == check]


def prepared_packages(**changes: Any) -> str:
    found = preflight.examine(subject(**changes), prepare=True)
    assert not preflight.refusals(found)
    return " ".join(preflight.preparations(found)["n1"].packages)


@pytest.mark.parametrize(
    ("changes", "manager", "package"),
    [
        ({"os_id": "anolis", **with_variables(operating_system="rhel")}, "dnf", "conntrack-tools"),
        ({"os_id": "kylin", **with_variables(operating_system="debian")}, "apt-get", "conntrack"),
        ({"os_id": "anolis", "os_like": "rhel fedora centos"}, "dnf", "conntrack-tools"),
        ({"os_id": "amzn", "os_version": "2", "os_like": "centos rhel"}, "yum", "conntrack-tools"),
        ({"os_id": "linuxmint", "os_like": "ubuntu debian"}, "apt-get", "conntrack"),
    ],
)
def test_packages_follow_the_variable_then_id_then_id_like(changes: dict[str, Any], manager: str, package: str) -> None:
    bare: dict[str, Any] = {
        "programs": (),
        "containerd": "",
        "files": (),
        "balancers": {"haproxy": ""},
        "python": "3.5",
    }
    refusals = [finding for finding in preflight.examine(subject(**bare, **changes)) if finding.fails]
    assert [finding.fix for finding in refusals] == [naming(f"{manager} install")] * 5
    assert prepared_packages(programs=("iptables",), **changes) == package


@pytest.mark.parametrize(("os_id", "configured"), [("anolis", "rhel"), ("kylin", "debian")])
def test_a_correct_operating_system_ends_the_warning(os_id: str, configured: str) -> None:
    assert findings("system", os_id=os_id, **with_variables(operating_system=configured)) == []


def test_nginx_on_rhel_needs_operating_system() -> None:
    rocky = facts(os_id="rocky", balancers={"nginx": "1.20"})
    (violation,) = components.wrong_nginx_paths({}, rocky)
    assert violation.fix == naming("operating_system: rhel")
    assert not list(components.wrong_nginx_paths({"operating_system": "rhel"}, rocky))
    assert not list(components.wrong_nginx_paths({}, rocky.model_copy(update={"has_www_data": True})))


@pytest.mark.parametrize(
    ("os_id", "release", "variant", "names"),
    [
        ("rocky", "6.12.0-55.el10_0.x86_64", "", "kernel-modules-extra"),
        ("rhel", "6.12.0-55.el10_0.aarch64", "+64k", "kernel-64k-modules-extra"),
        ("rhel", "6.12.0-55.el10_0.x86_64", "+rt_debug", "kernel-rt-debug-modules-extra"),
        ("rhel", "4.18.0-513.rt7.307.el8.x86_64", "", "kernel-rt-modules-extra"),
        ("ol", "5.15.0-306.el9uek.aarch64", ".64k", "kernel-uek64k-modules-extra"),
        ("ol", "6.12.0-1.el10uek.x86_64", "", "kernel-uek-modules-extra kernel-uek-modules-extra-netfilter"),
        ("ubuntu", "5.15.0-1034-raspi", "", "linux-modules-extra"),
    ],
)
def test_prepare_installs_the_modules_of_the_running_kernel(os_id: str, release: str, variant: str, names: str) -> None:
    host = NO_BRIDGE | {"os_id": os_id, "kernel": release + variant}
    packages = " ".join(f"{name}-{release}" for name in names.split())
    assert prepared_packages(**host) == packages
    assert findings("kernel", **host)[-1].fix == naming(packages, "reboot")


def test_the_modules_of_the_network_are_installed_but_not_in_a_container() -> None:
    network = Network(needs=Needs(modules={"vxlan": "flannel"}))
    host: dict[str, Any] = {"os_id": "ubuntu", "modules": {"vxlan": "absent"}, "network": network}
    assert prepared_packages(**host) == "linux-modules-extra-6.1.0"
    assert not preflight.preparations(preflight.examine(subject(**host, container="lxc"), prepare=True))


def below(root: Path, module: ModuleType, files: dict[str, str]) -> Any:
    """Write ``files`` below ``root``, and return a copy of ``module`` that reads the system's files there."""
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    source = re.sub(r'"(?=/(etc|lib|usr|run|proc)\b)', f'"{root}', Path(str(module.__file__)).read_text())
    copy = ModuleType("copy")
    exec(source, vars(copy))  # noqa: S102 - the project's own code
    return copy


@pytest.mark.parametrize("module", ["xt_comment", "sctp"])
def test_modules_of_iptables_and_host_modules_are_installed(tmp_path: Path, module: str) -> None:
    index = f"lib/modules/{platform.release()}/modules"
    files = {f"{index}.order": f"kernel/{module}.ko\nkernel/xt_nat.ko\n", f"{index}.dep": "kernel/xt_nat.ko.xz:\n"}
    uninstalled = below(tmp_path, probe, files).uninstalled_modules([module, "xt_nat", "never_built"])
    assert uninstalled == [module]
    variables = with_variables(host_modules=["br_netfilter", "sctp"])
    assert (
        prepared_packages(os_id="rocky", uninstalled_modules=uninstalled, **variables) == "kernel-modules-extra-6.1.0"
    )


GENERATOR = {"lib/systemd/system-generators/systemd-gpt-auto-generator": ""}


def booting(root: Path, files: dict[str, str], mountpoint: str = "/", flags: str | None = None) -> Any:
    """Return the script that reads a host with ``files``, and with a swap partition beside ``mountpoint``."""
    empty = dict.fromkeys(("name", "parttype", "partflags", "fstype", "mountpoint"))
    swap = {"name": "sda2", "parttype": "0657fd6d-a4ab-43c4-84e5-0933c84b4f4f", "fstype": "swap", "partflags": flags}
    disk = {**empty, "children": [{**empty, "mountpoint": mountpoint}, {**empty, **swap}]}
    script = below(root, boot, {"etc/fstab": "", "etc/systemd/system/other.service": "", **files})
    script.output = lambda program, *_: json.dumps({"blockdevices": [disk]}) if program == "lsblk" else ""
    return script


@pytest.mark.parametrize(
    "files",
    [
        GENERATOR,
        GENERATOR | {"etc/fstab": "/dev/sda2\tnone swap sw 0 0\n"},
        {"run/systemd/generator.late/swap.target.wants/dev-sda2.swap": "[Swap]"},
        {"etc/systemd/zram-generator.conf.d/size.conf": "[zram1]\nzram-size = 512\n"},
    ],
)
def test_swap_of_the_next_boot_is_refused_until_the_remedy_has_run(tmp_path: Path, files: dict[str, str]) -> None:
    script = booting(tmp_path, files)
    assert list(script.swaps())
    (finding,) = findings("reboot", boot=script.read([])["boot"])
    assert findings("swap", swaps=("/dev/sda2",), boot=script.read([])["boot"])[0].fix == finding.fix
    stand_ins = "swapoff() { :; }; systemctl() { shift; for u; do ln -s /dev/null etc/systemd/system/$u; done; }; "
    subprocess.run(["/bin/sh", "-c", stand_ins + finding.fix.replace("/etc/", "etc/")], cwd=tmp_path, check=True)
    assert findings("reboot", boot=script.read([])["boot"]) == []
    assert (tmp_path / "etc/fstab").read_text()[:1] in {"", "#"}


@pytest.mark.parametrize(
    "host",
    [
        {"files": GENERATOR, "mountpoint": "/data"},
        {"files": GENERATOR, "flags": "0x8000000000000000"},
        {"files": GENERATOR | {"proc/cmdline": "ro systemd.gpt_auto=no"}},
        {"files": {"run/systemd/generator/swap.target.requires/old.swap": "# by systemd-fstab-generator"}},
        {"files": {"etc/systemd/zram-generator.conf": "[zram0]\nmount-point = /var/tmp\n"}},
    ],
)
def test_swap_that_no_boot_turns_on_is_accepted(tmp_path: Path, host: dict[str, Any]) -> None:
    assert list(booting(tmp_path, **host).swaps()) == []


@pytest.mark.parametrize("becomes", ["workers", "etcd"])
def test_fapolicyd_is_a_warning_until_the_printed_rules_exist(tmp_path: Path, becomes: str) -> None:
    script = below(tmp_path, system, {"etc/fapolicyd/rules.d/90-deny.rules": "deny_audit perm=execute all : all\n"})
    script.state = lambda unit: (False, unit == "fapolicyd.service")

    def examine() -> list[preflight.HostFinding]:
        return findings("fapolicyd", becomes=becomes, **script.read(balancers=[], joins=True))

    assert [finding.fails for finding in examine()] == [False]
    command = examine()[0].fix.replace("/etc/fapolicyd/", "")
    stand_in = "systemctl() { cat rules.d/* > compiled.rules; }; "
    subprocess.run(["/bin/sh", "-c", stand_in + command], cwd=tmp_path / "etc/fapolicyd", check=True)
    assert examine() == []


@pytest.mark.parametrize(("name", "is_loaded"), [("site.conf", True), ("kubernetes.conf", False)])
def test_only_the_hosts_own_lists_load_br_netfilter_without_scaler(
    tmp_path: Path, name: str, *, is_loaded: bool
) -> None:
    assert below(tmp_path, boot, {f"etc/modules-load.d/{name}": "br-netfilter\n"}).has_br_netfilter() == is_loaded


def test_a_join_refuses_sysctls_that_switch_forwarding_off() -> None:
    (finding,) = findings("reboot", **with_variables(host_sysctls=["# Hardening\nnet.ipv4.ip_forward = 0\n"]))
    assert (finding.message, finding.fails) == (naming("net.ipv4.ip_forward"), True)
