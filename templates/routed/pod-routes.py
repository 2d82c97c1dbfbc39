#!/usr/bin/python3
"""Keep one route for each other node's pods: its pod CIDR by its InternalIP, as the API's Nodes say.

It lists and watches Nodes with kube-proxy's credentials (system:node-proxier may), so a node that joins or leaves is
routed to within a second, and no other host has to be touched for it. With --routing bgp-mesh or bgp-reflector it makes
no routes but tells BIRD who its neighbours are: every node, or the nodes with the label of reflectors.

With --masquerade, packets that leave the pod network get the node's address. Routes and rules that another program
removes return within seconds, also while the API is down.
"""

import argparse
import base64
import http.client
import ipaddress
import json
import os
import queue
import re
import shutil
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse

NEIGHBOURS = "/run/pod-routes/neighbours.conf"
CONTROL = "/run/pod-bird/bird.ctl"
# Kubelets may not give themselves a label of this prefix (NodeRestriction).
REFLECTOR = "node-restriction.kubernetes.io/route-reflector"
# A number that no routing daemon has (see /etc/iproute2/rt_protos), so that our routes are told from others.
PROTOCOL = "197"
# BIRD's own number there.
BIRD = "12"
# Nodes in one response; all of a large cluster at once would take hundreds of megabytes.
PAGE = 500
# The masquerading rules are in this table of nftables, or in this chain of iptables.
TABLE, CHAIN = "pod_routes", "POD-ROUTES-MASQUERADE"
MULTICAST = ["224.0.0.0/4", "ff00::/8"]
CHECK_SECONDS = 2
# After a change of the routes, further changes are collected for this long.
PAUSE_SECONDS = 0.2
# The gateway for each pod CIDR, as last known; the lock is for changes of it and of the kernel's routes.
KNOWN_ROUTES = {}
ROUTES_LOCK = threading.RLock()


def value(text, key):
    """Return the one value of ``key`` in a kubeconfig of scaler's own making."""
    return next(line.split(": ", 1)[1].strip() for line in text.splitlines() if line.strip().startswith(key + ":"))


class ApiConnection(http.client.HTTPSConnection):
    """Like Kubernetes, accept no common name as the server's name. Python 3.6 has no setting for that."""

    def connect(self):
        super().connect()
        is_address = ":" in self.host or self.host.replace(".", "").isdigit()
        kind = "IP Address" if is_address else "DNS"
        if kind not in dict(self.sock.getpeercert().get("subjectAltName", ())):
            self.close()
            raise OSError("the API server's certificate has %s only as its common name" % self.host)


def connect(kubeconfig):
    """Return a connection to the API server the kubeconfig names."""
    text = open(kubeconfig).read()
    ca = base64.b64decode(value(text, "certificate-authority-data"))
    context = ssl.create_default_context(cadata=ca.decode("ascii", "ignore"))
    # From Python 3.13 on a CA without key usage would be refused, as openssl makes them; Kubernetes takes it.
    context.verify_flags &= ~getattr(ssl, "VERIFY_X509_STRICT", 0)
    # As Kubernetes does, trust a CA that is no root (VERIFY_X509_PARTIAL_CHAIN, unnamed before Python 3.10).
    context.verify_flags |= 0x80000
    with tempfile.NamedTemporaryFile() as pair:
        for key in ("client-certificate-data", "client-key-data"):
            pair.write(base64.b64decode(value(text, key)))
        pair.flush()
        context.load_cert_chain(pair.name)
    url = urllib.parse.urlsplit(value(text, "server"))
    return ApiConnection(url.hostname, url.port or 443, context=context, timeout=90)


def route_of(node):
    """Return (pod CIDR, InternalIP, whether it is a reflector) of ``node``, None while a part is missing.

    The IPv6 pod CIDR and InternalIP of a dual-stack node follow. A kubelet writes its own addresses, so they are validated.
    """
    spec = node.get("spec", {})
    addresses = [a["address"] for a in node.get("status", {}).get("addresses", []) if a["type"] == "InternalIP"]
    cidrs = spec.get("podCIDRs") or [spec.get("podCIDR")]
    ipv4 = first(ipaddress.IPv4Network, cidrs), first(ipaddress.IPv4Address, addresses)
    ipv6 = first(ipaddress.IPv6Network, cidrs), first(ipaddress.IPv6Address, addresses)
    reflects = REFLECTOR in node["metadata"].get("labels", {})
    return (*ipv4, reflects, *(ipv6 if all(ipv6) else ())) if all(ipv4) else None


def gateways(nodes, own=None):
    """Return the address for each pod CIDR of ``nodes``, except those of the node ``own``."""
    return dict(
        pair for name, route in nodes.items() if route and name != own for pair in (route[:2], route[3:]) if pair
    )


def first(kind, texts):
    """Return the first of ``texts`` that is an address or a network of ``kind``, or None."""
    return next((text for text in texts if is_valid(kind, text)), None)


def is_valid(kind, text):
    """Return whether ``text`` is of ``kind`` and nothing else; the zone of an IPv6 address could be any text."""
    try:
        return str(kind(text)) == text and "%" not in text
    except ValueError:
        return False


def ip(*commands):
    """Run ``commands`` of ip route in one process; errors are logged, and tried again at the next check."""
    text = "".join("route %s\n" % command for command in commands)
    done = subprocess.run(["ip", "-force", "-batch", "-"], input=text.encode(), stdout=subprocess.PIPE)
    return done.stdout.decode()


def installed_routes():
    """Return the gateway of each of our routes in the kernel."""
    found = {}
    for line in ip("show table all proto " + PROTOCOL).splitlines():
        words = line.split()
        if "via" in words:
            found[words[0]] = words[words.index("via") + 1]
    return found


def settle(wanted, kept=()):
    """Make this host's routes equal ``wanted``: pod CIDR to gateway; those of ``kept`` may stay."""
    with ROUTES_LOCK:
        KNOWN_ROUTES.clear()
        KNOWN_ROUTES.update(wanted)
        found = installed_routes()
        changes = ["replace %s via %s" % route for route in wanted.items() if found.get(route[0]) != route[1]]
        changes += ["del " + cidr for cidr in found if cidr not in wanted and cidr not in kept]
        if changes:
            ip(*["%s proto %s" % (change, PROTOCOL) for change in changes])


def restore_routes():
    """Add the known routes again that were deleted, for example with their link."""
    with ROUTES_LOCK:
        settle(dict(KNOWN_ROUTES))


def run(*argv, lines=(), check=False):
    """Return the output of a program, or None if it fails; with ``check``, a failure raises OSError."""
    text = "".join(line + "\n" for line in lines)
    done = subprocess.run(argv, input=text.encode(), stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    if check and done.returncode != 0:
        raise OSError("%s: %s" % (argv[0], done.stderr.decode().strip()))
    return done.stdout if done.returncode == 0 else None


class Nftables:
    """The masquerading rules of one IP family, in nftables."""

    def __init__(self, ipv6):
        self.family = "ip6" if ipv6 else "ip"
        # Older kernels cannot translate addresses in nftables and in iptables at the same time.
        kernel = [int(number) for number in re.findall(r"\d+", os.uname().release)]
        self.usable = shutil.which("nft") and kernel >= [4, 18]

    def read(self):
        return run("nft", "list", "table", self.family, TABLE)

    def write(self, pods, exempt):
        table = self.family + " " + TABLE
        lines = ["add table " + table, "delete table " + table, "add table " + table]
        # The first translation wins, so this comes after kube-proxy's and the site's own, which have priority 100.
        lines.append("add chain %s postrouting { type nat hook postrouting priority 110; }" % table)
        rule = "add rule %s postrouting %s " % (table, self.family)
        lines += [rule + "daddr %s return" % network for network in exempt]
        lines.append(rule + "saddr %s masquerade fully-random" % pods)
        run("nft", "-f", "-", lines=lines, check=True)

    def remove(self):
        run("nft", "delete", "table", self.family, TABLE)


class Iptables:
    """The masquerading rules of one IP family, in iptables."""

    def __init__(self, ipv6):
        self.command = ["ip6tables" if ipv6 else "iptables", "-w", "-t", "nat"]
        self.usable = shutil.which(self.command[0])

    def jump(self, verb, check=False):
        return run(*self.command, verb, "POSTROUTING", "-j", CHAIN, check=check) is not None

    def read(self):
        return run(*self.command, "-S", CHAIN) if self.jump("-C") else None

    def write(self, pods, exempt):
        # Naming the chain empties it.
        lines = ["*nat", ":%s - [0:0]" % CHAIN]
        lines += ["-A %s -d %s -j RETURN" % (CHAIN, network) for network in exempt]
        lines += ["-A %s -s %s -j MASQUERADE" % (CHAIN, pods), "COMMIT"]
        run(self.command[0] + "-restore", "--noflush", lines=lines, check=True)
        if not self.jump("-C"):
            self.jump("-A", check=True)

    def remove(self):
        while self.jump("-D"):
            pass
        if run(*self.command, "-F", CHAIN) is not None:
            run(*self.command, "-X", CHAIN)


class Masquerade:
    """Gives the node's address to the packets of one IP family that leave the pod network."""

    def __init__(self, arguments, ipv6):
        self.filters = [each for each in (Nftables(ipv6), Iptables(ipv6)) if each.usable]
        self.pods = next((each for each in arguments.masquerade if (":" in each) == ipv6), None)
        exempt = [*arguments.masquerade, *MULTICAST, *arguments.masquerade_except]
        self.exempt = [each for each in exempt if (":" in each) == ipv6]
        self.chosen = self.written = None

    def restore(self):
        """Write the rules with the first packet filter that works, unless they are as they were written."""
        if self.written and self.chosen.read() == self.written:
            return
        errors = []
        for each in self.filters:
            try:
                each.write(self.pods, self.exempt)
            except OSError as e:
                errors.append(str(e))
                continue
            self.chosen, self.written = each, each.read()
            self.remove_unused()
            return
        raise OSError("cannot masquerade: " + ("; ".join(errors) or "neither nft nor iptables is installed"))

    def remove_unused(self):
        """Remove the rules that an earlier start has left."""
        for each in self.filters:
            if each is not self.chosen:
                each.remove()


def keep(restore):
    """Call ``restore`` again and again in the background; less often where it is slow, as among very many rules."""

    def repeat():
        while True:
            began = time.monotonic()
            try:
                restore()
            except OSError as e:
                print(e, file=sys.stderr, flush=True)
            time.sleep(CHECK_SECONDS + min(30, 10 * (time.monotonic() - began)))

    threading.Thread(target=repeat, daemon=True).start()


def networks(text):
    """Return the networks in ``text``, which are separated by commas."""
    return [str(ipaddress.ip_network(each)) for each in text.split(",")]


def untold(nodes):
    """Return the pod CIDRs of ``nodes`` that BIRD has no route to: what was static before stays until it has."""
    told = {line.split()[0] for line in ip("show table all proto " + BIRD).splitlines()}
    return set(gateways(nodes)) - told


def neighbours(nodes, own, arguments):
    """Return BIRD's part about this node's own pods and its neighbours, from whom it takes their own pods' route only.

    A reflector tells its clients' routes on, and what another reflector tells it may be anybody's.
    """
    mine = nodes.get(own)
    if mine is None:
        return ""
    known_as = {mine[1]}
    parts = ["protocol static own {\n  ipv4;\n  route %s blackhole;\n}\n" % mine[0]]
    if mine[3:]:
        parts.append("protocol static own6 {\n  ipv6;\n  route %s blackhole;\n}\n" % mine[3])
    mesh = arguments.routing == "bgp-mesh"
    for name in sorted(nodes):
        known = nodes[name]
        if name == own or known is None or not (mesh or mine[2] or known[2]):
            continue
        cidr, address, reflects = known[:3]
        if address in known_as:
            print(name, "has an address that another node has:", address, file=sys.stderr, flush=True)
            continue
        known_as.add(address)
        told = ["  neighbor %s as %d;" % (address, arguments.as_number)]
        if not mesh and not reflects:
            told.append("  rr client;")
        if not reflects:
            told.append("  ipv4 { import where net = %s; };" % cidr)
            if mine[3:]:
                told.append("  ipv6 { import %s; };" % ("where net = " + known[3] if known[3:] else "none"))
        symbol = "node_" + address.replace(".", "_")
        parts.append("# %s\nprotocol bgp %s from neighbour {\n%s\n}\n" % (name, symbol, "\n".join(told)))
    return "\n".join(parts)


def tell(text, birdc):
    """Put the neighbours' file in place and have BIRD read it; a BIRD that does not run reads it when it starts."""
    try:
        with open(NEIGHBOURS) as file:
            if file.read() == text:
                return
    except OSError:
        pass
    with open(NEIGHBOURS + ".new", "w") as file:
        file.write(text)
    os.rename(NEIGHBOURS + ".new", NEIGHBOURS)
    for _ in range(10):
        if not os.path.exists(CONTROL):
            return
        done = subprocess.run([birdc, "-s", CONTROL, "configure"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        if done.returncode == 0 and b"Reconfig" in done.stdout:
            return
        # Between its start and its first question it does not answer.
        print("birdc configure:", done.stdout.decode().strip(), file=sys.stderr, flush=True)
        time.sleep(0.5)
    os.remove(NEIGHBOURS)
    raise OSError("BIRD does not take its neighbours")


def get(api, **query):
    """Return the response to a request for Nodes."""
    api.request("GET", "/api/v1/nodes?" + urllib.parse.urlencode(query))
    response = api.getresponse()
    if response.status != 200:
        raise OSError(json.load(response).get("message", response.status))
    return response


def list_nodes(api):
    """Return the routes of all Nodes by name, and the list's resourceVersion."""
    nodes, token = {}, ""
    while True:
        page = json.load(get(api, limit=PAGE, **{"continue": token}))
        nodes.update((node["metadata"]["name"], route_of(node)) for node in page["items"])
        token = page["metadata"].get("continue")
        if not token:
            return nodes, page["metadata"]["resourceVersion"]


def apply(nodes, arguments):
    """Give the kernel the routes to ``nodes``, or BIRD its neighbours."""
    if arguments.routing == "static":
        settle(gateways(nodes, arguments.node))
    else:
        settle({}, untold(nodes))
        tell(neighbours(nodes, arguments.node, arguments), arguments.birdc)


def in_batches(lines):
    """Read ``lines`` in the background, and yield lists of all that have arrived; an error is raised after them."""
    arrived = queue.Queue()
    errors = []

    def read():
        try:
            for line in lines:
                arrived.put(line)
        except Exception as e:
            errors.append(e)
        arrived.put(None)

    threading.Thread(target=read, daemon=True).start()
    has_ended = False
    while not has_ended:
        batch = [arrived.get()]
        batch += [arrived.get() for _ in range(arrived.qsize())]
        has_ended = batch[-1] is None
        yield batch[:-1] if has_ended else batch
    if errors:
        raise errors[0]


def read_events(lines, version):
    """Return the routes of the Nodes in a watch's ``lines``, and the next resourceVersion; None if that has expired."""
    routes = {}
    for line in lines:
        event = json.loads(line)
        if event["type"] == "ERROR":
            return routes, None
        metadata = event["object"]["metadata"]
        version = metadata["resourceVersion"]
        if event["type"] != "BOOKMARK":
            routes[metadata["name"]] = None if event["type"] == "DELETED" else route_of(event["object"])
    return routes, version


def follow(arguments):
    """List the Nodes once, then watch them until the server no longer has the changes since the last event."""
    nodes, version = list_nodes(connect(arguments.kubeconfig))
    while True:
        # Once for each watch: a static route goes when BIRD has replaced it.
        apply(nodes, arguments)
        api = connect(arguments.kubeconfig)
        watch = get(api, watch=1, allowWatchBookmarks="true", timeoutSeconds=60, resourceVersion=version)
        # apply() compares all routes. If it ran for each event, a node of a large cluster could fall minutes behind.
        for lines in in_batches(watch):
            routes, version = read_events(lines, version)
            if any(route != nodes.get(name) for name, route in routes.items()):
                nodes.update(routes)
                apply(nodes, arguments)
                time.sleep(PAUSE_SECONDS)
            if version is None:
                return


def main():
    """Follow the Nodes for ever; with --clean remove what was made and end."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--node", default="")
    parser.add_argument("--kubeconfig", default="")
    parser.add_argument("--routing", default="static")
    parser.add_argument("--as-number", type=int, default=64512)
    parser.add_argument("--birdc", default="/usr/sbin/birdc")
    parser.add_argument("--masquerade", type=networks, default=[])
    parser.add_argument("--masquerade-except", type=networks, default=[])
    parser.add_argument("--clean", action="store_true")
    arguments = parser.parse_args()
    for masquerade in (Masquerade(arguments, ipv6=False), Masquerade(arguments, ipv6=True)):
        if masquerade.pods:
            keep(masquerade.restore)
        else:
            masquerade.remove_unused()
    if arguments.clean:
        settle({})
        if os.path.exists(NEIGHBOURS):
            os.remove(NEIGHBOURS)
        subprocess.run(["ip", "link", "delete", "cni0"], stderr=subprocess.DEVNULL)
        return
    # BIRD restores its own routes.
    if arguments.routing == "static":
        KNOWN_ROUTES.update(installed_routes())
        keep(restore_routes)
    while True:
        try:
            follow(arguments)
        except (OSError, ValueError, http.client.HTTPException) as e:
            print("the API server:", e or type(e).__name__, file=sys.stderr, flush=True)
            time.sleep(2)


main()
