"""Chains in iptables of Kubernetes and of pod networks. Other programs have rules there too, and theirs stay."""

# This runs on hosts: Python 3.6 and its standard library only.

import re
import shutil
from typing import Collection, List, Set

from scaler.host.programs import run

# The kubelet's, kube-proxy's in each of its modes, and kube-router's. Chains of a Service, an endpoint or a pod end
# with a hash in base32. An administrator's own chain may be called KUBE-SOMETHING too.
KUBERNETES = re.compile(
    r"KUBE-(?:(?:SVC|SVL|FW|EXT|XLB|SEP|NWPLCY|POD-FW)-[A-Z2-7]{16}"
    r"|SERVICES|EXTERNAL-SERVICES|NODEPORTS?|NODE-PORT|POSTROUTING|MARK-MASQ|MARK-DROP|FORWARD|FIREWALL"
    r"|PROXY-FIREWALL|PROXY-CANARY|KUBELET-CANARY|IPTABLES-HINT"
    r"|LOAD-BALANCER|SOURCE-RANGES-FIREWALL|IPVS-FILTER|IPVS-OUT-FILTER"
    r"|ROUTER-INPUT|ROUTER-FORWARD|ROUTER-OUTPUT|ROUTER-SERVICES|NWPLCY-DEFAULT)"
    # Calico's, flannel's and Cilium's.
    r"|cali-\S+|FLANNEL-(?:FWD|POSTRTG)|(?:OLD_)?CILIUM_\w+"
)
# Calico and flannel have rules in the kernel's own chains that jump nowhere.
OWN = re.compile(r'--comment "(?:cali:[\w-]{16}|flanneld (?:masq|forward))"')
# CNI's plugins write the container's ID into the jump to each of their chains.
PLUGIN = re.compile(r'id: \\"(\w+)\\"" .*-j (CNI-\S+)$')
HOST_PORTS = {"CNI-HOSTPORT-DNAT", "CNI-HOSTPORT-SETMARK", "CNI-HOSTPORT-MASQ"}
# A host may have rules in both of the kernel's interfaces, whichever of them "iptables" stands for.
PROGRAMS = tuple(f"{family}{kind}" for family in ("iptables", "ip6tables") for kind in ("-legacy", "-nft", ""))
# Another program may add a jump between reading and writing, for which the kernel then refuses the whole table.
TRIES = 5


def deletions(saved: str, containers: Collection[str] = ()) -> str:
    """Return what deletes the chains from the tables in ``saved``, for iptables-restore; empty without any.

    Chains of CNI's plugins go where they are those of ``containers``.
    """
    lines = []
    for table in re.findall(r"^\*.*?(?=^\*|\Z)", saved, flags=re.MULTILINE | re.DOTALL):
        rules = re.findall(r"^-A (.+)$", table, re.MULTILINE)
        ended = _of_plugins(rules, containers)
        there = re.findall(r"^:(\S+) -", table, re.MULTILINE)
        chains = [name for name in there if KUBERNETES.fullmatch(name) or name in ended]
        # Naming a chain empties it, so that none refers to another one when they are deleted.
        found = [f":{name} - [0:0]" for name in chains]
        for rule in rules:
            words = rule.split()
            # A jump has no options: it ends the rule.
            jumps = words[-2:-1] in (["-j"], ["-g"]) and words[-1] in chains
            if words[0] not in chains and (jumps or OWN.search(rule)):
                found.append(f"-D {rule}")
        if found:
            lines += [table.splitlines()[0], *found, *(f"-X {name}" for name in chains), "COMMIT"]
    return "".join(f"{line}\n" for line in lines)


def _of_plugins(rules: List[str], containers: Collection[str]) -> Set[str]:
    """Return the chains of CNI's plugins for ``containers``, and those of all host ports with the last of them."""
    jumps = [found.groups() for found in map(PLUGIN.search, rules) if found]
    ended = {chain for container, chain in jumps if container in containers}
    used = any(chain.startswith("CNI-DN-") and chain not in ended for _, chain in jumps)
    return ended if used or not ended else ended | HOST_PORTS


def remove_chains(containers: Collection[str] = ()) -> List[str]:
    """Delete these chains, a table at once, and leave all other rules alone; return why some are left."""
    left = [_remove(program, containers) for program in PROGRAMS if shutil.which(f"{program}-save")]
    return [f"rules of Kubernetes are left in the packet filter: {why}" for why in left if why]


def _remove(program: str, containers: Collection[str]) -> str:
    why = ""
    for _ in range(TRIES):
        saved = run([f"{program}-save"]).stdout
        wanted = deletions(saved, containers)
        if not wanted:
            return ""
        restore = [f"{program}-restore", "--noflush", "-w", "10"]
        done = run(restore, stdin=wanted)
        if done.returncode == 0:
            return ""
        why = f"{restore[0]}: {done.stderr.strip()}"
    return why
