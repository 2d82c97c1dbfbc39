"""Runs on a host by its own Python (3.6 and later, standard library only): its packet filter and boot settings."""

import glob
import json
import os
import re
import subprocess
import sys

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# Files that a unit loads at boot.
SAVED_RULES = {"netfilter-persistent": "/etc/iptables/rules.v4", "iptables": "/etc/sysconfig/iptables"}


def lines(path):
    try:
        with open(path, encoding="utf-8", errors="replace") as file:
            return [line.strip() for line in file if line.strip() and line.strip()[0] not in "#;"]
    except OSError:
        return []


def output(*argv):
    try:
        done = subprocess.run(argv, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, timeout=10, env={"PATH": PATH})
        return done.stdout.decode(errors="replace")
    except (OSError, subprocess.TimeoutExpired):
        return ""


def configuration(directory):
    paths = [path for top in ("/lib", "/usr/lib", "/run", "/etc") for path in glob.glob(top + directory + "/*.conf")]
    return [path for _, path in sorted({os.path.basename(path): path for path in paths}.items())]


def is_masked(unit):
    return os.path.realpath("/etc/systemd/system/" + unit) == os.devnull


def enabled(pattern):
    names = {os.path.basename(path) for path in glob.glob("/etc/systemd/system/*.wants/" + pattern)}
    return sorted(name for name in names if not is_masked(name))


def swaps():
    """Yield what switches swap on at boot, unless a unit switches it off again."""
    for path in (*glob.glob("/etc/systemd/system/*.wants/*"), *glob.glob("/etc/systemd/system/kubelet.service.d/*")):
        if any(re.match(r"ExecStart(Pre)?=.*swapoff +(-a|--all)", line) for line in lines(path)):
            return
    zram = filter(os.path.lexists, (top + "/systemd/zram-generator.conf" for top in ("/etc", "/usr/lib")))
    yield from (path for path in list(zram)[:1] if "[zram0]" in lines(path) and not is_masked("dev-zram0.swap"))
    for words in [] if is_masked("swap.target") else map(str.split, lines("/etc/fstab")):
        if words[2:3] == ["swap"] and "noauto" not in "".join(words[3:4]).split(","):
            if not is_masked(output("systemd-escape", "--path", "--suffix=swap", words[0]).strip()):
                yield "%s in /etc/fstab" % words[0]
    for pattern in ("*.swap", "zramswap.service", "zram-config.service", "dphys-swapfile.service"):
        yield from ("the unit " + name for name in enabled(pattern))


def sysctls(names):
    """Return, for each sysctl that is 0 after a boot, the file that sets it last."""
    found = {}
    for path in (*configuration("/sysctl.d"), "/etc/sysctl.conf"):
        for key, _, value in (line.partition("=") for line in lines(path)):
            name = key.strip(" \t-").replace("/", ".").replace("ipv4.conf.all.forwarding", "ipv4.ip_forward")
            found[name] = path if value.strip() == "0" else ""
    return {name: found[name] for name in names if found.get(name)}


def blocked_modules():
    blocks = re.compile(r"blacklist\s+(overlay|br.netfilter)$|install\s+(overlay|br.netfilter)\s+\S*/(?:true|false)$")
    found = ((blocks.match(line), path) for path in configuration("/modprobe.d") for line in lines(path))
    return {each.group(1) or each.group(2): path for each, path in found if each}


def rules():
    """Return the rules of the table filter by their source. Without a table's name iptables-save loads no module."""
    found = {"iptables": output("iptables-save"), "iptables-legacy": output("iptables-legacy-save")}
    found.update({path: "\n".join(lines(path)) for unit, path in SAVED_RULES.items() if enabled(unit + ".service")})
    tables = {name: re.findall(r"(?ms)^\*filter$(.*?)^COMMIT", content) for name, content in found.items()}
    return {name: table[0] for name, table in tables.items() if table}


def dropping_chains():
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


def main():
    boot = {
        "swaps": list(swaps()),
        "sysctls": sysctls(json.loads(sys.argv[1])["sysctls"]),
        "modules": blocked_modules(),
    }
    firewall = {"rules": rules(), "dropping": dropping_chains()}
    print(json.dumps({"boot": boot, "firewall": firewall}))


main()
