"""Record a host's kernel settings before it becomes a node, and restore them when it leaves."""

# This runs on hosts: Python 3.6 and its standard library only.

import contextlib
import re
from pathlib import Path
from typing import Any, Dict, Iterable, List, Optional, Set

from scaler_module import read

from scaler.host.programs import run

ROOT = Path("/")
LOCALNET = "net/ipv4/conf/all/route_localnet"
FORWARDING = ("net/ipv4/ip_forward", "net/ipv6/conf/all/forwarding")
# What the kubelet, kube-proxy and CNI plugins set. A change of forwarding resets the settings that follow it here.
OF_KUBERNETES = (
    *FORWARDING,
    "net/ipv4/conf/*/forwarding",
    "net/ipv4/conf/all/accept_redirects",
    LOCALNET,
    "net/ipv4/conf/all/arp_ignore",
    "net/ipv4/conf/all/arp_announce",
    "net/ipv4/conf/all/rp_filter",
    "net/ipv4/fib_multipath_use_neigh",
    "net/ipv4/vs/*",
    "net/bridge/bridge-nf-call-*",
    "net/netfilter/nf_conntrack_max",
    "net/netfilter/nf_conntrack_buckets",
    "net/netfilter/nf_conntrack_[tu][cd]p_*",
    "vm/overcommit_memory",
    "vm/panic_on_oom",
    "kernel/panic",
    "kernel/panic_on_oops",
    "kernel/keys/root_max*",
)
FOR_BRIDGES = re.compile(r".*(/ip_forward|/forwarding|/bridge-nf-call-\w+)")
ASSIGNMENT = re.compile(r"(?m)^[ \t]*-?(\w[^\s=]*)[ \t]*=")
DATA = ("/var/lib/containerd", "/var/lib/docker")


def record_kernel(sysctl_files: Iterable[str]) -> Dict[str, Any]:
    """Return the settings that Kubernetes or the texts ``sysctl_files`` will change, and the host's bridges."""
    names = [name for text in sysctl_files for name in ASSIGNMENT.findall(text)]
    # In a name with dots, a slash stands for a dot.
    own = [name if re.match(r"\w+/", name) else name.translate(str.maketrans("./", "/.")) for name in names]
    top, values = ROOT / "proc/sys", {}
    for pattern in (*OF_KUBERNETES, *own):
        # A container shares all other settings with its machine.
        for path in top.glob(pattern) if pattern.startswith("net/") or not _is_container() else ():
            with contextlib.suppress(OSError):
                values[str(path.relative_to(top))] = read(path).strip()
    return {"sysctls": values, "bridges": sorted(_bridges())}


def restore_kernel(before: Optional[Dict[str, Any]]) -> List[str]:
    """Restore the settings of ``before``, and return what stays on the host, in words for the operator."""
    run(["systemctl", "stop", "kubepods.slice"], timeout=60)
    stays = [f"the images in {path}" for path in _data_directories() if (ROOT / path[1:]).is_dir()]
    until_boot = [] if _is_container() else ["loaded kernel modules with their settings, and AppArmor profiles"]
    if before is None:
        # Without kube-proxy's rules, this setting lets other hosts reach what listens on loopback.
        _write(LOCALNET, "0")
        run(["/lib/systemd/systemd-sysctl", f"--prefix={LOCALNET}"], timeout=60)
        until_boot.append("the sysctls that Kubernetes set, except route_localnet")
    else:
        # Docker or libvirt may have been installed since.
        bridges = sorted(_bridges() - set(before["bridges"]))
        stays += [f"IP forwarding, for {', '.join(bridges)}"] if bridges else []
        for name, value in before["sysctls"].items():
            if not (bridges and FOR_BRIDGES.fullmatch(name)) and not _write(name, value):
                until_boot.append(f"sysctl {name}")
    return stays + ([f"kernel state that a reboot resets: {', '.join(until_boot)}"] if until_boot else [])


def _data_directories() -> List[str]:
    """Return the directories in which a runtime may have images; containerd's configuration is not removed yet."""
    config = ROOT / "etc/containerd/config.toml"
    roots = re.findall(r"(?m)^root *= *[\"'](/[^\"']+)", read(config)) if config.is_file() else []
    return sorted({*DATA, *roots})


def _write(name: str, value: str) -> bool:
    """Set a sysctl unless it has the value or no longer exists; return whether that succeeded."""
    path = ROOT / "proc/sys" / name
    try:
        if path.exists() and read(path).strip() != value:
            path.write_text(f"{value}\n")
    except OSError:
        return False
    return True


def _is_container() -> bool:
    return (ROOT / "run/systemd/container").exists()


def _bridges() -> Set[str]:
    """Return the host's bridges, except those that only pods were connected to."""
    names = {path.parent.name for path in ROOT.glob("sys/class/net/*/bridge")}
    # The addresses of the pods' network are removed by now.
    return {name for name in names if run(["ip", "-oneline", "address", "show", name, "scope", "global"]).stdout}
