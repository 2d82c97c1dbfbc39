"""Install the autoscaler's server as a systemd service, and show the settings for the Cluster Autoscaler."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.app.service_user import who
from scaler.autoscaler.server import must_have_pools
from scaler.errors import InputError
from scaler.gateways.ansible.templates import render
from scaler.gateways.local import scaler_process, units
from scaler.gateways.local.process import run
from scaler.pki.names import carried

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scaler.app.service_user import Who
    from scaler.autoscaler.server import Endpoint, How
    from scaler.model.inventory import Cluster

# The directory with the autoscaler's files in its pod, as described in the how-to.
_MOUNTED = "/etc/scaler-autoscaler"
FLAGS = (
    "--cloud-provider=externalgrpc",
    f"--cloud-config={_MOUNTED}/cloud-config.yaml",
    "--max-node-provision-time=15m",
)


class Unit(NamedTuple):
    """A systemd unit, its path, and the user that runs it."""

    path: Path
    text: str
    doer: Who

    @property
    def name(self) -> str:
        """Return the unit's name."""
        return self.path.name


def unit(cluster: Cluster, how: How, *, user: str, directory: Path) -> Unit:
    """Return the unit that serves ``cluster`` with this scaler program, and with scaler's current state and cache."""
    must_have_pools(cluster)
    files = [path.resolve() for path in how.certificates or ()]
    argv = [
        *scaler_process.program(),
        "autoscaler",
        "serve",
        "--cluster",
        str(cluster.directory),
        "--listen",
        str(how.listen),
    ]
    if how.certificates is None:
        argv.append("--insecure-loopback")
    else:
        for option, path in zip(("--cert", "--key", "--client-ca"), files, strict=True):
            argv += [option, str(path)]
    argv += ["--metrics-listen", str(how.metrics)] if how.metrics else []
    argv += how.drain.options()
    doer = who(user)
    edited = file.resolve().parent if (file := cluster.settings.installer_inventory) else None
    text = render(
        "autoscaler/scaler-autoscaler.service.j2",
        cluster=cluster.name,
        command=" ".join(map(units.argument, argv)),
        **doer.unit(
            reads=[*scaler_process.directories(), *files],
            writes=[cluster.directory, doer.state, doer.cache],
            optional=edited,
        ),
    )
    return Unit(directory / f"scaler-autoscaler-{cluster.name}.service", text, doer)


def install(made: Unit, *, now: bool) -> None:
    """Write the unit. With ``now``, also enable it, and start or restart it."""
    if now or made.path.parent == units.SYSTEM:
        units.require_systemd()
    # The service does not start if one of its paths does not exist.
    units.own(made.doer.user, [made.doer.state, made.doer.cache], mode=0o700)
    try:
        units.write(made.path, made.text)
    except OSError as e:
        raise InputError(f"{made.path} cannot be written: {e.strerror}", hint="see --directory") from e
    if now:
        for argv in commands(made):
            run(argv, timeout=180)


def commands(made: Unit) -> list[list[str]]:
    """Return the commands that enable the unit, and start or restart it with this text."""
    verbs = (["daemon-reload"], ["enable", made.name], ["restart", made.name])
    return [["systemctl", *words] for words in verbs]


def cloud_config(how: How) -> str:
    """Return the YAML file for the Cluster Autoscaler's --cloud-config."""
    lines = [f'address: "{_called(how)}"']
    if how.certificates is not None:
        lines += [f"key: {_MOUNTED}/client.key", f"cert: {_MOUNTED}/client.crt", f"cacert: {_MOUNTED}/ca.crt"]
    # Calls are answered immediately. Only a disk that is slow to flush can delay them.
    return "\n".join([*lines, "grpc_timeout: 10s", ""])


def _called(how: How) -> Endpoint:
    """Return the address to call. A server that listens on all addresses is called by a name of its certificate."""
    if how.certificates is None or how.listen.host not in ("0.0.0.0", "::"):  # noqa: S104 - nothing listens here
        return how.listen
    names = sorted(carried(how.certificates.certificate.read_bytes()))
    outside = (each for each in (how.listen._replace(host=name) for name in names) if not each.is_loopback)
    return next(outside, how.listen)


def next_steps(made: Unit, how: How, *, written: bool, started: bool) -> Sequence[str]:
    """Return the lines of output: what was written and started, and the next steps."""
    here = [] if started else ["", "Start it:", *(f"    {' '.join(argv)}" for argv in commands(made))]
    first = f"wrote {made.path}" if written else f"# {made.path}\n{made.text}"
    config = [f"    {line}" for line in cloud_config(how).splitlines()]
    return [
        first + (", and started it" if started else ""),
        *here,
        "",
        "The Cluster Autoscaler's cloud-config:",
        *config,
        "",
        "Its flags:",
        *(f"    {flag}" for flag in FLAGS),
    ]
