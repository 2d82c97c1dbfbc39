"""Run ``library/scaler_command.py`` with the host's own Python."""

from scaler.clients.ansible.host_modules import HostModule


class ActionModule(HostModule):
    """The controller's half of ``scaler_command``."""

    module = "scaler_command"
