"""Run ``library/scaler_packages.py`` with the host's own Python."""

from scaler.clients.ansible.host_modules import HostModule


class ActionModule(HostModule):
    """The controller's half of ``scaler_packages``."""

    module = "scaler_packages"
