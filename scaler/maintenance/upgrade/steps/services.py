"""The steps that give running services their new versions."""

from scaler.maintenance.rolling.control_plane import RESTORES, RecoverServices, RollOutServices
from scaler.maintenance.rolling.nodes import RollOutNodes
from scaler.maintenance.upgrade.steps.rollout import UPGRADE
from scaler.model.plans.step import Tag


class UpgradeServices(RollOutServices):
    """Ensure that one ``group`` of services runs the new version, or else the previous one."""

    phase = "Upgrade"
    rollout = UPGRADE


class UpgradeMember(UpgradeServices):
    """Upgrade one etcd member."""

    name = "member_upgraded"
    title = "Upgrade etcd"
    words = "upgrade etcd"
    tags = (Tag.DISABLES_BACKEND, Tag.PAUSES_API_SERVERS)
    group = "etcd"
    description = (
        "Check that all other members are healthy. Move etcd's leader, and disable a master in the load balancers.",
        f"Install the new binaries, restart etcd, and wait until all members are healthy. {RESTORES}",
    )


class UpgradeApiServer(UpgradeServices):
    """Upgrade the API server of one host."""

    name = "apiserver_upgraded"
    title = "Upgrade the API server"
    words = "upgrade the API server"
    tags = (Tag.DISABLES_BACKEND,)
    group = "apiserver"
    description = (
        "Check that all other API servers are ready, and disable the master in the load balancers.",
        f"Install the new files, restart the API server, and test that it is ready, reads and writes. {RESTORES}",
        "Test that it admits kubelets, controllers and the load balancers' check, and enable the master again.",
    )


class UpgradeControllers(UpgradeServices):
    """Upgrade the controllers of one host."""

    name = "controllers_upgraded"
    title = "Upgrade the controllers"
    words = "upgrade the controller manager and the scheduler"
    group = "controllers"
    description = (
        f"Install and restart the controller manager and the scheduler, and wait until both are healthy. {RESTORES}",
    )


class UpgradeNode(RollOutNodes):
    """Ensure that the node's services run the new version, and that its kubelet reports Ready with it."""

    name = "node_upgraded"
    title = "Upgrade nodes"
    phase = "Upgrade nodes"
    words = "upgrade the node"
    tags = (Tag.NEEDS_DRAIN,)
    explains = ("dns-behind", "masters-differ-in-version", "node-behind", "settings-outdated")
    rollout = UPGRADE
    description = (
        "Keep the present files, install the new ones, and restart the node's services. Containers keep running.",
        "Check that these services stay up, that the kubelet reports its new version, and that the node is Ready.",
    )


class RecoverUpgrade(RecoverServices):
    """Bring the API back after an interrupted upgrade."""

    name = "upgrade_recovered"
    rollout = UPGRADE


UPGRADE_MEMBER = UpgradeMember()
UPGRADE_API_SERVER = UpgradeApiServer()
UPGRADE_CONTROLLERS = UpgradeControllers()
UPGRADE_NODE = UpgradeNode()
RECOVER_UPGRADE = RecoverUpgrade()
