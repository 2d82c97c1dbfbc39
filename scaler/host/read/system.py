"""Read the versions of a host's system and load balancers, and the settings of its firewall and network services."""

import glob
import os
import platform
import re
from typing import Iterable, List, Optional, Sequence, Tuple

from scaler.host.common import (
    RECORDS,
    Json,
    digest,
    output,
    read_text,
)
from scaler.host.distribution import parse_release
from scaler.host.read.balancers.selinux import read as read_selinux
from scaler.host.read.records import written_entries
from scaler.host.unit_files import parse_unit

FIREWALLD = ("/etc/firewalld", "/usr/lib/firewalld")


def query(*argv: str) -> str:
    return output(*argv, seconds=15, with_errors=True)


def version_in(words: str) -> str:
    return "".join(re.findall(r"\d+(?:\.\d+)*", words)[:1])


def state(unit: str) -> Tuple[bool, bool]:
    """Return whether a unit runs, and whether it starts at boot."""
    shown = query("systemctl", "show", "-p", "ActiveState", "-p", "UnitFileState", unit).split()
    return "ActiveState=active" in shown, "UnitFileState=enabled" in shown


def read_release() -> Json:
    return parse_release(read_text("/etc/os-release") or read_text("/usr/lib/os-release"))


def glibc() -> str:
    try:
        return version_in(os.confstr("CS_GNU_LIBC_VERSION") or "")
    except (OSError, ValueError):
        return ""


def may_lower_oom_score() -> bool:
    """Return whether a child process can lower its oom_score_adj, as runc does for each pod."""
    return bool(query("sh", "-c", "echo 0 > /proc/$$/oom_score_adj && echo -998 > /proc/$$/oom_score_adj && echo yes"))


def service_ports(name: str, visited: Tuple[str, ...] = ()) -> List[str]:
    """Return the ports and protocols of a service of firewalld."""
    xml = next(filter(None, (read_text("%s/services/%s.xml" % (top, name)) for top in FIREWALLD)), "")
    ports = []
    for tag, rest in re.findall(r"<(port|protocol|include)\s([^>]*)>", re.sub(r"(?s)<!--.*?-->", "", xml)):
        attributes = dict(re.findall(r"""(\w+)=["']([^"']*)""", rest))
        if tag != "include":
            ports.append("/".join(filter(None, map(attributes.get, ("port", "protocol", "value")))))
        elif attributes.get("service", "") not in (*visited, name):
            ports += service_ports(attributes.get("service", ""), (*visited, name))
    return ports


def zones(listing: str) -> List[Json]:
    """Parse the output of ``firewall-cmd --list-all-zones``, which has no machine-readable format."""
    found = []
    for name, body in re.findall(r"(?m)^(\S+).*\n((?:[ \t].*\n?)+)", listing):
        fields = {key: value.split() for key, value in re.findall(r"(?m)^  ([a-z -]+):(.*)", body)}
        services = [port for service in fields.get("services", ()) for port in service_ports(service)]
        found.append(
            {
                "name": name,
                "accepts": fields.get("target") == ["ACCEPT"],
                "interfaces": fields.get("interfaces", []),
                "sources": fields.get("sources", []),
                "open": fields.get("ports", []) + fields.get("protocols", []) + services,
                "has_rules": bool(re.search(r"(?m)^\s+rule .*\baccept\b", body)),
            }
        )
    return found


def firewalld() -> Optional[Json]:
    running, enabled = state("firewalld.service")
    if not running and not enabled:
        return None
    settings = dict(re.findall(r"(?m)^(\w+)=(\S*)", read_text(FIREWALLD[0] + "/firewalld.conf")))
    permanent = ("firewall-cmd", "--permanent") if running else ("firewall-offline-cmd",)
    return {
        "running": running,
        "default_zone": settings.get("DefaultZone", "public"),
        "nftables": settings.get("FirewallBackend") == "nftables",
        "has_policies": any(glob.glob(FIREWALLD[0] + each) for each in ("/policies/*.xml", "/direct.xml")),
        "runtime": zones(query("firewall-cmd", "--list-all-zones")) if running else [],
        "permanent": zones(query(*permanent, "--list-all-zones")),
    }


def unmanaged(configuration: str) -> List[str]:
    """Return the unmanaged devices in the output of ``NetworkManager --print-config``."""
    lists = re.findall(r"(?m)^unmanaged-devices=(.*)", configuration)
    for section in re.findall(r"(?ms)^\[device[^\]]*\]$(.*?)(?=^\[|\Z)", configuration):
        if re.search(r"(?mi)^managed=(0|false|no|off)$", section):
            lists += re.findall(r"(?m)^match-device=(.*)", section) or ["*"]
    return [each.strip() for line in lists for each in re.split("[;,]", line) if each.strip()]


def network_manager() -> Optional[Json]:
    running, enabled = state("NetworkManager.service")
    if not running and not enabled:
        return None
    return {"running": running, "unmanaged": unmanaged(query("NetworkManager", "--print-config"))}


def networkd_deletes_routes() -> bool:
    """Return whether systemd-networkd runs, and deletes the routes of others when it restarts."""
    if not os.path.exists("/run/systemd/netif/state"):
        return False
    configuration = query("systemd-analyze", "cat-config", "systemd/networkd.conf")
    return parse_unit(configuration).value("ManageForeignRoutes").lower() not in ("no", "false", "off", "0")


def fapolicyd_allows() -> Optional[List[str]]:
    """Return the directories whose programs fapolicyd always allows; None if it is off or permissive."""
    settings = read_text("/etc/fapolicyd/fapolicyd.conf")
    if not any(state("fapolicyd.service")) or re.search(r"(?m)^\s*permissive\s*=\s*1", settings):
        return None
    rules = read_text("/etc/fapolicyd/fapolicyd.rules") or read_text("/etc/fapolicyd/compiled.rules")
    # The first rule that matches decides.
    reachable = re.split(r"(?m)^deny\w* perm=(?:any|execute) all : all", rules)[0]
    return re.findall(r"(?m)^allow perm=any all : dir=(\S+)\s*$", reachable)


def may_be_edited(paths: Iterable[str]) -> bool:
    """Return whether any of ``paths`` may have changed since scaler wrote it; scaler_bundle does the exact check."""
    records = written_entries(RECORDS)
    return any(digest(path) != records.get(path, {}).get("sha256") for path in filter(os.path.isfile, paths))


def read(*, balancers: List[str], joins: bool, balancer_files: Sequence[str] = ()) -> Json:
    facts: Json = {
        **read_release(),
        "python": platform.python_version(),
        "balancers": {name: version_in(query("/usr/sbin/" + name, "-v")) for name in balancers},
    }
    if "nginx" in balancers:
        facts["has_www_data"] = bool(output("getent", "passwd", "www-data"))
    if balancer_files:
        facts["edited"] = may_be_edited(balancer_files)
    if joins:
        container = read_text("/run/systemd/container").strip()
        facts.update(
            glibc=glibc(),
            systemd_version=version_in(query("systemctl", "--version")),
            container=container,
            may_lower_oom_score=not container or may_lower_oom_score(),
            selinux=read_selinux(balancers),
            firewalld=firewalld(),
            network_manager=network_manager(),
            networkd_deletes_routes=networkd_deletes_routes(),
            fapolicyd_allows=fapolicyd_allows(),
            memory_bytes=os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE"),
        )
    return facts
