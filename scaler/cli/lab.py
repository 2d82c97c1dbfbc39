"""``scaler lab``: real hosts on this machine, to try scaler on and to test it."""

from __future__ import annotations

import os
import re
from typing import Annotated
lazy from collections.abc import Mapping

import typer

from scaler.cli import names
from scaler.cli.help_page import Heading
from scaler.cli.options import Format, assignments, command_group
from scaler.cli.output.report import Output, reporting
from scaler.lab.layouts import LabChoices, LabLayout, LabProxyMode, LabRuntime
from scaler.lab.networks import LabNetwork
from scaler.lab.roles import LabBalancer
lazy from scaler.cli.output.report import Report
lazy from scaler.clients.local.store import cache_dir
lazy from scaler.errors import InputError
lazy from scaler.lab import inventory, kinds, lab, pythons, record, roles
lazy from scaler.lab.components import store as component_store
lazy from scaler.lab.components.versions import table
lazy from scaler.lab.layout import HostKind, Lab
lazy from scaler.lab.layouts import build, combinations, docker
lazy from scaler.lab.machine import LabMachine
lazy from scaler.lab.pythons import installed
lazy from scaler.model.component_versions import parse_requested

Name = Annotated[
    str,
    typer.Option(
        "--name",
        "--cluster",
        "-c",
        metavar="NAME",
        help="Name of the lab; labs are independent of each other.",
        autocompletion=names.labs,
    ),
]
HostName = Annotated[
    str, typer.Argument(metavar="HOST", help="A host of the lab, like n1.", autocompletion=names.lab_hosts)
]


def _verbs() -> list[str]:
    """Return what can be done to a host, for shell completion."""
    return ["on", "stop", "kill", "reboot", "cut", "mend", "fill", "unfill", "reset", "clock="]


def _kubernetes_versions() -> list[str]:
    """Return the releases that a lab can run, for shell completion."""
    return [version.rpartition(".")[0] for version in table().newest["kubernetes"]]


def _pythons() -> list[str]:
    """Return the releases of Python that a lab's hosts can get, for shell completion."""
    return list(installed())


def _kinds() -> list[str]:
    """Return the kinds of host, for shell completion."""
    return list(HostKind)


commands = command_group("lab", "Create hosts on this machine, to try scaler on.")


@commands.command(epilog="Then:\n\nscaler init --cluster lab\n\nscaler add-node n1 n2 --cluster lab")
def up(
    name: Name = "lab",
    workers: Annotated[int, typer.Option(min=0, help="Workers n1, n2, …, on standby at first.")] = 3,
    masters: Annotated[int, typer.Option(min=1, help="Masters m1, m2, …; init uses m1.")] = 1,
    loadbalancers: Annotated[
        int,
        typer.Option(
            min=0,
            help="Load balancers lb1, lb2, …; with 0, m1 is the API endpoint, or with --vip they run on the masters.",
        ),
    ] = 1,
    etcd: Annotated[int, typer.Option(min=0, help="etcd hosts e1, e2, …; with 0 etcd runs on the masters.")] = 0,
    loadbalancer: Annotated[
        LabBalancer | None,
        Heading.MORE.option(
            show_default="haproxy",
            help="Load balancer of the API servers; local runs on every worker, so --loadbalancers may be 0.",
        ),
    ] = None,
    vip: Annotated[
        bool, Heading.MORE.option("--vip", help="Use Keepalived for a virtual IP in front of the load balancers.")
    ] = False,
    network: Annotated[
        LabNetwork,
        Heading.MORE.option(
            help="The cluster's network. Calico, flannel and Cilium are built from their Go modules the first time, in "
            "10 minutes or more; calico-policy enforces policies over scaler's own network."
        ),
    ] = LabNetwork.routed,
    subnets: Annotated[
        int, Heading.MORE.option(min=1, max=2, help="With 2, workers with even numbers are in a second subnet.")
    ] = 1,
    ssh_network: Annotated[
        bool,
        Heading.MORE.option(
            "--ssh-network", help="Give the hosts a second network, the only one on which sshd listens."
        ),
    ] = False,
    vm: Annotated[
        list[str] | None,
        Heading.MORE.option(
            metavar="HOST,…",
            help="Nodes that are virtual machines with Debian's kernel, like m2,n1. Without KVM they are emulated, "
            "and each needs a free processor.",
        ),
    ] = None,
    python: Annotated[
        list[str] | None,
        Heading.MORE.option(
            metavar="[HOST=]RELEASE",
            help="The Python of all hosts, like 3.6, or of one, like n1=3.6; from pyenv, conda or uv.",
            autocompletion=_pythons,
        ),
    ] = None,
    like: Annotated[
        list[str] | None,
        Heading.MORE.option(
            metavar="[HOST=]KIND",
            help="Give all hosts, or one as in n1=rhel, the parts of ubuntu (systemd-resolved, networkd, cloud-init, "
            "sudo-rs) or of rhel (firewalld, NetworkManager), on Debian 13.",
            autocompletion=_kinds,
        ),
    ] = None,
    variables: Annotated[
        list[str] | None,
        Heading.MORE.option(
            "--set", metavar="NAME=VALUE", help="A variable of the inventory, like cni_routing=bgp-mesh."
        ),
    ] = None,
    kubernetes: Annotated[
        str | None,
        typer.Option(
            metavar="VERSION",
            show_default="the newest that scaler knows",
            help="A release, 1.34 or 1.34.4; etcd, containerd and the others get matching versions.",
            autocompletion=_kubernetes_versions,
        ),
    ] = None,
    components: Annotated[
        list[str] | None,
        Heading.MORE.option(
            "--with",
            metavar="COMPONENT=VERSION",
            help="Another version of etcd, containerd, runc, cni-plugins or coredns, like etcd=3.6. "
            "containerd=distribution takes the packages of the hosts.",
        ),
    ] = None,
    debian: Annotated[
        int,
        Heading.MORE.option(
            min=12, max=13, help="The release of Debian that the hosts run; an existing lab keeps its release."
        ),
    ] = 12,
    layout: Annotated[
        LabLayout | None,
        Heading.MORE.option(
            help="Start a cluster in the layout of this installer, to try adopt; the last worker stays empty. "
            "All but hard-way-2025 take --network; kubeasz also --vip for its ex-lb, opt-kubernetes --vip, --etcd and "
            "--vm, hard-way --loadbalancer haproxy and --vm."
        ),
    ] = None,
    proxy_mode: Annotated[
        LabProxyMode, Heading.MORE.option(help="With --layout: the mode of kube-proxy.")
    ] = LabProxyMode.iptables,
    runtime: Annotated[
        LabRuntime,
        Heading.MORE.option(help="With --layout opt-kubernetes: the runtime; docker needs --kubernetes 1.23."),
    ] = LabRuntime.containerd,
    dns_cache: Annotated[
        bool, Heading.MORE.option("--dns-cache", help="With --layout: run a DNS cache on each node.")
    ] = False,
    output: Format = Output.text,
) -> None:
    """Create a lab, or what is missing of it. Requires root.

    A lab has a base image, binaries, hosts with systemd and sshd, and an inventory. Binaries are downloaded from the
    projects' releases. If those are unreachable, they are built from their Go modules, which takes some 20 minutes the
    first time. scaler's cache keeps them.

    Details:
    An existing lab keeps its inventory and its networks. To change --kubernetes, --with, --loadbalancer, --network,
    --vip or --set, run scaler lab down first. With --layout, no inventory is written.

    Exit code 0: all hosts answer over SSH. 3: the options contradict each other or the existing lab. 11: the lab could
    not be created.
    """
    with reporting("lab up", output) as report:
        with_components = parse_requested(components or ())
        installer = build.choose_layout(
            Lab(name),
            layout,
            {"--etcd": etcd, "--loadbalancer": loadbalancer, "--vip": vip, "--set": variables}
            | {"--runtime": runtime is not LabRuntime.containerd, "--subnets": subnets > 1, "--vm": vm},
        )
        loadbalancers = 0 if installer and not (vip or loadbalancer) else loadbalancers
        shape = roles.Shape(masters, loadbalancers, workers, etcd, loadbalancer or LabBalancer.haproxy, vip)
        if ssh_network and subnets > 1:
            raise InputError("--ssh-network and --subnets 2 do not go together", hint="make a lab for each")
        wanted = shape.names()
        interpreters = pythons.requested(python or (), wanted)
        vms = shape.virtual_machines(vm or (), with_layout=bool(installer))
        if both := [host for host in vms if host in interpreters]:
            raise InputError(
                f"{', '.join(both)}: a virtual machine has Debian's Python",
                hint="give --python only to containers, like --python m1=3.6",
            )
        host_kinds = kinds.requested(like or (), wanted)
        if both := [host for host in host_kinds if host in vms or host in interpreters]:
            raise InputError(
                f"{', '.join(both)}: --like goes neither with --vm nor with --python",
                hint="give them to different hosts, as in --like n1=rhel --python n2=3.6",
            )
        given = network.variables() | assignments(variables or ())
        inventory.must_agree(Lab(name), balancer=loadbalancer, vip=vip, given=given)
        store = cache_dir() / "store"
        requested = {network.component: ""} if network.component else {}
        requested |= with_components | ({"kubernetes": kubernetes} if kubernetes else {})
        versions = inventory.requested_versions(Lab(name), requested)
        if installer is LabLayout.kubeadm:
            versions["kubeadm"] = versions["kubernetes"]
        if runtime is LabRuntime.docker:
            versions = docker.components() | versions
        choices = LabChoices(network, proxy_mode, runtime, dns_cache)
        containers = [host for host in wanted if host not in vms]
        combinations.check(installer, choices, versions["kubernetes"], containers)
        lab.require_tools(vms=bool(vms))
        with lab.building_base(name, cache_dir(), debian, report.say):
            component_store.fill(store, versions, progress=report.say)
        hosts = lab.up(
            name,
            wanted,
            cache=cache_dir(),
            progress=report.say,
            debian=debian,
            subnets=subnets,
            ssh_network=ssh_network,
            pythons=interpreters,
            vms=vms,
            kinds=host_kinds,
        )
        if installer:
            build.ensure(Lab(name), hosts, installer, store, versions, report.say, vip=vip, choices=choices)
            data = {"layout": installer.value, "versions": versions, "hosts": {h.name: str(h.address) for h in hosts}}
            _report_hosts(report, name, data, [build.summary(Lab(name), installer, hosts)])
            return
        directory = inventory.write(Lab(name), hosts, store, versions, shape, given, network)
        data = {
            "inventory": str(directory),
            "versions": versions,
            "hosts": {host.name: str(host.address) for host in hosts},
        }
        summary = (
            f"lab {name} is up: {', '.join(wanted)}; Kubernetes {versions['kubernetes']}; inventory in {directory}"
        )
        _report_hosts(report, name, data, [summary])


def _report_hosts(report: Report, name: str, data: Mapping[str, object], lines: list[str]) -> None:
    """Report ``data`` or ``lines``, with the address that the lab has for a VIP."""
    vip = known.vip_address if (known := record.load(Lab(name))) else ""
    text = "\n".join([*lines, f"address for a VIP: {vip}"] if vip else lines)
    report.result({**data, "vip_address": vip or None}, lambda: typer.echo(text))


@commands.command()
def status(name: Name = "lab", output: Format = Output.text) -> None:
    """Show the lab's hosts: address, running, answering on SSH."""
    with reporting("lab status", output) as report:
        value = lab.status(name)
        hosts = {
            host.name: {"address": str(host.address), "running": host.running, "ssh": host.ssh} for host in value.hosts
        }

        lines = [] if value.subnet else [f"there is no lab {name}"]
        for host, facts in hosts.items():
            state = "answers" if facts["ssh"] else "runs, no ssh" if facts["running"] else "off"
            lines.append(f"{host:8} {facts['address']:15} {state}")
        _report_hosts(report, name, {"name": name, "hosts": hosts}, lines)


@commands.command(
    epilog="Example: scaler lab ssh n1 -- uptime",
    context_settings={"allow_extra_args": True, "ignore_unknown_options": True},
)
def ssh(context: typer.Context, host: HostName, name: Name = "lab") -> None:
    """Log in to a host as root, or run a command there."""
    with reporting("lab ssh", Output.text):
        argv = [*_host(lab.find_hosts(name), host).ssh_command, *context.args]
        os.execvp("ssh", argv)  # noqa: S606 - the terminal becomes ssh's own


@commands.command()
def down(name: Name = "lab", output: Format = Output.text) -> None:
    """Delete a lab with all its hosts, and forget their unfinished runs. The cache stays."""
    with reporting("lab down", output) as report:
        existed = lab.down(name, report.say)
        message = f"lab {name} removed" if existed else f"lab {name} does not exist; nothing to remove"
        report.result({"name": name}, lambda: typer.echo(message))


@commands.command(epilog="Example: scaler lab do kill n2")
def do(
    verb: Annotated[
        str,
        typer.Argument(
            help="on (power on), stop (shut down cleanly), kill (cut the power), reboot, cut (disconnect the network), "
            "mend (connect it again), fill (fill the disk), unfill, reset (erase the host and leave it off), "
            "clock=SECONDS (shift the time of new logins; clock=0 undoes the shift).",
            autocompletion=_verbs,
        ),
    ],
    host: HostName,
    name: Name = "lab",
    output: Format = Output.text,
) -> None:
    """Simulate a fault on a host, or repair it."""
    with reporting("lab do", output) as report:
        found = _host(lab.find_hosts(name), host)
        verbs = {
            "on": found.power_on,
            "stop": found.stop,
            "kill": found.kill,
            "reboot": found.reboot,
            "cut": found.cut,
            "mend": found.mend,
            "fill": found.fill,
            "unfill": found.unfill,
            "reset": found.reset,
        }
        if re.fullmatch(r"clock=[+-]?[0-9]+", verb):
            found.set_clock(int(verb.removeprefix("clock=")))
        elif verb in verbs:
            verbs[verb]()
        else:
            raise InputError(
                f"{verb!r} is not something to do to a host", hint=f"one of {', '.join(verbs)}, clock=SECONDS"
            )
        report.result({"host": host, "done": verb}, lambda: typer.echo(f"{host}: {verb} done"))


def _host(hosts: tuple[LabMachine, ...], name: str) -> LabMachine:
    found = next((host for host in hosts if host.name == name), None)
    if found is None:
        raise InputError(f"the lab has no host {name}", hint=f"it has {', '.join(host.name for host in hosts)}")
    return found
