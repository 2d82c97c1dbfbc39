"""Read a host's packet filter, its current boot, and the settings that a reboot applies."""

import glob
import os
import re
import shutil
import subprocess
from typing import Dict, Iterable, Iterator, List, Optional

from scaler.host.common import (
    COMPONENTS,
    SYSTEM_PATH,
    Json,
    output,
    processes,
    read_text,
)
from scaler.host.unit_files import parse_unit

RUNTIMES = ("containerd", "crio", "dockerd", "cri-dockerd")
STARTED_BY = ("WantedBy", "RequiredBy", "BoundBy", "TriggeredBy")
# The file of saved iptables rules that each unit loads at boot.
SAVED_RULES = {"netfilter-persistent": "/etc/iptables/rules.v4", "iptables": "/etc/sysconfig/iptables"}


def lines(path: str) -> List[str]:
    return [line for line in map(str.strip, read_text(path).splitlines()) if line and line[0] not in "#;"]


def configuration(directory: str) -> List[str]:
    paths = [path for top in ("/lib", "/usr/lib", "/run", "/etc") for path in glob.glob(top + directory + "/*.conf")]
    return [path for _, path in sorted({os.path.basename(path): path for path in paths}.items())]


def is_masked(unit: str) -> bool:
    return os.path.realpath("/etc/systemd/system/" + unit) == os.devnull


def enabled(pattern: str) -> List[str]:
    names = {os.path.basename(path) for path in glob.glob("/etc/systemd/system/*.wants/" + pattern)}
    return sorted(name for name in names if not is_masked(name))


def zram_settings() -> List[str]:
    zram = filter(os.path.lexists, (top + "/systemd/zram-generator.conf" for top in ("/etc", "/usr/lib")))
    return [path for path in list(zram)[:1] if "[zram0]" in lines(path) and not is_masked("dev-zram0.swap")]


def swap_units() -> List[str]:
    patterns = ("*.swap", "zramswap.service", "zram-config.service", "dphys-swapfile.service")
    return [name for pattern in patterns for name in enabled(pattern)]


def swaps() -> Iterator[str]:
    """Yield the files, fstab entries and units that turn swap on at boot; nothing if a unit runs ``swapoff -a``."""
    for path in (*glob.glob("/etc/systemd/system/*.wants/*"), *glob.glob("/etc/systemd/system/kubelet.service.d/*")):
        commands = parse_unit(read_text(path)).values("ExecStartPre", "ExecStart")
        if any(re.search(r"swapoff +(-a|--all)", command) for command in commands):
            return
    yield from zram_settings()
    for words in [] if is_masked("swap.target") else map(str.split, lines("/etc/fstab")):
        if words[2:3] == ["swap"] and "noauto" not in "".join(words[3:4]).split(","):
            if not is_masked(output("systemd-escape", "--path", "--suffix=swap", words[0]).strip()):
                yield "%s in /etc/fstab" % words[0]
    yield from ("the unit " + name for name in swap_units())


def sysctls(names: Iterable[str]) -> Dict[str, str]:
    """Return, for each sysctl that is 0 after a boot, the file that sets it last."""
    disabled_by = {}
    for path in (*configuration("/sysctl.d"), "/etc/sysctl.conf"):
        for key, _, value in (line.partition("=") for line in lines(path)):
            name = key.strip(" \t-").replace("/", ".").replace("ipv4.conf.all.forwarding", "ipv4.ip_forward")
            disabled_by[name] = path if value.strip() == "0" else ""
    return {name: disabled_by[name] for name in names if disabled_by.get(name)}


def blocked_modules() -> Dict[str, str]:
    blocks = re.compile(
        r"blacklist\s+(overlay|br.netfilter)$|install\s+(overlay|br.netfilter|nf.conntrack)\s+\S*/(?:true|false)$"
    )
    found = ((blocks.match(line), path) for path in configuration("/modprobe.d") for line in lines(path))
    return {each.group(1) or each.group(2): path for each, path in found if each}


def rules() -> Dict[str, str]:
    """Return the rules of iptables' filter table, by the backend or the saved file that has them.

    iptables-save runs without ``-t``, so that it loads no kernel module.
    """
    dumps = {"iptables": output("iptables-save"), "iptables-legacy": output("iptables-legacy-save")}
    dumps.update({path: "\n".join(lines(path)) for unit, path in SAVED_RULES.items() if enabled(unit + ".service")})
    tables = {name: re.findall(r"(?ms)^\*filter$(.*?)^COMMIT", content) for name, content in dumps.items()}
    return {name: table[0] for name, table in tables.items() if table}


def dropping_chains() -> Dict[str, bool]:
    """Return the chains of nftables that drop forwarded packets by policy, and whether they have rules."""
    chains = re.findall(r"(?ms)^table (\w+ \S+) \{(.*?)^\}", output("nft", "list", "ruleset"))
    return {
        "%s %s" % (table, name): bool(rest.strip())
        for table, body in chains
        for name, rest in re.findall(
            r"(?ms)chain (\S+) \{\s*type filter hook forward [^\n]*policy drop;(.*?)^\t\}", body
        )
        if name != "FORWARD" and not table.startswith("ip6")
    }


def read(names_of_sysctls: Iterable[str]) -> Json:
    return {
        "boot": {"swaps": list(swaps()), "sysctls": sysctls(names_of_sysctls), "modules": blocked_modules()},
        "firewall": {"rules": rules(), "dropping": dropping_chains()},
    }


def reboot_required() -> Optional[bool]:
    """Return whether the operating system asks for a reboot; None if it cannot report that."""
    if os.path.exists("/run/reboot-required") or os.path.exists("/run/reboot-needed"):
        return True
    program = shutil.which("needs-restarting", path=SYSTEM_PATH)
    if program:
        done = subprocess.run([program, "-r"], stdout=subprocess.PIPE, env=dict(os.environ, LC_ALL="C"))
        # dnf also exits with 1 after any error.
        if done.returncode == 1 and b"Reboot is required" in done.stdout:
            return True
        return None if done.returncode else False
    return False if shutil.which("dpkg") or shutil.which("zypper") else None


def unit_states(units: Iterable[str]) -> List[Dict[str, str]]:
    shown = output("systemctl", "show", "--property=Id,ActiveState,UnitFileState," + ",".join(STARTED_BY), "--", *units)
    return [dict(line.partition("=")[::2] for line in unit.splitlines()) for unit in shown.split("\n\n")]


def starts_at_boot(state: Dict[str, str], *visited: str) -> bool:
    """Return whether a unit is enabled, or is pulled in by another unit that starts at boot."""
    if state.get("UnitFileState") not in ("disabled", "static") or state["Id"] == "multi-user.target":
        return True
    others = {name for key in STARTED_BY for name in state.get(key, "").split()}.difference(visited)
    return bool(others) and any(starts_at_boot(each, state["Id"], *visited) for each in unit_states(others))


def current(*, ask: bool) -> Json:
    programs = (*COMPONENTS, *RUNTIMES, "flanneld", "haproxy", "nginx", "kube-lb")
    units = {name + ".service" for name in programs} | {each.unit() for each in processes(RUNTIMES) if each.on_host()}
    manual = [
        s for s in unit_states(sorted(units - {""})) if s.get("ActiveState") == "active" and not starts_at_boot(s)
    ]
    return {
        "boot_id": read_text("/proc/sys/kernel/random/boot_id").strip(),
        "machine_id": read_text("/etc/machine-id").strip(),
        "stopping": output("systemctl", "is-system-running").strip() == "stopping",
        "required": reboot_required() if ask else None,
        "disabled": [each["Id"] for each in manual if each["UnitFileState"] == "disabled"],
        "static": [each["Id"] for each in manual if each["UnitFileState"] == "static"],
        "swaps": [] if lines("/proc/swaps")[1:] else list(swaps()),
    }
