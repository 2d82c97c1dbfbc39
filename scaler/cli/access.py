"""The commands for access to a cluster: SSH host keys, and the administrator's kubeconfig."""

from __future__ import annotations

import shlex
from pathlib import Path
from typing import Annotated

import typer

from scaler.cli import names
from scaler.cli.options import (
    Cluster,
    Format,
)
from scaler.cli.output.report import Output, reporting
from scaler.errors import InputError

_TRUST = """Examples:

scaler trust --cluster prod

scaler trust n7 --fingerprint SHA256:FINGERPRINT --cluster prod

scaler trust --known-hosts ~/.ssh/known_hosts --cluster prod

The fingerprint is read on the host itself: ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub"""
_KUBECONFIG = """Examples:

scaler kubeconfig --cluster prod --file ~/.kube/prod

scaler kubeconfig --cluster prod"""


def trust(
    cluster: Cluster,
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
    output: Format = Output.text,
) -> None:
    """Add the SSH keys of hosts to known_hosts, or show them.

    scaler connects only to hosts whose key is in that file of the cluster. Keys are added by fingerprint, or
    from another known_hosts.
    """
    with reporting("trust", output) as report:
        from scaler.app import trust as use_case
        from scaler.app.session import read_cluster

        if fingerprint and (known_hosts or not host):
            raise InputError("--fingerprint needs HOST, and goes without --known-hosts")
        known = read_cluster(cluster)
        chosen = use_case.targets(known, host, port)
        if known_hosts:
            keys = use_case.take(known, chosen, known_hosts.expanduser())
        elif fingerprint:
            keys = use_case.trust(known, chosen, fingerprint)
        else:
            keys = use_case.show(known, chosen)
        listed = [
            {"host": name, "fingerprint": each, "trusted": keys.trusted}
            for name, shown in keys.fingerprints.items()
            for each in shown
        ]
        # With a single host, its fields are not only in the list, as in earlier versions.
        data = {**(listed[0] if len(listed) == 1 else {}), "hosts": listed}

        def show() -> None:
            for each in listed:
                typer.echo(f"{each['host']} {'is trusted:' if keys.trusted else 'shows'} {each['fingerprint']}")
            if not keys.trusted:
                names = " ".join(keys.fingerprints)
                options = " ".join(f"--fingerprint {each['fingerprint']}" for each in listed)
                options += f" --port {port}" if port else ""
                typer.echo("compare with the hosts' own keys. If all are the same:")
                typer.echo(f"scaler trust {names} --cluster {shlex.quote(cluster)} {options}")

        report.result(data, show, keys.error)


def kubeconfig(
    cluster: Cluster,
    file: Annotated[
        Path | None,
        typer.Option("--file", "-f", help="Write it to this new file, with mode 0600, instead of printing it."),
    ] = None,
    output: Format = Output.text,
) -> None:
    """Print the kubeconfig of the cluster's administrator.

    Its certificates and keys are in it, so it works on another machine, and gives full access to the cluster. Its
    context has the cluster's name. Nothing is contacted, and no file is overwritten.

    Exit code 0: printed or written. 3: there is no kubeconfig, or the file exists with other content.
    """
    with reporting("kubeconfig", output) as report:
        from scaler.app import kubeconfig as use_case
        from scaler.app.session import read_any

        found, warnings = use_case.export(read_any(cluster))
        for warning in warnings:
            report.say(f"warning: {warning}")
        path = None if file is None or file == Path("-") else file.expanduser().absolute()
        changed = path is not None and use_case.write(found, path)
        data = {
            "context": found.name,
            "server": found.cluster.get("server"),
            "file": path and str(path),
            "changed": changed,
            "kubeconfig": None if path else found.document(),
            "warnings": warnings,
        }
        text = use_case.as_text(found)
        if path:
            text = f"{path}: {'written' if changed else 'up to date'}\n"
            text += f"next:  export KUBECONFIG={shlex.quote(str(path))}\n"
        report.result(data, lambda: typer.echo(text, nl=False))


def register(app: typer.Typer) -> None:
    """Add the commands."""
    app.command("trust", epilog=_TRUST)(trust)
    app.command("kubeconfig", epilog=_KUBECONFIG)(kubeconfig)
