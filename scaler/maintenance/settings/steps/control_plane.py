"""The steps that give the services of the control plane new settings."""

from __future__ import annotations

from scaler.maintenance.rolling.control_plane import RESTORES, RecoverServices, RollOutServices
from scaler.maintenance.settings.steps.files import SETTINGS

CONFIGURE_BALANCER = RollOutServices(
    SETTINGS,
    "loadbalancer",
    "Configure the load balancer",
    ("Validate and write its files, reload it, and wait until the API answers through it.", RESTORES),
)
CONFIGURE_MEMBER = RollOutServices(
    SETTINGS,
    "etcd",
    "Configure etcd",
    (
        "Check that etcd keeps its quorum. Move etcd's leader, and disable a master in the load balancers.",
        f"Write the files, restart etcd, and wait until the member has caught up. {RESTORES}",
    ),
)
CONFIGURE_API_SERVER = RollOutServices(
    SETTINGS,
    "apiserver",
    "Configure the API server",
    (
        "Check that another API server is ready, if there is one, and disable the master in the load balancers.",
        f"Write the files, restart the API server, and test that it is ready, reads and writes. {RESTORES}",
        "Test that it admits kubelets, controllers and the load balancers' check, and enable the master again.",
    ),
)
CONFIGURE_CONTROLLERS = RollOutServices(
    SETTINGS,
    "controllers",
    "Configure the controllers",
    ("Write the files, restart the controller manager or the scheduler, and wait until it is healthy.", RESTORES),
)
RECOVER_SETTINGS = RecoverServices(SETTINGS)
