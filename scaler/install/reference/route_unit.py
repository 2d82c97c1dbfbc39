"""Save routes to pods in a unit of scaler, on a cluster whose own routes are in no unit.

A new node gets the unit with all its routes. An existing host has it only for the routes that scaler has added.
On a master that is no Node, it runs before the API server.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.ssh import host_script
from scaler.errors import PreflightError
from scaler.host.static_routes import UNIT, UNIT_PATH
from scaler.install.reference import routes as master_routes
from scaler.model.worker_model import ModelFile, placeholder

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host
    from scaler.model.plans.plan import FromModel
    from scaler.model.state import ClusterState
    from scaler.model.worker_model import WorkerModel

# The interface may get its address late, and systemd before 244 restarts no unit of the type oneshot.
_TEXT = """\
[Unit]
Description=Routes to the pods of nodes, written by scaler
Wants=network-online.target
After=network-online.target

[Service]
RemainAfterExit=yes
Restart=on-failure
RestartSec=5
{routes}ExecStart=/bin/true

[Install]
WantedBy=multi-user.target
"""
WITHOUT_ROUTES = _TEXT.format(routes="")


def is_needed(model: WorkerModel) -> bool:
    """Return whether nothing in ``model`` sets the routes to the pods of other nodes."""
    return model.lacks_routes and not model.path_of("flanneld")


def added_to(model: WorkerModel) -> WorkerModel:
    """Return ``model`` with the unit, unless it needs no static routes or has its own unit for them."""
    if not is_needed(model):
        return model
    routes = ""
    for family in ("", "6") if model.uses("pod_cidr6") and model.uses("node_ip6") else ("",):
        cidr = placeholder(f"peer_pod_cidr{family}")
        routes += f"ExecStartPre=/sbin/ip route replace {cidr} via {placeholder(f'peer_ip{family}')}\n"
    return model.model_copy(
        update={
            "units": (UNIT, *model.units),
            "files": model.files | {UNIT_PATH: ModelFile(compare=False)},
            "texts": model.texts | {UNIT_PATH: _TEXT.format(routes=routes)},
        }
    )


def of_master(address: str, routes: master_routes.Routes) -> str:
    """Return the unit of the master with ``address``, which is no Node."""
    # network-online.target waits for nothing on some systems.
    has_address = f"ip -oneline address | grep -qF ' {address}/'"
    commands = [f'-/usr/bin/timeout 60 /bin/sh -c "until {has_address}; do sleep 1; done"']
    commands += [f"/sbin/ip route replace {master_routes.arguments(*route)}" for route in routes.items()]
    text = _TEXT.format(routes="".join(f"ExecStartPre={command}\n" for command in commands))
    return text.replace("\n\n[Service]", "\nBefore=kube-apiserver.service\n\n[Service]")


def must_know_routes(source: FromModel, state: ClusterState, hosts: Sequence[Host]) -> None:
    """Raise PreflightError if the running node has lost a route that the new ``hosts`` need, as in a reboot."""
    if UNIT_PATH not in source.model.files or not source.compared:
        return
    joining = {host.name for host in hosts}
    for node in state.nodes:
        if node.ready and node.name not in joining and node.internal_ip not in source.routes:
            raise PreflightError(
                f"{source.compared} has no route to the pods of {node.name}, so new nodes would get none",
                hint=f"on {source.compared}, route the subnet in /etc/cni/net.d of {node.name}: "
                f"ip route add SUBNET via {node.internal_ip}; nothing was changed",
            )


def save(ssh: Ssh, host: Host, text: str) -> None:
    """Write and enable the unit on ``host``; delete it if ``text`` has no routes."""
    failed = f"{UNIT_PATH} cannot be changed"
    if text == WITHOUT_ROUTES:
        host_script.must_change(ssh, host, "node.routes.delete_unit", {}, failed=failed)
    else:
        host_script.must_change(ssh, host, "node.routes.write_unit", {"text": text}, failed=failed)
