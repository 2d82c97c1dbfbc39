"""Install packages of the distribution."""

DOCUMENTATION = r"""
module: scaler_packages
short_description: Install packages with apt-get, dnf, yum or zypper, and wait for their locks
description:
  - Ansible's own modules need the package manager's bindings, which belong to the system's old Python.
options:
  names: {description: The packages, type: list, elements: str, required: true}
  unless: {description: 'A probe; if it succeeds, nothing is installed', type: list, elements: str, required: true}
  systems: {description: The table of distributions of the role cluster, type: dict, required: true}
  operating_system: {description: 'A key of O(systems); by default, /etc/os-release decides', type: str, default: ''}
author: scaler
"""

EXAMPLES = r"""
- name: Install containerd
  scaler_packages:
    names: [containerd]
    unless: [containerd, --version]
    systems: "{{ _operating_systems }}"
"""

from scaler_module import Module

from scaler.host.change.prepare import choose_manager, install
from scaler.host.programs import run


def main(module: Module) -> None:
    """Run the module."""
    params = module.params
    if run(params["unless"]).returncode == 0:
        module.exit_json(changed=False)
    if not module.check_mode:
        manager = choose_manager(params["systems"], params["operating_system"])
        for failure in filter(None, install(manager, params["names"])):
            module.fail_json(msg=f"{failure['output']}; run there: {failure['command']}")
    module.exit_json(changed=True)
