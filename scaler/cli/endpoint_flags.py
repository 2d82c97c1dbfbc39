"""The options that name a new API endpoint."""

from dataclasses import dataclass
from typing import Annotated

import typer

from scaler.cli import names
from scaler.cli.options import AllowRuntimeRestart
lazy from scaler.maintenance.endpoint import target
lazy from scaler.model.plans.endpoint_change import EndpointOptions


@dataclass(frozen=True)
class EndpointFlags:
    """The options of set-endpoint and add-master."""

    vip: Annotated[
        str,
        typer.Option(metavar="ADDRESS", help="A free address for Keepalived, on the masters or on --loadbalancers."),
    ] = ""
    loadbalancers: Annotated[
        list[str] | None,
        typer.Option(
            metavar="HOSTS",
            help="The hosts for load balancers, separated by commas; several need --vip.",
            autocompletion=names.hosts,
        ),
    ] = None
    address: Annotated[
        str,
        typer.Option(metavar="HOST:PORT", help="A load balancer of your site that forwards TCP to the masters."),
    ] = ""
    allow_runtime_restart: AllowRuntimeRestart = False

    @property
    def is_set(self) -> bool:
        """Whether any of these options is given."""
        return any(vars(self).values())

    def to_options(self) -> EndpointOptions:
        """Return the options; raises InputError unless they name one endpoint."""
        balancers = self.loadbalancers or ()
        return target.parse(self.vip, balancers, self.address, allow_runtime_restart=self.allow_runtime_restart)
