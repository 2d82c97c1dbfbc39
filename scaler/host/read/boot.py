"""Read a host's current boot, and the settings that a reboot applies."""

import glob
import json
import os
import re
import shutil
import subprocess
from typing import Dict, Iterable, Iterator, List, Optional, Tuple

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
# The type of a swap partition in a GPT, and the flag with which systemd leaves a partition alone.
GPT_SWAP = "0657fd6d-a4ab-43c4-84e5-0933c84b4f4f"
GPT_NO_AUTO = 1 << 63
GPT_GENERATOR = "/systemd/system-generators/systemd-gpt-auto-generator"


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


def zram_units() -> Dict[str, str]:
    """Return the unmasked swap units that zram-generator creates, each with the file that configures it."""
    main_files = [top + "/systemd/zram-generator.conf" for top in ("/etc", "/usr/local/lib", "/usr/lib")]
    paths = list(filter(os.path.lexists, main_files))[:1] + configuration("/systemd/zram-generator.conf.d")
    units = {}
    for path in paths:
        for device, section in re.findall(r"(?ms)^\[(zram\d+)\]$(.*?)(?=^\[|\Z)", "\n".join(lines(path))):
            unit = "dev-%s.swap" % device
            if "mount-point" not in section and not is_masked(unit):
                units[unit] = path
    return units


def block_devices(device: Json) -> Iterator[Json]:
    """Yield a device of lsblk, and all devices on it."""
    yield device
    for child in device.get("children", ()):
        yield from block_devices(child)


def discoverable_partitions() -> Iterator[str]:
    """Yield the swap partitions that systemd-gpt-auto-generator will find on the disk of the root file system."""
    is_installed = os.path.exists("/lib" + GPT_GENERATOR) and not os.path.lexists("/etc" + GPT_GENERATOR)
    is_off = re.search(r"(?<!\S)systemd\.(gpt_auto|swap)=(0|no|false|off)\b", read_text("/proc/cmdline"))
    has_fstab_entry = any(line.split()[2:3] == ["swap"] for line in lines("/etc/fstab"))
    if not is_installed or is_off or has_fstab_entry or os.path.exists("/run/systemd/container"):
        return
    try:
        listing = json.loads(output("lsblk", "--json", "--output", "NAME,PARTTYPE,PARTFLAGS,FSTYPE,MOUNTPOINT"))
    except ValueError:
        return
    for disk in listing["blockdevices"]:
        devices = list(block_devices(disk))
        has_root = any(device["mountpoint"] == "/" for device in devices)
        for device in devices:
            is_swap = device["parttype"] == GPT_SWAP and device["fstype"] == "swap"
            if has_root and is_swap and not int(device["partflags"] or "0", 16) & GPT_NO_AUTO:
                yield device["name"]


def generated_swap_units() -> List[str]:
    """Return the swap units that generators add to swap.target at boot, except those from fstab and for zram."""
    units = set()
    for path in glob.glob("/run/systemd/generator*/swap.target.*/*.swap"):
        # Their own settings are read instead, since those may have changed after the generators ran.
        if not re.search("fstab-generator|zram-generator", read_text(path)):
            units.add(os.path.basename(path))
    if not units:
        # A partition has no unit yet if fstab had swap when the generators ran.
        units = {"dev-%s.swap" % name for name in discoverable_partitions()}
    return sorted(unit for unit in units if not is_masked(unit))


def swap_units() -> List[str]:
    patterns = ("*.swap", "zramswap.service", "zram-config.service", "dphys-swapfile.service")
    return [name for pattern in patterns for name in enabled(pattern)]


def swap_commands() -> List[List[str]]:
    """Return the commands that keep units from turning swap on at boot; swap.target starts all generated ones."""
    disable = [["systemctl", "disable", unit] for unit in swap_units()]
    return [*disable, ["systemctl", "mask", "swap.target", *zram_units()]]


def swaps() -> Iterator[str]:
    """Yield the files, fstab entries and units that turn swap on at boot; nothing if a unit runs ``swapoff -a``."""
    for path in (*glob.glob("/etc/systemd/system/*.wants/*"), *glob.glob("/etc/systemd/system/kubelet.service.d/*")):
        commands = parse_unit(read_text(path)).values("ExecStartPre", "ExecStart")
        if any(re.search(r"swapoff +(-a|--all)", command) for command in commands):
            return
    yield from sorted(set(zram_units().values()))
    if not is_masked("swap.target"):
        yield from ("the generated unit " + name for name in generated_swap_units())
    for words in [] if is_masked("swap.target") else map(str.split, lines("/etc/fstab")):
        if words[2:3] == ["swap"] and "noauto" not in "".join(words[3:4]).split(","):
            if not is_masked(output("systemd-escape", "--path", "--suffix=swap", words[0]).strip()):
                yield "%s in /etc/fstab" % words[0]
    yield from ("the unit " + name for name in swap_units())


def parse_sysctl(line: str) -> Tuple[str, str]:
    """Return the usual name and the value of a line of sysctl.d."""
    key, _, value = line.partition("=")
    name = key.strip(" \t-").replace("/", ".").replace("ipv4.conf.all.forwarding", "ipv4.ip_forward")
    return name, value.strip()


def sysctls(names: Iterable[str]) -> Dict[str, str]:
    """Return, for each sysctl that is 0 after a boot, the file that sets it last."""
    disabled_by = {}
    for path in (*configuration("/sysctl.d"), "/etc/sysctl.conf"):
        for name, value in map(parse_sysctl, lines(path)):
            disabled_by[name] = path if value == "0" else ""
    return {name: disabled_by[name] for name in names if disabled_by.get(name)}


def has_br_netfilter() -> bool:
    """Return whether the kernel has br_netfilter after a boot without scaler's list of modules."""
    # Only a loadable module has the file initstate.
    if os.path.isdir("/proc/sys/net/bridge") and not os.path.exists("/sys/module/br_netfilter/initstate"):
        return True
    lists = [path for path in configuration("/modules-load.d") if os.path.basename(path) != "kubernetes.conf"]
    return any({"br_netfilter", "br-netfilter"}.intersection(lines(path)) for path in lists)


def blocked_modules() -> Dict[str, str]:
    blocks = re.compile(
        r"blacklist\s+(overlay|br.netfilter)$|install\s+(overlay|br.netfilter|nf.conntrack)\s+\S*/(?:true|false)$"
    )
    found = ((blocks.match(line), path) for path in configuration("/modprobe.d") for line in lines(path))
    return {each.group(1) or each.group(2): path for each, path in found if each}


def read(names_of_sysctls: Iterable[str]) -> Json:
    return {
        "boot": {
            "swaps": list(swaps()),
            "swap_commands": swap_commands(),
            "sysctls": sysctls(names_of_sysctls),
            "modules": blocked_modules(),
            "has_br_netfilter": has_br_netfilter(),
        },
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
