# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the login from ansible.cfg and from Ansible's environment variables."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from ansible import constants
from ansible.plugins import loader as plugins

_SSH = {"plugin_type": "connection", "plugin_name": "ssh"}
_SUDO = {"plugin_type": "become", "plugin_name": "sudo"}
# Each variable with the setting that it overrides.
_SETTINGS = {
    "ansible_user": ("remote_user", _SSH),
    "ansible_port": ("port", _SSH),
    "ansible_ssh_private_key_file": ("private_key_file", _SSH),
    "ansible_ssh_args": ("ssh_args", _SSH),
    "ansible_ssh_common_args": ("ssh_common_args", _SSH),
    "ansible_ssh_extra_args": ("ssh_extra_args", _SSH),
    "ansible_become_exe": ("become_exe", _SUDO),
    "ansible_become_password": ("become_pass", _SUDO),
    "ansible_become_method": ("DEFAULT_BECOME_METHOD", {}),
    "ansible_python_interpreter": ("INTERPRETER_PYTHON", {}),
}
_PASSWORD_FILES = {"ansible_password": "CONNECTION_PASSWORD_FILE", "ansible_become_password": "BECOME_PASSWORD_FILE"}


def load_plugins() -> None:
    """Make the settings of the plugins known."""
    plugins.connection_loader.get("ssh", class_only=True)
    plugins.become_loader.get("sudo", class_only=True)


def inventories() -> list[str]:
    """Return the inventories that Ansible reads without the option -i."""
    return list(constants.DEFAULT_HOST_LIST)


def configured() -> dict[str, Any]:
    """Return the variables for a host that sets none, each with its value and its source."""
    variables = {}
    for variable, (setting, plugin) in _SETTINGS.items():
        value, source = constants.config.get_config_value_and_origin(setting, **plugin)
        if value and source != "default":
            # The plugin leaves a relative path to ssh, which starts it at the working directory.
            is_path = setting == "private_key_file" and not value.startswith("~")
            variables[variable] = [str(Path(value).absolute()) if is_path else value, source]
    for variable, setting in _PASSWORD_FILES.items():
        if path := getattr(constants, setting):
            from ansible.cli import CLI  # noqa: PLC0415 - slow to import

            variables[variable] = [CLI.get_password_from_file(path), path]
    return variables
