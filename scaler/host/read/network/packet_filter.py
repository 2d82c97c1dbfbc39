"""Read a host's rules in both backends of iptables, and in nftables."""

import json
import os
import re
from typing import Dict, List, Tuple

from scaler.host.common import Json, components, output, processes
from scaler.host.read.boot import enabled, lines

# The file of saved iptables rules that each unit loads at boot.
SAVED_RULES = {"netfilter-persistent": "/etc/iptables/rules.v4", "iptables": "/etc/sysconfig/iptables"}
SAVED_RULESETS = ("/etc/nftables.conf", "/etc/sysconfig/nftables.conf")
FAMILIES = {"iptables": "ip", "ip6tables": "ip6"}
BUILT_IN_CHAINS = ("INPUT", "FORWARD", "OUTPUT")
# On a running node, these tables grow with the number of Services.
OF_SERVICES = ("nat", "kube-proxy")


def dumps() -> Dict[str, str]:
    """Return the rules of both backends by their program; the default backend's program has no suffix.

    iptables-save runs without ``-t``, so that it loads no kernel module.
    """
    other = "-legacy" if "nf_tables" in output("iptables", "--version") else "-nft"
    return {program + suffix: output(program + suffix + "-save") for program in FAMILIES for suffix in ("", other)}


def table_of(name: str, texts: Dict[str, str]) -> Dict[str, str]:
    """Return the table ``name`` of each of the ``texts`` that has it."""
    tables = {source: re.findall(r"(?ms)^\*%s$(.*?)^COMMIT" % name, text) for source, text in texts.items()}
    return {source: table[0] for source, table in tables.items() if table}


def filter_rules(active: Dict[str, str]) -> Dict[str, str]:
    """Return the IPv4 rules of the table filter, by the program or the saved file that has them."""
    texts = {program: text for program, text in active.items() if program.startswith("iptables")}
    texts.update({path: "\n".join(lines(path)) for unit, path in SAVED_RULES.items() if enabled(unit + ".service")})
    return table_of("filter", texts)


def incompatible_tables(active: Dict[str, str]) -> Dict[str, bool]:
    """Return the tables that iptables cannot list, and whether it fails on one of their built-in chains too."""
    found = {}
    for program, family in FAMILIES.items():
        for table in re.findall(r"(?m)^# Table `(\w+)' is incompatible", active[program]):
            listings = (output(program, "-t", table, "-S", chain) for chain in BUILT_IN_CHAINS)
            found["%s %s" % (family, table)] = not all(listings)
    return found


def is_dormant(table: Json) -> bool:
    flags = table.get("flags", [])
    # nft 1.0.6 prints a random text in place of a single flag.
    return "dormant" in flags if isinstance(flags, list) else flags not in ("owner", "persist")


def parse_ruleset(listing: str) -> List[Json]:
    """Return the tables in the output of ``nft --json list ruleset``, without dormant ones."""
    try:
        entries = json.loads(listing)["nftables"]
    except ValueError:
        return []
    tables: Dict[Tuple[str, str], Json] = {}
    for kind, entry in (item for each in entries for item in each.items()):
        if kind == "table" and not is_dormant(entry):
            new = {"family": entry["family"], "name": entry["name"], "chains": {}, "sets": {}}
            tables[entry["family"], entry["name"]] = new
        table = tables.get((entry.get("family"), entry.get("table")))
        if table is None:
            continue
        if kind == "chain":
            table["chains"][entry["name"]] = {"hook": entry.get("hook", ""), "drops": entry.get("policy") == "drop"}
        elif kind == "rule":
            rule = {"handle": entry["handle"], "comment": entry.get("comment", ""), "statements": entry["expr"]}
            table["chains"][entry["chain"]].setdefault("rules", []).append(rule)
        elif kind in ("set", "map"):
            table["sets"][entry["name"]] = entry.get("elem", [])
    return list(tables.values())


def rulesets() -> Dict[str, List[Json]]:
    """Return the tables of nftables, and those of the file that is loaded at boot by its path."""
    listings = {"nftables": output("nft", "--json", "list", "ruleset")}
    for path in filter(os.path.isfile, SAVED_RULESETS if enabled("nftables.service") else ()):
        # nft loads the file into a network namespace that ends with the command.
        listings[path] = output("unshare", "--net", "sh", "-c", 'nft -f "$0" && nft --json list ruleset', path)
    return {source: parse_ruleset(listing) for source, listing in listings.items()}


def running_containers() -> List[str]:
    """Return the IDs of the containers that run: each is in the command line of its shim or monitor."""
    ids = {word for each in processes() for word in each.argv if re.fullmatch("[0-9a-f]{64}", word)}
    return sorted(ids)


def read() -> Json:
    active, tables = dumps(), rulesets()
    nat = table_of("nat", active)
    if components(processes(["kubelet"])):
        nat = {}
        tables["nftables"] = [table for table in tables["nftables"] if table["name"] not in OF_SERVICES]
    return {
        "rules": filter_rules(active),
        "nat": nat,
        "incompatible": incompatible_tables(active),
        "nftables": tables,
        "containers": running_containers(),
    }
