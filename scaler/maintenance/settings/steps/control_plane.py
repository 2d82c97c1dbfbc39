"""The steps that give the services of the control plane new settings."""

from scaler.maintenance.rolling.control_plane import RESTORES, RecoverServices, RollOutServices
from scaler.maintenance.settings.steps.files import SETTINGS
from scaler.model.plans.step import Right, Tag


class ConfigureServices(RollOutServices):
    """Ensure that one ``group`` of services works with the new settings, or else with the previous ones."""

    phase = "Configure"
    rollout = SETTINGS


class ConfigureBalancer(ConfigureServices):
    """Configure the load balancer of one host."""

    name = "balancer_configured"
    title = "Configure the load balancer"
    words = "configure the load balancer"
    group = "loadbalancer"
    description = ("Validate and write its files, reload it, and wait until the API answers through it.", RESTORES)


class ConfigureMember(ConfigureServices):
    """Configure etcd of one host."""

    name = "member_configured"
    title = "Configure etcd"
    words = "configure etcd"
    tags = (Tag.DISABLES_BACKEND, Tag.PAUSES_API_SERVERS)
    group = "etcd"
    description = (
        "Check that etcd keeps its quorum. Move etcd's leader, and disable a master in the load balancers.",
        f"Write the files, restart etcd, and wait until the member has caught up. {RESTORES}",
    )


class ConfigureApiServer(ConfigureServices):
    """Configure the API server of one host."""

    name = "apiserver_configured"
    title = "Configure the API server"
    words = "configure the API server"
    tags = (Tag.DISABLES_BACKEND,)
    rights = (Right.PROBE_API_SERVERS, Right.WITHDRAW_API_ENDPOINT)
    group = "apiserver"
    description = (
        "Check that another API server is ready, if there is one, and disable the master in the load balancers.",
        f"Write the files, restart the API server, and test that it is ready, reads and writes. {RESTORES}",
        "Test that it admits kubelets, controllers and the load balancers' check, and enable the master again.",
    )


class ConfigureControllers(ConfigureServices):
    """Configure the controllers of one host."""

    name = "controllers_configured"
    title = "Configure the controllers"
    words = "configure the controller manager or the scheduler"
    group = "controllers"
    description = (
        "Write the files, restart the controller manager or the scheduler, and wait until it is healthy.",
        RESTORES,
    )


class RecoverSettings(RecoverServices):
    """Bring the API back after an interrupted change of settings."""

    name = "settings_recovered"
    rollout = SETTINGS


RECOVER_SETTINGS = RecoverSettings()
CONFIGURE_BALANCER = ConfigureBalancer()
CONFIGURE_MEMBER = ConfigureMember()
CONFIGURE_API_SERVER = ConfigureApiServer()
CONFIGURE_CONTROLLERS = ConfigureControllers()
