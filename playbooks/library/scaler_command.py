"""Run a program on a host."""

DOCUMENTATION = r"""
module: scaler_command
short_description: Run a program, with any Python from 3.6 on
description:
  - Like M(ansible.builtin.command), which needs a newer Python. Check mode reports whether the program would run.
options:
  argv: {description: The program and its arguments, type: list, elements: str, required: true}
  unless: {description: 'A probe; if it succeeds, O(argv) does not run', type: list, elements: str}
author: scaler
"""

EXAMPLES = r"""
- name: Install containerd
  scaler_command:
    argv: [dnf, install, --assumeyes, containerd]
    unless: [containerd, --version]
"""

from scaler_module import Module

from scaler.host.programs import run

# The end of a failed program's output that is reported.
LINES = 10


def main(module: Module) -> None:
    """Run the module."""
    argv, unless = module.params["argv"], module.params["unless"]
    if unless and run(unless).returncode == 0:
        module.exit_json(changed=False)
    if not module.check_mode:
        done = run(argv)
        if done.returncode != 0:
            why = "\n".join((done.stderr.strip() or done.stdout.strip()).splitlines()[-LINES:])
            module.fail_json(msg=f"{argv[0]} failed with exit status {done.returncode}: {why}")
    module.exit_json(changed=True)
