"""Install the autoscaler's server as a systemd service, and show the settings for the Cluster Autoscaler."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.access.service_user import find_user
from scaler.autoscaler.server import must_have_pools
from scaler.clients.ansible.templates import render
from scaler.clients.local import scaler_process, units
from scaler.clients.local.process import run
from scaler.errors import InputError
from scaler.pki.names import names_in

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scaler.access.service_user import ServiceUser
    from scaler.autoscaler.server import Endpoint, ServerOptions
    from scaler.model.inventory import Cluster

# The directory with the autoscaler's files in its pod, as described in the how-to.
_MOUNTED = "/etc/scaler-autoscaler"
FLAGS = (
    "--cloud-provider=externalgrpc",
    f"--cloud-config={_MOUNTED}/cloud-config.yaml",
    "--max-node-provision-time=15m",
)


class ServiceUnit(NamedTuple):
    """A systemd unit, its path, and the user that runs it."""

    path: Path
    text: str
    service_user: ServiceUser

    @property
    def name(self) -> str:
        """Return the unit's name."""
        return self.path.name


def unit(cluster: Cluster, options: ServerOptions, *, user: str, directory: Path) -> ServiceUnit:
    """Return the unit that serves ``cluster`` with this scaler program, and with scaler's current state and cache."""
    must_have_pools(cluster)
    files = [path.resolve() for path in options.certificates or ()]
    argv = [*scaler_process.program(), "autoscaler", "serve", "--cluster", str(cluster.directory)]
    argv += ["--listen", str(options.listen)]
    if options.certificates is None:
        argv.append("--insecure-loopback")
    else:
        for option, path in zip(("--cert", "--key", "--client-ca"), files, strict=True):
            argv += [option, str(path)]
    argv += ["--metrics-listen", str(options.metrics)] if options.metrics else []
    argv += options.drain.arguments()
    argv += ["--allow-untested"] if options.allow_untested else []
    service_user = find_user(user)
    edited = file.resolve().parent if (file := cluster.settings.installer_inventory) else None
    text = render(
        "autoscaler/scaler-autoscaler.service.j2",
        cluster=cluster.name,
        command=" ".join(map(units.argument, argv)),
        **service_user.unit(
            reads=[*scaler_process.directories(), *files],
            writes=[cluster.directory, service_user.state, service_user.cache],
            optional=edited,
        ),
    )
    return ServiceUnit(directory / f"scaler-autoscaler-{cluster.name}.service", text, service_user)


def install(service: ServiceUnit, *, now: bool) -> None:
    """Write the unit. With ``now``, also enable it, and start or restart it."""
    if now or service.path.parent == units.SYSTEM:
        units.require_systemd()
    # The service does not start if one of its paths does not exist.
    units.own(service.service_user.user, [service.service_user.state, service.service_user.cache], mode=0o700)
    try:
        units.write(service.path, service.text)
    except OSError as e:
        raise InputError(f"{service.path} cannot be written: {e.strerror}", hint="see --directory") from e
    if now:
        for argv in commands(service):
            run(argv, timeout=180)
        units.SystemdManager(user=False).flush_links()


def commands(service: ServiceUnit) -> list[list[str]]:
    """Return the commands that enable the unit, and start or restart it with this text."""
    verbs = (["daemon-reload"], ["enable", service.name], ["restart", service.name])
    return [["systemctl", *words] for words in verbs]


def cloud_config(options: ServerOptions) -> str:
    """Return the YAML file for the Cluster Autoscaler's --cloud-config."""
    lines = [f'address: "{_client_address(options)}"']
    if options.certificates is not None:
        lines += [f"key: {_MOUNTED}/client.key", f"cert: {_MOUNTED}/client.crt", f"cacert: {_MOUNTED}/ca.crt"]
    # Calls are answered immediately. Only a disk that is slow to flush can delay them.
    return "\n".join([*lines, "grpc_timeout: 10s", ""])


def _client_address(options: ServerOptions) -> Endpoint:
    """Return the address to call. A server that listens on all addresses is called by a name of its certificate."""
    if options.certificates is None or options.listen.host not in ("0.0.0.0", "::"):  # noqa: S104 - nothing listens here
        return options.listen
    names = sorted(names_in(options.certificates.certificate.read_bytes()))
    outside = (each for each in (options.listen._replace(host=name) for name in names) if not each.is_loopback)
    return next(outside, options.listen)


def next_steps(service: ServiceUnit, options: ServerOptions, *, written: bool, started: bool) -> Sequence[str]:
    """Return the lines of output: what was written and started, and the next steps."""
    start_lines = [] if started else ["", "Start it:", *(f"    {' '.join(argv)}" for argv in commands(service))]
    first = f"wrote {service.path}" if written else f"# {service.path}\n{service.text}"
    config = [f"    {line}" for line in cloud_config(options).splitlines()]
    return [
        first + (", and started it" if started else ""),
        *start_lines,
        "",
        "The Cluster Autoscaler's cloud-config:",
        *config,
        "",
        "Its flags:",
        *(f"    {flag}" for flag in FLAGS),
    ]
