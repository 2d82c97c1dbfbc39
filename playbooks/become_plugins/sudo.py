# SPDX-License-Identifier: GPL-3.0-or-later
"""Ansible's become plugin for sudo, extended by the prompt and the messages of sudo-rs.

It has the same name, so it also applies to inventories with ``ansible_become_method: sudo``.
"""

from __future__ import annotations

from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path

from ansible.plugins import become

# Ansible gives this file the module name of its own plugin, so an import would find this file again.
_spec = spec_from_file_location("ansible_sudo", Path(become.__file__).with_name("sudo.py"))
_original = module_from_spec(_spec)
_spec.loader.exec_module(_original)

DOCUMENTATION = _original.DOCUMENTATION


class BecomeModule(_original.BecomeModule):
    """Become root with sudo or sudo-rs."""

    fail = (*_original.BecomeModule.fail, "Authentication failed, try again.")
    missing = (*_original.BecomeModule.missing, "interactive authentication is required")

    def check_password_prompt(self, b_output: bytes) -> bool:
        """Return whether sudo asks for the password; sudo-rs prints ``[sudo: PROMPT] Password:``."""
        prompts = (self.prompt.encode(), f"[sudo: {self.prompt}".encode())
        return bool(self.prompt) and any(line.strip().startswith(prompts) for line in b_output.splitlines())
