"""The commands that set up access to a cluster: adopt, SSH host keys, and the administrator's kubeconfig."""

from __future__ import annotations

import shlex
import sys
from functools import partial
from pathlib import Path
from typing import Annotated, Any

import typer
lazy from pydantic import SecretStr

from scaler.cli import host_keys, names
from scaler.cli.help_page import Heading
from scaler.cli.options import ClusterFlags, Format, JumpHosts, JumpKey, SshConfig
from scaler.cli.output.report import Output, reporting
from scaler.errors import InputError, PreflightError
lazy from scaler.access import kubeconfig as app_kubeconfig
lazy from scaler.access import trust as trusting
lazy from scaler.adopt import files, kubeconfigs, service, team
lazy from scaler.adopt import refresh as refreshing
lazy from scaler.adopt.hosts import Accept, Login
lazy from scaler.adopt.service import Adopted, Choices
lazy from scaler.cli.output import adopt_view
lazy from scaler.cli.output.report import Report
lazy from scaler.clients.local.ssh_arguments import way_of_options
lazy from scaler.inventory.connections import way_fields
lazy from scaler.session import session as sessions

_TRUST = """Examples:

scaler trust --cluster prod

scaler trust n7 --fingerprint SHA256:FINGERPRINT --cluster prod

scaler trust --known-hosts ~/.ssh/known_hosts --cluster prod

The fingerprint is read on the host itself: ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub"""
_KUBECONFIG = """Examples:

scaler kubeconfig --cluster prod --file ~/.kube/prod

scaler kubeconfig --cluster prod"""
_ADOPT = """Examples:

scaler adopt --cluster inventory/prod/hosts.ini

scaler adopt 10.0.0.11 --name prod --user ops --key ~/.ssh/ops"""


def trust(
    *,
    host: Annotated[
        list[str],
        typer.Argument(
            metavar="HOST",
            help="Hosts of the inventory, addresses or DNS names; by default all hosts.",
            autocompletion=names.hosts,
        ),
    ] = [],  # noqa: B006 - never changed
    fingerprint: Annotated[
        list[str],
        typer.Option(
            metavar="SHA256:FINGERPRINT",
            help="Expected fingerprint, read on the host's console; repeat it for each HOST, in the same order.",
        ),
    ] = [],  # noqa: B006 - never changed
    known_hosts: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Take the keys from this known_hosts; no host is contacted.")
    ] = None,
    port: Annotated[
        int | None, typer.Option(metavar="PORT", help="SSH port, if HOST is not in the inventory. Default: 22.")
    ] = None,
    ssh_config: Annotated[
        str,
        typer.Option(
            metavar="FILE", help="SSH configuration, if HOST is not in the inventory. Default: the inventory's."
        ),
    ] = "",
    flags: ClusterFlags,
) -> None:
    """Add the SSH keys of hosts to known_hosts, or show them.

    scaler connects only to hosts whose key is in that file of the cluster. Keys are added after a prompt, by
    fingerprint, or from another known_hosts. The last two also replace a host's older key.

    Exit code 0: the keys are shown or added. 2: no key was found for some hosts. 3: the file has no key for any of the
    hosts. 7: no host presents a key. 8: a key does not match its fingerprint, and nothing was changed.
    """
    with reporting("trust", flags.output) as report:
        if fingerprint and (known_hosts or not host):
            raise InputError("--fingerprint needs HOST, and goes without --known-hosts")
        known = sessions.read_cluster(flags.cluster)
        chosen = trusting.targets(known, host, port, ssh_config)
        if known_hosts:
            if not host:
                chosen += trusting.jump_hosts_in(known_hosts.expanduser(), chosen)
            keys = trusting.import_keys(known, chosen, known_hosts.expanduser())
        elif fingerprint:
            keys = trusting.trust(known, chosen, fingerprint)
        elif host_keys.can_prompt(report) and (new := trusting.without_key(known, chosen)):
            presented = trusting.fetch(known, new)
            host_keys.prompt(report, presented.fingerprints)
            keys = trusting.add_confirmed(known, presented)
        else:
            keys = trusting.show(known, chosen)
        listed = [
            {"host": name, "fingerprint": each, "trusted": keys.trusted}
            for name, shown in keys.fingerprints.items()
            for each in shown
        ]

        def show() -> None:
            for each in listed:
                typer.echo(f"{each['host']} {'is trusted:' if keys.trusted else 'shows'} {each['fingerprint']}")
            if not keys.trusted:
                names = " ".join(keys.fingerprints)
                options = " ".join(f"--fingerprint {each['fingerprint']}" for each in listed)
                options += f" --port {port}" if port else ""
                options += f" --ssh-config {shlex.quote(ssh_config)}" if ssh_config else ""
                typer.echo("compare with the hosts' own keys. If all are the same:")
                typer.echo(f"scaler trust {names} --cluster {shlex.quote(flags.cluster)} {options}")

        report.result({"hosts": listed}, show, keys.error)


def kubeconfig(
    *,
    file: Annotated[
        Path | None,
        typer.Option("--file", "-f", help="Write it to this new file, with mode 0600, instead of printing it."),
    ] = None,
    flags: ClusterFlags,
) -> None:
    """Print the kubeconfig of the cluster's administrator.

    Its certificates and keys are in it, so it works on another machine, and gives full access to the cluster. Its
    context has the cluster's name. Nothing is contacted, and no file is overwritten.

    Exit code 0: it is printed or written. 3: there is no kubeconfig, or the file exists with other content.
    """
    with reporting("kubeconfig", flags.output) as report:
        found, warnings = app_kubeconfig.export(sessions.read_any(flags.cluster))
        report.warn(*warnings)
        path = None if file is None or file == Path("-") else file.expanduser().absolute()
        changed = path is not None and app_kubeconfig.write(found, path)
        data: dict[str, object] = {
            "context": found.name,
            "server": found.cluster.get("server"),
            "file": path and str(path),
            "changed": changed,
            "kubeconfig": None if path else found.document(),
            "warnings": [],
        }
        text = app_kubeconfig.as_text(found)
        if path:
            text = f"{path}: {'written' if changed else 'up to date'}\n"
            text += f"next:  export KUBECONFIG={shlex.quote(str(path))}\n"
        report.file_result(data, text)


def adopt(
    name: Annotated[
        str,
        typer.Option(
            "--name",
            "--cluster",
            "-c",
            envvar="SCALER_CLUSTER",
            metavar="NAME|PATH",
            help="Your own Ansible inventory; or the name of the cluster, and of the directory of a new inventory.",
            autocompletion=names.clusters,
        ),
    ],
    address: Annotated[
        str,
        typer.Argument(
            metavar="[ADDRESS]",
            help="A master: its address, DNS name or SSH alias. Default: the inventory's first.",
            show_default=False,
        ),
    ] = "",
    directory: Annotated[
        Path | None,
        Heading.MORE.option(
            help="The inventory's directory, if --name is the cluster's name.", show_default="inventories/NAME"
        ),
    ] = None,
    user: Annotated[
        str | None, typer.Option(help="SSH user on all hosts: root, or one with sudo.", show_default="root")
    ] = None,
    port: Annotated[int | None, Heading.SSH.option(help="SSH port of all hosts.", show_default="22")] = None,
    key: Annotated[Path | None, typer.Option(help="SSH private key for all hosts.")] = None,
    jump: JumpHosts = "",
    jump_key: JumpKey = None,
    ssh_config: SshConfig = "",
    ask_pass: Annotated[
        bool, Heading.SSH.option("--ask-pass", help="Prompt for the SSH password; it is not saved.")
    ] = False,
    ask_become_pass: Annotated[
        bool, Heading.SSH.option("--ask-become-pass", help="Prompt for the sudo password; it is not saved.")
    ] = False,
    known_hosts: Annotated[
        Path | None,
        Heading.SSH.option(
            help="File with SSH host keys that you trust, also of hosts that join later; others need your "
            "confirmation. Without it, ~/.ssh/known_hosts is used for the present hosts."
        ),
    ] = None,
    refresh: Annotated[
        bool,
        Heading.MORE.option(
            "--refresh", help="Compare an existing inventory with its cluster, and add what the other options name."
        ),
    ] = False,
    reference: Annotated[
        str,
        Heading.MORE.option(
            metavar="NODE",
            help="The worker that new ones are to be like. With --refresh its model replaces the stored one.",
            show_default="the one that most workers equal",
        ),
    ] = "",
    loadbalancer: Annotated[
        list[str] | None,
        Heading.MORE.option(
            metavar="ADDRESS", help="A host outside the cluster with HAProxy or nginx for it; name each one."
        ),
    ] = None,
    ssh_address: Annotated[
        list[str] | None,
        Heading.SSH.option(
            metavar="NODE=ADDRESS",
            help="The address or DNS name for SSH of a host, given by its Node's name or its address in the cluster; "
            "name each one that is not found.",
        ),
    ] = None,
    with_keys: Annotated[
        bool, typer.Option("--with-keys", help="Copy the keys of the CAs from the masters to pki_dir, for new masters.")
    ] = False,
    with_secrets: Annotated[
        bool,
        Heading.MORE.option(
            "--with-secrets", help="Copy the workers' files with a key, token or password into the worker model."
        ),
    ] = False,
    kubeconfig: Annotated[
        Path | None,
        Heading.MORE.option(
            metavar="FILE", help="An administrator's kubeconfig on this machine, if the master has none."
        ),
    ] = None,
    installer_inventory: Annotated[
        Path | None,
        Heading.MORE.option(
            metavar="FILE",
            help="The inventory file of kubeasz or kubespray; scaler uses its load balancers, and keeps it up to date.",
        ),
    ] = None,
    trust_host_keys: Annotated[
        bool, Heading.RISKS.option("--trust-host-keys", help="Trust every unknown SSH host key without a prompt.")
    ] = False,
    yes: Annotated[
        bool, Heading.SCRIPTS.option("--yes", "-y", help="Do not prompt: an unknown SSH host key is then an error.")
    ] = False,
    output: Format = Output.text,
) -> None:
    """Read a running cluster, so that scaler can change it.

    Nothing is changed on its hosts. With your own Ansible inventory, hosts and logins come from there, and scaler adds
    only scaler.yml and the directory .scaler beside it. Otherwise scaler finds the hosts through one master, and writes
    a new inventory.

    Details:
    scaler stores the cluster's variables, SSH host keys, an administrator's kubeconfig, the digests of the binaries in
    use, and the model from which add-node builds workers.

    Details:
    Without a terminal, each password is one line of standard input, the SSH password first. With --trust-host-keys, the
    passwords are also sent to hosts with unknown keys.

    Details:
    With --refresh, the options for the login apply only to this command. --reference and --kubeconfig replace the
    stored files and keep the old ones. --with-keys, --with-secrets and --known-hosts copy what the inventory lacks.

    Exit code 0: the inventory is written, or --refresh found no difference. 2: it is written, but --with-keys did not
    find a key. 3: the directory exists, or an SSH host key is unknown and scaler cannot prompt. 4: the cluster cannot
    be adopted, or --refresh found differences.
    """
    with reporting("adopt", output) as report:
        if address and refresh:
            raise InputError("use either ADDRESS or --refresh", hint="ADDRESS is a master of a new cluster")
        choices = service.Choices(
            reference=reference,
            loadbalancers=tuple(loadbalancer or ()),
            with_keys=with_keys,
            with_secrets=with_secrets,
            ssh_addresses=tuple(ssh_address or ()),
            administrator=kubeconfigs.read_local(kubeconfig.expanduser()) if kubeconfig else None,
            installer_inventory=installer_inventory.expanduser().absolute() if installer_inventory else None,
            known_hosts=known_hosts.expanduser() if known_hosts else None,
        )
        passwords = {"password": _password("SSH", "--ask-pass")} if ask_pass else {}
        passwords |= {"sudo_password": _password("sudo", "--ask-become-pass")} if ask_become_pass else {}
        given: dict[str, Any] = {field: value for field, value in (("user", user), ("port", port)) if value is not None}
        given |= {"key": key.expanduser().absolute()} if key else {}
        accept = partial(host_keys.accept, report, trusts_all=trust_host_keys, may_prompt=not yes)
        if refresh:
            options = refreshing.LoginOptions(given, passwords, partial(way_of_options, ssh_config, jump, jump_key))
            cluster, different, warnings = refreshing.refresh(name, directory, options, accept, report.say, choices)
            report.warn(*warnings)
            error = PreflightError(
                f"the inventory differs from the cluster: {', '.join(dict.fromkeys(each.what for each in different))}",
                hint=f"correct the inventory in {cluster.directory}, where the cluster is right; "
                "--reference NODE writes the worker model again",
            )
            report.result(
                adopt_view.differences(cluster, different),
                lambda: adopt_view.show_differences(cluster, different),
                error if different else None,
            )
            return
        login = Login("root", 22, None, choices.known_hosts or Path("~/.ssh/known_hosts").expanduser())._replace(
            **given
        )
        way = way_of_options(ssh_config, jump, jump_key, login.user)
        login = login._replace(more=way_fields(way, given) if way else {}, passwords=passwords)
        found = _adopt(address, name, directory, login, accept, report, choices)
        report.warn(*found.warnings)
        report.result(adopt_view.data(found), lambda: adopt_view.show(found))


def _adopt(
    address: str, name: str, directory: Path | None, login: Login, accept: Accept, report: Report, choices: Choices
) -> Adopted:
    """Adopt the cluster from the team's inventory if there is one, and else into a new inventory."""
    options = {each.name: each.value for each in files.login_variables(login)}
    if login.user == "root":
        # Without --user, ansible.cfg decides.
        options.pop("ansible_user", None)
    if listed := team.find(str(directory.absolute()) if directory else name, options):
        is_path = "/" in name or Path(name).is_file() or name == "."
        return team.adopt(address, listed.usual_name if is_path else name, listed, login, accept, report.say, choices)
    if "/" in name and Path(name).exists():
        raise InputError(f"{name} has the cluster's variables already", hint="compare them: scaler adopt --refresh")
    if not address:
        raise InputError(
            "use either ADDRESS or --refresh",
            hint="ADDRESS is a master of a new cluster; with your own inventory, give its path to --cluster",
        )
    target = service.new_inventory_path(name, directory)
    return service.adopt(address, name, target, login, accept, report.say, choices)


def _password(kind: str, option: str) -> SecretStr:
    """Prompt for a password; without a terminal, read one line of standard input."""
    if sys.stdin.isatty():
        return SecretStr(typer.prompt(f"{kind} password", hide_input=True, err=True))
    if line := sys.stdin.readline().rstrip("\r\n"):
        return SecretStr(line)
    raise InputError(
        f"{option}: standard input has no {kind} password",
        hint="use a terminal, or pass one line for each password: first for SSH, then for sudo",
    )


def register(app: typer.Typer) -> None:
    """Add the commands."""
    app.command("trust", epilog=_TRUST)(trust)
    app.command("kubeconfig", epilog=_KUBECONFIG)(kubeconfig)
    app.command("adopt", epilog=_ADOPT, no_args_is_help=True)(adopt)
