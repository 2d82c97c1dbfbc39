"""Keep the static routes of an adopted cluster on a new node that has systemd-networkd or NetworkManager.

Both set up the interface while other units start, and delete the routes of others when they configure it again.
"""

from __future__ import annotations

import inspect
from typing import TYPE_CHECKING

from scaler.host import keep_routes, static_routes
from scaler.model.worker_model import ModelFile, is_for_peers

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host
    from scaler.model.worker_model import WorkerModel

UNIT = static_routes.KEEPER
UNIT_PATH = static_routes.KEEPER_PATH
_SCRIPT_PATH = static_routes.KEEPER_SCRIPT
# The file is not named in ExecStart, where a later adopt would find its routes and take this unit into the model.
_UNIT_TEXT = """\
[Unit]
Description=Restore the routes to the pods of other nodes
Wants=network-online.target
After=network-online.target
Before={before}
PartOf={unit}

[Service]
Environment=ROUTES_UNIT={unit} ROUTES_FILE={path} POD_NETWORKS={networks}
ExecStart=/usr/bin/python3 -I {script}
Restart=always
RestartSec=10
CapabilityBoundingSet=CAP_NET_ADMIN CAP_DAC_READ_SEARCH

[Install]
WantedBy={unit}
"""


def describe(model: WorkerModel) -> list[str]:
    """Describe the service, if nodes of ``model`` may get it."""
    if not _source_of_routes(model):
        return []
    return [f"Where systemd-networkd or NetworkManager runs, start {UNIT}, which restores the routes to pods."]


def added_to(model: WorkerModel, ssh: Ssh, host: Host, pod_networks: Sequence[str]) -> WorkerModel:
    """Return ``model`` with the service that restores its routes, if ``host`` needs that."""
    source = _source_of_routes(model)
    if not source:
        return model
    states = ssh.run(host, ["systemctl", "is-active", "systemd-networkd.service", "NetworkManager.service"]).out
    if "active" not in states.split():
        return model
    unit, path = source
    # A unit that the network waits for cannot wait for the network.
    precedes_network = any(name.startswith("network") for name in model.parsed_unit(unit).words("Before", "WantedBy"))
    texts = render(unit, path, pod_networks, before="" if precedes_network else unit)
    files = dict.fromkeys(texts, ModelFile())
    return model.model_copy(
        update={"texts": model.texts | texts, "files": model.files | files, "units": (*model.units, UNIT)}
    )


def render(unit: str, path: str, networks: Sequence[str], *, before: str) -> dict[str, str]:
    """Return the files of the service that restores the routes into ``networks`` that ``unit`` sets from ``path``."""
    text = _UNIT_TEXT.format(unit=unit, before=before, path=path, networks=",".join(networks), script=_SCRIPT_PATH)
    return {UNIT_PATH: text, _SCRIPT_PATH: inspect.getsource(keep_routes)}


def _source_of_routes(model: WorkerModel) -> tuple[str, str] | None:
    """Return the unit that sets the routes, and the file that has them: its own, a drop-in, or a script."""
    path = next((path for path, text in model.texts.items() if is_for_peers(text)), None)
    if path is None:
        return None
    for unit in model.units:
        commands = " ".join(model.parsed_unit(unit).values("ExecStartPre", "ExecStart", "ExecStartPost"))
        if is_for_peers(commands) or path in commands:
            return unit, path
    return None
