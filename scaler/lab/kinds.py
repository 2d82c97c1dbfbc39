"""Hosts with the parts of Ubuntu or of RHEL, all from the packages of Debian 13."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from scaler.errors import InputError
from scaler.lab import network
from scaler.lab.base import RELEASES, Additions, ensure_extended
from scaler.lab.host_options import values_by_host
from scaler.lab.layout import HostKind

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from ipaddress import IPv4Network
    from pathlib import Path

    from scaler.lab.layout import LabHost

_SEED = "var/lib/cloud/seed/nocloud"
_CLOUD_INIT = """\
# Only local files: every other data source would look for a metadata service.
datasource_list: [NoCloud]
# The other modules would replace the host's keys and users, or look at this machine's disks.
cloud_init_modules: [set_hostname, update_hostname, update_etc_hosts]
cloud_config_modules: []
cloud_final_modules: [final_message]
"""
# udev would act on the devices of this machine.
_NO_UDEV = dict.fromkeys(
    ("etc/systemd/system/systemd-udevd.service", "etc/systemd/system/systemd-udev-trigger.service"), "/dev/null"
)
# The network service must set up the interface by itself. Where /sys is read-only, it does not wait for udev.
_BARE_INTERFACE = """\
[Service]
ExecStart=ip address flush dev host0
ExecStart=ip link set host0 down
ExecStart=mount -o remount,bind,ro /sys
"""
_CONNECTION = """\
[connection]
id=host0
type=ethernet
interface-name=host0

[ipv4]
method=manual
address1={address},{gateway}

[ipv6]
method=manual
address1={address6},{gateway6}
"""

_ADDITIONS = {
    HostKind.ubuntu: Additions(
        packages=("systemd-resolved", "netplan.io", "cloud-init", "sudo-rs"),
        files={
            "etc/cloud/cloud.cfg.d/90_dpkg.cfg": _CLOUD_INIT,
            "etc/systemd/resolved.conf": "[Resolve]\nFallbackDNS=\nLLMNR=no\nMulticastDNS=no\n",
            # sudo-rs does not know env_file.
            "etc/sudoers.d/scaler-lab": "ops ALL=(ALL:ALL) NOPASSWD: ALL\n",
        },
        links={
            **_NO_UDEV,
            "etc/resolv.conf": "../run/systemd/resolve/stub-resolv.conf",
            "usr/bin/sudo": "../lib/cargo/bin/sudo",
            # systemd's default for containers is DHCP.
            "etc/systemd/network/80-container-host0.network": "/dev/null",
        },
        units=("systemd-networkd", "systemd-resolved"),
    ),
    HostKind.rhel: Additions(
        packages=("firewalld", "network-manager"),
        files={
            "etc/NetworkManager/NetworkManager.conf": (
                "[main]\nplugins=keyfile\nno-auto-default=*\n\n[connectivity]\nenabled=false\n"
            ),
        },
        links=_NO_UDEV,
        units=("firewalld", "NetworkManager"),
    ),
}


def requested(words: Sequence[str], hosts: Sequence[str]) -> dict[str, HostKind]:
    """Return the kind of each of ``hosts`` that ``words`` name: KIND for all of them, or HOST=KIND."""
    return values_by_host("--like", words, hosts, _parse_kind)


def _parse_kind(text: str) -> HostKind:
    if text not in tuple(HostKind):
        raise InputError("not a kind of host", hint="use --like ubuntu or --like n1=rhel")
    return HostKind(text)


def ensure_image(cache: Path, kind: HostKind, progress: Callable[[str], None]) -> Path:
    """Build the image for hosts of ``kind`` unless it exists, and return its root directory."""
    return ensure_extended(cache, RELEASES[13], _ADDITIONS[kind], progress)


def host_files(host: LabHost, subnet: IPv4Network) -> dict[str, str]:
    """Return the files from which cloud-init or NetworkManager configures ``host``."""
    address = f"{host.address}/{subnet.prefixlen}"
    address6 = f"{network.address6(str(host.address))}/64"
    gateway = str(subnet[1])
    files = {"etc/systemd/system/scaler-lab-early.service.d/zz-bare-interface.conf": _BARE_INTERFACE}
    if host.kind is HostKind.rhel:
        connection = _CONNECTION.format(address=address, gateway=gateway, address6=address6, gateway6=network.GATEWAY6)
        return files | {"etc/NetworkManager/system-connections/host0.nmconnection": connection}
    routes = [{"to": "0.0.0.0/0", "via": gateway}, {"to": "::/0", "via": network.GATEWAY6}]
    # Nothing listens there, so a query fails without leaving the host.
    name_servers = {"addresses": [str(host.address)]}
    interface = {"addresses": [address, address6], "routes": routes, "nameservers": name_servers, "accept-ra": False}
    return files | {
        f"{_SEED}/meta-data": json.dumps({"instance-id": host.name, "local-hostname": host.name}),
        f"{_SEED}/user-data": "#cloud-config\nmanage_etc_hosts: true\n",
        f"{_SEED}/network-config": json.dumps({"version": 2, "ethernets": {"host0": interface}}),
    }
