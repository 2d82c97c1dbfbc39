"""Let the operator confirm SSH host keys."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

import typer

from scaler.cli.output.report import Output
from scaler.errors import AbortedError, InputError

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.cli.output.report import Report


def can_prompt(report: Report) -> bool:
    """Return whether somebody can answer a prompt."""
    return sys.stdin.isatty() and report.output is Output.text


def accept(report: Report, keys: Mapping[str, str], *, trusts_all: bool, may_prompt: bool) -> None:
    """Show the fingerprints ``keys``, and raise an error unless an option or the operator accepts them."""
    if not trusts_all and may_prompt and can_prompt(report):
        prompt(report, keys)
        return
    _show(report, keys)
    if not trusts_all:
        why = "not a terminal" if may_prompt else "--yes does not trust them"
        raise InputError(
            f"cannot prompt for confirmation of SSH host keys: {why}",
            hint="compare them with the hosts' own (ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub), then use "
            "--trust-host-keys, or --known-hosts with a file that has them",
        )


def prompt(report: Report, keys: Mapping[str, str]) -> None:
    """Show the fingerprints ``keys``, and raise AbortedError unless the operator confirms them."""
    _show(report, keys)
    if not typer.confirm("Are these the hosts' own keys?"):
        raise AbortedError("aborted: the SSH host keys were not confirmed; nothing was written")


def _show(report: Report, keys: Mapping[str, str]) -> None:
    for host, fingerprint in keys.items():
        report.say(f"{host} has the SSH host key {fingerprint}")
