"""Run ``library/scaler_detach.py`` with the host's own Python."""

from scaler.clients.ansible.host_modules import HostModule


class ActionModule(HostModule):
    """The controller's half of ``scaler_detach``."""

    module = "scaler_detach"
