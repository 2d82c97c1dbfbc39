"""``scaler kubeconfig``."""

from __future__ import annotations

import shlex
from pathlib import Path
from typing import Annotated

import typer

from scaler.cli.options import Cluster, Format
from scaler.cli.output.report import Output, reporting

_EPILOG = """Examples:

scaler kubeconfig --cluster prod --file ~/.kube/prod

scaler kubeconfig --cluster prod"""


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
    """Add the command."""
    app.command("kubeconfig", epilog=_EPILOG)(kubeconfig)
