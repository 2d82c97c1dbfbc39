"""``scaler inventory``: create, show and check the inventory of a cluster, and complete its digests."""

from __future__ import annotations

import sys
from functools import partial
from pathlib import Path
from typing import Annotated
lazy from collections.abc import Mapping

import typer

from scaler.cli.help_page import Heading
from scaler.cli.options import (
    ClusterFlags,
    Format,
    JumpHosts,
    JumpKey,
    PlanOnly,
    SshConfig,
    Yes,
    assignments,
    command_group,
)
from scaler.cli.output.report import Output, reporting
from scaler.cli.run_change import confirm
from scaler.errors import InputError, all_mistakes
from scaler.model.findings import Finding, FindingKind, of_kind
from scaler.model.summaries import shown
lazy from scaler.cli.output import hints, inventory_view
lazy from scaler.cli.output.report import Report
lazy from scaler.clients import clock as clocks
lazy from scaler.clients.local import releases, safe_yaml
lazy from scaler.jobs import check as jobs
lazy from scaler.jobs import config_file, readiness
lazy from scaler.model.clouds import CloudCluster
lazy from scaler.model.component_versions import DISTRIBUTION, VARIABLES, choose
lazy from scaler.model.inventory import Cluster as SelfManaged
lazy from scaler.model.versions import facts, newest_row
lazy from scaler.offline import digests as inventory_digests
lazy from scaler.session import inventories
lazy from scaler.session import session as sessions
lazy from scaler.setup import check as inventory_check
lazy from scaler.setup import existing, managed
lazy from scaler.setup import new as inventory_new
lazy from scaler.setup import show as inventory_show

commands = command_group("inventory", "Create, show and check the inventory of a cluster.")

_OFFLINE = (
    "list what to bring from a machine with internet access: scaler inventory check --offline; "
    "or add lines '<sha256>  <path>' by hand"
)
_NEW = """Examples:

scaler inventory new prod --masters 192.0.2.11,192.0.2.12,192.0.2.13 --loadbalancers 192.0.2.10 --workers 192.0.2.21

scaler inventory new prod --masters 192.0.2.11 --workers 192.0.2.21-23 --standby "$(cat spare.txt)"

scaler inventory new prod --masters m1.example.com,m2.example.com,m3.example.com --vip 192.0.2.10 --set ansible_user=ops

scaler inventory new prod --from-kubeconfig ~/.kube/config

scaler inventory new prod --kind eks --region eu-central-1 --cluster-id prod"""
_HOSTS = "[NAME=]ADDRESS,…"


@commands.command("new", epilog=_NEW)
def new(
    name: Annotated[str, typer.Argument(metavar="NAME", help="Name of the cluster, or a path for the inventory.")],
    masters: Annotated[list[str], typer.Option(metavar=_HOSTS, help="Masters; without a name: m1, m2 and so on.")] = [],  # noqa: B006 - never changed
    workers: Annotated[list[str], typer.Option(metavar=_HOSTS, help="Nodes that are not masters.")] = [],  # noqa: B006 - as above
    standby: Annotated[list[str], typer.Option(metavar=_HOSTS, help="Hosts to add to the cluster later.")] = [],  # noqa: B006 - as above
    loadbalancers: Annotated[
        list[str], typer.Option(metavar=_HOSTS, help="Hosts with HAProxy or nginx in front of the API servers.")
    ] = [],  # noqa: B006 - as above
    etcd: Annotated[
        list[str], Heading.MORE.option(metavar=_HOSTS, help="Members of etcd, if it is not on the masters.")
    ] = [],  # noqa: B006 - as above
    vip: Annotated[
        str,
        typer.Option(
            metavar="ADDRESS",
            help="A free address for the API, which Keepalived moves between the load balancers, or else the masters.",
            show_default=False,
        ),
    ] = "",
    node_ip: Annotated[
        list[str],
        Heading.MORE.option(metavar="NAME=ADDRESS,…", help="Addresses in the cluster, if they are not those for SSH."),
    ] = [],  # noqa: B006 - as above
    from_kubeconfig: Annotated[
        Path | None,
        Heading.MORE.option(
            metavar="FILE", help="Read hosts, versions and networks from the API of an existing cluster."
        ),
    ] = None,
    jump: JumpHosts = "",
    jump_key: JumpKey = None,
    ssh_config: SshConfig = "",
    kind: Annotated[
        str, Heading.CLOUDS.option(metavar="CLOUD", help="A managed cluster: ack, aks, eks, gke or tke.")
    ] = "",
    region: Annotated[
        str, Heading.CLOUDS.option(help="With --kind: the region; for a zonal GKE cluster, its zone.")
    ] = "",
    cluster_id: Annotated[
        str, Heading.CLOUDS.option(help="With --kind: its ID in ACK and TKE, its name in the others.")
    ] = "",
    project: Annotated[str, Heading.CLOUDS.option(help="With --kind gke: the project.")] = "",
    subscription: Annotated[str, Heading.CLOUDS.option(help="With --kind aks: the ID of the subscription.")] = "",
    resource_group: Annotated[str, Heading.CLOUDS.option(help="With --kind aks: the resource group.")] = "",
    variables: Annotated[
        list[str], Heading.MORE.option("--set", metavar="NAME=VALUE", help="Set any variable; may be repeated.")
    ] = [],  # noqa: B006 - as above
    output: Format = Output.text,
) -> None:
    """Write a first inventory, with comments on its variables. Nothing that exists is overwritten.

    An ADDRESS of a host can be a DNS name. Separate hosts by commas, blanks or line ends; ranges are like 192.0.2.21-23
    or w[1:3]. Several masters need --vip or --loadbalancers. A managed cluster gets an example of jobs.
    Without options, the hosts are prompted for. No host is contacted.
    """
    with reporting("inventory new", output) as report:
        directory = inventory_new.place(name)
        own = _variables(variables) | ({"vip": vip} if vip else {})
        way = inventory_new.way_variables(own, ssh_config, jump, jump_key)
        own |= way
        of_cloud = {"kind": kind.lower(), "region": region, "cluster_id": cluster_id, "project": project}
        of_cloud |= {"subscription": subscription, "resource_group": resource_group}
        if any(of_cloud.values()) or own.get("kind", "binary") != "binary":
            own |= {variable: value for variable, value in of_cloud.items() if value}
            has_hosts = any((masters, workers, standby, loadbalancers, etcd, vip, node_ip, from_kubeconfig, way))
            _new_managed(report, name, directory, own, has_hosts=has_hosts)
            return
        node_ips = inventory_new.node_ips(node_ip)
        asks = sys.stdin.isatty() and output is Output.text
        if not masters and from_kubeconfig is None and asks:
            masters, loadbalancers, workers = map(_prompt, ("masters", "loadbalancers", "workers"))
            several = len(inventory_new.hosts({"masters": masters}).get("masters", ())) > 1
            if several and not any(loadbalancers) and not own.keys() & {"vip", "api_endpoint"}:
                own |= _prompt_for_endpoint()
        given = inventory_new.hosts(
            {
                "masters": masters,
                "etcd": etcd,
                "loadbalancers": loadbalancers,
                "workers": workers,
                "standby": standby,
            }
        )
        if from_kubeconfig is None:
            draft = inventory_new.of_new_cluster(given, node_ips, own)
        else:
            report.say(f"querying the cluster of {from_kubeconfig}")
            draft = inventory_new.of_existing_cluster(given, node_ips, existing.read(from_kubeconfig.expanduser()), own)
        versions = _versions(draft.variables, dns=from_kubeconfig is None)
        chosen = sorted(versions.keys() - draft.variables.keys())
        draft = draft.with_variables(versions)
        if asks:
            answers = {each: typer.prompt(f"{each} (not reported by the API)") for each in draft.missing}
            draft = draft.with_variables(answers)
        report.warn(*inventory_new.warnings(inventory_new.write(directory, draft), draft, given))
        steps = [f"scaler {step}" for step in inventory_new.next_steps(draft, given, name)]
        data = {
            "directory": str(directory),
            "groups": draft.groups,
            "chosen": chosen,
            "next": steps,
            "warnings": [],
        }

        def show() -> None:
            typer.echo(f"{directory}: written")
            for group, hosts in draft.groups.items():
                typer.echo(
                    f"  {group}: {', '.join(f'{host} ({address})' for host, address in hosts.items()) or 'none'}"
                )
            typer.echo(f"  API endpoint: {draft.variables['api_endpoint']}")
            if chosen:
                typer.echo(f"defaults for Kubernetes {versions['kubernetes_version']}, in group_vars/all.yml:")
                typer.echo("\n".join(f"  {each}: {versions[each]}" for each in chosen))
            typer.echo("next:\n" + "\n".join(f"  {step}" for step in steps))

        report.result(data, show)


def _new_managed(
    report: Report, name: str, directory: Path, variables: Mapping[str, object], *, has_hosts: bool
) -> None:
    if "kind" not in variables:
        raise InputError("these options are for a managed cluster", hint="add --kind with ack, aks, eks, gke or tke")
    if has_hosts:
        raise InputError(
            "--kind is for managed clusters, whose machines belong to the cloud",
            hint="leave out --kind, or the hosts, --vip and --from-kubeconfig",
        )
    cluster = managed.write(directory, variables)
    steps = managed.next_steps(cluster, name)

    def show() -> None:
        typer.echo(f"{directory}: written, for {cluster.location}")
        typer.echo("  jobs.yaml has examples; those that scale are disabled")
        typer.echo("next:\n" + "\n".join(f"  {step}" for step in steps))

    report.result({"directory": str(directory), "groups": {}, "chosen": [], "next": steps, "warnings": []}, show)


def _prompt(group: str) -> list[str]:
    needed = group == "masters"
    text = f"{group} ([name=]address, separated by commas{'' if needed else '; empty: none'})"
    return [typer.prompt(text, default=None if needed else "", show_default=False)]


def _prompt_for_endpoint() -> dict[str, object]:
    typer.echo("Several masters need one endpoint that does not depend on a single master.")
    text = "a free address as VIP, or HOST:PORT of your own load balancer (empty: none)"
    answer = typer.prompt(text, default="", show_default=False).strip()
    has_port = answer.count(":") == 1 or "]:" in answer
    return {"api_endpoint" if has_port else "vip": answer} if answer else {}


def _variables(words: list[str]) -> dict[str, object]:
    """Return the variables of --set: lists, maps, integers and booleans as in YAML, everything else as text."""
    found = dict[str, object]()
    for name, text in assignments(words).items():
        try:
            value = safe_yaml.load(f"--set {name}", text)
        except InputError:
            if text.lstrip().startswith(("[", "{")):
                raise
            value = text
        # YAML also reads 010 and 1:30 as integers.
        found[name] = (
            value if isinstance(value, bool | list | dict) or (isinstance(value, int) and str(value) == text) else text
        )
    return found


def _versions(known: Mapping[str, object], *, dns: bool) -> dict[str, object]:
    """Return the versions of all components: the ``known`` ones, and others that match them; with ``dns``, CoreDNS."""
    given = {name: str(known[variable]) for name, variable in VARIABLES.items() if variable in known}
    source = known.get("runtime_source", "store")
    found = choose({"containerd": DISTRIBUTION, **given} if source == DISTRIBUTION else given)
    kubernetes = found["kubernetes"]
    versions: dict[str, object] = {VARIABLES[name]: version for name, version in found.items() if name in VARIABLES}
    if dns:
        versions["coredns_image"] = known.get("coredns_image", newest_row(facts().coredns_image, kubernetes))
    return {"runtime_source": source, **versions} if "containerd" in found else versions


@commands.command("show", epilog="Example: scaler inventory show --cluster prod --output json")
def show(flags: ClusterFlags) -> None:
    """Show what scaler understands of an inventory.

    These are hosts, groups, connections and variables, without secrets.
    Inventories of other tools, like kubespray, are shown as they are.
    """
    with reporting("inventory show", flags.output) as report:
        if managed := inventories.read_managed(flags.cluster):
            data = inventory_show.managed_variables(managed)
            report.result(data, partial(inventory_view.show, data, managed.settings))
            return
        found = inventory_check.inspect(flags.cluster)
        report.warn(*inventory_show.findings(found))
        data, settings = inventory_show.data(found), found.cluster.settings if found.cluster else None
        error = all_mistakes(found.mistakes) if found.mistakes else None
        report.result(data, partial(inventory_view.show, data, settings), error)


@commands.command("check", epilog="Example: scaler inventory check --cluster prod")
def check(
    *,
    offline: Annotated[
        bool | None,
        typer.Option(
            "--offline/--online",
            help="Also fail if binaries, images or system packages are missing without internet access. "
            "With SCALER_OFFLINE or imported images, the default is to list missing files without failing.",
        ),
    ] = None,
    skip_image: Annotated[
        list[str] | None,
        typer.Option(metavar="PATTERN", help="With --offline: images that nodes can pull, like 'registry.internal/*'."),
    ] = None,
    flags: ClusterFlags,
) -> None:
    """Report all mistakes in an inventory.

    This includes its jobs, the files that it names, and keys that git tracks. Hosts are contacted only with --offline,
    to read their packages.

    Exit code 0: no mistakes. 3: mistakes. 4: with --offline, something is missing or a host cannot be read.
    """
    with reporting("inventory check", flags.output) as report:
        if skip_image and not offline:
            raise InputError("--skip-image goes with --offline", hint="add --offline")
        checked = inventory_check.check(flags.cluster, _check_jobs, offline=offline, skip_images=skip_image or ())
        report.warn(*checked.warnings)
        incomplete = checked.offline.error if offline and checked.offline else None
        error = checked.error or incomplete
        not_checked = _not_checked(checked.cluster) if checked.cluster and not error else []
        data = {
            "mistakes": [{"message": each.message, "hint": each.hint} for each in checked.mistakes],
            "todo": [{"what": each.message, "next": each.fix} for each in checked.todo],
            "warnings": [],
            "not_checked": not_checked,
            "ignored_hosts": [each._asdict() for each in checked.ignored],
            "offline": checked.offline.data if checked.offline else None,
        }

        def show() -> None:
            if checked.cluster and not error:
                count = len(of_kind(checked.warnings, FindingKind.action))
                state = f"{count} warning{'s' * (count > 1)}" if count else "no mistakes"
                typer.echo(f"cluster {checked.cluster.name}, {checked.cluster.directory}: {state}")
            missing = checked.offline.describe(flags.cluster) if checked.offline else ()
            todo = [(each.message, each.fix) for each in checked.todo]
            for what, step in (*missing, *todo):
                typer.echo(f"{shown(what)}\n  next: {step}")
            if checked.offline and checked.offline.is_complete:
                typer.echo("no binary, image or system package is missing offline")
            for line in not_checked:
                typer.echo(line)

        report.result(data, show, error)


def _not_checked(cluster: SelfManaged | CloudCluster) -> list[str]:
    note = hints.add_cluster_option(str(readiness.offline_note(cluster)))
    return [note] if config_file.find(cluster.directory) else []


def _check_jobs(cluster: SelfManaged | CloudCluster) -> tuple[list[InputError], list[Finding]]:
    return jobs.check(cluster, clocks.SystemClock().now())


@commands.command("digests", epilog="Example: scaler inventory digests --cluster prod")
def digests(*, plan: PlanOnly = False, yes: Yes = False, flags: ClusterFlags) -> None:
    """Add the published digests of missing binaries to binaries.sha256. scaler installs only files with a digest.

    They come from dl.k8s.io and the projects' releases on GitHub, for the versions in the inventory.
    """
    with reporting("inventory digests", flags.output) as report:
        known = sessions.read_cluster(flags.cluster)
        wanted = inventory_digests.find_missing(known)
        if flags.output is Output.text:
            typer.echo(f"{wanted.manifest}: {wanted.present} digests present, {len(wanted.published)} missing")
            for component, binaries in wanted.components():
                names = ", ".join(binary.name for binary in binaries)
                typer.echo(f"  {component}: {names}, from {inventory_digests.source(binaries)}")
        added = inventory_digests.Added({}, {})
        if wanted.published and not plan:
            releases.must_be_online(_OFFLINE)
            confirm(report, yes=yes)
            added = inventory_digests.add(known.settings, wanted, progress=report.say)
        data = {
            "manifest": str(wanted.manifest),
            "present": wanted.present,
            "missing": [binary.path for binary in (*wanted.published, *wanted.others)],
            "added": added.digests,
            "failed": {name: e.message for name, e in added.failed.items()},
        }

        def show() -> None:
            if added.digests:
                typer.echo(f"{len(added.digests)} digests added")

        fix = "add it with sha256sum, in the store's directory"
        for binary in wanted.others:
            report.warn(Finding.action("digest-not-published", f"{binary.path} has no published digest", fix=fix))
        report.result(data, show, added.error)
